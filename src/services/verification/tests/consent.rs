//! Nothing leaves but what was signed for, by those who had to, and not revoked.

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
    Street, WIFE, ask, desk,
    folder::{balance, say, sent},
    none, paper, rows,
};

#[tokio::test]
async fn without_a_good_authorisation_no_packet_leaves_and_one_row_is_written() {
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
    for (paper_change, change, code) in cases {
        let desk = desk().await;
        if let Some(change) = paper_change {
            authorisation::submit_synthetic(&desk.books, &paper(change)).await.unwrap().unwrap();
        }
        let begun = begin(&desk.books, &ask(change), "operator").await.unwrap();
        let RequestOutcome::Refused { fault, .. } = begun else { panic!("{code}: {begun:?}") };
        assert_eq!(fault.code, code);
        let street = Street::new(&[]);
        pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
        assert_eq!((street.packets(), rows(&desk.books, "refused").await), (0, 1), "{code}");
    }
}

#[tokio::test]
async fn a_guardian_signs_for_a_child() {
    let desk = desk().await;
    let born = format!("{}-01-01", clock::today().year() - 9);
    let child = json!({ "name": "王小明", "id_number": "X1", "id_type": "99", "birth_date": born, "guardian": "王建国" });
    let members = json!({ "members": [{ "name": "王建国", "id_number": WIFE, "signed": true }, child] });
    authorisation::submit_synthetic(&desk.books, &paper(members)).await.unwrap().unwrap();
    std::assert_matches!(
        begin(&desk.books, &ask(json!({})), "operator").await.unwrap(),
        RequestOutcome::Open { queries: 17, .. }
    );
}

/// Any text counted as a guardian's signature, and banks were asked about an adult who had not signed.
#[test]
fn a_word_for_nobody_is_no_guardian() {
    let holds = |signed: bool, guardian: &str| {
        let member = json!({ "name": "王建国", "id_number": WIFE, "signed": signed, "guardian": guardian });
        let stored = authorisation::StoredAuthorisation { authorisation: paper(json!({ "members": [member] })), revoked: false };
        let request = ask(json!({ "members": [{ "name": "王建国", "id_number": WIFE }] }));
        let (kinds, today) = (&stored.authorisation.scope, date!(2020 - 03 - 04));
        let wanted = authorisation::RequestedScope { division: "220102000000", kinds, subjects: &request.members, today };
        authorisation::check_new_request(Some(&stored), &wanted).map_err(|refusal| refusal.0)
    };
    for nobody in ["", " ", "无", "（无）", "无（已成年）", "无监护人", "/", "——", "0", "NULL", "#N/A", "本人", "待确认"]
    {
        assert_eq!((holds(false, nobody), holds(true, nobody)), (Err(INCOMPLETE), Ok(())), "{nobody}");
    }
    // Each of these counted as the signature of a guardian.
    for no in ["N", "n", "Ｎ", "No", "false", "False", "F", "０", "00", "0.0", "没有监护人"] {
        assert_eq!((holds(false, no), holds(true, no)), (Err(INCOMPLETE), Ok(())), "{no}");
    }
    for somebody in ["Nora", "No Min", "000000000000000000 李红"] {
        assert_eq!(holds(false, somebody), Ok(()), "{somebody}");
    }
    for somebody in ["李红", "（母）李红", "李红（母）", "母亲", "同上", "长春市儿童福利院"] {
        assert_eq!(holds(false, somebody), Ok(()), "{somebody}");
    }
}

