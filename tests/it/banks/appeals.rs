//! Concurrent decisions on an appeal, and length limits for Chinese text.

use model::{agreements::Agreements, clock};
use verification::{
    appeal::{self, AppealInput},
    authorisation, request,
    storage::VerificationStore,
    worker,
};

use super::fixture::{BankFixture, household};
use crate::store::{Db, on_both};

on_both! {
    only_one_of_two_concurrent_decisions_succeeds
    a_reason_is_measured_in_characters
}

/// Creates requests whose reports are final because no bank answered in time.
pub(super) async fn reported(db: &Db, count: usize) -> (VerificationStore, Vec<String>) {
    let books = VerificationStore { store: db.open().await, ..BankFixture::open().await.hub.books() };
    let mut numbers = Vec::new();
    for (consent, ask) in (0..count).map(household) {
        authorisation::submit_synthetic(&books, &consent).await.unwrap().unwrap();
        request::begin(&books, &ask, "operator").await.unwrap();
        numbers.extend(ask.request_no);
    }
    assert_eq!(
        worker::housekeeping(&books, &Agreements::default(), clock::millis() + 60 * 86_400_000).await.unwrap().reports,
        count
    );
    (books, numbers)
}

async fn only_one_of_two_concurrent_decisions_succeeds(db: Db) {
    let (books, numbers) = reported(&db, 8).await;
    for number in numbers {
        let id = appeal::file_appeal(&books, &number, "ICBC", AppealInput { by: "clerk", reason: "no answer" }).await.unwrap();
        let (yes, no) = tokio::join!(appeal::decide(&books, &id, "head", true), appeal::decide(&books, &id, "deputy", false));
        assert_ne!(yes.is_ok(), no.is_ok());
        let state = &appeal::list(&books, Some(&number)).await.unwrap()[0]["state"];
        assert_eq!(state, if yes.is_ok() { "APPROVED" } else { "REFUSED" });
    }
}

async fn a_reason_is_measured_in_characters(db: Db) {
    let (books, numbers) = reported(&db, 1).await;
    let by = "前郭尔罗斯蒙古族自治县民政局社会救助科经办人";
    for (length, is_accepted) in [(1001, false), (1000, true)] {
        let result = appeal::file_appeal(&books, &numbers[0], "ICBC", AppealInput { by, reason: &"销".repeat(length) }).await;
        assert_eq!(result.is_ok(), is_accepted);
    }
}

/// Waiting for a second connection while holding the ledger lock could deadlock the pool.
#[tokio::test(flavor = "multi_thread")]
async fn a_decision_needs_one_connection() {
    let db = Db::new(db::Backend::Postgres).await;
    let (books, numbers) = reported(&db, 1).await;
    let books = VerificationStore { store: db::Store::open_with(&db.url, 2).await.unwrap(), ..books };
    let id = appeal::file_appeal(&books, &numbers[0], "ICBC", AppealInput { by: "clerk", reason: "no answer" }).await.unwrap();
    assert!(appeal::decide(&books, &id, "head", true).await.unwrap() > 0);
}
