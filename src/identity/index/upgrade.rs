//! One-time steps that complete the person index of a database in format 1 or 2. Both are idempotent. Run them after
//! [`StoreIndex::check_keys`].

mod merge_log;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    StoreIndex,
    catch_up::catch_up,
    decision_lock, load,
    match_context::MatchContext,
    memory_index::{MemoryIndex, seq_index},
    person_state::PersonState,
    write, zero_numbers,
};
use crate::{
    linkage::PersonNo,
    repository::{self, Reader},
};
use db::{Error, Store, Tx};

/// Number of ID numbers that are processed in one transaction.
const PAGE: usize = 500;

/// Backfills the log of what each merge in a format 1 database moved, so that those merges can be undone or split.
///
/// A person whose stored attributes are corrupt is skipped with a warning, because a failed upgrade step would keep the hub
/// from starting.
///
/// # Errors
/// The database failed.
pub async fn log_old_merges(index: &StoreIndex) -> Result<(), Error> {
    for person in repository::persons_with_unlogged_merges(&index.store).await? {
        let mut tx = index.store.begin().await?;
        repository::lock_decisions(&mut tx).await?;
        match index.backfill_merge_log(&mut tx, &person).await {
            Err(error @ Error::Incompatible(_)) => {
                tracing::warn!(code = %db::sealed::UNDECRYPTABLE, %error, "cannot log the old merges of a person, so they cannot be undone");
            }
            result => {
                result?;
                tx.commit().await?;
            }
        }
    }
    Ok(())
}

/// Upgrade step: makes persons findable by valid ID numbers that end in 000, and merges the persons whom such a number shows to
/// be the same.
///
/// Database format 1 treated every such number as truncated, and has a separate person for each nameless record that contains
/// one.
///
/// # Errors
/// The database failed, or a statement about such a person cannot be decrypted.
pub async fn index_zero_numbers(index: &StoreIndex) -> Result<(), Error> {
    let (store, context) = (&index.store, &*index.context);
    let mut memory = index_of_zero_numbers(store, context).await?;
    for page in unindexed_numbers(store, &memory).await?.chunks(PAGE) {
        let mut tx = store.begin().await?;
        let revision = repository::lock_decisions(&mut tx).await?;
        if memory.revision > Some(revision) {
            return Err(Error::Conflict("the database is behind the in-memory person index".to_owned()));
        }
        catch_up(Reader::Tx(&mut tx), context, &mut memory, revision).await?;
        merge_and_index(&mut tx, context, &memory, page).await?;
        tx.commit().await?;
    }
    Ok(())
}

/// Builds an in-memory person index of only the source records whose ID number ends in 000. Any process may run this upgrade
/// step, and only routers have the memory for the whole index.
async fn index_of_zero_numbers(store: &Store, context: &MatchContext) -> Result<MemoryIndex, Error> {
    let mut memory = MemoryIndex::new(&context.rules);
    memory.revision = Some(repository::current_revision(store).await?);
    // A corrupt statement is skipped here. Routers report it when they load the index.
    let mut add = |sealed: &str, seq: i64| {
        if let Some(entry) = context.open_index_entry(sealed).ok().filter(|entry| entry.zero_number.is_some()) {
            memory.put(&entry, seq_index(seq));
        }
    };
    repository::scan_statements(store, |page| {
        for statement in page {
            if let Some(sealed) = &statement.sealed {
                add(sealed, statement.seq);
            }
        }
        Ok(())
    })
    .await?;
    repository::scan_moved_statements(store, |moved| {
        add(&moved.sealed, moved.seq);
        Ok(())
    })
    .await?;
    repository::scan_redirects(store, |redirect| memory.redirect(seq_index(redirect.old), seq_index(redirect.new))).await?;
    Ok(memory)
}

/// Returns the hashes of the ID numbers ending in 000 that the upgrade must still process. These are the numbers in `memory`
/// used by a person who has no row yet in the database's lookup table for such numbers.
async fn unindexed_numbers(store: &Store, memory: &MemoryIndex) -> Result<Vec<u64>, Error> {
    let mut numbers: BTreeSet<u64> = BTreeSet::new();
    for page in memory.all_number_persons().chunks(load::PAGE) {
        let persons = page.iter().map(|(_, person)| *person).collect();
        let unindexed = repository::persons_without_zero_number_claim(store, persons).await?;
        let unindexed: BTreeSet<u32> = unindexed.into_iter().map(seq_index).collect();
        numbers.extend(page.iter().filter(|(_, person)| unindexed.contains(person)).map(|(number, _)| *number));
    }
    Ok(Vec::from_iter(numbers))
}

/// Merges the persons whom `numbers` (hashes of ID numbers ending in 000) show to be the same, and writes the lookup row for
/// that number for each remaining person. Idempotent.
async fn merge_and_index(tx: &mut Tx, context: &MatchContext, index: &MemoryIndex, numbers: &[u64]) -> Result<(), Error> {
    let persons = Vec::from_iter(index.persons_with_numbers(numbers.iter().copied()));
    let states = load::read(tx, context, &persons).await?;
    let merges = find_merges(tx, context, &states, numbers).await?;
    let keys = merges.iter().map(|[old, _]| &old.key).collect();
    let events = repository::linking_events(tx, keys).await?;
    let events: BTreeMap<String, String> = events.into_iter().map(|event| (event.person_key, event.event_id)).collect();
    repository::lock_and_increment(tx).await?;
    let at = decision_lock::next_timestamp(tx).await?;
    let mut remaining = BTreeSet::from_iter(persons);
    let mut retired = Vec::new();
    for [old, new] in merges {
        let event = events.get(old.key.as_str()).map_or("", String::as_str);
        retired.push(repository::Retirement { old: old.key.as_str(), new: new.key.as_str(), reason: "evidence", event, at });
        remaining.remove(&seq_index(old.seq));
    }
    write::retire(tx, retired).await?;
    let states = load::read(tx, context, &Vec::from_iter(remaining)).await?;
    let profiles = write::golden_rows(states.iter().map(|state| &**state), context)?;
    // Also write a row for persons who no longer give the number, or a repeated step would process them again.
    let claims: Vec<_> = states
        .iter()
        .map(|state| repository::ZeroNumberClaim { key: &state.key, hash: zero_numbers::claim(state, context) })
        .collect();
    repository::update_profiles(tx, &profiles).await?;
    repository::upsert_zero_number_claims(tx, &claims).await
}

/// Returns the `[retired, surviving]` pairs of persons to merge because they share one of `numbers`, the hashes of ID numbers
/// ending in 000. `states` must be ordered oldest first.
async fn find_merges<'s>(
    tx: &mut Tx,
    context: &MatchContext,
    states: &'s [Arc<PersonState>],
    numbers: &[u64],
) -> Result<Vec<[&'s PersonState; 2]>, Error> {
    let mut engine = context.engine();
    let by_key: BTreeMap<&str, PersonNo> =
        states.iter().map(|state| (state.key.as_str(), engine.add_stored_person(state.to_engine_person()))).collect();
    load::load_cannot_links(Reader::Tx(tx), &mut engine, &by_key).await?;
    numbers.iter().for_each(|number| engine.merge_by_zero_number(*number));
    let retired = by_key.into_values().filter(|person| engine.root(*person) != *person);
    Ok(retired.map(|person| [&*states[person as usize], &*states[engine.root(person) as usize]]).collect())
}
