//! Monthly clearing: the amount that each county pays each institution. The patient's home county pays, not the hospital's.
//!
//! A statement is issued, confirmed by the institution, approved by the county, and cleared once finance has paid. Lines
//! reconciled later, and reversals of lines in an issued statement, go into the next statement.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Error, NO_STATEMENT, SettlementService, request::invalid_field, yuan};
use db::{Arg, Row, Store, Tx};
use errors::Fault;
use model::clock;

/// The monthly statement between one county and one institution.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ClearingStatement {
    pub clearing_no: String,
    /// `DRAFT` until it is issued, then `ISSUED`, `CONFIRMED`, `APPROVED`, `CLEARED`.
    pub state: String,
    pub institution: String,
    /// Six-digit code of the paying county.
    pub county: String,
    pub lines: i64,
    pub aid: String,
    /// The amount reversed from earlier statements, as a negative number.
    pub adjusted: String,
    /// Aid that pharmacies granted in offline sales beyond what the policy allows.
    pub loss: String,
    /// The amount to pay: aid plus adjustments plus loss.
    pub payable: String,
    /// Number of unreconciled or differing lines that wait for a later statement.
    pub waiting: i64,
    pub waiting_aid: String,
}

/// An approval step of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClearingStep {
    /// The institution confirms the statement.
    Confirm,
    /// The county approves the statement.
    Approve,
    /// Finance has paid.
    Pay,
}

impl ClearingStep {
    /// Returns the states before and after this step.
    fn states(self) -> (&'static str, &'static str) {
        match self {
            Self::Confirm => ("ISSUED", "CONFIRMED"),
            Self::Approve => ("CONFIRMED", "APPROVED"),
            Self::Pay => ("APPROVED", "CLEARED"),
        }
    }
}

/// Amounts of a statement, in fen.
#[derive(Debug, Clone, Copy, Default)]
struct Sums {
    lines: i64,
    aid: i64,
    adjusted: i64,
    loss: i64,
    waiting: i64,
    waiting_aid: i64,
}

/// SQL condition for settlements that are in no statement yet. It matches the partial index `settlement_open`.
const OPEN: &str = "clearing_no = '' AND (adjusts = 1 OR (reverses = '' AND status IN ('SETTLED', 'RECONCILED')))";
/// SQL condition for settlements that are reconciled and so ready for a statement.
const READY: &str = "status = 'RECONCILED' AND recon = 'MATCH'";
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

/// Lists the dates that have open lines. Callers query day by day, because a long backlog is too large for one query.
async fn days(store: &Store) -> Result<Vec<String>, db::Error> {
    let sql = format!("SELECT MIN(settled_on) FROM settlement WHERE settled_on > $1 AND {OPEN}");
    let mut days: Vec<String> = Vec::new();
    loop {
        let after = days.last().cloned().unwrap_or_default();
        let next = store.read(&sql, &[after.into()]).await?.first().and_then(|row| row.optional_text(0));
        let Some(day) = next else { return Ok(days) };
        days.push(day);
    }
}

/// Returns the SQL expression for the statement number of a row of `table`. `$2` is the month.
fn statement_number_sql(table: &str) -> String {
    format!("'QS' || $2 || '-' || {table}.institution || '-' || {table}.county")
}

impl SettlementService {
    /// Lists the statements of a month (`yyyy-mm`): issued statements, and drafts of what would be issued now.
    ///
    /// # Errors
    /// The database failed.
    pub async fn clearing(&self, month: &str) -> Result<Vec<ClearingStatement>, Error> {
        let args: [Arg; 2] = [month.into(), month.replace('-', "").into()];
        // `month` is the real filter. The range on the number avoids reading earlier months.
        let sql = format!("{ISSUED} WHERE clearing_no >= 'QS' || $2 AND month = $1 AND institution <> ''");
        let mut found: BTreeMap<String, (ClearingStatement, Sums)> =
            self.store.read(&sql, &args).await?.iter().map(issued).map(|one| (one.0.clearing_no.clone(), one)).collect();
        let open = format!(
            "SELECT {}, institution, county, CAST(SUM(CASE WHEN {READY} AND adjusts = 0 THEN 1 ELSE 0 END) AS BIGINT), \
             CAST(SUM(CASE WHEN {READY} AND adjusts = 0 THEN aid ELSE 0 END) AS BIGINT), CAST(SUM({ADJUSTED}) AS BIGINT), \
             CAST(0 AS BIGINT), CAST(SUM(CASE WHEN {READY} THEN 0 ELSE 1 END) AS BIGINT), CAST(SUM(CASE WHEN {READY} THEN 0 ELSE aid END) AS BIGINT) \
             FROM settlement WHERE settled_on = $3 AND {OPEN} AND substr($3, 1, 7) <= $1 GROUP BY institution, county",
            statement_number_sql("settlement")
        );
        let waiting_loss = format!("CASE WHEN EXISTS ({OPEN_LINE} AND NOT ({READY})) THEN loss ELSE 0 END");
        // Exclude reversed sales, whose loss earlier releases left in place.
        let lost = format!(
            "SELECT {}, institution, county, CAST(0 AS BIGINT), CAST(0 AS BIGINT), CAST(-SUM({RETURNED}) AS BIGINT), \
             CAST(SUM(loss - {RETURNED} - {waiting_loss}) AS BIGINT), CAST(0 AS BIGINT), CAST(SUM({waiting_loss}) AS BIGINT) \
             FROM aid_sale WHERE loss > 0 AND clearing_no = '' AND substr(sold_on, 1, 7) <= $1 \
             AND NOT EXISTS ({OPEN_LINE} AND l.status = 'REVERSED') GROUP BY institution, county",
            statement_number_sql("aid_sale")
        );
        for day in days(&self.store).await? {
            for row in self.store.read(&open, &[args[0].clone(), args[1].clone(), day.into()]).await? {
                add_open(&mut found, &row);
            }
        }
        for row in self.store.read(&lost, &args).await? {
            add_open(&mut found, &row);
        }
        Ok(found.into_values().map(|(statement, sums)| statement.with(sums)).collect())
    }

