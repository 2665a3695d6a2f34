//! Tests of answers in a bank's folder.

use std::sync::Arc;

use control::PauseTarget;
use model::{
    agreements::{Agreements, example, keys::AgreementKeys},
    clock,
};
use serde_json::json;

use super::{
    super::{
        Provider, Reply, authorisation,
        files::{
            BatchFileName, FILE_DIGEST, QUERIES,
            line::{self, LineFormat},
            pack::pack,
            receive::process_inbox,
            received_file::ReceivedFile,
            send::{create_request_file, send},
        },
        outstanding,
        providers::ProviderRegistry,
        report,
        request::{begin, query_no},
        worker::{housekeeping, lane, pass},
    },
    Behaviour, FakeProviders, Fixture, WIFE, away,
    fake_folder::{FakeFolder, REMOVED, SIGNED, STUCK, TOLD},
    fixture, sample_authorisation, sample_request,
};

/// Format 1 has no record of a lower-case `.rsp`. After an upgrade it must not replace a newer answer.
#[tokio::test]
async fn a_possibly_old_file_does_not_correct_an_answer() {
    let (fixture, request) = (fixture().await, sample_request(json!({})));
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &request, "operator").await.unwrap();
    pass(&fixture.verifications, &fixture.agreements, &FakeProviders::new(&[]).providers(), clock::millis()).await.unwrap();
    let number = query_no(&fixture.verifications.keys, "HD1", &request.members[0], "CITIC");
    let name = BatchFileName { bank: "CITIC".to_owned(), day: "20170703".to_owned(), seq: 1 };
    for (extension, balance, expected) in [("rsp", "1.00", (0, 1)), ("RSP", "1.00", (1, 0)), ("rsp", "2.00", (1, 0))] {
        let fields = ["D", number.as_str(), "王建国", "01", WIFE, "FOUND", "62280001", "", "", "CNY", balance, "0.00", "", ""];
        let details = [line::write(LineFormat::Csv, line::ANSWER, &fields).unwrap()];
        let folder = FakeFolder(
            format!("{}.{extension}", name.stem()),
            pack(LineFormat::Csv, &name, &details, |_| String::new()).unwrap(),
        );
        let counts = process_inbox(&fixture.verifications, "CITIC", &folder, clock::millis()).await.unwrap();
        assert_eq!((counts.answered, counts.refused), expected, "{extension} {balance}");
    }
}

/// Builds CITIC's answer file with a balance for the query of `HD1`.
pub(super) async fn balance(fixture: &Fixture, amount: &str) -> FakeFolder {
    let number = query_no(&fixture.verifications.keys, "HD1", &sample_request(json!({})).members[0], "CITIC");
    let fields = ["D", number.as_str(), "王建国", "01", WIFE, "FOUND", "62280001", "", "", "CNY", amount, "0.00", "", ""];
    reply_folder(fixture, "HD1", "RSP", &[line::write(LineFormat::Csv, line::ANSWER, &fields).unwrap()]).await
}

/// Processes the folder and returns the numbers of accepted and rejected answers.
async fn process(fixture: &Fixture, folder: &FakeFolder) -> (usize, usize) {
    let counts = process_inbox(&fixture.verifications, "CITIC", folder, clock::millis()).await.unwrap();
    (counts.answered, counts.refused)
}

/// Otherwise the first line would count as all that the person owns.
#[tokio::test]
async fn rejects_an_answer_whose_account_line_has_the_wrong_query_number() {
    let fixture = before_the_reminder().await;
    let number = query_no(&fixture.verifications.keys, "HD1", &sample_request(json!({})).members[0], "CITIC");
    let detail = |query: &str, person: &str, amount: &str| {
        let fields = ["D", query, "王建国", "01", person, "FOUND", "62280001", "", "", "CNY", amount, "0.00", "", ""];
        line::write(LineFormat::Csv, line::ANSWER, &fields).unwrap()
    };
    let member = json!({ "name": "李秀英", "id_number": "220171197202020063" });
    let signed = json!({ "name": member["name"], "id_number": member["id_number"], "signed": true });
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({ "no": "SQ2", "members": [signed] })))
        .await
        .unwrap()
        .unwrap();
    let second = sample_request(
        json!({ "request_no": "HD2", "authorisation": "SQ2", "household": "H2", "members": [member], "providers": ["CITIC"] }),
    );
    begin(&fixture.verifications, &second, "operator").await.unwrap();
    assert_eq!(states(&fixture).await.len(), 2);
    let hers = query_no(&fixture.verifications.keys, "HD2", &second.members[0], "CITIC");
    for (query, person, expected) in [
        ("", "", (0, 2)),
        ("Q-0", WIFE, (0, 2)),
        ("Q-0", "220171700101005", (0, 2)),
        (hers.as_str(), WIFE, (0, 2)),
        ("Q-0", "X2", (1, 1)),
    ] {
        let details = [detail(&number, WIFE, "1.00"), detail(query, person, "90000.00")];
        let folder = reply_folder(&fixture, "HD1", "RSP", &details).await;
        assert_eq!(process(&fixture, &folder).await, expected, "{query} {person}");
    }
}

