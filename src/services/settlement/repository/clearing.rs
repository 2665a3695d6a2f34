//! Monthly statements (`aid_statement`), and the offline sales (`aid_sale`) and reconciliation results (`recon_line`) that
//! determine their amounts.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::settlements::{self, OPEN, READY, assign_sql, statement_number_sql};
use db::{Arg, Error, Row, Store, Tx};
use model::clock;

/// Subquery for an offline sale's settlement while that is in no statement. The sale's loss waits with it, because the sale
/// may still be reversed.
const OPEN_LINE: &str = "SELECT 1 FROM settlement l WHERE l.settle_no = aid_sale.settle_no AND l.clearing_no = ''";
/// SQL expression for the amount that a line reverses from earlier statements. For an offline sale, it includes the loss that
/// the county paid.
const ADJUSTED: &str = "CASE WHEN adjusts = 1 THEN aid - COALESCE((SELECT MAX(a.loss) FROM aid_sale a \
     WHERE a.person = settlement.person AND a.institution = settlement.institution AND a.settle_no = settlement.reverses \
     AND a.clearing_no NOT IN ('', 'VOID')), 0) ELSE 0 END";
/// SQL expression for a sale's loss that an earlier statement included and a reversal has taken back.
const RETURNED: &str = "CASE WHEN state = 'returned' THEN loss ELSE 0 END";
const ISSUED: &str = "SELECT clearing_no, state, institution, county, lines, aid, adjusted, loss FROM aid_statement";

/// The columns of a [`StoredDifference`].
const COLUMNS: &str = "idem_key, institution, settled_on, result, hub_aid, site_aid, state, claim, decision";

/// The line counts and amounts, in fen, of a monthly payment statement.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sums {
    pub lines: i64,
    pub aid: i64,
    pub adjusted: i64,
    pub loss: i64,
    pub waiting: i64,
    pub waiting_aid: i64,
}

/// An issued monthly statement of what one county owes one institution.
pub(crate) struct StoredStatement {
    pub clearing_no: String,
    pub state: String,
    pub institution: String,
    pub county: String,
    pub sums: Sums,
}

/// Amounts between one county and one institution that are in no statement yet.
pub(crate) struct OpenAmounts {
    /// The number of their statement for the requested month.
    pub clearing_no: String,
    pub institution: String,
    pub county: String,
    pub sums: Sums,
}

/// A position in the list of an institution's statements.
pub(crate) struct StatementCursor {
    pub month: String,
    pub county: String,
}

fn statement(row: &Row) -> StoredStatement {
    let sums = Sums { lines: row.int(4), aid: row.int(5), adjusted: row.int(6), loss: row.int(7), ..Sums::default() };
    StoredStatement { clearing_no: row.text(0), state: row.text(1), institution: row.text(2), county: row.text(3), sums }
}

fn open_amounts(row: &Row) -> OpenAmounts {
    let [lines, aid, adjusted, loss, waiting, waiting_aid] = [3, 4, 5, 6, 7, 8].map(|column| row.int(column));
    let sums = Sums { lines, aid, adjusted, loss, waiting, waiting_aid };
    OpenAmounts { clearing_no: row.text(0), institution: row.text(1), county: row.text(2), sums }
}

/// Converts a `yyyy-mm` month into two SQL parameters: `yyyy-mm` for `$1` and `yyyymm` for `$2`.
fn month_args(month: &str) -> [Arg; 2] {
    [month.into(), month.replace('-', "").into()]
}

/// Lists the issued statements of what counties owe hospitals and pharmacies for a month (`yyyy-mm`).
pub(crate) async fn statements_of_month(store: &Store, month: &str) -> Result<Vec<StoredStatement>, Error> {
    // `month` is the real filter. The range on the number avoids reading earlier months.
    let sql = format!("{ISSUED} WHERE clearing_no >= 'QS' || $2 AND month = $1 AND institution <> ''");
    Ok(store.read(&sql, &month_args(month)).await?.iter().map(statement).collect())
}

