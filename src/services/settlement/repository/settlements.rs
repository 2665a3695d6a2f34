//! Settlements and their reversal entries (`settlement`).

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    usage::{self, ADD, UsageKey, YearUsage},
    visits::{self, VISIT, VisitKey},
};
use db::{Arg, Backend, Error, Pages, Row, Store, Tx};
use model::clock;

/// The columns of a [`StoredSettlement`].
const COLUMNS: &str = "settle_no, idem_key, institution, status, total, aid, personal, settled_on, reverses";

const INSERT: &str = "INSERT INTO settlement (settle_no, idem_key, request_hash, institution, visit_no, person, year, category, \
     service, division, county, total, aid, personal, deductible, status, reverses, settled_on, settled_at, recon, clearing_no, body) \
     VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, 'SETTLED', '', $16, $17, '', '', $18)";

/// Finds a settlement whose current state is not published yet.
pub(crate) const ANY_UNPUBLISHED: db::WorkQueries =
    &["SELECT settled_at FROM settlement WHERE told <> status || '/' || clearing_no ORDER BY settled_at LIMIT 1"];

/// Selects one page of unpublished rows after a time and settlement number. A reversal entry uses the details of its
/// original.
const UNPUBLISHED: &str = "SELECT s.settle_no, s.idem_key, s.institution, s.visit_no, s.category, s.service, s.status, s.reverses, s.settled_on, \
     s.clearing_no, s.total, s.aid, s.personal, s.settled_at, COALESCE(o.body, s.body), s.division, s.told FROM settlement s \
     LEFT JOIN settlement o ON o.settle_no = s.reverses WHERE s.told <> s.status || '/' || s.clearing_no \
     AND s.settled_at >= $1 AND (s.settled_at > $1 OR s.settle_no > $2) ORDER BY s.settled_at, s.settle_no LIMIT $3";

/// SQL condition for settlements that are in no statement yet. It matches the partial index `settlement_open`.
pub(super) const OPEN: &str = "clearing_no = '' AND (adjusts = 1 OR (reverses = '' AND status IN ('SETTLED', 'RECONCILED')))";
/// SQL condition for settlements that are reconciled and so ready for a statement.
pub(super) const READY: &str = "status = 'RECONCILED' AND recon = 'MATCH'";

/// Returns an SQL expression that builds the number of the monthly payment statement for a row of `table`:
/// `QS<yyyymm>-<institution>-<county>`. The enclosing query must bind the month as `$2`.
pub(super) fn statement_number_sql(table: &str) -> String {
    format!("'QS' || $2 || '-' || {table}.institution || '-' || {table}.county")
}

/// Returns the SQL that assigns the rows of `table` that meet the SQL condition `ready` to their monthly payment statement,
/// unless that is already issued.
pub(super) fn assign_sql(table: &str, ready: &str) -> String {
    let name = statement_number_sql(table);
    let not_issued = format!("NOT EXISTS (SELECT 1 FROM aid_statement s WHERE s.clearing_no = {name})");
    format!("UPDATE {table} SET clearing_no = {name} WHERE {ready} AND {not_issued}")
}

/// A settlement, or a reversal entry with negated amounts.
#[derive(Clone)]
pub(crate) struct StoredSettlement {
    pub settle_no: String,
    pub idem_key: String,
    pub institution: String,
    pub status: String,
    pub total: i64,
    pub aid: i64,
    pub personal: i64,
    pub settled_on: String,
    /// The number of the settlement that this entry reverses, or empty.
    pub reverses: String,
}

fn stored(row: &Row, from: usize) -> StoredSettlement {
    StoredSettlement {
        settle_no: row.text(from),
        idem_key: row.text(from + 1),
        institution: row.text(from + 2),
        status: row.text(from + 3),
        total: row.int(from + 4),
        aid: row.int(from + 5),
        personal: row.int(from + 6),
        settled_on: row.text(from + 7),
        reverses: row.text(from + 8),
    }
}

