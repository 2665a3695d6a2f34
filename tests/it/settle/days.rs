//! Day files that come again, put right or with a line on another day than the desk has it.

use db::{Backend, Store};
use serde_json::json;
use settlement::processing::{NO_DIFFERENCE, NOT_REVERSIBLE, SettlementService, dispute::Ruling, reconciliation::SiteLine};

use super::{code, desk, request};
use crate::{
    store::{Db, on_both},
    support::order::overlap,
};

on_both! {
    a_line_that_is_taken_out_of_the_file_is_no_difference
    a_settlement_that_came_later_is_not_reversed
    a_line_of_midnight_is_decided_once
    a_line_that_was_reversed_does_not_stand
    an_amount_that_is_decided_hides_no_reversal
}

const KEY: &str = "220105H00001-v1-1";

/// The differences of a day in July, whose file has the line or is empty.
async fn check(desk: &SettlementService, day: u8, has_line: bool) -> usize {
    let line = has_line.then(|| SiteLine { idem_key: KEY.to_owned(), aid_pay: 60_000, status: "SETTLED".to_owned() });
    desk.reconcile("220105H00001", &format!("2017-07-{day:02}"), line.as_slice()).await.unwrap().differences.len()
}

async fn open(desk: &SettlementService) -> Vec<String> {
    desk.differences(None).await.unwrap().iter().map(|one| format!("{} {} {}", one.date, one.result, one.hub_aid)).collect()
}

async fn a_line_that_is_taken_out_of_the_file_is_no_difference(db: Db) {
    let desk = desk(&db.open().await);
    assert_eq!([check(&desk, 3, true).await, check(&desk, 4, false).await, open(&desk).await.len()], [1, 0, 1]);
    assert_eq!([check(&desk, 3, false).await, open(&desk).await.len()], [0, 0]);
}

/// The request was lost, and is sent again the next day.
async fn a_settlement_that_came_later_is_not_reversed(db: Db) {
    let desk = desk(&db.open().await);
    check(&desk, 3, true).await;
    desk.settle(&request("v1", json!({ "settled_on": "2017-07-04" }))).await.unwrap();
    desk.decide(KEY, Ruling::Site, "the patient was treated").await.unwrap();
    assert_eq!(desk.query(KEY).await.unwrap().unwrap().status, "SETTLED");
    check(&desk, 4, false).await;
    assert_eq!(open(&desk).await, ["2017-07-04 HUB_ONLY 600.00"]);
}

async fn a_line_of_midnight_is_decided_once(db: Db) {
    let store = db.open().await;
    let desk = desk(&store);
    desk.settle(&request("v1", json!({}))).await.unwrap();
    assert_eq!([check(&desk, 3, false).await, check(&desk, 4, true).await], [1, 1]);
    assert_eq!(open(&desk).await, ["2017-07-03 HUB_ONLY 600.00"]);
    // As the released version left it. The decision did nothing then, and the line was never paid.
    store.write("UPDATE recon_line SET result = 'SITE_ONLY', hub_aid = 0, site_aid = 60000", &[]).await.unwrap();
    desk.decide(KEY, Ruling::Hub, "the hospital's clock is fast").await.unwrap();
    assert_eq!([check(&desk, 4, true).await, check(&desk, 3, false).await, open(&desk).await.len()], [0, 0, 0]);
    // As the released version left what it had decided, by which file came first. The day's file opened it again, unpaid.
    for left in ["settled_on = '2017-07-04'", "settled_on = '2017-07-03', result = 'SITE_ONLY', hub_aid = 0, site_aid = 60000"] {
        store.write(&format!("UPDATE recon_line SET {left}"), &[]).await.unwrap();
        assert_eq!([check(&desk, 3, false).await, check(&desk, 4, true).await, open(&desk).await.len()], [0, 0, 0], "{left}");
    }
    assert_eq!(desk.issue("2017-07").await.unwrap()[0].payable, "600.00");
}

