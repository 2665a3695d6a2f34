//! Tests that queries are sent only under a complete, valid and unrevoked authorisation.

use std::sync::Arc;

use model::{
    agreements::{Agreements, example, keys::AgreementKeys},
    clock,
};
use serde_json::json;
use time::macros::date;

use super::{
    super::{
        BAD_PURPOSE, EXPIRED, INCOMPLETE, NO_AGREEMENT, NO_AUTHORISATION, NOT_ANSWERED, OTHER_DIVISION, OUT_OF_SCOPE, Provider,
        REVOKED, Reply, answer, authorisation, report,
        request::{RequestOutcome, begin, public_id},
        worker::{Providers, housekeeping, pass},
    },
    FakeProviders, WIFE, fixture,
    folder::{balance, receive_reply, sent},
    none, rows, sample_authorisation, sample_request,
};

#[tokio::test]
async fn an_invalid_authorisation_sends_nothing_and_logs_one_rejection() {
    let child = json!({ "name": "王小明", "id_number": "220171201601010010", "id_type": "99", "birth_date": "2016-01-01" });
    let adult = json!({ "name": "王建国", "id_number": WIFE, "signed": true });
    let cases = [
        (None, json!({}), NO_AUTHORISATION),
        (Some(json!({ "signed_at": "2016-01-01", "valid_to": "2017-01-01" })), json!({}), EXPIRED),
        (Some(json!({ "signed_at": "2098-01-01" })), json!({}), EXPIRED),
        (Some(json!({ "scope": ["DEPOSIT"] })), json!({}), OUT_OF_SCOPE),
        (Some(json!({})), json!({ "kinds": ["HOUSE"] }), OUT_OF_SCOPE),
        (Some(json!({ "scope": ["INSURANCE"] })), json!({ "kinds": ["INSURANCE"] }), NOT_ANSWERED),
        (
            Some(json!({ "scope": ["DEPOSIT", "VEHICLE"] })),
            json!({ "kinds": ["DEPOSIT", "VEHICLE"], "providers": ["ICBC"] }),
            NOT_ANSWERED,
        ),
        (Some(json!({})), json!({ "division": "220200000000" }), OTHER_DIVISION),
        (Some(json!({})), json!({ "purpose": "LOAN-NEW" }), BAD_PURPOSE),
        (Some(json!({ "members": [{ "name": "王建国", "id_number": WIFE }] })), json!({}), INCOMPLETE),
        (Some(json!({ "members": [adult, child] })), json!({}), INCOMPLETE),
        (Some(json!({})), json!({ "members": [{ "name": "李明", "id_number": WIFE }] }), INCOMPLETE),
    ];
    for (authorisation_change, change, code) in cases {
        let fixture = fixture().await;
        if let Some(change) = authorisation_change {
            authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(change)).await.unwrap().unwrap();
        }
        let outcome = begin(&fixture.verifications, &sample_request(change), "operator").await.unwrap();
        let RequestOutcome::Refused { fault, .. } = outcome else { panic!("{code}: {outcome:?}") };
        assert_eq!(fault.code, code);
        let fakes = FakeProviders::new(&[]);
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
        assert_eq!((fakes.queries_sent(), rows(&fixture.verifications, "refused").await), (0, 1), "{code}");
    }
}

#[tokio::test]
async fn a_guardian_signs_for_a_child() {
    let fixture = fixture().await;
    let born = format!("{}-01-01", clock::today().year() - 9);
    let child = json!({ "name": "王小明", "id_number": "X1", "id_type": "99", "birth_date": born, "guardian": "王建国" });
    let members = json!({ "members": [{ "name": "王建国", "id_number": WIFE, "signed": true }, child] });
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(members)).await.unwrap().unwrap();
    std::assert_matches!(
        begin(&fixture.verifications, &sample_request(json!({})), "operator").await.unwrap(),
        RequestOutcome::Open { queries: 17, .. }
    );
}

