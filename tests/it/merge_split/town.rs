//! A router with the shipped schemas, a reviewer, and a receiver that handles keys as docs/partner-events.md describes.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use async_trait::async_trait;
use bus::{Bus, Consumer, Message, Queue, Settle, Topology, embedded::EmbeddedBus};
use db::Error;
use identity::{
    index::{ClearedNumber, Family, FamilyRef, IdentityKeys, PersonIndex, PersonQuery, Resolution, StoreIndex},
    stewardship::{StewardshipService, notify},
};
use ledger::archive::Folder;
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    china::keyed_hash::KeyedHash,
    event::{ContentHash, Event, EventId, PersonKey},
    schema::SchemaRegistry,
};
use outbox::Outbox;
use router::Router;
use serde_json::Value;
use settings::keys::Keys;
use tokio::sync::{Mutex, Notify};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{
    store::Db,
    support::{eventually, queues},
};

pub(super) const RECEIVER: &str = "bigdata-platform";
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);

/// System, dataset and record. In the record, `_of` sets the subject so that it can have several versions, and `_gone` makes it a
/// deletion.
pub(super) type SourceRecord = (&'static str, &'static str, Value);

/// A person index that lets a test pause the router right after it has resolved keys.
struct Gated {
    index: StoreIndex,
    answered: Notify,
    gate: Mutex<()>,
}

#[async_trait]
impl PersonIndex for Gated {
    async fn resolve(&self, batch: &[PersonQuery]) -> Result<Vec<Resolution>, Error> {
        let answers = self.index.resolve(batch).await.unwrap();
        self.answered.notify_waiters();
        drop(self.gate.lock().await);
        Ok(answers)
    }

    async fn recall(&self, batch: &[PersonQuery]) -> Result<Vec<Resolution>, Error> {
        self.index.recall(batch).await
    }

    async fn accounts(
        &self,
        mentions: &[identity::index::AccountMention],
    ) -> Result<std::collections::BTreeMap<PersonKey, PersonKey>, Error> {
        self.index.accounts(mentions).await
    }

    async fn emptied(&self, mentions: &[ClearedNumber]) -> Result<(), Error> {
        self.index.emptied(mentions).await
    }

    async fn households(&self, families: &[Family]) -> Result<Vec<String>, Error> {
        self.index.households(families).await
    }

    async fn recall_households(&self, families: &[FamilyRef]) -> Result<Vec<Option<String>>, Error> {
        self.index.recall_households(families).await
    }

    async fn delete_families(&self, families: &[FamilyRef]) -> Result<(), Error> {
        self.index.delete_families(families).await
    }
}

pub(super) struct Town {
    pub stewardship: StewardshipService,
    pub bus: Arc<EmbeddedBus>,
    pub agreements: Arc<Agreements>,
    pub router: Arc<Router>,
    gated: Arc<Gated>,
    /// The receiver's records as text, by event ID.
    received: Mutex<BTreeMap<String, String>>,
    sent: Mutex<i64>,
    /// The published events by ID.
    pub published: Mutex<BTreeMap<String, Event>>,
    _running: (DropGuard, tempfile::TempDir, Db),
}

impl Town {
    pub(super) async fn new(db: Db) -> Self {
        let (root, dir, keys) = (Path::new(env!("CARGO_MANIFEST_DIR")), tempfile::tempdir().unwrap(), Keys::dry_run());
        let file = format!("{RECEIVER}.toml");
        model::agreements::example::copy(root.join("config/partners").join(&file), dir.path().join(file)).unwrap();
        let agreements = Arc::new(Agreements::load(dir.path(), &AgreementKeys::new([1; 32])).unwrap());
        let store = db.open().await.with_archive(Arc::new(Folder(dir.path().join("archive"))));
        let bus = EmbeddedBus::open(&dir.path().join("bus")).unwrap();
        bus.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
        let index = || StoreIndex::new(store.clone(), IdentityKeys::of(&keys)).unwrap();
        let gated = Arc::new(Gated { index: index(), answered: Notify::new(), gate: Mutex::default() });
        let router = Router {
            bus: bus.clone(),
            outbox: Outbox::new(store.clone(), keys.clone(), 1),
            store: store.clone(),
            registry: Arc::new(SchemaRegistry::load(&root.join("schemas"), Arc::new(|_: &str, _: &str| Some(true))).unwrap()),
            agreements: agreements.clone(),
            index: gated.clone(),
            keys: keys.clone(),
            hash: KeyedHash::new(&keys.hmac),
            probe: None,
            batch: 32,
            linger: Duration::ZERO,
            prefetch: 64,
            projections: runtime::projections::registers(),
        };
        let cancel = CancellationToken::new();
        let router = Arc::new(router);
        tokio::spawn(router.clone().run(0, cancel.clone()));
        let stewardship = StewardshipService { index: index(), store, keys };
        Self {
            stewardship,
            bus,
            agreements,
            router,
            gated,
            received: Mutex::default(),
            sent: Mutex::default(),
            published: Mutex::default(),
            _running: (cancel.drop_guard(), dir, db),
        }
    }

    /// Routes one batch and returns the event IDs.
    pub(super) async fn route(&self, records: Vec<SourceRecord>) -> Vec<String> {
        self.route_interleaved(records, async {}).await
    }

