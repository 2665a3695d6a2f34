//! The settlement service, on both databases.

mod days;
mod opening_balances;
mod production;
mod safe_defaults;

use std::{collections::BTreeMap, sync::Arc};

use db::Store;
use identity::index::{IdentityKeys, PersonIndex, PersonQuery, StoreIndex};
use serde_json::{Value, json};
use settings::keys::Keys;
use settlement::{
    policy::{BUILT_IN, Policy},
    processing::{
        ALREADY_SETTLED, BAD_REQUEST, Error, KEY_REUSED, NO_DIFFERENCE, NO_STATEMENT, NOT_AS_PRESETTLED, NOT_REVERSIBLE,
        SettlementRequest, SettlementService,
        bench::{self, LoadProfile},
        clearing::{ClearingStatement, ClearingStep},
        dispute::Ruling,
        reconciliation::SiteLine,
    },
};

use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    repeated_settlement_returns_the_same_result
    inpatient_stay_must_match_its_presettlement
    reversal_restores_the_cap
    two_hospitals_never_exceed_a_cap_together
    reconciliation_finds_every_difference_and_no_other
    the_home_county_pays
    cleared_settlement_is_adjusted_on_the_next_statement
    loss_of_an_offline_sale_is_cleared_with_its_line
    a_difference_is_disputed_and_decided
    eligibility_follows_cases_and_households
    eligibility_finds_a_number_that_ends_in_zeros
}

fn settlement_service(store: &Store) -> SettlementService {
    SettlementService::new(store.clone(), Keys::dry_run(), Arc::new(Policy::built_in().unwrap()))
}

fn request(visit: &str, more: Value) -> SettlementRequest {
    let mut object = json!({
        "institution": "220105H00001", "visit_no": visit, "id_number": "invented-1", "category": "DB", "service": "outpatient_chronic",
        "division": "220105", "admit_date": "2017-07-03", "settled_on": "2017-07-03", "total": "1000.00", "in_scope": "1000.00",
    });
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    SettlementRequest::read(object.as_object().unwrap()).unwrap()
}

fn code<T: std::fmt::Debug>(result: Result<T, Error>) -> errors::Code {
    result.unwrap_err().fault().code
}

async fn repeated_settlement_returns_the_same_result(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    let bill = request("v1", json!({}));
    assert!(service.query(&bill.idem_key()).await.unwrap().is_none(), "nothing was done: it may be sent");
    let first = service.settle(&bill).await.unwrap();
    assert_eq!((first.aid_pay.as_str(), first.personal_pay.as_str(), first.repeated), ("600.00", "400.00", false));
    let again = service.settle(&bill).await.unwrap();
    assert!(again.repeated && again.settle_no == first.settle_no && again.aid_pay == first.aid_pay);
    assert_eq!(service.query(&bill.idem_key()).await.unwrap().unwrap().settle_no, first.settle_no);
    assert_eq!(code(service.settle(&request("v1", json!({ "total": "1000.01" }))).await), KEY_REUSED);
    assert_eq!(code(service.settle(&request("v1", json!({ "seq": 2 }))).await), ALREADY_SETTLED);
    // A visit that is cancelled after the API has read it must not be paid.
    let gone = SettlementRequest { registered: true, ..request("v3", json!({})) };
    assert_eq!(code(service.settle(&gone).await), settlement::NOT_REGISTERED);
    let left = service.quote(&request("v2", json!({ "total": "9000", "in_scope": "9000" }))).await.unwrap();
    assert_eq!((left.aid_pay.as_str(), left.capped), ("1400.00", true), "600 of 2,000 were used, once");
    // A repeat of a paid bill succeeds even if its rule no longer covers that date.
    let later = Policy::parse(&BUILT_IN.replace("2017-01-01", "2017-08-01")).unwrap();
    let service = SettlementService::new(store.clone(), Keys::dry_run(), Arc::new(later));
    assert_eq!(service.settle(&bill).await.unwrap(), again);
    assert_eq!(code(service.settle(&request("v4", json!({}))).await), settlement::NO_RULE);
}

