//! A request that is accepted and not answered has a matter at its department, whatever becomes one.

use super::{
    at,
    courses::{last_told, note_all, tell_case, version},
    desk, said,
};
use crate::{
    CommunityServices,
    actions::{MatterActor, act},
    list,
    matter::Matter,
    worker,
};
use model::event::Event;

fn hall(word: (&str, u8)) -> Event {
    version("assist-hall", ("H1", "02001"), "p1", word)
}

fn community(word: (&str, u8)) -> Event {
    version("community-platform", ("SQ1", "02001"), "p1", word)
}

/// The hub looks after so many versions. Answers the matter of a request.
async fn read(desk: &CommunityServices, events: &[Event], batch: usize, number: &str) -> Matter {
    for events in events.chunks(batch) {
        note_all(desk, events).await;
        worker::process_requests(desk).await.unwrap();
    }
    list::find_matter(&desk.store, number).await.unwrap()
}

/// The older one went on though nobody had accepted it. One that is accepted too keeps the pause that is in its last day.
#[tokio::test]
async fn a_merge_and_its_undoing_leave_a_department_its_matter_whichever_key_is_retired() {
    for (first, expected) in [
        (vec![("SUBMITTED", 3)], ("SQ1", "DISPATCHED", "2017-07-11")),
        (vec![("SUBMITTED", 3), ("ACCEPTED", 5), ("SUSPENDED", 6), ("PROCESSING", 20)], ("H1", "PROCESSING", "2017-07-26")),
    ] {
        for (old, new) in [("p1", "p2"), ("p2", "p1")] {
            let dir = tempfile::tempdir().unwrap();
            let desk = desk(dir.path()).await;
            let namesake = version("community-platform", ("SQ1", "02001"), "p2", ("ACCEPTED", 4));
            let events: Vec<Event> = first.iter().copied().map(hall).chain([namesake]).collect();
            read(&desk, &events, 1, "H1").await;
            let merge = "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ($1, $2, '', '', 0)";
            desk.store.write(merge, &[old.into(), new.into()]).await.unwrap();
            let news = "UPDATE service_request SET news = 1 WHERE person = $1";
            desk.store.write(news, &[old.into()]).await.unwrap();
            worker::process_requests(&desk).await.unwrap();
            let matter = list::find_matter(&desk.store, "H1").await.unwrap();
            assert_eq!((matter.number.as_str(), matter.state.as_str(), matter.due_on.as_str()), expected, "{first:?} {old}");
            assert_eq!(list::find_matter(&desk.store, "SQ1").await.unwrap().id, matter.id);
            assert_eq!(last_told(&desk, "dept-hrss", &matter.id).await.kind, "service-request.upsert");
            desk.store.write("DELETE FROM person_redirect", &[]).await.unwrap();
            desk.store.write(news, &[old.into()]).await.unwrap();
            worker::process_requests(&desk).await.unwrap();
            for number in ["H1", "SQ1"] {
                let own = list::find_matter(&desk.store, number).await.unwrap();
                assert_eq!(own.id == matter.id, number == matter.number, "{first:?} {old} {number}");
            }
        }
    }
}

/// The accepted one names nobody, or somebody who has no case. Either may be the one that tells the number of the other.
#[tokio::test]
async fn two_matters_that_become_one_keep_the_acceptance_and_the_citizen_of_the_case() {
    for person in ["", "p2"] {
        let asked = |word: (&str, u8)| version("assist-hall", ("H1", "01008"), "p1", word);
        let accepted = |word: (&str, u8)| version("community-platform", ("SQ1", "01008"), person, word);
        for (mut naming, origin) in [(accepted(("DISPATCHED", 5)), "H1"), (asked(("SUBMITTED", 5)), "SQ1")] {
            naming.data.record["origin_no"] = origin.into();
            let events = [asked(("SUBMITTED", 3)), accepted(("ACCEPTED", 4)), naming];
            for batch in [1, 3] {
                let dir = tempfile::tempdir().unwrap();
                let desk = desk(dir.path()).await;
                let matter = read(&desk, &events, batch, "SQ1").await;
                assert_eq!((matter.partner.as_str(), matter.due_on.as_str()), ("dept-civil-affairs", "2017-07-18"));
                tell_case(&desk, ("temp-aid", "TA", 3, "APPROVED")).await;
                assert_eq!(list::find_matter(&desk.store, "SQ1").await.unwrap().state, "COMPLETED", "{person} {origin} {batch}");
            }
        }
    }
}

/// The department was sent a deletion, and the platform that had accepted was told `SUBMITTED`.
#[tokio::test]
async fn what_is_submitted_anew_takes_no_matter_from_its_department() {
    for (anew, batch) in [("SUBMITTED", 1), ("SUBMITTED", 3), ("SUBMITTED", 4), ("ACCEPTED", 1), ("ACCEPTED", 4)] {
        let events = [hall(("ACCEPTED", 3)), hall(("WITHDRAWN", 5)), community(("ACCEPTED", 20)), hall((anew, 22))];
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        let matter = read(&desk, &events, batch, "H1").await;
        assert_eq!((matter.number.as_str(), matter.due_on.as_str()), ("SQ1", "2017-07-27"), "{anew} {batch}");
        for partner in ["dept-hrss", "platform-hall", "platform-community"] {
            assert_eq!(last_told(&desk, partner, &matter.id).await.data.record["status"], "DISPATCHED", "{partner} {batch}");
        }
    }
}

