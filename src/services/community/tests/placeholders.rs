//! Tests that a value shared by very many requests does not link them.

use super::{
    state_changes::{report_case, store_all, version},
    test_services,
};
use crate::{CommunityServices, list, placeholder_applicants::MAX_CONCURRENT_MATTERS, worker};
use model::event::Event;

async fn read(services: &CommunityServices, events: &[Event]) {
    store_all(services, events).await;
    while worker::process_requests(services).await.unwrap() > 0 {}
}

async fn count(services: &CommunityServices, sql: &str) -> i64 {
    services.store.read(&format!("SELECT COUNT(*) FROM {sql}"), &[]).await.unwrap()[0].int(0)
}

fn naming(number: &str, person: &str, origin: &str) -> Event {
    let mut event = version("assist-hall", (number, "01008"), person, ("ACCEPTED", 4));
    event.data.record["origin_no"] = origin.into();
    event
}

/// A placeholder origin number would otherwise put thousands of citizens into one matter.
#[tokio::test]
async fn a_shared_origin_number_links_at_most_three_requests() {
    let persons: [fn(usize) -> String; 3] = [|n| format!("p{n}"), |_| String::new(), |_| "p0".to_owned()];
    for person in persons {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        let first = |day| version("community-platform", ("0", "01008"), "p0", ("ACCEPTED", day));
        read(&services, &[first(3)]).await;
        read(&services, &(1..=300).map(|n| naming(&format!("H{n}"), &person(n), "0")).collect::<Vec<_>>()).await;
        read(&services, &[first(5)]).await;
        assert_eq!(count(&services, "service_matter WHERE state <> 'JOINED'").await, 298, "{}", person(1));
    }
}

/// The platform has no person IDs, so the two requests appear to belong to different citizens.
#[tokio::test]
async fn a_request_forwarded_twice_stays_one_matter() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    read(&services, &[version("community-platform", ("SQ1", "01008"), "p0", ("ACCEPTED", 3))]).await;
    read(&services, &[naming("H1", "p1", "SQ1")]).await;
    read(&services, &[naming("H2", "p2", "SQ1")]).await;
    assert_eq!(count(&services, "service_matter WHERE state <> 'JOINED'").await, 1);
}

/// A clerk may enter her own ID number for everyone. One approval must not complete all those matters.
#[tokio::test]
async fn a_placeholder_applicant_links_no_requests_or_cases() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    let request = |system: &str, number: &str| version(system, (number, "01008"), "p1", ("ACCEPTED", 3));
    read(&services, &[request("assist-hall", "H0")]).await;
    report_case(&services, ("temp-aid", "TA", 3, "VERIFYING")).await;
    read(&services, &(1..=3 * MAX_CONCURRENT_MATTERS).map(|n| request("assist-hall", &format!("H{n}"))).collect::<Vec<_>>())
        .await;
    read(&services, &[request("community-platform", "SQ1")]).await;
    assert_eq!(count(&services, "service_matter WHERE state <> 'JOINED'").await, 3 * MAX_CONCURRENT_MATTERS + 2);
    report_case(&services, ("temp-aid", "TA", 4, "APPROVED")).await;
    assert_eq!(count(&services, "service_case").await, 1);
    report_case(&services, ("temp-aid", "TA", 3, "APPROVED")).await;
    assert_eq!(
        list::find_matter(&services.store, "H0").await.unwrap().state,
        "COMPLETED",
        "a case that was already linked still applies"
    );
    assert_eq!(count(&services, "service_matter WHERE state = 'COMPLETED'").await, 1);
}