/// A placeholder in the guardian column must not count as a signature.
#[test]
fn a_placeholder_is_not_a_guardian() {
    let check = |signed: bool, guardian: &str| {
        let member = json!({ "name": "王建国", "id_number": WIFE, "signed": signed, "guardian": guardian });
        let stored = authorisation::StoredAuthorisation {
            authorisation: sample_authorisation(json!({ "members": [member] })),
            revoked: false,
        };
        let request = sample_request(json!({ "members": [{ "name": "王建国", "id_number": WIFE }] }));
        let (kinds, today) = (&stored.authorisation.scope, date!(2020 - 03 - 04));
        let wanted = authorisation::RequestedScope { division: "220102000000", kinds, subjects: &request.members, today };
        authorisation::check_new_request(Some(&stored), &wanted).map_err(|refusal| refusal.0)
    };
    for nobody in ["", " ", "无", "（无）", "无（已成年）", "无监护人", "/", "——", "0", "NULL", "#N/A", "本人", "待确认"]
    {
        assert_eq!((check(false, nobody), check(true, nobody)), (Err(INCOMPLETE), Ok(())), "{nobody}");
    }
    // Spellings of "no" do not count as a guardian either.
    for no in ["N", "n", "Ｎ", "No", "false", "False", "F", "０", "00", "0.0", "没有监护人"] {
        assert_eq!((check(false, no), check(true, no)), (Err(INCOMPLETE), Ok(())), "{no}");
    }
    for somebody in ["Nora", "No Min", "000000000000000000 李红"] {
        assert_eq!(check(false, somebody), Ok(()), "{somebody}");
    }
    for somebody in ["李红", "（母）李红", "李红（母）", "母亲", "同上", "长春市儿童福利院"] {
        assert_eq!(check(false, somebody), Ok(()), "{somebody}");
    }
}

#[test]
fn an_authorisation_is_valid_on_its_first_and_last_day() {
    let stored = authorisation::StoredAuthorisation {
        authorisation: sample_authorisation(json!({ "valid_to": "2017-12-31" })),
        revoked: false,
    };
    let request = sample_request(json!({}));
    for (today, expected) in [
        (date!(2017 - 06 - 27), Err(EXPIRED)),
        (date!(2017 - 06 - 28), Ok(())),
        (date!(2017 - 12 - 31), Ok(())),
        (date!(2018 - 01 - 01), Err(EXPIRED)),
    ] {
        let (kinds, subjects) = (request.kinds.as_slice(), request.members.as_slice());
        let wanted = authorisation::RequestedScope { division: "220102000000", kinds, subjects, today };
        assert_eq!(authorisation::check_new_request(Some(&stored), &wanted).map_err(|refusal| refusal.0), expected, "{today}");
    }
}

/// On the 18th birthday the guardian's signature expires, and the child's own signature does not become valid.
#[test]
fn consent_for_a_child_ends_at_age_18() {
    let check = |born: &str, signed: bool, guardian: Option<&str>, today| {
        let member = json!({ "name": "王小明", "id_number": "X1", "id_type": "99", "birth_date": born, "signed": signed, "guardian": guardian });
        let stored = authorisation::StoredAuthorisation {
            authorisation: sample_authorisation(json!({ "members": [member] })),
            revoked: false,
        };
        let request = sample_request(json!({ "members": [{ "name": "王小明", "id_number": "X1", "id_type": "99" }] }));
        let kinds = &stored.authorisation.scope;
        let wanted = authorisation::RequestedScope { division: "220102000000", kinds, subjects: &request.members, today };
        authorisation::check_new_request(Some(&stored), &wanted).map_err(|refusal| refusal.0)
    };
    let (eve, birthday) = (date!(2020 - 03 - 04), date!(2020 - 03 - 05));
    assert_eq!(check("2002-03-05", false, Some("王建国"), eve), Ok(()));
    for (signed, guardian) in [(false, Some("王建国")), (true, Some("王建国")), (true, None)] {
        assert_eq!(check("2002-03-05", signed, guardian, birthday), Err(INCOMPLETE));
    }
    assert_eq!(check("1999-06-28", false, Some("王建国"), birthday), Ok(()), "an adult without legal capacity");
    // An unparsed birth date would make the child count as an adult.
    for born in ["20020305", "2002/3/5", "2002-3-5", "2002年3月5日", "2002-03-05 00:00:00"] {
        assert_eq!(check(born, true, None, eve), Err(INCOMPLETE), "{born}");
        assert_eq!(check(born, false, Some("王建国"), eve), Ok(()), "{born}");
        assert_eq!(check(born, false, Some("王建国"), birthday), Err(INCOMPLETE), "{born}");
    }
}

