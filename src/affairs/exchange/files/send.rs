//! Request files: made of what is due, put into the bank's folder, made again when the bank got half of one.

use serde_json::{Value, json};

use super::{DropBox, FILE_FORM, Name, line, pack, query_fields};
use crate::exchange::{
    BAD_ANSWER, NO_AGREEMENT, WRONG_SUBJECT,
    book::Books,
    drive,
    due::{self, Query, UNTIMED},
    request,
};
use base::{clock, error::Fault, govern::Agreements};
use store::{Arg, Error};

/// Queries of one file.
const MOST_QUERIES: i64 = 1000;
/// Files of one day whose number fits a header of fixed width.
const MOST_FIXED: i64 = 9_999;
/// Workdays after which a bank is reminded.
const REMINDER_WORKDAYS: u32 = 3;

/// Makes a file of what is due and puts every file that is not put yet; the number of queries that left.
pub async fn send(books: &Books, agreements: &Agreements, bank: &str, folder: &dyn DropBox, now: i64) -> Result<usize, Error> {
    remind(books, bank, now).await?;
    take_over(books, bank).await?;
    make(books, agreements, bank, folder.form(), now).await?;
    let sql = "SELECT name, tries, day, seq FROM verification_file WHERE provider = $1 AND state = 'MADE' AND next_at <= $2 ORDER BY day, seq LIMIT 16";
    let mut sent = 0;
    for row in books.store.read(sql, &[bank.into(), now.into()]).await? {
        let name = Name { bank: bank.to_owned(), day: row.text(2), seq: row.int(3) };
        // Looked at again: between batch and sending an authorisation may have been taken back.
        let condition = "q.file = $2 AND COALESCE(q.state = 'SENT', FALSE) AND q.due_at > $3 ORDER BY q.query_no";
        let queries = due::ready(books, agreements, bank, condition, &[row.text(0).into(), now.into()]).await?;
        let left = match queries.whole() {
            Ok(queries) => put(folder, &name, &agreed(books, row.str(0), queries).await?).await,
            Err(error) => Err(error.fault()),
        };
        sent += left.as_ref().unwrap_or(&0);
        let (state, next) = match left {
            Ok(0) => ("VOID", now),
            Ok(_) => {
                left_in(books, row.str(0)).await?;
                ("PUT", now)
            }
            Err(fault) => {
                tracing::warn!(code = %fault.code, "a request file is put again later");
                ("MADE", now + drive::pause(row.int(1)))
            }
        };
        let sql = "UPDATE verification_file SET state = $2, tries = tries + 1, next_at = $3 WHERE name = $1 AND state = 'MADE'";
        books.store.write(sql, &[row.text(0).into(), state.into(), next.into()]).await?;
    }
    Ok(sent)
}

/// Queries that waited for a call when their bank changed to files go into one. They are found by their `next_at`, which a call
/// always leaves. One that is in a file and has it from a wait or a reminder loses it here, so that no pass reads it again.
async fn take_over(books: &Books, bank: &str) -> Result<(), Error> {
    let sql = "SELECT query_no FROM verification_query WHERE state = 'SENT' AND provider = $1 AND next_at > $3 \
               ORDER BY next_at LIMIT $2";
    let rows = books.store.read(sql, &[bank.into(), MOST_QUERIES.into(), UNTIMED.into()]).await?;
    let numbers: Vec<String> = rows.iter().map(|row| row.text(0)).collect();
    if !numbers.is_empty() {
        let sql = "UPDATE verification_query SET state = CASE file WHEN '' THEN 'CREATED' ELSE state END, next_at = $2 \
                   WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND (state || '') = 'SENT'";
        books.store.write(sql, &[Arg::rows(&numbers), UNTIMED.into()]).await?;
    }
    Ok(())
}

/// What kept the queries of a file from leaving is over: a report would name it as the reason of the bank's silence.
async fn left_in(books: &Books, file: &str) -> Result<(), Error> {
    let sql = "UPDATE verification_query SET fault = '' WHERE file = $1 AND (state || '') = 'SENT' AND fault NOT IN ('', $2, $3)";
    let args: [Arg; 3] = [file.into(), BAD_ANSWER.to_string().into(), WRONG_SUBJECT.to_string().into()];
    books.store.write(sql, &args).await?;
    Ok(())
}

