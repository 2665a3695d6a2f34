//! Records that are newer than the last word of their object, although their time is older.
//!
//! Router, lake and partners go by the sequence, so such a record gets the one that it needs. Its time stays as it is.
//!
//! - One that has its time from the hub's clock says what holds now. The last word was read while that clock was ahead.
//! - One in a full file whose key an earlier full file did not have is [back](sources::load::back), with its old time.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use time::{Duration, OffsetDateTime};

use crate::{
    event::EventMaker,
    spec::{AdapterSpec, FileNameCache},
};
use db::{Arg, Error, Store};
use errors::{Code, Fault};
use mapping::{MapRuntime, Mapped, Row};
use model::{
    china::keyed_hash::KeyedHash,
    clock,
    event::{Event, EventId, Op},
};
use sources::{
    Batch,
    load::{self, back},
};

/// A row of an object that the adapter does not know.
const NO_PROGRAM: Code = Code::new(3040);

/// So far lifts may have taken a word beyond the beginning of its day, a millisecond each.
const LIFTED_MS: i64 = 60_000;

/// The place of a row in its batch, and of an output among those of the row.
pub(crate) type Place = (usize, usize);

/// The last word of an object.
struct Last {
    sequence: i64,
    is_deletion: bool,
}

/// A batch that has been read.
pub(crate) struct Read<'a> {
    pub spec: &'a AdapterSpec,
    pub hash: &'a KeyedHash,
    pub batch: &'a Batch,
    /// What the clock of its programs said.
    pub now: OffsetDateTime,
}

/// The sequences that records get in place of their own; nearly always none.
#[derive(Default)]
pub(crate) struct Lifts(FxHashMap<Place, i64>);

/// The ids that the lifted outputs of a row had before. Occurrences are derived from these: they are the same after a crash, whatever
/// the router has heard since.
#[derive(Default)]
pub(crate) struct Before(Vec<(usize, EventId)>);

impl Before {
    pub fn id(&self, output: usize) -> Option<&EventId> {
        self.0.iter().find(|(index, _)| *index == output).map(|(_, id)| id)
    }
}

impl Lifts {
    /// What its program makes of the row at place `number`, with the sequences that the outputs need.
    pub fn map(
        &self,
        spec: &AdapterSpec,
        maker: &EventMaker,
        runtime: &mut MapRuntime,
        name: &mut FileNameCache,
        number: usize,
        row: &Row,
    ) -> Result<(Vec<Mapped>, Before), Vec<Fault>> {
        let Some(mapper) = spec.mapper(&row.object) else {
            let fault = Fault::new(NO_PROGRAM, format!("the adapter has no object `{}`", row.object));
            return Err(vec![fault.hint("add it to adapter.toml")]);
        };
        let mut outputs = spec.apply_counter(name, row, mapper.run(runtime, row)?)?;
        let mut before = Before::default();
        for output in &mut outputs {
            if let Some(sequence) = self.0.get(&(number, output.index)) {
                before.0.push((output.index, maker.make(output.clone(), row, "").id));
                output.sequence = *sequence;
            }
        }
        Ok((outputs, before))
    }
}

