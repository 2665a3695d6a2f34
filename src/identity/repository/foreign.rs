//! Statements on the tables of other crates.

use db::{Arg, Error, Rows, Store, Tx};

// LEDGER
/// An event that is filed under a person key.
pub struct PersonEvent {
    pub person_key: String,
    pub event_id: String,
    /// The space-separated marks of the source records behind the mention.
    pub marks: String,
}

/// An event's mention of a person, to store.
pub struct Mention<'a> {
    pub person: &'a str,
    pub event: &'a str,
    /// The space-separated marks of the source records behind the mention. Empty if the event has moved to another person.
    pub marks: String,
}

/// A person key that an event was sent under.
pub struct SentUnder<'a> {
    pub person: &'a str,
    pub event: &'a str,
}

/// Files events under person keys, and replaces the marks of those that are already filed. The rows must be sorted.
///
/// # Errors
/// The database failed.
pub async fn upsert_mentions(tx: &mut Tx, mentions: &[Mention<'_>]) -> Result<(), Error> {
    if mentions.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO person_event (person_key, event_id, records) SELECT value ->> 0, value ->> 1, value ->> 2 FROM {rows} \
         WHERE true ON CONFLICT (person_key, event_id) DO UPDATE SET records = excluded.records \
         WHERE person_event.records <> excluded.records";
    tx.put(sql, [Arg::rows(mentions.iter().map(|mention| (mention.person, mention.event, &mention.marks)))]).await
}

/// Files events under keys without marks: each was sent under that key, but no longer refers to it. Existing rows stay.
///
/// # Errors
/// The database failed.
pub async fn record_sent_under(tx: &mut Tx, sent: &[SentUnder<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO person_event (person_key, event_id, records) SELECT value ->> 0, value ->> 1, '' FROM {rows} \
         WHERE true ON CONFLICT DO NOTHING";
    tx.put(sql, [Arg::rows(sent.iter().map(|one| (one.person, one.event)))]).await
}

/// Returns the events that are filed under the given person keys and still refer to them.
///
/// # Errors
/// The database failed.
pub async fn events_of_persons(tx: &mut Tx, keys: Rows) -> Result<Vec<PersonEvent>, Error> {
    let sql = "SELECT e.person_key, e.event_id, e.records FROM {rows} CROSS JOIN person_event e \
         WHERE e.person_key = value ->> 0 AND e.records <> ''";
    let rows = tx.read(sql, &[keys.into()]).await?;
    Ok(rows.iter().map(|row| PersonEvent { person_key: row.text(0), event_id: row.text(1), marks: row.text(2) }).collect())
}

/// Returns the IDs of all events that were ever filed under a person key.
///
/// # Errors
/// The database failed.
pub async fn event_ids_of(tx: &mut Tx, key: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT event_id FROM person_event WHERE person_key = $1";
    Ok(tx.read(sql, &[key.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the JSON bodies of the manual decisions with this event ID, newest first.
///
/// # Errors
/// The database failed.
pub async fn decision_bodies(store: &Store, event_id: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT body FROM ledger WHERE event_id = $1 AND kind = 'decided' ORDER BY at DESC, seq DESC";
    Ok(store.read(sql, &[event_id.into()]).await?.iter().map(|row| row.text(0)).collect())
}

// VERSIONS
/// One version of an object.
pub struct ObjectVersion {
    pub object_id: String,
    pub event_id: String,
    pub system: String,
}

impl ObjectVersion {
    fn of(row: &db::Row) -> Self {
        Self { object_id: row.text(0), event_id: row.text(1), system: row.text(2) }
    }
}

/// One version of a fact's object.
pub struct FactVersion {
    pub version: ObjectVersion,
    pub dataset: String,
    pub subject: String,
}

/// A fact's object and system, and the ID of an object that belongs to it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct RelatedObject<'a> {
    pub object_id: &'a str,
    pub system: &'a str,
    pub related_id: String,
}

/// A household or case that a fact belongs to.
pub struct FactTie {
    pub object_id: String,
    /// The household or case, as `system/kind/value`.
    pub group: String,
    /// When the fact was stored.
    pub at: i64,
}

/// A fact that is linked to a person key.
pub struct LinkedFact {
    pub person_key: String,
    pub event_id: String,
    pub object_id: String,
    /// The encrypted body of a household fact. Empty for other datasets.
    pub household_body: String,
    /// When the fact was stored.
    pub at: i64,
}

/// A new encrypted body for one version of a fact.
pub struct NewBody<'a> {
    pub object_id: &'a str,
    pub event_id: &'a str,
    pub sealed: String,
}

/// A link from a fact to a person key.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct PersonLink<'a> {
    pub object_id: &'a str,
    pub person: &'a str,
}

/// Moves the alerts on a fact from one person key to another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct AlertMove<'a> {
    pub object_id: &'a str,
    pub from: &'a str,
    pub to: &'a str,
}

/// The latest version of an object.
pub struct LastVersion {
    pub is_delete: bool,
    pub event_id: String,
}

/// Returns the latest version of an object.
///
/// # Errors
/// The database failed.
pub async fn last_version(store: &Store, object_id: &str) -> Result<Option<LastVersion>, Error> {
    let rows = store.read("SELECT said, event_id FROM fence WHERE object_id = $1", &[object_id.into()]).await?;
    Ok(rows.first().map(|row| LastVersion { is_delete: row.str(0).starts_with("delete:"), event_id: row.text(1) }))
}

/// Returns all versions of the facts that refer to one of the given person keys.
///
/// # Errors
/// The database failed.
pub async fn fact_versions_of_persons(tx: &mut Tx, keys: Rows) -> Result<Vec<FactVersion>, Error> {
    let sql = "WITH named AS (SELECT f.object_id, f.event_id, f.system, f.dataset, f.subject \
            FROM (SELECT value ->> 0 AS k FROM {rows}) g \
            CROSS JOIN fact_link l CROSS JOIN fact f WHERE l.kind = 'person' AND l.value = g.k AND f.object_id = l.object_id) \
         SELECT object_id, event_id, system, dataset, subject FROM named \
         UNION SELECT n.object_id, p.event_id, n.system, n.dataset, n.subject FROM named n CROSS JOIN object_past p \
         WHERE p.object_id = n.object_id";
    let rows = tx.read(sql, &[keys.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| FactVersion { version: ObjectVersion::of(row), dataset: row.text(3), subject: row.text(4) })
        .collect())
}

/// Returns all versions of the related objects, each labelled with the object ID and system of its fact.
///
/// # Errors
/// The database failed.
pub async fn related_versions(tx: &mut Tx, related: &[RelatedObject<'_>]) -> Result<Vec<ObjectVersion>, Error> {
    let sql = "SELECT value ->> 0, event_id, value ->> 1 FROM {rows} CROSS JOIN fence WHERE object_id = value ->> 2 \
         UNION ALL SELECT value ->> 0, event_id, value ->> 1 FROM {rows} CROSS JOIN object_past WHERE object_id = value ->> 2";
    let related = Arg::rows(related.iter().map(|one| (one.object_id, one.system, &one.related_id)));
    Ok(tx.read(sql, &[related]).await?.iter().map(ObjectVersion::of).collect())
}

/// Returns the households and cases of the facts that refer to one of the given person keys.
///
/// # Errors
/// The database failed.
pub async fn fact_ties_of_persons(tx: &mut Tx, keys: Rows) -> Result<Vec<FactTie>, Error> {
    let sql = "SELECT f.object_id, f.system || '/' || t.kind || '/' || t.value, f.at FROM (SELECT value ->> 0 AS k FROM {rows}) g \
         CROSS JOIN fact_link l CROSS JOIN fact f CROSS JOIN fact_link t WHERE l.kind = 'person' AND l.value = g.k \
         AND f.object_id = l.object_id AND t.object_id = l.object_id AND COALESCE(t.kind IN ('household', 'case') AND t.gone = 0, FALSE)";
    let rows = tx.read(sql, &[keys.into()]).await?;
    Ok(rows.iter().map(|row| FactTie { object_id: row.text(0), group: row.text(1), at: row.int(2) }).collect())
}

/// Returns the facts that are currently linked to the given person keys.
///
/// # Errors
/// The database failed.
pub async fn facts_of_persons(tx: &mut Tx, keys: Rows) -> Result<Vec<LinkedFact>, Error> {
    let sql = "SELECT l.value, f.event_id, f.object_id, CASE WHEN f.dataset = 'household' THEN f.body ELSE '' END, f.at \
         FROM (SELECT value ->> 0 AS k FROM {rows}) g CROSS JOIN fact_link l CROSS JOIN fact f \
         WHERE l.kind = 'person' AND l.value = g.k AND l.gone = 0 AND f.object_id = l.object_id";
    let fact = |row: &db::Row| LinkedFact {
        person_key: row.text(0),
        event_id: row.text(1),
        object_id: row.text(2),
        household_body: row.text(3),
        at: row.int(4),
    };
    Ok(tx.read(sql, &[keys.into()]).await?.iter().map(fact).collect())
}

/// Replaces the bodies of facts that are still at the given version.
///
/// # Errors
/// The database failed.
pub async fn replace_fact_bodies(tx: &mut Tx, bodies: &[NewBody<'_>]) -> Result<(), Error> {
    if bodies.is_empty() {
        return Ok(());
    }
    let sql = "UPDATE fact SET body = value ->> 2 FROM {rows} WHERE object_id = value ->> 0 AND event_id = value ->> 1";
    let rows = Arg::rows(bodies.iter().map(|body| (body.object_id, body.event_id, &body.sealed)));
    tx.execute(sql, &[rows]).await.map(drop)
}

/// Links facts to persons, or with `is_gone` marks these links as ended.
///
/// # Errors
/// The database failed.
pub async fn set_person_links(tx: &mut Tx, links: &[PersonLink<'_>], is_gone: bool) -> Result<(), Error> {
    if links.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO fact_link (object_id, kind, value, gone) SELECT value ->> 0, 'person', value ->> 1, $2 FROM {rows} \
         WHERE true ON CONFLICT (object_id, kind, value) DO UPDATE SET gone = excluded.gone";
    let rows = Arg::rows(links.iter().map(|link| (link.object_id, link.person)));
    tx.execute(sql, &[rows, i64::from(is_gone).into()]).await.map(drop)
}

/// Moves the alerts on facts to other persons.
///
/// # Errors
/// The database failed.
pub async fn move_alerts(tx: &mut Tx, moves: &[AlertMove<'_>]) -> Result<(), Error> {
    if moves.is_empty() {
        return Ok(());
    }
    let sql = "UPDATE alert SET person_key = value ->> 2 FROM {rows} WHERE object_id = value ->> 0 AND person_key = value ->> 1";
    let rows = Arg::rows(moves.iter().map(|alert| (alert.object_id, alert.from, alert.to)));
    tx.execute(sql, &[rows]).await.map(drop)
}
