//! Tests of the verdicts for answers and requests in the forms that other systems write. The limit is 11,520 yuan.

use model::clock;
use serde_json::{Value, json};

use super::{
    super::{
        Reply, Subject,
        answer::{self, AnswerOutcome},
        authorisation, report,
        request::{RequestOutcome, begin, query_no},
        worker::pass,
    },
    FakeProviders, Fixture, WIFE, fixture, sample_authorisation, sample_request,
};

/// A fixture that submits a series of requests, each to one provider.
struct Harness {
    fixture: Fixture,
    count: usize,
}

impl Harness {
    async fn new() -> Self {
        let fixture = fixture().await;
        let scope = json!({ "scope": ["DEPOSIT", "WEALTH", "SECURITY", "VEHICLE"] });
        authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(scope)).await.unwrap().unwrap();
        Self { fixture, count: 0 }
    }

    /// Returns the report after these answers, or the JSON pointer of the first rejection.
    async fn report(&mut self, provider: &str, mut change: Value, answers: &[Value]) -> Result<Value, String> {
        self.count += 1;
        let (verifications, number) = (&self.fixture.verifications, format!("HD{}", self.count));
        change["request_no"] = json!(number);
        change["providers"] = json!([provider]);
        begin(verifications, &sample_request(change), "operator").await.map_err(|fault| fault.place.pointer.unwrap())?;
        let subject = Subject::resident("王建国", WIFE);
        for more in answers {
            let query = query_no(&verifications.keys, &number, &subject, provider);
            let mut value = json!({ "query_no": query, "subject": subject, "outcome": "FOUND" });
            value.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            if let AnswerOutcome::Refused(fault) = answer::accept_answer(verifications, provider, &value).await.unwrap() {
                return Err(fault.place.pointer.unwrap());
            }
        }
        let fakes = FakeProviders::new(&[("CMB", |_| Reply::Acknowledged)]);
        pass(verifications, &self.fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
        Ok(report::newest(verifications, &number).await.unwrap().unwrap())
    }
}

fn has(account: Value) -> Value {
    json!({ "answers": [account] })
}

#[tokio::test]
async fn counts_money_once_in_any_representation() {
    let mut harness = Harness::new().await;
    for (answer, result, total) in [
        (has(json!({ "kind": "WEALTH", "name": "稳利", "value": "1000000.00" })), "EXCEED", "1000000.00"),
        (has(json!({ "account_type": "4", "balance": "8000.00", "wealth_value": "8000.00" })), "WITHIN", "8000.00"),
        (has(json!({ "balance": "11520.00" })), "WITHIN", "11520.00"),
        (has(json!({ "balance": "11520.01" })), "EXCEED", "11520.01"),
        (json!({ "as_of": "20170630", "totals": { "deposit_total": "5" }, "answers": [{ "balance": "5" }] }), "WITHIN", "5.00"),
    ] {
        let report = harness.report("CMB", json!({ "declared": {} }), &[answer]).await.unwrap();
        assert_eq!((&report["result"], &report["total"]), (&json!(result), &json!(total)), "{report}");
    }
    let depots = json!({ "answers": [{ "value": "90000.00" }, { "value": "-85000.00" }] });
    let report = harness.report("securities", json!({ "kinds": ["SECURITY"] }), &[depots]).await.unwrap();
    assert_eq!(report["total"], "90000.00", "a debt does not offset an asset");
}

#[tokio::test]
async fn foreign_currency_that_may_exceed_the_limit_prevents_within() {
    let mut harness = Harness::new().await;
    let million = json!([{ "currency": "USD", "total": "1000000.00" }]);
    for (yuan, dollars, result, totals) in [
        ("5", "1000000", "PARTIAL", million.clone()),
        ("20000", "1000000", "EXCEED", million),
        ("5", "100", "WITHIN", json!([{ "currency": "USD", "total": "100.00" }])),
        // At 30 yuan each, these dollars are worth 11,490 yuan.
        ("30", "383", "WITHIN", json!([{ "currency": "USD", "total": "383.00" }])),
        ("30.01", "383", "PARTIAL", json!([{ "currency": "USD", "total": "383.00" }])),
        ("5", "0", "WITHIN", json!([])),
        ("5", "-70", "WITHIN", json!([])),
    ] {
        let answer = json!({ "answers": [{ "balance": yuan }, { "currency": "USD", "balance": dollars }] });
        let report = harness.report("CMB", json!({}), &[answer]).await.unwrap();
        assert_eq!((&report["result"], &report["foreign_totals"]), (&json!(result), &totals), "{report}");
    }
    let gold = [has(json!({ "currency": "XAU", "balance": "1" }))];
    assert_eq!(harness.report("CMB", json!({}), &gold).await.unwrap()["result"], "PARTIAL", "metals have no bound");
}