async fn inpatient_stay_must_match_its_presettlement(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    let stay = |more: Value| {
        request(
            "z1",
            json!({ "service": "inpatient" })
                .as_object()
                .map(|base| {
                    let mut base = base.clone();
                    base.extend(more.as_object().unwrap().clone());
                    Value::Object(base)
                })
                .unwrap(),
        )
    };
    assert_eq!(code(service.settle(&stay(json!({}))).await), NOT_AS_PRESETTLED);
    service.presettle(&stay(json!({ "total": "1200.00" }))).await.unwrap();
    assert_eq!(code(service.settle(&stay(json!({}))).await), NOT_AS_PRESETTLED);
    let presettled = service.presettle(&stay(json!({}))).await.unwrap();
    assert_eq!(service.settle(&stay(json!({}))).await.unwrap().aid_pay, presettled.aid_pay);
}

async fn reversal_restores_the_cap(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    let whole = request("v1", json!({ "total": "9000", "in_scope": "9000" }));
    let settled = service.settle(&whole).await.unwrap();
    assert_eq!(settled.aid_pay, "2000.00");
    assert_eq!(service.quote(&request("v2", json!({}))).await.unwrap().aid_pay, "0.00");
    let reversal = service.reverse(&settled.settle_no, "the insurance corrected its part", false, None).await.unwrap();
    assert_eq!((reversal.aid_pay.as_str(), reversal.total.as_str(), reversal.repeated), ("-2000.00", "-9000.00", false));
    let again = service.reverse(&settled.settle_no, "sent twice", false, None).await.unwrap();
    assert!(again.repeated && again.settle_no == reversal.settle_no);
    assert_eq!(
        code(service.reverse(&reversal.settle_no, "by mistake", true, None).await),
        NOT_REVERSIBLE,
        "a reversal cannot be reversed, and the error must not suggest a retry"
    );
    assert_eq!(service.query(&whole.idem_key()).await.unwrap().unwrap().status, "REVERSED");
    // The visit is settled again under the next sequence number, with the full cap available.
    let next = request("v1", json!({ "seq": 2, "total": "9000", "in_scope": "8000" }));
    assert_eq!(service.settle(&next).await.unwrap().aid_pay, "2000.00");
}

async fn two_hospitals_never_exceed_a_cap_together(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    let mut racers = tokio::task::JoinSet::new();
    for number in 0..24 {
        let service = service.clone();
        racers.spawn(async move {
            let hospital = format!("220105H0000{}", number % 2 + 1);
            let bill =
                request(&format!("v{number}"), json!({ "institution": hospital, "total": "333.33", "in_scope": "333.33" }));
            // Simulate that half of the responses are lost, so the caller retries.
            let settled = service.settle(&bill).await.unwrap();
            if number % 2 == 0 { service.settle(&bill).await.unwrap() } else { settled }
        });
    }
    let mut fen = 0;
    while let Some(settled) = racers.join_next().await {
        fen += settled.unwrap().aid_pay.replace('.', "").parse::<i64>().unwrap();
    }
    assert_eq!(fen, 200_000, "24 times 200.00 would be more; the cap is used to the fen");
    let load = LoadProfile { rate: 400, seconds: 2, persons: 4, callers: 8, resumed: false };
    let measured = bench::run(&service, load, "race").await.unwrap();
    assert_eq!((measured.not_once, measured.wrong, measured.unexpected), (0, 0, 0), "{measured:?}");
    assert_eq!(measured.settlements, 800, "settlements whose caller timed out count too");
    assert!(measured.capped > 0 && measured.reversals == 40 && measured.planted > 8 && measured.planted == measured.found);
}

