//! Lists of alerts. The store searches, sorts, counts and cuts them: a page reads its own rows, however many alerts there are.

use base::domain::division;
use store::{Arg, Error, Row, Store};

mod order;
mod search;
#[cfg(test)]
mod tests;

pub use order::Order;
pub use search::{Found, MOST_FOUND, tasks};

/// What a list of alerts has: those in a state, of a rule, and of a division or handed to it; empty for all.
#[derive(Debug, Clone, Default)]
pub struct Choice {
    pub state: String,
    pub rule: String,
    pub division: String,
    /// Without those that belong to prefecture or province above the division, and were not handed down to it.
    pub is_own_work: bool,
}

/// A column by whose names a list is sorted: those who know the names say in which order they come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Column {
    Severity,
    Rule,
    Division,
    Officer,
}

impl Column {
    fn name(self) -> &'static str {
        match self {
            Self::Severity => "severity",
            Self::Rule => "rule",
            Self::Division => "division",
            Self::Officer => "officer",
        }
    }
}

/// How many alerts there are in a state, of a rule and a severity, and the money concerned in fen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sum {
    pub state: String,
    pub rule: String,
    pub severity: String,
    pub alerts: i64,
    pub amount: i64,
}

impl Choice {
    /// The alerts that are open in a division.
    pub fn open(division: &str) -> Self {
        Self { state: "open".to_owned(), division: division.to_owned(), ..Self::default() }
    }

    /// The condition, and the values of its parameters; `$1` is for rows. Who counts, or asks within one county, may go to the
    /// division by an index of its own; who reads more in the order of an index looks at each division as it comes.
    fn condition(&self, counts: bool) -> (String, Vec<Arg>) {
        let mut args = vec![Arg::from("[]")];
        let mut add = |text: &str| {
            args.push(text.into());
            format!("${}", args.len())
        };
        let mut all = vec!["$1 <> ''".to_owned()];
        if !self.state.is_empty() {
            all.push(format!("alert.state = {}", add(&self.state)));
        }
        if !self.rule.is_empty() {
            all.push(format!("alert.rule = {}", add(&self.rule)));
        }
        let digits = &self.division;
        // What is handed to a township comes from its own county.
        let county = digits.get(.."220101".len());
        if county.is_some() || (counts && !digits.is_empty()) {
            let [first, last] = division::range(county.unwrap_or(digits.as_str())).map(|code| add(&code));
            all.push(format!("alert.division >= {first} AND alert.division <= {last}"));
        } else if !digits.is_empty() {
            let mark = add(digits);
            all.push(format!("substr(alert.division, 1, length({mark})) = {mark}"));
        }
        if digits.len() > "220101".len() {
            let mark = add(digits);
            let is = |column: &str| format!("substr(alert.{column}, 1, length({mark})) = {mark}");
            all.push(format!("({} OR alert.handed <> '' AND {})", is("division"), is("handed")));
        }
        for length in [2, 4].into_iter().filter(|length| self.is_own_work && *length < digits.len()) {
            let (above, mark) = (add(&format!("{digits:0<12.length$}")), add(digits));
            all.push(format!("(alert.owner <> {above} OR substr(alert.handed, 1, length({mark})) = {mark})"));
        }
        (all.join(" AND "), args)
    }

    /// Alerts and money by state, rule and severity.
    ///
    /// # Errors
    /// The store failed.
    pub async fn sums(&self, store: &Store) -> Result<Vec<Sum>, Error> {
        let (condition, args) = self.condition(true);
        let sql = format!(
            "SELECT state, rule, severity, COUNT(*), CAST(SUM(amount) AS BIGINT) FROM alert WHERE {condition} \
             GROUP BY state, rule, severity ORDER BY state, rule, severity"
        );
        let sum = |row: &Row| {
            let [state, rule, severity] = [0, 1, 2].map(|column| row.text(column));
            Sum { state, rule, severity, alerts: row.int(3), amount: row.int(4) }
        };
        Ok(store.read(&sql, &args).await?.iter().map(sum).collect())
    }

    /// The divisions, or the officers who have taken one, each with the number of alerts.
    ///
    /// # Errors
    /// The store failed.
    pub async fn names(&self, store: &Store, column: Column) -> Result<Vec<(String, i64)>, Error> {
        let ((condition, args), name) = (self.condition(true), column.name());
        let sql = format!("SELECT {name}, COUNT(*) FROM alert WHERE {condition} AND {name} <> '' GROUP BY {name}");
        Ok(store.read(&sql, &args).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
    }

    /// How many are due on a day or before it.
    ///
    /// # Errors
    /// The store failed.
    pub async fn due(&self, store: &Store, day: &str) -> Result<i64, Error> {
        let (condition, mut args) = self.condition(false);
        args.push(day.into());
        let sql = format!("SELECT COUNT(*) FROM alert WHERE {condition} AND due_on <= ${}", args.len());
        Ok(store.read(&sql, &args).await?.first().map_or(0, |row| row.int(0)))
    }
}
