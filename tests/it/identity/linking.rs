//! Matching, reviews, merges and splits on a real database.

use std::{collections::BTreeMap, sync::Arc};

use bus::{Consumer, Queue};
use db::Store;
use identity::{
    index::{Evidence, Family, PersonIndex, PersonQuery, Resolution, household, review::Answer},
    stewardship::{StewardshipService, notify},
};
use ledger::{Entry, Kind, chain::Chain};
use model::event::{PersonKey, SubscriptionId};
use outbox::Outbox;
use serde_json::json;
use settings::keys::Keys;

use super::{Database, count, resolve_one, rules};

pub(super) const HOME: &str = "长春市双阳区鹿乡镇信家村3组250号";
pub(super) const OTHER_HOME: &str = "白城市洮北区和平路123号";
pub(super) const NUMBERS: [&str; 3] = ["220171197001010053", "220171201001010108", "220171201001010124"];

/// Builds a query from name, ID number, birth date, sex, address and phone.
pub(super) fn person_query(system: &str, reference: &str, [name, number, birth, sex, address, phone]: [&str; 6]) -> PersonQuery {
    let filled = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    PersonQuery {
        system: system.into(),
        reference: reference.to_owned(),
        name: filled(name),
        number: filled(number),
        birth_date: filled(birth),
        sex: filled(sex),
        address: filled(address),
        phone: filled(phone),
        event: format!("{:0>32}", hex::encode(reference)).as_str().into(),
    }
}

impl Database {
    pub(super) async fn stewardship(&self) -> StewardshipService {
        StewardshipService { store: self.open().await, index: self.index().await, keys: Keys::dry_run() }
    }
}

fn key_of(answer: &Resolution) -> PersonKey {
    answer.key.clone()
}

/// Asserts the invariants of the person index.
pub(super) async fn invariants(store: &Store) {
    let none = [
        ("person_redirect r JOIN person_redirect s ON s.old_key = r.new_key", "a redirect leads to a redirect"),
        ("person_redirect r JOIN person p ON p.person_key = r.new_key AND p.state <> 'active'", "a redirect leads to nobody"),
        ("person_redirect r JOIN person p ON p.person_key = r.old_key AND p.state = 'active'", "a retired key is active"),
        ("source_record s JOIN person p ON p.person_key = s.person_key AND p.state <> 'active'", "a record of a retired person"),
        (
            "person_identifier i JOIN person p ON p.person_key = i.person_key AND p.state <> 'active'",
            "a number of a retired person",
        ),
        (
            "(SELECT number_hash FROM person_identifier WHERE active = 1 GROUP BY number_hash HAVING COUNT(*) > 1) AS twice",
            "two holders",
        ),
        ("(SELECT reference_id FROM source_record GROUP BY reference_id HAVING COUNT(*) > 1) AS twice", "two active links"),
        (
            "person WHERE turn > (SELECT turn FROM identity_turn WHERE name = 'index')",
            "a person has a revision ahead of the index",
        ),
    ];
    for (from_clause, violation) in none {
        assert_eq!(count(store, from_clause).await, 0, "{violation}");
    }
}

pub(super) async fn with_two_strong_numbers(store: &Store) -> i64 {
    let sql = "(SELECT person_key FROM person_identifier WHERE active = 1 AND class = 'strong' GROUP BY person_key HAVING COUNT(*) > 1) AS two";
    count(store, sql).await
}

/// Maps each record to its person.
pub(super) async fn partition(store: &Store) -> BTreeMap<String, String> {
    let rows = store.read("SELECT reference_id, person_key FROM source_record", &[]).await.unwrap();
    rows.iter().map(|row| (row.text(0), row.text(1))).collect()
}