/// An `.ERR` message is truncated to 60 bytes.
#[tokio::test]
async fn the_error_for_a_closed_request_fits_an_error_line() {
    let fixture = before_the_reminder().await;
    fixture.verifications.store.write("UPDATE verification SET state = 'CLOSED'", &[]).await.unwrap();
    let number = query_no(&fixture.verifications.keys, "HD1", &sample_request(json!({})).members[0], "CITIC");
    let fields: Vec<String> = format!("D,{number},王建国,01,{WIFE},NONE,,,,,,,,").split(',').map(str::to_owned).collect();
    let name = BatchFileName { bank: "CITIC".to_owned(), day: "20170703".to_owned(), seq: 1 };
    let received =
        ReceivedFile { verifications: &fixture.verifications, bank: "CITIC", name: &name, file: "", digest: String::new() };
    let answered = received.apply(&[fields]).await.unwrap();
    assert!(answered.refused[0].1.ends_with("closed"), "{answered:?}");
}

/// The bank's new key may be configured only after its first file has arrived.
#[tokio::test]
async fn accepts_a_file_with_a_rejected_signature_once_the_key_is_known() {
    let fixture = before_the_reminder().await;
    let (first, second) = (balance(&fixture, "1.00").await, balance(&fixture, "2.00").await);
    SIGNED.set(false);
    assert_eq!(
        [process(&fixture, &first).await, process(&fixture, &first).await, process(&fixture, &second).await],
        [(0, 1), (0, 0), (0, 1)]
    );
    SIGNED.set(true);
    assert_eq!(process(&fixture, &second).await, (1, 0));
    assert_eq!(process(&fixture, &first).await, (0, 1), "the older file does not correct the answer");
    let left = fixture.verifications.store.read("SELECT name FROM verification_file_seen WHERE fault <> ''", &[]).await.unwrap();
    assert!(left.is_empty());
}

#[tokio::test]
async fn accepts_an_ack_or_err_once_the_key_is_known() {
    let fixture = before_the_reminder().await;
    let damage_report = reply_folder(&fixture, "HD1", "ERR", &[b"E,CH-6801,half\r\n".to_vec()]).await;
    // It has the same bytes as the `.ACK` of the first upload.
    let ack = reply_folder(&fixture, "HD1", "ACK", &[]).await;
    for (folder, before, after) in [(&damage_report, "ACKED", "SENT"), (&ack, "SENT", "ACKED")] {
        for (is_signed, expected) in [(false, before), (true, after)] {
            SIGNED.set(is_signed);
            process(&fixture, folder).await;
            assert_eq!(states(&fixture).await, [expected], "{} {is_signed}", folder.0);
        }
    }
}

/// Replies to a second upload have the same bytes as the first replies, but must not be skipped as duplicates.
#[tokio::test]
async fn processes_a_banks_replies_to_a_repeated_upload() {
    let fixture = before_the_reminder().await;
    fixture.verifications.store.write("UPDATE verification_file SET remind_at = 0", &[]).await.unwrap();
    for is_stuck in [true, false] {
        STUCK.set(is_stuck);
        receive_reply(&fixture, "HD1", "ERR", &[b"E,CH-6801,half\r\n".to_vec()]).await;
        assert_eq!(sent(&fixture).await, 1, "{is_stuck}");
    }
    receive_reply(&fixture, "HD1", "ACK", &[]).await;
    assert_eq!(states(&fixture).await, ["ACKED"]);
}

