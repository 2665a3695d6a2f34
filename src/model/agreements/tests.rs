use std::{
    fs,
    path::{Path, PathBuf},
    time::Instant,
};

use serde_json::{Map, Value, json};
use time::macros::date;

use super::{masking::Form, partner::AnswerDeadline, plan::WithholdReason, *};
use crate::event::{ContentHash, DeliveryId, EventId, Quality, QualityLevel, System};

mod attributes;
mod filter;
mod last_known_good;
mod lists;
mod reidentification;
mod revalidate;
mod versions;

const TODAY: Date = date!(2017 - 07 - 03);

const BANK: &str = r#"
slug = "bank-jlbank"
name = "吉林银行"
[transport]
kind = "webhook"
url = "https://hub.jlbank.example/events"
allow = ["10.1.0.0/16"]
signing = "ed25519"
secret = "${JLBANK_SECRET}"
rate_per_second = 50
timeout = "10s"
[[agreement]]
id = "jlb-pay"
dataset = "assistance-payment"
purpose = "payroll"
legal_basis = "社会救助暂行办法"
valid_from = "2017-07-01"
valid_to = 2027-12-31
divisions = ["22"]
where = { bank_code = "JLBANK" }
key = ["payment_no"]
[agreement.fields]
payment_no = "plain"
payee_name = "masked"
payee_id_number = "hashed"
account_no = "encrypted"
amount = "coarse"
note = "coarse"
tags = "plain"
payee_ref = "plain"
"members.name" = "masked"
"members.address.street" = "plain"
[[agreement]]
id = "jlb-pay-late"
dataset = "assistance-payment"
purpose = "audit"
legal_basis = "…"
valid_from = "2017-07-01"
valid_to = "2027-12-31"
divisions = ["2201"]
[agreement.fields]
payment_no = "plain"
"#;

fn keys() -> AgreementKeys {
    AgreementKeys::new([7; 32]).with_lookup(|name| (name == "JLBANK_SECRET").then(|| "whsk_secret".to_owned()))
}

fn folder(files: &[(&str, &str)]) -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let path = dir.path().to_owned();
    (dir, path)
}

fn agreements() -> Agreements {
    let (_guard, dir) = folder(&[("bank-jlbank.toml", BANK), ("readme.md", "not a partner")]);
    Agreements::load(&dir, &keys()).unwrap()
}

fn event(op: &str, record: Value) -> Event {
    let id = EventId::derive(&System::from("urban-dibao"), "pay", "1", &ContentHash::of(&record), 7);
    let quality = |field: &str| Quality { rule: "trimmed".to_owned(), level: QualityLevel::Fix, field: field.to_owned() };
    let mut event = Event {
        kind: format!("assistance-payment.{op}"),
        subject: "P1".to_owned(),
        time: "2017-07-03T09:00:00+08:00".to_owned(),
        division: "220102003001".to_owned(),
        bookdate: "2017-07-03".to_owned(),
        ..Event::new("urban-dibao", id, "assistance-payment", record)
    };
    event.data.quality = ["payee_name", "/members/0/name", "secret_note", "note"].map(quality).into();
    event
}

fn record() -> Value {
    json!({
        "payment_no": "P1", "payee_name": "张三", "payee_id_number": "220171197001010053", "account_no": "6217000010001234567",
        "amount": "480.00", "note": "困难", "tags": ["a", "b"], "payee_ref": {"inner": "x"}, "bank_code": "JLBANK", "secret_note": "低保",
        "members": [{"name": "李四", "income": "1.00", "address": {"street": "某路", "door": "3"}}, {"name": "王五", "income": "2.00"}],
    })
}

fn reason(outgoing: &Outgoing, field: &str) -> Option<WithholdReason> {
    outgoing.withheld.iter().find(|(name, _)| name == field).map(|(_, reason)| *reason)
}