fn by_key_sql() -> String {
    format!("SELECT {COLUMNS} FROM settlement WHERE idem_key = $1")
}

/// Finds a settlement by idempotency key.
pub(crate) async fn by_key(store: &Store, idem_key: &str) -> Result<Option<StoredSettlement>, Error> {
    Ok(store.read(&by_key_sql(), &[idem_key.into()]).await?.first().map(|row| stored(row, 0)))
}

/// Finds a settlement by idempotency key inside a transaction.
pub(crate) async fn by_key_in(tx: &mut Tx, idem_key: &str) -> Result<Option<StoredSettlement>, Error> {
    Ok(tx.read(&by_key_sql(), &[idem_key.into()]).await?.first().map(|row| stored(row, 0)))
}

/// Finds a settlement by its number or idempotency key.
pub(crate) async fn by_number_or_key(store: &Store, number_or_key: &str) -> Result<Option<StoredSettlement>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM settlement WHERE settle_no = $1 OR idem_key = $1");
    Ok(store.read(&sql, &[number_or_key.into()]).await?.first().map(|row| stored(row, 0)))
}

/// A settlement that is not reversed, with its charge to the annual usage.
pub(crate) struct ActiveSettlement {
    pub settlement: StoredSettlement,
    pub request_hash: String,
    pub usage_key: UsageKey,
    pub used: YearUsage,
}

/// Loads the settlements of a visit that are not reversed, each with the aid and deductible that it charged to the patient's
/// year.
pub(crate) async fn active_of_visit(store: &Store, visit: VisitKey<'_>) -> Result<Vec<ActiveSettlement>, Error> {
    let sql = format!(
        "SELECT aid, deductible, request_hash, person, year, service, {} FROM settlement WHERE institution = $1 AND visit_no = $2 \
         AND reverses = '' AND status IN ('SETTLED', 'RECONCILED', 'CLEARED')",
        COLUMNS
    );
    let active = |row: &Row| ActiveSettlement {
        used: YearUsage { aid: row.int(0), deductible: row.int(1) },
        request_hash: row.text(2),
        usage_key: UsageKey { person: row.text(3), year: row.int(4), service: row.text(5) },
        settlement: stored(row, 6),
    };
    Ok(store.read(&sql, &visit.args()).await?.iter().map(active).collect())
}

/// The stored state that a settlement request is checked against.
pub(crate) struct ExistingState {
    /// The settlement that has the request's idempotency key.
    pub same_key: Option<KeyedSettlement>,
    /// True if the visit has an active settlement under another key.
    pub is_visit_settled: bool,
    pub presettlement: Option<Presettlement>,
}

/// A settlement with the fingerprint of the request that created it.
pub(crate) struct KeyedSettlement {
    pub request_hash: String,
    pub settlement: StoredSettlement,
}

/// The last pre-settlement of a visit.
pub(crate) struct Presettlement {
    pub request_hash: String,
    pub aid: i64,
}

/// Loads in one round trip what a settlement request is checked against: the settlement with its idempotency key, whether the
/// visit has another unreversed settlement, and the visit's last pre-settlement.
pub(crate) async fn existing_state(tx: &mut Tx, idem_key: String, visit: VisitKey<'_>) -> Result<ExistingState, Error> {
    let columns = COLUMNS;
    let sql = format!(
        "SELECT 'k', request_hash, {columns} FROM settlement WHERE idem_key = $1 \
         UNION ALL SELECT 'v', request_hash, {columns} FROM settlement WHERE institution = $2 AND visit_no = $3 \
         AND idem_key <> $1 AND reverses = '' AND status IN ('SETTLED', 'RECONCILED', 'CLEARED') \
         UNION ALL SELECT 'p', request_hash, '', '', '', '', CAST(0 AS BIGINT), aid, CAST(0 AS BIGINT), '', '' \
         FROM presettlement WHERE institution = $2 AND visit_no = $3"
    );
    let [institution, visit_no] = visit.args();
    let rows = tx.read(&sql, &[idem_key.into(), institution, visit_no]).await?;
    let tagged = |tag: &str| rows.iter().find(|row| row.str(0) == tag);
    Ok(ExistingState {
        same_key: tagged("k").map(|row| KeyedSettlement { request_hash: row.text(1), settlement: stored(row, 2) }),
        is_visit_settled: tagged("v").is_some(),
        presettlement: tagged("p").map(|row| Presettlement { request_hash: row.text(1), aid: row.int(7) }),
    })
}