/// Puts what is due into a file of its own: from then on it travels under this name, whatever happens.
pub(in crate::exchange) async fn make(
    books: &Books,
    agreements: &Agreements,
    bank: &str,
    form: line::Form,
    now: i64,
) -> Result<(), Error> {
    let condition = "q.state = 'CREATED' AND q.file = '' AND q.next_at <= $2 AND q.due_at > $2 ORDER BY q.query_no LIMIT $3";
    let queries =
        due::ready(books, agreements, bank, condition, &[now.into(), MOST_QUERIES.into()]).await?.opened(books, now).await?;
    // A name or number that is longer than its place would hold up the whole file.
    let unfit = |query: &Query| query.event.as_ref().is_some_and(|event| detail(form, &event.data.record).is_err());
    let (unfit, mut queries): (Vec<Query>, Vec<Query>) = queries.into_iter().partition(unfit);
    fail(books, &unfit).await?;
    // A bank may refuse a whole file for a number that it knows: new queries wait for the next.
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
            [Value::Array(bad).to_string().into(), NO_AGREEMENT.to_string().into(), (now + drive::pause(9)).into()];
        books.store.write(sql, &args).await?;
    }
    if good.is_empty() {
        return Ok(());
    }
    let day = clock::today_in_digits();
    let mut tx = books.store.begin().await?;
    let sql = "SELECT COALESCE(MAX(seq), 0) + 1 FROM verification_file WHERE provider = $1 AND day = $2";
    let seq = tx.read(sql, &[bank.into(), day.as_str().into()]).await?.first().map_or(1, |row| row.int(0));
    let seq = store::restored::number(&mut tx, &day, seq).await?;
    let is_fixed = form == line::Form::Fixed;
    // Such a file could never be put, and would keep its queries until they run out.
    if is_fixed && seq > MOST_FIXED {
        return Ok(());
    }
    if is_fixed && seq == MOST_FIXED {
        tracing::warn!(code = %FILE_FORM, "a bank gets its last file of the day: further queries wait for tomorrow");
    }
    let name = Name { bank: bank.to_owned(), day: day.clone(), seq }.stem();
    // One condition for both: of two PostgreSQL expects a single row, and holds every waiting query against the whole file.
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

/// Queries that no file can hold end here; the report names them.
async fn fail(books: &Books, queries: &[Query]) -> Result<(), Error> {
    if queries.is_empty() {
        return Ok(());
    }
    let numbers: Vec<Value> = queries.iter().map(|query| json!([query.number])).collect();
    let sql = "UPDATE verification_query SET state = 'FAILED', fault = $2 \
               WHERE (state || '') = 'CREATED' AND query_no IN (SELECT value ->> 0 FROM {rows})";
    books.store.write(sql, &[Value::Array(numbers).to_string().into(), FILE_FORM.to_string().into()]).await?;
    tracing::warn!(code = %FILE_FORM, "a query does not fit into the files of its bank");
    Ok(())
}

/// The line of one query.
fn detail(form: line::Form, record: &Value) -> Result<Vec<u8>, Fault> {
    line::write(form, line::QUERY, &query_fields(record).each_ref().map(String::as_str))
}

/// What a bank left open of a file goes into a new one, once and under its numbers, before it runs out.
async fn remind(books: &Books, bank: &str, now: i64) -> Result<(), Error> {
    let sql = "SELECT name FROM verification_file WHERE provider = $1 AND remind_at > 0 AND remind_at <= $2 AND state IN ('PUT', 'ACKED', 'ANSWERED')";
    let files = books.store.read(sql, &[bank.into(), now.into()]).await?;
    if files.is_empty() {
        return Ok(());
    }
    let names = Value::Array(files.iter().map(|row| json!([row.text(0)])).collect()).to_string();
    let mut tx = books.store.begin().await?;
    let sql = "UPDATE verification_query SET state = 'CREATED', file = '', next_at = $4, \
               acked = CASE state WHEN 'ACKED' THEN 1 ELSE acked END WHERE provider = $2 AND state IN ('SENT', 'ACKED') \
               AND attempts = 1 AND due_at > $3 AND file IN (SELECT value ->> 0 FROM {rows})";
    let open = tx.execute(sql, &[names.as_str().into(), bank.into(), now.into(), UNTIMED.into()]).await?;
    let sql = "UPDATE verification_file SET remind_at = 0 WHERE name IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[names.into()]).await?;
    tx.commit().await?;
    if open > 0 {
        tracing::warn!("a bank is reminded of queries that it left open");
    }
    Ok(())
}

/// The records of a file that may still leave. A query whose agreement has ended since waits again, as before the file was made.
async fn agreed(books: &Books, file: &str, queries: Vec<Query>) -> Result<Vec<Value>, Error> {
    let ended: Vec<String> = queries.iter().filter(|query| query.event.is_none()).map(|query| query.number.clone()).collect();
    if !ended.is_empty() {
        let sql = "UPDATE verification_query SET state = 'CREATED', file = '', next_at = $3, attempts = attempts - 1, \
                   sent_at = CASE attempts WHEN 1 THEN 0 ELSE sent_at END \
                   WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND (state || '/' || file) = $2";
        books.store.write(sql, &[Arg::rows(&ended), format!("SENT/{file}").into(), UNTIMED.into()]).await?;
    }
    Ok(queries.into_iter().filter_map(|query| query.event).map(|event| event.data.record).collect())
}

/// How many queries left; a bank gets no file without one.
async fn put(folder: &dyn DropBox, name: &Name, records: &[Value]) -> Result<usize, Fault> {
    if records.is_empty() {
        return Ok(0);
    }
    let details = records.iter().map(|record| detail(folder.form(), record)).collect::<Result<Vec<_>, _>>()?;
    let file = pack::pack(folder.form(), name, &details, |content| folder.sign(content))?;
    folder.put(&format!("{}.REQ", name.stem()), &file).await.map(|()| records.len())
}
