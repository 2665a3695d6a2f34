//! Disputes on a running hub. Partners use the API, officers use the CLI, and the tests check the ledger afterwards.

mod console;
mod offices;

use std::{path::Path, sync::Arc, time::Duration};

use db::Store;
use disputes::{list, worker};
use ledger::{archive::close::close, verify};
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    clock,
    event::Event,
};
use runtime::Hub;
use serde_json::{Value, json};
use settings::{Config, keys::Keys};
use tempfile::TempDir;

use crate::support::{
    api_hub::ApiHub,
    events, eventually,
    hub::{Backends, HubFolder, HubPlan, total},
    postgres::Postgres,
    queues::with_a_failing_outbox,
};

/// A mailbox partner with the given divisions and fields. Only a dispute withdraws a record from it.
fn partner(slug: &str, divisions: &str, fields: &str) -> String {
    format!(
        "slug = \"{slug}\"\nname = \"测试\"\nrequests_per_second = 1000\n[transport]\nkind = \"mailbox\"\n\
         [[agreement]]\nid = \"pay\"\ndataset = \"assistance-payment\"\npurpose = \"payroll\"\nlegal_basis = \"test\"\n\
         valid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\ndivisions = [\"{divisions}\"]\nkey = [\"payment_no\"]\nwithdraw = false\n\
         [agreement.fields]\npayment_no = \"plain\"\n{fields}"
    )
}

/// Three partners that receive payments: one province-wide, one for a single county, and one that sees masked names.
fn partners() -> Vec<(&'static str, String)> {
    vec![
        ("finance", partner("finance", "22", "amount = \"plain\"\nstatus = \"plain\"\n")),
        ("county", partner("county", "220171", "amount = \"plain\"\n")),
        ("audit", partner("audit", "22", "payee_name = \"masked\"\n")),
    ]
}

/// A hub whose dispute worker the test steps by hand.
struct World {
    dir: TempDir,
    url: String,
    hub: Arc<Hub>,
    called: ApiHub,
}

const NUMBER: &str = "220171UD2017070100000001";

impl World {
    async fn new(url: Option<String>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::load(None, Some(dir.path())).unwrap();
        config.paths.adapters = dir.path().join("adapters");
        config.paths.partners = dir.path().join("partners");
        config.paths.schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas");
        config.http.listen = "127.0.0.1:0".to_owned();
        config.store.url = url.clone().unwrap_or_default();
        // One connection per pool: closing a dispute must not need a second connection.
        config.store.connections = 2;
        for folder in [&config.paths.adapters, &config.paths.partners] {
            std::fs::create_dir_all(folder).unwrap();
        }
        for (slug, text) in partners() {
            std::fs::write(config.paths.partners.join(format!("{slug}.toml")), text).unwrap();
        }
        let (hub, called) = ApiHub::start(config, partners().into_iter().map(|(slug, _)| slug.to_owned()).collect()).await;
        Self { dir, url: url.unwrap_or_default(), hub, called }
    }

    async fn step(&self) -> usize {
        worker::step(&self.hub.outbox(), &self.hub.disputes(), &self.hub.agreements).await.unwrap()
    }

    /// Publishes another version of the payment and returns its event ID.
    async fn publish_version(&self, sequence: i64, division: &str, change: Value) -> String {
        let mut record = json!({ "payment_no": NUMBER, "batch_no": "220171UD20170701", "purpose": "UD", "period": "201707",
            "payee_name": "王建国", "account_no": "6228650220171234568", "bank_code": "JLBANK", "amount": "480.00",
            "status": "SENT", "sent_at": "2017-07-10T09:00:00+08:00" });
        record.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        let base_event =
            events::source_event("fund-payment", "assistance-payment", (NUMBER, sequence), "2017-07-10T09:00:00+08:00", record);
        let event = Event { division: division.to_owned(), ..base_event };
        // The bus delivers at least once, so publish it twice.
        for _ in 0..2 {
            events::publish(&self.hub, &event).await;
        }
        event.id.to_string()
    }

    async fn call(&self, partner: usize, method: &'static str, path: &str, body: &str, key: &str) -> (u16, Value) {
        self.called.call(partners()[partner].0, method, path, body, key).await
    }

    async fn dispute(&self, partner: usize, body: Value, key: &str) -> (u16, Value) {
        self.call(partner, "POST", "/v1/disputes", &body.to_string(), key).await
    }

