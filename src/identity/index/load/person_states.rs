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
use db::{Arg, Error, Row, Store, Tx};
use model::event::PersonKey;

/// Number of persons read in one query.
pub(in crate::index) const PAGE: usize = 2_000;

/// Selects persons (rows `p`) with their statements (`s`) and ID numbers (`i`), by sequence number. Equal statements of one
/// system are grouped.
const SELECT_PERSON_STATES: &str = "WITH known AS (SELECT p.seq, p.person_key FROM {rows} JOIN person p ON p.seq = CAST(value ->> 0 AS BIGINT)) \
     SELECT 'p' AS what, person_key AS a, '' AS b, '' AS c, seq AS x, CAST(0 AS BIGINT) AS y, \
        CAST(0 AS BIGINT) AS pinned, CAST(0 AS BIGINT) AS records FROM known \
     UNION ALL SELECT 's', t.said_id, t.sealed, s.system || ' ' || CASE WHEN s.remarks LIKE '%number-held-by-other-name%' THEN '1' ELSE '' END, \
        known.seq, MAX(s.said_at), MAX(s.pinned), COUNT(*) FROM known JOIN source_record s ON s.person_key = known.person_key \
        JOIN statement t ON t.said_id = s.said_id GROUP BY 2, 3, 4, 5 \
     UNION ALL SELECT 'i', i.number_hash, i.number, i.class, known.seq, 0, i.awarded, 0 FROM known \
        JOIN person_identifier i ON i.person_key = known.person_key AND i.active = 1";

/// Adds the state of `persons` to `states`, reading uncached persons from the database and caching them.
pub(super) async fn load_states(
    tx: &mut Tx,
    (context, index): (&MatchContext, &MemoryIndex),
    mut persons: BTreeSet<u32>,
    states: &mut BTreeMap<u32, Arc<PersonState>>,
) -> Result<(), Error> {
    persons.retain(|person| !states.contains_key(person));
    let mut uncached = Vec::new();
    for person in persons {
        match index.cached_person(person) {
            Some(state) => drop(states.insert(person, state)),
            None => uncached.push(person),
        }
    }
    for state in read(tx, context, &uncached).await? {
        index.cache_person(&state);
        states.insert(seq_index(state.seq), state);
    }
    Ok(())
}

/// Reads the state of persons from the database, by sequence number.
pub(in crate::index) async fn read(tx: &mut Tx, context: &MatchContext, persons: &[u32]) -> Result<Vec<Arc<PersonState>>, Error> {
    let mut states = Vec::with_capacity(persons.len());
    for page in persons.chunks(PAGE) {
        states.extend(states_from_rows(&tx.read(SELECT_PERSON_STATES, &[Arg::rows(page)]).await?, context)?);
    }
    Ok(states)
}

/// Reads the state of one person outside a decision transaction.
pub(in crate::index) async fn read_one(
    store: &Store,
    context: &MatchContext,
    person: u32,
) -> Result<Option<Arc<PersonState>>, Error> {
    let rows = store.read(SELECT_PERSON_STATES, &[Arg::rows([person])]).await?;
    Ok(states_from_rows(&rows, context)?.pop())
}

fn states_from_rows(rows: &[Row], context: &MatchContext) -> Result<Vec<Arc<PersonState>>, Error> {
    let persons = rows.iter().filter(|row| row.str(0) == "p");
    let mut states: BTreeMap<i64, PersonState> =
        persons.map(|row| (row.int(4), PersonState::existing(PersonKey::from(row.str(1)), row.int(4)))).collect();
    for row in rows {
        let Some(state) = states.get_mut(&row.int(4)) else { continue };
        match row.str(0) {
            "s" => {
                let statement = Arc::new(context.open(row.str(1), row.str(2))?);
                let source = row.str(3);
                let (system, doubted) = source.rsplit_once(' ').unwrap_or((source, ""));
                let (doubted, pinned) = (!doubted.is_empty(), row.int(6) != 0);
                state.statements.push(SourcedStatement {
                    statement,
                    system: system.into(),
                    at: row.int(5),
                    records: row.int(7),
                    doubted,
                    pinned,
                });
            }
            "i" => {
                let hash = row.text(1);
                // A record nearly always gives the number, so it rarely needs decrypting.
                if !state.gives_strong(&hash) {
                    let held = context.held_number_statement(&hash, row.str(2), row.str(3) == Class::Old.as_str())?;
                    if held.attributes.number.as_deref().is_some_and(is_dummy) {
                        continue;
                    }
                    state.retained.push(held);
                }
                if row.int(6) != 0 {
                    state.awarded.push(hash.clone());
                }
                state.numbers.push(hash);
            }
            _ => {}
        }
    }
    let rebuilt = states.into_values().map(|mut state| {
        state.rebuild_profile(&context.rules);
        Arc::new(state)
    });
    Ok(rebuilt.collect())
}
