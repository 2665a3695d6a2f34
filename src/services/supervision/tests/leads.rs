//! The rules that find people who are entitled to a benefit and do not get it.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Fixture, case};
use identity::index::{Family, IdentityKeys, PersonIndex, PersonQuery, StoreIndex};
use model::clock;
use settings::keys::Keys;
use versions::facts::alert::{self, Filter};

const DAY: Duration = Duration::from_hours(24);

impl Fixture {
    fn index(&self) -> StoreIndex {
        StoreIndex::new(self.store.clone(), IdentityKeys::of(&Keys::dry_run())).unwrap()
    }

    /// Registers a resident who is `years` old in `days` days, and returns their key.
    async fn resident(&self, name: &str, years: i32, days: i64, record: Value) -> String {
        let birthday = clock::today() + time::Duration::days(days);
        // 29 February exists only in some years.
        let birth =
            birthday.replace_day(birthday.day().min(if birthday.month() == time::Month::February { 28 } else { 31 })).unwrap();
        let birth = birth.replace_year(birth.year() - years).unwrap();
        let query = PersonQuery {
            system: "community".into(),
            reference: name.to_owned(),
            name: Some(name.to_owned()),
            number: None,
            birth_date: Some(clock::iso_date(birth)),
            sex: None,
            address: None,
            phone: None,
            event: name.into(),
        };
        let key = self.index().resolve(&[query]).await.unwrap().remove(0).key.as_str().to_owned();
        self.ingest("community", "person", name, &[&key], record).await;
        key
    }

    async fn entitle(&self, person: &str, kind: &str, status: &str, grade: Option<u8>) {
        let basis = grade.map(|grade| json!({ "disability_no": format!("2201711970010100534{grade}") }));
        let record = json!({ "kind": kind, "status": status, "basis": basis });
        self.ingest("welfare", "welfare-entitlement", &format!("{kind} {person}"), &[person], record).await;
    }

    async fn bury(&self, person: &str) {
        self.ingest("funeral", "funeral-record", person, &[person], json!({ "died_on": "2017-01-01" })).await;
    }

    /// Runs the rules and returns the open leads as `rule subject`.
    async fn leads(&self) -> Vec<String> {
        self.engine(None).drain().await.unwrap();
        let filter = Filter { state: Some("open".to_owned()), leads: true, limit: 100, ..Filter::default() };
        let leads = alert::list(&self.store, &filter).await.unwrap();
        assert!(leads.iter().all(|lead| lead.owner == "220105004000"), "the township visits");
        let mut lines: Vec<String> = leads.iter().map(|lead| format!("{} {}", lead.rule, lead.subject)).collect();
        lines.sort();
        lines
    }
}

fn days_ago(days: i64) -> String {
    clock::iso_date(clock::today() - time::Duration::days(days))
}

#[tokio::test]
async fn senior_lead_opens_on_the_80th_birthday_and_closes_with_the_allowance() {
    let hub = Fixture::new().await;
    let person = hub.resident("王桂兰", 80, 3, json!({})).await;
    assert!(hub.leads().await.is_empty());
    clock::advance(2 * DAY);
    assert!(hub.leads().await.is_empty());
    // The hub is not running on the birthday itself.
    clock::advance(3 * DAY);
    assert_eq!(hub.leads().await, ["lead-senior 王桂兰"]);
    assert!(hub.open().await.is_empty(), "a lead is no violation");

    hub.ingest("other", "assistance-case", "case", &[&person], case("TK", "IN_BENEFIT")).await;
    assert_eq!(hub.leads().await, ["lead-senior 王桂兰"], "one lead for each person");
    hub.entitle(&person, "SENIOR", "active", None).await;
    assert!(hub.leads().await.is_empty());
}

#[tokio::test]
async fn dead_and_absent_persons_are_no_leads() {
    let hub = Fixture::new().await;
    let buried = hub.resident("王桂兰", 85, 0, json!({})).await;
    hub.resident("李德福", 86, 9, json!({ "alive": false })).await;
    hub.resident("赵秀英", 87, 20, json!({ "residence_division": "110105001001" })).await;
    assert_eq!(hub.leads().await, ["lead-senior 王桂兰"]);
    hub.bury(&buried).await;
    assert!(hub.leads().await.is_empty());
}

