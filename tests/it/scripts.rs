//! Exit codes and warnings that scripts rely on. A command with a mistyped or empty argument must not look successful.

use db::Store;
use settings::keys::Keys;

use crate::support::{program::expect, script_with, tables};

/// The arguments, the exit code and the expected text on stderr. `DIR` is the hub's folder, and `''` an empty argument.
const CASES: &[(&str, i32, &str)] = &[
    ("dead show ''", 2, "<ID>"),
    ("dead list --id '' --system ''", 0, ""),
    ("dead discard --id '' --count 0 --reason r", 2, "--id"),
    ("dead discard --system '' --count 0 --reason r", 2, "--system"),
    ("dead discard --system funeral --count 0 --reason r", 0, ""),
    ("dead replay --subscription '' --count 0 --reason r", 2, "--subscription"),
    ("dead replay --code '' --count 0 --reason r", 2, "--code"),
    ("dead replay --undo-discard --id '' --count 1 --reason r", 2, "--id"),
    ("dead replay --state discarded --count 0 --reason r", 0, ""),
    ("dead replay --undo-discard --reason r", 1, "--count 1"),
    ("adapter reread shelter --since ''", 2, "--since"),
    ("adapter reread funeral --file ''", 2, "--file"),
    ("partner backfill bank-jlbank --agreement ''", 2, "--agreement"),
    ("partner backfill '' --stop", 2, "<PARTNER>"),
    ("archive search --from 2017-07-04 --to 2017-07-03", 2, "--from"),
    ("archive search --from 2017-07-03 --to 2017-07-03", 0, ""),
    ("console user add li.wei --role operator --division '' --password-file DIR/none", 2, "--division"),
    ("dead groups --division 长春", 2, "not a division code prefix"),
    ("service view --division 22o1", 2, "not a division code prefix"),
    ("service list --division 22o1", 2, "not a division code prefix"),
    ("supervise alerts --division 22o1", 2, "not a division code prefix"),
    ("supervise alerts --division ''", 0, ""),
    ("dispute list --overdue --system funerl", 0, "warning CH-1011"),
    ("dispute list --overdue --system funeral", 0, ""),
    ("verify appeals --request HD-1", 0, "warning CH-6714"),
    ("verify revoke SQ-1 --reason r", 1, "error CH-6702"),
    ("disaster reports 0102002017071322022101", 0, "warning CH-7516"),
    ("identity changes 00000000-0000-8000-8000-000000000000", 1, "error CH-5003"),
    ("partner backfill bigdata --stop", 1, "error CH-6601"),
    ("partner backfill bigdata --status", 1, "error CH-6601"),
    ("partner backfill removed --stop", 0, ""),
    ("partner key retire bigdata 1", 1, "error CH-6601"),
    ("partner key retire removed 1", 0, ""),
    ("adapter reread funerl --stop", 1, "error CH-1011"),
    ("adapter reread '' --status", 1, "error CH-1011"),
    ("adapter reread removed", 1, "error CH-1011"),
    ("adapter reread removed --status", 0, ""),
    ("adapter reread removed --stop", 0, ""),
    ("supervise list --data DIR/broken", 1, "error CH-8"),
    ("supervise list --data DIR/none", 0, ""),
    ("bundle --config DIR/none.toml --out DIR/keys.toml", 1, "error CH-1043"),
];

