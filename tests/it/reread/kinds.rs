//! Rereading each kind of source: files, paged APIs, SOAP services and pushes.

use std::{
    collections::BTreeMap,
    fs,
    sync::{Arc, Mutex},
};

use adapter::{
    ingest::Ingestor,
    reread::{
        job::{self, RereadRequest},
        run::{Rereader, Step},
    },
};
use axum::{
    Router,
    extract::{Query, State},
    routing::{get, post},
};
use control::ControlView;
use mapping::Row;
use serde_json::{Value, json};
use sources::{Batch, SourceContext};
use tokio_util::sync::CancellationToken;

use super::{FAULTY, FILES, FIXED, Fixture, ROWS, SourceRow, csv};
use crate::{
    sources::http::serve,
    store::{Db, on_both},
    support::sshd::Sshd,
};

on_both! {
    rereads_archived_files
    rereads_a_paged_api
    rereads_a_soap_service
    rereads_the_rejected_rows_of_a_push
    later_row_of_a_push_wins_a_tie
}

async fn rereads_archived_files(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..3])).unwrap();
    fs::write(fixture.inbox().join("b.csv"), csv(&ROWS[3..])).unwrap();
    fixture.run().await;
    fixture.fix_and_reread(true).await;
    assert!(fixture.inbox().join(".done/a.csv").exists());
}

#[tokio::test]
async fn file_that_always_fails_is_skipped_and_reported() {
    let fixture = Fixture::new(Db::new(db::Backend::Sqlite).await, FILES).await;
    let name = format!("{}.csv", "a".repeat(240));
    fs::create_dir_all(fixture.inbox()).unwrap();
    // Two rows with the same time. Only the first changes under the new script, and the second must still win.
    for (file, amount, kind) in [("1.csv", "7.00", "name"), ("2.csv", "8.00", "")] {
        fs::write(fixture.inbox().join(file), csv(&[SourceRow("P000007", "2017-07-03 09:00:00", amount, kind)])).unwrap();
        fixture.run().await;
    }
    fs::write(fixture.inbox().join(&name), csv(&ROWS[..3])).unwrap();
    fs::write(fixture.inbox().join("b.csv"), csv(&ROWS[3..])).unwrap();
    fixture.run().await;
    assert_eq!(fixture.amounts(), "1.00 2.00 0.00 8.00");
    fixture.program(FIXED);
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    // Permissions do not stop root. Use a path that reaches the folder but is too long once the file name is added.
    let inbox = fixture.context().inbox.display().to_string();
    let long = format!("{inbox}{}", "/.".repeat((3900 - inbox.len()) / 2));
    let mut again = Rereader::new(SourceContext { inbox: long.into(), ..fixture.context() });
    let (folder, shared) = (fixture.folder(), fixture.shared(&CancellationToken::new(), ControlView::default()));
    while Box::pin(again.step(&folder, &shared)).await.unwrap() == Step::More {}
    fixture.pipeline.settle().await;
    assert_eq!(fixture.amounts(), "1.00 2.00 4.00 5.00 6.00 8.00");
    let ended = job::list(&fixture.pipeline.store, None, 1).await.unwrap().remove(0);
    assert!(ended.state == "stopped" && ended.reason.starts_with("CH-3589") && ended.reason.contains(&name), "{ended:?}");
    // The doctor uses this list. Rereading other files does not clear it.
    let incomplete = job::IncompleteReread { system: ended.system, object: ended.object };
    for (file, left) in [(Some("b.csv".to_owned()), vec![incomplete]), (None, Vec::new())] {
        fixture.request_reread(RereadRequest { file, ..RereadRequest::default() }).await.unwrap();
        let mut again = Rereader::new(fixture.context());
        while Box::pin(again.step(&folder, &shared)).await.unwrap() == Step::More {}
        fixture.pipeline.settle().await;
        assert_eq!(job::incomplete(&fixture.pipeline.store).await.unwrap(), left);
    }
}

/// The files come from an SFTP server, and one has been removed from the local archive.
#[tokio::test(flavor = "multi_thread")]
async fn rereads_files_from_an_sftp_server() {
    let server = Sshd::start().await;
    let source = FILES.replacen("[[object]]", &format!("{}\n[[object]]", server.source()), 1);
    let fixture = Fixture::new(Db::new(db::Backend::Sqlite).await, &source).await;
    fs::write(server.files().join("a.csv"), csv(&ROWS[..3])).unwrap();
    fs::write(server.files().join("b.csv"), csv(&ROWS[3..])).unwrap();
    fixture.run().await;
    fs::rename(fixture.inbox().join(".done/a.csv"), fixture.pipeline.dir.path().join("a.csv")).unwrap();
    assert_eq!(fixture.dry_run().await.rows, 3, "a dry run downloads nothing");
    fs::rename(fixture.pipeline.dir.path().join("a.csv"), fixture.inbox().join(".done/a.csv")).unwrap();
    fixture.fix_and_reread(true).await;
    fs::remove_file(fixture.inbox().join(".done/a.csv")).unwrap();
    fixture.request_reread(RereadRequest { deliver: true, ..RereadRequest::default() }).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002 P000003 P000004 P000005 P000006");
}