#[test]
fn copy_contains_only_listed_fields() {
    let agreements = agreements();
    let event = event("upsert", record());
    let outgoing = agreements.outgoing(&event, TODAY);
    assert_eq!(outgoing.len(), 1, "one event, one partner, one copy");
    let copy = &outgoing[0];
    assert_eq!((copy.agreement.as_str(), copy.purpose.as_str()), ("jlb-pay", "payroll"));
    let shown = &copy.event.data.record;
    let names: Vec<&String> = shown.as_object().unwrap().keys().collect();
    assert_eq!(names, ["account_no", "amount", "members", "payee_id_number", "payee_name", "payment_no", "tags"]);
    assert_eq!(shown["members"], json!([{"name": "李*", "address": {"street": "某路"}}, {"name": "王*"}]));
    assert_eq!((&shown["payee_name"], &shown["amount"]), (&json!("张*"), &json!("200-500")));
    assert_eq!(shown["payee_id_number"].as_str().unwrap().len(), 64);
    let aad = format!("{}/account_no", copy.delivery);
    let decrypted = keys::decrypt(&keys().data_key("bank-jlbank"), &aad, shown["account_no"].as_str().unwrap());
    assert_eq!(decrypted.as_deref(), Some("6217000010001234567"));
    assert_eq!(keys::decrypt(&keys().data_key("bank-other"), &aad, shown["account_no"].as_str().unwrap()), None);
    assert_eq!(reason(copy, "secret_note"), Some(WithholdReason::NotListed));
    assert_eq!(reason(copy, "payee_ref"), Some(WithholdReason::Structure));
    assert_eq!(reason(copy, "note"), Some(WithholdReason::NoSuchForm));
    assert_eq!(reason(copy, "members.address.door"), Some(WithholdReason::NotListed));
    assert_eq!(copy.withheld.iter().filter(|(name, _)| name == "members.income").count(), 1);
    let remarks: Vec<&str> = copy.event.data.quality.iter().map(|quality| quality.field.as_str()).collect();
    assert_eq!(remarks, ["payee_name", "/members/0/name"]);
}

#[test]
fn copy_has_its_own_delivery_id_and_content_hash() {
    let agreements = agreements();
    let event = event("upsert", record());
    let first = agreements.outgoing(&event, TODAY).remove(0);
    let second = agreements.outgoing(&event, TODAY).remove(0);
    assert_eq!(first.event.deliveryid, Some(DeliveryId::derive(&event.occurrence, &"bank-jlbank".into())));
    assert_eq!(first.event.subscription, Some("bank-jlbank".into()));
    assert_eq!(first.event.purpose.as_deref(), Some("payroll"));
    assert_ne!(first.event.contenthash, event.contenthash);
    assert_eq!(first.event.to_bytes(), second.event.to_bytes(), "a redelivery has the same bytes");
    assert!(!String::from_utf8(first.event.to_bytes()).unwrap().contains("220171197001010053"));
}

/// Some sources use ID numbers as family and authorisation numbers. They must not reach the lake.
#[test]
fn screened_field_hides_personal_numbers() {
    let (_guard, dir) = folder(&[("bank-jlbank.toml", &BANK.replace("payee_ref = \"plain", "payee_ref = \"screened"))]);
    let copy = |agreements: &Agreements, number: &str| {
        let record = json!({ "payment_no": "P1", "bank_code": "JLBANK", "payee_ref": format!("family:{number}") });
        let event = Event { authorization: Some(number.to_owned()), ..event("upsert", record) };
        let copy = agreements.outgoing(&event, TODAY).remove(0).event;
        (copy.data.record["payee_ref"].as_str().unwrap().to_owned(), copy.authorization.unwrap())
    };
    let (screening, number) = (Agreements::load(&dir, &keys()).unwrap(), "220171197001010053");
    let hash = keys().partner("bank-jlbank").hash(number);
    assert_eq!(copy(&screening, number), (format!("family:{hash}"), hash));
    assert_eq!(copy(&screening, "17"), ("family:17".to_owned(), "17".to_owned()));
    // Without `purpose` and `period`, `payment_no` would be screened, and so would the authorisation.
    let all_plain = BANK.replacen("payee_ref = ", "purpose = \"plain\"\nperiod = \"plain\"\npayee_ref = ", 1);
    let all_plain = all_plain.split("[[agreement]]\nid = \"jlb-pay-late\"").next().unwrap();
    let (_guard, dir) = folder(&[("bank-jlbank.toml", all_plain)]);
    assert_eq!(copy(&Agreements::load(&dir, &keys()).unwrap(), number), (format!("family:{number}"), number.to_owned()));
}

