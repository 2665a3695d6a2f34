//! Loads the versions of a source record, the receivers of each version, and the delivered copies that are still retained.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::DisputeStore;
use db::{Error, Store};
use ledger::{
    Kind, line,
    receipt::{self, Receipt},
};
use model::event::{DeliveryId, Event, EventId, Occurrence, SubscriptionId, id::first_version, objects_of};
use versions::{copies::DeliveryTable, repository::objects};

/// A partner to which a version was routed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Recipient {
    pub subscription: String,
    pub agreement: String,
    pub purpose: String,
    pub occurrence: String,
    /// True if the ledger proves the delivery, even after the receipt has expired from the database.
    pub is_proven: bool,
}

impl Recipient {
    /// Returns the ID of the delivery to this partner.
    pub fn delivery(&self) -> String {
        let occurrence = Occurrence::from(self.occurrence.as_str());
        DeliveryId::derive(&occurrence, &SubscriptionId::from(self.subscription.as_str())).as_str().to_owned()
    }
}

/// One version of a source record, with its deliveries and withdrawals.
#[derive(Debug, Clone, Default)]
pub(super) struct Version {
    pub event_id: String,
    pub sequence: i64,
    /// True for the record's latest version, whether or not it was sent to anyone.
    newest: bool,
    /// True if this is the latest version and it is a deletion.
    pub deleted: bool,
    /// Routing time and ledger sequence number. The number orders the versions of a batch, which share one time.
    at: (i64, i64),
    pub to: Vec<Recipient>,
    pub persons: Vec<String>,
    /// Delivery IDs, by partner, of the withdrawals that this version triggered.
    pub withdrawn: BTreeMap<String, String>,
    /// Delivery ID and event ID of each withdrawal, unless this version is itself the deletion that was sent.
    withdrawals: Vec<(String, String)>,
    /// Receipts for this version's own deliveries, from the ledger.
    receipts: Vec<Receipt>,
}

impl Version {
    pub fn to(&self, subscription: &str) -> Option<&Recipient> {
        self.to.iter().find(|to| to.subscription == subscription)
    }
}

/// Loads the versions of the record `object` that were sent to at least one partner, oldest first. `also` is the event id and
/// version number of one more version to include. It is needed for records routed before version history was kept, because only
/// their latest version is indexed.
pub(super) async fn load_delivered(store: &Store, object: &str, also: Option<(&str, i64)>) -> Result<Vec<Version>, Error> {
    let mut versions = with_withdrawals(store, object, also).await?;
    versions.retain(|version| !version.to.is_empty());
    Ok(versions)
}

/// Loads the versions of the record `object` like [`load_delivered`], but also includes versions that were sent to nobody and
/// only made partners delete their copies.
pub(super) async fn with_withdrawals(store: &Store, object: &str, also: Option<(&str, i64)>) -> Result<Vec<Version>, Error> {
    let mut found: BTreeMap<String, Version> = BTreeMap::new();
    let mut add = |event: String, sequence: i64, content_key: &str, newest: bool| {
        let one = found.entry(event.clone()).or_insert_with(|| Version { event_id: event, sequence, ..Version::default() });
        one.newest |= newest;
        one.deleted |= content_key.starts_with("delete:");
    };
    for stored in objects::versions_of(store, object).await? {
        add(stored.event_id, stored.sequence, &stored.content_key, stored.is_latest);
    }
    if let Some((event, sequence)) = also {
        add(event.to_owned(), sequence, "", false);
    }
    let lines = line::of(store, found.keys()).await?;
    let delivered = lines.iter().filter(|line| line.is(Kind::Delivered));
    let proven: BTreeSet<String> = delivered.filter_map(|line| Some(line.body_json()["delivery"].as_str()?.to_owned())).collect();
    for line in lines.iter().filter(|line| line.is(Kind::Received)) {
        if let Some(version) = found.get_mut(&line.event_id) {
            apply_received_entry(version, (line.at, line.seq), &line.body_json());
            version.to.iter_mut().for_each(|to| to.is_proven = proven.contains(&to.delivery()));
        }
    }
    for line in lines.iter().filter(|line| line.is(Kind::Delivered)) {
        if let Some(version) = found.get_mut(&line.event_id) {
            version.receipts.extend(receipt::from_ledger_row(line));
        }
    }
    let mut versions: Vec<Version> = found.into_values().collect();
    versions.retain(|version| !version.to.is_empty() || !version.withdrawn.is_empty());
    versions.sort_by_key(|version| (version.newest, version.sequence, version.at));
    Ok(versions)
}

