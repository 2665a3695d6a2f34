//! Lookup by valid ID numbers that end in 000.
//!
//! A spreadsheet may have truncated several numbers to the same one, so nobody holds such a number. It is stored beside each
//! person who claims it and is recomputed with the golden record. A lookup finds the only claimant who has a name.

mod secondary;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::Value as Json;

use super::{
    IdentityKeys, StoreIndex, decision_lock,
    golden::{self, GoldenRecord},
    load,
    match_context::MatchContext,
    memory_index::{MemoryIndex, seq_index},
    number::with_genuine_zeros,
    person_state::{PersonState, SourcedStatement},
    prepare, write,
};
use crate::linkage::{
    PersonNo,
    profile::Profile,
    trailing_zeros::{claimed, is_whole_name, proves_truncation},
    value::{Kind, Number, Value},
};
use db::{Arg, Error, Rows, Store, Tx};

pub use secondary::secondary_numbers;

/// Number of ID numbers that startup processes in one transaction.
const PAGE: usize = 500;

/// Selects the claimants of the given numbers. A person who holds another number is excluded, even if no record gives it any
/// more.
const CLAIMANTS: &str = "SELECT u.number_hash, p.person_key, p.profile FROM {rows} CROSS JOIN person_uncut u CROSS JOIN person p \
     WHERE u.number_hash = value ->> 0 AND p.person_key = u.person_key AND p.state = 'active' AND NOT EXISTS \
     (SELECT 1 FROM person_identifier i WHERE i.person_key = p.person_key AND i.active = 1 AND i.class <> 'document')";
pub(super) const CLAIM: &str = "INSERT INTO person_uncut (person_key, number_hash) SELECT value ->> 0, value ->> 1 FROM {rows} \
     WHERE 1 = 1 ON CONFLICT (person_key) DO UPDATE SET number_hash = excluded.number_hash";
/// Selects the given persons who have no row in `person_uncut`. Input rows: person sequence numbers.
const SELECT_UNINDEXED: &str = "SELECT p.seq FROM {rows} JOIN person p ON p.seq = CAST(value ->> 0 AS BIGINT) \
     WHERE NOT EXISTS (SELECT 1 FROM person_uncut u WHERE u.person_key = p.person_key)";
/// Selects one event per person, because a merge must name the event that caused it.
const EVENTS: &str = "SELECT s.person_key, MIN(s.event_id) FROM {rows} CROSS JOIN source_record s WHERE s.person_key = value ->> 0 \
     GROUP BY s.person_key";

/// The person that a number ending in 000 resolves to.
pub struct Claimant {
    /// Hash of the number.
    pub hash: String,
    pub key: String,
    /// Empty if no record gives a name.
    pub name: String,
    is_named: bool,
    is_truncated: bool,
}

/// Resolves those of `numbers` that are valid and end in 000. Does not query the database if there are none.
///
/// A holder in `person_identifier` takes priority, because an old 15-digit number was not truncated.
///
/// # Errors
/// The database failed.
pub async fn resolve_claimants(store: &Store, keys: &IdentityKeys, numbers: &[&str]) -> Result<Vec<Claimant>, Error> {
    let hash_of = |number: Number| keys.number_hash(number.text());
    let hashes: BTreeSet<String> = numbers.iter().copied().filter_map(with_genuine_zeros).map(hash_of).collect();
    if hashes.is_empty() {
        return Ok(Vec::new());
    }
    let mut claimants: BTreeMap<String, Vec<Claimant>> = BTreeMap::new();
    for row in store.read(CLAIMANTS, &[Arg::rows(hashes)]).await? {
        let golden = golden::open(keys, row.str(2))?;
        // The row may outlive the records that gave the number.
        let Some(number) = of_golden(&golden).filter(|number| keys.number_hash(number.text()) == row.str(0)) else { continue };
        let text = |field: &str| golden.0.get(field).map(|field_value| field_value.value.clone()).unwrap_or_default();
        let is_named = Value::read(Kind::Name, &text("name")).is_some_and(|name| is_whole_name(&name));
        let is_truncated = Value::read(Kind::Category, &text("sex")).is_some_and(|sex| proves_truncation(&number, &sex));
        let claimant = Claimant { hash: row.text(0), key: row.text(1), name: text("name"), is_named, is_truncated };
        claimants.entry(row.text(0)).or_default().push(claimant);
    }
    Ok(claimants.into_values().filter_map(sole_claimant).collect())
}

fn sole_claimant(mut claimants: Vec<Claimant>) -> Option<Claimant> {
    if claimants.iter().any(|claimant| claimant.is_named) {
        claimants.retain(|claimant| claimant.is_named);
    }
    let last = claimants.pop()?;
    (claimants.is_empty() && !last.is_truncated).then_some(last)
}

/// Returns the number in a person's encrypted profile, if it is valid and ends in 000. Other persons may claim it too.
pub fn of_profile(keys: &IdentityKeys, profile: &str) -> Option<String> {
    Some(of_golden(&golden::open(keys, profile).ok()?)?.text().to_owned())
}

pub(super) fn of_golden(golden: &GoldenRecord) -> Option<Number> {
    with_genuine_zeros(&golden.0.get("id_number")?.value)
}