#[test]
fn delete_carries_only_the_key() {
    let agreements = agreements();
    let copy = agreements.outgoing(&event("delete", record()), TODAY).remove(0);
    assert_eq!(copy.event.data.record, json!({"payment_no": "P1"}));
    assert_eq!(reason(&copy, "payee_name"), Some(WithholdReason::Deleted));
    // A delete that lacks the filter field is delivered too.
    assert_eq!(agreements.outgoing(&event("delete", json!({"payment_no": "P1"})), TODAY)[0].agreement, "jlb-pay");
}

#[test]
fn agreements_apply_by_day_division_and_filter() {
    let agreements = agreements();
    let check = |event: &Event, today: Date, expected: &[&str]| {
        let ids: Vec<String> = agreements.outgoing(event, today).into_iter().map(|copy| copy.agreement).collect();
        assert_eq!(ids, expected);
        assert!(
            ids.is_empty() || agreements.partners()[0].agreements[0].is_valid(today),
            "queued copies are also deliverable on {today}"
        );
    };
    let good = event("upsert", record());
    check(&good, date!(2017 - 06 - 30), &[]);
    check(&good, date!(2017 - 07 - 01), &["jlb-pay"]);
    check(&good, date!(2027 - 12 - 31), &["jlb-pay"]);
    check(&good, date!(2028 - 01 - 01), &[]);
    let mut elsewhere = good.clone();
    elsewhere.division = "230102003001".to_owned();
    check(&elsewhere, TODAY, &[]);
    let mut other_bank = good.clone();
    other_bank.data.record["bank_code"] = "ICBC".into();
    check(&other_bank, TODAY, &["jlb-pay-late"]);
    other_bank.division = "220202003001".to_owned();
    check(&other_bank, TODAY, &[]);
    // A province-level record is not covered by a city's agreement.
    other_bank.division = "220000000000".to_owned();
    check(&other_bank, TODAY, &[]);
    let mut other = good.clone();
    other.kind = "person.upsert".to_owned();
    check(&other, TODAY, &[]);
}

#[test]
fn explain_reports_form_or_withhold_reason() {
    let lines = agreements().explain(&event("upsert", record()), TODAY);
    assert_eq!(
        lines.iter().map(|line| line.verdict).collect::<Vec<_>>(),
        [AgreementVerdict::Applies, AgreementVerdict::Preceded]
    );
    let field = |name: &str| lines[0].fields.iter().find(|(field, _)| field == name).map(|(_, result)| *result);
    assert_eq!(field("payee_name"), Some(Ok(Form::Masked)));
    assert_eq!(field("members.name"), Some(Ok(Form::Masked)));
    assert_eq!(field("secret_note"), Some(Err(WithholdReason::NotListed)));
    assert_eq!(field("note"), Some(Err(WithholdReason::NoSuchForm)));
}

#[test]
fn each_partner_has_its_own_hashes() {
    let master = keys();
    let (one, two) = (master.partner("one"), master.partner("two"));
    assert_eq!(one.hash("220171197001010053"), one.hash("220171197001010053"));
    assert_ne!(one.hash("220171197001010053"), two.hash("220171197001010053"));
    assert_ne!(one.encrypt("d1/f", "x"), one.encrypt("d2/f", "x"));
}

