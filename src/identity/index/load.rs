//! Loads all candidate persons for a batch, from the in-memory index or, if not cached, from the database.

mod person_states;
mod review_decisions;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use rustc_hash::FxHashMap;

use super::{
    batch::Batch,
    batch_types::LinkedRecord,
    match_context::{MatchContext, Statement},
    memory_index::{Changed, MemoryIndex},
    number::Class,
    person_state::PersonState,
    remark,
    source_records::{StoredRecord, StoredRecords},
    standard::NormalisedQuery,
};
use crate::linkage::{
    PersonNo, Rules,
    blocks::{RankedCandidate, Ranking},
    engine::MIN_SHARED_KEYS,
    trailing_zeros::linkable_number,
};
use crate::repository::{self, Reader};
use db::Error;
use model::event::PersonKey;
use person_states::load_states;

pub(super) use person_states::{PAGE, read, read_from, read_one};
pub(super) use review_decisions::load_cannot_links;

/// Maximum number of candidates loaded per query, best first. Slightly more than are compared, because a link may add new
/// candidates.
const MAX_CANDIDATES: usize = 8;
/// Number of blocking keys shared by all persons with one surname and birth date, in both calendars. With a different name,
/// two ID numbers need more in common to be one citizen's, such as a home or more of the name.
const SAME_BIRTH_DATE_KEYS: u32 = 3;

/// What the previous [`load`] of the same batch read. The next one reads only what is missing here.
#[derive(Default)]
pub(super) struct Preloaded {
    /// The index position of the person of each stored record.
    filed: Option<FxHashMap<PersonKey, u32>>,
    /// The loaded persons. A large batch has more than the cache holds.
    states: BTreeMap<u32, Arc<PersonState>>,
}

impl Preloaded {
    /// Drops whatever has changed since the previous load. Returns whether the stored records of `queries` must be read again.
    pub(super) fn evict(&mut self, changed: &Changed, queries: &[&NormalisedQuery]) -> bool {
        self.states.retain(|person, _| !changed.has_person(*person));
        let are_records_stale = queries.iter().flat_map(|query| query.ids()).any(|id| changed.has_record(id))
            || self.filed.iter().flat_map(FxHashMap::values).any(|person| changed.has_person(*person));
        if are_records_stale {
            self.filed = None;
        }
        are_records_stale
    }
}

/// Builds the working state for matching a batch of person queries, by loading every person they may refer to: those of their
/// stored records, holders of their ID numbers, and similar candidates. Also loads the reviewers' earlier decisions about those
/// persons.
pub(super) async fn load<'a>(
    mut db: Reader<'_>,
    context: &'a MatchContext,
    index: &MemoryIndex,
    queries: &[(&NormalisedQuery, Arc<Statement>)],
    stored: &StoredRecords,
    preloaded: &mut Preloaded,
) -> Result<Batch<'a>, Error> {
    let mut statements = distinct_statements(context, queries, stored);
    let filed = match preloaded.filed.take() {
        Some(filed) => filed,
        None => stored.persons(db.by_ref()).await?,
    };
    let mut persons: BTreeSet<u32> = filed.values().map(|person| index.root(*person)).collect();
    persons.extend(queries.iter().filter_map(|(queries, _)| index.holder(&queries.evidence()?.hash)));
    let mut states = BTreeMap::new();
    load_states(db.by_ref(), context, index, &preloaded.states, persons, &mut states).await?;
    statements.extend(disputed(index, &statements, &states));
    let near = neighbours(index, &statements, &states);
    load_states(db.by_ref(), context, index, &preloaded.states, near, &mut states).await?;
    // A number ending in 000 links only if no twin has it too, so load everyone who gives it.
    let (crowded, others): (Vec<u64>, Vec<u64>) =
        zero_numbers(&context.rules, &statements, &states).into_iter().partition(|number| index.is_crowded(*number));
    load_states(db.by_ref(), context, index, &preloaded.states, index.persons_with_numbers(others.into_iter()), &mut states)
        .await?;
    let mut batch = Batch::new(context, index.last);
    batch.engine.crowded.extend(crowded);
    // Add persons oldest first, because the older one keeps the key in a merge.
    let numbers: FxHashMap<u32, PersonNo> =
        states.iter().map(|(person, state)| (*person, batch.add_person(PersonState::clone(state)))).collect();
    let at = |person: u32| numbers.get(&index.root(person)).copied();
    index_loaded_persons(&mut batch, index, &statements, at);
    for (queries, _) in queries {
        if let Some(number) = queries.evidence()
            && let Some(person) = index.holder(&number.hash).and_then(at)
        {
            batch.by_number.insert(number.hash.clone(), person);
        }
    }
    for (reference, StoredRecord { remarks, attributes, statement_id, key }) in &stored.by_reference {
        if let Some(person) = filed.get(key).copied().and_then(at) {
            let statement = attributes.as_ref().map(|attributes| context.statement(statement_id, attributes));
            let linked = LinkedRecord { person, statement, remarks: remarks.clone() };
            batch.by_reference.insert(reference.clone(), linked);
        }
    }
    *preloaded = Preloaded { filed: Some(filed), states };
    batch.count_names(queries.iter().map(|(_, statement)| &**statement), &index.names);
    batch.record_member_names(queries.iter().map(|(queries, _)| *queries));
    load_surnames(db.by_ref(), &mut batch, &statements).await?;
    let by_key = batch.states.iter().map(|state| state.key.as_str()).zip(0..).collect();
    load_cannot_links(db.by_ref(), &mut batch.engine, &by_key).await?;
    review_decisions::load_rejected_numbers(db, context, &mut batch, queries).await?;
    Ok(batch)
}

