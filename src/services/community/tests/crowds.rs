//! What very many requests have in common ties none of them to another.

use super::{
    courses::{note_all, tell_case, version},
    desk,
};
use crate::{CommunityServices, list, placeholder_applicants::MAX_CONCURRENT_MATTERS, worker};
use model::event::Event;

async fn read(desk: &CommunityServices, events: &[Event]) {
    note_all(desk, events).await;
    while worker::process_requests(desk).await.unwrap() > 0 {}
}

async fn count(desk: &CommunityServices, sql: &str) -> i64 {
    desk.store.read(&format!("SELECT COUNT(*) FROM {sql}"), &[]).await.unwrap()[0].int(0)
}

fn naming(number: &str, person: &str, origin: &str) -> Event {
    let mut event = version("assist-hall", (number, "01008"), person, ("ACCEPTED", 4));
    event.data.record["origin_no"] = origin.into();
    event
}

/// Eight thousand citizens had one matter, and one answer.
#[tokio::test]
async fn a_number_that_all_give_as_their_origin_joins_three_of_them_at_most() {
    let persons: [fn(usize) -> String; 3] = [|n| format!("p{n}"), |_| String::new(), |_| "p0".to_owned()];
    for person in persons {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        let first = |day| version("community-platform", ("0", "01008"), "p0", ("ACCEPTED", day));
        read(&desk, &[first(3)]).await;
        read(&desk, &(1..=300).map(|n| naming(&format!("H{n}"), &person(n), "0")).collect::<Vec<_>>()).await;
        read(&desk, &[first(5)]).await;
        assert_eq!(count(&desk, "service_matter WHERE state <> 'JOINED'").await, 298, "{}", person(1));
    }
}

/// The platform knows its citizens by their requests alone, so the two look like two citizens'.
#[tokio::test]
async fn a_request_that_is_handed_over_again_stays_one_matter() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    read(&desk, &[version("community-platform", ("SQ1", "01008"), "p0", ("ACCEPTED", 3))]).await;
    read(&desk, &[naming("H1", "p1", "SQ1")]).await;
    read(&desk, &[naming("H2", "p2", "SQ1")]).await;
    assert_eq!(count(&desk, "service_matter WHERE state <> 'JOINED'").await, 1);
}

/// Each case of a clerk's number was tied to each of her matters, and the first approval completed them all.
#[tokio::test]
async fn a_citizen_with_hundreds_of_matters_holds_nothing_together() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    let asked = |system: &str, number: &str| version(system, (number, "01008"), "p1", ("ACCEPTED", 3));
    read(&desk, &[asked("assist-hall", "H0")]).await;
    tell_case(&desk, ("temp-aid", "TA", 3, "VERIFYING")).await;
    read(&desk, &(1..=3 * MAX_CONCURRENT_MATTERS).map(|n| asked("assist-hall", &format!("H{n}"))).collect::<Vec<_>>()).await;
    read(&desk, &[asked("community-platform", "SQ1")]).await;
    assert_eq!(count(&desk, "service_matter WHERE state <> 'JOINED'").await, 3 * MAX_CONCURRENT_MATTERS + 2);
    tell_case(&desk, ("temp-aid", "TA", 4, "APPROVED")).await;
    assert_eq!(count(&desk, "service_case").await, 1);
    tell_case(&desk, ("temp-aid", "TA", 3, "APPROVED")).await;
    assert_eq!(list::find_matter(&desk.store, "H0").await.unwrap().state, "COMPLETED", "a case that it had is still followed");
    assert_eq!(count(&desk, "service_matter WHERE state = 'COMPLETED'").await, 1);
}
