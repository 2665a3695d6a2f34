//! Answers that lie in the folder of a bank.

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
            receive::take,
            received_file::ReceivedFile,
            send::{create_request_file, send},
        },
        outstanding,
        providers::ProviderRegistry,
        report,
        request::{begin, query_no},
        worker::{housekeeping, lane, pass},
    },
    Behaviour, Desk, Street, WIFE, ask, away, desk,
    lone::{Lone, REMOVED, SIGNED, STUCK, TOLD},
    paper,
};

/// After an upgrade a `.rsp` that had lain unread took the place of the answer that came after it.
#[tokio::test]
async fn a_file_that_may_be_old_corrects_nothing() {
    let (desk, request) = (desk().await, ask(json!({})));
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &request, "operator").await.unwrap();
    pass(&desk.books, &desk.agreements, &Street::new(&[]).providers(), clock::millis()).await.unwrap();
    let number = query_no(&desk.books.keys, "HD1", &request.members[0], "CITIC");
    let name = BatchFileName { bank: "CITIC".to_owned(), day: "20170703".to_owned(), seq: 1 };
    for (ending, balance, expected) in [("rsp", "1.00", (0, 1)), ("RSP", "1.00", (1, 0)), ("rsp", "2.00", (1, 0))] {
        let fields = ["D", number.as_str(), "王建国", "01", WIFE, "FOUND", "62280001", "", "", "CNY", balance, "0.00", "", ""];
        let details = [line::write(LineFormat::Csv, line::ANSWER, &fields).unwrap()];
        let folder =
            Lone(format!("{}.{ending}", name.stem()), pack(LineFormat::Csv, &name, &details, |_| String::new()).unwrap());
        let counts = take(&desk.books, "CITIC", &folder, clock::millis()).await.unwrap();
        assert_eq!((counts.answered, counts.refused), expected, "{ending} {balance}");
    }
}

/// CITIC's file with a balance for the query of `HD1`.
pub(super) async fn balance(desk: &Desk, amount: &str) -> Lone {
    let number = query_no(&desk.books.keys, "HD1", &ask(json!({})).members[0], "CITIC");
    let fields = ["D", number.as_str(), "王建国", "01", WIFE, "FOUND", "62280001", "", "", "CNY", amount, "0.00", "", ""];
    word(desk, "HD1", "RSP", &[line::write(LineFormat::Csv, line::ANSWER, &fields).unwrap()]).await
}

/// How many answers of a file were taken, and how many refusals there were.
async fn taken(desk: &Desk, folder: &Lone) -> (usize, usize) {
    let counts = take(&desk.books, "CITIC", folder, clock::millis()).await.unwrap();
    (counts.answered, counts.refused)
}

/// The first line counted as all that the person has, and the household was within the limit.
#[tokio::test]
async fn an_answer_is_not_taken_without_an_account_that_has_lost_its_number() {
    let desk = before_the_reminder().await;
    let number = query_no(&desk.books.keys, "HD1", &ask(json!({})).members[0], "CITIC");
    let detail = |query: &str, person: &str, amount: &str| {
        let fields = ["D", query, "王建国", "01", person, "FOUND", "62280001", "", "", "CNY", amount, "0.00", "", ""];
        line::write(LineFormat::Csv, line::ANSWER, &fields).unwrap()
    };
    let member = json!({ "name": "李秀英", "id_number": "220171197202020063" });
    let signed = json!({ "name": member["name"], "id_number": member["id_number"], "signed": true });
    authorisation::submit_synthetic(&desk.books, &paper(json!({ "no": "SQ2", "members": [signed] }))).await.unwrap().unwrap();
    let second = ask(
        json!({ "request_no": "HD2", "authorisation": "SQ2", "household": "H2", "members": [member], "providers": ["CITIC"] }),
    );
    begin(&desk.books, &second, "operator").await.unwrap();
    assert_eq!(states(&desk).await.len(), 2);
    let hers = query_no(&desk.books.keys, "HD2", &second.members[0], "CITIC");
    for (query, person, expected) in [
        ("", "", (0, 2)),
        ("Q-0", WIFE, (0, 2)),
        ("Q-0", "220171700101005", (0, 2)),
        (hers.as_str(), WIFE, (0, 2)),
        ("Q-0", "X2", (1, 1)),
    ] {
        let details = [detail(&number, WIFE, "1.00"), detail(query, person, "90000.00")];
        let folder = word(&desk, "HD1", "RSP", &details).await;
        assert_eq!(taken(&desk, &folder).await, expected, "{query} {person}");
    }
}