async fn a_line_that_was_reversed_does_not_stand(db: Db) {
    let desk = desk(&db.open().await);
    desk.settle(&request("v1", json!({}))).await.unwrap();
    check(&desk, 3, false).await;
    let first = desk.decide(KEY, Ruling::Site, "nobody was treated").await.unwrap();
    assert_eq!(code(desk.decide(KEY, Ruling::Hub, "a colleague thinks otherwise").await), NO_DIFFERENCE);
    assert_eq!(desk.decide(KEY, Ruling::Site, "again").await.unwrap(), first);
}

/// The hospital said that it had reversed the line, heard of no difference, and was paid for it.
async fn an_amount_that_is_decided_hides_no_reversal(db: Db) {
    let desk = desk(&db.open().await);
    desk.settle(&request("v1", json!({}))).await.unwrap();
    let check = async |status: &str| {
        let line = SiteLine { idem_key: KEY.to_owned(), aid_pay: 50_000, status: status.to_owned() };
        desk.reconcile("220105H00001", "2017-07-03", &[line]).await.unwrap().differences.len()
    };
    check("SETTLED").await;
    desk.decide(KEY, Ruling::Hub, "the receipt says 600").await.unwrap();
    assert_eq!([check("SETTLED").await, check("REVERSED").await, check("REVERSED").await], [0, 1, 1]);
    assert_eq!(open(&desk).await, ["2017-07-03 STATUS_DIFF 600.00"]);
    assert_eq!(desk.clearing("2017-07").await.unwrap()[0].waiting, 1);
    desk.decide(KEY, Ruling::Site, "nobody was treated").await.unwrap();
    assert_eq!(check("REVERSED").await, 0);
    assert_eq!(desk.query(KEY).await.unwrap().unwrap().status, "REVERSED");
}

const LINE: &str = "SELECT 1 FROM settlement";

/// A desk on PostgreSQL with a settlement that its hospital's file lacks.
async fn differing() -> (Store, SettlementService) {
    let store = Db::new(Backend::Postgres).await.open().await;
    let desk = desk(&store);
    desk.settle(&request("v1", json!({}))).await.unwrap();
    assert_eq!(check(&desk, 3, false).await, 1);
    (store, desk)
}

/// The file opened the difference again, and the line was not paid.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_overlaps_a_decision_leaves_it_standing() {
    let (store, desk) = differing().await;
    let (decided, left) =
        overlap(&store, LINE, Box::pin(desk.decide(KEY, Ruling::Hub, "treated")), Box::pin(check(&desk, 3, false))).await;
    decided.unwrap();
    assert_eq!(left, 0);
    assert_eq!(desk.issue("2017-07").await.unwrap()[0].payable, "600.00");
}

/// The hospital heard that all matches, and the line was reversed.
#[tokio::test(flavor = "multi_thread")]
async fn a_decision_that_overlaps_the_file_that_ends_its_difference_is_refused() {
    let (store, desk) = differing().await;
    let (left, decided) =
        overlap(&store, LINE, Box::pin(check(&desk, 3, true)), Box::pin(desk.decide(KEY, Ruling::Site, "nobody"))).await;
    assert_eq!((left, code(decided)), (0, NO_DIFFERENCE));
}

/// The second officer heard that the line stands, and it was reversed.
#[tokio::test(flavor = "multi_thread")]
async fn of_two_decisions_that_overlap_the_second_is_refused() {
    let (store, desk) = differing().await;
    let (site, hub) = (Box::pin(desk.decide(KEY, Ruling::Site, "nobody")), Box::pin(desk.decide(KEY, Ruling::Hub, "treated")));
    let (site, hub) = overlap(&store, LINE, site, hub).await;
    site.unwrap();
    assert_eq!(code(hub), NO_DIFFERENCE);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reversal_that_overlaps_the_reconciliation_needs_the_county() {
    let (store, desk) = differing().await;
    let number = desk.query(KEY).await.unwrap().unwrap().settle_no;
    let (left, twin) =
        overlap(&store, LINE, Box::pin(check(&desk, 3, true)), Box::pin(desk.reverse(&number, "wrong", false, None))).await;
    assert_eq!((left, code(twin)), (0, NOT_REVERSIBLE));
}
