//! What sources have already seen: read files (`file_seen`), fetched files (`sftp_seen`), accepted pushes (`push_seen`), column
//! names (`source_columns`) and rejected logins (`login_refused`).

use serde_json::{Value, json};

use db::{Arg, Error, Row, Store, Tx};
use model::clock;

/// The `file_seen` columns from which a [`FileRecord`] is built.
const COLUMNS: &str = "file, digest, at, records, turns, repeated, position";

/// Identifies a source object: one table, endpoint or file pattern of a source system.
#[derive(Debug, Clone, Copy)]
pub struct SourceObject<'a> {
    pub system: &'a str,
    pub object: &'a str,
}

impl SourceObject<'_> {
    fn args_with(self, third: &str) -> [Arg; 3] {
        [self.system.into(), self.object.into(), third.into()]
    }
}

/// A row of `file_seen`: the last read of one file content.
pub struct FileRecord {
    pub file: String,
    pub digest: String,
    /// When the read finished, in Unix milliseconds.
    pub at: i64,
    pub records: i64,
    pub repeats: u32,
    /// The name under which the content last arrived unchanged, or empty.
    pub repeated: String,
    /// The ingest position before its first row.
    pub position: i64,
}

fn file_record(row: &Row) -> FileRecord {
    let repeats = u32::try_from(row.int(4)).unwrap_or(u32::MAX);
    FileRecord {
        file: row.text(0),
        digest: row.text(1),
        at: row.int(2),
        records: row.int(3),
        repeats,
        repeated: row.text(5),
        position: row.int(6),
    }
}

/// Returns the file name under which the content with this digest was last read, or `None` if it was never read.
pub(crate) async fn file_name_of(store: &Store, source: SourceObject<'_>, digest: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT file FROM file_seen WHERE system = $1 AND object = $2 AND digest = $3";
    Ok(store.read(sql, &source.args_with(digest)).await?.first().map(|row| row.text(0)))
}

/// Returns the last read of the file content with this digest, or `None` if it was never read.
pub(crate) async fn find_file(store: &Store, source: SourceObject<'_>, digest: &str) -> Result<Option<FileRecord>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM file_seen WHERE system = $1 AND object = $2 AND digest = $3");
    Ok(store.read(&sql, &source.args_with(digest)).await?.first().map(file_record))
}

/// Returns the last `limit` files read for a source object (one file pattern of an adapter), newest first.
pub(crate) async fn recent_files(store: &Store, source: SourceObject<'_>, limit: i64) -> Result<Vec<FileRecord>, Error> {
    // The last condition matches that of the partial index.
    let sql = format!(
        "SELECT {COLUMNS} FROM file_seen WHERE system = $1 AND object = $2 AND length(file) > 0 ORDER BY at DESC LIMIT $3"
    );
    let rows = store.read(&sql, &[source.system.into(), source.object.into(), limit.into()]).await?;
    Ok(rows.iter().map(file_record).collect())
}

/// Returns the digest of the last file read under this name.
pub(crate) async fn last_digest_of(store: &Store, source: SourceObject<'_>, file: &str) -> Result<Option<String>, Error> {
    // The subqueries hide the values from the planner. For an object without statistics, PostgreSQL expects one file and
    // would scan all of them.
    let sql = "SELECT digest FROM file_seen WHERE system = (SELECT $1) AND object = (SELECT $2) AND file = $3 \
                   ORDER BY at DESC, turns DESC LIMIT 1";
    Ok(store.read(sql, &source.args_with(file)).await?.first().map(|row| row.text(0)))
}

/// A file that has been read to its end.
pub(crate) struct FinishedFile<'a> {
    pub digest: &'a str,
    pub file: &'a str,
    pub records: u64,
    /// How many times the content has been read again after other content.
    pub repeats: u32,
    /// The ingest position before its first row.
    pub position: i64,
}