/// Loads into `batch` the surnames already seen with the resident ID numbers that its records give but do not own, to detect
/// numbers that many persons share.
async fn load_surnames(db: Reader<'_>, batch: &mut Batch<'_>, statements: &[Arc<Statement>]) -> Result<(), Error> {
    let numbers = batch.track_unowned_numbers(statements.iter().map(|statement| &**statement));
    if !numbers.is_empty() {
        for seen in repository::number_surnames(db, &numbers).await? {
            batch.add_surname(&seen.number_hash, &seen.surname);
        }
    }
    Ok(())
}

/// Returns the distinct sets of person attributes (statements) to find candidates for in a batch of queries. For a record that
/// is already stored, the set combines its stored and new attributes.
fn distinct_statements(
    context: &MatchContext,
    queries: &[(&NormalisedQuery, Arc<Statement>)],
    stored: &StoredRecords,
) -> Vec<Arc<Statement>> {
    let mut distinct = BTreeMap::new();
    for (queries, statement) in queries {
        let on_file = |id: &str| stored.by_reference.get(id)?.attributes.as_ref();
        let before = on_file(&queries.reference_id);
        // The reference may belong to someone else.
        if before.is_none_or(|before| before.name != queries.attributes.name) {
            distinct.insert(statement.id.clone(), Arc::clone(statement));
        }
        for before in [before, on_file(&queries.named_id)].into_iter().flatten() {
            let statement = context.followed_by(before, queries);
            distinct.insert(statement.id.clone(), statement);
        }
    }
    distinct.into_values().collect()
}

/// Returns the attributes of ID number holders who may lose their number in this batch, because they might then match someone
/// else. A holder is at risk if one of `statements` (incoming records' attributes) uses the number under another name. The
/// result has the holder's most complete attributes with that number.
fn disputed(index: &MemoryIndex, statements: &[Arc<Statement>], states: &BTreeMap<u32, Arc<PersonState>>) -> Vec<Arc<Statement>> {
    let holder_statement = |statement: &Arc<Statement>| {
        let (number, (name, _)) = statement.number.as_ref().zip(statement.name)?;
        let holder = states.get(&index.holder(&number.hash)?).filter(|holder| !holder.has_name(name))?;
        holder.best_statement_with(&number.hash).cloned()
    };
    statements.iter().filter_map(holder_statement).collect()
}

