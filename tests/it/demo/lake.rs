//! Reads the lake with an independent reader and compares it with the delivered counts.

use std::{collections::BTreeMap, path::Path, process::Command, time::Duration};

use db::Store;
use ledger::{Kind, page};

/// Asserts that the row counts match the deliveries in the ledger, per table and in total.
pub async fn assert_matches_ledger(data: &Path) {
    let proven = proven(data).await;
    let hub: BTreeMap<String, u64> = lake::counts(data.join("lake").to_str().unwrap(), &Default::default())
        .await
        .unwrap()
        .into_iter()
        .filter(|(_, rows)| *rows > 0)
        .collect();
    let python = crate::support::script("interop/foreign.sh", &[]).await;
    let tables = read(Path::new(&python), &data.join("lake"));
    println!("lake: {tables:?}");
    assert_eq!(tables, proven, "rows of the tables against the receipts in the ledger");
    assert_eq!(tables, hub);
    // Service request notifications are derived from other records and do not go to the lake.
    let mut books = crate::support::program::books(data);
    books.remove(community::SYSTEM);
    let delivered: i64 = books.values().map(|line| line["delivered"]).sum();
    assert_eq!(i64::try_from(tables.values().sum::<u64>()).unwrap(), delivered, "the books");
}

/// Deliveries to the lake by dataset, from the ledger.
async fn proven(data: &Path) -> BTreeMap<String, u64> {
    let store = Store::open(&format!("sqlite://{}", data.join("hub.db").display())).await.unwrap();
    let lines = page::entries_after(&store, "deliver.bigdata-platform", 0, 1_000_000).await.unwrap();
    store.close().await;
    let mut proven = BTreeMap::new();
    for line in lines.into_iter().filter(|line| line.is(Kind::Delivered)) {
        *proven.entry(line.dataset).or_default() += 1;
    }
    proven
}

fn read(python: &Path, lake: &Path) -> BTreeMap<String, u64> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/interop/read_lake.py");
    let mut child =
        Command::new(python).args([script, lake.to_str().unwrap()]).stdout(std::process::Stdio::piped()).spawn().unwrap();
    let started = std::time::Instant::now();
    while child.try_wait().unwrap().is_none() {
        assert!(started.elapsed() < Duration::from_secs(120), "read_lake.py hangs");
        std::thread::sleep(Duration::from_millis(50));
    }
    let done = child.wait_with_output().unwrap();
    assert!(done.status.success());
    let mut counts = BTreeMap::new();
    for line in String::from_utf8(done.stdout).unwrap().lines() {
        let table: serde_json::Value = serde_json::from_str(line).unwrap();
        assert_eq!(table["rows"], table["deliveries"], "each delivery once: {table}");
        counts.insert(table["dataset"].as_str().unwrap().to_owned(), table["rows"].as_u64().unwrap());
    }
    counts.retain(|_, rows| *rows > 0);
    counts
}