#[test]
fn reports_every_error_in_every_file() {
    let bad = BANK
        .replace("rate_per_second", "rate_per_secund")
        .replace("\"10.1.0.0/16\"", "\"10.1.0.0/99\"")
        .replace("${JLBANK_SECRET}", "whsk_written_here")
        .replace("payee_name = \"masked\"", "payee_nam = \"maskd\"")
        .replace("\"members.name\" = \"masked\"", "members = \"plain\"")
        .replace("2027-12-31\n", "2016-01-01\n")
        .replace("jlb-pay-late", "jlb-pay");
    let (_guard, dir) =
        folder(&[("bank-jlbank.toml", &bad), ("other.toml", "slug = ["), ("third.toml", "slug = \"x\"\nnmae = \"y\"\n")]);
    let listed = |dataset: &str| {
        let names = ["payment_no", "payee_name", "members.name", "note"];
        (dataset == "assistance-payment").then(|| names.map(str::to_owned).to_vec())
    };
    let context =
        ValidationContext { datasets: vec!["assistance-payment"], fields: &listed, required: Vec::new(), schemas: String::new() };
    let faults = Agreements::load_checked(&dir, &keys(), &context).unwrap_err();
    let text: Vec<String> = faults.iter().map(ToString::to_string).collect();
    let all = text.join("\n");
    for (expected, row) in [
        ("CH-5102", ":10: unknown key `rate_per_secund` in [transport]; did you mean `rate_per_second`?"),
        ("CH-5104", "`10.1.0.0/99` is not a valid network"),
        ("CH-5110", "`secret` must not be written in the partner file itself"),
        ("CH-5107", "`payee_nam` has the unknown form `maskd`; did you mean `masked`?"),
        ("CH-5113", "`members` of `assistance-payment` holds an object"),
        ("CH-5106", "`assistance-payment` has no field `account_no`"),
        ("CH-5108", "the agreement ends before it begins"),
        ("CH-5111", "agreement `jlb-pay` is defined twice"),
        ("CH-5101", "other.toml:1: invalid TOML"),
        ("CH-5114", "the slug must match the file name"),
        ("CH-5102", "unknown key `nmae` in the partner file; did you mean `name`?"),
        ("CH-5103", "`[transport]` is missing"),
    ] {
        assert!(
            text.iter().any(|line| line.starts_with(expected) && line.replace(" [rate_per_secund]", "").contains(row)),
            "{expected} {row} in\n{all}"
        );
    }
    assert!(!all.contains("whsk_written_here"));
}

#[test]
fn unknown_dataset_gets_a_suggestion() {
    let bad = BANK.replacen("assistance-payment", "asistance-payment", 1);
    let (_guard, dir) = folder(&[("bank-jlbank.toml", &bad)]);
    let context = ValidationContext {
        datasets: vec!["assistance-payment", "person"],
        fields: &|_| None,
        required: Vec::new(),
        schemas: String::new(),
    };
    let faults = Agreements::load_checked(&dir, &keys(), &context).unwrap_err();
    assert_eq!(faults[0].code, file::agreement::UNKNOWN_DATASET);
    assert_eq!(faults[0].hint.as_deref(), Some("did you mean `assistance-payment`?"));
    assert!(Agreements::load(Path::new("/nonexistent"), &keys()).is_err());
}

#[test]
fn accepts_a_field_that_may_be_a_scalar_or_an_object() {
    let text = format!("{}[sends]\nassistance-payment = \"bank_code\"\n", BANK.split("payee_name = ").next().unwrap());
    let (_guard, dir) = folder(&[("bank-jlbank.toml", text.as_str())]);
    // `where` and `[sends]` may name a field that is always an object.
    let listed = |_: &str| Some(["payment_no", "payment_no.part", "bank_code.part"].map(str::to_owned).to_vec());
    let context = ValidationContext { datasets: Vec::new(), fields: &listed, required: Vec::new(), schemas: String::new() };
    assert_eq!(Agreements::load_checked(&dir, &keys(), &context).err(), None);
}