async fn reconciliation_finds_every_difference_and_no_other(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    let mut keys = Vec::new();
    for number in 0..5 {
        let bill = request(&format!("v{number}"), json!({ "id_number": format!("invented-{number}") }));
        service.settle(&bill).await.unwrap();
        keys.push(bill.idem_key());
    }
    let line = |key: &str, aid_pay: i64, status: &str| SiteLine { idem_key: key.to_owned(), aid_pay, status: status.to_owned() };
    let site = [
        line(&keys[0], 60_000, "SETTLED"),
        line(&keys[1], 60_001, "SETTLED"),
        line(&keys[2], 60_000, "REVERSED"),
        line(&keys[3], 60_000, "SETTLED"),
        line("220105H00001-elsewhere-1", 100, "SETTLED"),
    ];
    let report = service.reconcile("220105H00001", "2017-07-03", &site).await.unwrap();
    let counts = BTreeMap::from([("MATCH", 2), ("HUB_ONLY", 1), ("SITE_ONLY", 1), ("AMOUNT_DIFF", 1), ("STATUS_DIFF", 1)]);
    assert_eq!(report.results, counts);
    assert_eq!((report.hub_lines, report.site_lines, report.hub_aid.as_str()), (5, 5, "3000.00"));
    // Differing lines wait. Reversing a matched line needs the county's approval.
    let statement = service.clearing("2017-07").await.unwrap();
    assert_eq!((statement[0].lines, statement[0].aid.as_str(), statement[0].waiting), (2, "1200.00", 3));
    let matched = service.query(&keys[0]).await.unwrap().unwrap();
    assert_eq!(matched.status, "RECONCILED");
    assert_eq!(code(service.reverse(&matched.settle_no, "late", false, None).await), NOT_REVERSIBLE);
    service.reverse(&matched.settle_no, "late", true, None).await.unwrap();
    // The institution corrects its file.
    let right: Vec<SiteLine> =
        keys[1..].iter().map(|key| line(key, 60_000, "SETTLED")).chain([line(&keys[0], 60_000, "REVERSED")]).collect();
    assert!(service.reconcile("220105H00001", "2017-07-03", &right).await.unwrap().differences.is_empty());
}

/// Settles a visit and reconciles its day.
async fn reconciled(service: &SettlementService, store: &Store, visit: &str, home: &str) -> String {
    let bill = request(visit, json!({ "id_number": visit, "division": home }));
    let settled = service.settle(&bill).await.unwrap();
    let sql = "SELECT idem_key, aid, status FROM settlement WHERE institution = '220105H00001' AND settled_on = '2017-07-03'";
    let rows = store.read(sql, &[]).await.unwrap();
    let site: Vec<SiteLine> =
        rows.iter().map(|row| SiteLine { idem_key: row.text(0), aid_pay: row.int(1), status: row.text(2) }).collect();
    assert!(service.reconcile("220105H00001", "2017-07-03", &site).await.unwrap().differences.is_empty());
    settled.settle_no
}

async fn the_home_county_pays(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    for (visit, home) in [("v1", "220105"), ("v2", "222403"), ("v3", "222403004")] {
        reconciled(&service, &store, visit, home).await;
    }
    let draft = service.clearing("2017-07").await.unwrap();
    let paid = |lines: &[ClearingStatement]| -> Vec<(String, String, i64, String)> {
        lines.iter().map(|line| (line.state.clone(), line.county.clone(), line.lines, line.payable.clone())).collect()
    };
    let rows = |state: &str| {
        [("220105", 1, "600.00"), ("222403", 2, "1200.00")]
            .map(|(county, lines, aid)| (state.to_owned(), county.to_owned(), lines, aid.to_owned()))
    };
    assert_eq!(paid(&draft), rows("DRAFT"));
    // Two officers who issue concurrently get the same statement.
    let (one, other) = tokio::join!(service.issue("2017-07"), service.issue("2017-07"));
    assert_eq!((paid(&one.unwrap()), paid(&other.unwrap())), (rows("ISSUED").to_vec(), rows("ISSUED").to_vec()));
    // A line that is reconciled later goes on the next statement.
    let late = reconciled(&service, &store, "v4", "222403").await;
    let after = service.issue("2017-07").await.unwrap();
    assert_eq!((paid(&after), after[1].waiting), (rows("ISSUED").to_vec(), 1));
    assert_eq!(service.issue("2017-08").await.unwrap()[0].lines, 1);
    assert_eq!(code(service.reverse(&late, "too late", true, None).await), NOT_REVERSIBLE, "it is already on a statement");
    let number = &after[1].clearing_no;
    assert_eq!(code(service.step(number, ClearingStep::Approve, None).await), NO_STATEMENT, "the institution comes first");
    assert_eq!(code(service.step(number, ClearingStep::Confirm, Some("220105H00002")).await), NO_STATEMENT, "and only its own");
    for step in [
        ClearingStep::Confirm,
        ClearingStep::Confirm,
        ClearingStep::Approve,
        ClearingStep::Confirm,
        ClearingStep::Pay,
        ClearingStep::Approve,
        ClearingStep::Pay,
    ] {
        service.step(number, step, None).await.unwrap();
    }
    let statuses =
        [service.query("220105H00001-v1-1").await.unwrap().unwrap(), service.query("220105H00001-v2-1").await.unwrap().unwrap()];
    assert_eq!(statuses.map(|line| line.status), ["RECONCILED", "CLEARED"]);
}