/// A settlement to insert.
pub(crate) struct NewSettlement<'a> {
    pub settle_no: &'a str,
    pub idem_key: &'a str,
    pub request_hash: String,
    pub visit: VisitKey<'a>,
    pub usage_key: UsageKey,
    pub category: &'a str,
    pub division: &'a str,
    pub county: &'a str,
    pub total: i64,
    pub personal: i64,
    pub used: YearUsage,
    pub settled_on: &'a str,
    /// The encrypted details.
    pub body: String,
}

/// Inserts a settlement, marks its visit as settled, and adds its aid and deductible to the patient's annual usage, whose row
/// the caller has locked.
pub(crate) async fn insert(tx: &mut Tx, new: NewSettlement<'_>) -> Result<(), Error> {
    let args: Vec<Arg> = vec![
        new.settle_no.into(),
        new.idem_key.into(),
        new.request_hash.into(),
        new.visit.institution.into(),
        new.visit.visit_no.into(),
        new.usage_key.person.as_str().into(),
        new.usage_key.year.into(),
        new.category.into(),
        new.usage_key.service.as_str().into(),
        new.division.into(),
        new.county.into(),
        new.total.into(),
        new.used.aid.into(),
        new.personal.into(),
        new.used.deductible.into(),
        new.settled_on.into(),
        clock::millis().into(),
        new.body.into(),
    ];
    if tx.backend() == Backend::Postgres {
        // Use a single round trip. SQLite has no network latency and does not support this statement.
        tx.execute(&format!("WITH used AS ({ADD}), visit AS ({VISIT}) {INSERT}"), &args).await?;
    } else {
        tx.execute(INSERT, &args).await?;
        visits::mark_settled(tx, new.visit).await?;
        usage::add(tx, &new.usage_key, new.used).await?;
    }
    Ok(())
}

/// The settlement of an offline sale.
#[derive(Debug, Clone)]
pub(crate) struct OfflineSettlement {
    pub settle_no: String,
    pub idem_key: String,
    pub request_hash: String,
    pub visit_no: String,
    pub person: String,
    pub year: i64,
    pub category: &'static str,
    pub division: String,
    pub total: i64,
    pub aid: i64,
    pub personal: i64,
    pub deductible: i64,
    pub settled_on: String,
    /// The encrypted details.
    pub body: String,
}

/// Inserts the settlements of a pharmacy's offline sales with one statement.
pub(crate) async fn insert_offline(tx: &mut Tx, institution: &str, all: &[&OfflineSettlement]) -> Result<(), Error> {
    if all.is_empty() {
        return Ok(());
    }
    let rows: Vec<_> = all
        .iter()
        .map(|one| {
            let (county, category) = (one.division.get(..6), one.category);
            (
                &one.settle_no,
                &one.idem_key,
                &one.request_hash,
                &one.visit_no,
                &one.person,
                one.year,
                category,
                &one.division,
                county,
                one.total,
                one.aid,
                one.personal,
                one.deductible,
                &one.settled_on,
                &one.body,
            )
        })
        .collect();
    let sql = "INSERT INTO settlement (settle_no, idem_key, request_hash, institution, visit_no, person, year, category, service, division, \
               county, total, aid, personal, deductible, status, reverses, settled_on, settled_at, recon, clearing_no, body) \
               SELECT value ->> 0, value ->> 1, value ->> 2, $2, value ->> 3, value ->> 4, CAST(value ->> 5 AS BIGINT), value ->> 6, 'pharmacy', \
               value ->> 7, value ->> 8, CAST(value ->> 9 AS BIGINT), CAST(value ->> 10 AS BIGINT), CAST(value ->> 11 AS BIGINT), \
               CAST(value ->> 12 AS BIGINT), 'SETTLED', '', value ->> 13, $3, '', '', value ->> 14 FROM {rows} WHERE true";
    tx.execute(sql, &[json!(rows).to_string().into(), institution.into(), clock::millis().into()]).await?;
    Ok(())
}