    /// Issues the statements of a month. An issued statement never changes, and lines that become ready later go into the
    /// next.
    ///
    /// # Errors
    /// The database failed.
    pub async fn issue(&self, month: &str) -> Result<Vec<ClearingStatement>, Error> {
        let (number, days) = (month.replace('-', ""), days(&self.store).await?);
        let mut tx = self.store.begin().await?;
        // The month's own row acts as a lock against concurrent issuing.
        let sql = "INSERT INTO aid_statement (clearing_no, month, institution, county, state, lines, aid, adjusted, loss, issued_at, changed_at) \
                   VALUES ('QS' || $2, $1, '', '', 'MONTH', 0, 0, 0, 0, $3, $3) ON CONFLICT (clearing_no) DO UPDATE SET changed_at = excluded.changed_at";
        tx.execute(sql, &[month.into(), number.as_str().into(), clock::millis().into()]).await?;
        let enter = |table: &str, ready: &str| {
            let name = self::statement_number_sql(table);
            let not_issued = format!("NOT EXISTS (SELECT 1 FROM aid_statement s WHERE s.clearing_no = {name})");
            format!("UPDATE {table} SET clearing_no = {name} WHERE {ready} AND {not_issued}")
        };
        let sql = enter("settlement", &format!("settled_on = $3 AND {OPEN} AND {READY} AND substr($3, 1, 7) <= $1"));
        for day in days {
            tx.execute(&sql, &[month.into(), number.as_str().into(), day.into()]).await?;
        }
        let sql = enter(
            "aid_sale",
            &format!("loss > 0 AND clearing_no = '' AND substr(sold_on, 1, 7) <= $1 AND NOT EXISTS ({OPEN_LINE})"),
        );
        tx.execute(&sql, &[month.into(), number.as_str().into()]).await?;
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
        if tx.execute(&sql, &[month.into(), number.as_str().into(), clock::millis().into()]).await? > 0 {
            self.audit_decision(&mut tx, "statement-issued", month).await?;
        }
        tx.commit().await?;
        self.clearing(month).await
    }

    /// Advances a statement by one step. Idempotent. An institution passes its own code, and an officer passes `None`.
    ///
    /// # Errors
    /// The statement does not exist, or the previous step has not been taken.
    pub async fn step(
        &self,
        clearing_no: &str,
        step: ClearingStep,
        institution: Option<&str>,
    ) -> Result<ClearingStatement, Error> {
        let mut tx = self.store.begin().await?;
        let (before, after) = step.states();
        let sql = "UPDATE aid_statement SET state = $3, changed_at = $4 WHERE clearing_no = $1 AND state = $2 \
                   AND institution <> '' AND ($5 = '' OR institution = $5)";
        let args =
            [clearing_no.into(), before.into(), after.into(), clock::millis().into(), institution.unwrap_or_default().into()];
        let moved = tx.execute(sql, &args).await? == 1;
        let statement = find(&mut tx, clearing_no, institution).await?;
        // A retry may arrive after the next office has taken its step.
        let mut reached =
            [ClearingStep::Confirm, ClearingStep::Approve, ClearingStep::Pay].into_iter().skip_while(|earlier| *earlier != step);
        if !moved && !reached.any(|step| step.states().1 == statement.state) {
            let fault = Fault::new(NO_STATEMENT, format!("the statement is `{}`", statement.state)).at_pointer("/clearing_no");
            return Err(fault
                .expected(format!("`{before}`"))
                .hint("the order is: the institution confirms, the county approves, finance pays")
                .into());
        }
        if moved && step == ClearingStep::Pay {
            // The second condition matches the partial index.
            let sql =
                "UPDATE settlement SET status = 'CLEARED' WHERE clearing_no = $1 AND clearing_no <> '' AND status = 'RECONCILED'";
            tx.execute(sql, &[clearing_no.into()]).await?;
        }
        if moved {
            self.audit_decision(&mut tx, &format!("statement-{}", after.to_lowercase()), clearing_no).await?;
        }
        tx.commit().await?;
        Ok(statement)
    }