    async fn shown(&self, partner: usize, id: &str) -> Value {
        let (status, value) = self.call(partner, "GET", &format!("/v1/disputes/{id}"), "", "").await;
        assert_eq!(status, 200, "{value}");
        value
    }

    /// Archives the ledger entries written so far.
    async fn archive_ledger(&self) {
        let (store, later) = (&self.hub.store, clock::millis() + 40 * 86_400_000);
        eventually(Duration::from_secs(20), "all is delivered and archived", async || {
            close(store, &self.hub.keys, later, &self.called.router).await.unwrap();
            store
                .read("SELECT seq FROM ledger WHERE chain LIKE 'router.%' OR chain LIKE 'deliver.%'", &[])
                .await
                .unwrap()
                .is_empty()
        })
        .await;
    }

    /// Waits until a partner's mailbox has `count` events and returns them.
    async fn mail(&self, partner: usize, count: usize) -> Vec<Value> {
        let mut events = Vec::new();
        eventually(Duration::from_secs(20), "the mailbox fills", async || {
            let rows = self.hub.store.read("SELECT faults FROM dead", &[]).await.unwrap();
            assert_eq!(rows.iter().map(|row| row.text(0)).collect::<String>(), "");
            let (_, page) = self.call(partner, "GET", "/v1/events", "", "").await;
            events = page["events"].as_array().unwrap().iter().map(|one| one["event"].clone()).collect();
            // Receipts lag slightly behind the mailbox, and the dispute worker depends on them.
            let behind = "SELECT delivery_id FROM mailbox WHERE delivery_id NOT IN (SELECT delivery_id FROM receipt) \
                          UNION ALL SELECT occurrence FROM arrival WHERE state = 'early'";
            events.len() >= count && self.hub.store.read(behind, &[]).await.unwrap().is_empty()
        })
        .await;
        assert_eq!(events.len(), count, "{events:?}");
        events
    }

    /// Runs the CLI against this hub's data folder.
    async fn program(&self, arguments: &[&str]) -> (Option<i32>, String, String) {
        let mut command = crate::support::program::command(arguments);
        command.arg("--data").arg(self.dir.path());
        command.env("CIVILHUB__PATHS__PARTNERS", self.dir.path().join("partners"));
        if !self.url.is_empty() {
            command.env("CIVILHUB__STORE__URL", &self.url);
        }
        let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        (output.status.code(), text(output.stdout), text(output.stderr))
    }

    /// The kinds of an event's dispute entries in the ledger.
    async fn kinds(&self, event: &str) -> Vec<String> {
        let sql = "SELECT kind FROM ledger WHERE chain = 'correction' AND event_id = $1 ORDER BY seq";
        self.hub.store.read(sql, &[event.into()]).await.unwrap().iter().map(|row| row.text(0)).collect()
    }

    /// The dispute decisions in the audit log, each with its reason.
    async fn decisions(&self) -> Vec<String> {
        let rows = self.hub.store.read("SELECT body FROM ledger WHERE chain = 'console' ORDER BY seq", &[]).await.unwrap();
        let bodies = rows.iter().map(|row| serde_json::from_str::<Value>(row.str(0)).unwrap());
        bodies.map(|body| ["decision", "reason"].map(|name| body[name].as_str().unwrap()).concat()).collect()
    }

    /// Asserts that no secret appears in plain text in the ledger or the dispute table.
    async fn assert_no_plaintext(&self, secrets: &[&str]) {
        for sql in ["SELECT body FROM ledger", "SELECT said || body || reason || fix_said FROM dispute"] {
            for row in self.hub.store.read(sql, &[]).await.unwrap() {
                assert!(secrets.iter().all(|secret| !row.text(0).contains(secret)), "{}", row.text(0));
            }
        }
    }

    /// Asserts that the ledger verifies, no delivery is open and no secret leaked. Then stops the hub.
    async fn end(self, secrets: &[&str]) {
        let store = &self.hub.store;
        let report = verify::verify(store, &self.hub.keys.ledger.verifying_key()).await.unwrap();
        assert!(report.faults.is_empty(), "{:?}", report.faults);
        let open = store.read("SELECT occurrence FROM arrival WHERE open <> 0 OR state = 'early'", &[]).await.unwrap();
        assert!(open.is_empty(), "something is open in the books");
        self.assert_no_plaintext(secrets).await;
        self.called.stop().await;
    }
}