/// Returns the key (person, year and service) of the annual usage row that a settlement has charged. Returns `None` for an
/// unknown settlement number or a reversal entry.
pub(crate) async fn usage_key(tx: &mut Tx, settle_no: &str) -> Result<Option<UsageKey>, Error> {
    let sql = "SELECT person, year, service FROM settlement WHERE settle_no = $1 AND reverses = ''";
    let rows = tx.read(sql, &[settle_no.into()]).await?;
    Ok(rows.first().map(|row| UsageKey { person: row.text(0), year: row.int(1), service: row.text(2) }))
}

/// A settlement with the further columns that a reversal needs.
pub(crate) struct ReversibleSettlement {
    pub settlement: StoredSettlement,
    pub deductible: i64,
    /// The statement that contains the settlement, or empty.
    pub clearing_no: String,
}

/// Loads a settlement and its reversal entry, if it has one.
pub(crate) async fn with_reversal(tx: &mut Tx, settle_no: &str) -> Result<Vec<ReversibleSettlement>, Error> {
    // The last condition matches the partial index.
    let columns = COLUMNS;
    let sql = format!(
        "SELECT {columns}, deductible, clearing_no FROM settlement WHERE settle_no = $1 \
         UNION ALL SELECT {columns}, deductible, clearing_no FROM settlement WHERE reverses = $1 AND reverses <> ''"
    );
    let rows = tx.read(&sql, &[settle_no.into()]).await?;
    let one = |row: &Row| ReversibleSettlement { settlement: stored(row, 0), deductible: row.int(9), clearing_no: row.text(10) };
    Ok(rows.iter().map(one).collect())
}

/// A reversal entry to insert.
pub(crate) struct NewReversal<'a> {
    /// The number of the original, from which the other columns and the negated amounts are copied.
    pub reverses: &'a str,
    pub settle_no: &'a str,
    pub idem_key: &'a str,
    pub settled_on: &'a str,
    pub status: &'a str,
    /// The encrypted reason.
    pub body: String,
    /// True if the original is in a statement.
    pub adjusts: bool,
}

/// Inserts the entry that reverses a settlement: a copy of the original row with negated amounts.
pub(crate) async fn insert_reversal(tx: &mut Tx, new: NewReversal<'_>) -> Result<(), Error> {
    let sql = "INSERT INTO settlement (settle_no, idem_key, request_hash, institution, visit_no, person, year, category, service, division, \
               county, total, aid, personal, deductible, status, reverses, settled_on, settled_at, recon, clearing_no, body, adjusts) \
               SELECT $2, $3, request_hash, institution, visit_no, person, year, category, service, division, county, \
               -total, -aid, -personal, -deductible, $7, settle_no, $4, $5, $8, '', $6, $9 FROM settlement WHERE settle_no = $1";
    let args = [
        new.reverses.into(),
        new.settle_no.into(),
        new.idem_key.into(),
        new.settled_on.into(),
        clock::millis().into(),
        new.body.into(),
        new.status.into(),
        if new.adjusts { "MATCH" } else { "" }.into(),
        i64::from(new.adjusts).into(),
    ];
    tx.execute(sql, &args).await?;
    Ok(())
}