/// Selects the persons to load as match candidates for `statements` (incoming records' attributes), and returns their positions
/// in the in-memory index. Takes at most `MAX_CANDIDATES` per statement, those sharing the most blocking keys.
///
/// In a province, everyone shares a birth month or a syllable with a dozen others. Such weak candidates are skipped if both
/// sides have their own valid 18-digit ID numbers, because the engine would not compare them. Namesakes are loaded if either
/// has a record without a number, which may have been matched to the wrong person.
fn neighbours(index: &MemoryIndex, statements: &[Arc<Statement>], states: &BTreeMap<u32, Arc<PersonState>>) -> BTreeSet<u32> {
    let undisputed = undisputed(index, statements, states);
    let (mut persons, mut ranking) = (BTreeSet::new(), Ranking::default());
    for statement in statements {
        let is_numbered =
            statement.number.as_ref().is_some_and(|number| number.class == Class::Strong && undisputed(&number.hash));
        let near = index.rank_candidates(&statement.index_entry.keys, &mut ranking).iter().take(MAX_CANDIDATES);
        let is_stranger = |near: &RankedCandidate| index.is_stranger(near.person, statement.index_entry.sound);
        // The statement's likely person has no movable record that could go to a namesake.
        let is_settled =
            near.clone().all(|near| near.shared < MIN_SHARED_KEYS || is_stranger(near) || index.is_settled(near.person));
        let is_skipped = |near: &RankedCandidate| match is_stranger(near) {
            true => near.shared <= SAME_BIRTH_DATE_KEYS,
            false => near.shared < MIN_SHARED_KEYS && is_settled && index.is_settled(near.person),
        };
        persons.extend(near.filter(|near| !(is_numbered && is_skipped(near))).map(|near| near.person));
    }
    persons
}

/// Returns the matching engine's terms (hashed values) for the valid resident ID numbers ending in 000 that the incoming
/// records' `statements` or the loaded persons' `states` give.
fn zero_numbers(rules: &Rules, statements: &[Arc<Statement>], states: &BTreeMap<u32, Arc<PersonState>>) -> BTreeSet<u64> {
    let stated = statements.iter().filter_map(|statement| linkable_number(rules, &*statement.record));
    let loaded = states.values().filter_map(|state| linkable_number(rules, &*state.profile));
    stated.chain(loaded).map(|number| number.term()).collect()
}

/// Returns a predicate that says whether a resident ID number's hash is undisputed: all `statements` (incoming records'
/// attributes) give the number under one name, which is also its holder's. Under another name the number may be a relative's.
fn undisputed<'s>(
    index: &MemoryIndex,
    statements: &'s [Arc<Statement>],
    states: &BTreeMap<u32, Arc<PersonState>>,
) -> impl Fn(&str) -> bool + use<'s> {
    let mut names: FxHashMap<&str, Option<u64>> = FxHashMap::default();
    for (number, statement) in statements.iter().filter_map(|statement| Some((statement.number.as_ref()?, statement))) {
        let holder = index.holder(&number.hash).and_then(|holder| states.get(&holder));
        let name = statement.name.map(|(name, _)| name).filter(|name| holder.is_none_or(|holder| holder.has_name(*name)));
        names.entry(&number.hash).and_modify(|existing| *existing = existing.filter(|_| *existing == name)).or_insert(name);
    }
    move |number| names.get(number).is_some_and(Option::is_some)
}

/// Registers the loaded persons in `batch` under their ID numbers, and under the blocking keys they share with `statements`
/// (incoming records' attributes). `at` maps a position in the in-memory person index to the person's index in the batch, if
/// loaded.
fn index_loaded_persons(
    batch: &mut Batch<'_>,
    index: &MemoryIndex,
    statements: &[Arc<Statement>],
    at: impl Fn(u32) -> Option<PersonNo>,
) {
    let mut keys: Vec<u64> = statements.iter().flat_map(|statement| &statement.index_entry.keys).copied().collect();
    keys.sort_unstable();
    keys.dedup();
    for key in keys {
        for person in index.blocks.get(key).iter().copied().filter_map(&at) {
            batch.engine.put(key, person);
        }
    }
    for (person, state) in (0..).zip(&batch.states) {
        batch.by_number.extend(state.numbers.iter().map(|number| (number.clone(), person)));
    }
}

/// Parses the space-separated data quality remarks stored with a source record's assignment to a person. Unknown remarks are
/// dropped.
pub(super) fn remarks(text: &str) -> impl Iterator<Item = &'static str> + '_ {
    text.split(' ').filter_map(|word| remark::ALL.into_iter().find(|known| *known == word))
}