/// Sums, by institution and paying county, the settlements of one day that are in no monthly statement yet. Returns nothing for
/// a day after `month` (`yyyy-mm`).
pub(crate) async fn open_settlements(store: &Store, month: &str, day: &str) -> Result<Vec<OpenAmounts>, Error> {
    let sql = format!(
        "SELECT {}, institution, county, CAST(SUM(CASE WHEN {READY} AND adjusts = 0 THEN 1 ELSE 0 END) AS BIGINT), \
         CAST(SUM(CASE WHEN {READY} AND adjusts = 0 THEN aid ELSE 0 END) AS BIGINT), CAST(SUM({ADJUSTED}) AS BIGINT), \
         CAST(0 AS BIGINT), CAST(SUM(CASE WHEN {READY} THEN 0 ELSE 1 END) AS BIGINT), CAST(SUM(CASE WHEN {READY} THEN 0 ELSE aid END) AS BIGINT) \
         FROM settlement WHERE settled_on = $3 AND {OPEN} AND substr($3, 1, 7) <= $1 GROUP BY institution, county",
        statement_number_sql("settlement")
    );
    let [month, number] = month_args(month);
    Ok(store.read(&sql, &[month, number, day.into()]).await?.iter().map(open_amounts).collect())
}

/// Sums, by institution and county, the losses (aid that pharmacies granted offline beyond the policy) up to the end of `month`
/// that are in no monthly statement yet.
pub(crate) async fn open_losses(store: &Store, month: &str) -> Result<Vec<OpenAmounts>, Error> {
    let waiting_loss = format!("CASE WHEN EXISTS ({OPEN_LINE} AND NOT ({READY})) THEN loss ELSE 0 END");
    let sql = format!(
        "SELECT {}, institution, county, CAST(0 AS BIGINT), CAST(0 AS BIGINT), CAST(-SUM({RETURNED}) AS BIGINT), \
         CAST(SUM(loss - {RETURNED} - {waiting_loss}) AS BIGINT), CAST(0 AS BIGINT), CAST(SUM({waiting_loss}) AS BIGINT) \
         FROM aid_sale WHERE loss > 0 AND clearing_no = '' AND substr(sold_on, 1, 7) <= $1 \
         GROUP BY institution, county",
        statement_number_sql("aid_sale")
    );
    Ok(store.read(&sql, &month_args(month)).await?.iter().map(open_amounts).collect())
}

/// Upserts a marker row for `month` in `aid_statement`, which locks out other transactions that issue this month's payment
/// statements.
pub(crate) async fn lock_month(tx: &mut Tx, month: &str) -> Result<(), Error> {
    let sql = "INSERT INTO aid_statement (clearing_no, month, institution, county, state, lines, aid, adjusted, loss, issued_at, changed_at) \
               VALUES ('QS' || $2, $1, '', '', 'MONTH', 0, 0, 0, 0, $3, $3) ON CONFLICT (clearing_no) DO UPDATE SET changed_at = excluded.changed_at";
    let [month, number] = month_args(month);
    tx.execute(sql, &[month, number, clock::millis().into()]).await?;
    Ok(())
}

/// Assigns the losses (aid that pharmacies granted offline beyond the policy) up to the end of `month` to that month's unissued
/// payment statements. A loss is skipped until the settlement of its sale is in a statement.
pub(crate) async fn assign_losses(tx: &mut Tx, month: &str) -> Result<(), Error> {
    let ready = format!("loss > 0 AND clearing_no = '' AND substr(sold_on, 1, 7) <= $1 AND NOT EXISTS ({OPEN_LINE})");
    tx.execute(&assign_sql("aid_sale", &ready), &month_args(month)).await?;
    Ok(())
}