async fn cleared_settlement_is_adjusted_on_the_next_statement(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    let wrong = reconciled(&service, &store, "v1", "220105").await;
    assert_eq!(
        code(service.adjust(&wrong, "early", None).await),
        NOT_REVERSIBLE,
        "it is not on a statement yet, so it must be reversed instead"
    );
    let july = service.issue("2017-07").await.unwrap();
    for step in [ClearingStep::Confirm, ClearingStep::Approve, ClearingStep::Pay] {
        service.step(&july[0].clearing_no, step, None).await.unwrap();
    }
    let adjustment = service.adjust(&wrong, "the insurance corrected its part", None).await.unwrap();
    assert_eq!((adjustment.aid_pay.as_str(), adjustment.status.as_str()), ("-600.00", "RECONCILED"));
    assert!(service.adjust(&wrong, "sent twice", None).await.unwrap().repeated);
    // The visit is settled again correctly, and the cap has been restored.
    let right = request("v1", json!({ "id_number": "v1", "seq": 2, "total": "500.00", "in_scope": "500.00" }));
    assert_eq!(service.settle(&right).await.unwrap().aid_pay, "300.00");
    let left = service.quote(&request("v2", json!({ "id_number": "v1", "total": "9000", "in_scope": "9000" }))).await.unwrap();
    assert_eq!(left.aid_pay, "1700.00");
    assert_eq!(service.clearing("2017-07").await.unwrap()[0].payable, "600.00", "what was paid stays as it was");
    let next = service.issue("2099-01").await.unwrap();
    assert_eq!(
        (next[0].lines, next[0].adjusted.as_str(), next[0].payable.as_str(), next[0].waiting),
        (0, "-600.00", "-600.00", 1)
    );
}

/// Otherwise the loss would stay paid if the sale were reversed.
async fn loss_of_an_offline_sale_is_cleared_with_its_line(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    let ready = reconciled(&service, &store, "v1", "220105").await;
    let waiting = service.settle(&request("v2", json!({}))).await.unwrap().settle_no;
    // A reversed sale as format 1 stored it. The migration voids its loss, and no other.
    let gone = service.settle(&request("v3", json!({}))).await.unwrap().settle_no;
    service.reverse(&gone, "brought back", false, None).await.unwrap();
    let sql = "INSERT INTO aid_sale (institution, till, seq, request_hash, person, county, state, reason, settle_no, aid, loss, late, \
               sold_on, sold_at, at, clearing_no) \
               VALUES ('220105H00001', $1, 1, '', '', '220105', 'loss', '', $1, 0, $2, 0, '2017-07-03', 0, 0, '')";
    for (line, fen) in [(ready.as_str(), 100_i64), ("", 200), (waiting.as_str(), 400), (gone.as_str(), 800)] {
        store.write(sql, &[line.into(), fen.into()]).await.unwrap();
    }
    assert_eq!(store.write(include_str!("../../migrations/1411_reversed_losses.sql"), &[]).await.unwrap(), 1);
    for month in [service.clearing("2017-07").await.unwrap(), service.issue("2017-07").await.unwrap()] {
        assert_eq!((month[0].loss.as_str(), month[0].waiting_aid.as_str()), ("3.00", "604.00"), "{}", month[0].state);
    }
    // An adjustment takes back the loss as well as the aid.
    let sql = "UPDATE aid_sale SET person = (SELECT person FROM settlement WHERE settle_no = $1) WHERE settle_no = $1";
    store.write(sql, &[ready.as_str().into()]).await.unwrap();
    service.adjust(&ready, "sold to somebody else", None).await.unwrap();
    for month in [service.clearing("2099-01").await.unwrap(), service.issue("2099-01").await.unwrap()] {
        assert_eq!((month[0].adjusted.as_str(), month[0].payable.as_str()), ("-601.00", "-601.00"), "{}", month[0].state);
    }
    // A statement of format 1 may contain the loss without its line. A reversal must take that loss back too.
    let sql = "UPDATE aid_sale SET person = (SELECT person FROM settlement WHERE settle_no = $1), \
               clearing_no = 'QS201707-220105H00001-220105' WHERE settle_no = $1";
    store.write(sql, &[waiting.as_str().into()]).await.unwrap();
    service.reverse(&waiting, "brought back", false, None).await.unwrap();
    for month in [service.clearing("2099-02").await.unwrap(), service.issue("2099-02").await.unwrap()] {
        assert_eq!((month[0].adjusted.as_str(), month[0].payable.as_str()), ("-4.00", "-4.00"), "{}", month[0].state);
    }
    assert!(service.clearing("2099-03").await.unwrap().is_empty(), "it is taken back once");
}

