//! Creates request files from due queries, uploads them to the bank's folder, and resends files that arrived damaged.

use serde_json::{Value, json};

use super::{BatchFileName, DropBox, FILE_FORM, line, pack, query_fields};
use crate::{
    BAD_ANSWER, NO_AGREEMENT, WRONG_SUBJECT,
    due::{self, Query, UNSCHEDULED},
    request,
    storage::VerificationStore,
    worker,
};
use db::{Arg, Error};
use errors::Fault;
use model::{agreements::Agreements, clock};

/// Maximum number of queries in one file.
const MAX_QUERIES_PER_FILE: i64 = 1000;
/// Highest daily file number that fits a fixed-width header.
const MAX_FIXED_WIDTH_SEQ: i64 = 9_999;
/// Working days after which a bank is reminded of unanswered queries.
const REMINDER_WORKDAYS: u32 = 3;

/// Creates a file from the due queries and uploads pending files. Returns the number of queries sent.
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
    let sql = "SELECT name, tries, day, seq FROM verification_file WHERE provider = $1 AND state = 'MADE' AND next_at <= $2 ORDER BY day, seq LIMIT 16";
    let mut sent = 0;
    for row in verifications.store.read(sql, &[bank.into(), now.into()]).await? {
        let name = BatchFileName { bank: bank.to_owned(), day: row.text(2), seq: row.int(3) };
        // Check again, because an authorisation may have been revoked since the file was created.
        let condition = "q.file = $2 AND COALESCE(q.state = 'SENT', FALSE) AND q.due_at > $3 ORDER BY q.query_no";
        let queries = due::ready(verifications, agreements, bank, condition, &[row.text(0).into(), now.into()]).await?;
        let uploaded = match queries.require_all() {
            Ok(queries) => {
                upload_request_file(folder, &name, &records_still_allowed(verifications, row.str(0), queries).await?).await
            }
            Err(error) => Err(error.fault()),
        };
        sent += uploaded.as_ref().unwrap_or(&0);
        let (state, next) = match uploaded {
            Ok(0) => ("VOID", now),
            Ok(_) => {
                clear_send_errors(verifications, row.str(0)).await?;
                ("PUT", now)
            }
            Err(fault) => {
                tracing::warn!(code = %fault.code, "cannot upload a request file, retrying later");
                ("MADE", now + worker::retry_delay_ms(row.int(1)))
            }
        };
        let sql = "UPDATE verification_file SET state = $2, tries = tries + 1, next_at = $3 WHERE name = $1 AND state = 'MADE'";
        verifications.store.write(sql, &[row.text(0).into(), state.into(), next.into()]).await?;
    }
    Ok(sent)
}

/// Moves queries that awaited a call into the file channel after their bank switched to files.
///
/// They are found by `next_at`, which a call always sets. It is also cleared on queries already in a file, which have it from
/// a delay or reminder, so that later passes do not read them again.
async fn migrate_from_calls(verifications: &VerificationStore, bank: &str) -> Result<(), Error> {
    let sql = "SELECT query_no FROM verification_query WHERE state = 'SENT' AND provider = $1 AND next_at > $3 \
               ORDER BY next_at LIMIT $2";
    let rows = verifications.store.read(sql, &[bank.into(), MAX_QUERIES_PER_FILE.into(), UNSCHEDULED.into()]).await?;
    let numbers: Vec<String> = rows.iter().map(|row| row.text(0)).collect();
    if !numbers.is_empty() {
        let sql = "UPDATE verification_query SET state = CASE file WHEN '' THEN 'CREATED' ELSE state END, next_at = $2 \
                   WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND (state || '') = 'SENT'";
        verifications.store.write(sql, &[Arg::rows(&numbers), UNSCHEDULED.into()]).await?;
    }
    Ok(())
}

/// Clears earlier send errors from the queries of an uploaded file. Otherwise a report would give them as the reason why the
/// bank did not answer.
async fn clear_send_errors(verifications: &VerificationStore, file: &str) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET fault = '' WHERE file = $1 AND (state || '') = 'SENT' AND fault NOT IN ('', $2, $3)";
    let args: [Arg; 3] = [file.into(), BAD_ANSWER.to_string().into(), WRONG_SUBJECT.to_string().into()];
    verifications.store.write(sql, &args).await?;
    Ok(())
}