/// Issues the month's missing payment statements by summing the settlements and offline sale losses assigned to them. Returns
/// whether any was created.
pub(crate) async fn insert_statements(tx: &mut Tx, month: &str) -> Result<bool, Error> {
    // `substr` is the real filter. The conditions before it only enable the indexes.
    let sql = format!(
        "INSERT INTO aid_statement (clearing_no, month, institution, county, state, lines, aid, adjusted, loss, issued_at, changed_at) \
         SELECT no, $1, institution, county, 'ISSUED', CAST(SUM(lines) AS BIGINT), CAST(SUM(aid) AS BIGINT), CAST(SUM(adjusted) AS BIGINT), \
         CAST(SUM(loss) AS BIGINT), $3, $3 FROM (SELECT clearing_no AS no, institution, county, 1 - adjusts AS lines, \
         aid * (1 - adjusts) AS aid, {ADJUSTED} AS adjusted, 0 AS loss FROM settlement \
         WHERE clearing_no <> '' AND clearing_no >= 'QS' || $2 AND substr(clearing_no, 1, 9) = 'QS' || $2 || '-' \
         UNION ALL SELECT clearing_no, institution, county, 0, 0, -({RETURNED}), loss - {RETURNED} FROM aid_sale \
         WHERE loss > 0 AND clearing_no >= 'QS' || $2 AND substr(clearing_no, 1, 9) = 'QS' || $2 || '-') AS part \
         WHERE true GROUP BY no, institution, county ON CONFLICT (clearing_no) DO NOTHING"
    );
    let [month, number] = month_args(month);
    Ok(tx.execute(&sql, &[month, number, clock::millis().into()]).await? > 0)
}

/// Changes the state of the monthly payment statement `clearing_no` from `before` to `after`, and returns whether it did. With
/// `institution`, the statement must belong to that institution.
pub(crate) async fn advance_statement(
    tx: &mut Tx,
    clearing_no: &str,
    before: &str,
    after: &str,
    institution: Option<&str>,
) -> Result<bool, Error> {
    let sql = "UPDATE aid_statement SET state = $3, changed_at = $4 WHERE clearing_no = $1 AND state = $2 \
               AND institution <> '' AND ($5 = '' OR institution = $5)";
    let args = [clearing_no.into(), before.into(), after.into(), clock::millis().into(), institution.unwrap_or_default().into()];
    Ok(tx.execute(sql, &args).await? == 1)
}

/// Finds an issued monthly payment statement by its number.
pub(crate) async fn find_statement(tx: &mut Tx, clearing_no: &str) -> Result<Option<StoredStatement>, Error> {
    Ok(tx.read(&format!("{ISSUED} WHERE clearing_no = $1"), &[clearing_no.into()]).await?.first().map(statement))
}

/// Returns the paging cursor (month and county) of an institution's monthly payment statement, or `None` if the institution has
/// no statement with this number.
pub(crate) async fn statement_cursor(
    store: &Store,
    institution: &str,
    clearing_no: &str,
) -> Result<Option<StatementCursor>, Error> {
    let sql = "SELECT month, county FROM aid_statement WHERE clearing_no = $1 AND institution = $2";
    let rows = store.read(sql, &[clearing_no.into(), institution.into()]).await?;
    Ok(rows.first().map(|row| StatementCursor { month: row.text(0), county: row.text(1) }))
}

/// Returns up to `limit` monthly payment statements of an institution after the cursor, newest month first and then by county.
pub(crate) async fn statements_after(
    store: &Store,
    institution: &str,
    after: StatementCursor,
    limit: i64,
) -> Result<Vec<StoredStatement>, Error> {
    let sql = format!(
        "{ISSUED} WHERE institution = $1 AND month <= $2 AND (month < $2 OR county > $3) ORDER BY month DESC, county LIMIT $4"
    );
    let rows = store.read(&sql, &[institution.into(), after.month.into(), after.county.into(), limit.into()]).await?;
    Ok(rows.iter().map(statement).collect())
}

/// Identifies a pharmacy's terminal.
#[derive(Clone, Copy)]
pub(crate) struct TerminalKey<'a> {
    pub institution: &'a str,
    pub name: &'a str,
}

/// An offline sale to insert before its outcome is known.
pub(crate) struct NewSale<'a> {
    pub seq: i64,
    pub request_hash: &'a str,
    pub person: String,
    pub sold_on: String,
    pub sold_at: i64,
    /// True if the same batch has the sale with the previous number.
    pub has_predecessor: bool,
}