    /// Routes one batch, and runs `during` after its keys are resolved but before it is committed.
    pub(super) async fn route_interleaved(&self, records: Vec<SourceRecord>, during: impl Future<Output = ()>) -> Vec<String> {
        let (gate, answered, mut sent) = (self.gated.gate.lock().await, self.gated.answered.notified(), self.sent.lock().await);
        let event = |(system, dataset, mut record): SourceRecord| {
            *sent += 1;
            let [of, gone] = ["_of", "_gone"].map(|field| record.as_object_mut().unwrap().remove(field));
            let subject = of.map_or_else(|| sent.to_string(), |of| of.as_str().unwrap().to_owned());
            let kind = format!("{dataset}.{}", if gone.is_some() { "delete" } else { "upsert" });
            let id = EventId::derive(&system.into(), dataset, &sent.to_string(), &ContentHash::of(&record), 1);
            Event {
                subject,
                kind,
                sequence: *sent,
                division: "220171001000".to_owned(),
                ..Event::new(system, id, dataset, record)
            }
        };
        let events: Vec<Event> = records.into_iter().map(event).collect();
        self.published.lock().await.extend(events.iter().map(|event| (event.id.to_string(), event.clone())));
        self.bus.publish(events.iter().map(Message::record).collect()).await;
        // A deletion may name nobody.
        if events.iter().any(|event| event.kind.ends_with("upsert")) {
            tokio::time::timeout(TIMEOUT, answered).await.unwrap();
        }
        during.await;
        drop(gate);
        eventually(TIMEOUT, "the router is done", async || self.waiting(&Queue::Records(0)).await == 0).await;
        assert_eq!(self.texts("SELECT faults FROM dead", &[]).await, [""; 0]);
        events.iter().map(|event| event.id.as_str().to_owned()).collect()
    }

    /// Resolves a record as a partner's lookup does. Returns the record and the persons that it is about.
    pub(super) async fn recall(&self, (system, dataset, record): SourceRecord) -> (Value, Vec<String>) {
        let event =
            Event { subject: record["_of"].as_str().unwrap().to_owned(), ..Event::new(system, "e".into(), dataset, record) };
        let (event, subjects) = self.router.with_persons(vec![event]).await.unwrap().remove(0);
        (event.data.record, subjects)
    }

    pub(super) async fn waiting(&self, queue: &Queue) -> u64 {
        queues::waiting(self.bus.as_ref(), &self.router.outbox, std::slice::from_ref(queue)).await
    }

    pub(super) async fn notify_once(&self) -> Result<usize, Error> {
        notify::publish_pending(&self.router.outbox, &self.stewardship.store, &Keys::dry_run(), &[RECEIVER.into()]).await
    }

    /// Publishes all pending notifications and returns the receiver's records.
    pub(super) async fn notify_all(&self) -> BTreeMap<String, String> {
        while notify::pending(&self.stewardship.store).await.unwrap() {
            self.notify_once().await.unwrap();
        }
        let (queue, mut records) = (Queue::Deliver(RECEIVER.into()), self.received.lock().await);
        let mut consumer = self.router.outbox.consume(&queue, 500);
        while self.waiting(&queue).await > 0 {
            let batch = consumer.next(500, Duration::from_millis(50)).await.unwrap();
            batch.iter().for_each(|received| receive(&mut records, &serde_json::from_slice(&received.body).unwrap()));
            consumer.settle(&batch.iter().map(|received| (received.tag, Settle::Ack)).collect::<Vec<_>>()).await.unwrap();
        }
        records.clone()
    }

    pub(super) async fn texts(&self, sql: &str, args: &[&str]) -> Vec<String> {
        let args: Vec<_> = args.iter().map(|arg| (*arg).into()).collect();
        self.stewardship.store.read(sql, &args).await.unwrap().iter().map(|row| row.text(0)).collect()
    }

    /// The person of the record `system/reference`.
    pub(super) async fn owner(&self, record: &str) -> PersonKey {
        self.texts("SELECT person_key FROM source_record WHERE system || '/' || reference = $1", &[record]).await.remove(0).into()
    }

    /// Asserts that the hub and the receiver have each event under the person of its record only.
    pub(super) async fn assert_assigned(&self, events: &[(&String, &str)]) {
        let received = self.notify_all().await;
        let named = "SELECT COALESCE(r.new_key, n.k) FROM (SELECT person_key AS k FROM person_event WHERE event_id = $1 AND records <> '' \
                     UNION SELECT l.value FROM fact f JOIN fact_link l ON l.object_id = f.object_id \
                     WHERE f.event_id = $1 AND l.kind = 'person' AND l.gone = 0) n LEFT JOIN person_redirect r ON r.old_key = n.k GROUP BY 1";
        for (event, record) in events {
            let owner = self.owner(record).await;
            assert_eq!(self.texts(named, &[event]).await, [owner.as_str()], "in the hub: {record}");
            assert!(received[*event].contains(owner.as_str()), "at the receiver: {record} is {owner}'s: {}", received[*event]);
        }
        let books = ledger::books::books(&self.stewardship.store, None, 0).await.unwrap();
        assert!(books.iter().filter(|line| line.system == "person-index").all(|line| line.gap == 0));
    }
}

fn receive(records: &mut BTreeMap<String, String>, event: &Value) {
    let record = &event["data"]["record"];
    let key = |name: &str| record[name].as_str().unwrap();
    match event["type"].as_str().unwrap() {
        "person.merged" => records.values_mut().for_each(|text| *text = text.replace(key("retired_key"), key("person_key"))),
        "person.split" => {
            for id in record["events"].as_array().unwrap() {
                let text = records.get_mut(id.as_str().unwrap()).unwrap();
                let had: Value = serde_json::from_str(text).unwrap();
                let only = ["person_key", "payee_key", "applicant_key"].iter().find_map(|field| had[field].as_str());
                *text = text.replace(only.unwrap_or_else(|| key("person_key")), key("split_key"));
            }
        }
        // A lane skips the second copy.
        _ => drop(records.entry(event["id"].as_str().unwrap().to_owned()).or_insert_with(|| record.to_string())),
    }
}
