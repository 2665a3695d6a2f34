//! Reminders from the console.

use std::sync::atomic::Ordering;

use civilhub::roles::{Role, RunningHub};
use model::clock;
use verification::{authorisation, request};

use super::fixture::{BankFixture, household};
use crate::support::console;

const LATE: [&str; 2] = ["ABC", "ICBC"];

/// Advances the clock of this process, which each test has to itself.
#[tokio::test(flavor = "multi_thread")]
async fn a_reminder_after_the_deadline_completes_the_report() {
    let banks = BankFixture::open().await;
    let set_down = |is_down| LATE.map(|code| banks.behaviours[code].down.store(is_down, Ordering::Relaxed));
    set_down(true);
    let (consent, request) = household(2);
    authorisation::submit_synthetic(&banks.hub.books(), &consent).await.unwrap().unwrap();
    request::begin(&banks.hub.books(), &request, "operator").await.unwrap();
    banks.run_until_idle(clock::millis()).await;
    clock::advance(std::time::Duration::from_hours(3));
    banks.run_until_idle(clock::millis()).await;

    let api = RunningHub::start(&banks.hub, Role::Api).await.unwrap();
    let (store, listen, reviewer) = (&banks.hub.store, api.listen.unwrap(), ("reviewer", "220102"));
    let path = "/console/checks/HD-2";
    assert!(console::page(store, listen, reviewer, path).await.contains("已逾期的 2 家"));
    let remind =
        async |account| console::post(store, listen, account, path, &[("provider", "late"), ("reason", "请尽快答复")]).await.0;
    assert_eq!(remind(("reviewer", "220104")).await, 404, "another county cannot remind");
    set_down(false);
    assert_eq!(remind(reviewer).await, 303);
    banks.run_until_idle(clock::millis()).await;

    let page = console::unmasked(store, listen, reviewer, path, "出具报告").await;
    let rows = console::rows(&page);
    assert_eq!(rows.iter().filter(|row| row.contains("已答复")).count(), 17, "{rows:?}");
    assert!(page.contains("已出具报告") && page.contains("按银行"), "{page}");
    assert_eq!(banks.seen("CCB").len(), 1, "a bank that had answered is not asked again");
    assert_eq!(remind(reviewer).await, 422, "a reminder that sends nothing is not logged");
    assert_eq!(banks.number("SELECT COUNT(*) FROM ledger WHERE body LIKE '%\"reminded\"%'", &[]).await, 1);
    api.stop().await;
}
