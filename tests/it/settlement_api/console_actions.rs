//! Officer actions in the console, from stale pages or across two counties.

use identity::stewardship::StewardshipService;
use model::event::{Event, PersonKey};

use super::{
    harness::Harness,
    reused_keys::{HERE, death},
};
use crate::{
    store::{Db, on_both},
    support::{console, events},
};

on_both! {
    county_sees_its_split_of_persons_from_two_counties
    unmasking_a_duplicate_is_audited_on_the_original
    stale_page_cannot_close_a_reopened_alert
}

const REVIEWER: (&str, &str) = ("reviewer", "220171");

async fn routed(db: &Db, all: &[Event]) -> Harness {
    let harness = Harness::start(db, 0).await;
    for event in all {
        events::publish(&harness.running.hub, event).await;
        harness.running.wait_until_drained().await;
    }
    harness
}

/// The split's page must open even if the surviving person is in the other county.
async fn county_sees_its_split_of_persons_from_two_counties(db: Db) {
    let two = [death("H001", ("孙玉兰", 1), "2017-01-03", "220102001001"), death("H002", ("孙玉兰", 2), "2017-01-03", HERE)];
    let harness = routed(&db, &two).await;
    let (hub, listen) = (&harness.running.hub, harness.running.listen.unwrap());
    let rows = hub.store.read("SELECT person_key FROM person", &[]).await.unwrap();
    let [one, other] = [0, 1].map(|index| PersonKey::from(rows[index].str(0)));
    let service = StewardshipService {
        index: hub.policies.index(&hub.store, &hub.keys).unwrap(),
        store: hub.store.clone(),
        keys: hub.keys.clone(),
    };
    let merge = format!("/console/changes/{}", Box::pin(service.merge(&one, &other, "by mistake", true)).await.unwrap().change);
    harness.running.wait_until_drained().await;
    let (status, split) = console::post(&hub.store, listen, REVIEWER, &merge, &[("reason", "two cards")]).await;
    assert_eq!(status, 303);
    for county in ["220171", "220102"] {
        console::page(&hub.store, listen, ("reviewer", county), &split).await;
        assert!(console::page(&hub.store, listen, ("reviewer", county), &merge).await.contains("已撤销"));
        assert!(console::page(&hub.store, listen, ("reviewer", county), "/console/changes").await.contains(&split));
    }
    assert!(!console::page(&hub.store, listen, ("reviewer", "220104"), "/console/changes").await.contains(&split));
    harness.running.stop().await;
}

/// The access must appear in the person's file.
async fn unmasking_a_duplicate_is_audited_on_the_original(db: Db) {
    let first = death("H001", ("孙玉兰", 1), "2017-01-03", HERE);
    let duplicate =
        events::source_event("funeral", "funeral-record", ("H001", first.sequence + 1), &first.time, first.data.record.clone());
    let both = [first, Event { division: HERE.to_owned(), ..duplicate }];
    let harness = routed(&db, &both).await;
    let (hub, listen) = (&harness.running.hub, harness.running.listen.unwrap());
    let path = format!("/console/records/{}", both[1].id);
    assert!(console::unmasked(&hub.store, listen, REVIEWER, &path, "a complaint").await.contains("孙玉兰"));
    let sql = "SELECT l.event_id FROM ledger l JOIN person_event e ON e.event_id = l.event_id WHERE l.kind = 'seen'";
    assert_eq!(hub.store.read(sql, &[]).await.unwrap().len(), 1);
    harness.running.stop().await;
}

async fn stale_page_cannot_close_a_reopened_alert(db: Db) {
    let two = [death("H001", ("孙玉兰", 1), "2017-01-03", HERE), death("H001", ("赵铁柱", 6), "2018-01-03", HERE)];
    let harness = routed(&db, &two).await;
    let (hub, listen) = (&harness.running.hub, harness.running.listen.unwrap());
    let alert = hub.store.read("SELECT id FROM alert WHERE rule = 'key-reused'", &[]).await.unwrap()[0].text(0);
    let path = format!("/console/alerts/{alert}");
    for (action, acts, is_done) in [("closed", "0", true), ("opened", "1", true), ("closed", "0", false), ("closed", "2", true)] {
        let page = console::page(&hub.store, listen, REVIEWER, &path).await;
        assert_eq!(page.contains(&format!("name=\"acts\" value=\"{acts}\"")), is_done, "{page}");
        let (status, _) =
            console::post(&hub.store, listen, REVIEWER, &path, &[("deed", action), ("acts", acts), ("reason", "looked")]).await;
        assert_eq!(status == 303, is_done, "{action} {acts}");
    }
    harness.running.stop().await;
}
