//! Source records, their encrypted statements and statement history, and the counts of names.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::access::{Reader, Retirement, all, execute_json_rows, execute_merges, execute_rows, first};
use db::{Arg, Error, Rows, Store, Tx};
use model::event::PersonKey;

result_rows! {
    /// An encrypted statement.
    pub(crate) struct SealedStatement {
        id: String,
        sealed: String,
    }

    /// The source record behind one mention in a batch.
    pub(crate) struct CurrentStatement {
        person_key: String,
        sealed: String,
    }

    pub(crate) struct MentionedRecord {
        /// Index of the mention in the batch.
        index: i64,
        id: String,
        person_key: String,
        remarks: String,
        statement: SealedStatement,
    }

    /// A source record with everything that a person's report shows.
    pub(crate) struct RecordDetails {
        id: String,
        system: String,
        reference: String,
        first_key: String,
        evidence: String,
        event_id: String,
        linked_at: i64,
        remarks: String,
        /// The statement. `None` for some records of format 1.
        sealed: Option<String>,
    }

    /// One version of a source record's attributes.
    pub(crate) struct RecordVersion {
        record_id: String,
        at: i64,
        sealed: String,
    }

    /// One entry of a source record's history, with the event that caused it.
    pub(crate) struct HistoryEntry {
        record_id: String,
        event_id: String,
        at: i64,
        statement: SealedStatement,
    }

    /// A source record with its current statement.
    pub(crate) struct StatedRecord {
        id: String,
        statement: SealedStatement,
        remarks: String,
    }

    /// A source record of a person who is being split.
    pub(crate) struct RecordToSplit {
        id: String,
        /// `system/reference`.
        name: String,
        first_key: String,
        linked_at: i64,
        sealed: Option<String>,
        /// The time of the person's last merge, 0 if there was none.
        merged_at: i64,
    }

    /// A source record of a person who is being recomputed. A person without records has one row with only key and `seq`.
    pub(crate) struct RecordToRebuild {
        person_key: String,
        seq: i64,
        id: String,
        system: String,
        stated_at: i64,
        remarks: String,
        event_id: String,
        statement_id: String,
        sealed: Option<String>,
    }

    /// The source record that a review task about a claim refers to.
    pub(crate) struct ClaimRecord {
        id: String,
        system: String,
        event_id: String,
        statement_id: String,
    }

    /// A statement under review, with the source record that it would update.
    pub(crate) struct PendingStatement {
        sealed: String,
        system: String,
        reference: String,
        evidence: String,
    }

    /// A source record and its person.
    pub(crate) struct OwnedRecord {
        person_key: String,
        id: String,
        system: String,
    }

    /// An event that updated a source record.
    pub(crate) struct RecordUpdate {
        person_key: String,
        event_id: String,
        record_id: String,
    }

    /// An event that linked one of a person's records.
    pub(crate) struct LinkingEvent {
        person_key: String,
        event_id: String,
    }

    /// A statement about the holder of one of the requested ID numbers.
    pub(crate) struct HolderStatement {
        /// Index of the number in the request.
        index: i64,
        sealed: String,
    }

    /// A hashed surname that was seen with an ID number.
    pub(crate) struct NumberSurname {
        number_hash: String,
        surname: String,
    }
}

input_rows! {
    /// A mention of a person in a batch.
    pub(crate) struct MentionLookup<'a> {
        person: &'a PersonKey,
        /// A prefix of the source record's ID.
        mark: &'a str,
        index: i64,
    }

    /// A new or updated source record.
    pub(crate) struct RecordLink<'a> {
        id: &'a str,
        system: &'a str,
        reference: &'a str,
        person: &'a PersonKey,
        /// The evidence as JSON.
        evidence: String,
        event: &'a str,
        statement_id: &'a str,
        remarks: &'a str,
    }

    /// A statement to store.
    pub(crate) struct NewStatement<'a> {
        id: &'a str,
        sealed: String,
    }

    /// A new entry of a source record's history.
    pub(crate) struct NewHistoryEntry<'a> {
        record_id: &'a str,
        statement_id: &'a str,
        event: &'a str,
        at: i64,
    }

    /// Identifies the records of a person that make one statement.
    pub(crate) struct PersonStatement<'a> {
        person: &'a PersonKey,
        statement_id: &'a str,
    }

    /// The new remark about the ID number of some records.
    pub(crate) struct NumberRemark<'a> {
        records: PersonStatement<'a>,
        /// Empty to clear the remark.
        remark: &'a str,
    }

    /// A hashed surname to count for an ID number.
    pub(crate) struct NewSurname<'a> {
        number_hash: &'a str,
        surname: &'a str,
    }
}

