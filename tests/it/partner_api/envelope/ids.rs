//! Every delivered event has an `id` of its own, and the hub's tools accept that id.

use std::collections::BTreeSet;

use dispatcher::signing::Verifier;

use super::*;
use crate::{
    deliver::receiver::{Mood, Receiver},
    support::console,
};

const ADMINISTRATOR: (&str, &str) = ("administrator", "");

fn distinct_ids(events: &[Value]) -> usize {
    events.iter().map(|event| text(event, "id")).collect::<BTreeSet<_>>().len()
}

/// The events in the files that the hub has put into a partner's folder.
fn events_in_files(folder: &Path) -> Vec<Value> {
    let files = fs::read_dir(folder.join("out")).into_iter().flatten().map(|entry| entry.unwrap().path());
    let texts: Vec<String> = files
        .filter(|file| file.extension().is_some_and(|end| end == "REQ"))
        .map(|file| fs::read_to_string(file).unwrap())
        .collect();
    texts.iter().flat_map(|text| text.lines()).filter_map(|line| serde_json::from_str(line).ok()).collect()
}

fn assert_traced(site: &Site, id: &str) {
    let steps: Vec<Value> = serde_json::from_str(&site.run(&["trace", id, "-o", "json"])).unwrap();
    assert!(steps.iter().any(|step| step["what"] == "received" && step["system"] == "payroll"), "{id}: {steps:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_that_returns_within_one_timestamp_has_a_new_id_on_every_transport() {
    let receiver = Receiver::start(Mood::Ok, Verifier::new(&[SECRET.to_owned().into()]).unwrap()).await;
    let folder = tempfile::tempdir().unwrap();
    let webhook = format!(
        "kind = \"webhook\"\nurl = \"{}\"\nallow = [\"127.0.0.0/8\"]\nsigning = \"hmac-sha256\"\nsecret = \"${{SECRET}}\"",
        receiver.url
    );
    let files = format!("kind = \"file\"\nurl = \"file://{}\"\nlinger = \"100ms\"", folder.path().display());
    let mut site = Site::new(&[
        ("fetches", &partner_file("fetches", "", MAILBOX, AMOUNT)),
        ("called", &partner_file("called", "", &webhook, AMOUNT)),
        ("files", &partner_file("files", "", &files, AMOUNT)),
    ]);
    site.start().await;
    let client = Client::register(&site.store().await, "fetches").await;
    site.submit("a", &["480.00", "500.00", "480.00"].map(|amount| payment("P1", amount)));

    let fetched = client.events(&site.origin, 3).await;
    eventually(LIMIT, "all have three events", async || {
        receiver.effects().len() == 3 && events_in_files(folder.path()).len() == 3
    })
    .await;
    let called: Vec<Value> = receiver.effects().into_iter().map(|effect| effect.body).collect();
    for events in [&fetched, &called, &events_in_files(folder.path())] {
        assert_eq!(distinct_ids(events), 3, "{events:?}");
        assert_eq!(events[2]["sequence"], "00000001499648400000");
        assert_valid(&site.origin, &events[2]).await;
    }
    assert_eq!(receiver.effects()[0].content_type, "application/cloudevents+json; charset=utf-8");

    // A resend is the same event.
    let resend = format!("/v1/deliveries/{}/resend", text(&fetched[2], "deliveryid"));
    eventually(LIMIT, "the delivery has a receipt", async || client.send(&site.origin, &resend, Some(json!({}))).await.0 == 202)
        .await;
    assert_eq!(client.events(&site.origin, 4).await[3], fetched[2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backfill_and_an_answer_have_new_ids_that_trace_console_and_disputes_accept() {
    let file = |fields: &str| partner_file("finance", "", MAILBOX, fields) + &agreement("ask", "when = \"requested\"", AMOUNT);
    let mut site = Site::new(&[("finance", &file(AMOUNT))]);
    site.start().await;
    let store = site.store().await;
    let client = Client::register(&store, "finance").await;
    site.submit("a", &[payment("P1", "480.00")]);
    client.events(&site.origin, 1).await;
    site.write("partners/finance.toml", &file("amount = \"plain\"\nstatus = \"plain\""));
    site.start().await;
    site.run(&["partner", "backfill", "finance"]);
    let mut events = client.events(&site.origin, 2).await;
    assert_eq!(events[1]["data"]["record"]["status"], "SENT");
    let question = json!({ "operator": "li", "reason": "audit", "number": "P1" });
    let (_, answer) = client.send(&site.origin, "/v1/queries/assistance-payment", Some(question)).await;
    events.push(answer["records"][0].clone());
    assert_eq!(distinct_ids(&events), 3, "{events:?}");

    let stored = text(&events[0], "id").split('.').next().unwrap();
    let listen = site.origin.trim_start_matches("http://").parse().unwrap();
    for id in events.iter().map(|event| text(event, "id")).chain([stored]) {
        assert_traced(&site, id);
        assert_eq!(console::search(&store, listen, ADMINISTRATOR, id).await, [format!("/console/records/{stored}")]);
        console::page(&store, listen, ADMINISTRATOR, &format!("/console/records/{id}")).await;
    }

    let late = &events[1];
    let named =
        |id: &str| json!({ "id": id, "source": late["source"], "dataschema": late["dataschema"], "subject": late["subject"] });
    let id = text(late, "id");
    for (claim, shown) in [
        (json!({ "event": named(id), "pointer": "/status", "problem": "x" }), id),
        (json!({ "delivery_id": late["deliveryid"], "pointer": "/amount", "problem": "x" }), id),
        (json!({ "event": named(stored), "pointer": "/payment_no", "problem": "x" }), stored),
    ] {
        let (status, dispute) = client.send(&site.origin, "/v1/disputes", Some(claim)).await;
        assert_eq!((status, dispute["event"]["id"].as_str()), (201, Some(shown)), "{dispute}");
    }
    let record = ["--system", "payroll", "--dataset", "assistance-payment", "--subject", "P1", "--event", id];
    site.run(&[&["dispute", "open", "--field", "/amount", "--problem", "x"], &record[..]].concat());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_split_lists_the_ids_that_the_partner_received() {
    let mut site = Site::new(&[("finance", &partner_file("finance", "", MAILBOX, "payee_key = \"plain\"\namount = \"plain\""))]);
    site.start().await;
    let client = Client::register(&site.store().await, "finance").await;
    site.submit("a", &[payment("P1", "1.00"), payment("P2", "1.00"), payment("P2", "2.00"), payment("P2", "1.00")]);
    let payments = client.events(&site.origin, 4).await;
    for event in &payments {
        // The router records an event after it has queued the copies.
        eventually(LIMIT, "the ledger has the event", async || {
            String::from_utf8_lossy(&site.command(&["trace", text(event, "id")]).output().unwrap().stdout).contains("received")
        })
        .await;
    }
    let person = text(&payments[0]["data"]["record"], "payee_key");
    site.run(&["identity", "split", person, "--records", "payroll/payee:P2", "--reason", "a namesake"]);

    let split = client.events(&site.origin, 5).await.remove(4);
    let listed: BTreeSet<&str> = split["data"]["record"]["events"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
    let moved: BTreeSet<&str> =
        payments.iter().filter(|event| event["data"]["record"]["payment_no"] == "P2").map(|event| text(event, "id")).collect();
    assert_eq!((listed.len(), listed), (3, moved));
    assert_valid(&site.origin, &split).await;
}