/// Marks a settlement as reversed. Returns `false` if the number of its monthly payment statement is no longer `clearing_no`,
/// which is empty for a settlement in no statement.
pub(crate) async fn mark_reversed(tx: &mut Tx, settle_no: &str, clearing_no: &str) -> Result<bool, Error> {
    let sql = "UPDATE settlement SET status = 'REVERSED' WHERE settle_no = $1 AND clearing_no = $2";
    Ok(tx.execute(sql, &[settle_no.into(), clearing_no.into()]).await? > 0)
}

/// A settlement in the hub's daily file.
pub(crate) struct DailyLine {
    pub settlement: StoredSettlement,
    /// The last reconciliation result, or empty.
    pub recon: String,
}

/// Lists an institution's settlements and reversals of a day, oldest first. Adjustments (reversals of settlements that are
/// already in a monthly statement) are excluded.
pub(crate) async fn daily_file(store: &Store, institution: &str, date: &str) -> Result<Vec<DailyLine>, Error> {
    let sql = format!(
        "SELECT {}, recon FROM settlement WHERE settled_on = $1 AND institution = $2 AND adjusts = 0 ORDER BY settled_at, settle_no",
        COLUMNS
    );
    let rows = store.read(&sql, &[date.into(), institution.into()]).await?;
    Ok(rows.iter().map(|row| DailyLine { settlement: stored(row, 0), recon: row.text(9) }).collect())
}

/// The hub's side of a line to reconcile.
pub(crate) struct HubLine {
    pub idem_key: String,
    pub aid: i64,
    pub status: String,
    /// The county's loss on an offline sale. It is negative for a reversal entry.
    pub loss: i64,
}

/// Loads an institution's settlements and reversals of a day, for comparison with its daily file. Adjustments (reversals of
/// settlements already in a monthly statement) are excluded, because they only concern the county and the statement.
pub(crate) async fn lines_to_reconcile(tx: &mut Tx, institution: &str, date: &str) -> Result<Vec<HubLine>, Error> {
    let sql = "SELECT idem_key, aid, status, COALESCE((SELECT MAX(a.loss) FROM aid_sale a WHERE a.person = settlement.person \
               AND a.institution = settlement.institution AND a.settle_no = COALESCE(NULLIF(settlement.reverses, ''), settlement.settle_no)), 0) \
               * CASE WHEN reverses = '' THEN 1 ELSE -1 END \
               FROM settlement WHERE institution = $1 AND settled_on = $2 AND adjusts = 0";
    let rows = tx.read(sql, &[institution.into(), date.into()]).await?;
    Ok(rows.iter().map(|row| HubLine { idem_key: row.text(0), aid: row.int(1), status: row.text(2), loss: row.int(3) }).collect())
}

/// Stores on each settlement the result of comparing it with the institution's daily file. A `MATCH` changes the status
/// `SETTLED` to `RECONCILED`. `rows` is a JSON array of `[idempotency key, result, ...]`. `SITE_ONLY` rows have no settlement
/// on that day and are skipped.
pub(super) async fn save_results(tx: &mut Tx, rows: &str) -> Result<(), Error> {
    // Match by key only. With a date condition, PostgreSQL without statistics estimates one settlement and compares each with
    // every line. `SITE_ONLY` lines have no settlement on this day.
    let sql = "UPDATE settlement SET recon = r.result, \
               status = CASE WHEN status = 'SETTLED' AND r.result = 'MATCH' THEN 'RECONCILED' ELSE status END \
               FROM (SELECT value ->> 0 AS line, value ->> 1 AS result FROM {rows}) AS r \
               WHERE settlement.idem_key = r.line AND r.result <> 'SITE_ONLY'";
    tx.execute(sql, &[rows.into()]).await?;
    Ok(())
}

/// Marks the settlement with this idempotency key as agreeing with the institution's daily file, and changes its status from
/// `SETTLED` to `RECONCILED`.
pub(crate) async fn mark_matched(tx: &mut Tx, idem_key: &str) -> Result<(), Error> {
    let sql = "UPDATE settlement SET recon = 'MATCH', status = CASE status WHEN 'SETTLED' THEN 'RECONCILED' ELSE status END \
               WHERE idem_key = $1";
    tx.execute(sql, &[idem_key.into()]).await?;
    Ok(())
}