/// Stores that these files were read to their end. Their digests must be distinct. Each gets a later timestamp than the last
/// file of the same name.
pub(crate) async fn insert_files(store: &Store, source: SourceObject<'_>, files: &[FinishedFile<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO file_seen (system, object, digest, file, records, at, repeats, turns, position) \
                   SELECT $2, $3, value ->> 'digest', value ->> 'file', CAST(value ->> 'records' AS BIGINT), \
                      (SELECT CASE WHEN MAX(s.at) >= $4 THEN MAX(s.at) + 1 ELSE $4 END FROM file_seen s \
                       WHERE s.system = $2 AND s.object = $3 AND s.file = value ->> 'file'), 0, \
                      CAST(value ->> 'turn' AS BIGINT), CAST(value ->> 'position' AS BIGINT) FROM {rows} WHERE true \
                   ON CONFLICT (system, object, digest) DO UPDATE SET file = excluded.file, at = excluded.at, turns = excluded.turns, \
                   position = excluded.position \
                   WHERE excluded.turns > file_seen.turns";
    let row = |file: &FinishedFile<'_>| json!({ "digest": file.digest, "file": file.file, "records": file.records, "turn": file.repeats, "position": file.position });
    let rows = Value::Array(files.iter().map(row).collect());
    let args = [(&rows).into(), source.system.into(), source.object.into(), clock::millis().into()];
    store.write(sql, &args).await.map(drop)
}

/// Increments the duplicate count of the file content with this digest, which arrived again and was skipped.
pub(crate) async fn count_duplicate_file(store: &Store, source: SourceObject<'_>, digest: &str) -> Result<(), Error> {
    let sql = "UPDATE file_seen SET repeats = repeats + 1 WHERE system = $1 AND object = $2 AND digest = $3";
    store.write(sql, &source.args_with(digest)).await.map(drop)
}

/// Stores `file` as the name under which the content with this digest last arrived unchanged.
pub(crate) async fn set_repeated_name(store: &Store, source: SourceObject<'_>, digest: &str, file: &str) -> Result<(), Error> {
    let sql = "UPDATE file_seen SET repeated = $4 WHERE system = $1 AND object = $2 AND digest = $3";
    store.write(sql, &[source.system.into(), source.object.into(), digest.into(), file.into()]).await.map(drop)
}

/// When an object read one file.
pub(crate) struct FileRead {
    pub file: String,
    pub digest: String,
    /// In Unix milliseconds.
    pub at: i64,
}

/// Returns the name, digest and read time of every file read for a source object (one file pattern of an adapter), oldest
/// first.
pub(crate) async fn file_reads(store: &Store, source: SourceObject<'_>) -> Result<Vec<FileRead>, Error> {
    let sql = "SELECT file, digest, at FROM file_seen WHERE system = $1 AND object = $2 ORDER BY at";
    let rows = store.read(sql, &[source.system.into(), source.object.into()]).await?;
    Ok(rows.iter().map(|row| FileRead { file: row.text(0), digest: row.text(1), at: row.int(2) }).collect())
}

/// A file that was fetched from an SFTP server, as the server listed it.
pub(crate) struct FetchedFile {
    pub name: String,
    pub size: u64,
    /// Seconds since 1970.
    pub modified: u32,
}

/// Returns the size and modification time of each earlier SFTP download of a file in `names`.
pub(crate) async fn fetched_files(store: &Store, system: &str, names: &[String]) -> Result<Vec<FetchedFile>, Error> {
    let sql = "SELECT file, size, modified FROM sftp_seen WHERE system = $2 AND file IN (SELECT value ->> 0 FROM {rows})";
    let names: Value = names.iter().map(|name| json!([name])).collect();
    let rows = store.read(sql, &[(&names).into(), system.into()]).await?;
    let file = |row: &Row| FetchedFile {
        name: row.text(0),
        size: u64::try_from(row.int(1)).unwrap_or_default(),
        modified: u32::try_from(row.int(2)).unwrap_or_default(),
    };
    Ok(rows.iter().map(file).collect())
}

