//! Applies the linking engine's merges and record moves to the person states and links of a batch.

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

use super::Batch;
use crate::{
    index::{
        batch_types::{Assertion, Move},
        match_context::Statement,
        person_state::SourcedStatement,
    },
    linkage::PersonNo,
};

impl<'a> Batch<'a> {
    /// Updates this batch's person states and pending writes for the source records that the matching engine has reassigned to
    /// other persons since the last call. `assertion` is the record that caused the moves.
    pub(super) fn apply_moves(&mut self, assertion: Assertion<'a>) {
        for moved in std::mem::take(&mut self.engine.moves) {
            let (from, to) = (self.root(moved.from), self.root(moved.to));
            if from == to {
                continue;
            }
            let members = 0..PersonNo::try_from(self.states.len()).unwrap_or_default();
            let members: Vec<PersonNo> = members.filter(|member| self.engine.root(*member) == from).collect();
            for member in members {
                let is_moved = |sourced: &mut SourcedStatement| sourced.statement.record.id == moved.record;
                let sourced: Vec<SourcedStatement> = self.states[member as usize].statements.extract_if(.., is_moved).collect();
                let Some(statement) = sourced.first().map(|sourced| Arc::clone(&sourced.statement)) else { continue };
                self.states[to as usize].statements.extend(sourced);
                self.move_links(&statement, from, to);
                let engine = &self.engine;
                let is_known = |known: &&mut Move<'_>| known.statement.id == statement.id && engine.root(known.to) == from;
                match self.moves.iter_mut().find(is_known) {
                    Some(known) => known.to = to,
                    None => self.moves.push(Move { statement, from: member, to, assertion }),
                }
            }
            self.touched.extend([from, to]);
        }
    }

    /// Reassigns from the person `from` to the person `to` the source records whose current attributes are `statement`,
    /// including those records' pending writes in this batch.
    fn move_links(&mut self, statement: &Statement, from: PersonNo, to: PersonNo) {
        let engine = &self.engine;
        let moved =
            self.by_reference.iter_mut().filter(|(_, known)| engine.root(known.person) == from && known.has_statement(statement));
        let records: HashSet<&str> = moved
            .map(|(id, known)| {
                known.person = to;
                id.as_str()
            })
            .collect();
        self.links.iter_mut().filter(|link| records.contains(link.assertion.id)).for_each(|link| link.person = to);
    }

    /// Applies the person merges that the matching engine has made since the last call: moves each merged person's ID numbers
    /// and record attributes to the survivor, and queues the merge for writing. `assertion` is the record that caused the
    /// merges.
    pub(super) fn apply_merges(&mut self, assertion: Assertion<'a>) {
        if self.engine.counts.merges == self.merges.len() as u64 {
            return;
        }
        let applied: BTreeSet<PersonNo> = self.merges.iter().map(|(person, _)| *person).collect();
        let persons = 0..PersonNo::try_from(self.states.len()).unwrap_or_default();
        let merged: Vec<PersonNo> =
            persons.filter(|person| self.engine.root(*person) != *person && !applied.contains(person)).collect();
        for retired in merged {
            let survivor = self.engine.root(retired);
            let retired_state = &mut self.states[retired as usize];
            let (numbers, statements) =
                (std::mem::take(&mut retired_state.numbers), std::mem::take(&mut retired_state.statements));
            let (kept, awarded) = (std::mem::take(&mut retired_state.retained), std::mem::take(&mut retired_state.awarded));
            let state = &mut self.states[survivor as usize];
            state.retained.extend(kept);
            state.numbers.extend(numbers);
            state.awarded.extend(awarded);
            state.statements.extend(statements);
            self.touched.insert(survivor);
            self.merges.push((retired, assertion));
            // The holder of an ID number and a person doubted for giving it may now be the same person.
            self.clear_number_doubts(survivor);
        }
    }
}
