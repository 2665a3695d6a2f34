//! The defaults of agreements, as a partner sees them through the binary: withdrawals and opaque keys.

mod site;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    store::{Db, on_both},
    support::program,
};
use site::{Site, objects};

on_both! {
    a_record_that_leaves_the_agreement_is_withdrawn_by_default
    keys_do_not_reveal_withheld_values
    lookups_disputes_and_traces_accept_opaque_keys
    an_upgraded_partner_keeps_its_subjects_until_it_is_moved
    editing_an_agreement_changes_no_subject
}

const HERE: &str = "220105";
const ELSEWHERE: &str = "220202";
/// Source keys and case numbers. The first number contains a birth date.
const BORN: [&str; 2] = ["CARD-770001", "220171TK19600229000007"];
const APPLIED: [&str; 2] = ["CARD-770002", "220171UD20170105000008"];
const THIRD: [&str; 2] = ["CARD-770003", "220171UD20170105000009"];
const FOURTH: [&str; 2] = ["CARD-770004", "220171UD20170105000010"];

/// Shows everything that the keys of a case contain.
const OPEN: &str = "case_no = 'plain', category = 'plain', apply_date = 'plain', status = 'plain', household_ref = 'plain', \
                    applicant_ref = 'plain', applicant_id_number = 'plain'";
/// Withholds the source's key and the birth date.
const NARROW: &str = "case_no = 'plain', category = 'plain', apply_date = 'plain', status = 'plain'";

fn agreement(id: &str, fields: &str, settings: &str) -> String {
    format!(
        "[[agreement]]\nid = '{id}'\ndataset = 'assistance-case'\npurpose = '{id}'\nlegal_basis = 'test'\nvalid_from = '2017-01-01'\n\
         valid_to = '2099-12-31'\ndivisions = ['2201']\nkey = ['case_no']\nfields = {{ {fields} }}\n{settings}\n"
    )
}

fn text<'a>(event: &'a Value, attribute: &str) -> &'a str {
    event[attribute].as_str().unwrap()
}

fn case_no(event: &Value) -> &str {
    text(&event["data"]["record"], "case_no")
}

fn summary(events: &[Value]) -> Vec<String> {
    events.iter().map(|event| format!("{} {}", text(event, "type").rsplit('.').next().unwrap(), text(event, "subject"))).collect()
}

/// By default a record that moves away is withdrawn, and a record that the partner never had causes no delete.
async fn a_record_that_leaves_the_agreement_is_withdrawn_by_default(db: Db) {
    let mut site = Site::new(db);
    site.partner("office", &agreement("a", OPEN, ""));
    site.partner("keeper", &agreement("a", OPEN, "withdraw = false"));
    site.start().await;
    site.upload(&[(BORN, HERE, "APPROVED"), (APPLIED, ELSEWHERE, "APPROVED")]);
    site.upload(&[(BORN, ELSEWHERE, "IN_BENEFIT"), (APPLIED, HERE, "delete"), (THIRD, HERE, "APPROVED")]);
    assert_eq!(summary(&site.events("office", 3).await), ["upsert CARD-770001", "delete CARD-770001", "upsert CARD-770003"]);
    assert_eq!(summary(&site.events("keeper", 3).await), ["upsert CARD-770001", "delete CARD-770002", "upsert CARD-770003"]);
}

