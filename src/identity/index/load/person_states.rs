//! Loads the full state of persons, from the cache or else from the database.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::index::{
    match_context::MatchContext,
    memory_index::{MemoryIndex, seq_index},
    number::{Class, is_dummy},
    person_state::{PersonState, SourcedStatement},
};
use crate::repository::{self, Reader};
use db::{Error, Store, Tx};

/// Number of persons read in one query.
pub(in crate::index) const PAGE: usize = 2_000;

/// Adds the full state of each of `persons` (positions in the in-memory person index) to `states`, unless it is already there.
/// Persons who are neither in `preloaded` nor cached are read from the database and cached.
pub(super) async fn load_states(
    db: Reader<'_>,
    context: &MatchContext,
    index: &MemoryIndex,
    preloaded: &BTreeMap<u32, Arc<PersonState>>,
    mut persons: BTreeSet<u32>,
    states: &mut BTreeMap<u32, Arc<PersonState>>,
) -> Result<(), Error> {
    persons.retain(|person| !states.contains_key(person));
    let mut uncached = Vec::new();
    for person in persons {
        match preloaded.get(&person).cloned().or_else(|| index.cached_person(person)) {
            Some(state) => drop(states.insert(person, state)),
            None => uncached.push(person),
        }
    }
    for state in read_from(db, context, &uncached).await? {
        index.cache_person(&state);
        states.insert(seq_index(state.seq), state);
    }
    Ok(())
}

/// Reads the source data and ID numbers of `persons` from the database. Each `u32` is a position in the in-memory person index.
pub(in crate::index) async fn read(tx: &mut Tx, context: &MatchContext, persons: &[u32]) -> Result<Vec<Arc<PersonState>>, Error> {
    read_from(Reader::Tx(tx), context, persons).await
}

/// Like [`read`], inside or outside a transaction.
pub(in crate::index) async fn read_from(
    mut db: Reader<'_>,
    context: &MatchContext,
    persons: &[u32],
) -> Result<Vec<Arc<PersonState>>, Error> {
    let mut states = Vec::with_capacity(persons.len());
    for page in persons.chunks(PAGE) {
        states.extend(to_states(&repository::person_states(db.by_ref(), page).await?, context)?);
    }
    Ok(states)
}

/// Reads the state of the person at this position in the in-memory person index, outside a transaction. Returns `None` if the
/// database has no such person.
pub(in crate::index) async fn read_one(
    store: &Store,
    context: &MatchContext,
    person: u32,
) -> Result<Option<Arc<PersonState>>, Error> {
    let stored = repository::person_states(Reader::Store(store), &[person]).await?;
    Ok(to_states(&stored, context)?.pop())
}

fn to_states(stored: &repository::StoredPersons, context: &MatchContext) -> Result<Vec<Arc<PersonState>>, Error> {
    let mut states: BTreeMap<i64, PersonState> =
        stored.persons().map(|(seq, key)| (seq, PersonState::existing(key, seq))).collect();
    for (seq, part) in stored.parts() {
        let Some(state) = states.get_mut(&seq) else { continue };
        match part {
            repository::PersonPart::Statement { id, sealed, system, at, records, doubted, pinned } => {
                let statement = Arc::new(context.open(id, sealed)?);
                state.statements.push(SourcedStatement { statement, system: system.into(), at, records, doubted, pinned });
            }
            repository::PersonPart::Number { hash, sealed, class, awarded } => {
                let hash = hash.to_owned();
                // A record nearly always gives the number, so it rarely needs decrypting.
                if !state.gives_strong(&hash) {
                    let held = context.held_number_statement(&hash, sealed, class == Class::Old.as_str())?;
                    if held.attributes.number.as_deref().is_some_and(is_dummy) {
                        continue;
                    }
                    state.retained.push(held);
                }
                if awarded {
                    state.awarded.push(hash.clone());
                }
                state.numbers.push(hash);
            }
        }
    }
    let rebuilt = states.into_values().map(|mut state| {
        state.rebuild_profile(&context.rules);
        Arc::new(state)
    });
    Ok(rebuilt.collect())
}
