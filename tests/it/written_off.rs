//! `civilhub books write-off` on a database whose source has counted records that never reached a router.

use db::Store;
use ledger::{books::books, source_counts, writeoff::LateArrivals};
use settings::keys::Keys;

use crate::support::{process::runs_with, program::expect, tables};

const DAY: &str = "2017-07-03";

async fn count_at_source(store: &Store, records: i64) {
    let mut tx = store.begin().await.unwrap();
    source_counts::add(&mut tx, "toy", DAY, records, 0).await.unwrap();
    tx.commit().await.unwrap();
}

#[tokio::test]
async fn gap_is_written_off_once_and_hides_no_later_gap() {
    let dir = tempfile::tempdir().unwrap();
    let keys = Keys::load_or_create(&dir.path().join("keys.toml"), settings::Suite::Aes).unwrap();
    let store = Store::open(&tables::sqlite(&dir.path().join("hub.db"))).await.unwrap();
    let run = |code, arguments: &[&str]| expect(code, &[arguments, &["--data", dir.path().to_str().unwrap()]].concat());
    let write_off = |code, reason: &str| run(code, &["books", "write-off", "toy", "--date", DAY, "--by", "", "--reason", reason]);
    count_at_source(&store, 5).await;
    assert!(!run(1, &["books"]).stdout.contains("lost"));
    assert!(write_off(1, "restored").stderr.contains("no hub is running"));
    runs_with(&store, &keys).await;
    write_off(2, " ");
    assert!(write_off(0, "restored").stdout.starts_with("5 records"));
    assert!(write_off(1, "again").stderr.contains("CH-8107"));
    assert!(run(0, &["books"]).stdout.contains("lost"));
    run(0, &["ledger", "verify"]);
    let row = run(0, &["ledger", "export"]).stdout;
    assert!(row.contains(r#""reason":"restored""#) && !row.contains(r#""who":"""#), "{row}");
    assert_late_records_hide_no_loss(&store).await;
}

/// Three of the five records arrive after all. The next three lost records must still show as a gap.
async fn assert_late_records_hide_no_loss(store: &Store) {
    let mut late = LateArrivals::default();
    let mut lost_and_gap = async || {
        let lines = books(store, None, 0).await.unwrap();
        let seen = (lines[0].lost, lines[0].gap);
        late.reverse_write_offs(store, lines).await.unwrap();
        seen
    };
    let arrive = async |records: i64| {
        let sql = "INSERT INTO tally (bookdate, system, what, records) VALUES ($1, 'toy', 'delivered', $2) \
                   ON CONFLICT (bookdate, system, what) DO UPDATE SET records = tally.records + excluded.records";
        store.write(sql, &[DAY.into(), records.into()]).await.unwrap();
    };
    // A batch that its source counts just after the router does not reverse the write-off.
    arrive(4).await;
    assert_eq!(lost_and_gap().await, (1, 0));
    count_at_source(store, 4).await;
    assert_eq!(lost_and_gap().await, (5, 0));
    arrive(3).await;
    for _ in 0..2 {
        assert_eq!(lost_and_gap().await, (2, 0));
    }
    count_at_source(store, 3).await;
    assert_eq!(lost_and_gap().await, (2, 3));
}
