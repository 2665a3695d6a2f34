//! Deltas: the changes that one batch of decisions makes to the in-memory index.
//!
//! The deciding router stores the delta with the batch. Every router, the deciding one included, applies the same bytes, so
//! none has to decrypt and parse the statements of another's batch.
//!
//! A delta holds resulting values and no increments. It can therefore be replayed on an index that was built while decisions
//! went on, and that already has some of its changes.

use std::{collections::BTreeSet, sync::Arc};

use rustc_hash::{FxHashMap, FxHashSet};

use super::{MemoryIndex, seq_index, short_hash};
use crate::index::{
    batch::Batch,
    encoding::{Decoder, Encoder},
    match_context::IndexEntry,
    number::Class,
    person_state::PersonState,
    sound::PhoneticDigest,
};
use crate::linkage::{PersonNo, Rules, value::hash};

/// The operations of a delta. Each is followed by its operands.
const SET_HOLDER: u8 = 0;
const CLEAR_NUMBERED: u8 = 1;
const PUT_ENTRY: u8 = 2;
const REDIRECT: u8 = 3;
const SET_NAME_COUNT: u8 = 4;
const PERSON_CHANGED: u8 = 5;
const RECORD_CHANGED: u8 = 6;
const SET_LAST: u8 = 7;

/// The persons and source records that a catch-up found changed. Whatever was loaded about them before is stale.
#[derive(Default)]
pub(in crate::index) struct Changed {
    /// A revision had no usable delta, so anything may have changed.
    pub(in crate::index) is_everything: bool,
    persons: FxHashSet<u32>,
    /// Hashes of record IDs.
    records: FxHashSet<u64>,
}

impl Changed {
    pub(in crate::index) fn has_person(&self, person: u32) -> bool {
        self.is_everything || self.persons.contains(&person)
    }

    /// Returns whether the source record was created or updated. A merge or a move shows as a change of its person instead.
    pub(in crate::index) fn has_record(&self, id: &str) -> bool {
        self.is_everything || self.records.contains(&hash(id))
    }
}

impl MemoryIndex {
    /// Encodes the changes of a batch that was decided against this index, and whose new persons have their sequence numbers.
    pub(in crate::index) fn delta_of(&self, batch: &Batch<'_>) -> Vec<u8> {
        let at = |person: PersonNo| seq_index(batch.person(person).seq);
        let mut out = Encoder::default();
        for (person, number, _) in &batch.numbers {
            set_holder(&mut out, &number.hash, at(*person), number.class == Class::Strong);
        }
        let mut changed: BTreeSet<u32> = batch.touched.iter().map(|person| at(*person)).collect();
        // Index all ID numbers of these persons again, because one of the two has lost a number.
        for person in batch.transfers.iter().flat_map(|(_, two)| *two) {
            out.number(CLEAR_NUMBERED).number(at(person));
            let state = batch.person(person);
            state.numbers.iter().for_each(|number| set_holder(&mut out, number, at(person), state.gives_strong(number)));
            changed.insert(at(person));
        }
        for moved in &batch.moves {
            put_entry(&mut out, &moved.statement.index_entry, at(moved.to));
            changed.extend([at(moved.from), at(moved.to)]);
        }
        // A statement may have arrived and moved away within the batch. An index that is built from the tables has it under
        // both persons, so do the same.
        for moved in batch.moves_of_stored_persons() {
            put_entry(&mut out, &moved.statement.index_entry, at(moved.from));
        }
        let mut names: FxHashMap<i64, u32> = FxHashMap::default();
        for link in &batch.links {
            put_entry(&mut out, &link.statement.index_entry, at(link.person));
            out.number(RECORD_CHANGED).bytes(hash(link.assertion.id).to_le_bytes());
            for name in link.statement.name.into_iter().flat_map(|(_, name)| [name, 0]) {
                *names.entry(name).or_insert_with(|| self.names.get(&name).copied().unwrap_or_default()) += 1;
            }
        }
        for (name, records) in names {
            out.number(SET_NAME_COUNT).bytes(name.to_le_bytes()).number(records);
        }
        let mut survivors = BTreeSet::new();
        for (retired, _) in batch.merges.iter().filter(|(retired, _)| !batch.states[*retired as usize].is_new) {
            let (old, new) = (seq_index(batch.states[*retired as usize].seq), at(*retired));
            out.number(REDIRECT).number(old).number(new);
            changed.insert(old);
            if survivors.insert(new) {
                for sourced in &batch.person(*retired).statements {
                    put_entry(&mut out, &sourced.statement.index_entry, new);
                }
            }
        }
        changed.extend(batch.pins.iter().map(|(person, _)| at(*person)));
        changed.extend(batch.doubt_changes.iter().map(|(person, ..)| at(*person)));
        for person in changed {
            out.number(PERSON_CHANGED).number(person);
        }
        out.number(SET_LAST).number(seq_index(batch.last));
        out.0
    }