/// Stores that a file was downloaded from an SFTP server on which it stays, so that later polls recognize it. Idempotent.
pub(crate) async fn insert_fetched_file(store: &Store, system: &str, file: &FetchedFile, digest: &str) -> Result<(), Error> {
    let sql =
        "INSERT INTO sftp_seen (system, file, size, modified, digest, at) VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT DO NOTHING";
    let args = [
        system.into(),
        file.name.as_str().into(),
        i64::try_from(file.size).unwrap_or(i64::MAX).into(),
        i64::from(file.modified).into(),
        digest.into(),
        clock::millis().into(),
    ];
    store.write(sql, &args).await.map(drop)
}

/// Returns the body digest of the accepted HTTP push with the idempotency id `delivery`, or `None` if the id is unknown.
pub(crate) async fn push_digest(store: &Store, source: SourceObject<'_>, delivery: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT digest FROM push_seen WHERE system = $1 AND object = $2 AND delivery = $3";
    Ok(store.read(sql, &source.args_with(delivery)).await?.first().map(|row| row.text(0)))
}

/// Records the delivery id of an accepted push, for idempotency. Maintenance deletes it after 30 days, after which the router's
/// deduplication recognizes the content.
pub(crate) async fn insert_push(store: &Store, source: SourceObject<'_>, delivery: &str, digest: &str) -> Result<(), Error> {
    let sql = "INSERT INTO push_seen (system, object, delivery, digest, at) VALUES ($1, $2, $3, $4, $5) \
               ON CONFLICT (system, object, delivery) DO NOTHING";
    let args = [source.system.into(), source.object.into(), delivery.into(), digest.into(), clock::millis().into()];
    store.write(sql, &args).await.map(drop)
}

/// Deletes the idempotency ids of the pushes accepted for a source object since `since` (Unix milliseconds), so that the sender
/// can use them again.
pub async fn delete_pushes_since(tx: &mut Tx, source: SourceObject<'_>, since: i64) -> Result<(), Error> {
    let sql = "DELETE FROM push_seen WHERE system = $1 AND object = $2 AND at >= $3";
    tx.execute(sql, &[source.system.into(), source.object.into(), since.into()]).await.map(drop)
}

/// The column names that one object last sent, or the unread sheets of one series of workbooks.
pub struct SourceColumns {
    pub system: String,
    pub object: String,
    pub columns: Vec<String>,
}

/// Returns the column names that each source object (table, endpoint or file pattern) last sent, ordered by system and object.
pub async fn source_columns(store: &Store) -> Result<Vec<SourceColumns>, Error> {
    let sql = "SELECT system, object, columns FROM source_columns ORDER BY system, object";
    let columns = |row: &Row| SourceColumns {
        system: row.text(0),
        object: row.text(1),
        columns: serde_json::from_str(row.str(2)).unwrap_or_default(),
    };
    Ok(store.read(sql, &[]).await?.iter().map(columns).collect())
}

/// Replaces the stored column names of some source objects (tables, endpoints or file patterns). `objects` pairs each object
/// name with its column names.
pub async fn save_columns(tx: &mut Tx, system: &str, objects: Vec<(&str, Vec<String>)>) -> Result<(), Error> {
    let sql = "INSERT INTO source_columns (system, object, columns, at) SELECT $2, value ->> 0, value ->> 1, $3 FROM {rows} WHERE true \
                   ON CONFLICT (system, object) DO UPDATE SET columns = excluded.columns, at = excluded.at";
    let rows: Value = objects.into_iter().map(|(object, names)| json!([object, Value::from(names).to_string()])).collect();
    tx.execute(sql, &[(&rows).into(), system.into(), clock::millis().into()]).await.map(drop)
}