/// Assigns due queries to a new request file. Retries of the upload use the same file name.
pub(crate) async fn create_request_file(
    verifications: &VerificationStore,
    agreements: &Agreements,
    bank: &str,
    form: line::LineFormat,
    now: i64,
) -> Result<(), Error> {
    let condition = "q.state = 'CREATED' AND q.file = '' AND q.next_at <= $2 AND q.due_at > $2 ORDER BY q.query_no LIMIT $3";
    let queries = due::ready(verifications, agreements, bank, condition, &[now.into(), MAX_QUERIES_PER_FILE.into()])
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
    let numbers = |bad: bool| -> Vec<Value> {
        queries.iter().filter(|query| query.event.is_none() == bad).map(|query| json!([query.number])).collect()
    };
    let (good, bad) = (numbers(false), numbers(true));
    if !bad.is_empty() {
        let sql = "UPDATE verification_query SET fault = $2, next_at = $3 \
                   WHERE (state || '') = 'CREATED' AND query_no IN (SELECT value ->> 0 FROM {rows})";
        let args: [Arg; 3] =
            [Value::Array(bad).to_string().into(), NO_AGREEMENT.to_string().into(), (now + worker::retry_delay_ms(9)).into()];
        verifications.store.write(sql, &args).await?;
    }
    if good.is_empty() {
        return Ok(());
    }
    let day = clock::today_in_digits();
    let mut tx = verifications.store.begin().await?;
    let sql = "SELECT COALESCE(MAX(seq), 0) + 1 FROM verification_file WHERE provider = $1 AND day = $2";
    let seq = tx.read(sql, &[bank.into(), day.as_str().into()]).await?.first().map_or(1, |row| row.int(0));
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
    // Combine both columns in one condition. With two, PostgreSQL estimates a single row and compares every waiting query
    // with the whole file.
    let sql = "UPDATE verification_query SET state = 'SENT', file = $2, attempts = attempts + 1, sent_at = $3 \
               WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND (state || '/' || file) = 'CREATED/'";
    let touched = tx.execute(sql, &[Value::Array(good).to_string().into(), name.as_str().into(), now.into()]).await?;
    if touched == 0 {
        return Ok(());
    }
    let sql = "INSERT INTO verification_file (name, provider, day, seq, state, queries, tries, next_at, remind_at, at) VALUES ($1, $2, $3, $4, 'MADE', $5, 0, 0, $6, $7)";
    let count = i64::try_from(touched).unwrap_or_default();
    let remind_at = request::after_workdays(REMINDER_WORKDAYS, clock::today(), now);
    let args: [Arg; 7] = [name.as_str().into(), bank.into(), day.into(), seq.into(), count.into(), remind_at.into(), now.into()];
    tx.execute(sql, &args).await?;
    tx.commit().await
}

/// Fails queries that cannot be encoded in the bank's format. The report lists them.
async fn fail(verifications: &VerificationStore, queries: &[Query]) -> Result<(), Error> {
    if queries.is_empty() {
        return Ok(());
    }
    let numbers: Vec<Value> = queries.iter().map(|query| json!([query.number])).collect();
    let sql = "UPDATE verification_query SET state = 'FAILED', fault = $2 \
               WHERE (state || '') = 'CREATED' AND query_no IN (SELECT value ->> 0 FROM {rows})";
    verifications.store.write(sql, &[Value::Array(numbers).to_string().into(), FILE_FORM.to_string().into()]).await?;
    tracing::warn!(code = %FILE_FORM, "a query cannot be encoded in its bank's file format");
    Ok(())
}

/// Encodes the detail line of one query.
fn query_line(form: line::LineFormat, record: &Value) -> Result<Vec<u8>, Fault> {
    line::write(form, line::QUERY, &query_fields(record).each_ref().map(String::as_str))
}

/// Requeues unanswered queries for a new file before they expire. Each is repeated once, with the same query number.
async fn remind(verifications: &VerificationStore, bank: &str, now: i64) -> Result<(), Error> {
    let sql = "SELECT name FROM verification_file WHERE provider = $1 AND remind_at > 0 AND remind_at <= $2 AND state IN ('PUT', 'ACKED', 'ANSWERED')";
    let files = verifications.store.read(sql, &[bank.into(), now.into()]).await?;
    if files.is_empty() {
        return Ok(());
    }
    let names = Value::Array(files.iter().map(|row| json!([row.text(0)])).collect()).to_string();
    let mut tx = verifications.store.begin().await?;
    let sql = "UPDATE verification_query SET state = 'CREATED', file = '', next_at = $4, \
               acked = CASE state WHEN 'ACKED' THEN 1 ELSE acked END WHERE provider = $2 AND state IN ('SENT', 'ACKED') \
               AND attempts = 1 AND due_at > $3 AND file IN (SELECT value ->> 0 FROM {rows})";
    let open = tx.execute(sql, &[names.as_str().into(), bank.into(), now.into(), UNSCHEDULED.into()]).await?;
    let sql = "UPDATE verification_file SET remind_at = 0 WHERE name IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[names.into()]).await?;
    tx.commit().await?;
    if open > 0 {
        tracing::warn!("reminding a bank of its unanswered queries");
    }
    Ok(())
}

/// Returns the records of a file that may still be sent. A query whose agreement has ended since is removed from the file and
/// requeued.
async fn records_still_allowed(verifications: &VerificationStore, file: &str, queries: Vec<Query>) -> Result<Vec<Value>, Error> {
    let ended: Vec<String> = queries.iter().filter(|query| query.event.is_none()).map(|query| query.number.clone()).collect();
    if !ended.is_empty() {
        let sql = "UPDATE verification_query SET state = 'CREATED', file = '', next_at = $3, attempts = attempts - 1, \
                   sent_at = CASE attempts WHEN 1 THEN 0 ELSE sent_at END \
                   WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND (state || '/' || file) = $2";
        verifications.store.write(sql, &[Arg::rows(&ended), format!("SENT/{file}").into(), UNSCHEDULED.into()]).await?;
    }
    Ok(queries.into_iter().filter_map(|query| query.event).map(|event| event.data.record).collect())
}

/// Uploads a request file and returns its number of queries. An empty file is not uploaded.
async fn upload_request_file(folder: &dyn DropBox, name: &BatchFileName, records: &[Value]) -> Result<usize, Fault> {
    if records.is_empty() {
        return Ok(0);
    }
    let details = records.iter().map(|record| query_line(folder.form(), record)).collect::<Result<Vec<_>, _>>()?;
    let file = pack::pack(folder.form(), name, &details, |content| folder.sign(content))?;
    folder.put(&format!("{}.REQ", name.stem()), &file).await.map(|()| records.len())
}
