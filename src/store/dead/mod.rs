//! Dead letters: what was rejected or parked, with its body, its faults and a way back.

pub mod hold;
mod lists;
mod mask;
pub mod replayed;
pub mod unsent;

use rustc_hash::FxHashSet;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{Error, Tx};
use base::{
    clock,
    config::keys::Keys,
    envelope::Event,
    error::Fault,
    telemetry::{log::blank_numbers, record, stage::Stage},
};

pub use lists::{Filter, Group, Summary, count, groups, list};
pub use mask::{is_choice, is_event, masked, masked_body};

/// Where a letter stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Parked,
    Rejected,
    /// An operator asked for it; a running hub sends it on its way.
    Replaying,
    /// The bus has it again; the router or the lane has not dealt with it yet.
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

/// One message set aside.
#[derive(Debug, Clone)]
pub struct Letter {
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
    /// Twelve digits; empty for a row that gave no event.
    pub division: String,
    pub faults: Vec<Fault>,
    /// As it came; sealed in the store.
    pub body: Vec<u8>,
    /// Its turn among the letters of its key, if it has one from an earlier letter of the same message.
    pub place: Option<i64>,
}

impl Letter {
    /// A letter about an event. Its id is derived, so that filing it twice keeps one.
    pub fn of_event<R>(event: &Event<R>, stage: &str, subscription: &str, state: State, faults: Vec<Fault>, body: &[u8]) -> Self {
        Self {
            id: letter_id(event, stage, subscription),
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
            place: None,
        }
    }
}

/// Id of the letter that an event has at a stage, should it be set aside there.
pub fn letter_id<R>(event: &Event<R>, stage: &str, subscription: &str) -> String {
    base::envelope::Occurrence::derive(&event.id, &format!("{stage}/{subscription}/{}", event.occurrence)).as_str().to_owned()
}

/// What filing did.
#[derive(Debug, Default)]
pub struct Filed {
    /// Letters that are set aside now and were not before.
    pub ids: FxHashSet<String>,
    /// How many of them were never there at all, or had been good meanwhile.
    pub new: usize,
}

/// A refused row that was good when it was read again: should it be refused once more, it is counted once more.
const MENDED: &str = "(dead.state = 'replayed' AND dead.stage IN ('decode', 'map'))";

/// Files letters inside a transaction. Filing a letter again changes nothing, unless it was replayed or discarded since:
/// then it is set aside again, and keeps its place among the letters of its key. A body that has gone with time comes back.
pub async fn file(tx: &mut Tx, keys: &Keys, letters: &[Letter]) -> Result<Filed, Error> {
    // One letter twice in a batch is one letter; a statement may not touch a row twice.
    let mut ids = FxHashSet::default();
    let letters: Vec<&Letter> = letters.iter().filter(|letter| ids.insert(letter.id.as_str())).collect();
    if letters.is_empty() {
        return Ok(Filed::default());
    }
    let old = json_ids(ids.iter().copied());
    let known = format!("SELECT id FROM dead WHERE id IN (SELECT value ->> 0 FROM {{rows}}) AND COALESCE(NOT {MENDED}, FALSE)");
    let known = tx.read(&known, &[old.into()]).await?.len();
    // A clock may be set back: what is set aside now stands behind the letters that its key has.
    let held = letters.iter().filter(|letter| !letter.partition_key.is_empty());
    let held: Vec<_> = held.map(|one| (one.partition_key.as_str(), one.stage.as_str(), one.subscription.as_str())).collect();
    let first = place().max(hold::newest(tx, &held).await? + 1);
    let row = |(index, letter): (usize, &&Letter)| {
        let code = letter.faults.first().map(|fault| fault.code.to_string()).unwrap_or_default();
        // The second guard of lists: a sender may have named its file after a citizen.
        let faults = blank_numbers(&serde_json::to_string(&letter.faults).unwrap_or_default());
        json!([
            letter.id,
            letter.state.as_str(),
            letter.stage,
            letter.subscription,
            letter.partition_key,
            letter.event_id,
            letter.occurrence,
            letter.system,
            letter.bookdate,
            letter.dataset,
            code,
            faults,
            keys.seal(&letter.body),
            letter.place.unwrap_or(first + index as i64),
            letter.division
        ])
    };
    let rows: Vec<Value> = letters.iter().enumerate().map(row).collect();
    let sql = format!(
        "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, faults, body, at, note, place, division) \
         SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, value ->> 6, value ->> 7, value ->> 8, value ->> 9, \
         value ->> 10, value ->> 11, value ->> 12, $2, '', CAST(value ->> 13 AS BIGINT), value ->> 14 FROM {{rows}} WHERE true \
         ON CONFLICT (id) DO UPDATE SET state = excluded.state, code = excluded.code, faults = excluded.faults, at = excluded.at, \
         body = CASE WHEN dead.body = '' THEN excluded.body ELSE dead.body END, \
         bookdate = CASE WHEN {MENDED} THEN excluded.bookdate ELSE dead.bookdate END \
         WHERE dead.state NOT IN ('parked', 'rejected') RETURNING id"
    );
    let filed = tx.read(&sql, &[Value::Array(rows).to_string().into(), clock::millis().into()]).await?;
    let filed: FxHashSet<String> = filed.iter().map(|row| row.text(0)).collect();
    let counted = letters.iter().filter(|letter| filed.contains(&letter.id));
    counted
        .filter_map(|letter| Some((Stage::parse(&letter.stage)?, letter.faults.first()?.code)))
        .for_each(|(stage, code)| record::dead_letter(stage, code));
    Ok(Filed { ids: filed, new: letters.len() - known })
}

/// Nanoseconds since 1970. Writing a batch takes longer than one nanosecond a letter, so places of one key grow.
pub fn place() -> i64 {
    i64::try_from(clock::now().unix_timestamp_nanos()).unwrap_or(i64::MAX)
}

/// Ids as the rows of a statement.
pub fn json_ids<'a>(ids: impl Iterator<Item = &'a str>) -> String {
    Value::Array(ids.map(|id| json!([id])).collect()).to_string()
}