    /// Returns one page of an institution's statements, newest month first, starting after the statement number `after`.
    ///
    /// # Errors
    /// The institution has no statement `after`, or the database failed.
    pub async fn statements(&self, institution: &str, after: Option<&str>, limit: i64) -> Result<Vec<ClearingStatement>, Error> {
        let (month, county) = match after {
            None => ("9999-99".to_owned(), String::new()),
            Some(number) => {
                let sql = "SELECT month, county FROM aid_statement WHERE clearing_no = $1 AND institution = $2";
                let rows = self.store.read(sql, &[number.into(), institution.into()]).await?;
                rows.first()
                    .map(|row| (row.text(0), row.text(1)))
                    .ok_or_else(|| invalid_field("after", "the `next` value of the previous page"))?
            }
        };
        let sql = format!(
            "{ISSUED} WHERE institution = $1 AND month <= $2 AND (month < $2 OR county > $3) ORDER BY month DESC, county LIMIT $4"
        );
        let rows = self.store.read(&sql, &[institution.into(), month.into(), county.into(), limit.into()]).await?;
        Ok(rows.iter().map(issued).map(|(statement, sums)| statement.with(sums)).collect())
    }
}

async fn find(tx: &mut Tx, clearing_no: &str, institution: Option<&str>) -> Result<ClearingStatement, Error> {
    let rows = tx.read(&format!("{ISSUED} WHERE clearing_no = $1"), &[clearing_no.into()]).await?;
    let found = rows.iter().map(issued).map(|(statement, sums)| statement.with(sums));
    let mut found = found.filter(|one| institution.is_none_or(|own| own == one.institution));
    found.next().ok_or_else(|| Fault::new(NO_STATEMENT, "statement not found").at_pointer("/clearing_no").into())
}

fn issued(row: &Row) -> (ClearingStatement, Sums) {
    let statement = ClearingStatement::new(row.text(0), &row.text(1), row.text(2), row.text(3));
    (statement, Sums { lines: row.int(4), aid: row.int(5), adjusted: row.int(6), loss: row.int(7), ..Sums::default() })
}

/// Adds a group of lines that are in no statement. If the month's statement is already issued, they all count as waiting.
fn add_open(found: &mut BTreeMap<String, (ClearingStatement, Sums)>, row: &Row) {
    let number = row.text(0);
    let (statement, sums) = found
        .entry(number.clone())
        .or_insert_with(|| (ClearingStatement::new(number, "DRAFT", row.text(1), row.text(2)), Sums::default()));
    let [lines, aid, adjusted, loss, waiting, waiting_aid] = [3, 4, 5, 6, 7, 8].map(|column| row.int(column));
    if statement.state == "DRAFT" {
        (sums.lines, sums.aid) = (sums.lines + lines, sums.aid + aid);
        (sums.adjusted, sums.loss) = (sums.adjusted + adjusted, sums.loss + loss);
        (sums.waiting, sums.waiting_aid) = (sums.waiting + waiting, sums.waiting_aid + waiting_aid);
    } else {
        sums.waiting += lines + waiting;
        sums.waiting_aid += aid + adjusted + loss + waiting_aid;
    }
}

impl ClearingStatement {
    fn new(clearing_no: String, state: &str, institution: String, county: String) -> Self {
        let nothing = String::new;
        Self {
            clearing_no,
            state: state.to_owned(),
            institution,
            county,
            lines: 0,
            aid: nothing(),
            adjusted: nothing(),
            loss: nothing(),
            payable: nothing(),
            waiting: 0,
            waiting_aid: nothing(),
        }
    }

    fn with(self, sums: Sums) -> Self {
        let money = |fen: i64| format!("{:.2}", yuan(fen));
        Self {
            lines: sums.lines,
            aid: money(sums.aid),
            adjusted: money(sums.adjusted),
            loss: money(sums.loss),
            payable: money(sums.aid + sums.adjusted + sums.loss),
            waiting: sums.waiting,
            waiting_aid: money(sums.waiting_aid),
            ..self
        }
    }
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
        assert_eq!(days(&store).await.unwrap(), ["2017-07-04", "2017-07-05", "2017-07-06"]);
        let sql = format!("EXPLAIN QUERY PLAN SELECT aid FROM settlement WHERE settled_on = $1 AND {OPEN} AND {READY}");
        let plan = store.read(&sql, &["2017-07-04".into()]).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).contains("settlement_open")));
    }
}
