//! Races between a bank's answer and the hub's own work on the same request, on PostgreSQL.

use db::Backend;
use model::{agreements::Agreements, clock};
use serde_json::{Value, json};
use verification::{
    answer::{self, AnswerOutcome},
    authorisation, report, request,
    storage::VerificationStore,
    worker,
};

use super::{appeals::reported, fixture::household};
use crate::{store::Db, support::lock_order::overlap};

/// Returns a bank's answer about the first household member, and SQL that selects the query row.
async fn bank_answer(books: &VerificationStore, index: usize, balance: &str) -> (Value, String) {
    let query =
        format!("SELECT query_no FROM verification_query WHERE request_no = 'HD-{index}' AND provider = 'ICBC' AND member = 0");
    let number = books.store.read(&query, &[]).await.unwrap()[0].text(0);
    let (_, ask) = household(index);
    let account = json!({ "account_no": "6228650000001234567", "balance": balance, "wealth_value": "0" });
    (json!({ "query_no": number, "subject": ask.members[0], "outcome": "FOUND", "answers": [account] }), query)
}

async fn revoked_query_rejects_a_concurrent_answer(books: &VerificationStore) {
    let (consent, ask) = household(2);
    authorisation::submit_synthetic(books, &consent).await.unwrap().unwrap();
    request::begin(books, &ask, "operator").await.unwrap();
    let (value, query) = bank_answer(books, 2, "1.00").await;
    let revoke = Box::pin(authorisation::revoke(books, &consent.no, "li", "moved away"));
    let (revoked, outcome) = overlap(&books.store, &query, revoke, Box::pin(answer::accept_answer(books, "ICBC", &value))).await;
    assert!(revoked.unwrap());
    std::assert_matches!(outcome.unwrap(), AnswerOutcome::Refused(_));
}

/// Accounts stored after the purge would never be deleted.
async fn purged_request_rejects_a_concurrent_answer(books: &VerificationStore) {
    let (value, query) = bank_answer(books, 1, "1.00").await;
    let destroy = Box::pin(report::purge_expired_details(books, clock::millis() + 2 * 86_400_000, 1));
    let (closed, outcome) = overlap(&books.store, &query, destroy, Box::pin(answer::accept_answer(books, "ICBC", &value))).await;
    assert!(closed.unwrap() > 0);
    std::assert_matches!(outcome.unwrap(), AnswerOutcome::Refused(_));
}

/// The answer and the purge must lock the query row and the ledger without deadlocking.
async fn an_answer_that_comes_first_keeps_its_request_open(books: &VerificationStore) {
    let (consent, ask) = household(3);
    authorisation::submit_synthetic(books, &consent).await.unwrap().unwrap();
    request::begin(books, &ask, "operator").await.unwrap();
    assert_eq!(worker::housekeeping(books, &Agreements::default(), clock::millis() + 60 * 86_400_000).await.unwrap().reports, 1);
    let (value, query) = bank_answer(books, 3, "1.00").await;
    let destroy = Box::pin(report::purge_expired_details(books, clock::millis() + 2 * 86_400_000, 1));
    let (outcome, closed) = overlap(&books.store, &query, Box::pin(answer::accept_answer(books, "ICBC", &value)), destroy).await;
    std::assert_matches!(outcome.unwrap(), AnswerOutcome::New { .. });
    assert_eq!(closed.unwrap(), 0);
}

/// The next report must explain why its figures changed.
async fn late_correction_is_listed_in_the_next_report(books: &VerificationStore) {
    let (first, second) = (bank_answer(books, 0, "1.00").await.0, bank_answer(books, 0, "2.00").await.0);
    std::assert_matches!(answer::accept_answer(books, "ICBC", &first).await.unwrap(), AnswerOutcome::New { .. });
    let (issue, correct) = (Box::pin(report::issue_due(books)), Box::pin(answer::accept_answer(books, "ICBC", &second)));
    let (issued, outcome) = overlap(&books.store, "SELECT 1 FROM ledger_head", issue, correct).await;
    assert_eq!(issued.unwrap(), 1);
    std::assert_matches!(outcome.unwrap(), AnswerOutcome::Corrected { .. });
    assert_eq!(report::issue_due(books).await.unwrap(), 1);
    let newest = report::newest(books, "HD-0").await.unwrap().unwrap();
    assert_eq!(newest["corrections"], json!([{ "provider": "ICBC", "member": 0 }]));
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_that_race_with_other_work_stay_consistent() {
    let db = Db::new(Backend::Postgres).await;
    let (books, _) = Box::pin(reported(&db, 2)).await;
    Box::pin(late_correction_is_listed_in_the_next_report(&books)).await;
    Box::pin(purged_request_rejects_a_concurrent_answer(&books)).await;
    Box::pin(an_answer_that_comes_first_keeps_its_request_open(&books)).await;
    Box::pin(revoked_query_rejects_a_concurrent_answer(&books)).await;
}