#[tokio::test]
async fn rejects_answers_that_could_hide_money() {
    let mut harness = Harness::new().await;
    let with = |field: &str, value: &str, balance: &str| json!({ field: value, "answers": [{ "balance": balance }] });
    let stale = vec![with("answered_at", "2017-07-03T10:00:00", "90000"), with("answered_at", "2017-07-03T09:00:00", "1")];
    for (answers, pointer) in [
        (vec![has(json!({ "kind": "WEALTH", "name": "稳利" }))], "/answers/0/value"),
        (vec![json!({ "outcome": "NONE", "totals": { "deposit_total": "1000000.00" } })], "/totals/deposit_total"),
        (vec![with("as_of", "2017-07-31", "1")], "/as_of"),
        // A balance of Thursday for a query about Friday.
        (vec![with("as_of", "2017-06-29", "1")], "/as_of"),
        (stale, "/answered_at"),
    ] {
        assert_eq!(harness.report("CMB", json!({}), &answers).await.unwrap_err(), pointer);
    }
    let none = [json!({ "outcome": "NONE", "totals": { "deposit_total": "90000.00" } })];
    assert_eq!(harness.report("securities", json!({ "kinds": ["SECURITY"] }), &none).await.unwrap_err(), "/totals/deposit_total");
    assert_eq!(harness.report("CMB", json!({ "declared": { "DEPOSITS": "1000.00" } }), &[]).await.unwrap_err(), "/declared");
}

/// Shares bought after the reference date must not count as owned on it.
#[tokio::test]
async fn rejects_assets_acquired_after_the_reference_date() {
    let mut harness = Harness::new().await;
    for (value, since, refused) in
        [("90000", "2017-07-01", Some("/answers/1/since")), ("90000", "2017-06-30", None), ("0", "2017-07-01", None)]
    {
        let depots = json!({ "answers": [{ "value": "5" }, { "value": value, "since": since }] });
        let report = harness.report("securities", json!({ "kinds": ["SECURITY"] }), &[depots]).await;
        assert_eq!(report.err().as_deref(), refused, "{value} since {since}");
    }
}

#[tokio::test]
async fn accepts_inconsistencies_that_cannot_change_the_verdict() {
    let mut harness = Harness::new().await;
    let with = |field: &str, value: Value| json!({ field: value, "answers": [{ "balance": "5" }] });
    let product = json!([{ "kind": "WEALTH", "name": "稳利", "value": "70" }]);
    let partial = json!({ "outcome": "PARTIAL", "totals": { "deposit_total": "9" }, "answers": [{ "balance": "5" }] });
    let overdrawn =
        json!({ "totals": { "deposit_total": "9", "wealth_total": "0" }, "answers": [{ "balance": "9" }, { "balance": "-3" }] });
    for (change, answers) in [
        (json!({ "declared": { "DEPOSIT": "5", "CASH": "200", "WEALTHS": "0" } }), vec![has(json!({ "balance": "5" }))]),
        (json!({}), vec![json!({ "outcome": "NONE", "as_of": "2017-07-03" })]),
        // A balance of Friday for a query about Sunday.
        (json!({ "as_of": "2017-07-02" }), vec![with("as_of", json!("2017-06-30"))]),
        (json!({}), vec![with("answered_at", json!("2017-07-03T10:00:00")), with("answered_at", json!("2017-07-03"))]),
        (json!({}), vec![json!({ "totals": { "wealth_total": "70" }, "answers": product })]),
        (json!({}), vec![json!({ "totals": { "deposit_total": "0", "wealth_total": "70" }, "answers": product })]),
        (json!({ "kinds": ["DEPOSIT"] }), vec![with("totals", json!({ "wealth_total": "70" }))]),
        (json!({}), vec![partial]),
        (json!({}), vec![overdrawn]),
    ] {
        assert_eq!(harness.report("CMB", change, &answers).await.err(), None, "{answers:?}");
    }
}