pub(super) async fn evidence_decides_between_link_review_and_new_person(database: &Database) {
    let index = database.index().await;
    let first = resolve_one(&index, person_query("a", "1", ["张国强", NUMBERS[0], "1970-01-01", "1", HOME, "14005802577"])).await;
    // Use a new index, so that everything must come from the database.
    let index = database.index().await;
    let wild = resolve_one(&index, person_query("b", "1", ["张?强", "", "1970-01-01", "1", HOME, ""])).await;
    assert_eq!(wild.key, first.key);
    std::assert_matches!(&wild.evidence, Evidence::Match { tenths, model } if *tenths >= 180 && !model.is_empty(), "{wild:?}");
    let lunar = resolve_one(&index, person_query("c", "1", ["張國強", "", "1969-11-24", "", HOME, "+86 140-0580-2577"])).await;
    assert_eq!(lunar.key, first.key);
    let typo = resolve_one(&index, person_query("d", "1", ["张国强", "220171197001010052", "1970-01-01", "", "", ""])).await;
    assert_eq!((key_of(&typo), rules(&typo)), (key_of(&first), vec!["number-bad"]));
    let namesake =
        resolve_one(&index, person_query("e", "1", ["张国强", "", "1970-01-01", "1", OTHER_HOME, "14009299299"])).await;
    assert_ne!(namesake.key, first.key);
    assert_eq!(rules(&namesake), ["uncertain-match"]);
    let again = resolve_one(
        &database.index().await,
        person_query("e", "1", ["张国强", "", "1970-01-01", "1", OTHER_HOME, "14009299299"]),
    )
    .await;
    assert_eq!((again.key.clone(), rules(&again)), (namesake.key.clone(), vec!["uncertain-match"]), "the doubt is remembered");
    let stranger = resolve_one(&index, person_query("f", "1", ["李秀英", "", "1971-05-06", "2", HOME, "14005802577"])).await;
    assert!(stranger.created && stranger.remarks.is_empty(), "a household is no evidence");
    let reviews = index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!((reviews.len(), reviews[0].reason.as_str()), (1, "uncertain-match"));
    assert!(reviews[0].bits > 10.0 && reviews[0].fields.as_array().unwrap().iter().any(|field| field["field"] == "name"));
    invariants(&database.open().await).await;
}

pub(super) async fn twins_stay_distinct(database: &Database) {
    let index = database.index().await;
    let twin = |reference: &str, name: &str, number: &str| {
        person_query("a", reference, [name, number, "2010-01-01", "2", HOME, "14005802577"])
    };
    let batch =
        [twin("1", "刘梓敏", NUMBERS[1]), twin("2", "刘欣敏", NUMBERS[2]), twin("3", "刘欣敏", ""), twin("4", "刘梓敏", "")];
    let answers = index.resolve(&batch).await.unwrap();
    assert_ne!(answers[0].key, answers[1].key);
    assert_eq!((&answers[2].key, &answers[3].key), (&answers[1].key, &answers[0].key));
    assert_eq!(with_two_strong_numbers(&database.open().await).await, 0);
}

/// The same new citizens, without numbers, in two routers at the same moment.
pub(super) async fn two_routers_create_a_person_without_a_number_once(database: &Database) {
    let routers = [Arc::new(database.index().await), Arc::new(database.index().await)];
    routers[0].check_keys().await.unwrap();
    let names = ["张国强", "刘梓敏", "王建华", "李秀英", "赵小梅", "孙德胜", "周玉兰", "吴志远"];
    for round in 0..12 {
        let barrier = Arc::new(tokio::sync::Barrier::new(2));
        let tasks: Vec<_> = routers
            .iter()
            .enumerate()
            .map(|(router, index)| {
                let (index, barrier) = (Arc::clone(index), Arc::clone(&barrier));
                tokio::spawn(async move {
                    let of = |(ordinal, name): (usize, &&str)| {
                        let birth = format!("19{}-{:02}-{:02}", 50 + round, ordinal + 1, round + 1);
                        let phone = format!("1400580{round:02}{ordinal:02}");
                        person_query(&format!("s{router}"), &format!("{round}-{ordinal}"), [name, "", &birth, "1", HOME, &phone])
                    };
                    let batch: Vec<_> = names.iter().enumerate().map(of).collect();
                    barrier.wait().await;
                    index.resolve(&batch).await.unwrap()
                })
            })
            .collect();
        let mut answers = Vec::new();
        for task in tasks {
            answers.push(task.await.unwrap());
        }
        for (one, other) in answers[0].iter().zip(&answers[1]) {
            assert_eq!(one.key, other.key);
            assert!(one.created != other.created, "one of them made it");
        }
    }
    let store = database.open().await;
    assert_eq!(count(&store, "person").await, 96);
    invariants(&store).await;
}