#[test]
fn an_authorisation_holds_on_its_first_and_on_its_last_day() {
    let stored = authorisation::StoredAuthorisation { authorisation: paper(json!({ "valid_to": "2017-12-31" })), revoked: false };
    let request = ask(json!({}));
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

/// A guardian's signature held for the adult, and a child's own began to hold on its birthday.
#[test]
fn what_was_signed_for_a_child_ends_when_it_comes_of_age() {
    let holds = |born: &str, signed: bool, guardian: Option<&str>, today| {
        let member = json!({ "name": "王小明", "id_number": "X1", "id_type": "99", "birth_date": born, "signed": signed, "guardian": guardian });
        let stored = authorisation::StoredAuthorisation { authorisation: paper(json!({ "members": [member] })), revoked: false };
        let request = ask(json!({ "members": [{ "name": "王小明", "id_number": "X1", "id_type": "99" }] }));
        let kinds = &stored.authorisation.scope;
        let wanted = authorisation::RequestedScope { division: "220102000000", kinds, subjects: &request.members, today };
        authorisation::check_new_request(Some(&stored), &wanted).map_err(|refusal| refusal.0)
    };
    let (eve, birthday) = (date!(2020 - 03 - 04), date!(2020 - 03 - 05));
    assert_eq!(holds("2002-03-05", false, Some("王建国"), eve), Ok(()));
    for (signed, guardian) in [(false, Some("王建国")), (true, Some("王建国")), (true, None)] {
        assert_eq!(holds("2002-03-05", signed, guardian, birthday), Err(INCOMPLETE));
    }
    assert_eq!(holds("1999-06-28", false, Some("王建国"), birthday), Ok(()), "an adult who cannot act");
    // A day in another form was passed over, and the child counted as an adult.
    for born in ["20020305", "2002/3/5", "2002-3-5", "2002年3月5日", "2002-03-05 00:00:00"] {
        assert_eq!(holds(born, true, None, eve), Err(INCOMPLETE), "{born}");
        assert_eq!(holds(born, false, Some("王建国"), eve), Ok(()), "{born}");
        assert_eq!(holds(born, false, Some("王建国"), birthday), Err(INCOMPLETE), "{born}");
    }
}

/// One birthday ended the signatures of the parents, and made a verification under way invalid.
#[tokio::test]
async fn a_birthday_stops_neither_the_others_nor_what_is_under_way() {
    let desk = desk().await;
    let (parent, child) =
        (json!({ "name": "王建国", "id_number": WIFE }), json!({ "name": "王小明", "id_number": "X1", "id_type": "99" }));
    let mut members = json!([parent, child]);
    let both = |number: &str| ask(json!({ "request_no": number, "members": [parent, child] }));
    members[0]["signed"] = true.into();
    members[1]["guardian"] = "王建国".into();
    members[1]["birth_date"] = "2002-03-05".into();
    let signed = paper(json!({ "signed_at": "2021-01-01", "members": members }));
    authorisation::submit_synthetic(&desk.books, &signed).await.unwrap().unwrap();
    std::assert_matches!(begin(&desk.books, &both("HD1"), "operator").await.unwrap(), RequestOutcome::Open { queries: 34, .. });
    // Now the birthday lies between the signature and today.
    desk.books.store.write("UPDATE authorisation SET signed_at = '2017-06-28'", &[]).await.unwrap();
    let street = Street::new(&[]);
    pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    assert_eq!(report::newest(&desk.books, "HD1").await.unwrap().unwrap()["result"], "WITHIN");
    std::assert_matches!(begin(&desk.books, &both("HD2"), "operator").await.unwrap(),
        RequestOutcome::Refused { fault, .. } if fault.code == INCOMPLETE);
    let alone = ask(json!({ "request_no": "HD3" }));
    std::assert_matches!(begin(&desk.books, &alone, "operator").await.unwrap(), RequestOutcome::Open { .. });
}

#[tokio::test]
async fn revoked_between_request_and_sending_nothing_leaves() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({})), "operator").await.unwrap();
    assert!(authorisation::revoke(&desk.books, "SQ1", "li", "by a call from 13800001111").await.unwrap());
    let kept = desk.books.store.read("SELECT reason FROM authorisation", &[]).await.unwrap();
    assert_eq!(kept[0].text(0), "by a call from ***");
    let noted = desk.books.store.read("SELECT body FROM ledger WHERE kind = 'revoked'", &[]).await.unwrap();
    assert_eq!(serde_json::from_str::<serde_json::Value>(noted[0].str(0)).unwrap()["by"], "li");
    assert!(!authorisation::revoke(&desk.books, "SQ1", "li", "again").await.unwrap());
    let street = Street::new(&[]);
    assert_eq!(report::status(&desk.books, "HD1").await.unwrap().unwrap()["queries"], json!({ "CANCELLED": 17 }));
    pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    assert_eq!((street.packets(), rows(&desk.books, "refused").await), (0, 1));
    assert_eq!(report::newest(&desk.books, "HD1").await.unwrap().unwrap()["result"], "INVALID");
    std::assert_matches!(begin(&desk.books, &ask(json!({ "request_no": "HD2" })), "operator").await.unwrap(),
        RequestOutcome::Refused { fault, .. } if fault.code == REVOKED);
}