/// Neither `subject` nor the case number may reveal the source's key or the birth date.
async fn keys_do_not_reveal_withheld_values(db: Db) {
    let mut site = Site::new(db);
    site.partner("office", &agreement("a", NARROW, ""));
    site.partner("other", &agreement("a", NARROW, ""));
    site.start().await;
    site.upload(&[(BORN, HERE, "APPROVED"), (APPLIED, HERE, "APPROVED")]);
    let (first, other) = (site.events("office", 2).await, site.events("other", 2).await);
    assert_eq!(case_no(&first[1]), APPLIED[1], "this number contains nothing that is withheld");
    assert_ne!(case_no(&first[0]), case_no(&other[0]));
    for attribute in ["subject", "partitionkey"] {
        assert_ne!(first[0][attribute], other[0][attribute], "two partners must not be able to join by it");
        assert_ne!(first[0][attribute], first[1][attribute]);
    }

    site.stop();
    site.run(0, &["keys", "rotate"]);
    site.start().await;
    site.run(0, &["partner", "backfill", "office"]);
    site.events("office", 4).await;
    site.upload(&[(BORN, ELSEWHERE, "IN_BENEFIT"), (APPLIED, HERE, "delete")]);
    let all = site.events("office", 6).await;
    let identity = |event: &Value| [text(event, "subject"), text(event, "partitionkey"), case_no(event)].map(str::to_owned);
    for (index, event) in all.iter().enumerate() {
        assert_eq!(identity(event), identity(&first[index % 2]), "backfill, withdrawal and delete: {event}");
    }
    assert!(objects(&all).is_empty());
    let sent = json!(all).to_string();
    assert!(!sent.contains("CARD-") && !sent.contains("19600229"), "{sent}");
}

async fn lookups_disputes_and_traces_accept_opaque_keys(db: Db) {
    let mut site = Site::new(db);
    site.partner("office", &(agreement("a", NARROW, "") + &agreement("ask", NARROW, "when = 'requested'")));
    site.start().await;
    site.register_key("office");
    site.upload(&[(BORN, HERE, "APPROVED"), (["CARD-770009", BORN[1]], HERE, "APPROVED")]);
    let events = site.events("office", 2).await;
    let event = &events[0];
    let look_up = |mut question: Value| {
        (question["operator"], question["reason"]) = (json!("li"), json!("audit"));
        let response = site.post("office", "/v1/queries/assistance-case", &question);
        assert!(!response.to_string().contains("CARD-") && !response.to_string().contains("19600229"), "{response}");
        response
    };
    let found = look_up(json!({ "number": event["subject"] }));
    assert_eq!(summary(found["records"].as_array().unwrap()), summary(&events[..1]));
    let first = look_up(json!({ "number": case_no(event), "limit": 1 }));
    let second = look_up(json!({ "number": case_no(event), "limit": 1, "after": first["next"] }));
    let paged = BTreeSet::from([&first, &second].map(|page| text(&page["records"][0], "subject")));
    assert_eq!((paged, &second["next"]), (events.iter().map(|event| text(event, "subject")).collect(), &Value::Null));

    let named =
        json!({ "id": event["id"], "source": event["source"], "dataschema": event["dataschema"], "subject": event["subject"] });
    let by_record = site.post("office", "/v1/disputes", &json!({ "event": named, "pointer": "/status", "problem": "wrong" }));
    let by_delivery = json!({ "delivery_id": event["deliveryid"], "pointer": "/status", "problem": "wrong" });
    assert_eq!(site.post("office", "/v1/disputes", &by_delivery)["id"], by_record["id"]);
    assert_eq!(by_record["event"]["subject"], event["subject"]);
    let trace = site.run(0, &["trace", text(event, "deliveryid"), "-o", "json"]);
    assert!(trace.contains(BORN[0]), "the operator sees the source's key: {trace}");
}