/// Inserts a pharmacy terminal's offline sales, still without outcomes, and returns the serial numbers (`seq`) of those that
/// were not stored before. A concurrent duplicate batch waits.
pub(crate) async fn claim_sales(
    tx: &mut Tx,
    till: TerminalKey<'_>,
    county: &str,
    received_at: i64,
    sales: &[NewSale<'_>],
) -> Result<BTreeSet<i64>, Error> {
    let rows: Vec<Value> = sales
        .iter()
        .map(|sale| {
            json!([sale.seq, sale.request_hash, sale.person, sale.sold_on, sale.sold_at, i64::from(sale.has_predecessor)])
        })
        .collect();
    let sql = "INSERT INTO aid_sale (institution, till, seq, request_hash, person, county, state, reason, settle_no, aid, loss, late, \
               sold_on, sold_at, at, clearing_no, after_gap) SELECT $2, $3, CAST(value ->> 0 AS BIGINT), value ->> 1, value ->> 2, $4, \
               '', '', '', 0, 0, 0, value ->> 3, CAST(value ->> 4 AS BIGINT), $5, '', \
               CASE WHEN CAST(value ->> 5 AS BIGINT) = 1 THEN 0 ELSE 1 - (SELECT COUNT(*) FROM aid_sale s \
               WHERE s.institution = $2 AND s.till = $3 AND s.seq = CAST(value ->> 0 AS BIGINT) - 1) END \
               FROM {rows} WHERE true ORDER BY 3 ON CONFLICT DO NOTHING RETURNING seq";
    let args =
        [Value::Array(rows).to_string().into(), till.institution.into(), till.name.into(), county.into(), received_at.into()];
    Ok(tx.read(sql, &args).await?.iter().map(|row| row.int(0)).collect())
}

/// An accepted offline sale.
pub(crate) struct ReceivedSale {
    pub person: String,
    pub sold_at: i64,
    pub received_at: i64,
    /// The aid plus the county's loss.
    pub given: i64,
    pub till: String,
}

/// Loads a pharmacy's accepted offline sales to these persons (ID number hashes) that the hub received after `since` (Unix
/// milliseconds) and that are not reversed.
pub(crate) async fn sales_received_after(
    tx: &mut Tx,
    institution: &str,
    persons: &BTreeSet<String>,
    since: i64,
) -> Result<Vec<ReceivedSale>, Error> {
    let sql = "SELECT person, sold_at, at, aid + loss, till FROM aid_sale WHERE institution = $2 AND at > $3 AND state IN ('settled', 'loss') \
               AND person IN (SELECT value ->> 0 FROM {rows}) \
               AND COALESCE((SELECT l.status FROM settlement l WHERE l.settle_no = aid_sale.settle_no), '') <> 'REVERSED'";
    let persons: Vec<[&String; 1]> = persons.iter().map(|person| [person]).collect();
    let rows = tx.read(sql, &[json!(persons).to_string().into(), institution.into(), since.into()]).await?;
    let sale = |row: &Row| ReceivedSale {
        person: row.text(0),
        sold_at: row.int(1),
        received_at: row.int(2),
        given: row.int(3),
        till: row.text(4),
    };
    Ok(rows.iter().map(sale).collect())
}

/// The outcome to store for a claimed sale.
pub(crate) struct SaleResult<'a> {
    pub seq: i64,
    pub state: &'a str,
    pub reason: &'a str,
    pub settle_no: &'a str,
    pub aid: i64,
    pub loss: i64,
    pub late: bool,
    /// The county that pays.
    pub county: &'a str,
}