/// Returns the schema version from which a record's id is derived: the given `dataschema` if the database knows the record (and
/// `event`, if given) under it, and otherwise the schema's first version.
///
/// The lookup is needed because a later schema version has its own record IDs, unless its events [widen](Event::widens) the
/// first version.
pub(super) async fn resolve_schema(
    store: &Store,
    source: &str,
    dataschema: &str,
    subject: &str,
    event: Option<&str>,
) -> Result<String, Error> {
    let first = first_version(dataschema).into_owned();
    if first != dataschema {
        for object in objects_of(source, dataschema, subject) {
            let versions = objects::versions_of(store, &object).await?;
            if versions.iter().any(|version| event.is_none_or(|event| version.event_id == event)) {
                return Ok(dataschema.to_owned());
            }
        }
    }
    Ok(first)
}

/// Copies the receiving partners, withdrawals and persons from the `body` of a `Received` ledger entry into a record version.
/// `at` is the entry's time and row number. A replayed dead letter has a second entry, and the later entry wins.
fn apply_received_entry(version: &mut Version, at: (i64, i64), body: &Value) {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    for (to, delivery) in body["withdrawn"].as_object().into_iter().flatten() {
        version.withdrawn.insert(to.clone(), text(delivery));
        let event = EventId::new(version.event_id.as_str()).withdrawal(&text(&body["occurrence"]), to);
        version.withdrawals.push((text(delivery), event.to_string()));
    }
    // A repeat is sent to nobody, and its persons are not matched.
    let Some(receivers) = body["to"].as_array().filter(|receivers| !receivers.is_empty()) else { return };
    version.at = at;
    for to in receivers {
        version.to.retain(|known| to[0] != known.subscription.as_str());
        version.to.push(Recipient {
            subscription: text(&to[0]),
            agreement: text(&to[1]),
            purpose: text(&to[2]),
            occurrence: text(&body["occurrence"]),
            is_proven: false,
        });
    }
    version.persons = body["persons"].as_array().into_iter().flatten().map(text).collect();
}

/// Loads the events as they were sent to partners under these delivery IDs, keyed by delivery ID. Deliveries whose content is
/// no longer stored or cannot be read are omitted.
pub(super) async fn copies(disputes: &DisputeStore, deliveries: &[String]) -> Result<BTreeMap<String, Event>, Error> {
    let ids: Vec<&str> = deliveries.iter().map(String::as_str).collect();
    let copies = DeliveryTable::Sent.read(&disputes.store, &disputes.keys, &ids).await?;
    Ok(copies.into_iter().filter_map(|(id, body)| Some((id, serde_json::from_slice(&body).ok()?))).collect())
}

/// Returns, by delivery ID, the receipt time (Unix milliseconds) and receipt of each of these deliveries that has one.
pub(super) async fn receipts(store: &Store, deliveries: &[String]) -> Result<BTreeMap<String, (i64, String)>, Error> {
    ledger::repository::receipts::of_deliveries(store, deliveries).await
}

/// Returns the delivery receipts that the ledger has for these record versions, as delivery ID to (time, receipt). The ledger
/// is used because the database expires receipts. Deletions that the hub generated for partners are separate events, so their
/// receipts are queried only if they are in `deliveries`.
pub(super) async fn receipts_from_ledger(
    store: &Store,
    versions: &[Version],
    deliveries: &[String],
) -> Result<BTreeMap<String, (i64, String)>, Error> {
    let (mut receipts, mut events) = (Vec::new(), Vec::new());
    for version in versions {
        receipts.extend_from_slice(&version.receipts);
        events.extend(
            version.withdrawals.iter().filter(|(delivery, _)| deliveries.contains(delivery)).map(|(_, event)| event.clone()),
        );
    }
    receipts.extend(receipt::proven(store, events).await?);
    Ok(receipts.into_iter().map(|one| (one.delivery, (one.at, one.ack))).collect())
}
