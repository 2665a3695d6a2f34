//! Dead letters: rejected or parked messages, stored with their bodies and errors so that they can be replayed.

pub mod broker_dlq;
pub mod hold;
mod mask;
pub mod replay;
pub mod repository;
pub mod unsent;

use rustc_hash::FxHashSet;

use db::{Error, Tx};
use errors::Fault;
use model::{clock, event::Event};
use repository::NewDeadLetter;
use settings::keys::Keys;
use telemetry::{log::redact_numbers, record, stage::Stage};

pub use mask::{is_choice, is_event, masked, masked_body};
pub use repository::{DeadLetter, Filter, Group, Selection, State, Summary, count, groups, json_ids, list};

/// Closes dead letters once their records have been processed.
pub mod replayed {
    pub use crate::repository::{CloseReason, ClosedDeadLetter, close};
}

impl DeadLetter {
    /// Creates the dead letter for an event that failed at `stage`. `subscription` is the receiver, or empty for the router,
    /// and `body` is the raw message. Its id is derived from the event, so storing it is idempotent.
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

/// Derives the deterministic id of an event's dead letter at the pipeline `stage`. `subscription` is the receiver, or empty for
/// the router.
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

/// Encrypts and stores dead letters in `tx`, idempotently, and returns which were created or reopened. If a dead letter with
/// the same ID was replayed or discarded, it is reopened and keeps its position among those of its partition key. A body that
/// retention removed is restored.
pub async fn file(tx: &mut Tx, keys: &Keys, dead_letters: &[DeadLetter]) -> Result<FilingResult, Error> {
    // Deduplicate the batch, because an upsert must not touch a row twice.
    let mut ids = FxHashSet::default();
    let dead_letters: Vec<&DeadLetter> = dead_letters.iter().filter(|dead_letter| ids.insert(dead_letter.id.as_str())).collect();
    if dead_letters.is_empty() {
        return Ok(FilingResult::default());
    }
    let existing = repository::count_existing(tx, &ids).await?;
    // The clock may go backwards, so make sure that new ordinals follow the key's existing ones.
    let keyed = dead_letters.iter().filter(|dead_letter| !dead_letter.partition_key.is_empty());
    let keyed: Vec<_> = keyed
        .map(|dead_letter| (dead_letter.partition_key.as_str(), dead_letter.stage.as_str(), dead_letter.subscription.as_str()))
        .collect();
    let first = next_ordinal().max(repository::newest(tx, &keyed).await? + 1);
    let rows = dead_letters.iter().enumerate().map(|(index, dead_letter)| {
        let code = dead_letter.faults.first().map(|fault| fault.code.to_string()).unwrap_or_default();
        // Redact again for lists, because a sender may have named its file after a citizen.
        let faults = redact_numbers(&serde_json::to_string(&dead_letter.faults).unwrap_or_default());
        NewDeadLetter {
            dead_letter,
            code,
            faults,
            encrypted_body: keys.seal(&dead_letter.body),
            ordinal: dead_letter.ordinal.unwrap_or(first + index as i64),
        }
    });
    let filed = repository::upsert(tx, rows.collect()).await?;
    let counted = dead_letters.iter().filter(|dead_letter| filed.contains(&dead_letter.id));
    counted
        .filter_map(|dead_letter| Some((Stage::parse(&dead_letter.stage)?, dead_letter.faults.first()?.code)))
        .for_each(|(stage, code)| record::dead_letter(stage, code));
    Ok(FilingResult { ids: filed, new: dead_letters.len() - existing })
}

/// Returns the ordinal (the sort position among dead letters with the same partition key) for a new dead letter: the current
/// Unix time in nanoseconds. Writing takes more than a nanosecond per dead letter, so a key's ordinals increase.
pub fn next_ordinal() -> i64 {
    i64::try_from(clock::now().unix_timestamp_nanos()).unwrap_or(i64::MAX)
}
