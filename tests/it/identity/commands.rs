//! What commands leave in the ledger: who saw persons in plain, and who decided.

use base::config::keys::Keys;
use people::identity::{IdentityKeys, StoreIndex};
use store::Store;

use super::{
    linking::{AWAY, HOME, NUMBERS, said},
    one,
};
use crate::support::{
    program::{Done, command},
    tables,
};

const LIST: &str = "INSERT INTO disaster_ledger (report_key, kind, entries, body) VALUES ('r', 'deaths', 1, $1)";
const DEAD: &str = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, \
     code, faults, body, at, note, place, division) \
     VALUES ('d', 'rejected', 'route', '', 'k', 'e', 'o', 'toy', '2017-07-03', 'person', 'CH-4103', '[]', '', 0, '', 0, '')";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_ledger_names_the_user_and_no_root_covers_a_forged_end() {
    let dir = tempfile::tempdir().unwrap();
    let keys = Keys::load_or_create(&dir.path().join("keys.toml")).unwrap();
    let store = Store::open(&tables::sqlite(&dir.path().join("hub.db"))).await.unwrap();
    let index = StoreIndex::new(store.clone(), IdentityKeys::of(&keys)).unwrap();
    let person = one(&index, said("a", "1", ["王芳", NUMBERS[0], "1970-01-01", "2", HOME, "14005802577"])).await.key;
    one(&index, said("b", "1", ["王芳", "", "1970-01-01", "2", AWAY, "14009299299"])).await;
    let review = index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
    store.write(LIST, &[keys.seal(b"[{}]").into()]).await.unwrap();
    store.write(DEAD, &[]).await.unwrap();
    let run = |code: i32, words: &[&str]| {
        let done = Done::from(command(words).arg("--data").arg(dir.path()).env("SUDO_USER", "li").output().unwrap());
        assert_eq!(done.code, Some(code), "{words:?}: {}", done.stderr);
        done
    };
    let texts = async |sql: &str| store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect::<Vec<_>>();

    let looks: [(&[&str], &str); 3] = [
        (&["citizen", person.as_str()], "--plain"),
        (&["identity", "review", "show", review.as_str()], "--plain"),
        (&["disaster", "ledger", "r", "--reason", "audit"], "--full"),
    ];
    for (masked, plain) in looks {
        run(0, masked);
        run(0, &[masked, &[plain]].concat());
    }
    let seen = texts("SELECT (body ->> 'by') || ' ' || (body ->> 'what') FROM ledger WHERE kind = 'seen' ORDER BY seq").await;
    assert_eq!(seen, ["li citizen", "li review", "li review", "li lists"]);

    assert!(run(1, &["identity", "review", "reject", review.as_str(), "--reason", " "]).stderr.contains("CH-5010"));
    run(0, &["identity", "review", "reject", review.as_str(), "--reason", "cousins"]);
    run(0, &["dead", "discard", "--id", "d", "--count", "1", "--reason", "of no use"]);
    let reasons = texts("SELECT body ->> 'reason' FROM ledger WHERE chain = 'operator' ORDER BY seq").await;
    assert_eq!(reasons, ["li: cousins", "li: of no use"]);

    assert!(run(0, &["ledger", "root"]).stdout.contains("console"));
    store.write("UPDATE ledger_head SET signature = '00' WHERE chain = 'console'", &[]).await.unwrap();
    let root = run(1, &["ledger", "root"]);
    assert!(root.stderr.contains("CH-8103") && root.stdout.contains("operator") && !root.stdout.contains("console"));
}
