//! Tests how history is carried across versions of one object, within a batch and across batches.

use serde_json::json;

use super::*;
use crate::facts::field::KNOWN_FROM;
use db::Store;
use model::{china::keyed_hash::KeyedHash, event::Event};

/// Builds a version dated the first of a month in 2017.
fn version(dataset: &str, month: u8, record: Value) -> Fact {
    let mut event = Event::new("toy", "e".into(), dataset, record);
    event.time = format!("2017-{month:02}-01T00:00:00+08:00");
    event.data.quality = serde_json::from_value(event.data.record["quality"].clone()).unwrap_or_default();
    Fact::of(&event, "o", &["p".to_owned()], &KeyedHash::new(b"key")).unwrap()
}

fn deleted(fact: Fact) -> Fact {
    Fact { deleted: true, ..fact }
}

/// Stores the batches in order. After each one, compares the values that `read` extracts from the fact with the expected string.
async fn check<const N: usize>(batches: [(Vec<Fact>, &str); N], read: fn(Value) -> Vec<Value>) {
    let dir = tempfile::tempdir().unwrap();
    let (db, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
    for (number, (batch, expected)) in batches.into_iter().enumerate() {
        let mut tx = db.draft();
        crate::facts::store(&mut tx, &keys, &batch).await.unwrap();
        tx.commit().await.unwrap();
        let rows = db.read("SELECT body FROM fact", &[]).await.unwrap();
        let days = read(sealed::json(&keys, rows[0].str(0)).unwrap());
        assert_eq!(days.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" "), expected, "batch {number}");
    }
}

#[tokio::test]
async fn known_from_survives_updates_but_not_a_delete() {
    let remarks = json!([{ "rule": "apply-date-unknown", "level": "warn", "field": "apply_date" }]);
    let of = |month| version("assistance-case", month, json!({ "quality": remarks }));
    let batches = [
        (vec![of(1), of(2)], "2017-01-01"),
        (vec![of(3)], "2017-01-01"),
        (vec![of(4), deleted(of(5)), of(6)], "2017-06-01"),
        (vec![deleted(of(7))], "2017-06-01"),
        (vec![of(8)], "2017-08-01"),
        // The same holds when half a year's files are read in one batch.
        (vec![of(9), deleted(of(10))], "2017-08-01"),
        (vec![of(11), of(12), deleted(of(12))], "2017-11-01"),
    ];
    check(batches, |body| vec![body[KNOWN_FROM].clone()]).await;
}

#[tokio::test]
async fn reapplication_keeps_one_ended_case_per_application() {
    let of = |status: &str, applied: &str| {
        let history = [json!({ "step": status, "at": format!("{applied}-12-01T09:00:00+08:00") })];
        version("assistance-case", 1, json!({ "status": status, "apply_date": format!("{applied}-01-01"), "history": history }))
    };
    let other_person = Fact { links: vec![(PERSON, "q".to_owned())], ..of("IN_BENEFIT", "2020") };
    let batches = [
        (vec![of("IN_BENEFIT", "2014"), of("IN_BENEFIT", "2015"), of("TERMINATED", "2015"), of("TERMINATED", "2015")], ""),
        (vec![of("VERIFYING", "2015"), of("REJECTED", "2015")], "2015-01-01"),
        (vec![of("IN_BENEFIT", "2015"), of("TERMINATED", "2015")], ""),
        (vec![of("IN_BENEFIT", "2016"), of("TERMINATED", "2016")], "2015-01-01"),
        (vec![of("REJECTED", "2017")], "2015-01-01 2016-01-01"),
        (vec![of("TERMINATED", "2018"), of("REJECTED", "2018")], "2015-01-01 2016-01-01"),
        (vec![of("TERMINATED", "2019"), of("TERMINATED", "2016")], "2015-01-01"),
        (vec![other_person], ""),
        (vec![of("TERMINATED", "2021"), deleted(of("TERMINATED", "2021")), of("IN_BENEFIT", "2022")], ""),
    ];
    check(batches, |mut body| earlier_cases(&mut body).iter().map(|case| case["apply_date"].clone()).collect()).await;
}