/// The bank could not see the query any more, and the report waited for its answer until the deadline.
#[tokio::test]
async fn nobody_waits_for_a_query_that_a_mailbox_withholds() {
    // A delivery that the bank has acknowledged has no size. `SENT`: the hub died before it noted that the mailbox has it.
    let invalid = || Some(json!("INVALID"));
    for (size, state, cancelled, result) in
        [(0, "ACKED", 0, None), (9, "ACKED", 1, invalid()), (0, "SENT", 0, None), (9, "SENT", 1, invalid())]
    {
        let (desk, street) = (desk().await, Street::new(&[("ICBC", |_| Reply::Acknowledged)]));
        let (books, providers) = (&desk.books, street.providers());
        authorisation::submit_synthetic(books, &paper(json!({}))).await.unwrap().unwrap();
        begin(books, &ask(json!({ "providers": ["ICBC"] })), "operator").await.unwrap();
        pass(books, &desk.agreements, &providers, clock::millis()).await.unwrap();
        let query = street.banks["ICBC"].asked.lock().unwrap()[0].clone();
        let sql =
            format!("INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) VALUES ('bank', 1, $1, {size}, '', 0)");
        books.store.write(&sql, &[query.deliveryid.as_ref().unwrap().as_str().into()]).await.unwrap();
        books.store.write("UPDATE verification_query SET state = $1", &[state.into()]).await.unwrap();
        authorisation::revoke(books, "SQ1", "li", "by a call").await.unwrap();
        pass(books, &desk.agreements, &providers, clock::millis()).await.unwrap();
        let first = report::newest(books, "HD1").await.unwrap().map(|report| report["result"].clone());
        assert_eq!((rows(books, "refused").await, first), (cancelled, result));
        // It had fetched the query before.
        let Reply::Answer(late) = none(&query.data.record) else { panic!() };
        answer::accept_answer(books, "ICBC", &late).await.unwrap();
        pass(books, &desk.agreements, &providers, clock::millis()).await.unwrap();
        assert_eq!(report::newest(books, "HD1").await.unwrap().unwrap()["result"], "WITHIN");
    }
}

