//! Creates request files from due queries, uploads them to the bank's folder, and resends files that arrived damaged.

use serde_json::Value;

use super::{BatchFileName, DropBox, FILE_FORM, line, pack, query_fields};
use crate::{
    NO_AGREEMENT,
    due::{self, Query},
    lane::retry_delay_ms,
    repository::{
        FileState,
        files::{self, NewFile},
        queries::{self, Selection},
    },
    request,
    storage::VerificationStore,
};
use db::Error;
use errors::Fault;
use model::{agreements::Agreements, clock};

/// Maximum number of queries in one file.
const MAX_QUERIES_PER_FILE: i64 = 1000;
/// Highest daily file number that fits a fixed-width header.
const MAX_FIXED_WIDTH_SEQ: i64 = 9_999;
/// Working days after which a bank is reminded of unanswered queries.
const REMINDER_WORKDAYS: u32 = 3;

/// Puts a bank's waiting asset queries into a new request file, and uploads the request files whose first attempt or retry time
/// has come. Returns the number of queries uploaded.
pub async fn send(
    verifications: &VerificationStore,
    agreements: &Agreements,
    bank: &str,
    folder: &dyn DropBox,
    now: i64,
) -> Result<usize, Error> {
    remind(verifications, bank, now).await?;
    migrate_from_calls(verifications, bank).await?;
    create_request_file(verifications, agreements, bank, folder.form(), now).await?;
    let mut sent = 0;
    for file in files::due_for_upload(&verifications.store, bank, now).await? {
        let name = BatchFileName { bank: bank.to_owned(), day: file.day, seq: file.seq };
        // Check again, because an authorisation may have been revoked since the file was created.
        let queries = due::ready(verifications, agreements, bank, Selection::InFile { file: &file.name, now }).await?;
        let uploaded = match queries.require_all() {
            Ok(queries) => {
                upload_request_file(folder, &name, &records_still_allowed(verifications, &file.name, queries).await?).await
            }
            Err(error) => Err(error.fault()),
        };
        sent += uploaded.as_ref().unwrap_or(&0);
        let (state, next) = match uploaded {
            Ok(0) => (FileState::Void, now),
            Ok(_) => {
                queries::clear_send_errors(&verifications.store, &file.name).await?;
                (FileState::Uploaded, now)
            }
            Err(fault) => {
                tracing::warn!(code = %fault.code, "cannot upload a request file, retrying later");
                (FileState::Pending, now + retry_delay_ms(file.attempts))
            }
        };
        files::record_attempt(&verifications.store, &file.name, state, next).await?;
    }
    Ok(sent)
}

/// Moves a bank's queries that await an API retry into the queue for the next request file. This is needed after the bank
/// switches from API calls to file exchange.
///
/// They are found by their retry time `next_at`, which an API call always sets. Queries already in a file may have it from a
/// delay or reminder. It is cleared on those too, so that later passes do not read them again.
async fn migrate_from_calls(verifications: &VerificationStore, bank: &str) -> Result<(), Error> {
    let numbers = queries::scheduled_for_retry(&verifications.store, bank, MAX_QUERIES_PER_FILE).await?;
    if !numbers.is_empty() {
        queries::move_to_files(&verifications.store, &numbers).await?;
    }
    Ok(())
}