/// Lists in order the dates that have settlements which are in no monthly payment statement yet. Callers query day by day,
/// because a long backlog is too large for one query.
pub(crate) async fn open_days(store: &Store) -> Result<Vec<String>, Error> {
    let sql = format!("SELECT MIN(settled_on) FROM settlement WHERE settled_on > $1 AND {OPEN}");
    let mut days: Vec<String> = Vec::new();
    loop {
        let after = days.last().cloned().unwrap_or_default();
        let next = store.read(&sql, &[after.into()]).await?.first().and_then(|row| row.optional_text(0));
        let Some(day) = next else { return Ok(days) };
        days.push(day);
    }
}

/// Assigns the reconciled settlements of `days`, up to the end of `month` (`yyyy-mm`), to that month's payment statements,
/// except where the statement is already issued.
pub(crate) async fn assign_to_statements(tx: &mut Tx, month: &str, days: Vec<String>) -> Result<(), Error> {
    let sql = assign_sql("settlement", &format!("settled_on = $3 AND {OPEN} AND {READY} AND substr($3, 1, 7) <= $1"));
    let number = month.replace('-', "");
    for day in days {
        tx.execute(&sql, &[month.into(), number.as_str().into(), day.into()]).await?;
    }
    Ok(())
}

/// Marks the reconciled settlements in the monthly payment statement `clearing_no` as `CLEARED`, meaning paid.
pub(crate) async fn mark_cleared(tx: &mut Tx, clearing_no: &str) -> Result<(), Error> {
    // The second condition matches the partial index.
    let sql = "UPDATE settlement SET status = 'CLEARED' WHERE clearing_no = $1 AND clearing_no <> '' AND status = 'RECONCILED'";
    tx.execute(sql, &[clearing_no.into()]).await?;
    Ok(())
}

/// A settlement whose current state is not published yet.
pub(crate) struct UnpublishedSettlement {
    pub settle_no: String,
    pub idem_key: String,
    pub institution: String,
    pub visit_no: String,
    pub category: String,
    pub service: String,
    pub status: String,
    pub reverses: String,
    pub settled_on: String,
    pub clearing_no: String,
    pub total: i64,
    pub aid: i64,
    pub personal: i64,
    pub settled_at: i64,
    /// The decrypted details. A reversal entry has those of its original.
    pub body: Vec<u8>,
    pub division: String,
    /// The last published state, as `<status>/<clearing_no>`.
    pub published_state: String,
}

/// Loads the oldest settlements whose current status and statement number have not been published as a record, reading `limit`
/// rows per query. Rows whose body `decrypt` rejects are skipped. The second value is the last such decryption error, if any.
pub(crate) async fn unpublished(
    store: &Store,
    limit: i64,
    decrypt: impl Fn(&str) -> Result<Vec<u8>, Error>,
) -> Result<(Vec<UnpublishedSettlement>, Option<Error>), Error> {
    let pages = Pages::new(store, UNPUBLISHED, &[], vec![(13, i64::MIN.into()), (0, "".into())], limit);
    let open = |row: Row| {
        Ok(UnpublishedSettlement {
            body: decrypt(row.str(14))?,
            settle_no: row.text(0),
            idem_key: row.text(1),
            institution: row.text(2),
            visit_no: row.text(3),
            category: row.text(4),
            service: row.text(5),
            status: row.text(6),
            reverses: row.text(7),
            settled_on: row.text(8),
            clearing_no: row.text(9),
            total: row.int(10),
            aid: row.int(11),
            personal: row.int(12),
            settled_at: row.int(13),
            division: row.text(15),
            published_state: row.text(16),
        })
    };
    pages.open(open).await
}