async fn uncertain_pair(service: &StewardshipService) -> (PersonKey, PersonKey, String) {
    let first = resolve_one(&service.index, person_query("a", "1", ["王芳", NUMBERS[0], "1970-01-01", "2", HOME, "14005802577"]))
        .await
        .key;
    let second =
        resolve_one(&service.index, person_query("b", "1", ["王芳", "", "1970-01-01", "2", OTHER_HOME, "14009299299"])).await.key;
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(reviews.len(), 1);
    (first, second, reviews[0].id.clone())
}

pub(super) async fn accepted_review_merges_the_persons(database: &Database) {
    let service = database.stewardship().await;
    let (first, second, id) = uncertain_pair(&service).await;
    let sides = service.index.review(&id).await.unwrap();
    assert_eq!((sides.person.len(), sides.other.len()), (1, 1));
    service.answer(&id, Answer::Later, "card 220171197001010053 is asked for").await.unwrap();
    assert_eq!(count(&service.store, "review_item WHERE note = 'card *** is asked for'").await, 1);
    assert!(service.answer(&id, Answer::Accept, " ").await.is_err(), "a decision needs a reason");
    service.answer(&id, Answer::Accept, "seen card 220171197001010053").await.unwrap();
    assert_eq!(count(&service.store, "review_item WHERE note = 'seen card ***'").await, 1);
    assert_eq!(service.index.current(&second).await.unwrap(), first);
    let fault = service.answer(&id, Answer::Reject, "changed my mind").await.unwrap_err();
    assert_eq!(fault.code.to_string(), "CH-5009");
    assert_eq!(count(&service.store, "ledger WHERE kind = 'decided'").await, 2);
    assert_eq!(count(&service.store, "identity_event WHERE kind = 'person.merged'").await, 1);
    invariants(&service.store).await;
}

pub(super) async fn rejected_pair_merges_only_with_an_override(database: &Database) {
    let service = database.stewardship().await;
    let (first, second, id) = uncertain_pair(&service).await;
    service.answer(&id, Answer::Reject, "two cards were shown").await.unwrap();
    // Now all evidence points to one person: the second gets the same address and phone number.
    let moved = person_query("c", "1", ["王芳", "", "1970-01-01", "2", OTHER_HOME, "14009299299"]);
    assert_eq!(resolve_one(&service.index, moved).await.key, second);
    let both = person_query("c", "1", ["王芳", "", "1970-01-01", "2", HOME, "14005802577"]);
    assert_eq!(resolve_one(&service.index, both).await.key, second);
    assert_ne!(service.index.current(&second).await.unwrap(), first);
    let fault = service.merge(&first, &second, "by mistake", false).await.unwrap_err();
    assert_eq!(fault.code.to_string(), "CH-5005");
    assert_eq!(count(&service.store, "cannot_link WHERE lifted_at = 0").await, 1);
    service.merge(&second, &first, "the registrar confirmed", true).await.unwrap();
    assert_eq!(service.index.current(&second).await.unwrap(), first);
    assert_eq!(count(&service.store, "cannot_link WHERE lifted_at = 0").await, 0);
    assert_eq!(count(&service.store, "cannot_link").await, 1, "the decision is kept all the same");
}