/// The bank must learn that the key is no longer the problem, and the file must not be reread on every pass.
#[tokio::test]
async fn reports_an_error_hidden_by_a_signature_error_once() {
    let fixture = before_the_reminder().await;
    let folder = reply_folder(&fixture, "HD1", "RSP", &[b"D,short\r\n".to_vec()]).await;
    for is_signed in [false, true] {
        SIGNED.set(is_signed);
        assert_eq!([process(&fixture, &folder).await, process(&fixture, &folder).await], [(0, 1), (0, 0)], "{is_signed}");
    }
}

/// A bank may resend its first file to undo a correction. It must be told that this had no effect.
#[tokio::test]
async fn notifies_a_bank_that_a_resent_file_does_not_undo_a_correction() {
    let fixture = before_the_reminder().await;
    let (first, second) = (balance(&fixture, "1.00").await, balance(&fixture, "900000.00").await);
    let modified = FakeFolder(first.0.clone(), [first.1.as_slice(), b"\r\n".as_slice()].concat());
    let steps = [(&first, (1, 0)), (&first, (0, 0)), (&second, (1, 0)), (&second, (0, 0)), (&first, (0, 1)), (&modified, (1, 0))];
    for (step, (folder, expected)) in steps.into_iter().enumerate() {
        let errors_before = TOLD.get();
        assert_eq!(process(&fixture, folder).await, expected, "{step}");
        assert_eq!(TOLD.get() - errors_before, expected.1, "{step}");
    }
}

/// Reading it again must not undo a correction that arrived in the meantime.
#[tokio::test]
async fn an_interrupted_file_does_not_undo_a_later_answer() {
    let fixture = before_the_reminder().await;
    let (first, second, store) =
        (balance(&fixture, "1.00").await, balance(&fixture, "900000.00").await, &fixture.verifications.store);
    let interrupt = async |table: &str, folder| {
        let trigger = format!("CREATE TRIGGER dies BEFORE UPDATE ON {table} BEGIN SELECT RAISE(ABORT, 'dies'); END");
        store.write(&trigger, &[]).await.unwrap();
        assert!(process_inbox(&fixture.verifications, "CITIC", folder, 0).await.is_err());
        store.write("DROP TRIGGER dies", &[]).await.unwrap();
    };
    interrupt("verification_file", &first).await;
    store.write("UPDATE verification_query SET answered_at = answered_at - 1", &[]).await.unwrap();
    // This file is interrupted before its answer, the later one, is stored.
    interrupt("verification_query", &second).await;
    assert_eq!([process(&fixture, &second).await, process(&fixture, &first).await], [(1, 0), (0, 1)]);
}

/// After a restore, a file may arrive before its request is resubmitted. When resent, it is deleted only after its answer is
/// stored.
#[tokio::test]
async fn accepts_a_resent_file_that_first_arrived_before_its_request() {
    let lost = before_the_reminder().await;
    let (folder, fixture) = (balance(&lost, "1.00").await, fixture().await);
    assert_eq!(process(&fixture, &folder).await, (0, 1));
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
    assert_eq!(sent(&fixture).await, 1);
    let (store, removed) = (&fixture.verifications.store, REMOVED.get());
    store
        .write("CREATE TRIGGER held BEFORE UPDATE ON verification_query BEGIN SELECT RAISE(ABORT, 'held'); END", &[])
        .await
        .unwrap();
    assert!(process_inbox(&fixture.verifications, "CITIC", &folder, 0).await.is_err());
    assert_eq!(REMOVED.get(), removed);
    store.write("DROP TRIGGER held", &[]).await.unwrap();
    assert_eq!([process(&fixture, &folder).await, process(&fixture, &folder).await], [(1, 0), (0, 0)]);
}

/// Otherwise its answers would be rejected on every pass once their request is closed.
#[tokio::test]
async fn processes_an_undeletable_file_only_once() {
    let fixture = before_the_reminder().await;
    let (folder, store) = (balance(&fixture, "1.00").await, &fixture.verifications.store);
    STUCK.set(true);
    assert_eq!(process(&fixture, &folder).await, (1, 0));
    store.write("UPDATE verification SET state = 'CLOSED'", &[]).await.unwrap();
    for (is_stuck, sql) in [(true, "verification_refusal"), (false, "verification_file_seen WHERE fault <> ''")] {
        STUCK.set(is_stuck);
        assert_eq!(process(&fixture, &folder).await, (0, 0));
        assert!(store.read(&format!("SELECT digest FROM {sql}"), &[]).await.unwrap().is_empty(), "{sql}");
    }
}

