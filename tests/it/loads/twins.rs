//! Two objects that read the same files.

use std::{fs, sync::Arc};

use adapter::spec::AdapterSpec;
use ledger::books;

use super::{ADAPTER, Cards, cards};
use crate::store::{Db, on_both};

on_both! {
    what_two_objects_say_at_one_place_counts_once
}

/// Each counted it and the router heard it once: a gap for ever.
async fn what_two_objects_say_at_one_place_counts_once(db: Db) {
    let mut cards_of = Cards::new(db).await;
    let adapter = cards_of.dir.path().join("card");
    let both = ADAPTER.replace("\"delta\"\nkeys = \"CARD\"", "\"full\"\nkeys = \"OTHER\"\nmax_drop = 0.25");
    fs::write(adapter.join("adapter.toml"), both.replace("delta*", "full*")).unwrap();
    cards_of.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
    for (day, first) in [("20170601", 0), ("20170701", 1)] {
        cards_of.put(&format!("full{day}.csv"), cards(first..20));
        cards_of.read().await;
    }
    let received: i64 = books::books(&cards_of.store, None, 0).await.unwrap().iter().map(|line| line.received).sum();
    assert_eq!((cards_of.events().await.len(), received), (2 * 80, 80), "two records for 20 cards, 19 cards and a deletion");
}
