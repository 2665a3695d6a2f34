//! Reads settlements and differences for officers. An office sees the patients of its own division, because it pays for them.

use super::clearing::{StoredDifference, difference};
use db::{Error, Row, Store};

/// One institution's settlements on one day.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DayTotals {
    pub institution: String,
    /// The number of settlements, including those that were reversed later.
    pub settlements: i64,
    pub reversals: i64,
    /// The aid less the reversals, in fen.
    pub aid: i64,
}

/// Returns each institution's totals on `date` for patients whose division code starts with `division`.
///
/// # Errors
/// The database failed.
pub async fn day_totals(store: &Store, date: &str, division: &str) -> Result<Vec<DayTotals>, Error> {
    let sql = "SELECT institution, COUNT(*), CAST(SUM(CASE WHEN reverses = '' THEN 0 ELSE 1 END) AS BIGINT), CAST(SUM(aid) AS BIGINT) \
               FROM settlement WHERE settled_on = $1 AND substr(division, 1, length($2)) = $2 GROUP BY institution ORDER BY institution";
    let totals = |row: &Row| DayTotals {
        institution: row.text(0),
        settlements: row.int(1) - row.int(2),
        reversals: row.int(2),
        aid: row.int(3),
    };
    Ok(store.read(sql, &[date.into(), division.into()]).await?.iter().map(totals).collect())
}

/// Returns the last day on which anything was settled.
///
/// # Errors
/// The database failed.
pub async fn last_day(store: &Store) -> Result<Option<String>, Error> {
    let rows =
        store.read("SELECT settled_on FROM settlement WHERE settled_on > '' ORDER BY settled_on DESC LIMIT 1", &[]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// A settlement or reversal without the patient's identity. Amounts are in fen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettlementLine {
    pub settle_no: String,
    pub service: String,
    pub county: String,
    pub total: i64,
    pub aid: i64,
    pub personal: i64,
    pub status: String,
    /// The number of the settlement that this line reverses, or empty.
    pub reverses: String,
    pub settled_at: i64,
    pub clearing_no: String,
}

/// Lists up to `limit` of an institution's lines on `date` for patients whose division code starts with `division`.
///
/// # Errors
/// The database failed.
pub async fn lines(
    store: &Store,
    institution: &str,
    date: &str,
    division: &str,
    limit: i64,
) -> Result<Vec<SettlementLine>, Error> {
    let sql = "SELECT settle_no, service, county, total, aid, personal, status, reverses, settled_at, clearing_no FROM settlement \
               WHERE settled_on = $1 AND (institution || '') = $2 AND substr(division, 1, length($3)) = $3 \
               ORDER BY settled_at + 0, settle_no LIMIT $4";
    let line = |row: &Row| SettlementLine {
        settle_no: row.text(0),
        service: row.text(1),
        county: row.text(2),
        total: row.int(3),
        aid: row.int(4),
        personal: row.int(5),
        status: row.text(6),
        reverses: row.text(7),
        settled_at: row.int(8),
        clearing_no: row.text(9),
    };
    Ok(store.read(sql, &[date.into(), institution.into(), division.into(), limit.into()]).await?.iter().map(line).collect())
}

/// Lists up to `limit` undecided differences of a division, oldest first. An empty `date` selects all days. A line that only the
/// institution has belongs to the county with which the institution's code begins.
pub(crate) async fn differences(store: &Store, date: &str, division: &str, limit: i64) -> Result<Vec<StoredDifference>, Error> {
    let sql = "SELECT r.idem_key, r.institution, r.settled_on, r.result, r.hub_aid, r.site_aid, r.state, r.claim, r.decision \
               FROM recon_line r WHERE r.state IN ('open', 'disputed') AND ($1 = '' OR r.settled_on = $1) AND substr(COALESCE( \
               (SELECT MIN(s.division) FROM settlement s WHERE s.idem_key = r.idem_key), r.institution), 1, length($2)) = $2 \
               ORDER BY r.settled_on, r.idem_key LIMIT $3";
    Ok(store.read(sql, &[date.into(), division.into(), limit.into()]).await?.iter().map(difference).collect())
}
