//! Sources that reuse a record key.

use model::event::Event;
use serde_json::{Value, json};

use super::harness::{Harness, number};
use crate::{
    store::{Db, on_both},
    support::{console, events},
};

on_both! {
    death_that_overwrites_another_raises_an_alert
    late_loaded_death_with_a_reused_key_raises_an_alert
    delete_that_removes_another_death_raises_an_alert
}

pub(super) const HERE: &str = "220171001001";

pub(super) fn death(key: &str, (name, person): (&str, usize), day: &str, division: &str) -> Event {
    let at = format!("{day}T10:00:00+08:00");
    let record = json!({ "cremation_no": key, "name": name, "id_number": number(person), "died_on": day, "cremated_at": at,
        "home_code": "220171" });
    let sequence = day.replace('-', "").parse().unwrap();
    Event { division: division.to_owned(), ..events::source_event("funeral", "funeral-record", (key, sequence), &at, record) }
}

/// Without an alert, the person of the overwritten death would be paid again unnoticed.
async fn death_that_overwrites_another_raises_an_alert(db: Db) {
    let harness = Harness::start(&db, 0).await;
    let (hub, listen) = (&harness.running.hub, harness.running.listen.unwrap());
    let first = [
        death("H001", ("孙玉兰", 1), "2017-01-03", HERE),
        death("H002", ("周建华", 2), "2017-01-03", HERE),
        death("H003", ("吴桂英", 3), "2017-01-03", "220102001001"),
    ];
    for event in &first {
        events::publish(hub, event).await;
    }
    harness.running.wait_until_drained().await;
    let one_batch = [death("H004", ("郑文斌", 4), "2017-01-04", HERE), death("H004", ("冯淑珍", 5), "2018-01-04", HERE)];
    let later = [
        death("H001", ("赵铁柱", 6), "2018-01-03", HERE),
        death("H002", ("周建华", 7), "2017-01-05", HERE),
        death("H003", ("韩立国", 8), "2018-01-03", HERE),
    ];
    let all = later.iter().chain(&one_batch).chain(&later);
    assert!(hub.bus.publish(all.map(bus::Message::record).collect()).await.iter().all(|one| *one == bus::Confirm::Stored));
    harness.running.wait_until_drained().await;

    let sql = "SELECT subject, evidence, id FROM alert WHERE rule = 'key-reused' AND state = 'open' ORDER BY subject";
    let alerts = hub.store.read(sql, &[]).await.unwrap();
    let found: Vec<_> = alerts.iter().map(|row| (row.str(0), serde_json::from_str::<Value>(row.str(1)).unwrap())).collect();
    let replaced = [&first[0], &first[2], &one_batch[0]].map(|event| (event.subject.as_str(), json!({ "replaced": event.id })));
    assert_eq!(found, replaced, "once each, and not for a corrected number and day");

    for (alert, overwritten, is_own) in [(&alerts[0], &first[0], true), (&alerts[1], &first[2], false)] {
        let page = console::page(&hub.store, listen, ("viewer", "220171"), &format!("/console/alerts/{}", alert.str(2))).await;
        assert!(page.contains("已被同一编号的新记录覆盖"), "{page}");
        assert_eq!(page.contains(overwritten.id.as_str()), is_own, "another county's record is not linked");
    }
    harness.running.stop().await;
}

/// The older death counts as a stale version, so without an alert the deceased would stay eligible.
async fn late_loaded_death_with_a_reused_key_raises_an_alert(db: Db) {
    let harness = Harness::start(&db, 0).await;
    let (hub, listen) = (&harness.running.hub, harness.running.listen.unwrap());
    let replaced = death("H003", ("吴桂英", 3), "2017-01-03", "220102001001");
    let current = [
        death("H001", ("赵铁柱", 6), "2018-01-03", HERE),
        death("H002", ("周建华", 7), "2017-01-05", HERE),
        replaced.clone(),
        death("H003", ("韩立国", 8), "2018-01-03", HERE),
    ];
    let past = [
        death("H001", ("孙玉兰", 1), "2017-01-03", HERE),
        death("H002", ("周建华", 2), "2017-01-03", HERE),
        Event { occurrence: "0a".into(), ..replaced },
    ];
    for year in [&current[..], &past] {
        for event in year {
            events::publish(hub, event).await;
            harness.running.wait_until_drained().await;
        }
    }

    let sql = "SELECT subject, event_id, division, id FROM alert WHERE rule = 'key-reused' ORDER BY subject";
    let alerts = hub.store.read(sql, &[]).await.unwrap();
    let found: Vec<_> = alerts.iter().map(|row| [row.str(0), row.str(1), row.str(2)]).collect();
    let expected = [["H001", past[0].id.as_str(), HERE], ["H003", current[3].id.as_str(), HERE]];
    assert_eq!(found, expected, "no alert for a corrected version, and no second alert for a known one");
    let page = console::page(&hub.store, listen, ("viewer", "220171"), &format!("/console/alerts/{}", alerts[0].str(3))).await;
    assert!([&past[0], &current[0]].iter().all(|event| page.contains(event.id.as_str())), "{page}");
    harness.running.stop().await;
}

/// A clerk reuses a number and deletes the row again. That also removes the first death and its R1 alert.
async fn delete_that_removes_another_death_raises_an_alert(db: Db) {
    let harness = Harness::start(&db, 0).await;
    let hub = &harness.running.hub;
    let deleted = |event: Event| Event { kind: "funeral-record.delete".to_owned(), ..event };
    let key_alone =
        events::source_event("funeral", "funeral-record", ("H003", 20_170_104), "2017-01-04T10:00:00+08:00", json!({}));
    let all = [
        death("H001", ("孙玉兰", 1), "2017-01-03", HERE),
        death("H002", ("周建华", 2), "2017-01-03", HERE),
        death("H003", ("吴桂英", 3), "2017-01-03", HERE),
        deleted(death("H001", ("马长林", 4), "2017-01-04", HERE)),
        deleted(death("H002", ("周建华", 2), "2017-01-04", HERE)),
        deleted(key_alone),
    ];
    for event in &all {
        events::publish(hub, event).await;
        harness.running.wait_until_drained().await;
    }
    let right = death("H004", ("冯淑珍", 5), "2017-01-03", HERE);
    events::publish(hub, &right).await;
    harness.running.wait_until_drained().await;
    let again = [deleted(death("H004", ("郑文斌", 6), "2017-01-04", HERE)), death("H004", ("冯淑珍", 5), "2017-01-05", HERE)];
    assert!(
        hub.bus.publish(again.iter().map(bus::Message::record).collect()).await.iter().all(|one| *one == bus::Confirm::Stored)
    );
    harness.running.wait_until_drained().await;
    let alerts = hub.store.read("SELECT evidence FROM alert WHERE rule = 'key-reused' AND state = 'open'", &[]).await.unwrap();
    assert_eq!(alerts.iter().map(|row| row.text(0)).collect::<Vec<_>>(), [json!({ "replaced": all[0].id }).to_string()]);
    harness.running.stop().await;
}