pub(super) async fn golden_records_follow_their_records(database: &Database) {
    let service = database.stewardship().await;
    let first =
        resolve_one(&service.index, person_query("tekun", "1", ["王?", NUMBERS[0], "1970-01-01", "2", HOME, ""])).await.key;
    let other =
        resolve_one(&service.index, person_query("marriage", "1", ["王芳", NUMBERS[0], "1970-01-01", "2", "", "14005802577"]))
            .await
            .key;
    assert_eq!(first, other);
    let view = service.citizen(&first, true).await.unwrap();
    assert_eq!((&view.golden["name"]["value"], &view.golden["name"]["system"]), (&json!("王芳"), &json!("marriage")));
    assert_eq!(view.records.len(), 2);
    let masked = serde_json::to_string(&service.citizen(&first, false).await.unwrap()).unwrap();
    for secret in ["王芳", NUMBERS[0], "14005802577", HOME] {
        assert!(!masked.contains(secret), "{masked}");
    }
    let part = service.split(&first, &["marriage/1".to_owned()], "another person's paper").await.unwrap();
    let (left, gone) = (service.citizen(&first, true).await.unwrap(), service.citizen(&part.split_key, true).await.unwrap());
    assert_eq!((&left.golden["name"]["value"], left.golden.get("phone")), (&json!("王?"), None));
    assert_eq!((&gone.golden["name"]["value"], gone.numbers.len()), (&json!("王芳"), 0), "the number stays with the first");
    assert_eq!(gone.records[0].remarks, ["number-held-by-other-name"]);
    // When a record changes, both versions are kept.
    resolve_one(&service.index, person_query("tekun", "1", ["王?", NUMBERS[0], "1970-01-01", "2", OTHER_HOME, ""])).await;
    let view = service.citizen(&first, true).await.unwrap();
    let addresses: Vec<&str> = view.records[0].history.iter().map(|version| version.says["address"].as_str()).collect();
    assert_eq!(addresses, [HOME, OTHER_HOME]);
    invariants(&service.store).await;
}

/// Some persons known by name only, three of them with numbers.
pub(super) async fn strangers(service: &StewardshipService) -> Vec<PersonKey> {
    let names = ["张一", "王二", "李三", "赵四", "钱五", "孙六"];
    let of = |(index, name): (usize, &&str)| {
        let number = NUMBERS.get(index).copied().unwrap_or_default();
        ["a", "b"].map(|system| {
            person_query(system, &format!("{index}"), [name, number, &format!("19{}-03-04", 60 + index), "", "", "1400580010"])
        })
    };
    let mut batch: Vec<PersonQuery> = names.iter().enumerate().flat_map(of).collect();
    for query in &mut batch {
        query.phone = None;
        if query.number.is_some() {
            query.birth_date = None;
        }
    }
    service.index.resolve(&batch).await.unwrap().iter().map(key_of).collect()
}

