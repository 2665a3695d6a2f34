//! Loads all candidate persons for a batch, from the in-memory index or, if not cached, from the database.

mod answers;
mod person_states;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use rustc_hash::FxHashMap;

use super::{
    batch::Batch,
    batch_types::LinkedRecord,
    match_context::{MatchContext, Statement},
    memory_index::MemoryIndex,
    number::Class,
    person_state::PersonState,
    remark,
    source_records::{StoredRecord, StoredRecords},
    standard::NormalisedQuery,
};
use crate::linkage::{
    PersonNo, Rules,
    blocks::{RankedCandidate, Ranking},
    engine::NEAR_ENOUGH,
    trailing_zeros::linkable_number,
};
use db::{Arg, Error, Tx};
use person_states::seat;

pub(super) use answers::load_cannot_links;
pub(super) use person_states::{PAGE, read, read_one};

/// Maximum number of candidates loaded per query, best first. Slightly more than are compared, because a link may add new
/// candidates.
const MAX_CANDIDATES: usize = 8;
/// Number of blocking keys shared by all persons with one surname and birth date, in both calendars. With a different name,
/// two ID numbers need more in common to be one citizen's, such as a home or more of the name.
const ONE_BIRTHDAY: u32 = 3;

const SELECT_SURNAMES: &str =
    "SELECT g.number_hash, g.surname FROM {rows} CROSS JOIN number_giver g WHERE g.number_hash = value ->> 0";

/// Builds a batch with all persons that its queries may refer to.
pub(super) async fn load<'a>(
    tx: &mut Tx,
    (lore, hot): (&'a MatchContext, &MemoryIndex),
    asked: &[(&NormalisedQuery, Arc<Statement>)],
    files: &StoredRecords,
) -> Result<Batch<'a>, Error> {
    let mut statements = distinct_statements(lore, asked, files);
    let filed = files.persons(tx).await?;
    let mut persons: BTreeSet<u32> = filed.values().map(|person| hot.root(*person)).collect();
    persons.extend(asked.iter().filter_map(|(asked, _)| hot.holder(&asked.evidence()?.hash)));
    let mut seats = BTreeMap::new();
    seat(tx, (lore, hot), persons, &mut seats).await?;
    statements.extend(disputed(hot, &statements, &seats));
    let near = neighbours(hot, &statements, &seats);
    seat(tx, (lore, hot), near, &mut seats).await?;
    // A number ending in 000 links only if no twin has it too, so load everyone who gives it.
    let (crowded, others): (Vec<u64>, Vec<u64>) =
        uncut(&lore.rules, &statements, &seats).into_iter().partition(|number| hot.is_crowded(*number));
    seat(tx, (lore, hot), hot.persons_with_numbers(others.into_iter()), &mut seats).await?;
    let mut batch = Batch::new(lore, hot.last);
    batch.engine.crowded.extend(crowded);
    // Add persons oldest first, because the older one keeps the key in a merge.
    let places: FxHashMap<u32, PersonNo> =
        seats.into_iter().map(|(person, seat)| (person, batch.add_person(PersonState::clone(&seat)))).collect();
    let at = |person: u32| places.get(&hot.root(person)).copied();
    fill(&mut batch, hot, &statements, at);
    for (asked, _) in asked {
        if let Some(number) = asked.evidence()
            && let Some(person) = hot.holder(&number.hash).and_then(at)
        {
            batch.by_number.insert(number.hash.clone(), person);
        }
    }
    for (reference, StoredRecord { remarks, said, said_id, key }) in &files.by_reference {
        if let Some(person) = filed.get(key).copied().and_then(at) {
            let statement = said.as_ref().map(|said| lore.statement(said_id, said));
            let known = LinkedRecord { person, statement, remarks: remarks.clone() };
            batch.by_reference.insert(reference.clone(), known);
        }
    }
    batch.count_names(asked.iter().map(|(_, statement)| &**statement), &hot.names);
    batch.record_member_names(asked.iter().map(|(asked, _)| *asked));
    load_surnames(tx, &mut batch, &statements).await?;
    let seated = batch.seats.iter().map(|seat| seat.key.as_str()).zip(0..).collect();
    load_cannot_links(tx, &mut batch.engine, &seated).await?;
    answers::load_rejected_numbers(tx, lore, &mut batch, asked).await?;
    Ok(batch)
}

/// Loads the surnames already seen with the ID numbers that the batch's records give but do not own.
async fn load_surnames(tx: &mut Tx, batch: &mut Batch<'_>, statements: &[Arc<Statement>]) -> Result<(), Error> {
    let numbers = batch.track_unowned_numbers(statements.iter().map(|statement| &**statement));
    if !numbers.is_empty() {
        for row in tx.read(SELECT_SURNAMES, &[Arg::rows(numbers)]).await? {
            batch.add_surname(row.str(0), row.str(1));
        }
    }
    Ok(())
}

