//! The words of one source object, who was sent each of them, and the copies that are still kept.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::Books;
use base::envelope::{DeliveryId, Event, EventId, Occurrence, SubscriptionId, id::first_version, objects_of};
use store::{
    Error, Store,
    copies::Kept,
    ledger::{
        Kind, line,
        receipt::{self, Receipt},
    },
};

const EVENTS: &str = "SELECT event_id, sequence, said, CAST(1 AS BIGINT) FROM fence WHERE object_id = $1 \
     UNION ALL SELECT event_id, sequence, '', CAST(0 AS BIGINT) FROM object_past WHERE object_id = $1";

/// One receiver of a word.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct To {
    pub subscription: String,
    pub agreement: String,
    pub purpose: String,
    pub occurrence: String,
    /// The ledger proves that it has it, also when the store has forgotten the receipt.
    pub is_proven: bool,
}

impl To {
    /// The delivery under which it went there.
    pub fn delivery(&self) -> String {
        let occurrence = Occurrence::from(self.occurrence.as_str());
        DeliveryId::derive(&occurrence, &SubscriptionId::from(self.subscription.as_str())).as_str().to_owned()
    }
}

/// One word of the object.
#[derive(Debug, Clone, Default)]
pub(super) struct Version {
    pub event_id: String,
    pub sequence: i64,
    /// The object's last word, whether it is one that was passed on or not.
    newest: bool,
    /// It is the newest and says that the object is gone.
    pub deleted: bool,
    /// When it was passed on, and where that stands in the ledger: the words of a batch have one time.
    at: (i64, i64),
    pub to: Vec<To>,
    pub persons: Vec<String>,
    /// Who was told with it that the object is gone, and by which delivery.
    pub withdrawn: BTreeMap<String, String>,
    /// Delivery and event of those withdrawals, unless the word itself is the deletion that went.
    withdrawals: Vec<(String, String)>,
    /// What the ledger has of its own deliveries.
    receipts: Vec<Receipt>,
}

impl Version {
    pub fn to(&self, subscription: &str) -> Option<&To> {
        self.to.iter().find(|to| to.subscription == subscription)
    }
}

/// The words that were passed on to somebody, oldest first. `also` is one that is known by itself: records that passed before
/// earlier words were kept are found by their last word only.
pub(super) async fn of(store: &Store, object: &str, also: Option<(&str, i64)>) -> Result<Vec<Version>, Error> {
    let mut words = with_withdrawals(store, object, also).await?;
    words.retain(|word| !word.to.is_empty());
    Ok(words)
}

/// The same, and those that went to nobody and only withdrew the object.
pub(super) async fn with_withdrawals(store: &Store, object: &str, also: Option<(&str, i64)>) -> Result<Vec<Version>, Error> {
    let mut found: BTreeMap<String, Version> = BTreeMap::new();
    let mut add = |event: String, sequence: i64, said: &str, newest: bool| {
        let one = found.entry(event.clone()).or_insert_with(|| Version { event_id: event, sequence, ..Version::default() });
        one.newest |= newest;
        one.deleted |= said.starts_with("delete:");
    };
    for row in store.read(EVENTS, &[object.into()]).await? {
        add(row.text(0), row.int(1), &row.text(2), row.int(3) == 1);
    }
    if let Some((event, sequence)) = also {
        add(event.to_owned(), sequence, "", false);
    }
    let lines = line::of(store, found.keys()).await?;
    let delivered = lines.iter().filter(|line| line.is(Kind::Delivered));
    let proven: BTreeSet<String> = delivered.filter_map(|line| Some(line.said()["delivery"].as_str()?.to_owned())).collect();
    for line in lines.iter().filter(|line| line.is(Kind::Received)) {
        if let Some(version) = found.get_mut(&line.event_id) {
            receive(version, (line.at, line.seq), &line.said());
            version.to.iter_mut().for_each(|to| to.is_proven = proven.contains(&to.delivery()));
        }
    }
    for line in lines.iter().filter(|line| line.is(Kind::Delivered)) {
        if let Some(version) = found.get_mut(&line.event_id) {
            version.receipts.extend(receipt::proven_by(line));
        }
    }
    let mut versions: Vec<Version> = found.into_values().collect();
    versions.retain(|version| !version.to.is_empty() || !version.withdrawn.is_empty());
    versions.sort_by_key(|version| (version.newest, version.sequence, version.at));
    Ok(versions)
}

