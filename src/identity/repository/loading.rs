//! Reads that feed identity resolution: the stored records and person states of a batch, and the scans and deltas from which
//! the in-memory index is built. The results for a batch are borrowed from their rows, because every record passes here.

use super::access::{FromRow, Reader, all, first};
use db::{Arg, Error, Row, Rows, Slices, Store, Tx};
use model::event::PersonKey;

/// Number of rows read per query of a scan.
const PAGE: i64 = 5_000;

result_rows! {
    /// The decision counter and the sequence number of the newest person, read together.
    pub(crate) struct IndexPosition {
        revision: i64,
        last_seq: i64,
    }

    /// A distinct statement of a person, with the number of records that make it.
    pub(crate) struct CountedStatement {
        _person_key: String,
        /// `None` for some records of format 1.
        sealed: Option<String>,
        seq: i64,
        records: i64,
    }

    /// A statement that moved to another person, with the sequence number of its previous person.
    pub(crate) struct MovedStatement {
        _id: String,
        sealed: String,
        seq: i64,
    }

    /// An ID number and the sequence number of its holder.
    pub(crate) struct HolderSeq {
        hash: String,
        seq: i64,
    }

    /// A held ID number with its class.
    pub(crate) struct ClassifiedNumber {
        holder: HolderSeq,
        class: String,
    }

    /// A redirect between two persons, by sequence number.
    pub(crate) struct RedirectSeqs {
        _old_key: String,
        old: i64,
        new: i64,
    }

    /// A person whom a decision changed.
    pub(crate) struct ChangedSeq {
        seq: i64,
        /// The person that this one was merged into. 0 if this person is active.
        merged_into: i64,
    }

    /// The number of records with a name hash.
    pub(crate) struct NameCount {
        hash: i64,
        records: i64,
    }
}

input_rows! {
    /// A source record to look up, with the statement that it is expected to have.
    pub(crate) struct RecordLookup<'a> {
        id: &'a str,
        statement_id: &'a str,
    }
}

/// The result of [`look_up_records`].
pub(crate) struct FoundRecords(Vec<Row>);

/// A stored source record.
pub(crate) struct FoundRecord<'a> {
    pub id: &'a str,
    pub person_key: &'a str,
    pub remarks: &'a str,
    pub statement: FoundStatement<'a>,
}

/// The statement of a [`FoundRecord`].
pub(crate) enum FoundStatement<'a> {
    /// The record has the statement that was expected.
    Expected,
    Other {
        id: &'a str,
        sealed: &'a str,
    },
    /// The record was stored in format 1 without a statement.
    Missing,
}

impl FoundRecords {
    /// Returns the person index's revision (its count of identity decisions) at the time of this lookup. Returns 0 if the
    /// result has no revision. No decision has revision 0, so the caller then reads everything again.
    pub(crate) fn revision(&self) -> i64 {
        self.0.iter().find(|row| row.str(0).is_empty()).and_then(|row| row.str(1).parse().ok()).unwrap_or_default()
    }

    /// Returns the number of records found.
    pub(crate) fn count(&self) -> usize {
        self.0.len().saturating_sub(1)
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = FoundRecord<'_>> {
        self.0.iter().filter_map(|row| {
            let id = Some(row.str(0)).filter(|id| !id.is_empty())?;
            let statement = match row.optional_str(3).map(|other| other.split_once(' ')) {
                Some(Some((id, sealed))) => FoundStatement::Other { id, sealed },
                Some(None) => FoundStatement::Expected,
                None => FoundStatement::Missing,
            };
            Some(FoundRecord { id, person_key: row.str(1), remarks: row.str(2), statement })
        })
    }
}

