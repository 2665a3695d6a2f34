//! The `data` of every delivered event is valid under the schema that its `dataschema` points to.

use model::{
    agreements::{agreement::Agreement, partner::Transport},
    event::Event,
};
use runtime::HubDefinitions;
use settings::{Config, keys::Keys};

use super::*;
use crate::support::partners;

#[tokio::test(flavor = "multi_thread")]
async fn every_form_a_delete_and_an_event_of_an_earlier_agreement_are_valid() {
    let forms =
        "amount = \"coarse\"\naccount_no = \"masked\"\nbatch_no = \"hashed\"\nsent_at = \"encrypted\"\nperiod = \"plain\"";
    let mut site = Site::new(&[("finance", &partner_file("finance", "envelope = \"standard\"", MAILBOX, forms))]);
    site.start().await;
    let client = Client::register(&site.store().await, "finance").await;
    site.submit("a", &[payment("P1", "480.00"), json!({ "op": "delete", "key": "P1", "record": { "payment_no": 1 } })]);
    let events = client.events(&site.origin, 2).await;
    assert_eq!(events[1]["type"], "assistance-payment.delete");
    let dataschema = text(&events[0], "dataschema");
    let partner_schema = validator(&site.origin, dataschema).await;
    for event in &events {
        assert_fits(&partner_schema, &event["data"]);
        assert_fits(&partner_schema, &event["data"]["record"]);
    }
    for wrong in [json!({ "period": "2017-07" }), json!({ "batch_no": "220171UD20170701" }), json!({ "payee_name": "王建国" })]
    {
        assert!(!partner_schema.is_valid(&json!({ "record": wrong })), "{wrong}");
    }

    // A stranger finds the dataset's own schema, and no partner's.
    let (_, shared) = fetch_schema(&site.origin, "/v1/schemas/assistance-payment/v1").await;
    assert_eq!(shared["required"][0], "payment_no");
    assert_eq!(fetch_schema(&site.origin, "/v1/schemas/finance/assistance-payment/v1").await.0, 404);
    assert_eq!(fetch_schema(&site.origin, &dataschema.replace("assistance-payment", "person")).await.0, 404);

    site.write("partners/finance.toml", &partner_file("finance", "", MAILBOX, "amount = \"plain\"\naccount_no = \"plain\""));
    site.start().await;
    site.submit("b", &[payment("P2", "480.00")]);
    for event in client.events(&site.origin, 3).await.iter().chain(&events) {
        assert_valid(&site.origin, event).await;
    }
}

/// The valid examples of a dataset as upserts and deletes of the lowest version that accepts them, changed to fit an agreement.
fn examples(plans: &HubDefinitions, agreement: &Agreement, codes: &[String]) -> Vec<Event> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas").join(&agreement.dataset).join("examples/valid");
    let mut events = Vec::new();
    for file in fs::read_dir(folder).unwrap() {
        let mut record: Value = serde_json::from_slice(&fs::read(file.unwrap().path()).unwrap()).unwrap();
        let versions = plans.registry.versions(&agreement.dataset.as_str().into());
        let schema = versions.into_iter().find(|schema| schema.validate(&record).is_empty()).unwrap();
        let own_codes = agreement.own.iter().zip(codes).map(|(field, code)| (field.clone(), json!(code)));
        for (field, value) in agreement.filter.iter().cloned().chain(own_codes).filter(|(field, _)| !field.contains('.')) {
            record[field] = value;
        }
        let upsert = Event {
            dataschema: schema.id(),
            widens: schema.major > 1,
            division: format!("{:0<12}", agreement.divisions[0]),
            ..Event::new("payroll", "e1".into(), &agreement.dataset, record)
        };
        events.extend([Event { kind: format!("{}.delete", agreement.dataset), ..upsert.clone() }, upsert]);
    }
    events
}

/// Validates what each agreement makes of each example of its dataset, and returns the number of copies.
async fn validate_examples(origin: &str, plans: &HubDefinitions, slug: &str, prefix: &str) -> usize {
    let (partner, mut validated) = (plans.agreements.partner(slug).unwrap(), 0);
    let mut validators = std::collections::BTreeMap::new();
    for event in partner.agreements.iter().flat_map(|agreement| examples(plans, agreement, &partner.codes)) {
        let Some(copy) = plans.agreements.preview(slug, &event, clock::today()).0 else { continue };
        let dataschema = format!("{prefix}/{}", copy.event.dataschema);
        if !validators.contains_key(&dataschema) {
            validators.insert(dataschema.clone(), validator(origin, &dataschema).await);
        }
        assert_fits(&validators[&dataschema], &json!(copy.event.data));
        validated += 1;
    }
    validated
}

#[tokio::test(flavor = "multi_thread")]
async fn the_events_of_all_shipped_partners_are_valid() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let public = program::expect(0, &["partner", "keygen", "--out", &path("key")]).stdout;
    let sandbox =
        ["partner", "sandbox", "bank-jlbank", "--public", public.trim(), "--listen", "127.0.0.1:0", "--data", &path("data")];
    let sandbox = Running::start(program::command(&sandbox), &dir.path().join("log"));
    eventually(LIMIT, "the sandbox is ready", async || sandbox.stdout().contains('\n')).await;
    let ready: Value = serde_json::from_str(sandbox.stdout().lines().next().unwrap()).unwrap();
    let origin = text(&ready, "url");
    let store = Store::open(&settings::sqlite::url(&dir.path().join("data/hub.db"))).await.unwrap();
    let mut config = Config::load(None, None).unwrap();
    config.paths.partners = dir.path().join("partners");
    partners::put_all(&config.paths.partners);
    // An agreement with `own` covers nothing until the operator has listed the partner's institutions.
    for file in fs::read_dir(&config.paths.partners).unwrap().map(|entry| entry.unwrap().path()) {
        let listed = fs::read_to_string(&file).unwrap().replace("\ncodes = []", "\ncodes = [\"H22017100001\"]");
        fs::write(file, listed).unwrap();
    }
    let plans = HubDefinitions::of_partners(&config, &Keys::dry_run()).unwrap();

    let mut clients = Vec::new();
    for partner in plans.agreements.partners().iter().filter(|partner| !matches!(partner.transport, Transport::Lake)) {
        let client = Client::register(&store, &partner.slug).await;
        for dataset in partner.agreements.iter().map(|agreement| &agreement.dataset).filter(|name| *name != "asset-query") {
            // A dataset that is given on request only cannot be triggered.
            client.send(origin, "/v1/sandbox/trigger", Some(json!({ "event": dataset }))).await;
        }
        clients.push((partner.slug.as_str(), client));
    }
    // These have a query, a matter and records that the router has completed.
    for (_, client) in clients.iter().filter(|(slug, _)| ["bank-jlbank", "dept-health", "mca"].contains(slug)) {
        client.events(origin, 1).await;
    }
    for (slug, client) in &clients {
        for event in client.events(origin, 0).await {
            assert_valid(origin, &event).await;
        }
        let (_, allowed) = client.send(origin, "/v1/meta/allowed", None).await;
        assert!(validate_examples(origin, &plans, slug, text(&allowed, "schemas")).await > 0, "{slug}");
    }
}
