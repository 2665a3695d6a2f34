//! Lists and counts of dead letters, without their bodies.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use db::{Error, Row, Store};

/// A dead letter as shown in lists, without its body or personal data.
#[derive(Debug, Clone, Serialize)]
pub struct Summary {
    pub id: String,
    pub state: String,
    pub stage: String,
    pub subscription: String,
    pub event_id: String,
    pub system: String,
    pub date: String,
    pub dataset: String,
    pub code: String,
    pub faults: Value,
    /// When it was dead-lettered, in Unix milliseconds.
    #[serde(skip)]
    pub at: i64,
}

/// The criteria for selecting dead letters.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Filter {
    pub id: Option<String>,
    pub state: Option<String>,
    pub system: Option<String>,
    pub subscription: Option<String>,
    pub code: Option<String>,
    pub stage: Option<String>,
    pub dataset: Option<String>,
    /// A prefix of the division code.
    pub division: Option<String>,
    pub limit: i64,
}

impl Filter {
    /// Returns the SQL condition over parameters `$1`..`$8`. An empty parameter matches everything.
    pub fn condition(&self) -> String {
        // Under an `OR`, a generic query plan cannot use the primary key, and all SQLite plans are generic.
        let id = if self.id.as_deref().is_none_or(str::is_empty) { "$1 = ''" } else { "id = $1" };
        format!(
            "{id} AND ($2 = '' OR state = $2) AND ($3 = '' OR system = $3) AND ($4 = '' OR subscription = $4) \
             AND ($5 = '' OR code = $5) AND ($6 = '' OR stage = $6) AND ($7 = '' OR dataset = $7) \
             AND ($8 = '' OR substr(division, 1, length($8)) = $8)"
        )
    }

    pub fn args(&self) -> Vec<db::Arg> {
        [&self.id, &self.state, &self.system, &self.subscription, &self.code, &self.stage, &self.dataset, &self.division]
            .iter()
            .map(|part| part.as_deref().unwrap_or("").into())
            .collect()
    }
}

/// Lists the matching dead letters, oldest first.
pub async fn list(store: &Store, filter: &Filter) -> Result<Vec<Summary>, Error> {
    let sql = format!(
        "SELECT id, state, stage, subscription, event_id, system, bookdate, dataset, code, faults, at FROM dead WHERE {} ORDER BY at, id LIMIT $9",
        filter.condition()
    );
    let mut args = filter.args();
    args.push(filter.limit.into());
    Ok(store.read(&sql, &args).await?.iter().map(summary).collect())
}

/// A group of dead letters with the same state, origin and error code.
#[derive(Debug, Clone, Serialize)]
pub struct Group {
    pub state: String,
    pub system: String,
    pub stage: String,
    pub subscription: String,
    pub dataset: String,
    pub code: String,
    pub letters: i64,
    /// When the first was dead-lettered, in Unix milliseconds. `last` is the same for the newest.
    pub first: i64,
    pub last: i64,
}

/// Groups the open dead letters under a division prefix, largest group first. Uses an index-only scan.
pub async fn groups(store: &Store, division: &str, limit: i64) -> Result<Vec<Group>, Error> {
    let sql = "SELECT state, system, stage, subscription, dataset, code, COUNT(*), CAST(MIN(at) AS BIGINT), CAST(MAX(at) AS BIGINT) FROM dead \
               WHERE state IN ('parked', 'rejected', 'replaying', 'underway') AND ($1 = '' OR substr(division, 1, length($1)) = $1) \
               GROUP BY state, system, stage, subscription, dataset, code \
               ORDER BY 7 DESC, system, code, state, stage, subscription, dataset LIMIT $2";
    let group = |row: &Row| Group {
        state: row.text(0),
        system: row.text(1),
        stage: row.text(2),
        subscription: row.text(3),
        dataset: row.text(4),
        code: row.text(5),
        letters: row.int(6),
        first: row.int(7),
        last: row.int(8),
    };
    Ok(store.read(sql, &[division.into(), limit.into()]).await?.iter().map(group).collect())
}

/// Counts the dead letters that match the filter and an additional SQL condition.
pub async fn count(store: &Store, filter: &Filter, condition: &str) -> Result<i64, Error> {
    let sql = format!("SELECT COUNT(*) FROM dead WHERE {} AND {condition}", filter.condition());
    Ok(store.read(&sql, &filter.args()).await?.first().map_or(0, |row| row.int(0)))
}

fn summary(row: &Row) -> Summary {
    Summary {
        id: row.text(0),
        state: row.text(1),
        stage: row.text(2),
        subscription: row.text(3),
        event_id: row.text(4),
        system: row.text(5),
        date: row.text(6),
        dataset: row.text(7),
        code: row.text(8),
        faults: serde_json::from_str(&row.text(9)).unwrap_or(Value::Null),
        at: row.int(10),
    }
}