/// A manual decision reaches a router that has all persons cached.
pub(super) async fn routers_pick_up_manual_decisions(database: &Database) {
    let (router, service) = (database.index().await, database.stewardship().await);
    let first =
        resolve_one(&router, person_query("a", "1", ["王芳", NUMBERS[0], "1970-01-01", "2", HOME, "14005802577"])).await.key;
    let second =
        resolve_one(&router, person_query("b", "1", ["李秀英", "", "1971-05-06", "2", OTHER_HOME, "14009299299"])).await.key;
    let seen = |reference: &str| person_query("c", reference, ["李秀英", "", "1971-05-06", "2", OTHER_HOME, "14009299299"]);
    assert_eq!(resolve_one(&router, seen("1")).await.key, second);
    service.merge(&first, &second, "one person", false).await.unwrap();
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    assert_eq!(resolve_one(&router, seen("2")).await.key, first, "the retired person's keys lead to the survivor");
    let moved = ["b/1", "c/1", "c/2"].map(str::to_owned);
    let part = service.split(&first, &moved, "two persons").await.unwrap();
    assert_eq!(part.split_key, second, "her key comes back, also with a record that came since");
    assert_eq!(resolve_one(&router, seen("3")).await.key, second);
    let number = resolve_one(&router, person_query("d", "1", ["王芳", NUMBERS[0], "", "", "", ""])).await;
    assert_eq!(number.key, first, "the number stayed with its record");
    // A settlement record has only the ID number. In a split it must go with the records that own that number.
    let both = service.merge(&first, &part.split_key, "one after all", true).await.unwrap().person_key;
    resolve_one(&router, person_query("settlement", "1", ["", NUMBERS[0], "", "", "", ""])).await;
    let part = service.split(&both, &["a/1", "d/1"].map(str::to_owned), "two after all").await.unwrap();
    assert_eq!((service.index.by_number(NUMBERS[0]).await.unwrap(), part.split_key, part.records), (Some(first), second, 4));
    // Settlement records that arrived after the merge must not stop a split from reviving the retired key.
    let her = resolve_one(&router, person_query("a", "2", ["张一", "", "1960-03-04", "2", "", ""])).await.key;
    let him = resolve_one(&router, person_query("a", "3", ["钱五", NUMBERS[1], "", "", "", ""])).await.key;
    for (settlement, named, records) in [("2", "a/2", 2), ("3", "a/3", 3)] {
        service.merge(&her, &him, "by mistake", true).await.unwrap();
        // The record must be at least a millisecond newer than the merge.
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        resolve_one(&router, person_query("settlement", settlement, ["", NUMBERS[1], "", "", "", ""])).await;
        let part = service.split(&her, &[named.to_owned()], "two persons").await.unwrap();
        assert_eq!((&part.split_key, part.revived, part.records), (&him, true, records), "{named}");
    }
    // Without a key to revive, the stranger's settlements go with him, even though that makes his part the larger one.
    let child = |system, number| {
        person_query(system, "4", ["孙桂兰", number, "2010-01-01", "2", "通化市东昌区新华大街7号", "14001112222"])
    };
    let child_key = resolve_one(&router, child("a", "")).await.key;
    let settled = ["4", "5"].map(|no| person_query("settlement", no, ["", NUMBERS[2], "", "", "", ""]));
    for record in [child("b", ""), child("c", NUMBERS[2])].into_iter().chain(settled) {
        assert_eq!(resolve_one(&router, record).await.key, child_key);
    }
    assert_eq!(service.split(&child_key, &["c/4".to_owned()], "a stranger").await.unwrap().records, 3);
    invariants(&service.store).await;
}

/// A record of the person was delivered to the bank. Then the key is merged and split again.
pub(super) async fn receivers_of_an_old_key_are_notified(database: &Database) {
    let service = database.stewardship().await;
    let first = resolve_one(&service.index, person_query("a", "1", ["王芳", NUMBERS[0], "1970-01-01", "2", HOME, ""])).await.key;
    let second = resolve_one(&service.index, person_query("b", "1", ["李秀英", "", "1971-05-06", "2", OTHER_HOME, ""])).await.key;
    let event = format!("{:0>32}", hex::encode("1"));
    sent(&service, &event, &second).await;

    let keys = Keys::dry_run();
    let bank = SubscriptionId::new("bank");
    let outbox = Outbox::new(service.store.clone(), keys.clone(), 1);
    let publish =
        async || notify::publish_pending(&outbox, &service.store, &keys, &[bank.clone(), "other".into()]).await.unwrap();
    service.merge(&first, &second, "one person", false).await.unwrap();
    assert!(notify::pending(&service.store).await.unwrap());
    assert_eq!((publish().await, publish().await), (1, 0));
    let part = service.split(&first, &["b/1".to_owned()], "two persons").await.unwrap();
    assert_eq!((part.split_key.clone(), part.revived), (second.clone(), true));
    assert_eq!(publish().await, 1, "the bank was told that it holds the first key");

    let mut consumer = outbox.consume(&Queue::Deliver(bank), 10);
    let received = consumer.next(10, std::time::Duration::from_secs(2)).await.unwrap();
    let events: Vec<serde_json::Value> =
        received.iter().map(|received| serde_json::from_slice(&received.body).unwrap()).collect();
    assert_eq!(events.len(), 2);
    assert_eq!((&events[0]["type"], &events[0]["subject"]), (&json!("person.merged"), &json!(second)));
    assert_eq!(events[0]["data"]["record"], json!({"person_key": first, "retired_key": second}));
    assert_eq!((&events[1]["type"], &events[1]["purpose"]), (&json!("person.split"), &json!("payment")));
    assert_eq!(events[1]["data"]["record"]["split_key"], json!(second));

    let view = service.citizen(&second, false).await.unwrap();
    let receivers: Vec<_> = view.deliveries.iter().map(|one| (one.receiver.as_str(), one.unconfirmed)).collect();
    assert_eq!(receivers, [("bank", false), ("post", true)]);
    assert!(view.agreements.iter().any(|agreement| agreement.agreement == "A-1" && agreement.purpose == "payment"));
    let books = ledger::books::books(&service.store, None, 0).await.unwrap();
    let line = books.iter().find(|line| line.system == "person-index").unwrap();
    assert_eq!((line.received, line.in_flight, line.gap), (2, 2, 0));
}