/// The bank read "the query was taken back, or its request is".
#[tokio::test]
async fn why_a_closed_request_takes_no_answer_fits_a_line() {
    let desk = before_the_reminder().await;
    desk.books.store.write("UPDATE verification SET state = 'CLOSED'", &[]).await.unwrap();
    let number = query_no(&desk.books.keys, "HD1", &ask(json!({})).members[0], "CITIC");
    let fields: Vec<String> = format!("D,{number},王建国,01,{WIFE},NONE,,,,,,,,").split(',').map(str::to_owned).collect();
    let name = BatchFileName { bank: "CITIC".to_owned(), day: "20170703".to_owned(), seq: 1 };
    let seen = ReceivedFile { books: &desk.books, bank: "CITIC", name: &name, file: "", digest: String::new() };
    let answered = seen.take(&[fields]).await.unwrap();
    assert!(answered.refused[0].1.ends_with("closed"), "{answered:?}");
}

/// The bank's new key was entered after its first file had come. That file was never looked at again, however often it was sent.
#[tokio::test]
async fn a_file_that_was_refused_for_its_signature_is_taken_when_the_key_is_known() {
    let desk = before_the_reminder().await;
    let (first, second) = (balance(&desk, "1.00").await, balance(&desk, "2.00").await);
    SIGNED.set(false);
    assert_eq!([taken(&desk, &first).await, taken(&desk, &first).await, taken(&desk, &second).await], [(0, 1), (0, 0), (0, 1)]);
    SIGNED.set(true);
    assert_eq!(taken(&desk, &second).await, (1, 0));
    assert_eq!(taken(&desk, &first).await, (0, 1), "the older one corrects nothing");
    let left = desk.books.store.read("SELECT name FROM verification_file_seen WHERE fault <> ''", &[]).await.unwrap();
    assert!(left.is_empty());
}

/// They stayed unread when the key was known, and so did the same bytes sent again.
#[tokio::test]
async fn an_ack_or_err_that_was_refused_for_its_signature_counts_when_the_key_is_known() {
    let desk = before_the_reminder().await;
    let half = word(&desk, "HD1", "ERR", &[b"E,CH-6801,half\r\n".to_vec()]).await;
    // It has the bytes of the `.ACK` of the first copy.
    let whole = word(&desk, "HD1", "ACK", &[]).await;
    for (folder, before, after) in [(&half, "ACKED", "SENT"), (&whole, "SENT", "ACKED")] {
        for (is_signed, expected) in [(false, before), (true, after)] {
            SIGNED.set(is_signed);
            taken(&desk, folder).await;
            assert_eq!(states(&desk).await, [expected], "{} {is_signed}", folder.0);
        }
    }
}

/// They were passed over as repeats: the bank got no third copy, and the end of the authorisation cancelled a query that it had.
#[tokio::test]
async fn what_a_bank_says_of_a_second_copy_counts() {
    let desk = before_the_reminder().await;
    desk.books.store.write("UPDATE verification_file SET remind_at = 0", &[]).await.unwrap();
    for is_stuck in [true, false] {
        STUCK.set(is_stuck);
        say(&desk, "HD1", "ERR", &[b"E,CH-6801,half\r\n".to_vec()]).await;
        assert_eq!(sent(&desk).await, 1, "{is_stuck}");
    }
    say(&desk, "HD1", "ACK", &[]).await;
    assert_eq!(states(&desk).await, ["ACKED"]);
}

/// It was read to its bad line with every pass, and the bank went on looking for a fault of its key.
#[tokio::test]
async fn a_fault_behind_the_signature_is_told_once() {
    let desk = before_the_reminder().await;
    let folder = word(&desk, "HD1", "RSP", &[b"D,short\r\n".to_vec()]).await;
    for is_signed in [false, true] {
        SIGNED.set(is_signed);
        assert_eq!([taken(&desk, &folder).await, taken(&desk, &folder).await], [(0, 1), (0, 0)], "{is_signed}");
    }
}