    /// Applies the delta `id`, which leads to `revision`, and adds its persons and records to `changed`. Returns `None`, and
    /// keeps the old revision, if the delta is malformed.
    pub(in crate::index) fn apply_delta(&mut self, delta: &[u8], revision: i64, id: i64, changed: &mut Changed) -> Option<()> {
        let (mut input, mut keys) = (Decoder(delta), Vec::new());
        while !input.0.is_empty() {
            match input.number::<u8>()? {
                SET_HOLDER => self.set_short_holder(input.bytes()?, input.number()?, input.flag()?),
                CLEAR_NUMBERED => self.summary_mut(input.number()?).is_numbered = false,
                PUT_ENTRY => {
                    let entry = read_entry(&mut input, keys)?;
                    self.put(&entry, input.number()?);
                    keys = entry.keys;
                }
                REDIRECT => self.redirect(input.number()?, input.number()?),
                SET_NAME_COUNT => {
                    self.names.insert(i64::from_le_bytes(input.bytes()?), input.number()?);
                }
                PERSON_CHANGED => {
                    let person: u32 = input.number()?;
                    self.states.invalidate(&person);
                    changed.persons.insert(person);
                }
                RECORD_CHANGED => {
                    changed.records.insert(u64::from_le_bytes(input.bytes()?));
                }
                SET_LAST => self.last = self.last.max(input.number::<i64>()?),
                _ => return None,
            }
        }
        (self.revision, self.delta_id) = (Some(revision), id);
        Some(())
    }

    /// Caches the persons that this router's committed batch changed. Call it after applying the batch's delta, which evicts
    /// them. Persons with updated or moved records are left out, so that their statements are reloaded from the database.
    pub(in crate::index) fn cache_persons_of(&self, batch: &Batch<'_>, rules: &Rules) {
        let roots: BTreeSet<PersonNo> = batch.touched.iter().map(|person| batch.root(*person)).collect();
        let updated = batch.links.iter().filter(|link| link.is_known).map(|link| link.person);
        let moved = batch.moves.iter().flat_map(|moved| [moved.from, moved.to]);
        let stale: BTreeSet<PersonNo> = updated.chain(moved).map(|person| batch.root(person)).collect();
        for person in roots.difference(&stale) {
            let mut state = PersonState { is_new: false, ..batch.person(*person).clone() };
            state.rebuild_profile(rules);
            self.cache_person(&Arc::new(state));
        }
    }
}

fn set_holder(out: &mut Encoder, number_hash: &str, person: u32, is_strong: bool) {
    out.number(SET_HOLDER).bytes(short_hash(number_hash)).number(person).number(is_strong);
}

fn put_entry(out: &mut Encoder, entry: &IndexEntry, person: u32) {
    out.number(PUT_ENTRY).count(entry.keys.len());
    for key in &entry.keys {
        out.bytes(key.to_le_bytes());
    }
    out.bytes(entry.sound.to_bytes()).number(entry.is_movable).number(entry.zero_number.is_some());
    if let Some(number) = entry.zero_number {
        out.number(number);
    }
    out.number(person);
}

/// Decodes an index entry. `keys` is a buffer to reuse.
fn read_entry(input: &mut Decoder<'_>, mut keys: Vec<u64>) -> Option<IndexEntry> {
    keys.clear();
    for _ in 0..input.count()? {
        keys.push(u64::from_le_bytes(input.bytes()?));
    }
    let (sound, is_movable) = (PhoneticDigest::from_bytes(input.bytes()?), input.flag()?);
    let zero_number = if input.flag()? { Some(input.number()?) } else { None };
    Some(IndexEntry { keys, sound, is_movable, zero_number })
}