/// Without the ended case, hospital stays of those years have no category and R5 flags their settlements.
#[tokio::test]
async fn ended_case_survives_a_new_head_and_a_backdated_application() {
    let of = |status: &str, applied: &str, changed: &str| {
        let history = [json!({ "step": status, "at": format!("{changed}T09:00:00+08:00") })];
        version("assistance-case", 1, json!({ "category": "UD", "status": status, "apply_date": applied, "history": history }))
    };
    let of_the_widow = |fact: Fact| Fact { links: vec![(PERSON, "q".to_owned())], ..fact };
    let batches = [
        (vec![of("TERMINATED", "2010-01-01", "2016-03-10"), of("TERMINATED", "2010-02-01", "2016-03-10")], ""),
        (vec![of("IN_BENEFIT", "2016-03-09", "2016-04-01")], "2010-02-01"),
        (vec![of_the_widow(of("IN_BENEFIT", "2016-03-09", "2016-08-01"))], "2010-02-01"),
        (vec![of_the_widow(of("TERMINATED", "2016-03-09", "2016-12-01"))], "2010-02-01"),
    ];
    check(batches, |mut body| earlier_cases(&mut body).iter().map(|case| case["apply_date"].clone()).collect()).await;
}

/// Without the earlier case, hospital stays before the suspension have no category.
#[tokio::test]
async fn only_a_new_application_ends_a_suspended_case() {
    let of = |status: &str, applied: &str, changed: &str| {
        let history = [json!({ "step": status, "at": format!("{changed}T09:00:00+08:00") })];
        version("assistance-case", 1, json!({ "category": "UD", "status": status, "apply_date": applied, "history": history }))
    };
    let suspended = || of("SUSPENDED", "2010-01-01", "2016-03-10");
    let batches = [
        (vec![suspended(), of("IN_BENEFIT", "2010-01-01", "2016-04-01")], ""),
        (vec![suspended(), of("IN_BENEFIT", "2010-02-01", "2016-04-01")], ""),
        (vec![suspended(), of("TERMINATED", "2016-04-01", "2016-04-01"), deleted(suspended())], ""),
        (vec![suspended(), of("SUBMITTED", "2016-09-01", "2016-09-01")], "2010-01-01 TERMINATED"),
        (vec![of("IN_BENEFIT", "2016-09-01", "2016-10-01")], "2010-01-01 TERMINATED"),
    ];
    check(batches, |mut body| {
        earlier_cases(&mut body).iter().flat_map(|case| [case["apply_date"].clone(), case["status"].clone()]).collect()
    })
    .await;
}

#[tokio::test]
async fn ended_case_records_whether_and_until_when_it_was_granted() {
    let of = |month, status: &str, applied: &str| {
        version("assistance-case", month, json!({ "status": status, "apply_date": applied }))
    };
    let (old, new) = ("2014-01-01", "2017-01-01");
    let with_begin_month =
        version("assistance-case", 3, json!({ "status": "TERMINATED", "apply_date": new, "begin_month": "201702" }));
    let batches = [
        (vec![of(1, "TERMINATED", old)], ""),
        (vec![of(2, "SURVEYING", new), of(3, "TERMINATED", new)], "refused"),
        (vec![of(9, "TERMINATED", new)], "refused"),
        (vec![of(9, "TERMINATED", "2017-08-01")], ""),
        // A second review of a case that has paid benefits for years.
        (vec![of(1, "SURVEYING", old), of(2, "TERMINATED", old)], ""),
        (vec![of(2, "SURVEYING", new), with_begin_month], ""),
        (vec![of(2, "SURVEYING", new), of(3, "SUSPENDED", new)], ""),
        (vec![of(4, "IN_BENEFIT", new), of(5, "SUSPENDED", "2017-05-01")], "2017-05-01"),
        (vec![of(9, "TERMINATED", "2017-09-01")], "2017-05-01"),
        (vec![of(10, "IN_BENEFIT", new)], ""),
    ];
    check(batches, |body| vec![json!((body["granted"] == false).then_some("refused")), body["gave_until"].clone()]).await;
}