/// The bank took a correction back by its first file. That was removed without a word, and the household stayed above the limit.
#[tokio::test]
async fn a_bank_hears_that_its_first_file_takes_no_correction_back() {
    let desk = before_the_reminder().await;
    let (first, second) = (balance(&desk, "1.00").await, balance(&desk, "900000.00").await);
    let anew = Lone(first.0.clone(), [first.1.as_slice(), b"\r\n".as_slice()].concat());
    let steps = [(&first, (1, 0)), (&first, (0, 0)), (&second, (1, 0)), (&second, (0, 0)), (&first, (0, 1)), (&anew, (1, 0))];
    for (step, (folder, expected)) in steps.into_iter().enumerate() {
        let told = TOLD.get();
        assert_eq!(taken(&desk, folder).await, expected, "{step}");
        assert_eq!(TOLD.get() - told, expected.1, "{step}");
    }
}

/// It was read again as a new one, and took back the correction that had come meanwhile.
#[tokio::test]
async fn a_file_whose_reading_was_broken_off_undoes_no_later_answer() {
    let desk = before_the_reminder().await;
    let (first, second, store) = (balance(&desk, "1.00").await, balance(&desk, "900000.00").await, &desk.books.store);
    let broken_off = async |table: &str, folder| {
        let dies = format!("CREATE TRIGGER dies BEFORE UPDATE ON {table} BEGIN SELECT RAISE(ABORT, 'dies'); END");
        store.write(&dies, &[]).await.unwrap();
        assert!(take(&desk.books, "CITIC", folder, 0).await.is_err());
        store.write("DROP TRIGGER dies", &[]).await.unwrap();
    };
    broken_off("verification_file", &first).await;
    store.write("UPDATE verification_query SET answered_at = answered_at - 1", &[]).await.unwrap();
    // This one had not come to its answer, which is the later.
    broken_off("verification_query", &second).await;
    assert_eq!([taken(&desk, &second).await, taken(&desk, &first).await], [(1, 0), (0, 1)]);
}

/// After a restore it came before its request was handed in again. Sent once more, it was removed unread, or before the store had
/// its answer.
#[tokio::test]
async fn a_file_that_came_before_its_request_counts_when_it_comes_again() {
    let lost = before_the_reminder().await;
    let (folder, desk) = (balance(&lost, "1.00").await, desk().await);
    assert_eq!(taken(&desk, &folder).await, (0, 1));
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
    assert_eq!(sent(&desk).await, 1);
    let (store, removed) = (&desk.books.store, REMOVED.get());
    store
        .write("CREATE TRIGGER held BEFORE UPDATE ON verification_query BEGIN SELECT RAISE(ABORT, 'held'); END", &[])
        .await
        .unwrap();
    assert!(take(&desk.books, "CITIC", &folder, 0).await.is_err());
    assert_eq!(REMOVED.get(), removed);
    store.write("DROP TRIGGER held", &[]).await.unwrap();
    assert_eq!([taken(&desk, &folder).await, taken(&desk, &folder).await], [(1, 0), (0, 0)]);
}

/// It was judged with every pass, and its answers were refused once their request was closed.
#[tokio::test]
async fn a_file_that_cannot_be_removed_is_judged_once() {
    let desk = before_the_reminder().await;
    let (folder, store) = (balance(&desk, "1.00").await, &desk.books.store);
    STUCK.set(true);
    assert_eq!(taken(&desk, &folder).await, (1, 0));
    store.write("UPDATE verification SET state = 'CLOSED'", &[]).await.unwrap();
    for (is_stuck, sql) in [(true, "verification_refusal"), (false, "verification_file_seen WHERE fault <> ''")] {
        STUCK.set(is_stuck);
        assert_eq!(taken(&desk, &folder).await, (0, 0));
        assert!(store.read(&format!("SELECT digest FROM {sql}"), &[]).await.unwrap().is_empty(), "{sql}");
    }
}