#[tokio::test]
async fn disability_leads_need_dibao_or_a_severe_grade() {
    let hub = Fixture::new().await;
    let registered = hub.resident("王强", 40, 0, json!({ "health": "5" })).await;
    let (severe, mild) = (hub.resident("李明", 45, 9, json!({})).await, hub.resident("赵刚", 50, 20, json!({})).await);
    hub.entitle(&severe, "DIS_LIVING", "active", Some(2)).await;
    hub.entitle(&mild, "DIS_LIVING", "active", Some(3)).await;
    assert_eq!(hub.leads().await, ["lead-care 李明"]);

    hub.ingest("dibao", "assistance-case", "case", &[&registered], case("UD", "IN_BENEFIT")).await;
    assert_eq!(hub.leads().await, ["lead-care 李明", "lead-living 王强"]);
    hub.entitle(&registered, "DIS_LIVING", "active", Some(4)).await;
    hub.ingest("tekun", "assistance-case", "case", &[&severe], case("TK", "IN_BENEFIT")).await;
    assert!(hub.leads().await.is_empty(), "tekun pays for care");
    hub.entitle(&registered, "DIS_LIVING", "ended", Some(4)).await;
    assert_eq!(hub.leads().await, ["lead-living 王强"]);
}

#[tokio::test]
async fn child_becomes_a_lead_when_the_second_parent_dies() {
    let hub = Fixture::new().await;
    let mut members = Vec::new();
    for (name, years, relation) in [("王强", 45, "02"), ("李梅", 44, "12"), ("王小禾", 9, "30"), ("王大江", 19, "20")] {
        members.push((hub.resident(name, years, 0, json!({})).await, relation));
    }
    let family = Family {
        system: "dibao".into(),
        reference: "1".to_owned(),
        division: "220105004001".to_owned(),
        head: members[0].0.as_str().into(),
        members: members.iter().map(|(key, relation)| (key.as_str().into(), (*relation).to_owned())).collect(),
        event: "family".into(),
    };
    hub.index().households(&[family]).await.unwrap();
    hub.bury(&members[0].0).await;
    assert!(hub.leads().await.is_empty());
    hub.bury(&members[1].0).await;
    assert_eq!(hub.leads().await, ["lead-orphan 王小禾"]);
    hub.entitle(&members[2].0, "ORPHAN", "active", None).await;
    assert!(hub.leads().await.is_empty());
}

#[tokio::test]
async fn medical_lead_nets_reversals_and_expires_after_a_year() {
    let hub = Fixture::new().await;
    let person = hub.resident("王强", 40, 100, json!({})).await;
    let settle = async |key: &str, paid: &str, days: i64| {
        let bill = json!({ "category": "LI", "status": "SETTLED", "personal_pay": paid, "settled_at": days_ago(days) });
        hub.ingest("med-aid", "medical-settlement", key, &[&person], bill).await;
    };
    settle("first", "6000.00", 360).await;
    settle("second", "5000.00", 30).await;
    settle("reversal", "-5000.00", 29).await;
    assert!(hub.leads().await.is_empty());
    settle("third", "4000.00", 28).await;
    assert_eq!(hub.leads().await, ["lead-medical 王强"]);
    clock::advance(10 * DAY);
    assert!(hub.leads().await.is_empty());
}

#[tokio::test]
async fn second_temporary_aid_is_a_lead_until_the_household_applies_for_dibao() {
    let hub = Fixture::new().await;
    let person = hub.resident("王强", 40, 0, json!({})).await;
    let grant = async |key: &str, status: &str, days: i64| {
        let aid = json!({ "category": "TA", "status": status, "decision_date": days_ago(days) });
        hub.ingest("temp-aid", "assistance-case", key, &[&person], aid).await;
    };
    grant("old", "APPROVED", 400).await;
    grant("first", "APPROVED", 200).await;
    grant("second", "REJECTED", 10).await;
    assert!(hub.leads().await.is_empty());
    grant("second", "APPROVED", 10).await;
    assert_eq!(hub.leads().await, ["lead-temp-aid 王强"]);
    hub.ingest("dibao", "assistance-case", "case", &[&person], case("UD", "SUBMITTED")).await;
    assert!(hub.leads().await.is_empty());
}