#[tokio::test]
async fn an_18th_birthday_affects_neither_other_members_nor_open_requests() {
    let fixture = fixture().await;
    let (parent, child) =
        (json!({ "name": "王建国", "id_number": WIFE }), json!({ "name": "王小明", "id_number": "X1", "id_type": "99" }));
    let mut members = json!([parent, child]);
    let both = |number: &str| sample_request(json!({ "request_no": number, "members": [parent, child] }));
    members[0]["signed"] = true.into();
    members[1]["guardian"] = "王建国".into();
    members[1]["birth_date"] = "2002-03-05".into();
    let signed = sample_authorisation(json!({ "signed_at": "2021-01-01", "members": members }));
    authorisation::submit_synthetic(&fixture.verifications, &signed).await.unwrap().unwrap();
    std::assert_matches!(
        begin(&fixture.verifications, &both("HD1"), "operator").await.unwrap(),
        RequestOutcome::Open { queries: 34, .. }
    );
    // Now the birthday is between the signing date and today.
    fixture.verifications.store.write("UPDATE authorisation SET signed_at = '2017-06-28'", &[]).await.unwrap();
    let fakes = FakeProviders::new(&[]);
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    assert_eq!(report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap()["result"], "WITHIN");
    std::assert_matches!(begin(&fixture.verifications, &both("HD2"), "operator").await.unwrap(),
        RequestOutcome::Refused { fault, .. } if fault.code == INCOMPLETE);
    let alone = sample_request(json!({ "request_no": "HD3" }));
    std::assert_matches!(begin(&fixture.verifications, &alone, "operator").await.unwrap(), RequestOutcome::Open { .. });
}

#[tokio::test]
async fn a_revocation_before_sending_cancels_all_queries() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({})), "operator").await.unwrap();
    assert!(authorisation::revoke(&fixture.verifications, "SQ1", "li", "by a call from 13800001111").await.unwrap());
    let stored = fixture.verifications.store.read("SELECT reason FROM authorisation", &[]).await.unwrap();
    assert_eq!(stored[0].text(0), "by a call from ***");
    let entries = fixture.verifications.store.read("SELECT body FROM ledger WHERE kind = 'revoked'", &[]).await.unwrap();
    assert_eq!(serde_json::from_str::<serde_json::Value>(entries[0].str(0)).unwrap()["by"], "li");
    assert!(!authorisation::revoke(&fixture.verifications, "SQ1", "li", "again").await.unwrap());
    let fakes = FakeProviders::new(&[]);
    assert_eq!(report::status(&fixture.verifications, "HD1").await.unwrap().unwrap()["queries"], json!({ "CANCELLED": 17 }));
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    assert_eq!((fakes.queries_sent(), rows(&fixture.verifications, "refused").await), (0, 1));
    assert_eq!(report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap()["result"], "INVALID");
    std::assert_matches!(begin(&fixture.verifications, &sample_request(json!({ "request_no": "HD2" })), "operator").await.unwrap(),
        RequestOutcome::Refused { fault, .. } if fault.code == REVOKED);
}