#[tokio::test]
async fn allowance_keeps_former_accounts_while_its_person_is_the_same() {
    let of = |month, account: &str| version("welfare-entitlement", month, json!({ "account_ref": format!("account:{account}") }));
    let other_person = Fact { links: vec![(PERSON, "q".to_owned())], ..of(6, "d") };
    let batches = [
        (vec![of(1, "a"), of(2, "a")], ""),
        (vec![of(3, "b"), of(4, "c")], "a 201703 b 201704"),
        (vec![of(5, "a")], "b 201704 c 201705"),
        (vec![of(6, "e"), deleted(of(7, "e"))], "b 201704 c 201705 a 201706"),
        (vec![of(8, "a")], "b 201704 c 201705 e 201708"),
        (vec![other_person], ""),
    ];
    check(batches, |mut body| former_accounts(&mut body).into_iter().flatten().map(Value::from).collect()).await;
}

#[tokio::test]
async fn allowance_ends_on_the_day_of_the_first_inactive_version() {
    let of = |month, status: &str| version("welfare-entitlement", month, json!({ "status": status }));
    let batches = [
        (vec![of(1, "ended"), of(2, "ended")], ""),
        (vec![of(3, "active"), of(4, "suspended")], "2017-04-01"),
        (vec![of(5, "ended")], "2017-04-01"),
        (vec![of(6, "active")], ""),
    ];
    check(batches, |body| vec![body["ended_on"].clone()]).await;
}

/// A mistyped year must not extend an entitlement.
#[test]
fn future_end_date_is_capped_at_today() {
    let mut event = Event::new("toy", "e".into(), "welfare-entitlement", json!({ "status": "ended", "to_month": "290101" }));
    event.time = "2962-11-01T00:00:00+08:00".to_owned();
    let before = clock::iso_date(clock::today());
    let fact = Fact::of(&event, "o", &["p".to_owned()], &KeyedHash::new(b"key")).unwrap();
    let today = before..=clock::iso_date(clock::today());
    let body: Value = serde_json::from_slice(&fact.body).unwrap();
    assert!(today.contains(&fact.day) && today.contains(&body["ended_on"].as_str().unwrap().to_owned()), "{fact:?}");
}

/// An orphan who was adopted before the first load must not stay entitled until coming of age.
#[tokio::test]
async fn ended_allowance_does_not_run_to_its_planned_last_month() {
    let of = |month, to: &str| version("welfare-entitlement", month, json!({ "status": "ended", "to_month": to }));
    let batches = [(vec![of(2, "201702")], ""), (vec![of(3, "203301")], "2017-03-01"), (vec![of(4, "203301")], "2017-03-01")];
    check(batches, |body| vec![body["ended_on"].clone()]).await;
}

#[tokio::test]
async fn renewal_keeps_earlier_terms_but_correction_or_delete_does_not() {
    let with = |status: &str, from: &str, to: &str| {
        version("institution", 1, json!({ "designated": true, "status": status, "contract_from": from, "contract_to": to }))
    };
    let of = |from: &str, to: &str| with("open", from, to);
    let year = |year: u16| of(&format!("{year}-01-01"), &format!("{year}-12-31"));
    let batches = [
        (vec![year(2015), year(2016)], "2015-01-01 2016-01-01"),
        (vec![year(2018)], "2015-01-01 2016-01-01 2018-01-01"),
        (vec![year(2017)], "2015-01-01 2016-01-01 2017-01-01"),
        (vec![of("2017-03-01", "2018-03-01")], "2015-01-01 2016-01-01 2017-03-01"),
        (vec![of("2018-03-01", "")], "2015-01-01 2016-01-01 2017-03-01 2018-03-01"),
        (vec![of("2016-06-01", "")], "2015-01-01 2016-06-01"),
        (vec![of("2016-07-01", "")], "2015-01-01 2016-07-01"),
        (vec![of("2017-02-01", "")], "2015-01-01 2016-07-01 2017-02-01"),
        (vec![Fact { day: "2018-01-03".to_owned(), ..year(2018) }], "2015-01-01 2016-07-01 2017-02-01 2018-01-01"),
        (vec![year(2019), deleted(year(2019)), year(2020)], "2020-01-01"),
        (vec![with("closed", "2021-01-01", "2021-12-31"), year(2022)], "2020-01-01 2022-01-01"),
    ];
    check(batches, |body| terms(&body).into_iter().map(|[from, _]| from.into()).collect()).await;
}