impl Read<'_> {
    /// Maps the batch, a second time if any of its `records` needs another sequence.
    ///
    /// # Errors
    /// The store failed, or a program does not compile. That is no fault of the rows, which stay with their source.
    pub async fn lifted<T>(
        &self,
        store: &Store,
        mut map: impl FnMut(&Lifts) -> T,
        records: fn(&T) -> Vec<(Place, &Event)>,
    ) -> Result<T, Error> {
        let objects = self.batch.rows.chunk_by(|one, next| one.object == next.object);
        let programs = objects.filter_map(|rows| self.spec.mapper(&rows[0].object));
        if let Some(fault) = programs.filter_map(|program| program.ensure_compiled().err()).flatten().next() {
            return Err(Error::Unfit(Box::new(fault)));
        }
        let mapped = map(&Lifts::default());
        let lifts = self.lifts(store, &records(&mapped)).await?;
        Ok(if lifts.0.is_empty() { mapped } else { map(&lifts) })
    }

    /// Holds the records of the batch against the last words of their objects, where any of them may need it.
    async fn lifts(&self, store: &Store, records: &[(Place, &Event)]) -> Result<Lifts, Error> {
        let deletions = back::deletions(store, &self.spec.slug, self.batch.load.as_ref()).await?;
        let reads_clock = self.spec.objects.iter().any(|object| object.mapper.reads_clock());
        // Most programs that read the clock do so only where a file has no day.
        let lately = self.millis() - 2 * clock::DAY_MS;
        let mut asked = Vec::new();
        for (place, event) in records {
            if (reads_clock && event.sequence > lately) || deletions.last().is_some_and(|newest| event.sequence <= *newest) {
                asked.push((event.object_id(), *place, event.sequence));
            }
        }
        if asked.is_empty() {
            return Ok(Lifts::default());
        }
        let objects: BTreeSet<&str> = asked.iter().map(|(object, ..)| object.as_str()).collect();
        let words = last_words(store, Arg::rows(&objects)).await?;
        Ok(self.judge(&asked, &words, &deletions))
    }

    fn millis(&self) -> i64 {
        self.now.unix_timestamp() * 1_000
    }

    /// Whether a word is of the time since a file that is read again was read first: it is later by right.
    fn came_since(&self, sequence: i64) -> bool {
        self.batch.first_read.is_some_and(|first| first.at < sequence && sequence <= clock::millis())
    }

    fn judge(&self, asked: &[(String, Place, i64)], words: &FxHashMap<String, Last>, deletions: &BTreeSet<i64>) -> Lifts {
        // A file may have several versions of a key: of one moment the later holds, and may be a deletion.
        let mut newest: FxHashMap<&str, (i64, Place)> = FxHashMap::default();
        for (object, place, sequence) in asked {
            let known = newest.entry(object.as_str()).or_insert((*sequence, *place));
            *known = (*known).max((*sequence, *place));
        }
        // No program says where a time comes from. One that is a day later on the next day is the clock's.
        let mut tomorrow = MapRuntime::new(self.hash, self.now + Duration::DAY);
        let mut lifts = Lifts::default();
        for (object, place, sequence) in asked {
            let Some(last) = words.get(object).filter(|last| last.sequence > *sequence) else { continue };
            let is_missed = last.is_deletion && deletions.contains(&last.sequence);
            let is_ahead = was_ahead(last.sequence, *sequence, self.millis()) && !self.came_since(last.sequence);
            if !is_missed && !is_ahead {
                continue;
            }
            let Some(output) = self.output(&mut tomorrow, *place) else { continue };
            if is_ahead && output.sequence.checked_sub(*sequence) == Some(clock::DAY_MS) {
                lifts.0.insert(*place, last.sequence.saturating_add(1));
            } else if is_missed && newest.get(object.as_str()) == Some(&(*sequence, *place)) && self.may_be_back(&output) {
                // Of two words with one sequence the later holds; and whatever is newer than the deletion stays newer.
                lifts.0.insert(*place, last.sequence);
            }
        }
        lifts
    }

    fn output(&self, runtime: &mut MapRuntime, (row, index): Place) -> Option<Mapped> {
        let row = self.batch.rows.get(row)?;
        let outputs = self.spec.mapper(&row.object)?.run(runtime, row).ok()?;
        outputs.into_iter().find(|output| output.index == index)
    }

    /// Not where an object without loads speaks of the dataset too, whose own deletion it may have been.
    fn may_be_back(&self, output: &Mapped) -> bool {
        let mut speakers = self.spec.objects.iter().filter(|object| object.datasets.contains(&output.dataset));
        output.op == Op::Upsert && output.is_ordered_by_time() && speakers.all(|object| load::has_options(&object.options))
    }
}

/// Whether only a clock that was ahead makes the `last` word newer than a record of the clock. One of this morning is rightly newer
/// than `%today`: the list that is read at noon may have been written in the night.
fn was_ahead(last: i64, own: i64, now: i64) -> bool {
    last > now || last.saturating_sub(own) < LIFTED_MS
}

async fn last_words(store: &Store, objects: Arg) -> Result<FxHashMap<String, Last>, Error> {
    let sql = "SELECT object_id, sequence, said FROM {rows} CROSS JOIN fence WHERE object_id = value ->> 0";
    let rows = store.read(sql, &[objects]).await?;
    Ok(rows
        .iter()
        .map(|row| (row.text(0), Last { sequence: row.int(1), is_deletion: row.str(2).starts_with("delete:") }))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A list that is dated `%today` undid a deletion of that morning.
    #[test]
    fn only_a_word_of_the_future_is_overtaken() {
        let (today, noon) = (clock::DAY_MS, clock::DAY_MS + clock::DAY_MS / 2);
        let lasts = [today + clock::DAY_MS, today + 2, today + clock::DAY_MS / 3];
        assert_eq!(lasts.map(|last| was_ahead(last, today, noon)), [true, true, false]);
    }
}