/// The schema that names an object of which somebody says the version. A later version has objects of its own, unless its events
/// [widen](Event::widens) the first: it is meant if the store knows the object, and the event if there is one, under it.
pub(super) async fn naming(
    store: &Store,
    (source, dataschema, subject): (&str, &str, &str),
    event: Option<&str>,
) -> Result<String, Error> {
    let first = first_version(dataschema).into_owned();
    if first != dataschema {
        for object in objects_of(source, dataschema, subject) {
            let words = store.read(EVENTS, &[object.into()]).await?;
            if words.iter().any(|word| event.is_none_or(|event| word.str(0) == event)) {
                return Ok(dataschema.to_owned());
            }
        }
    }
    Ok(first)
}

/// A record that was set aside and came again has a second row; a later one counts.
fn receive(version: &mut Version, at: (i64, i64), body: &Value) {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    for (to, delivery) in body["withdrawn"].as_object().into_iter().flatten() {
        version.withdrawn.insert(to.clone(), text(delivery));
        let event = EventId::new(version.event_id.as_str()).withdrawal(&text(&body["occurrence"]), to);
        version.withdrawals.push((text(delivery), event.to_string()));
    }
    // A repeat goes to nobody, and its persons are not looked for.
    let Some(receivers) = body["to"].as_array().filter(|receivers| !receivers.is_empty()) else { return };
    version.at = at;
    for to in receivers {
        version.to.retain(|known| to[0] != known.subscription.as_str());
        version.to.push(To {
            subscription: text(&to[0]),
            agreement: text(&to[1]),
            purpose: text(&to[2]),
            occurrence: text(&body["occurrence"]),
            is_proven: false,
        });
    }
    version.persons = body["persons"].as_array().into_iter().flatten().map(text).collect();
}

/// What was sent under these delivery ids, as far as copies are kept.
pub(super) async fn copies(books: &Books, deliveries: &[String]) -> Result<BTreeMap<String, Event>, Error> {
    let ids: Vec<&str> = deliveries.iter().map(String::as_str).collect();
    let copies = Kept::Sent.read(&books.store, &books.keys, &ids).await?;
    Ok(copies.into_iter().filter_map(|(id, body)| Some((id, serde_json::from_slice(&body).ok()?))).collect())
}

/// The deliveries among these that have a receipt: when, and which.
pub(super) async fn receipts(store: &Store, deliveries: &[String]) -> Result<BTreeMap<String, (i64, String)>, Error> {
    let rows: Value = deliveries.iter().map(|id| json!({ "d": id })).collect();
    let sql = "SELECT r.delivery_id, r.at, r.receipt FROM {rows} JOIN receipt r ON r.delivery_id = value ->> 'd'";
    Ok(store.read(sql, &[(&rows).into()]).await?.iter().map(|row| (row.text(0), (row.int(1), row.text(2)))).collect())
}

/// The same of what went with these words, from the ledger: the store forgets receipts. It is asked again only for the withdrawals
/// among the deliveries, which are events of their own.
pub(super) async fn proven(
    store: &Store,
    words: &[Version],
    deliveries: &[String],
) -> Result<BTreeMap<String, (i64, String)>, Error> {
    let (mut receipts, mut events) = (Vec::new(), Vec::new());
    for word in words {
        receipts.extend_from_slice(&word.receipts);
        events.extend(
            word.withdrawals.iter().filter(|(delivery, _)| deliveries.contains(delivery)).map(|(_, event)| event.clone()),
        );
    }
    receipts.extend(receipt::proven(store, events).await?);
    Ok(receipts.into_iter().map(|one| (one.delivery, (one.at, one.word))).collect())
}