/// Marks settlements as published, with the status and statement number that they had when loaded. Returns the settlement
/// numbers that this call marked. A settlement that another process has marked since it was loaded is skipped.
pub(crate) async fn mark_published(tx: &mut Tx, all: &[UnpublishedSettlement]) -> Result<BTreeSet<String>, Error> {
    let states: Vec<Value> = all
        .iter()
        .map(|one| json!([one.settle_no, format!("{}/{}", one.status, one.clearing_no), one.published_state]))
        .collect();
    let sql = "UPDATE settlement SET told = r.state FROM (SELECT value ->> 0 AS no, value ->> 1 AS state, value ->> 2 AS was \
               FROM {rows}) AS r WHERE settlement.settle_no = r.no AND settlement.told = r.was RETURNING settle_no";
    Ok(tx.read(sql, &[Value::Array(states).to_string().into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Counts the visits whose number starts with `prefix` and that have exactly one settlement. It scans the table, and is meant
/// for the load test.
pub(crate) async fn count_settled_once(store: &Store, prefix: &str) -> Result<i64, Error> {
    let sql = "SELECT COUNT(*) FROM (SELECT visit_no FROM settlement WHERE reverses = '' AND substr(visit_no, 1, length($1)) = $1 \
               GROUP BY institution, visit_no HAVING COUNT(*) = 1) AS visits";
    Ok(store.read(sql, &[prefix.into()]).await?.first().map_or(0, |row| row.int(0)))
}

/// A settlement as an institution would list it in its daily file.
pub(crate) struct ReportedLine {
    pub idem_key: String,
    pub aid: i64,
    pub status: String,
}

/// Lists the idempotency key, aid and status of all settlements and reversals of an institution on one day, ordered by key.
pub(crate) async fn lines_of_day(store: &Store, institution: &str, date: &str) -> Result<Vec<ReportedLine>, Error> {
    let sql = "SELECT idem_key, aid, status FROM settlement WHERE institution = $1 AND settled_on = $2 ORDER BY idem_key";
    let rows = store.read(sql, &[institution.into(), date.into()]).await?;
    Ok(rows.iter().map(|row| ReportedLine { idem_key: row.text(0), aid: row.int(1), status: row.text(2) }).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Drafting and issuing must not scan every day since the first settlement.
    #[tokio::test]
    async fn skips_days_without_open_lines() {
        let dir = tempfile::tempdir().unwrap();
        let store = Box::pin(Store::scratch(dir.path())).await.unwrap();
        let line = "INSERT INTO settlement (settle_no, idem_key, request_hash, institution, visit_no, person, year, category, service, \
                    division, county, total, aid, personal, deductible, status, reverses, settled_on, settled_at, recon, clearing_no, \
                    body, adjusts) VALUES ($1, $1, '', '', '', '', 0, '', '', '', '', 0, 0, 0, 0, $2, $3, $1, 0, '', $4, '', $5)";
        for (day, status, reverses, statement, adjusts) in [
            ("2017-07-01", "RECONCILED", "", "QS201707", 0_i64),
            ("2017-07-02", "REVERSED", "", "", 0),
            ("2017-07-03", "SETTLED", "2017-07-02", "", 0),
            ("2017-07-04", "SETTLED", "", "", 0),
            ("2017-07-05", "RECONCILED", "", "", 0),
            ("2017-07-06", "RECONCILED", "2017-07-01", "", 1),
        ] {
            store.write(line, &[day.into(), status.into(), reverses.into(), statement.into(), adjusts.into()]).await.unwrap();
        }
        assert_eq!(open_days(&store).await.unwrap(), ["2017-07-04", "2017-07-05", "2017-07-06"]);
        let sql = format!("EXPLAIN QUERY PLAN SELECT aid FROM settlement WHERE settled_on = $1 AND {OPEN} AND {READY}");
        let plan = store.read(&sql, &["2017-07-04".into()]).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).contains("settlement_open")));
    }
}