async fn a_difference_is_disputed_and_decided(db: Db) {
    let store = db.open().await;
    let service = settlement_service(&store);
    for visit in ["v1", "v2", "v3"] {
        service.settle(&request(visit, json!({ "id_number": visit }))).await.unwrap();
    }
    let key = |visit: &str| format!("220105H00001-{visit}-1");
    let site = ["v1", "v2"].map(|visit| SiteLine { idem_key: key(visit), aid_pay: 50_000, status: "SETTLED".to_owned() });
    let day = async || service.reconcile("220105H00001", "2017-07-03", &site).await.unwrap().differences.len();
    assert_eq!(day().await, 3);
    let foreign = SiteLine { idem_key: "220105H00002-v1-1".to_owned(), aid_pay: 1, status: "SETTLED".to_owned() };
    assert_eq!(
        code(service.reconcile("220105H00001", "2017-07-03", &[foreign]).await),
        BAD_REQUEST,
        "an institution cannot report another's lines"
    );
    let long = SiteLine { idem_key: key(&"v".repeat(3_000)), aid_pay: 1, status: "SETTLED".to_owned() };
    assert_eq!(code(service.reconcile("220105H00001", "2017-07-03", &[long]).await), BAD_REQUEST, "too long for an index");
    assert_eq!(code(service.dispute("220105H00002", &key("v1"), "ours").await), NO_DIFFERENCE);
    service.dispute("220105H00001", &key("v1"), "the bill was corrected on paper").await.unwrap();
    let open = service.differences(None).await.unwrap();
    assert_eq!(
        (open.len(), open[0].state.as_str(), open[0].claim.as_deref()),
        (3, "disputed", Some("the bill was corrected on paper"))
    );
    // The institution is right about one line, which is reversed. The hub is right about the other two, which are cleared.
    assert_eq!(service.decide(&key("v1"), Ruling::Site, "the paper is here").await.unwrap().state, "decided");
    for visit in ["v2", "v3"] {
        service.decide(&key(visit), Ruling::Hub, "the patient's receipt says so").await.unwrap();
    }
    assert_eq!(day().await, 0, "the same file again opens nothing");
    assert_eq!(service.query(&key("v1")).await.unwrap().unwrap().status, "REVERSED");
    assert_eq!(service.issue("2017-07").await.unwrap()[0].payable, "1200.00");
    assert_eq!(code(service.decide("220105H00001-none-1", Ruling::Hub, "x").await), NO_DIFFERENCE);
    // A paid line needs an adjustment, so a decision that would reverse it fails.
    store.write("UPDATE settlement SET status = 'CLEARED' WHERE idem_key = $1", &[key("v2").into()]).await.unwrap();
    assert_eq!(code(service.decide(&key("v2"), Ruling::Site, "a paper was found").await), NOT_REVERSIBLE);
}

/// Stores a fact, as supervision rules and eligibility checks read it.
async fn fact(store: &Store, object: &str, links: &[(&str, &str)], body: Value) {
    let sealed = Keys::dry_run().seal(body.to_string().as_bytes());
    let sql = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
               VALUES ($1, 'assistance-case', 's', $1, '220105000000', 'e', 1, $2, 1, 0, 0) \
               ON CONFLICT (object_id) DO UPDATE SET body = excluded.body, sequence = fact.sequence + 1";
    store.write(sql, &[object.into(), sealed.into()]).await.unwrap();
    for (kind, value) in links {
        let sql = "INSERT INTO fact_link (object_id, kind, value) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING";
        store.write(sql, &[object.into(), (*kind).into(), (*value).into()]).await.unwrap();
    }
}