/// Stores, with one SQL statement, the outcome, aid and loss of a terminal's offline sales that `claim_sales` inserted.
pub(crate) async fn save_sale_results(tx: &mut Tx, till: TerminalKey<'_>, results: &[SaleResult<'_>]) -> Result<(), Error> {
    let rows: Vec<Value> = results
        .iter()
        .map(|one| json!([one.seq, one.state, one.reason, one.settle_no, one.aid, one.loss, i64::from(one.late), one.county]))
        .collect();
    let sql = "UPDATE aid_sale SET state = r.state, reason = r.reason, settle_no = r.no, aid = r.aid, loss = r.loss, late = r.late, county = r.county \
               FROM (SELECT CAST(value ->> 0 AS BIGINT) AS seq, value ->> 1 AS state, value ->> 2 AS reason, value ->> 3 AS no, \
               CAST(value ->> 4 AS BIGINT) AS aid, CAST(value ->> 5 AS BIGINT) AS loss, CAST(value ->> 6 AS BIGINT) AS late, value ->> 7 AS county \
               FROM {rows}) AS r WHERE aid_sale.institution = $2 AND aid_sale.till = $3 AND aid_sale.seq = r.seq";
    tx.execute(sql, &[Value::Array(rows).to_string().into(), till.institution.into(), till.name.into()]).await?;
    Ok(())
}

/// A stored offline sale with its outcome.
pub(crate) struct StoredSale {
    pub seq: i64,
    pub request_hash: String,
    pub state: String,
    pub reason: String,
    pub settle_no: String,
    pub aid: i64,
    pub loss: i64,
    pub late: bool,
}

/// Loads a pharmacy terminal's offline sales with these serial numbers and their outcomes, in ascending order.
pub(crate) async fn sales(store: &Store, till: TerminalKey<'_>, numbers: &[i64]) -> Result<Vec<StoredSale>, Error> {
    let rows: Vec<Value> = numbers.iter().map(|seq| json!([seq])).collect();
    let sql = "SELECT seq, request_hash, state, reason, settle_no, aid, loss, late FROM aid_sale WHERE institution = $2 AND till = $3 \
               AND seq IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) ORDER BY seq";
    let args = [Value::Array(rows).to_string().into(), till.institution.into(), till.name.into()];
    let sale = |row: &Row| StoredSale {
        seq: row.int(0),
        request_hash: row.text(1),
        state: row.text(2),
        reason: row.text(3),
        settle_no: row.text(4),
        aid: row.int(5),
        loss: row.int(6),
        late: row.int(7) != 0,
    };
    Ok(store.read(sql, &args).await?.iter().map(sale).collect())
}

/// Which gaps of a terminal are listed first.
#[derive(Clone, Copy)]
pub(crate) enum GapOrder {
    Oldest,
    Newest,
}

/// An inclusive range of sequence numbers that a terminal has skipped.
pub(crate) struct Gap {
    pub first: i64,
    pub last: i64,
}

/// Lists up to `limit` ranges of sale serial numbers that are missing from a pharmacy terminal's uploads, oldest or newest
/// first.
pub(crate) async fn gaps(store: &Store, till: TerminalKey<'_>, order: GapOrder, limit: usize) -> Result<Vec<Gap>, Error> {
    // Use subqueries. For a terminal without statistics, PostgreSQL estimates one sale and would scan all of them.
    let sql = "SELECT seen, seq FROM (SELECT a.seq, COALESCE((SELECT b.seq FROM aid_sale b WHERE b.institution = a.institution \
               AND b.till = a.till AND b.seq < a.seq ORDER BY b.seq DESC LIMIT 1), 0) AS seen FROM aid_sale a \
               WHERE a.after_gap = 1 AND a.institution = (SELECT $1) AND a.till = (SELECT $2)) AS numbers WHERE seq > seen + 1";
    let order = match order {
        GapOrder::Oldest => "ASC",
        GapOrder::Newest => "DESC",
    };
    let rows =
        store.read(&format!("{sql} ORDER BY seq {order} LIMIT {limit}"), &[till.institution.into(), till.name.into()]).await?;
    Ok(rows.iter().map(|row| Gap { first: row.int(0) + 1, last: row.int(1) - 1 }).collect())
}

/// Cancels the loss (aid granted offline beyond the policy, which the county pays) on the sale of this settlement, unless the
/// loss is already in a monthly statement.
pub(crate) async fn void_loss(tx: &mut Tx, settle_no: &str) -> Result<(), Error> {
    let sql = "UPDATE aid_sale SET clearing_no = 'VOID' WHERE loss > 0 AND clearing_no = '' AND settle_no = $1";
    tx.execute(sql, &[settle_no.into()]).await?;
    Ok(())
}