/// Writes ledger entries for a record that reached the bank on a retry, may have reached the post, and did not reach the court.
async fn sent(service: &StewardshipService, event: &str, person: &PersonKey) {
    let entry = |kind, body| Entry {
        kind,
        event_id: event.to_owned(),
        system: "b".to_owned(),
        bookdate: "2017-07-03".to_owned(),
        dataset: "assistance-payment".to_owned(),
        body,
    };
    let received = entry(Kind::Received, json!({"to": [["bank", "A-1", "payment"]], "persons": [person]}));
    let delivered = entry(Kind::Delivered, json!({"subscription": "bank", "delivery": "d1", "purpose": "payment"}));
    let parked = |to: &str, id: &str, unconfirmed: bool| {
        entry(Kind::Parked, json!({"subscription": to, "delivery": id, "purpose": "payment", "unconfirmed": unconfirmed}))
    };
    let entries = [received, parked("bank", "d1", true), delivered, parked("post", "d2", true), parked("court", "d3", false)];
    let mut chain = Chain::open(&service.store, "test", Arc::clone(&service.keys.ledger)).await.unwrap();
    let mut tx = service.store.begin().await.unwrap();
    chain.append(&mut tx, &entries).await.unwrap();
    let sql = "INSERT INTO person_event (person_key, event_id) VALUES ($1, $2)";
    tx.execute(sql, &[person.as_str().into(), event.into()]).await.unwrap();
    tx.commit().await.unwrap();
}

pub(super) async fn families_that_share_half_their_members_are_one_household(database: &Database) {
    let index = database.index().await;
    let family = |system: &str, reference: &str, members: &[&str]| Family {
        system: system.into(),
        reference: reference.to_owned(),
        division: "220171000000".to_owned(),
        head: members[0].into(),
        members: members.iter().map(|member| ((*member).into(), "01".to_owned())).collect(),
        event: "e".into(),
    };
    let first = index.households(&[family("a", "1", &["p1", "p2", "p3"])]).await.unwrap();
    let batch = [family("b", "9", &["p2", "p3", "p4", "p5"]), family("c", "7", &["p5", "p6"]), family("d", "1", &["p8"])];
    let more = index.households(&batch).await.unwrap();
    assert_eq!(more[0], first[0], "two of four");
    assert!(more[1] != first[0] && more[2] != first[0] && more[1] != more[2]);
    // A family that shrinks keeps its household.
    assert_eq!(index.households(&[family("a", "1", &["p1"])]).await.unwrap(), first);
    let store = database.open().await;
    let home = household::one(&store, &first[0]).await.unwrap().unwrap();
    let mut members: Vec<&str> = home.members.iter().map(|member| member.person_key.as_str()).collect();
    members.sort_unstable();
    assert_eq!((members, home.head.as_str()), (vec!["p1", "p2", "p3", "p4", "p5"], "p1"));
    assert_eq!(household::of_person(&store, &"p5".into()).await.unwrap().len(), 2);
    assert!(index.households(&[]).await.unwrap().is_empty());
}