/// A statement whose records move to another person.
pub(crate) struct StatementMove<'a> {
    pub statement_id: &'a str,
    pub from: &'a PersonKey,
    pub to: &'a PersonKey,
}

/// The new remarks of a source record.
pub(crate) struct RecordRemarks<'a> {
    pub record_id: &'a str,
    pub remarks: String,
}

/// Returns the source record behind each mention of a person in an event. Each mention gives a person key and a prefix of the
/// record's ID. If that person has since been merged, the surviving person's records are searched.
pub(crate) async fn mentioned_records(tx: &mut Tx, mentions: &[MentionLookup<'_>]) -> Result<Vec<MentionedRecord>, Error> {
    let sql = "SELECT CAST(value ->> 2 AS BIGINT), s.reference_id, s.person_key, s.remarks, w.said_id, w.sealed \
         FROM {rows} CROSS JOIN source_record s CROSS JOIN statement w \
         WHERE s.person_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = value ->> 0), value ->> 0) \
         AND substr(s.reference_id, 1, length(value ->> 1)) = value ->> 1 AND w.said_id = s.said_id";
    tx.read(sql, &[Arg::rows(mentions)]).await.map(all)
}

/// Returns the person that each record was linked to in a dry run's temporary database, in the order of the input file.
pub(crate) async fn dry_run_persons(store: &Store) -> Result<Vec<PersonKey>, Error> {
    let sql = "SELECT person_key FROM source_record ORDER BY CAST(reference AS BIGINT)";
    store.read(sql, &[]).await.map(all)
}

/// Returns the source records of a person, oldest first.
pub(crate) async fn record_details(store: &Store, key: &PersonKey) -> Result<Vec<RecordDetails>, Error> {
    let sql = "SELECT s.reference_id, s.system, s.reference, s.first_key, s.evidence, s.event_id, s.linked_at, s.remarks, \
         t.sealed FROM source_record s LEFT JOIN statement t ON t.said_id = s.said_id WHERE s.person_key = $1 \
         ORDER BY s.linked_at, s.reference_id";
    store.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns all versions of a person's source records, oldest first.
pub(crate) async fn record_versions(store: &Store, key: &PersonKey) -> Result<Vec<RecordVersion>, Error> {
    let sql = "SELECT h.reference_id, h.at, t.sealed FROM source_record s JOIN said h ON h.reference_id = s.reference_id \
         JOIN statement t ON t.said_id = h.said_id WHERE s.person_key = $1 ORDER BY h.at, h.said_id";
    store.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns every version of the encrypted attributes of a person's source records, with the event that caused it, oldest first.
pub(crate) async fn statement_history(tx: &mut Tx, key: &PersonKey) -> Result<Vec<HistoryEntry>, Error> {
    let sql = "SELECT h.reference_id, h.event_id, h.at, t.said_id, t.sealed FROM source_record s CROSS JOIN said h \
         CROSS JOIN statement t WHERE s.person_key = $1 AND h.reference_id = s.reference_id AND t.said_id = h.said_id ORDER BY h.at";
    tx.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns a person's source records with their current encrypted attributes. Records without stored attributes are omitted.
pub(crate) async fn stated_records(tx: &mut Tx, key: &PersonKey) -> Result<Vec<StatedRecord>, Error> {
    let sql = "SELECT s.reference_id, t.said_id, t.sealed, s.remarks FROM source_record s \
         JOIN statement t ON t.said_id = s.said_id WHERE s.person_key = $1";
    tx.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns the source records of a person, ordered by ID.
pub(crate) async fn records_to_split(tx: &mut Tx, key: &PersonKey) -> Result<Vec<RecordToSplit>, Error> {
    let sql = "SELECT s.reference_id, s.system || '/' || s.reference, s.first_key, s.linked_at, t.sealed, \
         (SELECT COALESCE(MAX(r.at), 0) FROM person_redirect r WHERE r.new_key = $1) \
         FROM source_record s LEFT JOIN statement t ON t.said_id = s.said_id WHERE s.person_key = $1 ORDER BY s.reference_id";
    tx.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns the distinct current statements of these persons' source records.
pub(crate) async fn statements_of_persons(store: &Store, persons: Rows) -> Result<Vec<CurrentStatement>, Error> {
    let sql = "SELECT DISTINCT s.person_key, w.sealed FROM {rows} CROSS JOIN source_record s CROSS JOIN statement w \
         WHERE s.person_key = value ->> 0 AND w.said_id = s.said_id";
    store.read(sql, &[persons.into()]).await.map(all)
}

/// Returns the source records of several persons, least recently updated first.
pub(crate) async fn records_to_rebuild(tx: &mut Tx, persons: &[&PersonKey]) -> Result<Vec<RecordToRebuild>, Error> {
    let sql = "SELECT p.person_key, p.seq, s.reference_id, s.system, s.said_at, s.remarks, s.event_id, w.said_id, w.sealed FROM {rows} \
         JOIN person p ON p.person_key = value ->> 'k' LEFT JOIN source_record s ON s.person_key = p.person_key \
         LEFT JOIN statement w ON w.said_id = s.said_id ORDER BY s.said_at, s.reference_id";
    let rows: Value = persons.iter().map(|key| json!({"k": key})).collect();
    tx.read(sql, &[Arg::from(&rows)]).await.map(all)
}

/// Returns the oldest source record of person `key` whose current attributes have the ID `statement_id`, with the event that
/// last set those attributes. `None` if there is no such record.
pub(crate) async fn record_by_statement(tx: &mut Tx, key: &PersonKey, statement_id: &str) -> Result<Option<ClaimRecord>, Error> {
    let sql = "SELECT s.reference_id, s.system, COALESCE((SELECT h.event_id FROM said h \
         WHERE h.reference_id = s.reference_id AND h.said_id = s.said_id ORDER BY h.at DESC LIMIT 1), s.event_id), s.said_id \
         FROM source_record s WHERE s.person_key = $1 AND s.said_id = $2 ORDER BY s.linked_at LIMIT 1";
    tx.read(sql, &[key.as_str().into(), statement_id.into()]).await.map(first)
}

/// Returns the key of the person that a source record is linked to, or `None` if the record is unknown.
pub(crate) async fn record_owner(tx: &mut Tx, record_id: &str) -> Result<Option<PersonKey>, Error> {
    let sql = "SELECT person_key FROM source_record WHERE reference_id = $1";
    tx.read(sql, &[record_id.into()]).await.map(first)
}

/// Returns the person of each source record whose ID starts with these hex digits.
pub(crate) async fn owners_by_id_prefix(tx: &mut Tx, prefix: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT person_key FROM source_record WHERE reference_id >= $1 AND reference_id < $2";
    tx.read(sql, &[prefix.into(), format!("{prefix}g").into()]).await.map(all)
}

/// Returns the source records of two persons.
pub(crate) async fn records_of_pair(tx: &mut Tx, one: &str, other: &str) -> Result<Vec<OwnedRecord>, Error> {
    let sql = "SELECT person_key, reference_id, system FROM source_record WHERE person_key IN ($1, $2)";
    tx.read(sql, &[one.into(), other.into()]).await.map(all)
}

/// Returns the events that updated the source records of two persons.
pub(crate) async fn record_updates_of_pair(tx: &mut Tx, one: &str, other: &str) -> Result<Vec<RecordUpdate>, Error> {
    let sql = "SELECT s.person_key, h.event_id, s.reference_id FROM source_record s CROSS JOIN said h \
         WHERE h.reference_id = s.reference_id AND s.person_key IN ($1, $2)";
    tx.read(sql, &[one.into(), other.into()]).await.map(all)
}

/// Returns, for each of these person keys, one event that linked a source record to the person. It is needed because a merge
/// must name the event that caused it.
pub(crate) async fn linking_events(tx: &mut Tx, keys: Rows) -> Result<Vec<LinkingEvent>, Error> {
    let sql = "SELECT s.person_key, MIN(s.event_id) FROM {rows} CROSS JOIN source_record s WHERE s.person_key = value ->> 0 \
         GROUP BY s.person_key";
    tx.read(sql, &[keys.into()]).await.map(all)
}

/// Returns the encrypted person attributes (a statement) stored under this ID, or `None` if it is unknown.
pub(crate) async fn sealed_statement(reader: Reader<'_>, id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT sealed FROM statement WHERE said_id = $1";
    reader.read(sql, &[id.into()]).await.map(first)
}

/// Loads a proposed update that awaits review: the encrypted person attributes with ID `statement_id`, and the details of the
/// source record `record_id` that they would update. Returns one row, or none if either ID is unknown.
pub(crate) async fn pending_statements(
    store: &Store,
    statement_id: &str,
    record_id: &str,
) -> Result<Vec<PendingStatement>, Error> {
    let sql = "SELECT t.sealed, s.system, s.reference, s.evidence FROM statement t, source_record s \
         WHERE t.said_id = $1 AND s.reference_id = $2";
    store.read(sql, &[statement_id.into(), record_id.into()]).await.map(all)
}

/// Returns the encrypted attributes of all source records of the persons who hold these ID numbers, each with the number's
/// index in `hashes`.
pub(crate) async fn holder_statements(store: &Store, hashes: &[String]) -> Result<Vec<HolderStatement>, Error> {
    let sql = "SELECT CAST(value ->> 1 AS BIGINT), said.sealed FROM {rows} \
         CROSS JOIN person_identifier a CROSS JOIN source_record s CROSS JOIN statement said \
         WHERE a.number_hash = value ->> 0 AND a.active = 1 AND s.person_key = a.person_key AND said.said_id = s.said_id";
    store.read(sql, &[Arg::rows(hashes.iter().zip(0_i64..))]).await.map(all)
}

/// Returns the hashed surnames that source records have used with each of these ID number hashes.
pub(crate) async fn number_surnames(reader: Reader<'_>, hashes: &[String]) -> Result<Vec<NumberSurname>, Error> {
    let sql = "SELECT g.number_hash, g.surname FROM {rows} CROSS JOIN number_giver g WHERE g.number_hash = value ->> 0";
    reader.read(sql, &[Arg::rows(hashes)]).await.map(all)
}

/// Stores hashed surnames that source records used with ID numbers, to detect numbers that many unrelated persons share.
/// Idempotent.
pub(crate) async fn insert_surnames(tx: &mut Tx, surnames: &[NewSurname<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO number_giver (number_hash, surname) SELECT value ->> 0, value ->> 1 FROM {rows} WHERE 1 = 1 ON CONFLICT DO NOTHING";
    execute_rows(tx, sql, surnames.iter().collect(), &[]).await
}

/// Adds `counts` (name hash to number of new source records) to the stored name frequencies. Hash 0 holds the total over all
/// names.
pub(crate) async fn add_name_counts(tx: &mut Tx, counts: &BTreeMap<i64, i64>) -> Result<(), Error> {
    let sql = "INSERT INTO name_count (hash, records, turn) \
         SELECT CAST(value ->> 0 AS BIGINT), CAST(value ->> 1 AS BIGINT), (SELECT turn FROM identity_turn WHERE name = 'index') \
         FROM {rows} WHERE 1 = 1 \
         ON CONFLICT (hash) DO UPDATE SET records = name_count.records + excluded.records, turn = excluded.turn";
    execute_rows(tx, sql, counts.iter().collect(), &[]).await
}

/// Stores encrypted sets of person attributes (statements) under their IDs. Idempotent.
pub(crate) async fn insert_statements(tx: &mut Tx, statements: &[NewStatement<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO statement (said_id, sealed) SELECT value ->> 0, value ->> 1 FROM {rows} WHERE 1 = 1 \
         ON CONFLICT DO NOTHING";
    execute_rows(tx, sql, statements.iter().collect(), &[]).await
}

/// Inserts new source records.
pub(crate) async fn insert_records(tx: &mut Tx, links: &[RecordLink<'_>], now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO source_record \
         (reference_id, system, reference, person_key, evidence, event_id, linked_at, said_id, said_at, remarks, first_key) \
         SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, $2, value ->> 6, $2, \
         value ->> 7, value ->> 3 FROM {rows}";
    execute_rows(tx, sql, links.iter().collect(), &[now.into()]).await
}

/// Updates the linked person, current attributes and identity warnings of already stored source records.
pub(crate) async fn update_records(tx: &mut Tx, links: &[RecordLink<'_>], now: i64) -> Result<(), Error> {
    let sql = "UPDATE source_record SET person_key = value ->> 3, said_id = value ->> 6, said_at = $2, \
         remarks = value ->> 7 FROM {rows} WHERE reference_id = value ->> 0";
    execute_rows(tx, sql, links.iter().collect(), &[now.into()]).await
}

/// Appends versions of person attributes to the history of their source records. Idempotent.
pub(crate) async fn insert_history(tx: &mut Tx, entries: &[NewHistoryEntry<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO said (reference_id, said_id, event_id, at) SELECT value ->> 0, value ->> 1, value ->> 2, \
         CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE 1 = 1 ON CONFLICT DO NOTHING";
    execute_rows(tx, sql, entries.iter().collect(), &[]).await
}

/// Pins the source records that have the given person and attributes, so that automatic matching never moves them to another
/// person.
pub(crate) async fn pin_statements(tx: &mut Tx, statements: &[PersonStatement<'_>]) -> Result<(), Error> {
    let sql = "UPDATE source_record SET pinned = 1 FROM {rows} WHERE person_key = value ->> 0 AND said_id = value ->> 1";
    execute_rows(tx, sql, statements.iter().collect(), &[]).await
}

/// Pins the source records of these persons, so that they are never moved automatically.
pub(crate) async fn pin_records(tx: &mut Tx, persons: Rows) -> Result<(), Error> {
    let sql = "UPDATE source_record SET pinned = 1 WHERE person_key IN (SELECT value ->> 0 FROM {rows}) AND pinned = 0";
    execute_rows(tx, sql, persons, &[]).await
}

/// Replaces the identity warning `replaced` on source records, and keeps their other warnings. Each item of `remarks` selects
/// records by person and attributes, and gives the new warning. An empty new warning only removes the old one.
pub(crate) async fn set_number_remarks(tx: &mut Tx, remarks: &[NumberRemark<'_>], replaced: &str) -> Result<(), Error> {
    let sql = "UPDATE source_record SET remarks = TRIM(REPLACE(REPLACE(remarks, $2, '') || ' ' || (value ->> 2), '  ', ' ')) \
         FROM {rows} WHERE person_key = value ->> 0 AND said_id = value ->> 1";
    execute_rows(tx, sql, remarks.iter().collect(), &[replaced.into()]).await
}

/// Overwrites the identity warnings (remarks) of each of these source records.
pub(crate) async fn set_remarks(tx: &mut Tx, records: &[RecordRemarks<'_>]) -> Result<(), Error> {
    let sql = "UPDATE source_record SET remarks = value ->> 'm' FROM {rows} WHERE reference_id = value ->> 'r'";
    let rows = records.iter().map(|record| json!({"r": record.record_id, "m": record.remarks})).collect();
    execute_json_rows(tx, sql, rows, "r", &[]).await
}

/// For each merge, moves the merged person's source records to the surviving person.
pub(crate) async fn merge_records(tx: &mut Tx, merges: &[Retirement<'_>]) -> Result<(), Error> {
    let sql = "UPDATE source_record SET person_key = value ->> 'new' FROM {rows} WHERE person_key = value ->> 'old'";
    execute_merges(tx, sql, merges).await
}

/// For each move, relinks the source records of person `from` that have the given attributes to person `to`, and logs the
/// previous person for the in-memory index.
pub(crate) async fn move_statements(tx: &mut Tx, moves: &[StatementMove<'_>]) -> Result<(), Error> {
    let statements = [
        "UPDATE source_record SET person_key = value ->> 'new' FROM {rows} WHERE person_key = value ->> 'old' AND said_id = value ->> 'i'",
        "INSERT INTO statement_moved (said_id, person_key, turn) SELECT value ->> 'i', value ->> 'old', \
         (SELECT turn FROM identity_turn WHERE name = 'index') FROM {rows} WHERE 1 = 1 ON CONFLICT DO NOTHING",
    ];
    for sql in statements {
        let rows = moves.iter().map(|moved| json!({"old": moved.from, "new": moved.to, "i": moved.statement_id})).collect();
        execute_json_rows(tx, sql, rows, "i", &[]).await?;
    }
    Ok(())
}

/// Moves source records to another person.
pub(crate) async fn move_records(tx: &mut Tx, ids: &[&str], to: &PersonKey) -> Result<(), Error> {
    let sql = "UPDATE source_record SET person_key = $2 WHERE reference_id IN (SELECT value ->> 'r' FROM {rows})";
    let rows: Value = ids.iter().map(|id| json!({"r": id})).collect();
    tx.execute(sql, &[Arg::from(&rows), to.as_str().into()]).await.map(drop)
}

/// Sets a source record's current attributes to those in `entry`, clears its warnings and appends to its history. Does nothing
/// if they already are current.
///
/// It also does nothing if they are outdated: the record had them at or before the time `since`, and was updated at or after
/// `since`.
pub(crate) async fn adopt_statement(tx: &mut Tx, entry: &NewHistoryEntry<'_>, since: i64) -> Result<(), Error> {
    let args = |last: Arg| [entry.record_id.into(), entry.statement_id.into(), entry.at.into(), last];
    let sql = "UPDATE source_record SET said_id = $2, said_at = $3, remarks = '' WHERE reference_id = $1 AND said_id <> $2 \
         AND NOT EXISTS (SELECT 1 FROM said h WHERE h.reference_id = $1 AND h.said_id = $2 AND h.at <= $4 AND said_at >= $4)";
    if tx.execute(sql, &args(since.into())).await? > 0 {
        let sql = "INSERT INTO said (reference_id, said_id, at, event_id) VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING";
        tx.execute(sql, &args(entry.event.into())).await?;
    }
    Ok(())
}

/// Reverts a source record to the attributes it had before a review answer at time `at` accepted the attributes with ID
/// `statement`, and removes that version from its history.
pub(crate) async fn revert_statement(tx: &mut Tx, record: &str, statement: &str, at: i64) -> Result<(), Error> {
    let args = [Arg::from(record), Arg::from(statement), Arg::Int(at)];
    let restore = "UPDATE source_record SET said_id = COALESCE((SELECT h.said_id FROM said h \
         WHERE h.reference_id = $1 AND h.at < $3 ORDER BY h.at DESC, h.said_id DESC LIMIT 1), said_id) \
         WHERE reference_id = $1 AND said_id = $2";
    let delete_history = "DELETE FROM said WHERE reference_id = $1 AND said_id = $2 AND at >= $3 \
         AND EXISTS (SELECT 1 FROM said h WHERE h.reference_id = $1 AND h.at < $3)";
    tx.execute(restore, &args).await?;
    tx.execute(delete_history, &args).await.map(drop)
}
