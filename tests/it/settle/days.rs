//! Daily reconciliation files that are resent, corrected, or have a line on a different day than the hub.

use db::{Backend, Store};
use serde_json::json;
use settlement::processing::{NO_DIFFERENCE, NOT_REVERSIBLE, SettlementService, dispute::Ruling, reconciliation::SiteLine};

use super::{code, request, settlement_service};
use crate::{
    store::{Db, on_both},
    support::lock_order::overlap,
};

on_both! {
    removing_a_line_from_the_file_closes_its_difference
    a_settlement_that_came_later_is_not_reversed
    line_dated_across_midnight_is_decided_once
    decision_that_reversed_a_line_cannot_be_overturned
    decided_amount_does_not_hide_a_later_reversal
}

const KEY: &str = "220105H00001-v1-1";
const RESTORE_DIFFERENCES: &str = include_str!("../../../migrations/1410_overwritten_differences.sql");

/// Reconciles a day in July with a file that has the line or is empty. Returns the number of differences.
async fn check(service: &SettlementService, day: u8, has_line: bool) -> usize {
    let line = has_line.then(|| SiteLine { idem_key: KEY.to_owned(), aid_pay: 60_000, status: "SETTLED".to_owned() });
    service.reconcile("220105H00001", &format!("2017-07-{day:02}"), line.as_slice()).await.unwrap().differences.len()
}

async fn open(service: &SettlementService) -> Vec<String> {
    service.differences(None).await.unwrap().iter().map(|one| format!("{} {} {}", one.date, one.result, one.hub_aid)).collect()
}

async fn removing_a_line_from_the_file_closes_its_difference(db: Db) {
    let service = settlement_service(&db.open().await);
    assert_eq!([check(&service, 3, true).await, check(&service, 4, false).await, open(&service).await.len()], [1, 0, 1]);
    assert_eq!([check(&service, 3, false).await, open(&service).await.len()], [0, 0]);
}

/// The request was lost and is resent the next day.
async fn a_settlement_that_came_later_is_not_reversed(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    check(&service, 3, true).await;
    service.settle(&request("v1", json!({ "settled_on": "2017-07-04" }))).await.unwrap();
    assert_eq!(store.write(RESTORE_DIFFERENCES, &[]).await.unwrap(), 0);
    service.decide(KEY, Ruling::Site, "the patient was treated").await.unwrap();
    assert_eq!(store.write(RESTORE_DIFFERENCES, &[]).await.unwrap(), 0);
    assert_eq!(service.query(KEY).await.unwrap().unwrap().status, "SETTLED");
    check(&service, 4, false).await;
    assert_eq!(open(&service).await, ["2017-07-04 HUB_ONLY 600.00"]);
}

async fn line_dated_across_midnight_is_decided_once(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    service.settle(&request("v1", json!({}))).await.unwrap();
    assert_eq!([check(&service, 3, false).await, check(&service, 4, true).await], [1, 1]);
    assert_eq!(open(&service).await, ["2017-07-03 HUB_ONLY 600.00"]);
    // Recreate the row as format 1 stored it. After the migration, the decision must apply.
    store.write("UPDATE recon_line SET result = 'SITE_ONLY', hub_aid = 0, site_aid = 60000", &[]).await.unwrap();
    store.write(RESTORE_DIFFERENCES, &[]).await.unwrap();
    assert_eq!(open(&service).await, ["2017-07-03 HUB_ONLY 600.00"]);
    service.decide(KEY, Ruling::Hub, "the hospital's clock is fast").await.unwrap();
    assert_eq!([check(&service, 4, true).await, check(&service, 3, false).await, open(&service).await.len()], [0, 0, 0]);
    // Format 1 has a decided line in one of two forms, depending on which file came first. Neither may be reopened.
    for left in ["settled_on = '2017-07-04'", "settled_on = '2017-07-03', result = 'SITE_ONLY', hub_aid = 0, site_aid = 60000"] {
        store.write(&format!("UPDATE recon_line SET {left}"), &[]).await.unwrap();
        store.write(RESTORE_DIFFERENCES, &[]).await.unwrap();
        assert_eq!(
            [check(&service, 3, false).await, check(&service, 4, true).await, open(&service).await.len()],
            [0, 0, 0],
            "{left}"
        );
    }
    assert_eq!(service.issue("2017-07").await.unwrap()[0].payable, "600.00");
}