/// Returns the distinct statements of the queries. For a stored record, the statement combines its stored and new attributes.
fn distinct_statements(
    lore: &MatchContext,
    asked: &[(&NormalisedQuery, Arc<Statement>)],
    files: &StoredRecords,
) -> Vec<Arc<Statement>> {
    let mut spoken = BTreeMap::new();
    for (asked, statement) in asked {
        let on_file = |id: &str| files.by_reference.get(id)?.said.as_ref();
        let before = on_file(&asked.reference_id);
        // The reference may belong to someone else.
        if before.is_none_or(|before| before.name != asked.said.name) {
            spoken.insert(statement.id.clone(), Arc::clone(statement));
        }
        for before in [before, on_file(&asked.named_id)].into_iter().flatten() {
            let statement = lore.followed_by(before, asked);
            spoken.insert(statement.id.clone(), statement);
        }
    }
    spoken.into_values().collect()
}

/// Returns the holders' own statements for ID numbers that the batch gives under another name. Without the number, a holder
/// may match someone else.
fn disputed(hot: &MemoryIndex, statements: &[Arc<Statement>], seats: &BTreeMap<u32, Arc<PersonState>>) -> Vec<Arc<Statement>> {
    let word = |statement: &Arc<Statement>| {
        let (number, (name, _)) = statement.number.as_ref().zip(statement.name)?;
        let holder = seats.get(&hot.holder(&number.hash)?).filter(|holder| !holder.has_name(name))?;
        holder.best_statement_with(&number.hash).cloned()
    };
    statements.iter().filter_map(word).collect()
}

/// Returns the candidates who share the most blocking keys with each statement.
///
/// In a province, everyone shares a birth month or a syllable with a dozen others. If both sides have their own strong ID
/// numbers, the engine does not compare them, so they are not loaded. Namesakes are loaded if either has a record without a
/// number, which may have been linked to the wrong one.
fn neighbours(hot: &MemoryIndex, statements: &[Arc<Statement>], seats: &BTreeMap<u32, Arc<PersonState>>) -> BTreeSet<u32> {
    let undisputed = undisputed(hot, statements, seats);
    let (mut persons, mut ranking) = (BTreeSet::new(), Ranking::default());
    for statement in statements {
        let is_numbered =
            statement.number.as_ref().is_some_and(|number| number.class == Class::Strong && undisputed(&number.hash));
        let near = hot.rank_candidates(&statement.found.keys, &mut ranking).iter().take(MAX_CANDIDATES);
        let is_stranger = |near: &RankedCandidate| hot.is_stranger(near.person, statement.found.sound);
        // The statement's likely person has no movable record that could go to a namesake.
        let is_settled = near.clone().all(|near| near.shared < NEAR_ENOUGH || is_stranger(near) || hot.is_settled(near.person));
        let is_left_out = |near: &RankedCandidate| match is_stranger(near) {
            true => near.shared <= ONE_BIRTHDAY,
            false => near.shared < NEAR_ENOUGH && is_settled && hot.is_settled(near.person),
        };
        persons.extend(near.filter(|near| !(is_numbered && is_left_out(near))).map(|near| near.person));
    }
    persons
}

/// Returns the terms of the valid ID numbers ending in 000 that the statements or loaded persons give.
fn uncut(rules: &Rules, statements: &[Arc<Statement>], seats: &BTreeMap<u32, Arc<PersonState>>) -> BTreeSet<u64> {
    let said = statements.iter().filter_map(|statement| linkable_number(rules, &*statement.record));
    let seated = seats.values().filter_map(|seat| linkable_number(rules, &*seat.profile));
    said.chain(seated).map(|number| number.term()).collect()
}

/// Returns a predicate for undisputed ID number hashes: all statements give the number under one name, which is also its
/// holder's. Under another name it may be a relative's.
fn undisputed<'s>(
    hot: &MemoryIndex,
    statements: &'s [Arc<Statement>],
    seats: &BTreeMap<u32, Arc<PersonState>>,
) -> impl Fn(&str) -> bool + use<'s> {
    let mut names: FxHashMap<&str, Option<u64>> = FxHashMap::default();
    for (number, statement) in statements.iter().filter_map(|statement| Some((statement.number.as_ref()?, statement))) {
        let holder = hot.holder(&number.hash).and_then(|holder| seats.get(&holder));
        let name = statement.name.map(|(name, _)| name).filter(|name| holder.is_none_or(|holder| holder.has_name(*name)));
        names.entry(&number.hash).and_modify(|known| *known = known.filter(|_| *known == name)).or_insert(name);
    }
    move |number| names.get(number).is_some_and(Option::is_some)
}

/// Indexes the blocking keys and ID numbers of the loaded persons in the batch.
fn fill(batch: &mut Batch<'_>, hot: &MemoryIndex, statements: &[Arc<Statement>], at: impl Fn(u32) -> Option<PersonNo>) {
    let mut keys: Vec<u64> = statements.iter().flat_map(|statement| &statement.found.keys).copied().collect();
    keys.sort_unstable();
    keys.dedup();
    for key in keys {
        for person in hot.blocks.get(key).iter().copied().filter_map(&at) {
            batch.engine.put(key, person);
        }
    }
    for (person, seat) in (0..).zip(&batch.seats) {
        batch.by_number.extend(seat.numbers.iter().map(|number| (number.clone(), person)));
    }
}

/// Parses the space-separated remarks of a link. Unknown remarks are dropped.
pub(super) fn remarks(text: &str) -> impl Iterator<Item = &'static str> + '_ {
    text.split(' ').filter_map(|word| remark::ALL.into_iter().find(|known| *known == word))
}