async fn list(
    State(rows): State<Arc<Mutex<Vec<SourceRow>>>>,
    Query(query): Query<BTreeMap<String, String>>,
) -> axum::Json<Value> {
    let page: usize = query["page"].parse().unwrap();
    let row = |SourceRow(no, time, amount, kind): &SourceRow| json!({ "NO": no, "T": time, "JE": amount, "KIND": kind });
    axum::Json(rows.lock().unwrap().iter().skip((page - 1) * 4).take(4).map(row).collect())
}

async fn rereads_a_paged_api(db: Db) {
    let rows = Arc::new(Mutex::new(ROWS.to_vec()));
    let base = serve(Router::new().route("/pay", get(list)).with_state(Arc::clone(&rows))).await;
    let source = format!(
        "kind = \"http_pull\"\nbase = \"{base}\"\n[[object]]\nname = \"PAY\"\npath = \"/pay\"\nupdated = \"T\"\npage_size = 4"
    );
    let fixture = Fixture::new(db, &source).await;
    fixture.run().await;
    fixture.fix_and_reread(true).await;
    // The audit reports a change to a known object that is too old for any poll to pick up.
    rows.lock().unwrap()[5].1 = "2017-07-04 09:00:00";
    fixture.run().await;
    for (time, missing) in [("2017-07-04 08:59:00", 0), ("2017-07-03 10:00:00", 1)] {
        rows.lock().unwrap()[0] = SourceRow("P000001", time, "9.00", "");
        assert_eq!(fixture.dry_run().await.missing, missing, "{time}");
    }
}

/// Changing the path triggers a full reread, which must work without a start time.
#[tokio::test(flavor = "multi_thread")]
async fn changed_path_delivers_its_older_rows_once() {
    let rows = |rows: &[SourceRow]| get(list).with_state::<()>(Arc::new(Mutex::new(rows.to_vec())));
    let older = SourceRow("P000007", "2017-07-03 09:00:00", "7.00", "");
    let base = serve(Router::new().route("/pay", rows(&ROWS[..1])).route("/all", rows(&[older, ROWS[0].clone()]))).await;
    let source =
        format!("kind = 'http_pull'\nbase = '{base}'\n[[object]]\nname = 'PAY'\npath = '/pay'\nupdated = 'T'\npage_size = 4");
    let mut fixture = Fixture::new(Db::new(db::Backend::Sqlite).await, &source).await;
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001");
    fixture.source = source.replace("'/pay'", "'/all'");
    fixture.program(FAULTY);
    fixture.run().await;
    // The first run may end before it sees the reread that it requested.
    fixture.run().await;
    assert_eq!((fixture.delivered().as_str(), fixture.pipeline.books().await.as_str()), ("P000007", "2 received, 2 delivered"));
}

/// Rows may have moved into pages that were already read, so the reread must not end as done.
#[tokio::test(flavor = "multi_thread")]
async fn reread_of_unstable_pages_ends_as_stopped() {
    let calls = Arc::new(std::sync::atomic::AtomicUsize::new(0));
    let changing = move |Query(query): Query<BTreeMap<String, String>>| {
        let (page, call) = (query["page"].parse::<usize>().unwrap(), calls.fetch_add(1, std::sync::atomic::Ordering::SeqCst));
        let row = |SourceRow(no, time, amount, kind): &SourceRow| json!({ "NO": no, "T": time, "JE": amount, "KIND": kind, "CALL": call });
        std::future::ready(axum::Json(ROWS.iter().take(2).skip(page - 1).take(1).map(row).collect::<Value>()))
    };
    let base = serve(Router::new().route("/pay", get(changing))).await;
    let source =
        format!("kind = 'http_pull'\nbase = '{base}'\n[[object]]\nname = 'PAY'\npath = '/pay'\nupdated = 'T'\npage_size = 1");
    let fixture = Fixture::new(Db::new(db::Backend::Sqlite).await, &source).await;
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    let jobs = job::list(&fixture.pipeline.store, None, 9).await.unwrap();
    assert!(
        jobs.iter().any(|order| order.since.is_empty() && order.state == "stopped" && order.reason.starts_with("CH-3587")),
        "{jobs:?}"
    );
}

