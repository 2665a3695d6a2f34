//! Files, pages, services and pushes: each kind of source is read again.

use std::{
    collections::BTreeMap,
    fs,
    sync::{Arc, Mutex},
};

use adapter::{
    again::{
        order::{self, Asked},
        run::{Again, Step},
    },
    ingest::Ingestor,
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

use super::{FAULTY, FILES, MENDED, Place, ROWS, Said, csv};
use crate::{
    sources::http::serve,
    store::{Db, on_both},
    support::sshd::Sshd,
};

on_both! {
    files_of_the_archive
    polled_pages
    a_soap_service
    what_was_pushed
    the_later_row_of_a_push_holds
}

async fn files_of_the_archive(db: Db) {
    let place = Place::new(db, FILES).await;
    fs::create_dir_all(place.inbox()).unwrap();
    fs::write(place.inbox().join("a.csv"), csv(&ROWS[..3])).unwrap();
    fs::write(place.inbox().join("b.csv"), csv(&ROWS[3..])).unwrap();
    place.run().await;
    place.mend(true).await;
    assert!(place.inbox().join(".done/a.csv").exists());
}

/// It was tried for ever, and no file behind it was read.
#[tokio::test]
async fn a_file_that_always_fails_is_passed_over_and_named() {
    let place = Place::new(Db::new(db::Backend::Sqlite).await, FILES).await;
    let name = format!("{}.csv", "a".repeat(240));
    fs::create_dir_all(place.inbox()).unwrap();
    // Of one moment. Only the first changes by the new program, and the second must overrule it once more.
    for (file, amount, kind) in [("1.csv", "7.00", "name"), ("2.csv", "8.00", "")] {
        fs::write(place.inbox().join(file), csv(&[Said("P000007", "2017-07-03 09:00:00", amount, kind)])).unwrap();
        place.run().await;
    }
    fs::write(place.inbox().join(&name), csv(&ROWS[..3])).unwrap();
    fs::write(place.inbox().join("b.csv"), csv(&ROWS[3..])).unwrap();
    place.run().await;
    assert_eq!(place.amounts(), "1.00 2.00 0.00 8.00");
    place.program(MENDED);
    place.ask(Asked::default()).await.unwrap();
    // Rights do not keep out root. This path leads to the folder, and is too long with the name of the file.
    let inbox = place.context().inbox.display().to_string();
    let long = format!("{inbox}{}", "/.".repeat((3900 - inbox.len()) / 2));
    let mut again = Again::new(SourceContext { inbox: long.into(), ..place.context() });
    let (folder, shared) = (place.folder(), place.shared(&CancellationToken::new(), ControlView::default()));
    while Box::pin(again.step(&folder, &shared)).await.unwrap() == Step::More {}
    place.road.settle().await;
    assert_eq!(place.amounts(), "1.00 2.00 4.00 5.00 6.00 8.00");
    let ended = order::list(&place.road.store, None, 1).await.unwrap().remove(0);
    assert!(ended.state == "stopped" && ended.reason.starts_with("CH-3589") && ended.reason.contains(&name), "{ended:?}");
    // The doctor asks this. A reading of other files does not make up for it.
    for (file, left) in [(Some("b.csv".to_owned()), vec![(ended.system, ended.object)]), (None, Vec::new())] {
        place.ask(Asked { file, ..Asked::default() }).await.unwrap();
        let mut again = Again::new(place.context());
        while Box::pin(again.step(&folder, &shared)).await.unwrap() == Step::More {}
        place.road.settle().await;
        assert_eq!(order::incomplete(&place.road.store).await.unwrap(), left);
    }
}

/// The same files come from a server, and somebody has tidied up the archive.
#[tokio::test(flavor = "multi_thread")]
async fn files_of_a_server() {
    let server = Sshd::start().await;
    let source = FILES.replacen("[[object]]", &format!("{}\n[[object]]", server.source()), 1);
    let place = Place::new(Db::new(db::Backend::Sqlite).await, &source).await;
    fs::write(server.files().join("a.csv"), csv(&ROWS[..3])).unwrap();
    fs::write(server.files().join("b.csv"), csv(&ROWS[3..])).unwrap();
    place.run().await;
    fs::rename(place.inbox().join(".done/a.csv"), place.road.dir.path().join("a.csv")).unwrap();
    assert_eq!(place.look().await.rows, 3, "a look fetches nothing");
    fs::rename(place.road.dir.path().join("a.csv"), place.inbox().join(".done/a.csv")).unwrap();
    place.mend(true).await;
    fs::remove_file(place.inbox().join(".done/a.csv")).unwrap();
    place.ask(Asked { deliver: true, ..Asked::default() }).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000001 P000002 P000003 P000004 P000005 P000006");
}

async fn list(State(rows): State<Arc<Mutex<Vec<Said>>>>, Query(query): Query<BTreeMap<String, String>>) -> axum::Json<Value> {
    let page: usize = query["page"].parse().unwrap();
    let row = |Said(no, time, amount, kind): &Said| json!({ "NO": no, "T": time, "JE": amount, "KIND": kind });
    axum::Json(rows.lock().unwrap().iter().skip((page - 1) * 4).take(4).map(row).collect())
}

async fn polled_pages(db: Db) {
    let rows = Arc::new(Mutex::new(ROWS.to_vec()));
    let base = serve(Router::new().route("/pay", get(list)).with_state(Arc::clone(&rows))).await;
    let source = format!(
        "kind = \"http_pull\"\nbase = \"{base}\"\n[[object]]\nname = \"PAY\"\npath = \"/pay\"\nupdated = \"T\"\npage_size = 4"
    );
    let place = Place::new(db, &source).await;
    place.run().await;
    place.mend(true).await;
    // The audit knew the object, and so told nothing of a change that no poll asks for any more.
    rows.lock().unwrap()[5].1 = "2017-07-04 09:00:00";
    place.run().await;
    for (time, missing) in [("2017-07-04 08:59:00", 0), ("2017-07-03 10:00:00", 1)] {
        rows.lock().unwrap()[0] = Said("P000001", time, "9.00", "");
        assert_eq!(place.look().await.missing, missing, "{time}");
    }
}

/// The reading that the change needs was refused for want of a moment, and nothing of the interface came any more.
#[tokio::test(flavor = "multi_thread")]
async fn another_path_brings_its_older_rows_once() {
    let rows = |rows: &[Said]| get(list).with_state::<()>(Arc::new(Mutex::new(rows.to_vec())));
    let older = Said("P000007", "2017-07-03 09:00:00", "7.00", "");
    let base = serve(Router::new().route("/pay", rows(&ROWS[..1])).route("/all", rows(&[older, ROWS[0].clone()]))).await;
    let source =
        format!("kind = 'http_pull'\nbase = '{base}'\n[[object]]\nname = 'PAY'\npath = '/pay'\nupdated = 'T'\npage_size = 4");
    let mut place = Place::new(Db::new(db::Backend::Sqlite).await, &source).await;
    place.run().await;
    assert_eq!(place.delivered(), "P000001");
    place.source = source.replace("'/pay'", "'/all'");
    place.program(FAULTY);
    place.run().await;
    // The first run may end before it hears of the reading that it has asked for.
    place.run().await;
    assert_eq!((place.delivered().as_str(), place.road.books().await.as_str()), ("P000007", "2 received, 2 delivered"));
}

/// It ended as done, although rows may have moved into pages that were read.
#[tokio::test(flavor = "multi_thread")]
async fn a_reading_of_pages_that_do_not_settle_is_not_done() {
    let calls = Arc::new(std::sync::atomic::AtomicUsize::new(0));
    let changing = move |Query(query): Query<BTreeMap<String, String>>| {
        let (page, call) = (query["page"].parse::<usize>().unwrap(), calls.fetch_add(1, std::sync::atomic::Ordering::SeqCst));
        let row = |Said(no, time, amount, kind): &Said| json!({ "NO": no, "T": time, "JE": amount, "KIND": kind, "CALL": call });
        std::future::ready(axum::Json(ROWS.iter().take(2).skip(page - 1).take(1).map(row).collect::<Value>()))
    };
    let base = serve(Router::new().route("/pay", get(changing))).await;
    let source =
        format!("kind = 'http_pull'\nbase = '{base}'\n[[object]]\nname = 'PAY'\npath = '/pay'\nupdated = 'T'\npage_size = 1");
    let place = Place::new(Db::new(db::Backend::Sqlite).await, &source).await;
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    let orders = order::list(&place.road.store, None, 9).await.unwrap();
    assert!(
        orders.iter().any(|order| order.since.is_empty() && order.state == "stopped" && order.reason.starts_with("CH-3587")),
        "{orders:?}"
    );
}

async fn answer(State(rows): State<Arc<Vec<Said>>>, body: String) -> String {
    let page: usize = body.split("<page>").nth(1).and_then(|rest| rest.split('<').next()).unwrap().parse().unwrap();
    let row =
        |Said(no, time, amount, kind): &Said| format!("<r><NO>{no}</NO><T>{time}</T><JE>{amount}</JE><KIND>{kind}</KIND></r>");
    let rows: String = rows.iter().skip((page - 1) * 4).take(4).map(row).collect();
    format!(
        "<e:Envelope xmlns:e=\"http://schemas.xmlsoap.org/soap/envelope/\"><e:Body><listResponse><return><![CDATA[<l>{rows}</l>]]></return></listResponse></e:Body></e:Envelope>"
    )
}

async fn a_soap_service(db: Db) {
    let base = serve(Router::new().route("/ws", post(answer)).with_state(Arc::new(ROWS.to_vec()))).await;
    let source = format!(
        "kind = \"soap\"\nurl = \"{base}/ws\"\nnamespace = \"http://sample/\"\n[[object]]\nname = \"PAY\"\noperation = \"list\"\nrows = \"l/r\"\n\
         updated = \"T\"\npage_size = 4\nparameters = [{{ name = \"page\", value = \"{{page}}\" }}]"
    );
    let place = Place::new(db, &source).await;
    place.run().await;
    place.mend(true).await;
}

const PUSHED: &str = "kind = \"http_push\"\nsecret = \"a-secret-of-the-sender\"\n[[object]]\nname = \"PAY\"";

async fn push(place: &Place, rows: &[Said]) {
    let row = |(at, Said(no, time, amount, kind)): (usize, &Said)| Row {
        object: "PAY".into(),
        origin: format!("push/d1#{at}"),
        file: "/in/PAY".into(),
        number: 0,
        data: json!({ "NO": no, "T": time, "JE": amount, "KIND": kind }).into(),
        meta: json!({}).into(),
    };
    let batch = Batch { rows: rows.iter().enumerate().map(row).collect(), ..Batch::default() };
    let shared = place.shared(&CancellationToken::new(), ControlView::default());
    let mut hand_over = Ingestor::new(place.spec(), "push", shared).await.unwrap();
    assert!(hand_over.ingest_batch(&batch, None).await.unwrap());
}

/// Which of two rows of one moment held was decided by whether the router or the dead letter had been quicker.
async fn the_later_row_of_a_push_holds(db: Db) {
    let place = Place::new(db, PUSHED).await;
    place.program(&format!("{FAULTY}if .KIND == \"later\" {{ abort }}\n"));
    let kinds = [("P000001", "", "refused"), ("P000002", "refused", ""), ("P000003", "refused", "later")];
    let time = "2017-07-03 09:00:00";
    let rows: Vec<Said> = kinds
        .into_iter()
        .flat_map(|(no, first, second)| [Said(no, time, "1.00", first), Said(no, time, "2.00", second)])
        .collect();
    push(&place, &rows).await;
    place.road.settle().await;
    for (program, amounts) in [(FAULTY.replace("refused", "later"), "2.00 2.00 1.00"), (MENDED.to_owned(), "2.00 2.00 2.00")] {
        place.program(&program);
        place.ask(Asked::default()).await.unwrap();
        place.run().await;
        assert_eq!(place.amounts(), amounts);
    }
}

async fn what_was_pushed(db: Db) {
    let place = Place::new(db, PUSHED).await;
    push(&place, &ROWS).await;
    place.road.settle().await;
    let seen = "INSERT INTO push_seen (system, object, delivery, digest, at) VALUES ('toy', 'PAY', 'd1', 'x', 1)";
    place.road.store.write(seen, &[]).await.unwrap();
    place.mend(false).await;
    // The hub has the refused rows only. The sender may send the others again, and what had lost a field is right then.
    assert!(place.road.store.read("SELECT 1 FROM push_seen", &[]).await.unwrap().is_empty());
    push(&place, &ROWS).await;
    place.road.settle().await;
    assert_eq!((place.delivered(), place.amounts()), ("P000003 P000004".to_owned(), "1.00 2.00 3.00 4.00 5.00 6.00".to_owned()));
    assert!(!place.road.books().await.contains("gap"), "{}", place.road.books().await);
}