/// It got an `.ERR` and an error in the log with every pass.
#[tokio::test]
async fn a_file_in_which_answers_waited_is_refused_once() {
    let desk = desk().await;
    let folder = Lone("JLHD_CITIC_20170703_0001.RSP".to_owned(), b"half".to_vec());
    take(&desk.books, "CITIC", &folder, 0).await.unwrap();
    assert_eq!(desk.books.store.write("UPDATE verification_file_seen SET waiting = 'Q'", &[]).await.unwrap(), 1);
    for refused in [1, 0] {
        assert_eq!(take(&desk.books, "CITIC", &folder, 0).await.unwrap().refused, refused);
    }
}

/// One pass sends what is due to CITIC; how many queries left.
pub(super) async fn sent(desk: &Desk) -> usize {
    send(&desk.books, &desk.agreements, "CITIC", &Lone(String::new(), Vec::new()), clock::millis()).await.unwrap()
}

/// CITIC says something about the file in which the query of a request is.
pub(super) async fn say(desk: &Desk, request: &str, ending: &str, details: &[Vec<u8>]) {
    take(&desk.books, "CITIC", &word(desk, request, ending, details).await, clock::millis()).await.unwrap();
}

/// The folder in which it says so.
async fn word(desk: &Desk, request: &str, ending: &str, details: &[Vec<u8>]) -> Lone {
    let rows = desk.books.store.read("SELECT file FROM verification_query WHERE request_no = $1", &[request.into()]).await;
    let file = format!("{}.{ending}", rows.unwrap()[0].text(0));
    let bytes = pack(LineFormat::Csv, &BatchFileName::parse(QUERIES, &file).unwrap().0, details, |_| String::new()).unwrap();
    Lone(file, bytes)
}

async fn states(desk: &Desk) -> Vec<String> {
    let rows = desk.books.store.read("SELECT state FROM verification_query ORDER BY request_no", &[]).await;
    rows.unwrap().iter().map(|row| row.text(0)).collect()
}

/// CITIC has acknowledged the query of `HD1`, and the third workday is over.
async fn before_the_reminder() -> Desk {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
    assert_eq!(sent(&desk).await, 1);
    say(&desk, "HD1", "ACK", &[]).await;
    desk.books.store.write("UPDATE verification_file SET remind_at = 1", &[]).await.unwrap();
    desk
}

/// They went into a 10,000th file, which could never be written.
#[tokio::test]
async fn queries_wait_when_the_numbers_of_the_day_are_used_up() {
    let desk = before_the_reminder().await;
    let store = &desk.books.store;
    store.write("UPDATE verification_query SET state = 'CREATED', file = '', next_at = 0", &[]).await.unwrap();
    let today = clock::today_in_digits();
    for (day, state) in [(today.as_str(), "CREATED"), ("20170703", "SENT")] {
        store.write("UPDATE verification_file SET seq = 9999, day = $1, name = 'last'", &[day.into()]).await.unwrap();
        create_request_file(&desk.books, &desk.agreements, "CITIC", LineFormat::Fixed, clock::millis()).await.unwrap();
        // Midnight brings new numbers.
        if today != clock::today_in_digits() {
            return;
        }
        assert_eq!(states(&desk).await, [state], "{day}");
    }
}

