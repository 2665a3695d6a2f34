//! The router: validates and deduplicates records, resolves persons, applies agreements and dispatches copies. It works in
//! batches, and each worker fills its batches from all the partitions that it was given.
//!
//! The guarantees depend on the order of the steps:
//!
//! 1. Commit the person keys.
//! 2. Commit the deliveries (in the outbox), the deduplication state, the counters and the ledger in one transaction.
//! 3. Acknowledge the messages.
//!
//! A crash between any two steps repeats work but not effects, because ids are deterministic and every effect is idempotent.

mod batch;
mod chains;
pub mod check;
mod commit;
mod dedup;
mod dispatch;
mod households;
mod ledger_entries;
mod metrics;
mod pool;
mod previous_versions;
mod removed_id_numbers;
mod repository;
mod resolve_persons;
mod reused_keys;
mod supervise;
mod unmatched_id_alert;
mod versions;
mod withdraw;
mod worker;

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use ::versions::facts::Fact;
use bus::Bus;
use db::{RecordProjection, Store};
use dead_letters::hold::KeyedDeadLetter;
use errors::{Code, Fault};
use identity::index::{PersonIndex, reassign::RecordMark};
use model::{
    agreements::Agreements,
    cases,
    china::keyed_hash::KeyedHash,
    event::{DeliveryId, Disposition, Event, SubscriptionId, version::Version},
    schema::SchemaRegistry,
};
use outbox::Outbox;
use poison::probe::ProbeCommand;
pub use pool::RouterPool;
use settings::keys::Keys;

/// No agreement in force covers the record. It is parked as a dead letter.
pub const NO_AGREEMENT: Code = Code::new(5303);
/// The record waits behind an earlier dead letter with the same key.
pub const BLOCKED_BY_EARLIER: Code = Code::new(5304);

/// The router's dependencies and settings, shared by all its partitions.
#[derive(Clone)]
pub struct Router {
    pub bus: Arc<dyn Bus>,
    /// Takes the deliveries, and holds the records that the hub itself creates.
    pub outbox: Outbox,
    pub store: Store,
    pub registry: Arc<SchemaRegistry>,
    pub agreements: Arc<Agreements>,
    pub index: Arc<dyn PersonIndex>,
    pub keys: Keys,
    /// The keyed hash for ID numbers, which allows joins without the number itself.
    pub hash: KeyedHash,
    /// Projections that are updated in the batch's commit transaction.
    pub projections: Arc<[Box<dyn RecordProjection>]>,
    pub probe: Option<ProbeCommand>,
    pub batch: usize,
    pub linger: std::time::Duration,
    pub prefetch: u16,
}

impl Router {
    /// Routes the records of one partition until cancelled, with a worker of its own.
    pub fn run(self: Arc<Self>, partition: u16, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        let pool = RouterPool::new(1);
        let routing = pool.route(partition, self.store.clone(), cancel.clone());
        let worker = pool.run_worker(0, self, cancel);
        Box::pin(async move { tokio::join!(routing, worker).0 })
    }

    /// Fills the current person keys (the hub's ids for persons) into previously routed records, without changing the person
    /// index. Returns each record with the keys of the persons that it is about, excluding proxies.
    ///
    /// # Errors
    /// The database failed.
    pub async fn with_persons(&self, events: Vec<Event>) -> Result<Vec<(Event, Vec<String>)>, db::Error> {
        let nothing = bytes::Bytes::new();
        let mut items: Vec<Item> = events.into_iter().map(|event| Item::new(event, &nothing, RouteOutcome::Open)).collect();
        resolve_persons::resolve(&mut items, ResolveMode::Known, &self.registry, self.index.as_ref(), &self.hash).await?;
        let subjects: Vec<_> = items.iter().map(|item| item.subjects().cloned().collect()).collect();
        Ok(items.into_iter().map(|item| item.event).zip(subjects).collect())
    }
}

/// Whether records are new to the person index, or only need their keys looked up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResolveMode {
    New,
    /// The records were routed before, so the index is only queried.
    Known,
}

/// One receiving partner's copy of a record, with the data-sharing agreement and purpose that allow it.
#[derive(Debug, Clone)]
pub(crate) struct ReceiverCopy {
    pub subscription: SubscriptionId,
    pub agreement: String,
    pub purpose: String,
    /// Whether its `subject` is a pseudonym.
    pub is_opaque: bool,
}