/// Maps each `system/reference` to its person.
async fn owners(store: &Store) -> BTreeMap<String, String> {
    let sql = "SELECT system || '/' || reference, person_key FROM source_record";
    store.read(sql, &[]).await.unwrap().iter().map(|row| (row.text(0), row.text(1))).collect()
}

fn code(fault: &errors::Fault) -> String {
    fault.code.to_string()
}

/// Two persons are merged by mistake. Before the undo, each gets a new record and another merge happens.
pub(super) async fn undoing_a_merge_restores_both_persons(database: &Database) {
    let service = database.stewardship().await;
    let first = resolve_one(&service.index, person_query("a", "1", ["王芳", NUMBERS[0], "1970-01-01", "2", HOME, ""])).await.key;
    let second =
        resolve_one(&service.index, person_query("b", "1", ["李秀英", NUMBERS[1], "2010-01-01", "2", OTHER_HOME, ""])).await.key;
    let third =
        resolve_one(&service.index, person_query("c", "1", ["赵敏", NUMBERS[2], "2010-01-01", "2", OTHER_HOME, ""])).await.key;
    let before = owners(&service.store).await;
    let merged = service.merge(&first, &second, "by mistake", false).await.unwrap();
    // Both numbers now belong to one person, and each attracts a new record.
    let mine = resolve_one(&service.index, person_query("d", "1", ["王芳", NUMBERS[0], "", "", "", ""])).await.key;
    let hers = resolve_one(&service.index, person_query("d", "2", ["李秀英", NUMBERS[1], "", "", "", ""])).await.key;
    assert_eq!((&mine, &hers), (&first, &first));
    let later = service.merge(&first, &third, "another mistake", false).await.unwrap();

    let fault = service.undo(&merged.change, "not the same").await.unwrap_err();
    assert!(code(&fault) == "CH-5022" && fault.message.contains(&later.change), "{fault}");
    assert_eq!(code(&service.undo("merged:none:1", "not the same").await.unwrap_err()), "CH-5020");
    assert_eq!(code(&service.undo(&merged.change, " ").await.unwrap_err()), "CH-5010");
    service.undo(&later.change, "not the same").await.unwrap();
    let undone = service.undo(&merged.change, "not the same").await.unwrap();
    assert_eq!((&undone.person_key, &undone.other_key, undone.records), (&first, &second, 2));

    let after = owners(&service.store).await;
    assert!(before.iter().all(|(record, owner)| after[record] == *owner), "{before:?} {after:?}");
    assert_eq!((after["d/1"].as_str(), after["d/2"].as_str()), (first.as_str(), second.as_str()), "each goes with its number");
    invariants(&service.store).await;
    assert_eq!(with_two_strong_numbers(&service.store).await, 0);
    assert_eq!(resolve_one(&service.index, person_query("e", "1", ["李秀英", NUMBERS[1], "", "", "", ""])).await.key, second);

    assert_eq!(
        code(&service.undo(&merged.change, "once more").await.unwrap_err()),
        "CH-5021",
        "the same form is submitted twice"
    );
    assert_eq!(code(&service.merge(&first, &second, "by mistake", false).await.unwrap_err()), "CH-5005");
    let changes = service.index.changes(&second).await.unwrap();
    let in_effect: Vec<bool> = changes.iter().map(|change| change.undone.is_empty()).collect();
    assert_eq!(in_effect, [true, false], "the merge is undone, and the split that undid it is in effect");
    assert_eq!(service.reason_of(&changes[0]).await.unwrap().as_deref(), Some("not the same"));
    // An undo can itself be undone.
    service.undo(&undone.change, "they were one after all").await.unwrap();
    assert_eq!(service.index.current(&second).await.unwrap(), first);
    invariants(&service.store).await;
}