/// Assigns up to `MAX_QUERIES_PER_FILE` of a bank's waiting asset queries to a new request file in the database, without
/// uploading it. Retries of the upload use the same file name.
pub(crate) async fn create_request_file(
    verifications: &VerificationStore,
    agreements: &Agreements,
    bank: &str,
    form: line::LineFormat,
    now: i64,
) -> Result<(), Error> {
    let queries = due::ready(verifications, agreements, bank, Selection::ForNewFile { now, limit: MAX_QUERIES_PER_FILE })
        .await?
        .defer_undecryptable(verifications, now)
        .await?;
    // A name or number that is too long for its field would block the whole file.
    let unencodable = |query: &Query| query.event.as_ref().is_some_and(|event| query_line(form, &event.data.record).is_err());
    let (unencodable, mut queries): (Vec<Query>, Vec<Query>) = queries.into_iter().partition(unencodable);
    fail(verifications, &unencodable).await?;
    // A bank may reject a whole file because of a repeated query number, so new queries wait for the next file.
    if queries.iter().any(|query| query.attempts > 0 && query.event.is_some()) {
        queries.retain(|query| query.attempts > 0);
    }
    let numbers = |bad: bool| -> Vec<&str> {
        queries.iter().filter(|query| query.event.is_none() == bad).map(|query| query.number.as_str()).collect()
    };
    let (good, bad) = (numbers(false), numbers(true));
    if !bad.is_empty() {
        queries::postpone_unsent(&verifications.store, &bad, NO_AGREEMENT, now + retry_delay_ms(9)).await?;
    }
    if good.is_empty() {
        return Ok(());
    }
    let day = clock::today_in_digits();
    let mut tx = verifications.store.begin().await?;
    let seq = files::next_number(&mut tx, bank, &day).await?;
    let seq = db::restored::number(&mut tx, &day, seq).await?;
    let is_fixed = form == line::LineFormat::Fixed;
    // Such a file could never be uploaded, and would hold its queries until they expire.
    if is_fixed && seq > MAX_FIXED_WIDTH_SEQ {
        return Ok(());
    }
    if is_fixed && seq == MAX_FIXED_WIDTH_SEQ {
        tracing::warn!(code = %FILE_FORM, "a bank has reached its daily file limit, so further queries wait until tomorrow");
    }
    let name = BatchFileName { bank: bank.to_owned(), day: day.clone(), seq }.stem();
    let touched = queries::assign_to_file(&mut tx, &good, &name, now).await?;
    if touched == 0 {
        return Ok(());
    }
    let remind_at = request::after_workdays(REMINDER_WORKDAYS, clock::today(), now);
    files::insert(&mut tx, NewFile { name: &name, provider: bank, day: &day, seq, queries: touched, remind_at }, now).await?;
    tx.commit().await
}

/// Marks these asset queries as `FAILED` because they cannot be encoded in the bank's file format. The verification report
/// lists them as missing.
async fn fail(verifications: &VerificationStore, queries: &[Query]) -> Result<(), Error> {
    if queries.is_empty() {
        return Ok(());
    }
    let numbers: Vec<&str> = queries.iter().map(|query| query.number.as_str()).collect();
    queries::fail_unsent(&verifications.store, &numbers, FILE_FORM).await?;
    tracing::warn!(code = %FILE_FORM, "a query cannot be encoded in its bank's file format");
    Ok(())
}

/// Encodes an `asset-query` record as a detail line of a bank's request file.
fn query_line(form: line::LineFormat, record: &Value) -> Result<Vec<u8>, Fault> {
    line::write(form, line::QUERY, &query_fields(record).each_ref().map(String::as_str))
}

/// Requeues a bank's unanswered queries for a new request file once their file's reminder time has passed, unless they have
/// expired. Each is repeated once, with the same query number.
async fn remind(verifications: &VerificationStore, bank: &str, now: i64) -> Result<(), Error> {
    let names = files::due_for_reminder(&verifications.store, bank, now).await?;
    if names.is_empty() {
        return Ok(());
    }
    let mut tx = verifications.store.begin().await?;
    let open = queries::requeue_from_files(&mut tx, bank, &names, now).await?;
    files::clear_reminders(&mut tx, &names).await?;
    tx.commit().await?;
    if open > 0 {
        tracing::warn!("reminding a bank of its unanswered queries");
    }
    Ok(())
}

/// Returns the payloads of those `queries` in the request file `file` that a data-sharing agreement still allows. The rest are
/// removed from the file and requeued.
async fn records_still_allowed(verifications: &VerificationStore, file: &str, queries: Vec<Query>) -> Result<Vec<Value>, Error> {
    let ended: Vec<&str> = queries.iter().filter(|query| query.event.is_none()).map(|query| query.number.as_str()).collect();
    if !ended.is_empty() {
        queries::remove_from_file(&verifications.store, &ended, file).await?;
    }
    Ok(queries.into_iter().filter_map(|query| query.event).map(|event| event.data.record).collect())
}

/// Encodes the query `records` as a signed `.REQ` file, uploads it to the bank's folder, and returns the number of queries. An
/// empty file is not uploaded.
async fn upload_request_file(folder: &dyn DropBox, name: &BatchFileName, records: &[Value]) -> Result<usize, Fault> {
    if records.is_empty() {
        return Ok(0);
    }
    let details = records.iter().map(|record| query_line(folder.form(), record)).collect::<Result<Vec<_>, _>>()?;
    let file = pack::pack(folder.form(), name, &details, |content| folder.sign(content))?;
    folder.put(&format!("{}.REQ", name.stem()), &file).await.map(|()| records.len())
}