async fn answer(State(rows): State<Arc<Vec<SourceRow>>>, body: String) -> String {
    let page: usize = body.split("<page>").nth(1).and_then(|rest| rest.split('<').next()).unwrap().parse().unwrap();
    let row = |SourceRow(no, time, amount, kind): &SourceRow| {
        format!("<r><NO>{no}</NO><T>{time}</T><JE>{amount}</JE><KIND>{kind}</KIND></r>")
    };
    let rows: String = rows.iter().skip((page - 1) * 4).take(4).map(row).collect();
    format!(
        "<e:Envelope xmlns:e=\"http://schemas.xmlsoap.org/soap/envelope/\"><e:Body><listResponse><return><![CDATA[<l>{rows}</l>]]></return></listResponse></e:Body></e:Envelope>"
    )
}

async fn rereads_a_soap_service(db: Db) {
    let base = serve(Router::new().route("/ws", post(answer)).with_state(Arc::new(ROWS.to_vec()))).await;
    let source = format!(
        "kind = \"soap\"\nurl = \"{base}/ws\"\nnamespace = \"http://sample/\"\n[[object]]\nname = \"PAY\"\noperation = \"list\"\nrows = \"l/r\"\n\
         updated = \"T\"\npage_size = 4\nparameters = [{{ name = \"page\", value = \"{{page}}\" }}]"
    );
    let fixture = Fixture::new(db, &source).await;
    fixture.run().await;
    fixture.fix_and_reread(true).await;
}

const PUSHED: &str = "kind = \"http_push\"\nsecret = \"a-secret-of-the-sender\"\n[[object]]\nname = \"PAY\"";

async fn push(fixture: &Fixture, rows: &[SourceRow]) {
    let row = |(at, SourceRow(no, time, amount, kind)): (usize, &SourceRow)| Row {
        object: "PAY".into(),
        origin: format!("push/d1#{at}"),
        file: "/in/PAY".into(),
        number: 0,
        data: json!({ "NO": no, "T": time, "JE": amount, "KIND": kind }).into(),
        meta: json!({}).into(),
    };
    let batch = Batch { rows: rows.iter().enumerate().map(row).collect(), ..Batch::default() };
    let shared = fixture.shared(&CancellationToken::new(), ControlView::default());
    let mut ingestor = Ingestor::new(fixture.spec(), "push", shared).await.unwrap();
    assert!(ingestor.ingest_batch(&batch, None).await.unwrap());
}

/// Of two rows with the same time the later one wins, whichever of them was dead-lettered.
async fn later_row_of_a_push_wins_a_tie(db: Db) {
    let fixture = Fixture::new(db, PUSHED).await;
    fixture.program(&format!("{FAULTY}if .KIND == \"later\" {{ abort }}\n"));
    let kinds = [("P000001", "", "refused"), ("P000002", "refused", ""), ("P000003", "refused", "later")];
    let time = "2017-07-03 09:00:00";
    let rows: Vec<SourceRow> = kinds
        .into_iter()
        .flat_map(|(no, first, second)| [SourceRow(no, time, "1.00", first), SourceRow(no, time, "2.00", second)])
        .collect();
    push(&fixture, &rows).await;
    fixture.pipeline.settle().await;
    for (program, amounts) in [(FAULTY.replace("refused", "later"), "2.00 2.00 1.00"), (FIXED.to_owned(), "2.00 2.00 2.00")] {
        fixture.program(&program);
        fixture.request_reread(RereadRequest::default()).await.unwrap();
        fixture.run().await;
        assert_eq!(fixture.amounts(), amounts);
    }
}

async fn rereads_the_rejected_rows_of_a_push(db: Db) {
    let fixture = Fixture::new(db, PUSHED).await;
    push(&fixture, &ROWS).await;
    fixture.pipeline.settle().await;
    let seen = "INSERT INTO push_seen (system, object, delivery, digest, at) VALUES ('toy', 'PAY', 'd1', 'x', 1)";
    fixture.pipeline.store.write(seen, &[]).await.unwrap();
    fixture.fix_and_reread(false).await;
    // The hub keeps only the rejected rows. The sender may push the others again, and they are then mapped correctly.
    assert!(fixture.pipeline.store.read("SELECT 1 FROM push_seen", &[]).await.unwrap().is_empty());
    push(&fixture, &ROWS).await;
    fixture.pipeline.settle().await;
    assert_eq!(
        (fixture.delivered(), fixture.amounts()),
        ("P000003 P000004".to_owned(), "1.00 2.00 3.00 4.00 5.00 6.00".to_owned())
    );
    assert!(!fixture.pipeline.books().await.contains("gap"), "{}", fixture.pipeline.books().await);
}