/// The report blamed a bank for its silence, which was not shown the query any more.
#[tokio::test]
async fn a_query_that_a_narrowed_agreement_withholds_is_not_the_silence_of_its_bank() {
    let dir = tempfile::tempdir().unwrap();
    let file = example::renewed(include_str!("../../../../config/partners/bank-icbc.toml"));
    // A delivery that the bank has acknowledged has no size.
    for (division, size, code) in [("2202", 9, json!(NO_AGREEMENT)), ("2202", 0, json!(null)), ("2201", 9, json!(null))] {
        let (desk, street) = (desk().await, Street::new(&[("ICBC", |_| Reply::Acknowledged)]));
        authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
        begin(&desk.books, &ask(json!({ "providers": ["ICBC"] })), "operator").await.unwrap();
        pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
        let sql = "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) \
                   SELECT 'bank-icbc', 1, delivery_id, $1, '', 0 FROM verification_query";
        desk.books.store.write(sql, &[i64::from(size).into()]).await.unwrap();
        std::fs::write(dir.path().join("bank-icbc.toml"), file.replace(r#"["22"]"#, &format!(r#"["{division}"]"#))).unwrap();
        let narrowed = Agreements::load(dir.path(), &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap();
        assert_eq!(housekeeping(&desk.books, &narrowed, clock::millis() + 60 * clock::DAY_MS).await.unwrap().expired, 1);
        let status = report::status(&desk.books, "HD1").await.unwrap().unwrap();
        assert_eq!(status["providers"][0]["code"], code, "{division} {size}: {status}");
    }
}

/// By trying divisions and kinds, whoever had guessed a number learnt where the household lives and what it had signed.
#[test]
fn who_names_no_member_learns_nothing_of_an_authorisation() {
    let (member, stranger) = (ask(json!({})), ask(json!({ "members": [{ "name": "李明", "id_number": WIFE }] })));
    for (change, revoked, code) in [
        (json!({}), true, REVOKED),
        (json!({ "valid_to": "2017-12-31" }), false, EXPIRED),
        (json!({ "scope": ["TAX"] }), false, OUT_OF_SCOPE),
        (json!({ "division": "220202003001" }), false, OTHER_DIVISION),
    ] {
        let stored = authorisation::StoredAuthorisation { authorisation: paper(change), revoked };
        let told = [&member, &stranger].map(|request| {
            let (kinds, subjects) = (request.kinds.as_slice(), request.members.as_slice());
            let wanted =
                authorisation::RequestedScope { division: "220102000000", kinds, subjects, today: date!(2020 - 03 - 04) };
            authorisation::check_new_request(Some(&stored), &wanted).unwrap_err().0
        });
        assert_eq!(told, [code, INCOMPLETE]);
    }
}

/// `存款` was stored as a scope, and then was not `DEPOSIT`.
#[test]
fn a_kind_is_the_same_by_code_and_by_name() {
    for (scope, kind, holds) in [("存款", "DEPOSIT", true), ("DEPOSIT", "存款", true), ("存款", "WEALTH", false)] {
        let stored = authorisation::StoredAuthorisation { authorisation: paper(json!({ "scope": [scope] })), revoked: false };
        let request = ask(json!({ "kinds": [kind] }));
        let (kinds, subjects) = (request.kinds.as_slice(), request.members.as_slice());
        let wanted = authorisation::RequestedScope { division: "220102000000", kinds, subjects, today: clock::today() };
        assert_eq!(authorisation::check_new_request(Some(&stored), &wanted).is_ok(), holds, "{kind} under {scope}");
    }
}

/// What was signed for bounds what is asked, and what is asked decides who is: for every combination of both.
#[tokio::test]
async fn a_consent_for_one_kind_opens_no_other() {
    const KINDS: [&str; 3] = ["DEPOSIT", "WEALTH", "VEHICLE"];
    let some =
        |set: usize| KINDS.iter().enumerate().filter(|(at, _)| set >> at & 1 == 1).map(|(_, kind)| *kind).collect::<Vec<_>>();
    for (scope, asked) in (1..8).flat_map(|scope| (1..8).map(move |asked| (scope, asked))) {
        let desk = desk().await;
        authorisation::submit_synthetic(&desk.books, &paper(json!({ "scope": some(scope) }))).await.unwrap().unwrap();
        let begun = begin(&desk.books, &ask(json!({ "kinds": some(asked) })), "operator").await.unwrap();
        let street = Street::new(&[]);
        pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
        let code = match begun {
            RequestOutcome::Refused { fault, .. } => Some(fault.code),
            _ => None,
        };
        let expected = match () {
            () if asked & !scope != 0 => (Some(OUT_OF_SCOPE), 0),
            () => (None, if asked & 3 == 0 { 0 } else { 17 } + asked / 4),
        };
        assert_eq!((code, street.packets()), expected, "{:?} asked under {:?}", some(asked), some(scope));
    }
}

#[tokio::test]
async fn a_request_that_cannot_be_opened_waits_alone() {
    let (desk, street) = (desk().await, Street::new(&[]));
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    for (number, day) in [("HD1", "2017-06-30"), ("HD2", "2017-07-31")] {
        begin(&desk.books, &ask(json!({ "request_no": number, "household": number, "as_of": day })), "operator").await.unwrap();
    }
    for (members, later, packets) in [("'x' || members", 0, 17), ("substr(members, 2)", 600_000, 34)] {
        desk.books
            .store
            .write(&format!("UPDATE verification SET members = {members} WHERE request_no = 'HD1'"), &[])
            .await
            .unwrap();
        let done = pass(&desk.books, &desk.agreements, &street.providers(), clock::millis() + later).await.unwrap();
        assert_eq!((street.packets(), done.reports), (packets, 1));
    }
}

#[tokio::test]
async fn the_ledger_says_once_who_handed_an_authorisation_in() {
    let desk = desk().await;
    for (by, change, is_taken) in
        [("li", json!({}), true), ("wang", json!({}), true), ("zhao", json!({ "scope": ["TAX"] }), false)]
    {
        assert_eq!(authorisation::submit(&desk.books, &paper(change), by).await.unwrap().is_ok(), is_taken, "{by}");
    }
    let noted = desk.books.store.read("SELECT body FROM ledger WHERE kind = 'authorised'", &[]).await.unwrap();
    let noted: Vec<serde_json::Value> = noted.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
    let expected = json!({ "authorisation": "SQ1", "by": "li", "division": "220102003001", "signed_at": "2017-06-28",
        "valid_to": "2099-12-31", "scope": ["DEPOSIT", "WEALTH"], "members": 1 });
    assert_eq!(noted, [expected]);
}

/// Whoever repeated a call after an upgrade was refused, though the banks were being asked.
#[tokio::test]
async fn what_was_taken_with_a_wrong_number_is_known_again_and_can_be_revoked() {
    let desk = desk().await;
    let books = &desk.books;
    authorisation::submit_synthetic(books, &paper(json!({}))).await.unwrap().unwrap();
    begin(books, &ask(json!({})), "operator").await.unwrap();
    let members = json!({ "members": [{ "name": "王建国", "id_number": WIFE }, { "name": "王小明", "id_number": "无" }] });
    let (mut signed, mut request) = (paper(members.clone()), ask(members));
    signed.members[0].signed = true;
    signed.members[1].guardian = Some("王建国".to_owned());
    assert!(authorisation::submit_synthetic(books, &signed).await.unwrap().is_err());
    assert!(begin(books, &request, "operator").await.is_err());
    // As data format 1 may have them.
    let kinds = json!({ "kinds": request.kinds, "content": public_id(&[&json!(request).to_string()]) });
    books.store.write("UPDATE verification SET kinds = $1", &[kinds.to_string().into()]).await.unwrap();
    books.store.write("UPDATE authorisation SET members = $1", &[books.seal(&signed.members).into()]).await.unwrap();
    authorisation::submit_synthetic(books, &signed).await.unwrap().unwrap();
    assert_eq!(begin(books, &request, "operator").await.unwrap(), RequestOutcome::Known { request_no: "HD1".to_owned() });
    assert!(begin(books, &request, "another").await.is_err());
    request.request_no = Some("HD2".to_owned());
    assert!(begin(books, &request, "operator").await.is_err());
    let adult = ask(json!({ "request_no": "HD3" }));
    std::assert_matches!(begin(books, &adult, "operator").await.unwrap(), RequestOutcome::Open { .. });
    assert!(authorisation::revoke(books, "SQ1", "li", "by a call").await.unwrap());
}

/// Both were told that theirs was stored, and one was lost.
#[tokio::test]
async fn of_two_authorisations_of_one_number_at_once_one_is_refused() {
    let desk = desk().await;
    let (one, other) = (paper(json!({})), paper(json!({ "scope": ["VEHICLE"] })));
    let (first, second) = tokio::join!(
        Box::pin(authorisation::submit_synthetic(&desk.books, &one)),
        Box::pin(authorisation::submit_synthetic(&desk.books, &other))
    );
    assert_ne!(first.unwrap().is_ok(), second.unwrap().is_ok());
}

/// The authorisation ran out while no hub ran: the answer in the folder was refused, and the report said INVALID.
#[tokio::test]
async fn an_answer_in_the_folder_is_taken_before_its_authorisation_is_judged() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
    assert_eq!(sent(&desk).await, 1);
    let folder: Arc<dyn Provider> = Arc::new(balance(&desk, "900000.00").await);
    desk.books.store.write("UPDATE authorisation SET valid_to = '2017-06-30'", &[]).await.unwrap();
    let providers = Providers::from([("CITIC".to_owned(), folder)]);
    let done = pass(&desk.books, &desk.agreements, &providers, clock::millis()).await.unwrap();
    assert_eq!((done.answered, done.cancelled), (1, 0));
    assert_eq!(report::newest(&desk.books, "HD1").await.unwrap().unwrap()["result"], "EXCEED");
}

/// A hub that ran refused the balance. One that was off at the revocation found it in the folder, and kept it.
/// Both kept it once the deadline had passed.
#[tokio::test]
async fn after_a_revocation_only_what_was_acknowledged_before_takes_an_answer() {
    for (is_acknowledged, days, result) in
        [(false, 0, "INVALID"), (true, 0, "EXCEED"), (false, 60, "PARTIAL"), (true, 60, "EXCEED")]
    {
        let desk = desk().await;
        authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
        begin(&desk.books, &ask(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
        assert_eq!(sent(&desk).await, 1);
        if is_acknowledged {
            say(&desk, "HD1", "ACK", &[]).await;
        }
        housekeeping(&desk.books, &desk.agreements, clock::millis() + days * clock::DAY_MS).await.unwrap();
        assert!(authorisation::revoke(&desk.books, "SQ1", "li", "by a call").await.unwrap());
        say(&desk, "HD1", "ACK", &[]).await;
        let folder: Arc<dyn Provider> = Arc::new(balance(&desk, "900000.00").await);
        let providers = Providers::from([("CITIC".to_owned(), folder)]);
        pass(&desk.books, &desk.agreements, &providers, clock::millis()).await.unwrap();
        let kept = desk.books.store.read("SELECT query_no FROM verification_query WHERE answer <> ''", &[]).await.unwrap();
        assert_eq!(kept.len(), usize::from(is_acknowledged), "{result}");
        assert_eq!(report::newest(&desk.books, "HD1").await.unwrap().unwrap()["result"], result);
    }
}
