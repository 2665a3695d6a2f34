//! What CLI commands write to the ledger: who viewed unmasked data, and who made a decision.

use db::Store;
use identity::index::{IdentityKeys, StoreIndex, review::ReviewTask};
use model::event::object_of;
use settings::keys::Keys;

use super::{
    linking::{HOME, NUMBERS, OTHER_HOME, person_query},
    resolve_one,
};
use crate::support::{
    program::{CommandOutput, command},
    tables,
};

const REPORT: &str = "INSERT INTO disaster_report (report_key, event_no, division, seq, report_type, hazard, occurred_at, as_of, \
     submitted_at, revision, status, indicators, event_id, stored_at, explained, county_at, pref_at, prov_at, reason) \
     VALUES ('r', 'e', '220171001000', 1, 'INITIAL', '010200', 1, 1, 1, 1, 'ENTERED', '{}', '', 0, 0, 0, 0, 0, '')";
const LIST: &str = "INSERT INTO disaster_ledger (report_key, kind, entries, body) VALUES ('r', 'deaths', 1, $1)";
const DEAD: &str = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, \
     code, faults, body, at, note, place, division) \
     VALUES ('d', 'rejected', 'route', '', 'k', 'e', 'o', 'toy', '2017-07-03', 'person', 'CH-4103', '[]', '', 0, '', 0, '')";
const RECEIVED: &str = r#"INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash)
     VALUES ('by hand', 1, 0, 'received', $1, 'b', '', 'person', '{"subject":"1"}', '')"#;
const DELETED: &str = "INSERT INTO fence (object_id, sequence, said, event_id) VALUES ($1, 2, 'delete:', '')";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ledger_names_the_user_and_root_skips_a_forged_head() {
    let dir = tempfile::tempdir().unwrap();
    let keys = Keys::load_or_create(&dir.path().join("keys.toml"), settings::Suite::Aes).unwrap();
    let store = Store::open(&tables::sqlite(&dir.path().join("hub.db"))).await.unwrap();
    let index = StoreIndex::new(store.clone(), IdentityKeys::of(&keys)).unwrap();
    let person =
        resolve_one(&index, person_query("a", "1", ["王芳", NUMBERS[0], "1970-01-01", "2", HOME, "14005802577"])).await.key;
    resolve_one(&index, person_query("b", "1", ["王芳", "", "1970-01-01", "2", OTHER_HOME, "14009299299"])).await;
    let ReviewTask { id: review, event_id, .. } = index.reviews(Some("open"), None, 10).await.unwrap().remove(0);
    store.write(LIST, &[keys.seal(b"[{}]").into()]).await.unwrap();
    store.write(DEAD, &[]).await.unwrap();
    let run = |code: i32, arguments: &[&str]| {
        let done = CommandOutput::from(command(arguments).arg("--data").arg(dir.path()).env("SUDO_USER", "li").output().unwrap());
        assert_eq!(done.code, Some(code), "{arguments:?}: {}", done.stderr);
        done
    };
    let texts = async |sql: &str| store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect::<Vec<_>>();

    let views: [(&[&str], &str); 3] = [
        (&["citizen", person.as_str()], "--plain"),
        (&["identity", "review", "show", review.as_str()], "--plain"),
        (&["disaster", "ledger", "r", "--reason", "audit"], "--full"),
    ];
    for (masked, plain) in views {
        run(0, masked);
        run(0, &[masked, &[plain]].concat());
    }
    let seen = texts("SELECT (body ->> 'by') || ' ' || (body ->> 'what') FROM ledger WHERE kind = 'seen' ORDER BY seq").await;
    assert_eq!(seen, ["li citizen", "li review", "li review", "li lists"]);

    assert!(run(1, &["identity", "review", "reject", review.as_str(), "--reason", " "]).stderr.contains("CH-5010"));
    // The source deleted the record behind the review task. The decision is accepted, with a warning on stderr only.
    store.write(RECEIVED, &[event_id.as_str().into()]).await.unwrap();
    store.write(DELETED, &[object_of(&event_id, "/systems/b", "person/v1", "1").into()]).await.unwrap();
    let done = run(0, &["identity", "review", "accept", review.as_str(), "--reason", "she moved"]);
    assert!(done.stderr.contains("warning CH-5029") && !done.stdout.contains("CH-5029"), "{}", done.stderr);
    store.write("DELETE FROM ledger WHERE chain = 'by hand'", &[]).await.unwrap();
    run(0, &["dead", "discard", "--id", "d", "--count", "1", "--reason", "of no use"]);
    store.write("UPDATE dead SET state = 'parked'", &[]).await.unwrap();
    run(0, &["dead", "discard", "--id", "d", "--count", "1", "--reason", ""]);
    let reasons = texts("SELECT body ->> 'reason' FROM ledger WHERE chain = 'operator' ORDER BY seq").await;
    assert_eq!(reasons, ["li: she moved", "li: of no use", "li: "]);
    // The ledger names the user, and the ID number is removed from the stored reason.
    store.write(REPORT, &[]).await.unwrap();
    run(0, &["disaster", "return", "r", "--by", "220171", "--reason", &format!("{} counts twice", NUMBERS[0])]);
    let sql = "SELECT (body ->> 'by') || (body ->> 'reason') FROM ledger WHERE body ->> 'decision' = 'disaster-return'";
    assert_eq!(texts(sql).await, ["li"]);
    let stored = texts("SELECT reason FROM disaster_report UNION SELECT reason FROM disaster_act WHERE act = 'return'").await;
    assert!(stored.len() == 1 && stored[0].ends_with("counts twice") && !stored[0].contains(NUMBERS[0]), "{stored:?}");

    assert!(run(0, &["ledger", "root"]).stdout.contains("console"));
    store.write("UPDATE ledger_head SET signature = '00' WHERE chain = 'console'", &[]).await.unwrap();
    let root = run(1, &["ledger", "root"]);
    assert!(root.stderr.contains("CH-8103") && root.stdout.contains("operator") && !root.stdout.contains("console"));
}