pub(super) async fn undoing_a_decision_reopens_its_review(database: &Database) {
    let service = database.stewardship().await;
    let (first, second, id) = uncertain_pair(&service).await;
    let item = service.index.review(&id).await.unwrap().item;
    let accepted = service.answer(&item.id, Answer::Accept, "rev: one person").await.unwrap();
    assert_eq!(service.index.current(&second).await.unwrap(), first);
    service.undo(&accepted.change, "rev: pressed the wrong button").await.unwrap();
    assert_ne!(service.index.current(&second).await.unwrap(), first);
    let reopened = service.index.review(&item.id).await.unwrap().item;
    assert_eq!((reopened.state.as_str(), &reopened.person_key, &reopened.other_key), ("open", &item.person_key, &item.other_key));
    service.answer(&item.id, Answer::Accept, "rev: they are one").await.expect("an undo does not prevent a new decision");
    invariants(&service.store).await;
}

pub(super) async fn undoing_a_split_rejoins_the_records(database: &Database) {
    let service = database.stewardship().await;
    let first = resolve_one(&service.index, person_query("a", "1", ["王芳", NUMBERS[0], "1970-01-01", "2", HOME, ""])).await.key;
    assert_eq!(
        resolve_one(&service.index, person_query("b", "1", ["王芳", NUMBERS[0], "1970-01-01", "2", HOME, ""])).await.key,
        first
    );
    let part = service.split(&first, &["b/1".to_owned()], "by mistake").await.unwrap();
    let undone = service.undo(&part.change, "one paper, one person").await.unwrap();
    assert_eq!((&undone.person_key, &undone.other_key, undone.records), (&first, &part.split_key, 1));
    assert!(owners(&service.store).await.values().all(|owner| owner == first.as_str()));
    let split = service.index.change(&part.change).await.unwrap();
    assert_eq!(service.index.joined_records(&split).await.unwrap().len(), 1, "the console showed no record on its side");
    let again = service.split(&first, &["a/1".to_owned()], "two after all").await.unwrap();
    assert_eq!(again.split_key, part.split_key, "the key of the first split stayed retired, and b/1 took the other's");
    invariants(&service.store).await;
}

/// The merge is undone before its notification is sent. Receivers get both notifications, including which events move back.
pub(super) async fn receivers_are_notified_of_a_merge_and_its_undo(database: &Database) {
    let service = database.stewardship().await;
    let first = resolve_one(&service.index, person_query("a", "1", ["王芳", NUMBERS[0], "1970-01-01", "2", HOME, ""])).await.key;
    let second = resolve_one(&service.index, person_query("b", "2", ["李秀英", "", "1971-05-06", "2", OTHER_HOME, ""])).await.key;
    let event = format!("{:0>32}", hex::encode("2"));
    sent(&service, &event, &second).await;
    let (keys, bank) = (Keys::dry_run(), SubscriptionId::new("bank"));
    let outbox = Outbox::new(service.store.clone(), keys.clone(), 1);
    let merged = service.merge(&first, &second, "by mistake", false).await.unwrap();
    service.undo(&merged.change, "not the same").await.unwrap();
    assert_eq!(notify::publish_pending(&outbox, &service.store, &keys, std::slice::from_ref(&bank)).await.unwrap(), 2);
    let mut consumer = outbox.consume(&Queue::Deliver(bank), 10);
    let received = consumer.next(10, std::time::Duration::from_secs(2)).await.unwrap();
    let events: Vec<serde_json::Value> =
        received.iter().map(|received| serde_json::from_slice(&received.body).unwrap()).collect();
    assert_eq!(events[0]["data"]["record"], json!({"person_key": first, "retired_key": second}));
    assert_eq!(events[1]["data"]["record"], json!({"person_key": first, "split_key": second, "events": [event]}));
}