/// It counted from its first day, and was joined to a matter that had been rejected before it was submitted anew.
#[tokio::test]
async fn an_answer_is_none_to_what_is_submitted_anew_after_it() {
    for anew in [vec![("SUBMITTED", 22), ("ACCEPTED", 24)], vec![("ACCEPTED", 24)]] {
        let mut events =
            vec![hall(("ACCEPTED", 3)), hall(("WITHDRAWN", 5)), community(("ACCEPTED", 6)), community(("REJECTED", 10))];
        events.extend(anew.into_iter().map(hall));
        events.extend([community(("EVALUATED", 25)), hall(("DISPATCHED", 26))]);
        for batch in [1, 3, events.len()] {
            let dir = tempfile::tempdir().unwrap();
            let desk = desk(dir.path()).await;
            let matter = read(&desk, &events, batch, "H1").await;
            assert_eq!((matter.state.as_str(), matter.due_on.as_str()), ("DISPATCHED", "2017-07-31"), "{batch}");
        }
    }
}

/// A list had missed it, or a window had refused it by mistake: its case has the day on which it was first asked.
#[tokio::test]
async fn a_request_that_is_back_follows_the_case_of_its_first_day() {
    for (gone, asks_elsewhere) in [("deleted", false), ("NOT_ACCEPTED", false), ("deleted", true)] {
        let words = [("SUBMITTED", 3), (gone, 4), ("ACCEPTED", 6)];
        let mut events = Vec::from(words.map(|word| version("assist-hall", ("H1", "01008"), "p1", word)));
        if asks_elsewhere {
            events.insert(2, version("community-platform", ("SQ1", "01008"), "p1", ("ACCEPTED", 5)));
        }
        for batch in [1, events.len()] {
            let dir = tempfile::tempdir().unwrap();
            let desk = desk(dir.path()).await;
            read(&desk, &events, batch, "H1").await;
            tell_case(&desk, ("temp-aid", "TA", 3, "APPROVED")).await;
            assert_eq!(list::find_matter(&desk.store, "H1").await.unwrap().state, "COMPLETED", "{gone} {asks_elsewhere} {batch}");
        }
    }
}

/// Its third matter began with the day of the second, and the approval of its case answered nothing.
#[tokio::test]
async fn a_request_that_is_back_twice_follows_the_case_of_its_first_day() {
    let words = [("SUBMITTED", 1), ("NOT_ACCEPTED", 2), ("SUBMITTED", 3), ("NOT_ACCEPTED", 4), ("ACCEPTED", 5)];
    let events = words.map(|word| version("assist-hall", ("H1", "01008"), "p1", word));
    for batch in [1, events.len()] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        assert_eq!(read(&desk, &events, batch, "H1").await.opened_at, at(1, 9), "{batch}");
        tell_case(&desk, ("temp-aid", "TA", 1, "APPROVED")).await;
        assert_eq!(list::find_matter(&desk.store, "H1").await.unwrap().state, "COMPLETED", "{batch}");
    }
}

/// Its whole matter was joined to the withdrawn one that it named.
#[tokio::test]
async fn a_withdrawal_takes_no_accepted_request_into_the_matter_of_its_origin() {
    let mut handed_over = community(("ACCEPTED", 6));
    handed_over.data.record["origin_no"] = "H1".into();
    let third = version("smart-community", ("DZ-7", "02001"), "p1", ("ACCEPTED", 7));
    let events = [hall(("ACCEPTED", 3)), hall(("WITHDRAWN", 5)), handed_over, third, community(("WITHDRAWN", 8))];
    for batch in [1, events.len()] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        let matter = read(&desk, &events, batch, "DZ-7").await;
        assert_eq!((matter.state.as_str(), matter.partner.as_str()), ("DISPATCHED", "dept-hrss"), "{batch}");
    }
}

/// It stayed refused for good. A platform that has not said so too may not have heard yet, and a list may miss a request.
#[tokio::test]
async fn what_an_officer_and_its_platform_have_refused_may_be_submitted_anew() {
    for (heard, expected) in [("NOT_ACCEPTED", "DISPATCHED"), ("SUBMITTED", "NOT_ACCEPTED"), ("deleted", "NOT_ACCEPTED")] {
        for batch in [1, 3] {
            let dir = tempfile::tempdir().unwrap();
            let desk = desk(dir.path()).await;
            let id = read(&desk, &[hall(("SUBMITTED", 3))], 1, "H1").await.id;
            act(&desk, &id, &MatterActor::Office("li".to_owned()), &said("refuse", at(4, 9))).await.unwrap();
            let events = [(heard, 5), ("SUBMITTED", 17), ("ACCEPTED", 18)].map(hall);
            assert_eq!(read(&desk, &events, batch, "H1").await.state, expected, "{heard} {batch}");
        }
    }
}
