//! The request files for banks (`verification_file`), and the files received from banks (`verification_file_seen`).

use super::{FileState, json_keys};
use db::{Arg, Error, Row, Store, Tx};
use errors::Code;
use model::clock;

/// Returns the sequence number for a provider's next request file on `day` (`yyyymmdd`), starting at 1.
pub(crate) async fn next_number(tx: &mut Tx, provider: &str, day: &str) -> Result<i64, Error> {
    let sql = "SELECT COALESCE(MAX(seq), 0) + 1 FROM verification_file WHERE provider = $1 AND day = $2";
    Ok(tx.read(sql, &[provider.into(), day.into()]).await?.first().map_or(1, |row| row.int(0)))
}

/// A request file to store.
pub(crate) struct NewFile<'a> {
    pub name: &'a str,
    pub provider: &'a str,
    pub day: &'a str,
    pub seq: i64,
    pub queries: u64,
    pub remind_at: i64,
}

/// Inserts the row for a new request file (a batch of asset queries to a bank), in the state of waiting for upload.
pub(crate) async fn insert(tx: &mut Tx, file: NewFile<'_>, now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO verification_file (name, provider, day, seq, state, queries, tries, next_at, remind_at, at) VALUES ($1, $2, $3, $4, 'MADE', $5, 0, 0, $6, $7)";
    let args: [Arg; 7] = [
        file.name.into(),
        file.provider.into(),
        file.day.into(),
        file.seq.into(),
        i64::try_from(file.queries).unwrap_or_default().into(),
        file.remind_at.into(),
        now.into(),
    ];
    tx.execute(sql, &args).await.map(drop)
}

/// A request file that waits for an upload.
pub(crate) struct PendingFile {
    pub name: String,
    /// The number of earlier upload attempts.
    pub attempts: i64,
    pub day: String,
    pub seq: i64,
}

/// Returns up to 16 of a provider's request files that await upload and whose retry time is not after `now`, oldest first.
pub(crate) async fn due_for_upload(store: &Store, provider: &str, now: i64) -> Result<Vec<PendingFile>, Error> {
    let sql = "SELECT name, tries, day, seq FROM verification_file WHERE provider = $1 AND state = 'MADE' AND next_at <= $2 ORDER BY day, seq LIMIT 16";
    let file = |row: &Row| PendingFile { name: row.text(0), attempts: row.int(1), day: row.text(2), seq: row.int(3) };
    Ok(store.read(sql, &[provider.into(), now.into()]).await?.iter().map(file).collect())
}

/// Counts an upload attempt of the request file `name`, and sets its state and its next attempt time `next_at`. Does nothing if
/// the bank has responded meanwhile.
pub(crate) async fn record_attempt(store: &Store, name: &str, state: FileState, next_at: i64) -> Result<(), Error> {
    let sql = "UPDATE verification_file SET state = $2, tries = tries + 1, next_at = $3 WHERE name = $1 AND state = 'MADE'";
    store.write(sql, &[name.into(), state.as_str().into(), next_at.into()]).await.map(drop)
}

/// Moves a request file to `state` if it is in one of the states `from`.
pub(crate) async fn set_state(store: &Store, name: &str, state: FileState, from: &[FileState]) -> Result<(), Error> {
    let from = from.iter().map(|state| format!("'{}'", state.as_str())).collect::<Vec<_>>().join(", ");
    let sql = format!("UPDATE verification_file SET state = $2 WHERE name = $1 AND state IN ({from})");
    store.write(&sql, &[name.into(), state.as_str().into()]).await.map(drop)
}

/// Schedules another upload of a request file that the bank received damaged. Returns false if the file has had `max_uploads`
/// uploads, or is already answered, refused or void.
pub(crate) async fn schedule_reupload(store: &Store, name: &str, now: i64, max_uploads: i64) -> Result<bool, Error> {
    // Include `MADE`, because the same rejection is read again after a crash or database failure. It is counted only once.
    let sql = "UPDATE verification_file SET state = 'MADE', next_at = $2, \
               refusals = refusals + CASE state WHEN 'MADE' THEN 0 ELSE 1 END \
               WHERE name = $1 AND (state = 'MADE' OR (state IN ('PUT', 'ACKED') AND refusals + 1 < $3))";
    Ok(store.write(sql, &[name.into(), now.into(), max_uploads.into()]).await? == 1)
}

