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

/// Adds the state of `persons` to `seats`, reading uncached persons from the database and caching them.
pub(super) async fn seat(
    tx: &mut Tx,
    (lore, hot): (&MatchContext, &MemoryIndex),
    mut persons: BTreeSet<u32>,
    seats: &mut BTreeMap<u32, Arc<PersonState>>,
) -> Result<(), Error> {
    persons.retain(|person| !seats.contains_key(person));
    let mut cold = Vec::new();
    for person in persons {
        match hot.cached_person(person) {
            Some(seat) => drop(seats.insert(person, seat)),
            None => cold.push(person),
        }
    }
    for seat in read(tx, lore, &cold).await? {
        hot.cache_person(&seat);
        seats.insert(seq_index(seat.seq), seat);
    }
    Ok(())
}

/// Reads the state of persons from the database, by sequence number.
pub(in crate::index) async fn read(tx: &mut Tx, lore: &MatchContext, persons: &[u32]) -> Result<Vec<Arc<PersonState>>, Error> {
    let mut seats = Vec::with_capacity(persons.len());
    for page in persons.chunks(PAGE) {
        seats.extend(states_from_rows(&tx.read(SELECT_PERSON_STATES, &[Arg::rows(page)]).await?, lore)?);
    }
    Ok(seats)
}

/// Reads the state of one person outside a decision transaction.
pub(in crate::index) async fn read_one(
    store: &Store,
    lore: &MatchContext,
    person: u32,
) -> Result<Option<Arc<PersonState>>, Error> {
    let rows = store.read(SELECT_PERSON_STATES, &[Arg::rows([person])]).await?;
    Ok(states_from_rows(&rows, lore)?.pop())
}

fn states_from_rows(rows: &[Row], lore: &MatchContext) -> Result<Vec<Arc<PersonState>>, Error> {
    let persons = rows.iter().filter(|row| row.str(0) == "p");
    let mut seats: BTreeMap<i64, PersonState> =
        persons.map(|row| (row.int(4), PersonState::existing(PersonKey::from(row.str(1)), row.int(4)))).collect();
    for row in rows {
        let Some(seat) = seats.get_mut(&row.int(4)) else { continue };
        match row.str(0) {
            "s" => {
                let statement = Arc::new(lore.open(row.str(1), row.str(2))?);
                let source = row.str(3);
                let (system, doubted) = source.rsplit_once(' ').unwrap_or((source, ""));
                let (doubted, pinned) = (!doubted.is_empty(), row.int(6) != 0);
                seat.heard.push(SourcedStatement {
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
                if !seat.gives_strong(&hash) {
                    let held = lore.held_number_statement(&hash, row.str(2), row.str(3) == Class::Old.as_str())?;
                    if held.said.number.as_deref().is_some_and(is_dummy) {
                        continue;
                    }
                    seat.kept.push(held);
                }
                if row.int(6) != 0 {
                    seat.awarded.push(hash.clone());
                }
                seat.numbers.push(hash);
            }
            _ => {}
        }
    }
    let settled = seats.into_values().map(|mut seat| {
        seat.rebuild_profile(&lore.rules);
        Arc::new(seat)
    });
    Ok(settled.collect())
}