#[tokio::test]
async fn a_report_omits_kinds_and_limits_that_were_not_requested() {
    let mut harness = Harness::new().await;
    let deposit = json!({ "balance": "500.00", "large_outflows": [{ "amount": "50000.00" }] });
    let all = [json!({ "answers": [deposit, { "currency": "USD", "balance": "5" }, { "account_type": "4", "balance": "70" }] })];
    let report = harness.report("CMB", json!({ "kinds": ["WEALTH"] }), &all).await.unwrap();
    assert_eq!(report["by_kind"], json!([{ "kind": "WEALTH", "found": "70.00", "declared": null }]));
    assert_eq!((&report["large_outflows"], &report["foreign_currencies"]), (&json!(0), &json!([])));
    let report = harness.report("CMB", json!({ "standard_month": "0", "declared": {} }), &all).await.unwrap();
    assert_eq!((&report["result"], &report["total"]), (&Value::Null, &json!("570.00")));
    let car = [has(json!({ "name": "小型轿车", "value": "900000.00" }))];
    let report = harness.report("public-security", json!({ "kinds": ["VEHICLE"], "declared": {} }), &car).await.unwrap();
    assert_eq!(report["result"], Value::Null, "no financial kind was requested");
}

/// The limit is per person, so counting one person twice or two persons once changes the verdict.
#[tokio::test]
async fn each_id_number_must_be_one_person() {
    const OLD: &str = "220171700101005";
    let mut harness = Harness::new().await;
    let person = |name: &str, id_type: &str, number: &str| json!({ "name": name, "id_type": id_type, "id_number": number });
    let head = person("王建国", "01", WIFE);
    for members in [
        json!([head, person("王建国", "01", OLD)]),
        json!([head, person("王建国", "02", WIFE)]),
        json!([head, person("王建国", "02", &format!("'{WIFE}"))]),
        json!([person("王建国", "03", "E10345678"), person("王建国", "99", "E10345678")]),
        json!([person("王大宝", "99", "X1"), person("王小宝", "99", "X1")]),
    ] {
        assert_eq!(harness.report("CMB", json!({ "members": members }), &[]).await.unwrap_err(), "/members/1/id_number");
    }
    // These would be sent to banks unchanged.
    for id_type in ["1", "居民身份证", "ID", ""] {
        let members = json!({ "members": [person("王建国", id_type, WIFE)] });
        assert_eq!(
            authorisation::check(&sample_authorisation(members.clone())).unwrap_err().place.pointer.unwrap(),
            "/members/0/id_type"
        );
        assert_eq!(harness.report("CMB", members, &[]).await.unwrap_err(), "/members/0/id_type");
    }
    let renamed = json!({ "members": [head, person("王卫东", "01", WIFE)] });
    assert_eq!(harness.report("CMB", renamed, &[json!({ "outcome": "NONE" })]).await.unwrap()["members"], 1, "a former name");
    let old = json!({ "subject": { "name": "王建国", "id_number": OLD }, "answers": [{ "balance": "5" }] });
    assert_eq!(harness.report("CMB", json!({}), &[old]).await.unwrap()["total"], "5.00", "an old account has the old number");
}

/// Banks would find nothing, and the household would appear to be `WITHIN`.
#[tokio::test]
async fn rejects_a_mistyped_id_number() {
    let mut harness = Harness::new().await;
    let members =
        |id_type: &str, number: &str| json!({ "members": [{ "name": "王建国", "id_type": id_type, "id_number": number }] });
    for number in ["220171197001010054", "220171197001010000", "22017119700101005", "2.20171E+17", "'220171197001010053", "无"] {
        let refused = authorisation::check(&sample_authorisation(members("01", number))).unwrap_err();
        assert_eq!(refused.place.pointer.unwrap(), "/members/0/id_number", "{number}");
        assert_eq!(harness.report("CMB", members("01", number), &[]).await.unwrap_err(), "/members/0/id_number", "{number}");
        assert!(authorisation::check(&sample_authorisation(members("99", number))).is_ok(), "{number}");
    }
    let is_accepted =
        |(id_type, number): (&str, &str)| authorisation::check(&sample_authorisation(members(id_type, number))).is_ok();
    assert_eq!([("02", "220171197001010054"), ("03", "无"), ("99", &"7".repeat(31))].map(is_accepted), [false; 3]);
    assert_eq!([("02", "220171197001010053"), ("02", "004512378"), ("03", "E52817364")].map(is_accepted), [true; 3]);
}

