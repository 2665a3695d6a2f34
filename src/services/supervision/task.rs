//! Alerts as work items, with an assignee and a due date.

use serde_json::{Value, json};

use super::{NO_ALERT, causes};
use db::{Error, Row, Store};
use errors::Fault;
use model::{china::workday, clock};
use versions::facts::alert;

/// An alert as shown in a work list.
#[derive(Debug, Clone)]
pub struct AlertTask {
    pub id: String,
    pub rule: String,
    pub severity: String,
    pub state: String,
    pub division: String,
    pub system: String,
    pub person_key: String,
    /// The amount at stake, in fen.
    pub amount: i64,
    pub at: i64,
    pub officer: String,
    /// The code prefix of the township to which the alert was delegated, or empty.
    pub delegated_to: String,
    /// The due date.
    pub due_on: String,
    /// The responsible division.
    pub owner: String,
    /// A digest of the alert's causes. `None` in lists.
    pub causes: Option<String>,
    /// The number of actions taken on the alert. Always 0 in lists.
    pub acts: i64,
}

pub(super) const COLUMNS: &str =
    "id, rule, severity, state, division, system, person_key, amount, at, officer, handed, due_on, owner";

impl AlertTask {
    pub(super) fn of(row: &Row) -> Self {
        let (severity, at, due_on) = (row.text(2), row.int(8), row.text(11));
        Self {
            id: row.text(0),
            rule: row.text(1),
            state: row.text(3),
            division: row.text(4),
            system: row.text(5),
            person_key: row.text(6),
            amount: row.int(7),
            officer: row.text(9),
            delegated_to: row.text(10),
            owner: row.text(12),
            causes: None,
            acts: 0,
            due_on: if due_on.is_empty() { due_date(&severity, at) } else { due_on },
            severity,
            at,
        }
    }
}

/// Returns the due date of an alert of this severity that was raised at `at`.
pub(super) fn due_date(severity: &str, at: i64) -> String {
    let found = clock::second_of(at);
    clock::iso_date(workday::add_workdays(found.date(), alert::workdays(severity)))
}

/// Number of alerts given a due date per batch.
const BACKFILL_BATCH: i64 = 1_000;

/// Sets the due date on one batch of alerts that lack it, such as alerts from earlier releases. Returns whether more may
/// remain.
///
/// # Errors
/// The database failed.
pub async fn backfill_due_dates(store: &Store) -> Result<bool, Error> {
    let sql =
        "SELECT id, severity, at FROM alert WHERE state IN ('open', 'closed', 'suppressed', 'gone') AND due_on = '' LIMIT $1";
    let found = store.read(sql, &[BACKFILL_BATCH.into()]).await?;
    if found.is_empty() {
        return Ok(false);
    }
    let rows: Vec<Value> = found.iter().map(|row| json!([row.text(0), due_date(&row.text(1), row.int(2))])).collect();
    let sql = "UPDATE alert SET due_on = value ->> 1 FROM {rows} WHERE alert.id = value ->> 0 AND alert.due_on = ''";
    store.write(sql, &[Value::Array(rows).to_string().into()]).await?;
    Ok(true)
}

/// Loads one alert with its cause digest and action count.
///
/// # Errors
/// The alert does not exist, or the database failed.
pub async fn task(store: &Store, id: &str) -> Result<AlertTask, Fault> {
    let sql =
        format!("SELECT {COLUMNS}, evidence, (SELECT COUNT(*) FROM alert_act WHERE alert_id = $1) FROM alert WHERE id = $1");
    let rows = store.read(&sql, &[id.into()]).await.map_err(|error| error.fault())?;
    rows.first()
        .map(|row| AlertTask { causes: Some(causes::digest(row.str(13))), acts: row.int(14), ..AlertTask::of(row) })
        .ok_or_else(|| Fault::new(NO_ALERT, "alert not found"))
}