async fn eligibility_follows_cases_and_households(db: Db) {
    let store = db.open().await;
    let (keys, number) = (Keys::dry_run(), "220171197001010053");
    let hash = IdentityKeys::of(&keys).number_hash(number);
    let sql = "INSERT INTO person_identifier (number_hash, person_key, number, class, active, event_id, since) \
               VALUES ($1, 'old-key', '', 'strong', 1, 'e', 0)";
    store.write(sql, &[hash.into()]).await.unwrap();
    let sql =
        "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('old-key', 'p1', 'one person', 'e', 0)";
    store.write(sql, &[]).await.unwrap();
    let case = |category: &str, status: &str| json!({ "category": category, "status": status, "apply_date": "2016-01-05" });
    // The case names only the head. The household links it to this member, who is stored under an older key.
    fact(&store, "household", &[("person", "old-key"), ("household", "h1")], json!({})).await;
    fact(&store, "case", &[("household", "h1"), ("person", "p9")], case("RD", "IN_BENEFIT")).await;
    let day = |text: &str| model::china::date::cn_date(text).unwrap();
    let before = settlement_service(&store).eligibility(number, day("2015-07-03")).await.unwrap();
    assert!(!before.eligible && before.reason.is_some() && before.cap_left.is_empty());
    let service = settlement_service(&store);
    let first = service.eligibility(number, day("2017-07-03")).await.unwrap();
    assert_eq!((first.category.as_deref(), first.cap_left["outpatient_chronic"].as_str()), (Some("DB"), "2000.00"));
    // Settlements count immediately, while changed records count only after the cache expires.
    service.settle(&request("v1", json!({ "id_number": number }))).await.unwrap();
    fact(&store, "tekun", &[("person", "p1")], case("TK", "IN_BENEFIT")).await;
    let again = service.eligibility(number, day("2017-07-03")).await.unwrap();
    assert_eq!((again.category.as_deref(), again.cap_left["outpatient_chronic"].as_str()), (Some("DB"), "1400.00"));
    assert_eq!(again.snapshot, first.snapshot);
    let uncached = settlement_service(&store).eligibility(number, day("2017-07-03")).await.unwrap();
    assert_eq!(uncached.category.as_deref(), Some("TK"));
    assert_ne!(uncached.snapshot, first.snapshot);
    assert_eq!(code(settlement_service(&store).eligibility("220171197001010054", day("2017-07-03")).await), BAD_REQUEST);
    assert!(!settlement_service(&store).eligibility("22017119700101007X", day("2017-07-03")).await.unwrap().eligible);
}

/// Such a number must not be assumed to be truncated by a spreadsheet.
async fn eligibility_finds_a_number_that_ends_in_zeros(db: Db) {
    let (store, number) = (db.open().await, "220171195006013000");
    let index = StoreIndex::new(store.clone(), IdentityKeys::of(&Keys::dry_run())).unwrap();
    let day = model::china::date::cn_date("2017-07-03").unwrap();
    // Once a twin has the same number, it is known to be truncated.
    for (name, is_eligible) in [("王金花", true), ("王银花", false)] {
        let query = PersonQuery {
            system: "s".into(),
            reference: name.to_owned(),
            name: Some(name.to_owned()),
            number: Some(number.to_owned()),
            birth_date: None,
            sex: None,
            address: None,
            phone: None,
            event: "e".into(),
        };
        let key = index.resolve(&[query]).await.unwrap().remove(0).key;
        let case = json!({ "category": "TK", "status": "IN_BENEFIT", "apply_date": "2016-01-05" });
        fact(&store, key.as_str(), &[("person", key.as_str())], case).await;
        assert_eq!(settlement_service(&store).eligibility(number, day).await.unwrap().eligible, is_eligible, "{name}");
    }
}

/// Runs `settle quote` with this input on stdin.
fn quote(input: &str) -> (Option<i32>, Vec<Value>) {
    use std::io::Write;
    let mut command = crate::support::program::command(&["settle", "quote", "--input", "-"]);
    command.stdin(std::process::Stdio::piped()).stdout(std::process::Stdio::piped());
    let mut running = command.spawn().unwrap();
    running.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = running.wait_with_output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    (output.status.code(), text.lines().map(|line| serde_json::from_str(line).unwrap()).collect())
}