/// It must not cause an `.ERR` and a log entry on every pass.
#[tokio::test]
async fn rejects_a_file_with_waiting_answers_only_once() {
    let fixture = fixture().await;
    let folder = FakeFolder("JLHD_CITIC_20170703_0001.RSP".to_owned(), b"half".to_vec());
    process_inbox(&fixture.verifications, "CITIC", &folder, 0).await.unwrap();
    assert_eq!(fixture.verifications.store.write("UPDATE verification_file_seen SET waiting = 'Q'", &[]).await.unwrap(), 1);
    for refused in [1, 0] {
        assert_eq!(process_inbox(&fixture.verifications, "CITIC", &folder, 0).await.unwrap().refused, refused);
    }
}

/// Sends CITIC's due queries and returns their number.
pub(super) async fn sent(fixture: &Fixture) -> usize {
    send(&fixture.verifications, &fixture.agreements, "CITIC", &FakeFolder(String::new(), Vec::new()), clock::millis())
        .await
        .unwrap()
}

/// Processes CITIC's reply to the file that contains a request's query.
pub(super) async fn receive_reply(fixture: &Fixture, request: &str, extension: &str, details: &[Vec<u8>]) {
    process_inbox(&fixture.verifications, "CITIC", &reply_folder(fixture, request, extension, details).await, clock::millis())
        .await
        .unwrap();
}

/// Builds a folder with CITIC's reply to the file that contains a request's query.
async fn reply_folder(fixture: &Fixture, request: &str, extension: &str, details: &[Vec<u8>]) -> FakeFolder {
    let rows =
        fixture.verifications.store.read("SELECT file FROM verification_query WHERE request_no = $1", &[request.into()]).await;
    let file = format!("{}.{extension}", rows.unwrap()[0].text(0));
    let bytes = pack(LineFormat::Csv, &BatchFileName::parse(QUERIES, &file).unwrap().0, details, |_| String::new()).unwrap();
    FakeFolder(file, bytes)
}

async fn states(fixture: &Fixture) -> Vec<String> {
    let rows = fixture.verifications.store.read("SELECT state FROM verification_query ORDER BY request_no", &[]).await;
    rows.unwrap().iter().map(|row| row.text(0)).collect()
}

/// Creates a fixture in which CITIC has acknowledged the query of `HD1` and the reminder is due.
async fn before_the_reminder() -> Fixture {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
    assert_eq!(sent(&fixture).await, 1);
    receive_reply(&fixture, "HD1", "ACK", &[]).await;
    fixture.verifications.store.write("UPDATE verification_file SET remind_at = 1", &[]).await.unwrap();
    fixture
}

/// A fixed-width header cannot hold the file number 10,000.
#[tokio::test]
async fn queries_wait_when_the_daily_file_numbers_are_used_up() {
    let fixture = before_the_reminder().await;
    let store = &fixture.verifications.store;
    store.write("UPDATE verification_query SET state = 'CREATED', file = '', next_at = 0", &[]).await.unwrap();
    let today = clock::today_in_digits();
    for (day, state) in [(today.as_str(), "CREATED"), ("20170703", "SENT")] {
        store.write("UPDATE verification_file SET seq = 9999, day = $1, name = 'last'", &[day.into()]).await.unwrap();
        create_request_file(&fixture.verifications, &fixture.agreements, "CITIC", LineFormat::Fixed, clock::millis())
            .await
            .unwrap();
        // The numbers restart at midnight.
        if today != clock::today_in_digits() {
            return;
        }
        assert_eq!(states(&fixture).await, [state], "{day}");
    }
}