/// Refunds to the county the loss (aid granted offline beyond the policy) on the sale with this `settle_no`, if the loss is
/// already in a monthly statement. Inserts a refund row, dated `on`, for the next statement. Its terminal name is
/// `<terminal>-R`, which no real terminal can have.
pub(crate) async fn return_loss(tx: &mut Tx, person: &str, settle_no: &str, on: &str) -> Result<(), Error> {
    let sql = "INSERT INTO aid_sale (institution, till, seq, request_hash, person, county, state, reason, settle_no, aid, loss, \
               late, sold_on, sold_at, at, clearing_no, after_gap) \
               SELECT institution, till || '-R', seq, '', person, county, 'returned', '', '', 0, loss, 0, $3, sold_at, at, '', 0 FROM aid_sale \
               WHERE person = $1 AND settle_no = $2 AND clearing_no NOT IN ('', 'VOID')";
    tx.execute(sql, &[person.into(), settle_no.into(), on.into()]).await?;
    Ok(())
}

/// The reconciliation result for one idempotency key.
pub(crate) struct LineResult<'a> {
    pub idem_key: &'a str,
    pub result: &'static str,
    pub hub_aid: i64,
    pub site_aid: i64,
}

/// Stores the results of comparing a day's settlements with an institution's daily file. Marks matching settlements as
/// reconciled, opens a difference for each mismatch, and closes differences that are resolved.
pub(crate) async fn save_line_results(tx: &mut Tx, institution: &str, date: &str, lines: &[LineResult<'_>]) -> Result<(), Error> {
    let rows: Vec<Value> = lines.iter().map(|line| json!([line.idem_key, line.result, line.hub_aid, line.site_aid])).collect();
    let (rows, now) = (Value::Array(rows).to_string(), clock::millis());
    settlements::save_results(tx, &rows).await?;
    let sql = "INSERT INTO recon_line (settled_on, institution, idem_key, result, hub_aid, site_aid, state, at) \
               SELECT $2, $3, value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT), \
               CASE value ->> 1 WHEN 'MATCH' THEN 'closed' ELSE 'open' END, $4 FROM {rows} WHERE true \
               ON CONFLICT (idem_key) DO UPDATE SET result = excluded.result, hub_aid = excluded.hub_aid, site_aid = excluded.site_aid, \
               state = CASE WHEN recon_line.state = 'disputed' AND excluded.state = 'open' THEN 'disputed' ELSE excluded.state END, \
               settled_on = excluded.settled_on, at = excluded.at";
    tx.execute(sql, &[rows.as_str().into(), date.into(), institution.into(), now.into()]).await?;
    // Close `SITE_ONLY` differences that are no longer in the institution's file.
    let gone = "UPDATE recon_line SET state = 'closed' WHERE state IN ('open', 'disputed') AND settled_on = $1 AND institution = $2 \
                AND result = 'SITE_ONLY' AND at <> $3";
    tx.execute(gone, &[date.into(), institution.into(), now.into()]).await?;
    Ok(())
}

/// A difference that is open, disputed or decided.
pub(crate) struct RecordedDifference {
    pub idem_key: String,
    pub result: String,
    pub hub_aid: i64,
    pub site_aid: i64,
    pub is_decided: bool,
}

/// Loads the open, disputed and decided differences between the hub's settlements of a day and an institution's daily file.
pub(crate) async fn differences_of_day(tx: &mut Tx, institution: &str, date: &str) -> Result<Vec<RecordedDifference>, Error> {
    let sql = "SELECT idem_key, result, hub_aid, site_aid, state FROM recon_line WHERE institution = $1 AND settled_on = $2 \
               AND state IN ('open', 'disputed', 'decided')";
    let one = |row: &Row| RecordedDifference {
        idem_key: row.text(0),
        result: row.text(1),
        hub_aid: row.int(2),
        site_aid: row.int(3),
        is_decided: row.str(4) == "decided",
    };
    Ok(tx.read(sql, &[institution.into(), date.into()]).await?.iter().map(one).collect())
}

/// For each of these idempotency keys that has a settlement, returns whether the county has ruled on a reconciliation
/// difference about it.
pub(crate) async fn decided_by_settled_key(tx: &mut Tx, keys: &[&str]) -> Result<BTreeMap<String, bool>, Error> {
    let sql = "SELECT s.idem_key, COALESCE((SELECT r.state FROM recon_line r WHERE r.idem_key = s.idem_key), '') \
               FROM {rows} CROSS JOIN settlement s WHERE s.idem_key = value ->> 0";
    Ok(tx.read(sql, &[Arg::rows(keys)]).await?.iter().map(|row| (row.text(0), row.str(1) == "decided")).collect())
}

/// A reconciliation result with the institution's claim and the county's decision. Both texts are encrypted, or empty.
pub(crate) struct StoredDifference {
    pub idem_key: String,
    pub institution: String,
    pub settled_on: String,
    pub result: String,
    pub hub_aid: i64,
    pub site_aid: i64,
    pub state: String,
    pub claim: String,
    pub decision: String,
}

pub(super) fn difference(row: &Row) -> StoredDifference {
    StoredDifference {
        idem_key: row.text(0),
        institution: row.text(1),
        settled_on: row.text(2),
        result: row.text(3),
        hub_aid: row.int(4),
        site_aid: row.int(5),
        state: row.text(6),
        claim: row.text(7),
        decision: row.text(8),
    }
}

fn difference_sql() -> String {
    format!("SELECT {COLUMNS} FROM recon_line WHERE idem_key = $1")
}

/// Finds the result of reconciling the settlement with this idempotency key against the institution's daily file, whether it is
/// open, disputed, decided or closed.
pub(crate) async fn find_difference(store: &Store, idem_key: &str) -> Result<Option<StoredDifference>, Error> {
    Ok(store.read(&difference_sql(), &[idem_key.into()]).await?.first().map(difference))
}

/// Finds the result of reconciling the settlement with this idempotency key against the institution's daily file, in any state,
/// inside a transaction.
pub(crate) async fn find_difference_in(tx: &mut Tx, idem_key: &str) -> Result<Option<StoredDifference>, Error> {
    Ok(tx.read(&difference_sql(), &[idem_key.into()]).await?.first().map(difference))
}

/// Lists up to `limit` differences between the hub's settlements and institutions' daily files that have no ruling yet, oldest
/// first. `None` lists them for all institutions.
pub(crate) async fn undecided_differences(
    store: &Store,
    institution: Option<&str>,
    limit: i64,
) -> Result<Vec<StoredDifference>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM recon_line WHERE state IN ('open', 'disputed') AND ($1 = '' OR institution = $1) \
         ORDER BY settled_on, idem_key LIMIT {limit}"
    );
    Ok(store.read(&sql, &[institution.unwrap_or_default().into()]).await?.iter().map(difference).collect())
}

/// Stores an institution's encrypted explanation of the reconciliation difference with this idempotency key, and marks it as
/// disputed. Returns `false` if the institution has no such undecided difference.
pub(crate) async fn save_claim(store: &Store, institution: &str, idem_key: &str, claim: String) -> Result<bool, Error> {
    let sql = "UPDATE recon_line SET state = 'disputed', claim = $3, at = $4 WHERE idem_key = $1 AND institution = $2 \
               AND state IN ('open', 'disputed')";
    Ok(store.write(sql, &[idem_key.into(), institution.into(), claim.into(), clock::millis().into()]).await? > 0)
}

/// Stores the county's encrypted ruling on the reconciliation difference with this idempotency key, and marks it as decided.
pub(crate) async fn save_decision(tx: &mut Tx, idem_key: &str, decision: String) -> Result<(), Error> {
    let sql = "UPDATE recon_line SET state = 'decided', decision = $2, at = $3 WHERE idem_key = $1";
    tx.execute(sql, &[idem_key.into(), decision.into(), clock::millis().into()]).await?;
    Ok(())
}