#[test]
fn quotes_keep_their_order_and_an_invalid_case_fails_alone() {
    let file = include_str!("../fixtures/medaid/cases.json");
    let (code, lines) = quote(file);
    let cases: Value = serde_json::from_str(file).unwrap();
    assert_eq!((code, lines.len()), (Some(0), 10));
    for (line, case) in lines.iter().zip(cases["cases"].as_array().unwrap()) {
        assert_eq!(line["name"], case["name"]);
        for field in ["base", "eligible", "aid_pay", "personal_pay"] {
            assert_eq!(line[field], case["expect"][field], "{field} of {}", case["name"]);
        }
    }
    let good = r#"{"category": "DB", "service": "pharmacy", "input": {"total": 10, "in_scope": 10}}"#;
    let (code, lines) = quote(good);
    assert_eq!((code, lines.len(), lines[0]["aid_pay"].as_str()), (Some(0), 1, Some("10.00")));
    let twice = r#"{"category": "DB", "service": "pharmacy", "input": {"total": 10, "total": 11, "in_scope": 10}}"#;
    let (code, lines) = quote(&format!("[{good}, 5, {twice}, {good}]"));
    assert_eq!((code, lines.len()), (Some(1), 4));
    assert_eq!((lines[1]["error"]["code"].as_str(), lines[2]["error"]["code"].as_str()), (Some("CH-7202"), Some("CH-2052")));
    assert_eq!(lines[2]["error"]["pointer"], "/input/total");
    assert!(lines[0]["error"].is_null() && lines[3]["error"].is_null());
    assert_eq!(quote("[]"), (Some(0), Vec::new()));
    assert_eq!(quote("{").0, Some(1));
    assert_eq!((quote("").0, quote("{\"cases\": []}")), (Some(1), (Some(0), Vec::new())));
    // One case per line, with a byte order mark. A broken line affects only itself.
    let (code, lines) = quote(&format!("\u{feff}{good}\r\n{{\"category\":\n{good}\n"));
    assert_eq!((code, lines.len(), lines[1]["error"]["code"].as_str()), (Some(1), 3, Some("CH-2050")));
    assert_eq!(lines[2]["aid_pay"], "10.00");
}

/// Kills the process repeatedly under load. Nothing is overpaid, and each key has one effect. `CIVILHUB_LONG=1` runs it for five
/// minutes.
#[tokio::test(flavor = "multi_thread")]
async fn kills_keep_settlements_exactly_once() {
    let (seconds, kills): (u64, i64) = if std::env::var_os("CIVILHUB_LONG").is_some() { (300, 20) } else { (6, 3) };
    let store = crate::support::postgres::Postgres::database().await;
    let bench = || {
        let mut command =
            crate::support::program::measured(&["bench", "settle", "--run", "killed", "--rate", "200", "--persons", "40"]);
        command.args(["--seconds", &seconds.to_string(), "--store", &store, "-o", "json"]);
        command.stdout(std::process::Stdio::piped()).stderr(std::process::Stdio::piped());
        command
    };
    // Kill by progress, not by time. On a busy machine a fixed delay could end before the first settlement.
    let (observer, share) = (Store::open(&store).await.unwrap(), i64::try_from(200 * seconds).unwrap() / (kills + 1));
    for round in 1..=kills {
        let mut child = bench().spawn().unwrap();
        eventually(std::time::Duration::from_secs(120), "the desk has settled its share", async || {
            observer.read("SELECT COUNT(*) FROM settlement", &[]).await.is_ok_and(|rows| rows[0].int(0) >= round * share)
        })
        .await;
        child.kill().unwrap();
        child.wait().unwrap();
    }
    let output = bench().output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    let measured: Value = serde_json::from_str(&text).unwrap();
    println!("{measured}");
    for must_be_none in ["wrong", "not_once", "unexpected"] {
        assert_eq!(measured[must_be_none], 0, "{measured}");
    }
    assert!(measured["planted"].as_u64().unwrap() > 10 && measured["planted"] == measured["found"]);
}