#[tokio::test]
async fn unknown_or_empty_arguments_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().to_str().unwrap();
    Keys::load_or_create(&dir.path().join("keys.toml"), settings::Suite::Aes).unwrap();
    let store = Store::open(&tables::sqlite(&dir.path().join("hub.db"))).await.unwrap();
    // A partner whose file was removed.
    let sql = "INSERT INTO backfill (id, partner, agreement, since, state, last, pack, slot, seen, sent, asked_at, at) \
               VALUES ('b', 'removed', '', '', 'done', 0, 0, 0, 0, 0, 1, 1)";
    store.write(sql, &[]).await.unwrap();
    let sql =
        "INSERT INTO partner_key (partner, serial, public_key, added_at, valid_to, added_by) VALUES ('removed', 1, '', 1, 0, '')";
    store.write(sql, &[]).await.unwrap();
    // A system whose folder was removed.
    let sql = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, \
               refused, reason, asked_at, at) VALUES ('r', 'removed', 'o', 0, '', '', 0, 0, 'open', 'null', 0, 0, 0, 0, '', 1, 1)";
    store.write(sql, &[]).await.unwrap();
    // A discarded dead letter, which no filter alone can replay.
    let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
               faults, body, at, note, place, settled_at) \
               VALUES ('l', 'discarded', 'route', '', 'k', 'e', 'o', 's', '2017-07-03', 'd', '', '[]', 'b', 1, '', 1, 1)";
    store.write(sql, &[]).await.unwrap();
    std::fs::create_dir(dir.path().join("broken")).unwrap();
    std::fs::write(dir.path().join("broken/hub.db"), "no database ".repeat(100)).unwrap();
    for &(line, code, expected) in CASES {
        let arguments: Vec<String> = line.split(' ').map(|argument| argument.replace("''", "").replace("DIR", data)).collect();
        let mut arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        if !line.contains("--data") {
            arguments.extend(["--data", data]);
        }
        let done = expect(code, &arguments);
        let is_reported =
            if expected.is_empty() { !done.stderr.contains("warning CH-1011") } else { done.stderr.contains(expected) };
        assert!(is_reported, "{line}: {}", done.stderr);
    }
}

#[tokio::test]
async fn servers_down_removes_only_its_own_files() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("rabbit")).unwrap();
    for name in ["env", "mine"] {
        std::fs::write(dir.path().join(name), "").unwrap();
    }
    script_with("servers/servers.sh", &["down"], &[("CIVILHUB_SERVERS", dir.path().to_str().unwrap())]).await;
    let left: Vec<_> = std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["mine"]);
}

/// After a reboot, the script must not print stale addresses or kill processes that reuse the old IDs.
#[tokio::test]
async fn servers_script_ignores_the_state_of_an_earlier_boot() {
    let dir = tempfile::tempdir().unwrap();
    let mut other = tokio::process::Command::new("sleep").arg("600").kill_on_drop(true).spawn().unwrap();
    for name in ["rabbit", "postgres", "mariadb"] {
        std::fs::create_dir(dir.path().join(name)).unwrap();
        std::fs::write(dir.path().join(format!("{name}/{name}.pid")), other.id().unwrap().to_string()).unwrap();
    }
    for name in ["env", "boot"] {
        std::fs::write(dir.path().join(name), "earlier").unwrap();
    }
    let mut env = tokio::process::Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/servers/servers.sh"));
    let output = env.arg("env").env("CIVILHUB_SERVERS", dir.path()).output().await.unwrap();
    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
    script_with("servers/servers.sh", &["down"], &[("CIVILHUB_SERVERS", dir.path().to_str().unwrap())]).await;
    assert!(other.try_wait().unwrap().is_none());
}

/// `make package` also runs the binary from another folder.
#[test]
fn package_script_accepts_a_relative_binary_path() {
    let stub_script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/scripts/package.sh");
    for (target, program) in [("", ""), ("build/my target", ""), ("", "./program")] {
        let dir = tempfile::tempdir().unwrap();
        let mut command = std::process::Command::new(stub_script);
        let done = command.arg(dir.path()).env("CARGO_TARGET_DIR", target).env("CIVILHUB_BIN", program).output().unwrap();
        assert!(done.status.success(), "{target}{program}: {}", String::from_utf8_lossy(&done.stderr));
        let files = String::from_utf8(done.stdout).unwrap();
        assert!(files.lines().any(|file| file == "usr/share/civilhub/civilhub.toml"), "{target}{program}: {files}");
    }
}