/// Returns the names of a provider's uploaded request files whose time to remind the bank of unanswered queries is at or before
/// `now`.
pub(crate) async fn due_for_reminder(store: &Store, provider: &str, now: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT name FROM verification_file WHERE provider = $1 AND remind_at > 0 AND remind_at <= $2 AND state IN ('PUT', 'ACKED', 'ANSWERED')";
    Ok(store.read(sql, &[provider.into(), now.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Clears the reminder time of these request files, so that their unanswered queries are not requeued again.
pub(crate) async fn clear_reminders(tx: &mut Tx, names: &[String]) -> Result<(), Error> {
    let sql = "UPDATE verification_file SET remind_at = 0 WHERE name IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[json_keys(names)]).await.map(drop)
}

/// Identifies a file received from a bank.
#[derive(Clone, Copy)]
pub(crate) struct ReceivedKey<'a> {
    pub provider: &'a str,
    /// The name as the bank wrote it.
    pub name: &'a str,
    /// The SHA-256 of the content.
    pub digest: &'a str,
}

impl ReceivedKey<'_> {
    /// Returns the SQL parameters that identify this received bank file: its provider, name and content digest as `$1` to `$3`.
    /// `others` follow from `$4`.
    fn args<const N: usize>(self, others: [Arg; N]) -> Vec<Arg> {
        [self.provider.into(), self.name.into(), self.digest.into()].into_iter().chain(others).collect()
    }
}

/// Returns the error code from processing a file received from a bank, which is empty after success. Returns `None` if the file
/// is new or has answers that are not applied yet.
pub(crate) async fn received_result(store: &Store, key: ReceivedKey<'_>) -> Result<Option<String>, Error> {
    let sql = "SELECT fault FROM verification_file_seen WHERE provider = $1 AND name = $2 AND digest = $3 AND waiting = ''";
    Ok(store.read(sql, &key.args([])).await?.first().map(|row| row.text(0)))
}

/// How far a received file has been processed.
pub(crate) struct Progress {
    /// The numbers of the queries whose answers are not applied yet, separated by spaces, or [`ALL_WAITING`].
    pub waiting: String,
    pub first_seen_at: i64,
}

/// The value of [`Progress::waiting`] while a file is being processed.
pub(crate) const ALL_WAITING: &str = "*";

/// Returns which answers of a bank's file are not applied yet and when the file was first seen, or `None` if it is new.
pub(crate) async fn received_progress(store: &Store, key: ReceivedKey<'_>) -> Result<Option<Progress>, Error> {
    let sql = "SELECT waiting, at FROM verification_file_seen WHERE provider = $1 AND name = $2 AND digest = $3";
    Ok(store.read(sql, &key.args([])).await?.first().map(|row| Progress { waiting: row.text(0), first_seen_at: row.int(1) }))
}

/// Returns whether the bank has sent a file with the same name as `key` but a different content digest.
pub(crate) async fn has_other_content(store: &Store, key: ReceivedKey<'_>) -> Result<bool, Error> {
    let sql = "SELECT digest FROM verification_file_seen WHERE provider = $1 AND name = $2 AND digest <> $3 LIMIT 1";
    Ok(!store.read(sql, &key.args([])).await?.is_empty())
}

/// Inserts the row that tracks a new file from a bank, with all its answers marked as not applied yet (`ALL_WAITING`). Does
/// nothing if the row exists. The same marker is stored as the error code, because an empty code means success.
pub(crate) async fn mark_started(store: &Store, key: ReceivedKey<'_>) -> Result<(), Error> {
    let sql = "INSERT INTO verification_file_seen (provider, name, digest, fault, waiting, at) VALUES ($1, $2, $3, $4, $4, $5) \
               ON CONFLICT DO NOTHING";
    store.write(sql, &key.args([ALL_WAITING.into(), clock::millis().into()])).await.map(drop)
}

/// Marks a bank's file as processed, with the error code `fault` if any. `waiting` lists the query numbers whose answers are
/// not applied yet. Returns whether the stored state changed.
pub(crate) async fn mark_processed(
    store: &Store,
    key: ReceivedKey<'_>,
    fault: Option<Code>,
    waiting: &[String],
) -> Result<bool, Error> {
    let sql = "INSERT INTO verification_file_seen (provider, name, digest, fault, waiting, at) VALUES ($1, $2, $3, $4, $5, $6) \
               ON CONFLICT (provider, name, digest) DO UPDATE SET fault = excluded.fault, waiting = excluded.waiting \
               WHERE verification_file_seen.fault NOT IN ('', excluded.fault) \
               OR verification_file_seen.waiting NOT IN ('', excluded.waiting)";
    let fault = fault.map(|code| code.to_string()).unwrap_or_default();
    Ok(store.write(sql, &key.args([fault.into(), waiting.join(" ").into(), clock::millis().into()])).await? == 1)
}

/// Stores `code` on a bank's file that was processed without error, for a later failure such as being unable to delete it.
pub(crate) async fn flag_processed(store: &Store, key: ReceivedKey<'_>, code: Code) -> Result<(), Error> {
    let sql = "UPDATE verification_file_seen SET fault = $4 WHERE provider = $1 AND name = $2 AND digest = $3 AND fault = ''";
    store.write(sql, &key.args([code.to_string().into()])).await.map(drop)
}

/// Marks a file received from a bank as unusable with the error `code`. Returns whether the stored state changed.
pub(crate) async fn mark_rejected(tx: &mut Tx, key: ReceivedKey<'_>, code: Code) -> Result<bool, Error> {
    // Update an existing row: during a change of the bank's key, answers may have been waiting in the file, or a signature
    // error may have hidden another error.
    let sql = "INSERT INTO verification_file_seen (provider, name, digest, fault, at) VALUES ($1, $2, $3, $4, $5) \
               ON CONFLICT (provider, name, digest) DO UPDATE SET fault = excluded.fault, waiting = '' \
               WHERE verification_file_seen.waiting <> '' OR verification_file_seen.fault NOT IN ('', excluded.fault)";
    Ok(tx.execute(sql, &key.args([code.to_string().into(), clock::millis().into()])).await? == 1)
}

/// Deletes the row that tracks a file received from a bank, so that the same content counts as new.
pub(crate) async fn forget_received(store: &Store, key: ReceivedKey<'_>) -> Result<(), Error> {
    let sql = "DELETE FROM verification_file_seen WHERE provider = $1 AND name = $2 AND digest = $3";
    store.write(sql, &key.args([])).await.map(drop)
}