/// A misspelt field would block all of the bank's records and deliver the deletes of all other banks.
#[test]
fn reports_a_misspelt_where_field() {
    let (_guard, dir) = folder(&[("bank-jlbank.toml", BANK)]);
    let context = ValidationContext {
        datasets: Vec::new(),
        fields: &|_| Some(vec!["bank".to_owned()]),
        required: Vec::new(),
        schemas: String::new(),
    };
    let faults = Agreements::load_checked(&dir, &keys(), &context).unwrap_err();
    assert!(faults.iter().any(|fault| fault.message.starts_with("`where` names `bank_code`")), "{faults:?}");
}

#[test]
fn missing_secret_is_an_error_only_for_required_partners() {
    let mailbox = "slug = \"m\"\nname = \"m\"\n[transport]\nkind = \"mailbox\"\n";
    let (_guard, dir) = folder(&[("bank-jlbank.toml", BANK), ("m.toml", mailbox)]);
    let nothing_set = || AgreementKeys::new([7; 32]).with_lookup(|_| None);
    let open = Agreements::load(&dir, &nothing_set()).unwrap();
    for partner in open.partners() {
        assert_eq!(partner.endpoint(), partner::Endpoint::None, "{}", partner.slug);
        std::assert_matches!(&partner.transport, partner::Transport::Mailbox(mailbox) if mailbox.tokens.is_empty());
    }
    assert_eq!(open.partners()[0].unreachable.as_ref().unwrap().to_string(), "the variable `JLBANK_SECRET` is not set");
    assert_eq!(open.partners()[1].unreachable, Some(partner::Unreachable::NoToken));
    let context =
        ValidationContext { datasets: Vec::new(), fields: &|_| None, required: vec!["bank-jlbank", "m"], schemas: String::new() };
    let faults = Agreements::load_checked(&dir, &nothing_set(), &context).unwrap_err();
    assert_eq!(faults.iter().map(|fault| fault.code).collect::<Vec<_>>(), [file::SECRET, file::SECRET]);
    assert!(faults[0].message.contains("JLBANK_SECRET"));
}

#[test]
fn accepts_padded_divisions_and_rejects_keys_of_other_transports() {
    let padded = BANK.replace("[\"22\"]", "[\"220100000000\"]").replace("[\"2201\"]", "[\"220102003001\", \"222400\"]");
    let (_guard, dir) = folder(&[("bank-jlbank.toml", &padded)]);
    let agreements = Agreements::load(&dir, &keys()).unwrap();
    let divisions: Vec<_> = agreements.partners()[0].agreements.iter().map(|agreement| agreement.divisions.clone()).collect();
    assert_eq!(divisions, [vec!["2201"], vec!["220102003001", "2224"]]);
    let mailbox = "slug = \"m\"\nname = \"m\"\n[transport]\nkind = \"mailbox\"\ntoken = \"${T}\"\nurl = \"https://x.example/\"\n";
    let (_guard, dir) = folder(&[("m.toml", mailbox)]);
    let faults = Agreements::load(&dir, &AgreementKeys::new([7; 32]).with_lookup(|_| Some("short".to_owned()))).unwrap_err();
    assert_eq!(faults.iter().map(|fault| fault.code).collect::<Vec<_>>(), [file::codes::UNKNOWN_KEY, file::SECRET]);
}

#[test]
fn withheld_field_list_is_bounded() {
    let fields: Map<String, Value> = (0..10_000).map(|n| (format!("f{n}"), json!(n))).collect();
    let mut wide = event("upsert", Value::Object(fields));
    wide.data.record["bank_code"] = "JLBANK".into();
    assert_eq!(agreements().outgoing(&wide, TODAY)[0].withheld.len(), 256);
}

/// Guards against quadratic behaviour. Even a debug build must manage thousands of projections in a few seconds.
#[test]
fn projection_is_linear() {
    let agreements = agreements();
    let event = event("upsert", record());
    let start = Instant::now();
    for _ in 0..2_000 {
        assert_eq!(agreements.outgoing(&event, TODAY).len(), 1);
    }
    let elapsed = start.elapsed();
    println!("2000 projections in {elapsed:?}");
    assert!(elapsed.as_secs() < 10);
}

