//! Two objects that read the same files.

use std::{fs, sync::Arc};

use adapter::spec::AdapterSpec;
use ledger::books;

use super::{ADAPTER, Cards, cards};
use crate::store::{Db, on_both};

on_both! {
    record_produced_by_two_objects_is_counted_once
}

/// The router deduplicates such a record, so counting it twice would leave a permanent gap.
async fn record_produced_by_two_objects_is_counted_once(db: Db) {
    let mut system = Cards::new(db).await;
    let adapter = system.dir.path().join("card");
    let both = ADAPTER.replace("\"delta\"\nkeys = \"CARD\"", "\"full\"\nkeys = \"OTHER\"\nmax_drop = 0.25");
    fs::write(adapter.join("adapter.toml"), both.replace("delta*", "full*")).unwrap();
    system.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
    for (day, first) in [("20170601", 0), ("20170701", 1)] {
        system.put(&format!("full{day}.csv"), cards(first..20));
        system.read().await;
    }
    let received: i64 = books::books(&system.store, None, 0).await.unwrap().iter().map(|line| line.received).sum();
    assert_eq!((system.events().await.len(), received), (2 * 80, 80), "two records for 20 cards, 19 cards and a deletion");
}