/// Part of the code must not be parsed as the date in the file name.
#[tokio::test]
async fn a_bank_code_may_contain_an_underscore() {
    let (mut fixture, partners) = (fixture().await, tempfile::tempdir().unwrap());
    let file = example::renewed(include_str!("../../../../config/partners/bank-citic.toml"));
    std::fs::write(partners.path().join("bank-citic.toml"), file.replace("\"CITIC\"", "\"JL_RCC\"")).unwrap();
    fixture.agreements = Agreements::load(partners.path(), &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap();
    fixture.verifications.providers = ProviderRegistry::new(&fixture.agreements);
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    for number in ["HD1", "HD2"] {
        begin(&fixture.verifications, &sample_request(json!({ "request_no": number })), "operator").await.unwrap();
        create_request_file(&fixture.verifications, &fixture.agreements, "JL_RCC", LineFormat::Csv, clock::millis())
            .await
            .unwrap();
    }
    let files = fixture.verifications.store.read("SELECT name, day, seq FROM verification_file", &[]).await.unwrap();
    assert_eq!(files.len(), 2);
    for file in &files {
        assert_eq!(BatchFileName { bank: "JL_RCC".to_owned(), day: file.text(1), seq: file.int(2) }.stem(), file.text(0));
    }
}

/// A reminder must not cancel it.
#[tokio::test]
async fn an_acknowledged_query_survives_the_authorisations_expiry() {
    for is_reminded in [false, true] {
        let fixture = before_the_reminder().await;
        if is_reminded {
            assert_eq!(sent(&fixture).await, 1);
        }
        fixture.verifications.store.write("UPDATE authorisation SET valid_to = '2017-06-30'", &[]).await.unwrap();
        assert_eq!(sent(&fixture).await, 0);
        let done = housekeeping(&fixture.verifications, &fixture.agreements, clock::millis()).await.unwrap();
        assert_eq!((done.cancelled, done.reports), (0, 0), "{is_reminded}");
        assert_eq!(states(&fixture).await, ["ACKED"], "{is_reminded}");
    }
}

/// Neither the reminded query nor a new query may count as rejected.
#[tokio::test]
async fn a_rejected_reminder_does_not_reject_its_query() {
    let fixture = before_the_reminder().await;
    let other = json!({ "request_no": "HD2", "household": "H2", "as_of": "2017-07-31", "providers": ["CITIC"] });
    begin(&fixture.verifications, &sample_request(other), "operator").await.unwrap();
    assert_eq!([sent(&fixture).await, sent(&fixture).await], [1, 1]);
    let refusal = [b"E,DUP,known\r\n".to_vec()];
    receive_reply(&fixture, "HD1", "ERR", &refusal).await;
    assert_eq!(states(&fixture).await, ["ACKED", "SENT"]);
    receive_reply(&fixture, "HD2", "ERR", &refusal).await;
    assert_eq!(states(&fixture).await, ["ACKED", "REFUSED"]);
}

/// A database failure must not count one `.ERR` several times, or delete it so that it hides the next.
#[tokio::test]
async fn a_damage_report_counts_once_despite_database_failures() {
    for failing in ["UPDATE ON verification_query", "INSERT ON verification_file_seen", "DELETE ON verification_file_seen"] {
        let fixture = before_the_reminder().await;
        let (store, removed) = (&fixture.verifications.store, REMOVED.get());
        let folder = reply_folder(&fixture, "HD1", "ERR", &[format!("E,{FILE_DIGEST},half\r\n").into_bytes()]).await;
        store.write(&format!("CREATE TRIGGER held BEFORE {failing} BEGIN SELECT RAISE(ABORT, 'held'); END"), &[]).await.unwrap();
        for _ in 0..6 {
            assert!(process_inbox(&fixture.verifications, "CITIC", &folder, 0).await.is_err(), "{failing}");
        }
        assert_eq!(REMOVED.get(), removed, "{failing}");
        store.write("DROP TRIGGER held", &[]).await.unwrap();
        process_inbox(&fixture.verifications, "CITIC", &folder, 0).await.unwrap();
        let file = store.read("SELECT state, refusals FROM verification_file", &[]).await.unwrap();
        assert_eq!((file[0].str(0), file[0].int(1)), ("MADE", 1), "{failing}");
        assert_eq!(states(&fixture).await, ["SENT"], "{failing}");
    }
}

/// After a hub outage, the report must neither blame a bank that was never queried nor say `WITHIN` without any answer.
#[tokio::test]
async fn a_bank_is_not_blamed_for_a_query_that_was_never_sent() {
    for (file, code) in [("none", "CH-6718"), ("made", "CH-6718"), ("put", "")] {
        let fixture = fixture().await;
        authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
        begin(&fixture.verifications, &sample_request(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
        if file == "made" {
            create_request_file(&fixture.verifications, &fixture.agreements, "CITIC", LineFormat::Csv, clock::millis())
                .await
                .unwrap();
        } else if file == "put" {
            assert_eq!(sent(&fixture).await, 1);
        }
        // No provider, as when its URL or keys are unusable.
        lane(&fixture.verifications, &fixture.agreements, "CITIC", None, clock::millis()).await.unwrap();
        housekeeping(&fixture.verifications, &fixture.agreements, clock::millis() + 60 * clock::DAY_MS).await.unwrap();
        let issued = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
        let missing = &issued["coverage"]["missing"][0]["queries"][0];
        assert_eq!(missing, &json!({ "member": 0, "state": "EXPIRED", "code": code }), "{file}");
        assert_eq!((issued["result"].as_str(), issued["result_of_answers"].as_str()), (Some("PARTIAL"), None), "{file}");
    }
}

/// Otherwise the bank would get an empty file and be blamed for not answering.
#[tokio::test]
async fn requeues_a_query_whose_agreement_ends_before_the_upload() {
    let (mut fixture, partners) = (fixture().await, tempfile::tempdir().unwrap());
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
    create_request_file(&fixture.verifications, &fixture.agreements, "CITIC", LineFormat::Csv, clock::millis()).await.unwrap();
    let none = Agreements::load(partners.path(), &AgreementKeys::new([7; 32])).unwrap();
    let renewed = std::mem::replace(&mut fixture.agreements, none);
    assert_eq!(sent(&fixture).await, 0);
    let sql = "SELECT q.state, q.attempts, f.state FROM verification_query q CROSS JOIN verification_file f";
    let rows = fixture.verifications.store.read(sql, &[]).await.unwrap();
    assert_eq!((rows[0].str(0), rows[0].int(1), rows[0].str(2)), ("CREATED", 0, "VOID"));
    fixture.agreements = renewed;
    assert_eq!(sent(&fixture).await, 1);
}

#[tokio::test]
async fn queries_awaiting_a_call_move_to_files_with_their_bank() {
    let cases: [(Behaviour, bool); 2] = [(away, false), (|_| Reply::Acknowledged, true)];
    for (behaviour, is_reminded) in cases {
        let (fixture, fakes) = (fixture().await, FakeProviders::new(&[("CITIC", behaviour)]));
        authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
        begin(&fixture.verifications, &sample_request(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
        if is_reminded {
            let mut tx = fixture.verifications.store.begin().await.unwrap();
            outstanding::remind(&fixture.verifications, &mut tx, "HD1", &["CITIC"], clock::millis() + 3_600_000).await.unwrap();
            tx.commit().await.unwrap();
        }
        assert_eq!([sent(&fixture).await, sent(&fixture).await], [1, 0], "{is_reminded}");
        let rows = fixture.verifications.store.read("SELECT fault FROM verification_query", &[]).await.unwrap();
        assert_eq!(rows[0].str(0), "", "{is_reminded}");
    }
}

/// Its `next_at` must be cleared, or every pass would read it again.
#[tokio::test]
async fn a_query_already_in_a_file_is_not_migrated_or_reread() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
    assert_eq!(sent(&fixture).await, 1);
    let mut tx = fixture.verifications.store.begin().await.unwrap();
    outstanding::remind(&fixture.verifications, &mut tx, "HD1", &["CITIC"], clock::millis()).await.unwrap();
    tx.commit().await.unwrap();
    assert_eq!(sent(&fixture).await, 0);
    let rows = fixture.verifications.store.read("SELECT state, next_at FROM verification_query", &[]).await.unwrap();
    assert_eq!((rows[0].str(0), rows[0].int(1)), ("SENT", 0));
}

/// No personal data may be sent to a bank that an operator has paused.
#[tokio::test]
async fn queries_wait_while_their_partner_is_paused() {
    let (fixture, fakes) = (fixture().await, FakeProviders::new(&[]));
    let (store, key) = (&fixture.verifications.store, &fixture.verifications.keys.ledger);
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({})), "operator").await.unwrap();
    let folder: Arc<dyn Provider> = Arc::new(FakeFolder("other.txt".to_owned(), Vec::new()));
    let called = fakes.providers().remove("ICBC").unwrap();
    for (code, partner, provider) in [("ICBC", "bank-icbc", called), ("CITIC", "bank-citic", folder)] {
        let once = || lane(&fixture.verifications, &fixture.agreements, code, Some(Arc::clone(&provider)), clock::millis());
        control::pause(store, key, PauseTarget::Partner, partner, ("li", "")).await.unwrap();
        assert_eq!(once().await.unwrap().sent, 0, "{code}");
        control::resume(store, key, PauseTarget::Partner, partner, ("li", "")).await.unwrap();
        assert_eq!(once().await.unwrap().sent, 1, "{code}");
    }
    assert_eq!(fakes.queries_sent(), 1);
}