/// Returns rows for [`CLAIM`], for the few of these persons whose records give such a number.
pub(super) fn claims<'s>(states: impl Iterator<Item = &'s PersonState>, context: &MatchContext) -> Rows {
    let has_one =
        |sourced: &SourcedStatement| sourced.statement.attributes.number.as_deref().and_then(with_genuine_zeros).is_some();
    let states = states.filter(|state| state.statements.iter().any(has_one));
    let claims: BTreeMap<_, _> = states.map(|state| (&state.key, claim(state, context))).collect();
    claims.into_iter().collect()
}

/// Returns the number hash to store for a person. Empty if the number cannot be that person's only one.
fn claim(state: &PersonState, context: &MatchContext) -> String {
    let mut profile = Profile::default();
    state.statements.iter().filter(|sourced| !sourced.doubted).for_each(|sourced| profile.absorb(&sourced.statement.record));
    claimed(&context.rules, &profile).map(|number| context.keys.number_hash(number.text())).unwrap_or_default()
}

impl StoreIndex {
    /// Backfills the claims that earlier versions did not write. They treated every such number as truncated, and created a
    /// person for each nameless record.
    ///
    /// It runs at every start, because an old router may have kept running alongside the new ones.
    pub(super) async fn backfill_zero_numbers(&self) -> Result<(), Error> {
        let numbers = self.unindexed_numbers().await?;
        for page in numbers.chunks(PAGE) {
            let mut index = self.lock_memory_index(&|_, _| {}).await?;
            let mut tx = self.store.begin().await?;
            let revision = decision_lock::lock(&mut tx).await?;
            if prepare::forget_if_ahead(&self.context, &mut index, revision) {
                return Err(Error::Conflict("the database is behind the in-memory person index".to_owned()));
            }
            prepare::catch_up(&mut tx, &self.context, &mut index, revision).await?;
            merge_and_index(&mut tx, (&self.context, &*index), page).await?;
            tx.commit().await?;
        }
        Ok(())
    }

    /// Returns the terms of the numbers given by a person who has no claim row. Usually there are none, and the decision lock is
    /// not needed.
    async fn unindexed_numbers(&self) -> Result<Vec<u64>, Error> {
        let claims = self.memory.lock().await.all_number_persons();
        let mut numbers: BTreeSet<u64> = BTreeSet::new();
        for page in claims.chunks(load::PAGE) {
            let persons = [Arg::rows(page.iter().map(|(_, person)| *person))];
            let rows = self.store.read(SELECT_UNINDEXED, &persons).await?;
            let unindexed: BTreeSet<u32> = rows.iter().map(|row| seq_index(row.int(0))).collect();
            numbers.extend(page.iter().filter(|(_, person)| unindexed.contains(person)).map(|(number, _)| *number));
        }
        Ok(Vec::from_iter(numbers))
    }
}

/// Merges the persons that these numbers link, and writes a claim row for each remaining person. Idempotent.
async fn merge_and_index(tx: &mut Tx, (context, index): (&MatchContext, &MemoryIndex), numbers: &[u64]) -> Result<(), Error> {
    let persons = Vec::from_iter(index.persons_with_numbers(numbers.iter().copied()));
    let states = load::read(tx, context, &persons).await?;
    let merges = find_merges(tx, context, &states, numbers).await?;
    let keys = [Arg::rows(merges.iter().map(|[old, _]| &old.key))];
    let events: BTreeMap<String, String> = tx.read(EVENTS, &keys).await?.iter().map(|row| (row.text(0), row.text(1))).collect();
    decision_lock::lock_and_increment(tx).await?;
    let at = decision_lock::next_timestamp(tx).await?;
    let mut remaining = BTreeSet::from_iter(persons);
    let mut retired: Vec<Json> = Vec::new();
    for [old, new] in merges {
        let event = events.get(old.key.as_str()).map_or("", String::as_str);
        retired.push(write::retired_row(old.key.as_str(), new.key.as_str(), "evidence", event, at));
        remaining.remove(&seq_index(old.seq));
    }
    write::retire(tx, retired).await?;
    let states = load::read(tx, context, &Vec::from_iter(remaining)).await?;
    let profiles = write::golden_rows(states.iter().map(|state| &**state), context)?;
    // Also write a row for persons who no longer give the number, or every start would process them again.
    let rows: Rows = states.iter().map(|state| (&state.key, claim(state, context))).collect();
    write::execute_rows(tx, write::CHANGE_PERSONS, profiles, &[]).await?;
    write::execute_rows(tx, CLAIM, rows, &[]).await
}

/// Returns the pairs of retired and surviving person that these numbers link. `states` must be ordered oldest first.
async fn find_merges<'s>(
    tx: &mut Tx,
    context: &MatchContext,
    states: &'s [Arc<PersonState>],
    numbers: &[u64],
) -> Result<Vec<[&'s PersonState; 2]>, Error> {
    let mut engine = context.engine();
    let by_key: BTreeMap<&str, PersonNo> =
        states.iter().map(|state| (state.key.as_str(), engine.add_stored_person(state.to_engine_person()))).collect();
    load::load_cannot_links(tx, &mut engine, &by_key).await?;
    numbers.iter().for_each(|number| engine.merge_by_zero_number(*number));
    let retired = by_key.into_values().filter(|person| engine.root(*person) != *person);
    Ok(retired.map(|person| [&*states[person as usize], &*states[engine.root(person) as usize]]).collect())
}