/// Loads the bank with one extra line in its first agreement.
fn bank_with(line: &str) -> Agreements {
    let text = BANK.replacen("key = [\"payment_no\"]", &format!("key = [\"payment_no\"]\n{line}"), 1);
    let codes = if line.contains("own") || line.contains("may") { "\ncodes = [\"P1\", \"P2\"]" } else { "" };
    let text = text.replacen("name = \"吉林银行\"", &format!("name = \"吉林银行\"{codes}"), 1);
    let (_guard, dir) = folder(&[("bank-jlbank.toml", &text)]);
    Agreements::load(&dir, &keys()).unwrap()
}

#[test]
fn on_request_agreement_is_never_pushed() {
    let agreements = bank_with("when = \"requested\"\ndivision_digits = 2");
    let event = event("upsert", record());
    let late = agreements.outgoing(&event, TODAY);
    assert!(late.iter().all(|outgoing| outgoing.agreement != "jlb-pay"), "{late:?}");
    let requested = agreements.on_request("bank-jlbank", &event, TODAY).unwrap();
    assert_eq!((requested.agreement.as_str(), requested.event.division.as_str()), ("jlb-pay", "220000000000"));
    assert!(agreements.on_request("bank-jlbank", &event, date!(2028 - 01 - 01)).is_none());
    assert!(agreements.on_request("nobody", &event, TODAY).is_none());
}

#[test]
fn rejects_withdraw_on_an_on_request_agreement() {
    let text = BANK.replacen("key = [", "when = \"requested\"\nwithdraw = true\nkey = [", 1);
    let (_guard, dir) = folder(&[("bank-jlbank.toml", &text)]);
    let faults = Agreements::load(&dir, &keys()).unwrap_err();
    assert!(faults.iter().any(|fault| fault.message.contains("cannot be withdrawn")), "{faults:?}");
}

#[test]
fn own_filter_matches_only_the_partners_codes() {
    let agreements = bank_with("own = \"payment_no\"");
    let mut own = event("upsert", record());
    own.data.record["payment_no"] = "P2".into();
    assert_eq!(agreements.outgoing(&own, TODAY)[0].agreement, "jlb-pay");
    own.data.record["payment_no"] = "P3".into();
    assert!(agreements.outgoing(&own, TODAY).iter().all(|outgoing| outgoing.agreement != "jlb-pay"));
    let verdicts = agreements.preview("bank-jlbank", &own, TODAY).1;
    assert_eq!(verdicts[0].1, AgreementVerdict::NotOwn);
}

#[test]
fn an_agreement_warns_before_its_last_day_and_stops_after_it() {
    let agreements = agreements();
    let agreement = &agreements.partners()[0].agreements[0];
    for (day, left, warning) in [
        (date!(2027 - 11 - 30), 31, None),
        (date!(2027 - 12 - 01), 30, Some(30)),
        (date!(2027 - 12 - 24), 7, Some(7)),
        (date!(2027 - 12 - 30), 1, Some(1)),
        (date!(2027 - 12 - 31), 0, Some(1)),
        (date!(2028 - 01 - 01), -1, None),
    ] {
        assert_eq!((agreement.days_left(day), agreement.warning(day)), (left, warning), "{day}");
    }
    let event = event("upsert", record());
    let waiting = agreements.outgoing(&event, date!(2027 - 12 - 31)).remove(0);
    assert!(agreements.permit(&waiting.subscription, &waiting.event, date!(2027 - 12 - 31)).is_ok());
    let stopped = agreements.permit(&waiting.subscription, &waiting.event, date!(2028 - 01 - 01)).unwrap_err();
    assert_eq!(stopped.code, AGREEMENT_ENDED);
    assert!(stopped.message.contains("expired or was narrowed"), "one message covers both causes");
    assert!(agreements.outgoing(&event, date!(2028 - 01 - 01)).is_empty());
    // The agreement was removed from the file while the delivery was queued.
    let mut other = waiting.event.clone();
    other.kind = "funeral-record.upsert".to_owned();
    assert_eq!(agreements.permit(&waiting.subscription, &other, date!(2027 - 12 - 31)).unwrap_err().code, AGREEMENT_ENDED);
}

