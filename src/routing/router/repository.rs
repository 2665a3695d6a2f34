//! The router's one query that spans the tables of several crates.

use db::{Arg, Error, Row, Store};
use model::event::Event;
use versions::{
    decide::StoredVersion,
    repository::objects::{NO_VERSION, VERSION_COLUMNS, WITHOUT_BODY, stored_version},
};

/// Something that the database knows about a record of a batch.
pub(crate) enum StoredState<'a> {
    /// A router has already counted this occurrence.
    Counted { occurrence: &'a str },
    /// The latest version of a record.
    Latest {
        object: &'a str,
        stored: StoredVersion,
        case_state: &'a str,
        /// Whether the version is stored only as a hash, or in a damaged compressed block.
        is_hash_only: bool,
    },
    /// This partition key has router dead letters, in any state.
    DeadLetters { key: &'a str },
}

/// The result of [`batch_states`]. Values are borrowed from it, to avoid a copy for each record.
pub(crate) struct StoredStates(Vec<Row>);

impl StoredStates {
    pub fn iter(&self) -> impl Iterator<Item = StoredState<'_>> {
        self.0.iter().map(|row| match row.str(0) {
            "o" => StoredState::Counted { occurrence: row.str(1) },
            tag @ ("f" | "b") => StoredState::Latest {
                object: row.str(1),
                case_state: row.str(2),
                stored: stored_version(row, 3),
                is_hash_only: tag == "b",
            },
            _ => StoredState::DeadLetters { key: row.str(1) },
        })
    }
}

/// Loads in one query which events of a batch were already counted, the latest version of each record, and which partition keys
/// have dead letters. Each event is paired with the id that all versions of its record share.
pub(crate) async fn batch_states(store: &Store, records: &[(&Event, &str)]) -> Result<StoredStates, Error> {
    let keys = Arg::rows(records.iter().map(|(event, object)| (&event.occurrence, object, &event.partitionkey)));
    let sql = format!(
        "SELECT 'o', occurrence, '', {NO_VERSION} FROM {{rows}} CROSS JOIN arrival \
         WHERE occurrence = value ->> 0 AND state <> 'early' \
         UNION ALL SELECT CASE WHEN {WITHOUT_BODY} AND said NOT LIKE 'delete:%' THEN 'b' ELSE 'f' END, \
         object_id, state, {VERSION_COLUMNS} FROM {{rows}} CROSS JOIN fence WHERE object_id = value ->> 1 \
         UNION ALL SELECT 'p', k.name, '', {NO_VERSION} FROM (SELECT DISTINCT value ->> 2 AS name FROM {{rows}}) AS k \
         WHERE (SELECT place FROM dead WHERE partition_key = k.name AND stage = 'route' AND subscription = '' \
         ORDER BY state, place LIMIT 1) IS NOT NULL"
    );
    Ok(StoredStates(store.read(&sql, &[keys]).await?))
}
