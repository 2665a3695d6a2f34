//! Dead letters: rejected or parked messages, stored with their bodies and errors so that they can be replayed.

pub mod broker_dlq;
pub mod hold;
mod lists;
mod mask;
pub mod replay;
pub mod replayed;
pub mod unsent;

use rustc_hash::FxHashSet;
use serde::Serialize;
use serde_json::{Value, json};

use db::{Error, Tx};
use errors::Fault;
use model::{clock, event::Event};
use settings::keys::Keys;
use telemetry::{log::redact_numbers, record, stage::Stage};

pub use lists::{Filter, Group, Summary, count, groups, list};
pub use mask::{is_choice, is_event, masked, masked_body};

/// The lifecycle state of a dead letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Parked,
    Rejected,
    /// An operator requested a replay, which a running hub will publish.
    Replaying,
    /// The replay is on the bus, but the router or lane has not processed it yet.
    Underway,
    Replayed,
    Discarded,
}

impl State {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Parked => "parked",
            Self::Rejected => "rejected",
            Self::Replaying => "replaying",
            Self::Underway => "underway",
            Self::Replayed => "replayed",
            Self::Discarded => "discarded",
        }
    }
}

/// A rejected or parked message, with its origin, errors and body.
#[derive(Debug, Clone)]
pub struct DeadLetter {
    pub id: String,
    pub state: State,
    /// decode, map, route or deliver
    pub stage: String,
    /// Empty before dispatch.
    pub subscription: String,
    pub partition_key: String,
    pub event_id: String,
    pub occurrence: String,
    pub system: String,
    pub bookdate: String,
    pub dataset: String,
    /// The twelve-digit division code, or empty for a row that produced no event.
    pub division: String,
    pub faults: Vec<Fault>,
    /// The original message. Encrypted in the database.
    pub body: Vec<u8>,
    /// The ordinal among its key's dead letters, if inherited from an earlier dead letter of the same message.
    pub ordinal: Option<i64>,
}

impl DeadLetter {
    /// Creates the dead letter of an event. Its id is derived, so storing it is idempotent.
    pub fn of_event<R>(event: &Event<R>, stage: &str, subscription: &str, state: State, faults: Vec<Fault>, body: &[u8]) -> Self {
        Self {
            id: dead_letter_id(event, stage, subscription),
            state,
            stage: stage.to_owned(),
            subscription: subscription.to_owned(),
            partition_key: event.partitionkey.as_str().to_owned(),
            event_id: event.id.as_str().to_owned(),
            occurrence: event.occurrence.as_str().to_owned(),
            system: event.system().as_str().to_owned(),
            bookdate: event.bookdate.clone(),
            dataset: event.dataset().as_str().to_owned(),
            division: event.division.clone(),
            faults,
            body: body.to_vec(),
            ordinal: None,
        }
    }
}

/// Returns the id that an event's dead letter has at a stage and for a receiver.
pub fn dead_letter_id<R>(event: &Event<R>, stage: &str, subscription: &str) -> String {
    model::event::Occurrence::derive(&event.id, &format!("{stage}/{subscription}/{}", event.occurrence)).as_str().to_owned()
}

/// The result of storing a batch of dead letters.
#[derive(Debug, Default)]
pub struct FilingResult {
    /// The ids of the dead letters that were created or reopened.
    pub ids: FxHashSet<String>,
    /// How many of them never existed before, or are rows that had been fixed in the meantime.
    pub new: usize,
}

/// Matches a rejected row that was valid when it was read again. If it is rejected once more, it counts as new.
const FIXED_ROW: &str = "(dead.state = 'replayed' AND dead.stage IN ('decode', 'map'))";