async fn an_upgraded_partner_keeps_its_subjects_until_it_is_moved(db: Db) {
    let mut site = Site::new(db);
    site.partner("office", &agreement("a", OPEN, ""));
    site.start().await;
    site.upload(&[BORN, APPLIED, THIRD, FOURTH].map(|record| (record, HERE, "APPROVED")));
    site.events("office", 4).await;
    site.stop();
    site.forget_subject_schemes().await;
    site.partner("office", &agreement("a", NARROW, ""));
    site.partner("newcomer", &agreement("a", NARROW, ""));
    site.start().await;
    site.upload(&[(BORN, HERE, "IN_BENEFIT")]);
    assert_eq!(summary(&site.events("office", 5).await)[4], "upsert CARD-770001");
    assert!(!site.events("newcomer", 1).await[0].to_string().contains("CARD-"));
    assert_eq!(site.findings(), ["fail CH-8229"]);
    site.stop();

    let rekey = |options: &[&str]| site.json(&[&["partner", "rekey", "office"], options].concat());
    assert_eq!(rekey(&["--dry-run"])["records"], json!([{ "dataset": "assistance-case", "deletes": 4, "upserts": 4 }]));
    assert_eq!(site.findings(), ["fail CH-8229"], "a dry run changes nothing");
    assert_eq!(rekey(&[])["backfill"], rekey(&[])["backfill"]);
    site.run(0, &["partner", "backfill", "office", "--stop"]);
    assert_eq!(site.findings(), ["warn CH-8230"]);

    // While the move is interrupted, records that change move by themselves.
    site.start().await;
    site.upload(&[(THIRD, HERE, "delete"), (FOURTH, HERE, "IN_BENEFIT")]);
    assert_eq!(objects(&site.events("office", 8).await).len(), 3);
    site.rekey("office").await;
    let events = site.events("office", 12).await;
    let held = objects(&events);
    let mut statuses: Vec<&str> = held.values().map(|record| text(record, "status")).collect();
    statuses.sort_unstable();
    assert_eq!((events.len(), statuses), (12, vec!["APPROVED", "IN_BENEFIT", "IN_BENEFIT"]));
    assert!(!json!(held).to_string().contains("CARD-") && !json!(held).to_string().contains("19600229"), "{held:?}");
    assert_eq!(site.json(&["partner", "rekey", "office"])["backfill"], Value::Null);
    assert_eq!(site.findings(), [""; 0]);
    site.upload(&[(BORN, HERE, "delete")]);
    assert_eq!(objects(&site.events("office", 13).await).len(), 2);
    site.assert_books_balance().await;
}

async fn editing_an_agreement_changes_no_subject(db: Db) {
    let mut site = Site::new(db);
    site.partner("office", &agreement("a", OPEN, ""));
    site.start().await;
    site.upload(&[(APPLIED, HERE, "APPROVED")]);
    site.events("office", 1).await;
    site.edit("office", &agreement("a", NARROW, "")).await;
    site.upload(&[(APPLIED, HERE, "IN_BENEFIT")]);
    assert_eq!(summary(&site.events("office", 2).await), ["upsert CARD-770002"; 2]);
    assert_eq!(site.findings(), ["fail CH-8229"]);

    site.rekey("office").await;
    let moved = site.events("office", 4).await;
    let delete = moved.iter().find(|event| event["type"] == "assistance-case.delete").unwrap();
    assert_eq!(delete["data"]["record"], json!({}), "the case number stays, so a delete by it could remove the new version");
    site.edit("office", &agreement("a", OPEN, "")).await;
    site.upload(&[(APPLIED, HERE, "APPROVED")]);
    let held = objects(&site.events("office", 5).await);
    assert!(held.keys().eq(objects(&moved).keys()) && !held.contains_key(APPLIED[0]), "{held:?}");
}

/// The lake masks certificate numbers, so other fields must not contain them in full.
#[test]
fn the_shipped_agreements_show_a_composite_key_only_with_its_parts() {
    let data = tempfile::tempdir().unwrap();
    for (partner, example, key, is_shown) in [
        ("bigdata-platform", "welfare-entitlement/veteran-ended", "YF000001", false),
        ("bigdata-platform", "oversight-filing/near-relative", "DB2201710001", false),
        ("bigdata-platform", "assistance-case/tekun-for-one-person", "TK20170105", false),
        ("procuratorate", "assistance-case/tekun-for-one-person", "TK20170105", false),
        ("finance", "assistance-payment/returned-passbook", "220171TKB201707100000002", true),
    ] {
        let (dataset, name) = example.split_once('/').unwrap();
        let file = format!("schemas/{dataset}/examples/valid/{name}.json");
        let arguments =
            ["partner", "explain", partner, "--record", &file, "--dataset", dataset, "--on", "2017-07-03", "-o", "json"];
        let explained = program::json(data.path(), &arguments);
        assert_eq!(explained["leaves"], true, "{explained}");
        assert_eq!(explained["record"].to_string().contains(key), is_shown, "{partner}: {}", explained["record"]);
    }
}
