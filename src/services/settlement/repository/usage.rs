//! Each person's annual usage (`aid_year`), and the years that have opening balances (`aid_opening`).

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::AddAssign,
};

use rustc_hash::FxHashMap;
use serde_json::{Value, json};

use db::{Arg, Error, Row, Store, Tx};

/// Adds a new settlement's aid and deductible to the annual usage. It takes the parameters of the settlement's `INSERT`.
pub(super) const ADD: &str =
    "UPDATE aid_year SET aid = aid + $13, deductible = deductible + $15 WHERE person = $6 AND year = $7 AND service = $9";

/// A year is open after an import, or if the hub was already settling when the year began. `settled_on` alone can be backdated.
/// `ORDER BY` makes PostgreSQL use the index instead of scanning the table.
const IS_OPEN: &str = "SELECT 1 WHERE EXISTS (SELECT 1 FROM aid_opening WHERE year IN (0, $1)) \
     OR (SELECT settled_on FROM settlement WHERE settled_on < $2 AND settled_at < $3 ORDER BY settled_on LIMIT 1) IS NOT NULL";

/// The stored opening balances of these persons in one year.
const STORED: &str = "SELECT person, service, opening_aid, opening_deductible FROM aid_year \
     WHERE person IN (SELECT value ->> 0 FROM {rows}) AND year = $2";

/// Replaces the opening balances and keeps what the hub has settled. Rows are locked in the order in which settlements lock them.
const REPLACE: &str = "INSERT INTO aid_year (person, year, service, aid, deductible, opening_aid, opening_deductible) \
     SELECT value ->> 0, $2, value ->> 1, CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT), \
     CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE true ORDER BY 1, 3 \
     ON CONFLICT (person, year, service) DO UPDATE SET aid = aid_year.aid - aid_year.opening_aid + excluded.opening_aid, \
     deductible = aid_year.deductible - aid_year.opening_deductible + excluded.opening_deductible, \
     opening_aid = excluded.opening_aid, opening_deductible = excluded.opening_deductible";

/// The aid and deductible that a person has used in a year, in fen.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct YearUsage {
    pub aid: i64,
    pub deductible: i64,
}

impl AddAssign for YearUsage {
    fn add_assign(&mut self, more: Self) {
        *self = Self { aid: self.aid + more.aid, deductible: self.deductible + more.deductible };
    }
}

/// The key of an annual usage row.
pub(crate) struct UsageKey {
    pub person: String,
    pub year: i64,
    pub service: String,
}

impl UsageKey {
    fn args(&self) -> [Arg; 3] {
        [self.person.as_str().into(), self.year.into(), self.service.as_str().into()]
    }
}

/// Pharmacy usage by person and year.
pub(crate) type PharmacyUsage = FxHashMap<(String, i64), YearUsage>;

/// The usage of one person and service before the hub took over.
pub(crate) struct OpeningBalance<'a> {
    pub person: String,
    pub service: &'a str,
    pub used: YearUsage,
}

fn usage(row: &Row, from: usize) -> YearUsage {
    YearUsage { aid: row.int(from), deductible: row.int(from + 1) }
}

/// Reads the aid and deductible that a person has used for one year and service, without locking the row. A missing row counts
/// as zero.
pub(crate) async fn read(store: &Store, key: &UsageKey) -> Result<YearUsage, Error> {
    let sql = "SELECT aid, deductible FROM aid_year WHERE person = $1 AND year = $2 AND service = $3";
    Ok(store.read(sql, &key.args()).await?.first().map(|row| usage(row, 0)).unwrap_or_default())
}

/// Locks a person's usage row for one year and service until the transaction ends, creating it if necessary, and returns the
/// aid and deductible used.
pub(crate) async fn lock(tx: &mut Tx, key: &UsageKey) -> Result<YearUsage, Error> {
    let sql = "INSERT INTO aid_year (person, year, service, aid, deductible) VALUES ($1, $2, $3, 0, 0) \
               ON CONFLICT (person, year, service) DO UPDATE SET aid = aid_year.aid RETURNING aid, deductible";
    Ok(tx.read(sql, &key.args()).await?.first().map(|row| usage(row, 0)).unwrap_or_default())
}

/// Adds to the aid and deductible that a person has used for one year and service. The amounts in `more` may be negative.
pub(crate) async fn add(tx: &mut Tx, key: &UsageKey, more: YearUsage) -> Result<(), Error> {
    let [person, year, service] = key.args();
    let sql = "UPDATE aid_year SET aid = aid + $4, deductible = deductible + $5 WHERE person = $1 AND year = $2 AND service = $3";
    tx.execute(sql, &[person, year, service, more.aid.into(), more.deductible.into()]).await?;
    Ok(())
}