/// Deletes the stored numbers of the sheets that no source object reads, for one `series` of workbooks (the same export on
/// different dates). Also deletes those of every series whose name starts with `prefix` and that was saved before `expired`
/// (Unix milliseconds).
pub(crate) async fn delete_unread_sheets(
    store: &Store,
    series: SourceObject<'_>,
    prefix: &str,
    expired: i64,
) -> Result<(), Error> {
    let sql = "DELETE FROM source_columns WHERE system = $1 AND (object = $2 OR substr(object, 1, length($3)) = $3 AND at < $4)";
    store.write(sql, &[series.system.into(), series.object.into(), prefix.into(), expired.into()]).await.map(drop)
}

/// Stores the numbers of the `sheets` that no source object reads, for one `series` of workbooks (the same export on different
/// dates). Replaces any earlier list. `at` is the time of saving, in Unix milliseconds.
pub(crate) async fn save_unread_sheets(store: &Store, series: SourceObject<'_>, sheets: &[usize], at: i64) -> Result<(), Error> {
    let sql = "INSERT INTO source_columns (system, object, columns, at) VALUES ($1, $2, $3, $4) \
                   ON CONFLICT (system, object) DO UPDATE SET columns = excluded.columns, at = excluded.at";
    let numbers: Vec<String> = sheets.iter().map(ToString::to_string).collect();
    store.write(sql, &[series.system.into(), series.object.into(), json!(numbers).to_string().into(), at.into()]).await.map(drop)
}

/// The last rejected login of an account.
pub(crate) struct RejectedLogin {
    /// The error, as JSON.
    pub fault: String,
    pub earlier_rejections: i64,
    /// In Unix milliseconds.
    pub at: i64,
    pub wait_ms: i64,
}

/// Returns an account's last rejected login, or `None`. The `i64` is when an operator last requested a poll of `system`, in
/// Unix milliseconds (0 if never).
pub(crate) async fn rejected_login(store: &Store, account: &str, system: &str) -> Result<Option<(RejectedLogin, i64)>, Error> {
    let sql = "SELECT fault, earlier, at, wait_ms, COALESCE((SELECT turn_at FROM control WHERE kind = 'adapter' AND name = $2), 0) \
               FROM login_refused WHERE account = $1";
    let login =
        |row: &Row| RejectedLogin { fault: row.text(0), earlier_rejections: row.int(1), at: row.int(2), wait_ms: row.int(3) };
    Ok(store.read(sql, &[account.into(), system.into()]).await?.first().map(|row| (login(row), row.int(4))))
}

/// Replaces an account's last rejected login.
pub(crate) async fn save_rejected_login(store: &Store, account: &str, login: RejectedLogin) -> Result<(), Error> {
    let sql = "INSERT INTO login_refused (account, fault, earlier, at, wait_ms) VALUES ($1, $2, $3, $4, $5) ON CONFLICT (account) \
               DO UPDATE SET fault = excluded.fault, earlier = excluded.earlier, at = excluded.at, wait_ms = excluded.wait_ms";
    let args = [account.into(), login.fault.into(), login.earlier_rejections.into(), login.at.into(), login.wait_ms.into()];
    store.write(sql, &args).await.map(drop)
}

/// Deletes an account's last rejected login.
pub(crate) async fn delete_rejected_login(store: &Store, account: &str) -> Result<(), Error> {
    store.write("DELETE FROM login_refused WHERE account = $1", &[account.into()]).await.map(drop)
}

/// Deletes about `batch` of the oldest idempotency ids of HTTP pushes accepted before `before` (Unix milliseconds), and returns
/// how many it deleted.
///
/// The SQL gives both a lower and an upper bound, so that PostgreSQL uses the index. With only a computed upper bound it would
/// scan the table.
pub async fn delete_oldest_pushes(store: &Store, before: i64, batch: u64) -> Result<u64, Error> {
    let sql = format!(
        "DELETE FROM push_seen WHERE at BETWEEN 0 AND COALESCE((SELECT at FROM push_seen WHERE at < $1 ORDER BY at LIMIT 1 \
         OFFSET {batch}), $1 - 1)"
    );
    store.write(&sql, &[before.into()]).await
}