async fn backends() -> Vec<Option<String>> {
    vec![None, Some(Postgres::for_store().await)]
}

#[tokio::test(flavor = "multi_thread")]
async fn upheld_dispute_gives_every_receiver_the_corrected_value() {
    for backend in backends().await {
        let world = World::new(backend).await;
        let wrong = world.publish_version(1, "220171000000", json!({})).await;
        let first = world.mail(0, 1).await;
        world.mail(1, 1).await;
        world.mail(2, 1).await;
        world.archive_ledger().await;
        let claim =
            json!({ "delivery_id": first[0]["deliveryid"], "pointer": "/amount", "problem": "应为五百元", "proposed": "500.00" });
        let (status, opened) = world.dispute(0, claim.clone(), "d1").await;
        assert_eq!((status, &opened["state"]), (201, &json!("opened")), "{opened}");
        let id = opened["id"].as_str().unwrap();
        // A repeated claim returns the same dispute, even with another idempotency key or by event attributes.
        assert_eq!(world.dispute(0, claim, "d1").await.0, 201);
        let named =
            json!({ "id": wrong, "source": "/systems/fund-payment", "dataschema": "assistance-payment/v1", "subject": NUMBER });
        let (status, again) = world.dispute(0, json!({ "event": named, "pointer": "/amount", "problem": "again" }), "d2").await;
        assert_eq!((status, &again["id"]), (200, &opened["id"]), "{again}");
        assert_eq!(world.step().await, 0);
        let (code, out, err) = world.program(&["dispute", "list", "--system", "fund-payment", "-o", "json"]).await;
        let queue: Vec<Value> = serde_json::from_str(&out).unwrap_or_else(|_| panic!("{err}"));
        assert_eq!((code, queue.len(), &queue[0]["state"], &queue[0]["workdays_left"]), (Some(0), 1, &json!("sent"), &json!(10)));
        // Another change of the record does not answer it.
        world.publish_version(2, "220171000000", json!({ "period": "201708" })).await;
        world.mail(0, 2).await;
        world.mail(1, 2).await;
        world.mail(2, 2).await;
        world.step().await;
        let one = list::find(&world.hub.store, id).await.unwrap();
        assert_eq!((one.state.as_str(), one.newer_record.as_str()), ("sent", "unchanged"));
        let (_, out, err) = world.program(&["dispute", "answer", id, "--uphold", "--by", "220171"]).await;
        assert!(out.contains("has the same value"), "{out}{err}");
        // The fix corrects the amount and moves the payment to another county.
        let fix = world.publish_version(3, "220172000000", json!({ "amount": "500.00" })).await;
        assert_eq!(world.mail(0, 3).await[2]["data"]["record"]["amount"], "500.00");
        world.mail(2, 3).await;
        // The first attempt to send the county's withdrawal fails.
        let (outbox, disputes) = (world.hub.outbox(), world.hub.disputes());
        assert!(with_a_failing_outbox(&world.hub.store, worker::step(&outbox, &disputes, &world.hub.agreements)).await.is_err());
        let half = world.shown(0, id).await;
        assert_eq!((&half["state"], &half["outcome"]), (&json!("answered"), &json!("corrected")), "{half}");
        eventually(Duration::from_secs(20), "it is closed", async || {
            world.step().await;
            list::find(&world.hub.store, id).await.unwrap().state == "closed"
        })
        .await;
        let mail = world.mail(1, 3).await;
        let (original, withdrawal) = (&mail[0], mail.last().unwrap());
        assert_eq!((&withdrawal["type"], &withdrawal["subject"]), (&json!("assistance-payment.delete"), &original["subject"]));
        assert_eq!(
            withdrawal["data"]["record"],
            json!({ "payment_no": original["data"]["record"]["payment_no"] }),
            "the key and nothing else"
        );
        assert!(
            !withdrawal.to_string().contains(NUMBER),
            "the number contains the month, which the agreement omits: {withdrawal}"
        );
        let view = world.shown(0, id).await;
        assert_eq!((&view["receivers"], &view["yours"]["kind"]), (&json!({ "all": 2, "done": 2 }), &json!("version")), "{view}");
        let states: Vec<_> = list::receivers(&world.hub.store, id).await.unwrap();
        let states: Vec<_> =
            states.iter().map(|one| (one.subscription.as_str(), one.kind.as_str(), one.state.as_str())).collect();
        // The `audit` partner never received the amount.
        assert_eq!(states, [("county", "withdrawal", "received"), ("finance", "version", "received")]);
        // Both events have their ledger entries, and further steps change nothing.
        assert_eq!(world.kinds(&wrong).await, ["disputed", "asked", "answered", "answered", "closed"]);
        assert_eq!(world.kinds(&fix).await, ["corrected"]);
        let (_, out, _) = world.program(&["trace", &wrong]).await;
        assert!(["disputed", "closed", "delivered"].iter().all(|word| out.contains(word)), "{out}");
        assert_eq!(world.step().await, 0);
        world.mail(1, 3).await;
        world.end(&["480.00", "500.00", "五百"]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_received_fields_can_be_disputed_and_rejections_need_a_reason() {
    let world = World::new(None).await;
    let event = world.publish_version(1, "220171000000", json!({})).await;
    let mail = world.mail(2, 1).await;
    let mine = mail[0]["deliveryid"].clone();
    let other = world.mail(0, 1).await[0]["deliveryid"].clone();
    world.mail(1, 1).await;
    let named = |id: &str| json!({ "id": id, "source": "/systems/fund-payment", "dataschema": "assistance-payment/v1", "subject": NUMBER });
    for (n, (body, code)) in [
        (json!({ "delivery_id": other, "pointer": "/amount", "problem": "x" }), "CH-7601"),
        (json!({ "delivery_id": "none", "pointer": "/payee_name", "problem": "x" }), "CH-7601"),
        (json!({ "event": named("none"), "pointer": "/payee_name", "problem": "x" }), "CH-7601"),
        (json!({ "delivery_id": mine, "pointer": "/amount", "problem": "x" }), "CH-7603"),
        (json!({ "event": named(&event), "pointer": "/amount", "problem": "x" }), "CH-7603"),
        (json!({ "delivery_id": mine, "pointer": "amount", "problem": "x" }), "CH-7603"),
        (json!({ "delivery_id": mine, "pointer": "/payee_name", "problem": "  " }), "CH-7604"),
        (json!({ "pointer": "/payee_name", "problem": "x" }), "CH-6644"),
    ]
    .into_iter()
    .enumerate()
    {
        let (status, value) = world.dispute(2, body, &format!("k{n}")).await;
        assert_eq!((status, &value["code"]), (422, &json!(code)), "{n}: {value}");
    }
    let (_, opened) =
        world.dispute(2, json!({ "delivery_id": mine, "pointer": "/payee_name", "problem": "姓名有误" }), "good").await;
    let id = opened["id"].as_str().unwrap();
    assert_eq!(world.call(0, "GET", &format!("/v1/disputes/{id}"), "", "").await.0, 404, "a partner sees only its own disputes");
    world.step().await;
    let (code, _, err) = world.program(&["dispute", "answer", id, "--reject", "--by", "220171"]).await;
    assert_eq!(code, Some(2), "{err}");
    let reason = "与户口簿一致";
    let (code, out, err) = world.program(&["dispute", "answer", id, "--reject", "--reason", reason, "--by", "220171"]).await;
    assert_eq!(code, Some(0), "{out}{err}");
    let (code, _, err) = world.program(&["dispute", "answer", id, "--uphold", "--by", "220171"]).await;
    assert!(code == Some(1) && err.contains("CH-7606"), "{err}");
    assert_eq!(world.step().await, 1);
    let view = world.shown(2, id).await;
    assert_eq!((&view["state"], &view["outcome"], &view["reason"]), (&json!("closed"), &json!("rejected"), &json!(reason)));
    let (_, list) = world.call(2, "GET", "/v1/disputes", "", "").await;
    assert_eq!(list["disputes"].as_array().unwrap().len(), 1, "{list}");
    let (_, out, _) = world.program(&["dispute", "show", id, "-o", "json"]).await;
    assert!(out.contains(id) && !out.contains("姓名有误"), "free text is hidden by default: {out}");
    let (_, out, err) = world.program(&["dispute", "show", id, "--plain", "--reason", "desk", "-o", "json"]).await;
    assert!(out.contains("姓名有误"), "{out}{err}");
    assert_eq!(world.kinds(&event).await, ["disputed", "asked", "answered", "closed", "seen"]);
    assert_eq!(world.decisions().await, ["dispute-reject"]);
    world.hub.store.write("UPDATE dispute SET subject = '13800001111'", &[]).await.unwrap();
    for arguments in [&["list", "--state", "all"][..], &["show", id][..], &["show", id, "--plain", "--reason", "desk"][..]] {
        let (code, out, err) = world.program(&[&["dispute"][..], arguments].concat()).await;
        assert!(code == Some(0) && !out.is_empty(), "{out}{err}");
        assert_eq!(out.contains("13800001111"), arguments.contains(&"--plain"), "{out}");
    }
    // Check before the officer's reason is overwritten below.
    world.assert_no_plaintext(&["户口"]).await;
    // A reason encrypted with newer keys must cause an error, not appear empty.
    let newer = world.hub.keys.next().unwrap().seal(b"{}");
    world.hub.store.write("UPDATE dispute SET reason = $1", &[newer.into()]).await.unwrap();
    assert_eq!(world.call(2, "GET", &format!("/v1/disputes/{id}"), "", "").await.0, 503);
    let (_, _, err) = world.program(&["dispute", "show", id, "--plain", "--reason", "desk"]).await;
    assert!(err.contains("CH-8007"), "{err}");
    world.end(&["姓名", "户口", "王建国"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn officer_dispute_closes_after_an_early_fix_and_a_waived_receiver() {
    let world = World::new(None).await;
    world.publish_version(1, "220171000000", json!({})).await;
    for index in 0..3 {
        world.mail(index, 1).await;
    }
    let record = ["--system", "fund-payment", "--dataset", "assistance-payment", "--subject", NUMBER];
    let open =
        |field: &'static str| [&["dispute", "open"][..], &record, &["--field", field, "--problem", "x", "-o", "json"]].concat();
    let (code, _, err) = world.program(&open("/account_no")).await;
    assert!(code == Some(1) && err.contains("CH-7603"), "nobody received it: {err}");
    let (code, out, err) = world.program(&open("/amount")).await;
    assert_eq!(code, Some(0), "{err}");
    let id = serde_json::from_str::<Value>(&out).unwrap()["id"].as_str().unwrap().to_owned();
    // The correct value arrives before the dispute is queued.
    world.publish_version(2, "220172000000", json!({ "amount": "520.00" })).await;
    world.mail(0, 2).await;
    world.mail(2, 2).await;
    // Make the dispute overdue.
    world.hub.store.write("UPDATE dispute SET due_on = '2017-07-03'", &[]).await.unwrap();
    let (code, out, _) = world.program(&["dispute", "list", "--overdue"]).await;
    assert!(code == Some(1) && out.contains("OVERDUE"), "{out}");
    // Without the county's partner file nothing can be sent there. The dispute stays open until an officer waives that receiver.
    let folder = world.dir.path().join("fewer");
    std::fs::create_dir_all(&folder).unwrap();
    for (slug, text) in partners().into_iter().filter(|(slug, _)| *slug != "county") {
        std::fs::write(folder.join(format!("{slug}.toml")), text).unwrap();
    }
    let keys = AgreementKeys::new(world.hub.keys.derive("govern"));
    let without = Agreements::load(&folder, &keys).unwrap();
    for _ in 0..2 {
        assert_eq!(worker::step(&world.hub.outbox(), &world.hub.disputes(), &without).await.unwrap(), 0);
    }
    let (_, out, _) = world.program(&["dispute", "show", &id]).await;
    assert!(out.contains("withdrawal") && out.contains("due"), "{out}");
    let (code, _, err) = world.program(&["dispute", "waive", &id, "--receiver", "county", "--reason", "left"]).await;
    assert_eq!(code, Some(0), "{err}");
    let (code, _, err) = world.program(&["dispute", "waive", &id, "--receiver", "county", "--reason", "left"]).await;
    assert!(code == Some(1) && err.contains("CH-7606"), "{err}");
    assert_eq!(worker::step(&world.hub.outbox(), &world.hub.disputes(), &without).await.unwrap(), 1);
    assert_eq!(list::find(&world.hub.store, &id).await.unwrap().state, "closed");
    let claim = list::reveal_claim(&world.hub.disputes(), &id, "li", "audit").await.unwrap();
    assert_eq!(claim["waived_because"], json!({ "county": "left" }));
    assert_eq!(world.decisions().await, ["dispute-open", "waived"]);
    let seen = world.hub.store.read("SELECT body FROM ledger WHERE kind = 'seen'", &[]).await.unwrap();
    assert!(seen.iter().any(|row| row.str(0).contains(r#""by":"li""#)));
    world.mail(1, 1).await;
    world.end(&["480.00", "520.00"]).await;
}

/// The payment is corrected at the source, and the hub is killed repeatedly while it processes the fix.
#[tokio::test(flavor = "multi_thread")]
async fn source_fix_closes_the_dispute_despite_kills() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("province");
    let today = time::macros::date!(2017 - 07 - 15);
    simulate::write(&simulate::Options { persons: 60, seed: 7, out: out.clone(), today }, &|_| ()).await.unwrap();
    let dibao = out.join("urban-dibao/urban_dibao.sqlite");
    let folder = dir.path().join("hub");
    let hub = HubFolder::write(HubPlan {
        dir: &folder,
        backends: Backends::Embedded,
        dibao: &dibao,
        stub: "http://127.0.0.1:9/".to_owned(),
        rate: 0,
    });
    let lake = std::fs::read_to_string(folder.join("partners/bigdata-platform.toml")).unwrap();
    let boxed = lake.replace("slug = \"bigdata-platform\"", "slug = \"stub\"").replace("kind = \"lake\"", "kind = \"mailbox\"");
    std::fs::write(folder.join("partners/stub.toml"), boxed).unwrap();
    let once = hub.start(&["serve", "all", "--once"]).wait().await.unwrap();
    assert!(once.success(), "{}", hub.log_tail());
    let store = Store::open(&format!("sqlite://{}", hub.data().join("hub.db").display())).await.unwrap();
    let keys = Keys::load(&hub.data().join("keys.toml")).unwrap();
    let newest = async || {
        let sql =
            "SELECT delivery_id FROM partner_sent WHERE dataset = 'assistance-payment' ORDER BY at DESC, delivery_id LIMIT 1";
        let id = store.read(sql, &[]).await.unwrap()[0].text(0);
        serde_json::from_slice::<Event>(&versions::copies::DeliveryTable::Sent.read(&store, &keys, &[&id]).await.unwrap()[&id])
            .unwrap()
    };
    let wrong = newest().await;
    let delivery = wrong.deliveryid.unwrap();
    let opened = ["dispute", "open", "--delivery", delivery.as_str(), "--field", "/amount", "--problem", "x", "-o", "json"];
    let id = hub.json(&opened).await["id"].as_str().unwrap().to_owned();
    let source = Store::open(&format!("sqlite://{}", dibao.display())).await.unwrap();
    let sql = "UPDATE DB_PAY SET PAY_MONEY = '999.00', MOD_TIME = '20170716090000' WHERE PAY_ID = $1";
    let number = wrong.data.record["payment_no"].as_str().unwrap();
    assert_eq!(source.write(sql, &[number.into()]).await.unwrap(), 1);
    for pause in [300, 900, 1500, 2100] {
        let mut child = hub.start(&["serve", "all"]);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        child.kill().await.unwrap();
    }
    let mut child = hub.start(&["serve", "all"]);
    eventually(Duration::from_secs(40), "the dispute is closed", async || {
        list::find(&store, &id).await.unwrap().state == "closed"
    })
    .await;
    child.kill().await.unwrap();
    let shown = hub.json(&["dispute", "show", &id, "-o", "json"]).await;
    let states: Vec<_> =
        shown["receivers"].as_array().unwrap().iter().map(|one| (&one["subscription"], &one["kind"], &one["state"])).collect();
    let (version, received) = (json!("version"), json!("received"));
    assert_eq!(states, [(&json!("bigdata-platform"), &version, &received), (&json!("stub"), &version, &received)]);
    let right = newest().await;
    assert_eq!((right.data.record["amount"].as_str(), right.subject), (Some("999.00"), wrong.subject));
    assert_eq!((&shown["fix_event"], &shown["outcome"]), (&json!(right.id.as_str()), &json!("corrected")));
    let ledger = hub.json(&["ledger", "verify", "-o", "json"]).await;
    assert_eq!(ledger["faults"], json!([]));
    let books = hub.books().await;
    assert_eq!((total(&books, "gap"), total(&books, "in_flight")), (0, 0), "{books:#?}");
}