/// Returns the total aid in fen that these `persons` (ID number hashes) have used in a year, by medical service.
pub(crate) async fn aid_by_service(store: &Store, persons: &[String], year: i32) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT service, CAST(SUM(aid) AS BIGINT) FROM aid_year WHERE person IN (SELECT value ->> 0 FROM {rows}) AND year = $2 \
               GROUP BY service";
    let rows = store.read(sql, &[Arg::rows(persons), i64::from(year).into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Returns the pharmacy aid in fen used in `year`, with one entry per ID number hash that has a usage row. Each element of
/// `holders` lists the hashes of one patient's ID numbers. The amounts are not added up per patient.
pub(crate) async fn pharmacy_aid(store: &Store, holders: &[Vec<String>], year: i32) -> Result<FxHashMap<String, i64>, Error> {
    let sql = "SELECT person, aid FROM aid_year WHERE person IN (SELECT value ->> 0 FROM {rows}) \
               AND year = $2 AND COALESCE(service = 'pharmacy', FALSE)";
    let args = [Arg::rows(holders.iter().flatten()), i64::from(year).into()];
    Ok(store.read(sql, &args).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Locks and returns the pharmacy aid and deductible used by each `(ID number hash, year)`, creating missing rows. Locks in
/// sorted order, so that two batches of offline sales cannot deadlock.
pub(crate) async fn lock_pharmacy_usage(tx: &mut Tx, keys: BTreeSet<(String, i64)>) -> Result<PharmacyUsage, Error> {
    let rows = json!(keys).to_string();
    let sql = "INSERT INTO aid_year (person, year, service, aid, deductible) SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), 'pharmacy', 0, 0 \
               FROM {rows} WHERE true ORDER BY 1, 2 ON CONFLICT (person, year, service) DO UPDATE SET aid = aid_year.aid \
               RETURNING person, year, aid, deductible";
    Ok(tx.read(sql, &[rows.into()]).await?.iter().map(|row| ((row.text(0), row.int(1)), usage(row, 2))).collect())
}

/// Writes the locked pharmacy usage rows that differ between `before` and `after`.
pub(crate) async fn save_pharmacy_usage(tx: &mut Tx, before: &PharmacyUsage, after: &PharmacyUsage) -> Result<(), Error> {
    let changed: Vec<Value> = after
        .iter()
        .filter(|(key, usage)| before.get(key) != Some(usage))
        .map(|((person, year), usage)| json!([person, year, usage.aid, usage.deductible]))
        .collect();
    if !changed.is_empty() {
        let sql = "UPDATE aid_year SET aid = r.aid, deductible = r.deductible FROM (SELECT value ->> 0 AS p, CAST(value ->> 1 AS BIGINT) AS y, \
                   CAST(value ->> 2 AS BIGINT) AS aid, CAST(value ->> 3 AS BIGINT) AS deductible FROM {rows}) AS r \
                   WHERE aid_year.person = r.p AND aid_year.year = r.y AND COALESCE(aid_year.service = 'pharmacy', FALSE)";
        tx.execute(sql, &[Value::Array(changed).to_string().into()]).await?;
    }
    Ok(())
}

/// Returns whether aid may be settled for a year: its opening balances were imported, or the hub was already settling when the
/// year began. `first_day` is its first date, and `began` its start in Unix milliseconds.
pub(crate) async fn is_year_open(store: &Store, year: i32, first_day: &str, began: i64) -> Result<bool, Error> {
    Ok(!store.read(IS_OPEN, &[i64::from(year).into(), first_day.into(), began.into()]).await?.is_empty())
}

/// Marks a year's opening balances as imported, which allows settlement for that year. Returns `false` if it was already
/// marked.
pub(crate) async fn open_year(tx: &mut Tx, year: i32) -> Result<bool, Error> {
    let sql = "INSERT INTO aid_opening (year) VALUES ($1) ON CONFLICT DO NOTHING";
    Ok(tx.execute(sql, &[i64::from(year).into()]).await? > 0)
}

/// Returns the stored opening balance (aid and deductible used before the hub took over) for each person and service in
/// `batch`, in the same order. A missing balance counts as zero.
pub(crate) async fn stored_openings(tx: &mut Tx, batch: &[OpeningBalance<'_>], year: i32) -> Result<Vec<YearUsage>, Error> {
    let rows = tx.read(STORED, &[Arg::rows(batch.iter().map(|balance| &balance.person)), i64::from(year).into()]).await?;
    let stored: BTreeMap<(&str, &str), YearUsage> = rows.iter().map(|row| ((row.str(0), row.str(1)), usage(row, 2))).collect();
    Ok(batch.iter().map(|balance| stored.get(&(balance.person.as_str(), balance.service)).copied().unwrap_or_default()).collect())
}

/// Sets the opening balances (aid and deductible used before the hub took over) of a year, and corrects the annual totals by
/// the difference from any earlier balances.
pub(crate) async fn replace_openings(tx: &mut Tx, balances: &[&OpeningBalance<'_>], year: i32) -> Result<(), Error> {
    let rows = Arg::rows(balances.iter().map(|one| (&one.person, one.service, one.used.aid, one.used.deductible)));
    tx.execute(REPLACE, &[rows, i64::from(year).into()]).await?;
    Ok(())
}

/// Counts the annual usage rows that are wrong in either of two ways: chronic outpatient aid exceeds `cap`, or the aid for any
/// service differs from the sum of its settlements. It scans the table, and is meant for the load test.
pub(crate) async fn count_cap_violations(store: &Store, cap: i64) -> Result<i64, Error> {
    let sql = "SELECT COUNT(*) FROM aid_year y WHERE y.aid > $1 AND y.service = 'outpatient_chronic' \
               OR y.aid <> (SELECT COALESCE(SUM(s.aid), 0) FROM settlement s WHERE s.person = y.person AND s.year = y.year AND s.service = y.service)";
    Ok(store.read(sql, &[cap.into()]).await?.first().map_or(0, |row| row.int(0)))
}