/// Looks up source records by ID, and reads the person index's revision in the same SQL statement.
///
/// Most records are unchanged and cost one lookup. The stored attributes are read only if they differ from the expected ones.
pub(crate) async fn look_up_records(reader: Reader<'_>, wanted: &[RecordLookup<'_>]) -> Result<FoundRecords, Error> {
    let sql = "SELECT '' AS reference, CAST(turn AS TEXT) AS person, '' AS remarks, '' AS other FROM identity_turn \
         WHERE name = 'index' UNION ALL \
         SELECT s.reference_id, s.person_key, s.remarks, \
         CASE WHEN s.said_id = value ->> 1 THEN '' ELSE (SELECT w.said_id || ' ' || w.sealed FROM statement w WHERE w.said_id = s.said_id) END \
         FROM {rows} JOIN source_record s ON s.reference_id = value ->> 0";
    reader.read(sql, &[Arg::rows(wanted)]).await.map(FoundRecords)
}

/// The result of [`person_states`].
pub(crate) struct StoredPersons(Vec<Row>);

/// A statement or an ID number of a stored person.
pub(crate) enum PersonPart<'a> {
    Statement { id: &'a str, sealed: &'a str, system: &'a str, at: i64, records: i64, doubted: bool, pinned: bool },
    Number { hash: &'a str, sealed: &'a str, class: &'a str, awarded: bool },
}

impl StoredPersons {
    /// Returns each loaded person's sequence number (position in the in-memory person index) and public key.
    pub(crate) fn persons(&self) -> impl Iterator<Item = (i64, PersonKey)> {
        self.0.iter().filter(|row| row.str(0) == "p").map(|row| (row.int(4), PersonKey::from(row.str(1))))
    }

    /// Returns the loaded source record attributes and ID numbers, each with its person's sequence number (position in the
    /// in-memory person index).
    pub(crate) fn parts(&self) -> impl Iterator<Item = (i64, PersonPart<'_>)> {
        self.0.iter().filter_map(|row| {
            let part = match row.str(0) {
                "s" => {
                    let source = row.str(3);
                    let (system, doubted) = source.rsplit_once(' ').unwrap_or((source, ""));
                    PersonPart::Statement {
                        id: row.str(1),
                        sealed: row.str(2),
                        system,
                        at: row.int(5),
                        records: row.int(7),
                        doubted: !doubted.is_empty(),
                        pinned: row.int(6) != 0,
                    }
                }
                "i" => PersonPart::Number { hash: row.str(1), sealed: row.str(2), class: row.str(3), awarded: row.int(6) != 0 },
                _ => return None,
            };
            Some((row.int(4), part))
        })
    }
}

/// Loads the persons at positions `seqs` of the in-memory person index, with their encrypted source record attributes and ID
/// numbers. Identical attributes from one source system are grouped.
pub(crate) async fn person_states(reader: Reader<'_>, seqs: &[u32]) -> Result<StoredPersons, Error> {
    let sql = "WITH known AS (SELECT p.seq, p.person_key FROM {rows} JOIN person p ON p.seq = CAST(value ->> 0 AS BIGINT)) \
         SELECT 'p' AS what, person_key AS a, '' AS b, '' AS c, seq AS x, CAST(0 AS BIGINT) AS y, \
            CAST(0 AS BIGINT) AS pinned, CAST(0 AS BIGINT) AS records FROM known \
         UNION ALL SELECT 's', t.said_id, t.sealed, s.system || ' ' || CASE WHEN s.remarks LIKE '%number-held-by-other-name%' THEN '1' ELSE '' END, \
            known.seq, MAX(s.said_at), MAX(s.pinned), COUNT(*) FROM known JOIN source_record s ON s.person_key = known.person_key \
            JOIN statement t ON t.said_id = s.said_id GROUP BY 2, 3, 4, 5 \
         UNION ALL SELECT 'i', i.number_hash, i.number, i.class, known.seq, 0, i.awarded, 0 FROM known \
            JOIN person_identifier i ON i.person_key = known.person_key AND i.active = 1";
    reader.read(sql, &[Arg::rows(seqs)]).await.map(StoredPersons)
}

/// Returns the holder of each of these resident ID number hashes, as a position in the in-memory person index. Numbers without
/// a holder are omitted.
pub(crate) async fn holder_seqs(tx: &mut Tx, hashes: Rows) -> Result<Vec<HolderSeq>, Error> {
    let sql = "SELECT i.number_hash, p.seq FROM {rows} CROSS JOIN person_identifier i CROSS JOIN person p \
         WHERE i.number_hash = value ->> 0 AND i.active = 1 AND p.person_key = i.person_key";
    tx.read(sql, &[hashes.into()]).await.map(all)
}

/// Returns the person index's revision (its count of identity decisions) and the sequence number of the newest person, read
/// together.
pub(crate) async fn index_position(store: &Store) -> Result<Option<IndexPosition>, Error> {
    let sql = "SELECT turn, (SELECT COALESCE(MAX(seq), 0) FROM person) FROM identity_turn WHERE name = 'index'";
    store.read(sql, &[]).await.map(first)
}

/// Counts all source records, in short queries.
pub(crate) async fn count_records(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT MAX(reference_id), COUNT(*) \
         FROM (SELECT reference_id FROM source_record WHERE reference_id > $1 ORDER BY reference_id LIMIT $2) AS slice";
    Slices::new(store, sql, &[]).sum().await
}

/// Runs a query with keyset pagination on its first column, beginning after `start`, and passes each page of rows to `act`.
async fn scan(store: &Store, sql: &str, start: &str, mut act: impl FnMut(Vec<Row>) -> Result<(), Error>) -> Result<(), Error> {
    let mut after = start.to_owned();
    loop {
        let rows = store.read(sql, &[Arg::Text(after), Arg::Int(PAGE)]).await?;
        let Some(last) = rows.last() else { return Ok(()) };
        after = last.text(0);
        act(rows)?;
    }
}

/// Runs a query with keyset pagination on its first column, and passes each decoded row to `act`.
async fn scan_each<T: FromRow>(store: &Store, sql: &str, mut act: impl FnMut(T)) -> Result<(), Error> {
    scan(store, sql, "", |rows| {
        all(rows).into_iter().for_each(&mut act);
        Ok(())
    })
    .await
}

/// Passes every person's distinct sets of encrypted source record attributes to `act`, page by page. Identical sets are
/// grouped, because every bill of a patient is a source record, for years.
pub(crate) async fn scan_statements(
    store: &Store,
    mut act: impl FnMut(Vec<CountedStatement>) -> Result<(), Error>,
) -> Result<(), Error> {
    let sql = "SELECT s.person_key, (SELECT t.sealed FROM statement t WHERE t.said_id = s.said_id), \
         (SELECT p.seq FROM person p WHERE p.person_key = s.person_key), COUNT(*) FROM source_record s \
         WHERE s.person_key > $1 AND s.person_key <= (SELECT MAX(person_key) FROM \
            (SELECT person_key FROM source_record WHERE person_key > $1 ORDER BY person_key LIMIT $2) AS slice) \
         GROUP BY s.person_key, s.said_id ORDER BY s.person_key";
    scan(store, sql, "", |rows| act(all(rows))).await
}

/// Calls `act` for every set of source record attributes that has moved from one person to another, with the previous person.
/// Reads page by page.
///
/// The query puts the page's lower bound on both joined tables. Otherwise a PostgreSQL merge join would scan one table from its
/// start for every page.
pub(crate) async fn scan_moved_statements(
    store: &Store,
    mut act: impl FnMut(MovedStatement) -> Result<(), Error>,
) -> Result<(), Error> {
    let sql = "SELECT m.said_id, t.sealed, p.seq, m.person_key FROM statement_moved m JOIN statement t ON t.said_id = m.said_id \
         JOIN person p ON p.person_key = m.person_key WHERE (m.said_id, m.person_key) > ($1, $2) AND t.said_id >= $1 \
         ORDER BY m.said_id, m.person_key LIMIT $3";
    let (mut statement_id, mut person) = (String::new(), String::new());
    loop {
        let rows = store.read(sql, &[Arg::Text(statement_id), Arg::Text(person), Arg::Int(PAGE)]).await?;
        let Some(last) = rows.last() else { return Ok(()) };
        (statement_id, person) = (last.text(0), last.text(3));
        all(rows).into_iter().try_for_each(&mut act)?;
    }
}

/// Passes the hash of every ID number that a person currently holds to `act`, with its holder and class.
pub(crate) async fn scan_numbers(store: &Store, act: impl FnMut(ClassifiedNumber)) -> Result<(), Error> {
    let sql = "SELECT i.number_hash, p.seq, i.class FROM person_identifier i \
         JOIN person p ON p.person_key = i.person_key WHERE i.active = 1 AND i.number_hash > $1 ORDER BY i.number_hash LIMIT $2";
    scan_each(store, sql, act).await
}

/// Calls `act` for every merged person, with the person they were merged into. Reads page by page. The query puts the page's
/// lower bound on both joined tables, so that a PostgreSQL merge join does not rescan one for every page.
pub(crate) async fn scan_redirects(store: &Store, act: impl FnMut(RedirectSeqs)) -> Result<(), Error> {
    let sql = "SELECT r.old_key, o.seq, n.seq FROM person_redirect r JOIN person o ON o.person_key = r.old_key \
         JOIN person n ON n.person_key = r.new_key WHERE r.old_key > $1 AND o.person_key > $1 ORDER BY r.old_key LIMIT $2";
    scan_each(store, sql, act).await
}

/// Passes every name hash to `act`, with the number of source records that have that name.
pub(crate) async fn scan_name_counts(store: &Store, mut act: impl FnMut(NameCount)) -> Result<(), Error> {
    let sql = "SELECT CAST(n.hash AS TEXT), n.records, n.hash FROM name_count n WHERE n.hash > CAST($1 AS BIGINT) ORDER BY n.hash LIMIT $2";
    scan(store, sql, &i64::MIN.to_string(), |rows| {
        rows.iter().for_each(|row| act(NameCount { hash: row.int(2), records: row.int(1) }));
        Ok(())
    })
    .await
}

/// Returns the persons changed in the person index revisions after `after`, up to and including `until`. A merged person comes
/// with the person they were merged into.
pub(crate) async fn persons_changed_between(reader: Reader<'_>, after: i64, until: i64) -> Result<Vec<ChangedSeq>, Error> {
    let sql = "SELECT p.seq, n.seq FROM person p LEFT JOIN person_redirect r ON r.old_key = p.person_key \
         LEFT JOIN person n ON n.person_key = r.new_key WHERE p.turn > $1 AND p.turn <= $2 ORDER BY p.seq";
    reader.read(sql, &[after.into(), until.into()]).await.map(all)
}

/// Returns the hashes of the ID numbers that nobody holds now, and that were taken from persons changed in the index revisions
/// after `after`, up to and including `until`.
pub(crate) async fn numbers_released_between(reader: Reader<'_>, after: i64, until: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT i.number_hash FROM person p CROSS JOIN person_identifier i \
         WHERE p.turn > $1 AND p.turn <= $2 AND i.person_key = p.person_key AND i.active = 0 \
         AND NOT EXISTS (SELECT 1 FROM person_identifier held WHERE held.number_hash = i.number_hash AND held.active = 1)";
    reader.read(sql, &[after.into(), until.into()]).await.map(all)
}

/// Returns the source record attributes that moved to another person in the index revisions after `after`, up to and including
/// `until`, each with its previous person.
pub(crate) async fn statements_moved_between(reader: Reader<'_>, after: i64, until: i64) -> Result<Vec<MovedStatement>, Error> {
    let sql = "SELECT m.said_id, t.sealed, p.seq FROM statement_moved m JOIN statement t ON t.said_id = m.said_id \
         JOIN person p ON p.person_key = m.person_key WHERE m.turn > $1 AND m.turn <= $2";
    reader.read(sql, &[after.into(), until.into()]).await.map(all)
}

/// Returns the counts of source records per name hash that changed in the index revisions after `after`, up to and including
/// `until`.
pub(crate) async fn name_counts_changed_between(reader: Reader<'_>, after: i64, until: i64) -> Result<Vec<NameCount>, Error> {
    let sql = "SELECT hash, records FROM name_count WHERE turn > $1 AND turn <= $2";
    reader.read(sql, &[after.into(), until.into()]).await.map(all)
}