async fn decision_that_reversed_a_line_cannot_be_overturned(db: Db) {
    let service = settlement_service(&db.open().await);
    service.settle(&request("v1", json!({}))).await.unwrap();
    check(&service, 3, false).await;
    let first = service.decide(KEY, Ruling::Site, "nobody was treated").await.unwrap();
    assert_eq!(code(service.decide(KEY, Ruling::Hub, "a colleague thinks otherwise").await), NO_DIFFERENCE);
    assert_eq!(service.decide(KEY, Ruling::Site, "again").await.unwrap(), first);
}

/// A reversal that the hospital reports later must open a new difference.
async fn decided_amount_does_not_hide_a_later_reversal(db: Db) {
    let service = settlement_service(&db.open().await);
    service.settle(&request("v1", json!({}))).await.unwrap();
    let check = async |status: &str| {
        let line = SiteLine { idem_key: KEY.to_owned(), aid_pay: 50_000, status: status.to_owned() };
        service.reconcile("220105H00001", "2017-07-03", &[line]).await.unwrap().differences.len()
    };
    check("SETTLED").await;
    service.decide(KEY, Ruling::Hub, "the receipt says 600").await.unwrap();
    assert_eq!([check("SETTLED").await, check("REVERSED").await, check("REVERSED").await], [0, 1, 1]);
    assert_eq!(open(&service).await, ["2017-07-03 STATUS_DIFF 600.00"]);
    assert_eq!(service.clearing("2017-07").await.unwrap()[0].waiting, 1);
    service.decide(KEY, Ruling::Site, "nobody was treated").await.unwrap();
    assert_eq!(check("REVERSED").await, 0);
    assert_eq!(service.query(KEY).await.unwrap().unwrap().status, "REVERSED");
}

const LINE: &str = "SELECT 1 FROM settlement";

/// A service on PostgreSQL with a settlement that its hospital's file lacks.
async fn differing() -> (Store, SettlementService) {
    let store = Db::new(Backend::Postgres).await.open().await;
    let service = settlement_service(&store);
    service.settle(&request("v1", json!({}))).await.unwrap();
    assert_eq!(check(&service, 3, false).await, 1);
    (store, service)
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_file_does_not_reopen_a_decided_difference() {
    let (store, service) = differing().await;
    let (decided, left) =
        overlap(&store, LINE, Box::pin(service.decide(KEY, Ruling::Hub, "treated")), Box::pin(check(&service, 3, false))).await;
    decided.unwrap();
    assert_eq!(left, 0);
    assert_eq!(service.issue("2017-07").await.unwrap()[0].payable, "600.00");
}

#[tokio::test(flavor = "multi_thread")]
async fn decision_is_rejected_if_a_concurrent_file_closes_its_difference() {
    let (store, service) = differing().await;
    let (left, decided) =
        overlap(&store, LINE, Box::pin(check(&service, 3, true)), Box::pin(service.decide(KEY, Ruling::Site, "nobody"))).await;
    assert_eq!((left, code(decided)), (0, NO_DIFFERENCE));
}

#[tokio::test(flavor = "multi_thread")]
async fn second_of_two_concurrent_decisions_is_rejected() {
    let (store, service) = differing().await;
    let (site, hub) =
        (Box::pin(service.decide(KEY, Ruling::Site, "nobody")), Box::pin(service.decide(KEY, Ruling::Hub, "treated")));
    let (site, hub) = overlap(&store, LINE, site, hub).await;
    site.unwrap();
    assert_eq!(code(hub), NO_DIFFERENCE);
}

#[tokio::test(flavor = "multi_thread")]
async fn reversal_concurrent_with_reconciliation_needs_county_approval() {
    let (store, service) = differing().await;
    let number = service.query(KEY).await.unwrap().unwrap().settle_no;
    let (left, reversal) =
        overlap(&store, LINE, Box::pin(check(&service, 3, true)), Box::pin(service.reverse(&number, "wrong", false, None))).await;
    assert_eq!((left, code(reversal)), (0, NOT_REVERSIBLE));
}