/// Stores dead letters in a transaction, idempotently. A replayed or discarded dead letter is reopened and keeps its ordinal
/// within its key. A body that retention removed is restored.
pub async fn file(tx: &mut Tx, keys: &Keys, dead_letters: &[DeadLetter]) -> Result<FilingResult, Error> {
    // Deduplicate the batch, because an upsert must not touch a row twice.
    let mut ids = FxHashSet::default();
    let dead_letters: Vec<&DeadLetter> = dead_letters.iter().filter(|dead_letter| ids.insert(dead_letter.id.as_str())).collect();
    if dead_letters.is_empty() {
        return Ok(FilingResult::default());
    }
    let ids_json = json_ids(ids.iter().copied());
    let existing =
        format!("SELECT id FROM dead WHERE id IN (SELECT value ->> 0 FROM {{rows}}) AND COALESCE(NOT {FIXED_ROW}, FALSE)");
    let existing = tx.read(&existing, &[ids_json.into()]).await?.len();
    // The clock may go backwards, so make sure that new ordinals follow the key's existing ones.
    let keyed = dead_letters.iter().filter(|dead_letter| !dead_letter.partition_key.is_empty());
    let keyed: Vec<_> = keyed
        .map(|dead_letter| (dead_letter.partition_key.as_str(), dead_letter.stage.as_str(), dead_letter.subscription.as_str()))
        .collect();
    let first = next_ordinal().max(hold::newest(tx, &keyed).await? + 1);
    let row = |(index, dead_letter): (usize, &&DeadLetter)| {
        let code = dead_letter.faults.first().map(|fault| fault.code.to_string()).unwrap_or_default();
        // Redact again for lists, because a sender may have named its file after a citizen.
        let faults = redact_numbers(&serde_json::to_string(&dead_letter.faults).unwrap_or_default());
        json!([
            dead_letter.id,
            dead_letter.state.as_str(),
            dead_letter.stage,
            dead_letter.subscription,
            dead_letter.partition_key,
            dead_letter.event_id,
            dead_letter.occurrence,
            dead_letter.system,
            dead_letter.bookdate,
            dead_letter.dataset,
            code,
            faults,
            keys.seal(&dead_letter.body),
            dead_letter.ordinal.unwrap_or(first + index as i64),
            dead_letter.division
        ])
    };
    let rows: Vec<Value> = dead_letters.iter().enumerate().map(row).collect();
    let sql = format!(
        "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, faults, body, at, note, place, division) \
         SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, value ->> 6, value ->> 7, value ->> 8, value ->> 9, \
         value ->> 10, value ->> 11, value ->> 12, $2, '', CAST(value ->> 13 AS BIGINT), value ->> 14 FROM {{rows}} WHERE true \
         ON CONFLICT (id) DO UPDATE SET state = excluded.state, code = excluded.code, faults = excluded.faults, at = excluded.at, \
         body = CASE WHEN dead.body = '' THEN excluded.body ELSE dead.body END, \
         bookdate = CASE WHEN {FIXED_ROW} THEN excluded.bookdate ELSE dead.bookdate END \
         WHERE dead.state NOT IN ('parked', 'rejected') RETURNING id"
    );
    let filed = tx.read(&sql, &[Value::Array(rows).to_string().into(), clock::millis().into()]).await?;
    let filed: FxHashSet<String> = filed.iter().map(|row| row.text(0)).collect();
    let counted = dead_letters.iter().filter(|dead_letter| filed.contains(&dead_letter.id));
    counted
        .filter_map(|dead_letter| Some((Stage::parse(&dead_letter.stage)?, dead_letter.faults.first()?.code)))
        .for_each(|(stage, code)| record::dead_letter(stage, code));
    Ok(FilingResult { ids: filed, new: dead_letters.len() - existing })
}

/// Returns the ordinal for a new dead letter: the current Unix time in nanoseconds. Writing takes more than a nanosecond per
/// dead letter, so a key's ordinals increase.
pub fn next_ordinal() -> i64 {
    i64::try_from(clock::now().unix_timestamp_nanos()).unwrap_or(i64::MAX)
}

/// Formats ids as the JSON parameter for a `{rows}` placeholder.
pub fn json_ids<'a>(ids: impl Iterator<Item = &'a str>) -> String {
    Value::Array(ids.map(|id| json!([id])).collect()).to_string()
}