/// A bank that compares strings would otherwise find nobody.
#[tokio::test]
async fn sends_an_id_number_in_its_18_character_form() {
    for (written, expected) in
        [("220171700101005", WIFE), ("220171 19700101 ００５３", WIFE), ("22017119700101904x", "22017119700101904X")]
    {
        let fixture = fixture().await;
        let signed = json!({ "members": [{ "name": "王建国", "id_number": written, "signed": true }] });
        authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(signed)).await.unwrap().unwrap();
        let request = sample_request(json!({ "members": [{ "name": "王建国", "id_number": written }], "providers": ["CMB"] }));
        begin(&fixture.verifications, &request, "operator").await.unwrap();
        let fakes = FakeProviders::new(&[]);
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
        assert_eq!(report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap()["result"], "WITHIN");
        assert_eq!(fakes.banks["CMB"].queries.lock().unwrap()[0].data.record["subject"]["id_number"], expected);
    }
}

#[tokio::test]
async fn a_child_under_a_parents_number_is_counted_or_rejected() {
    let fixture = fixture().await;
    for (id_type, expected_queries) in [("99", Some(2)), ("01", None)] {
        let members =
            json!([{ "name": "王建国", "id_number": WIFE }, { "name": "王小明", "id_type": id_type, "id_number": WIFE }]);
        let mut signed = members.clone();
        signed[0]["signed"] = true.into();
        signed[1]["guardian"] = "王建国".into();
        authorisation::submit_synthetic(
            &fixture.verifications,
            &sample_authorisation(json!({ "no": id_type, "members": signed })),
        )
        .await
        .unwrap()
        .unwrap();
        let request =
            sample_request(json!({ "request_no": id_type, "authorisation": id_type, "members": members, "providers": ["CMB"] }));
        let outcome = begin(&fixture.verifications, &request, "operator").await.unwrap();
        assert_eq!(
            if let RequestOutcome::Open { queries, .. } = outcome { Some(queries) } else { None },
            expected_queries,
            "{id_type}"
        );
    }
}

/// The repeat at eleven retracts the answer of ten o'clock, which arrives later.
#[tokio::test]
async fn a_repeated_answer_updates_the_time_but_is_not_a_correction() {
    let mut harness = Harness::new().await;
    let at = |hour: u8, one: &str, other: &str| json!({ "answered_at": format!("2017-07-03T{hour:02}:00:00"), "answers": [{ "balance": one }, { "balance": other }] });
    let answers = [at(9, "1", "2"), at(11, "2", "1"), at(10, "90000", "2")];
    assert_eq!(harness.report("CMB", json!({}), &answers).await.unwrap_err(), "/answered_at");
    let replaced = harness.fixture.verifications.store.read("SELECT query_no FROM verification_earlier", &[]).await.unwrap();
    assert!(replaced.is_empty(), "a different order is not a different answer");
}

/// A mistyped year must not make every correction look older.
#[tokio::test]
async fn a_far_future_answer_can_be_corrected() {
    let mut harness = Harness::new().await;
    let at = |hours: i64, balance: &str| {
        let time = clock::rfc3339_of(clock::millis() + hours * 3_600_000);
        json!({ "answered_at": time, "answers": [{ "balance": balance }] })
    };
    let report = harness.report("CMB", json!({}), &[at(9_000, "90000"), at(0, "5")]).await.unwrap();
    assert_eq!(report["total"], "5.00");
    // China time written as UTC still orders the answers.
    assert_eq!(harness.report("CMB", json!({}), &[at(8, "5"), at(7, "90000")]).await.unwrap_err(), "/answered_at");
}
