//! The alerts of a list in which a word was found.

use serde_json::{Value, json};

use super::Choice;
use crate::supervise::task::{COLUMNS, Task};
use base::domain::division;
use store::{Arg, Backend, Error, Store};

/// Alerts that a search finds at most.
pub const MOST_FOUND: usize = 1_000;

/// Where a word was found: an alert fits that has one of these.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Found {
    pub rules: Vec<String>,
    pub severities: Vec<String>,
    /// Leading digits.
    pub divisions: Vec<String>,
    pub officers: Vec<String>,
    /// How the last day begins.
    pub due: String,
    /// Fen, from the first to before the second.
    pub amount: Option<(i64, i64)>,
}

impl Choice {
    /// The ids of those in which a word was found, by their last day; at most [`MOST_FOUND`]. Each place where it may stand is looked
    /// up by an index of its own, and gives no more than that.
    ///
    /// # Errors
    /// The store failed.
    pub async fn found(&self, store: &Store, found: &Found) -> Result<Vec<String>, Error> {
        let Some((sql, args)) = self.search(store.backend(), found) else { return Ok(Vec::new()) };
        Ok(store.read(&sql, &args).await?.iter().map(|row| row.text(0)).collect())
    }

    /// What [`Self::found`] asks, and the values of its parameters; none for a word that stands nowhere.
    pub(super) fn search(&self, backend: Backend, found: &Found) -> Option<(String, Vec<Arg>)> {
        let found = found.within(&self.division);
        let (condition, mut args) = self.condition(false);
        // `$2` is the state in both.
        let (state, _) = Self { state: self.state.clone(), ..Self::default() }.condition(false);
        // SQLite would rather read all of an index that has the id. PostgreSQL would sort all that fit, and for a division either
        // would open the rows of all others.
        let by_rule = backend == Backend::Sqlite && self.division.is_empty();
        let places = found.places(&condition, &state, by_rule);
        if places.is_empty() {
            return None;
        }
        args[0] = Value::Array(found.rows()).to_string().into();
        let places = places.join(" UNION ");
        Some((format!("SELECT id FROM alert WHERE id IN ({places}) ORDER BY due_on, at, id LIMIT {MOST_FOUND}"), args))
    }
}

/// The alerts of some ids, by their last day.
///
/// # Errors
/// The store failed.
pub async fn tasks(store: &Store, ids: &[String]) -> Result<Vec<Task>, Error> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let sql = format!("SELECT {COLUMNS} FROM alert WHERE id IN (SELECT value ->> 0 FROM {{rows}}) ORDER BY due_on, at, id");
    let ids = Arg::rows(ids.iter().map(String::as_str));
    Ok(store.read(&sql, &[ids]).await?.iter().map(Task::of).collect())
}

/// The rules that have alerts in a state, each by one step in an index.
fn rules(state: &str) -> String {
    format!(
        "WITH RECURSIVE had (rule) AS (SELECT MIN(alert.rule) FROM alert WHERE {state} UNION ALL \
         SELECT (SELECT MIN(alert.rule) FROM alert WHERE {state} AND alert.rule > had.rule) FROM had WHERE had.rule IS NOT NULL) \
         SELECT rule FROM had"
    )
}

/// The same of the divisions within the places of a word. Joined to their ranges, PostgreSQL reads all alerts once for each place.
fn divisions(state: &str) -> String {
    let first = format!("(SELECT MIN(alert.division) FROM alert WHERE {state} AND alert.division");
    format!(
        "WITH RECURSIVE had (division, last) AS (SELECT {first} >= value ->> 1), value ->> 2 FROM {{rows}} \
         WHERE value ->> 0 = 'division' UNION ALL SELECT {first} > had.division), had.last FROM had WHERE had.division <= had.last) \
         SELECT division FROM had WHERE division <= last"
    )
}

impl Found {
    /// With no more of its places than lies in a division, or in the county of a township, from which alerts are handed to it. Every
    /// division of a place that has alerts costs a step, whether the list may show them or not.
    fn within(&self, division: &str) -> Self {
        let scope = division.get(.."220101".len()).unwrap_or(division);
        let shared = self.divisions.iter().filter(|place| place.starts_with(scope) || scope.starts_with(place.as_str()));
        let divisions = shared.map(|place| if place.len() < scope.len() { scope.to_owned() } else { place.clone() }).collect();
        Self { divisions, ..self.clone() }
    }

    /// All values, each with what it is.
    fn rows(&self) -> Vec<Value> {
        let texts = [("rule", &self.rules), ("severity", &self.severities), ("officer", &self.officers)];
        let texts = texts.into_iter().flat_map(|(name, values)| values.iter().map(move |value| json!([name, value])));
        let places = self.divisions.iter().map(|digits| {
            let [first, last] = division::range(digits);
            json!(["division", first, last])
        });
        texts.chain(places).collect()
    }

    /// The first and the last day that begin so.
    fn days(&self) -> Option<[String; 2]> {
        let rest = |whole: &str| whole.get(self.due.len()..).map(|rest| format!("{}{rest}", self.due));
        (!self.due.is_empty()).then(|| Some([rest("0000-00-00")?, rest("9999-99-99")?])).flatten()
    }

    /// A statement for each place where the word may stand. `state` is that part of the condition; `by_rule` leads the store to the
    /// index of rules and their severities.
    fn places(&self, condition: &str, state: &str, by_rule: bool) -> Vec<String> {
        let select = |is: &str| {
            format!("SELECT id FROM (SELECT alert.id AS id FROM alert WHERE {condition} AND {is} LIMIT {MOST_FOUND}) AS found")
        };
        let of = |name: &str| format!("alert.{name} IN (SELECT value ->> 1 FROM {{rows}} WHERE value ->> 0 = '{name}')");
        let (mut rule, mut severity) = (of("rule"), of("severity"));
        if by_rule {
            rule.push_str(" ORDER BY alert.rule");
            severity = format!("alert.rule IN ({}) AND {severity} ORDER BY alert.rule", rules(state));
        }
        let named = [
            (&self.rules, rule),
            (&self.severities, severity),
            (&self.officers, format!("alert.officer <> '' AND {}", of("officer"))),
            (&self.divisions, format!("alert.division IN ({})", divisions(state))),
        ];
        let named = named.into_iter().filter(|(values, _)| !values.is_empty()).map(|(_, is)| is);
        named.chain(self.day_or_money()).map(|is| select(&is)).collect()
    }

    /// Conditions with figures alone.
    fn day_or_money(&self) -> Vec<String> {
        // Of digits and hyphens: nothing else is taken for a day.
        let plain = |day: &String| day.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
        let days = self.days().filter(|days| days.iter().all(plain));
        let days = days.map(|[first, last]| format!("alert.due_on >= '{first}' AND alert.due_on <= '{last}'"));
        let money = self.amount.map(|(from, to)| format!("alert.amount >= {from} AND alert.amount < {to}"));
        days.into_iter().chain(money).collect()
    }
}