const VEHICLES: &str = r#"
slug = "police"
name = "公安厅"
[provider]
answers = ["车辆"]
within = "3 workdays"
[transport]
kind = "mailbox"
[[agreement]]
id = "q"
dataset = "asset-query"
purpose = "asset-verification"
legal_basis = "…"
valid_from = "2017-07-01"
valid_to = "2027-12-31"
divisions = ["22"]
when = "requested"
where = { provider = "ICBC" }
[agreement.fields]
query_no = "plain"
"#;

#[test]
fn parses_provider_settings() {
    let of = |text: &str| {
        let (_guard, dir) = folder(&[("police.toml", text)]);
        Agreements::load(&dir, &keys()).map(|agreements| agreements.partners()[0].answers.clone())
    };
    let police = of(VEHICLES).unwrap().unwrap();
    assert_eq!(
        (police.code.as_str(), police.kinds, police.within),
        ("police", vec!["VEHICLE".to_owned()], AnswerDeadline::Workdays(3))
    );
    // An older file without a `[provider]` table gets the defaults for a bank.
    let table = "[provider]\nanswers = [\"车辆\"]\nwithin = \"3 workdays\"\n";
    let bank = of(&VEHICLES.replace(table, "")).unwrap().unwrap();
    assert_eq!((bank.code.as_str(), bank.format.as_str(), bank.kinds.len()), ("ICBC", "json", 2));
    assert_eq!(of(&VEHICLES.replace(table, "").replace("ICBC", "police")).unwrap(), None);
    for (from, to) in [("车辆", "飞机"), ("3 workdays", "soon"), ("when = \"requested\"", ""), ("answers = [\"车辆\"]", "")]
    {
        assert_eq!(of(&VEHICLES.replace(from, to)).unwrap_err().len(), 1, "{to}");
    }
    let (_guard, dir) = folder(&[
        ("police.toml", VEHICLES),
        ("two.toml", &VEHICLES.replace("\"police\"", "\"two\"\ncodes = []").replace("answers", "code = \"police\"\nanswers")),
    ]);
    assert!(Agreements::load(&dir, &keys()).is_err(), "two partners have the same provider code");
}

#[test]
fn parses_the_required_authorisation_scope() {
    let of = |text: &str, value: &str| {
        let text = text.replace("[agreement.fields]", &format!("authorisation = {value}\n[agreement.fields]"));
        let (_guard, dir) = folder(&[("police.toml", &text)]);
        let agreement = Agreements::load(&dir, &keys()).ok()?.partners()[0].agreements[0].clone();
        Some((agreement.authorisation, agreement.scope.join(" ")))
    };
    assert_eq!(of(VEHICLES, "true"), Some((true, String::new())));
    assert_eq!(of(VEHICLES, "['存款', 'HOUSE']"), Some((true, "DEPOSIT HOUSE".to_owned())));
    for wrong in ["[]", "['CAR']", "[1]", "'DEPOSIT'"] {
        assert_eq!(of(VEHICLES, wrong), None, "{wrong}");
    }
    // If the brackets are missing, the error must suggest a list. `true` would accept any scope.
    let text = VEHICLES.replace("[agreement.fields]", "authorisation = 'DEPOSIT'\n[agreement.fields]");
    let (_guard, dir) = folder(&[("police.toml", &text)]);
    let faults = Agreements::load(&dir, &keys()).err().unwrap();
    assert!(faults[0].expected.as_deref().is_some_and(|expected| expected.contains("DEPOSIT")), "{faults:?}");
}