/// The routing outcome of one record.
#[derive(Debug, Clone)]
pub(crate) enum RouteOutcome {
    /// Not decided yet.
    Open,
    /// This publication of the event (its `occurrence`) was already counted. The bus redelivered it, or a publisher missed the
    /// confirm and resent it.
    Seen,
    /// The content equals the record's latest version. `later` is true if it takes that version's position in the order.
    Duplicate {
        later: bool,
    },
    Superseded,
    Dispatched(Vec<ReceiverCopy>),
    Rejected(Vec<Fault>),
    Parked(Fault),
}

/// A record and its routing state while its batch is processed.
pub(crate) struct Item {
    /// The parsed event. After dispatch, its record is cleared unless a projection needs it.
    pub event: Event,
    /// The id that all versions of this record share.
    pub object: String,
    /// What orders this version against the others of its record.
    pub version: Version,
    /// Whether this duplicate has another source time than the version that it repeats, and thus another event id.
    pub has_new_time: bool,
    /// The original message body, for dead letters.
    pub body: bytes::Bytes,
    /// The body with any quality remarks from the version check and case monitoring. If set, it is stored as the latest
    /// version.
    pub annotated_body: Option<Vec<u8>>,
    /// The partition that the record came from, whose ledger chain gets its entries.
    pub partition: u16,
    pub outcome: RouteOutcome,
    pub persons: Vec<String>,
    /// The person index's source record for each entry of `persons`.
    pub marks: Vec<RecordMark>,
    /// The indexes in `persons` of those who only act on behalf of someone else.
    proxies: Vec<usize>,
    /// The record's dead letter, if this is a replay.
    pub dead_letter: Option<KeyedDeadLetter>,
    /// The record's ordinal among the dead letters with its key, if there are any.
    pub ordinal: Option<i64>,
    /// The current state of the record's case.
    pub state: Option<String>,
    /// Whether the record already had a version before this one.
    pub is_update: bool,
    /// Whether the hub stores only a hash of the record's previous version.
    pub had_hash_only: bool,
    /// Findings for supervision: case anomalies, an ID number that does not identify its person, or a reused key.
    pub flags: Vec<cases::Flag>,
    /// The keys of the persons who cannot be found by the ID number that the record gives.
    unmatched_persons: Vec<String>,
    /// The record's values that the supervision (fraud detection) rules can query, set at dispatch.
    pub fact: Option<Fact>,
    /// The partners that are told to delete their copy of this record, each with the id of that delivery.
    pub withdrawn: BTreeMap<String, DeliveryId>,
    /// For a withdrawal generated by the hub, the id of the event that it withdraws.
    pub withdraws: Option<String>,
    /// Whether this withdrawal deletes the old subject of a record that moves to a pseudonym.
    pub is_rekey: bool,
}

impl Item {
    fn new(event: Event, body: &bytes::Bytes, outcome: RouteOutcome) -> Self {
        let object = event.object_id();
        let (persons, marks, proxies, flags, unmatched_persons) = Default::default();
        Self {
            version: Version::of(&event),
            has_new_time: false,
            event,
            object,
            body: body.clone(),
            annotated_body: None,
            partition: 0,
            outcome,
            persons,
            marks,
            proxies,
            dead_letter: None,
            ordinal: None,
            state: None,
            is_update: false,
            had_hash_only: false,
            flags,
            unmatched_persons,
            fact: None,
            withdrawn: BTreeMap::new(),
            withdraws: None,
            is_rekey: false,
        }
    }

    /// Returns the hub's ids of the persons that the record is about, excluding those who only act on behalf of someone else.
    fn subjects(&self) -> impl Iterator<Item = &String> {
        self.persons.iter().enumerate().filter(|(index, _)| !self.proxies.contains(index)).map(|(_, person)| person)
    }

    /// Marks the record as an update instead of a first version, because another partition may have stored a version since the
    /// deduplication state was loaded.
    fn treat_as_update(&mut self) {
        self.is_update = true;
        if let Some(fact) = &mut self.fact {
            fact.is_first = false;
        }
    }

    fn copies(&self) -> &[ReceiverCopy] {
        if let RouteOutcome::Dispatched(copies) = &self.outcome { copies } else { &[] }
    }
}

impl RouteOutcome {
    pub fn disposition(&self) -> Disposition {
        match self {
            Self::Open => Disposition::Retry,
            Self::Seen | Self::Duplicate { .. } | Self::Superseded | Self::Dispatched(_) => Disposition::Accept,
            Self::Rejected(faults) => Disposition::Reject(faults.clone()),
            Self::Parked(fault) => Disposition::Park(fault.clone()),
        }
    }
}