/// A part of the code was taken for the day: the first file got a name that no answer fits, and no second could be made that day.
#[tokio::test]
async fn the_code_of_a_bank_may_have_an_underscore() {
    let (mut desk, partners) = (desk().await, tempfile::tempdir().unwrap());
    let file = example::renewed(include_str!("../../../../config/partners/bank-citic.toml"));
    std::fs::write(partners.path().join("bank-citic.toml"), file.replace("\"CITIC\"", "\"JL_RCC\"")).unwrap();
    desk.agreements = Agreements::load(partners.path(), &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap();
    desk.books.roll = ProviderRegistry::new(&desk.agreements);
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    for number in ["HD1", "HD2"] {
        begin(&desk.books, &ask(json!({ "request_no": number })), "operator").await.unwrap();
        create_request_file(&desk.books, &desk.agreements, "JL_RCC", LineFormat::Csv, clock::millis()).await.unwrap();
    }
    let files = desk.books.store.read("SELECT name, day, seq FROM verification_file", &[]).await.unwrap();
    assert_eq!(files.len(), 2);
    for file in &files {
        assert_eq!(BatchFileName { bank: "JL_RCC".to_owned(), day: file.text(1), seq: file.int(2) }.stem(), file.text(0));
    }
}

/// The reminder cancelled it, and the report said INVALID.
#[tokio::test]
async fn what_a_bank_has_acknowledged_outlasts_the_authorisation() {
    for is_reminded in [false, true] {
        let desk = before_the_reminder().await;
        if is_reminded {
            assert_eq!(sent(&desk).await, 1);
        }
        desk.books.store.write("UPDATE authorisation SET valid_to = '2017-06-30'", &[]).await.unwrap();
        assert_eq!(sent(&desk).await, 0);
        let done = housekeeping(&desk.books, &desk.agreements, clock::millis()).await.unwrap();
        assert_eq!((done.cancelled, done.reports), (0, 0), "{is_reminded}");
        assert_eq!(states(&desk).await, ["ACKED"], "{is_reminded}");
    }
}

/// The query counted as refused, and so did a new one that went in the same file.
#[tokio::test]
async fn a_bank_that_refuses_a_reminder_refuses_no_query() {
    let desk = before_the_reminder().await;
    let other = json!({ "request_no": "HD2", "household": "H2", "as_of": "2017-07-31", "providers": ["CITIC"] });
    begin(&desk.books, &ask(other), "operator").await.unwrap();
    assert_eq!([sent(&desk).await, sent(&desk).await], [1, 1]);
    let refusal = [b"E,DUP,known\r\n".to_vec()];
    say(&desk, "HD1", "ERR", &refusal).await;
    assert_eq!(states(&desk).await, ["ACKED", "SENT"]);
    say(&desk, "HD2", "ERR", &refusal).await;
    assert_eq!(states(&desk).await, ["ACKED", "REFUSED"]);
}

/// Each pass counted it anew, and after five the query was refused. Removed and not forgotten, it hid the next one.
#[tokio::test]
async fn half_a_file_counts_once_however_long_the_store_fails() {
    for failing in ["UPDATE ON verification_query", "INSERT ON verification_file_seen", "DELETE ON verification_file_seen"] {
        let desk = before_the_reminder().await;
        let (store, removed) = (&desk.books.store, REMOVED.get());
        let folder = word(&desk, "HD1", "ERR", &[format!("E,{FILE_DIGEST},half\r\n").into_bytes()]).await;
        store.write(&format!("CREATE TRIGGER held BEFORE {failing} BEGIN SELECT RAISE(ABORT, 'held'); END"), &[]).await.unwrap();
        for _ in 0..6 {
            assert!(take(&desk.books, "CITIC", &folder, 0).await.is_err(), "{failing}");
        }
        assert_eq!(REMOVED.get(), removed, "{failing}");
        store.write("DROP TRIGGER held", &[]).await.unwrap();
        take(&desk.books, "CITIC", &folder, 0).await.unwrap();
        let file = store.read("SELECT state, refusals FROM verification_file", &[]).await.unwrap();
        assert_eq!((file[0].str(0), file[0].int(1)), ("MADE", 1), "{failing}");
        assert_eq!(states(&desk).await, ["SENT"], "{failing}");
    }
}

/// After a stop of the hub the report blamed a bank that was never asked, and by no answer at all the household was `WITHIN`.
#[tokio::test]
async fn a_query_that_never_left_is_not_the_silence_of_its_bank() {
    for (file, code) in [("none", "CH-6718"), ("made", "CH-6718"), ("put", "")] {
        let desk = desk().await;
        authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
        begin(&desk.books, &ask(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
        if file == "made" {
            create_request_file(&desk.books, &desk.agreements, "CITIC", LineFormat::Csv, clock::millis()).await.unwrap();
        } else if file == "put" {
            assert_eq!(sent(&desk).await, 1);
        }
        // As while its address or keys cannot be used.
        lane(&desk.books, &desk.agreements, "CITIC", None, clock::millis()).await.unwrap();
        housekeeping(&desk.books, &desk.agreements, clock::millis() + 60 * clock::DAY_MS).await.unwrap();
        let told = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
        let why = &told["coverage"]["missing"][0]["queries"][0];
        assert_eq!(why, &json!({ "member": 0, "state": "EXPIRED", "code": code }), "{file}");
        assert_eq!((told["result"].as_str(), told["result_of_answers"].as_str()), (Some("PARTIAL"), None), "{file}");
    }
}

/// The bank got a file without a query, and the report blamed it for its silence.
#[tokio::test]
async fn a_query_whose_agreement_ends_before_its_file_is_put_waits_again() {
    let (mut desk, partners) = (desk().await, tempfile::tempdir().unwrap());
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
    create_request_file(&desk.books, &desk.agreements, "CITIC", LineFormat::Csv, clock::millis()).await.unwrap();
    let none = Agreements::load(partners.path(), &AgreementKeys::new([7; 32])).unwrap();
    let renewed = std::mem::replace(&mut desk.agreements, none);
    assert_eq!(sent(&desk).await, 0);
    let sql = "SELECT q.state, q.attempts, f.state FROM verification_query q CROSS JOIN verification_file f";
    let rows = desk.books.store.read(sql, &[]).await.unwrap();
    assert_eq!((rows[0].str(0), rows[0].int(1), rows[0].str(2)), ("CREATED", 0, "VOID"));
    desk.agreements = renewed;
    assert_eq!(sent(&desk).await, 1);
}

/// They never came into a file, reminded or not, and ran out with the code of a call that had failed.
#[tokio::test]
async fn what_waits_for_a_call_follows_its_bank_to_files() {
    let cases: [(Behaviour, bool); 2] = [(away, false), (|_| Reply::Acknowledged, true)];
    for (behaviour, is_reminded) in cases {
        let (desk, street) = (desk().await, Street::new(&[("CITIC", behaviour)]));
        authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
        begin(&desk.books, &ask(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
        pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
        if is_reminded {
            let mut tx = desk.books.store.begin().await.unwrap();
            outstanding::remind(&mut tx, "HD1", clock::millis() + 3_600_000).await.unwrap();
            tx.commit().await.unwrap();
        }
        assert_eq!([sent(&desk).await, sent(&desk).await], [1, 0], "{is_reminded}");
        let rows = desk.books.store.read("SELECT fault FROM verification_query", &[]).await.unwrap();
        assert_eq!(rows[0].str(0), "", "{is_reminded}");
    }
}

/// All that had waited for an agreement, or of which an officer had reminded too soon, were read again by every pass.
#[tokio::test]
async fn what_is_in_a_file_is_not_taken_over_and_is_looked_at_once() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({ "providers": ["CITIC"] })), "operator").await.unwrap();
    assert_eq!(sent(&desk).await, 1);
    let mut tx = desk.books.store.begin().await.unwrap();
    outstanding::remind(&mut tx, "HD1", clock::millis()).await.unwrap();
    tx.commit().await.unwrap();
    assert_eq!(sent(&desk).await, 0);
    let rows = desk.books.store.read("SELECT state, next_at FROM verification_query", &[]).await.unwrap();
    assert_eq!((rows[0].str(0), rows[0].int(1)), ("SENT", 0));
}

/// Names and numbers went on leaving for a bank that an operator had paused.
#[tokio::test]
async fn queries_wait_while_their_partner_is_paused() {
    let (desk, street) = (desk().await, Street::new(&[]));
    let (store, key) = (&desk.books.store, &desk.books.keys.ledger);
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({})), "operator").await.unwrap();
    let folder: Arc<dyn Provider> = Arc::new(Lone("other.txt".to_owned(), Vec::new()));
    let called = street.providers().remove("ICBC").unwrap();
    for (code, partner, provider) in [("ICBC", "bank-icbc", called), ("CITIC", "bank-citic", folder)] {
        let once = || lane(&desk.books, &desk.agreements, code, Some(Arc::clone(&provider)), clock::millis());
        control::pause(store, key, PauseTarget::Partner, partner, ("li", "")).await.unwrap();
        assert_eq!(once().await.unwrap().sent, 0, "{code}");
        control::resume(store, key, PauseTarget::Partner, partner, ("li", "")).await.unwrap();
        assert_eq!(once().await.unwrap().sent, 1, "{code}");
    }
    assert_eq!(street.packets(), 1);
}