/// The bank can no longer see the query, so the report must not wait for its answer.
#[tokio::test]
async fn does_not_wait_for_a_query_withheld_in_a_mailbox() {
    // An acknowledged delivery has size 0. `SENT` means that the hub crashed before recording that the query is in the mailbox.
    let invalid = || Some(json!("INVALID"));
    for (size, state, cancelled, result) in
        [(0, "ACKED", 0, None), (9, "ACKED", 1, invalid()), (0, "SENT", 0, None), (9, "SENT", 1, invalid())]
    {
        let (fixture, fakes) = (fixture().await, FakeProviders::new(&[("ICBC", |_| Reply::Acknowledged)]));
        let (verifications, providers) = (&fixture.verifications, fakes.providers());
        authorisation::submit_synthetic(verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
        begin(verifications, &sample_request(json!({ "providers": ["ICBC"] })), "operator").await.unwrap();
        pass(verifications, &fixture.agreements, &providers, clock::millis()).await.unwrap();
        let query = fakes.banks["ICBC"].queries.lock().unwrap()[0].clone();
        let sql =
            format!("INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) VALUES ('bank', 1, $1, {size}, '', 0)");
        verifications.store.write(&sql, &[query.deliveryid.as_ref().unwrap().as_str().into()]).await.unwrap();
        verifications.store.write("UPDATE verification_query SET state = $1", &[state.into()]).await.unwrap();
        authorisation::revoke(verifications, "SQ1", "li", "by a call").await.unwrap();
        pass(verifications, &fixture.agreements, &providers, clock::millis()).await.unwrap();
        let first = report::newest(verifications, "HD1").await.unwrap().map(|report| report["result"].clone());
        assert_eq!((rows(verifications, "refused").await, first), (cancelled, result));
        // The bank had fetched the query before the revocation.
        let Reply::Answer(late) = none(&query.data.record) else { panic!() };
        answer::accept_answer(verifications, "ICBC", &late).await.unwrap();
        pass(verifications, &fixture.agreements, &providers, clock::millis()).await.unwrap();
        assert_eq!(report::newest(verifications, "HD1").await.unwrap().unwrap()["result"], "WITHIN");
    }
}

#[tokio::test]
async fn a_bank_is_not_blamed_for_a_query_that_its_agreement_withholds() {
    let dir = tempfile::tempdir().unwrap();
    let file = example::renewed(include_str!("../../../../config/partners/bank-icbc.toml"));
    // An acknowledged delivery has size 0.
    for (division, size, code) in [("2202", 9, json!(NO_AGREEMENT)), ("2202", 0, json!(null)), ("2201", 9, json!(null))] {
        let (fixture, fakes) = (fixture().await, FakeProviders::new(&[("ICBC", |_| Reply::Acknowledged)]));
        authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
        begin(&fixture.verifications, &sample_request(json!({ "providers": ["ICBC"] })), "operator").await.unwrap();
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
        let sql = "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) \
                   SELECT 'bank-icbc', 1, delivery_id, $1, '', 0 FROM verification_query";
        fixture.verifications.store.write(sql, &[i64::from(size).into()]).await.unwrap();
        std::fs::write(dir.path().join("bank-icbc.toml"), file.replace(r#"["22"]"#, &format!(r#"["{division}"]"#))).unwrap();
        let narrowed = Agreements::load(dir.path(), &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap();
        assert_eq!(
            housekeeping(&fixture.verifications, &narrowed, clock::millis() + 60 * clock::DAY_MS).await.unwrap().expired,
            1
        );
        let status = report::status(&fixture.verifications, "HD1").await.unwrap().unwrap();
        assert_eq!(status["providers"][0]["code"], code, "{division} {size}: {status}");
    }
}

/// Someone who guesses a number must not learn the household's division or scope by trial and error.
#[test]
fn a_request_that_names_no_member_reveals_nothing() {
    let (member, stranger) =
        (sample_request(json!({})), sample_request(json!({ "members": [{ "name": "李明", "id_number": WIFE }] })));
    for (change, revoked, code) in [
        (json!({}), true, REVOKED),
        (json!({ "valid_to": "2017-12-31" }), false, EXPIRED),
        (json!({ "scope": ["TAX"] }), false, OUT_OF_SCOPE),
        (json!({ "division": "220202003001" }), false, OTHER_DIVISION),
    ] {
        let stored = authorisation::StoredAuthorisation { authorisation: sample_authorisation(change), revoked };
        let codes = [&member, &stranger].map(|request| {
            let (kinds, subjects) = (request.kinds.as_slice(), request.members.as_slice());
            let wanted =
                authorisation::RequestedScope { division: "220102000000", kinds, subjects, today: date!(2020 - 03 - 04) };
            authorisation::check_new_request(Some(&stored), &wanted).unwrap_err().0
        });
        assert_eq!(codes, [code, INCOMPLETE]);
    }
}

#[test]
fn matches_scope_kinds_by_code_or_name() {
    for (scope, kind, is_allowed) in [("存款", "DEPOSIT", true), ("DEPOSIT", "存款", true), ("存款", "WEALTH", false)] {
        let stored = authorisation::StoredAuthorisation {
            authorisation: sample_authorisation(json!({ "scope": [scope] })),
            revoked: false,
        };
        let request = sample_request(json!({ "kinds": [kind] }));
        let (kinds, subjects) = (request.kinds.as_slice(), request.members.as_slice());
        let wanted = authorisation::RequestedScope { division: "220102000000", kinds, subjects, today: clock::today() };
        assert_eq!(authorisation::check_new_request(Some(&stored), &wanted).is_ok(), is_allowed, "{kind} under {scope}");
    }
}

/// For every combination, the signed scope limits the requested kinds, and those determine the providers.
#[tokio::test]
async fn consent_for_one_kind_does_not_allow_another() {
    const KINDS: [&str; 3] = ["DEPOSIT", "WEALTH", "VEHICLE"];
    let kinds_in =
        |set: usize| KINDS.iter().enumerate().filter(|(at, _)| set >> at & 1 == 1).map(|(_, kind)| *kind).collect::<Vec<_>>();
    for (scope, requested) in (1..8).flat_map(|scope| (1..8).map(move |requested| (scope, requested))) {
        let fixture = fixture().await;
        authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({ "scope": kinds_in(scope) })))
            .await
            .unwrap()
            .unwrap();
        let outcome =
            begin(&fixture.verifications, &sample_request(json!({ "kinds": kinds_in(requested) })), "operator").await.unwrap();
        let fakes = FakeProviders::new(&[]);
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
        let code = match outcome {
            RequestOutcome::Refused { fault, .. } => Some(fault.code),
            _ => None,
        };
        let expected = match () {
            () if requested & !scope != 0 => (Some(OUT_OF_SCOPE), 0),
            () => (None, if requested & 3 == 0 { 0 } else { 17 } + requested / 4),
        };
        assert_eq!((code, fakes.queries_sent()), expected, "{:?} requested under {:?}", kinds_in(requested), kinds_in(scope));
    }
}

#[tokio::test]
async fn an_undecryptable_request_does_not_block_others() {
    let (fixture, fakes) = (fixture().await, FakeProviders::new(&[]));
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    for (number, day) in [("HD1", "2017-06-30"), ("HD2", "2017-07-31")] {
        begin(
            &fixture.verifications,
            &sample_request(json!({ "request_no": number, "household": number, "as_of": day })),
            "operator",
        )
        .await
        .unwrap();
    }
    for (members, later, sent) in [("'x' || members", 0, 17), ("substr(members, 2)", 600_000, 34)] {
        fixture
            .verifications
            .store
            .write(&format!("UPDATE verification SET members = {members} WHERE request_no = 'HD1'"), &[])
            .await
            .unwrap();
        let done = pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis() + later).await.unwrap();
        assert_eq!((fakes.queries_sent(), done.reports), (sent, 1));
    }
}

#[tokio::test]
async fn the_ledger_records_the_submitter_of_an_authorisation_once() {
    let fixture = fixture().await;
    for (by, change, is_accepted) in
        [("li", json!({}), true), ("wang", json!({}), true), ("zhao", json!({ "scope": ["TAX"] }), false)]
    {
        assert_eq!(
            authorisation::submit(&fixture.verifications, &sample_authorisation(change), by).await.unwrap().is_ok(),
            is_accepted,
            "{by}"
        );
    }
    let entries = fixture.verifications.store.read("SELECT body FROM ledger WHERE kind = 'authorised'", &[]).await.unwrap();
    let entries: Vec<serde_json::Value> = entries.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
    let expected = json!({ "authorisation": "SQ1", "by": "li", "division": "220102003001", "signed_at": "2017-06-28",
        "valid_to": "2099-12-31", "scope": ["DEPOSIT", "WEALTH"], "members": 1 });
    assert_eq!(entries, [expected]);
}

/// A retry after an upgrade must not be rejected while the banks are being queried.
#[tokio::test]
async fn a_format_1_request_with_an_invalid_number_is_idempotent_and_revocable() {
    let fixture = fixture().await;
    let verifications = &fixture.verifications;
    authorisation::submit_synthetic(verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(verifications, &sample_request(json!({})), "operator").await.unwrap();
    let members = json!({ "members": [{ "name": "王建国", "id_number": WIFE }, { "name": "王小明", "id_number": "无" }] });
    let (mut signed, mut request) = (sample_authorisation(members.clone()), sample_request(members));
    signed.members[0].signed = true;
    signed.members[1].guardian = Some("王建国".to_owned());
    assert!(authorisation::submit_synthetic(verifications, &signed).await.unwrap().is_err());
    assert!(begin(verifications, &request, "operator").await.is_err());
    // Store them as data format 1 may have.
    let kinds = json!({ "kinds": request.kinds, "content": public_id(&[&json!(request).to_string()]) });
    verifications.store.write("UPDATE verification SET kinds = $1", &[kinds.to_string().into()]).await.unwrap();
    verifications
        .store
        .write("UPDATE authorisation SET members = $1", &[verifications.seal(&signed.members).into()])
        .await
        .unwrap();
    authorisation::submit_synthetic(verifications, &signed).await.unwrap().unwrap();
    assert_eq!(
        begin(verifications, &request, "operator").await.unwrap(),
        RequestOutcome::Duplicate { request_no: "HD1".to_owned() }
    );
    assert!(begin(verifications, &request, "another").await.is_err());
    request.request_no = Some("HD2".to_owned());
    assert!(begin(verifications, &request, "operator").await.is_err());
    let adult = sample_request(json!({ "request_no": "HD3" }));
    std::assert_matches!(begin(verifications, &adult, "operator").await.unwrap(), RequestOutcome::Open { .. });
    assert!(authorisation::revoke(verifications, "SQ1", "li", "by a call").await.unwrap());
}

#[tokio::test]
async fn rejects_one_of_two_concurrent_authorisations_with_the_same_number() {
    let fixture = fixture().await;
    let (one, other) = (sample_authorisation(json!({})), sample_authorisation(json!({ "scope": ["VEHICLE"] })));
    let (first, second) = tokio::join!(
        Box::pin(authorisation::submit_synthetic(&fixture.verifications, &one)),
        Box::pin(authorisation::submit_synthetic(&fixture.verifications, &other))
    );
    assert_ne!(first.unwrap().is_ok(), second.unwrap().is_ok());
}

/// The answer may have arrived while the hub was down, before the authorisation expired.
#[tokio::test]
async fn reads_answer_files_before_checking_authorisation_expiry() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
    assert_eq!(sent(&fixture).await, 1);
    let folder: Arc<dyn Provider> = Arc::new(balance(&fixture, "900000.00").await);
    fixture.verifications.store.write("UPDATE authorisation SET valid_to = '2017-06-30'", &[]).await.unwrap();
    let providers = Providers::from([("CITIC".to_owned(), folder)]);
    let done = pass(&fixture.verifications, &fixture.agreements, &providers, clock::millis()).await.unwrap();
    assert_eq!((done.answered, done.cancelled), (1, 0));
    assert_eq!(report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap()["result"], "EXCEED");
}

/// The result must not depend on whether the hub was running at the revocation, or on whether the deadline has passed.
#[tokio::test]
async fn after_a_revocation_only_acknowledged_queries_accept_answers() {
    for (is_acknowledged, days, result) in
        [(false, 0, "INVALID"), (true, 0, "EXCEED"), (false, 60, "PARTIAL"), (true, 60, "EXCEED")]
    {
        let fixture = fixture().await;
        authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
        begin(&fixture.verifications, &sample_request(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
        assert_eq!(sent(&fixture).await, 1);
        if is_acknowledged {
            receive_reply(&fixture, "HD1", "ACK", &[]).await;
        }
        housekeeping(&fixture.verifications, &fixture.agreements, clock::millis() + days * clock::DAY_MS).await.unwrap();
        assert!(authorisation::revoke(&fixture.verifications, "SQ1", "li", "by a call").await.unwrap());
        receive_reply(&fixture, "HD1", "ACK", &[]).await;
        let folder: Arc<dyn Provider> = Arc::new(balance(&fixture, "900000.00").await);
        let providers = Providers::from([("CITIC".to_owned(), folder)]);
        pass(&fixture.verifications, &fixture.agreements, &providers, clock::millis()).await.unwrap();
        let stored =
            fixture.verifications.store.read("SELECT query_no FROM verification_query WHERE answer <> ''", &[]).await.unwrap();
        assert_eq!(stored.len(), usize::from(is_acknowledged), "{result}");
        assert_eq!(report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap()["result"], result);
    }
}
