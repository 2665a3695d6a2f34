//! Supervision alerts. There is one per rule and object. Suppressing it needs a reason, and it becomes `gone` when its cause
//! disappears.

use serde::Serialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use db::{Error, Row, Rows, Store, Tx};
use model::{china::workday, clock, event::unlike_numbers};

/// A finding of a supervision rule. Contains keys and codes but no personal data.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Alert {
    pub id: String,
    pub rule: String,
    pub severity: String,
    /// The responsible division, or the office that the rule names.
    pub owner: String,
    pub state: String,
    pub person_key: String,
    pub dataset: String,
    pub system: String,
    /// The source's own key, as the event has it.
    pub subject: String,
    pub division: String,
    #[serde(skip)]
    pub object_id: String,
    pub event_id: String,
    /// The related events, states and counts that support the finding.
    pub evidence: Value,
    /// Money concerned, in fen.
    pub amount: i64,
    pub at: i64,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Derives an alert's id from its rule and object, so that repeated findings give one alert.
pub fn id_of(rule: &str, object_id: &str) -> String {
    let mut hash = Sha256::new();
    hash.update(rule.as_bytes());
    hash.update([0]);
    hash.update(object_id.as_bytes());
    unlike_numbers(&hash.finalize()[..12])
}

/// Returns the number of workdays allowed for handling an alert of this severity.
pub fn workdays(severity: &str) -> u32 {
    match severity {
        "high" => 3,
        "medium" => 5,
        _ => 10,
    }
}

/// Upserts alerts. An existing alert keeps its state, except that a `gone` alert is reopened.
///
/// The due date is reset if the severity changed or the alert is reopened. The exception is an alert that went away during a
/// person split that was later undone, and has the same evidence.
///
/// # Errors
/// The database failed.
pub async fn file(tx: &mut Tx, alerts: &[Alert]) -> Result<(), Error> {
    let mut last = std::collections::BTreeMap::new();
    for alert in alerts {
        last.insert(alert.id.as_str(), alert);
    }
    if last.is_empty() {
        return Ok(());
    }
    let at = clock::millis();
    let rows: Vec<Value> = last
        .values()
        .map(|alert| {
            json!([
                alert.id,
                alert.rule,
                alert.severity,
                alert.owner,
                alert.person_key,
                alert.dataset,
                alert.system,
                alert.subject,
                alert.division,
                alert.object_id,
                alert.event_id,
                alert.evidence.to_string(),
                alert.amount,
                at,
                clock::iso_date(workday::add_workdays(clock::today(), workdays(&alert.severity)))
            ])
        })
        .collect();
    tx.put(
        "INSERT INTO alert (id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, event_id, \
         evidence, amount, at, changed_at, reason, due_on) \
         SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, 'open', value ->> 4, value ->> 5, value ->> 6, value ->> 7, \
         value ->> 8, value ->> 9, value ->> 10, value ->> 11, CAST(value ->> 12 AS BIGINT), CAST(value ->> 13 AS BIGINT), \
         CAST(value ->> 13 AS BIGINT), '', value ->> 14 FROM {rows} WHERE true \
         ON CONFLICT (id) DO UPDATE SET event_id = excluded.event_id, evidence = excluded.evidence, amount = excluded.amount, \
         due_on = CASE WHEN alert.severity <> excluded.severity THEN excluded.due_on WHEN alert.state <> 'gone' THEN alert.due_on \
         WHEN alert.event_id = excluded.event_id AND alert.evidence = excluded.evidence AND EXISTS (SELECT 1 FROM identity_event s \
           CROSS JOIN identity_event u WHERE (s.person_key = alert.person_key OR s.other_key = alert.person_key) \
           AND s.kind = 'person.split' AND u.id = s.undone AND alert.changed_at BETWEEN s.at AND u.at) \
         THEN alert.due_on ELSE excluded.due_on END, \
         handed = CASE WHEN substr(alert.division, 1, 6) = substr(excluded.division, 1, 6) THEN alert.handed ELSE '' END, \
         officer = CASE WHEN substr(alert.division, 1, 6) = substr(excluded.division, 1, 6) THEN alert.officer ELSE '' END, \
         severity = excluded.severity, owner = excluded.owner, division = excluded.division, person_key = excluded.person_key, \
         state = CASE alert.state WHEN 'gone' THEN 'open' ELSE alert.state END",
        [Value::Array(rows).to_string().into()],
    )
    .await
}

/// Marks open alerts as `gone`, because their cause has disappeared.
///
/// # Errors
/// The database failed.
pub async fn mark_gone(tx: &mut Tx, ids: &[String]) -> Result<(), Error> {
    if ids.is_empty() {
        return Ok(());
    }
    let rows: Vec<Value> = ids.iter().map(|id| json!([id])).collect();
    let sql = "UPDATE alert SET state = 'gone', changed_at = $2 WHERE id IN (SELECT value ->> 0 FROM {rows}) \
               AND COALESCE(state = 'open', FALSE)";
    tx.execute(sql, &[Value::Array(rows).to_string().into(), clock::millis().into()]).await?;
    Ok(())
}

/// The rule id of the router's alert for a record whose ID number does not lead to its person.
pub const NUMBER_NOT_USED: &str = "number-not-used";

/// The rule id of the alert for a record that reused another record's key. `REPLACED` is the evidence field with the replaced
/// event.
pub const KEY_REUSED: &str = "key-reused";
pub const REPLACED: &str = "replaced";

/// Marks these objects' `number-not-used` alerts as `gone` if the latest version did not raise them, or if the person now has
/// a valid ID number.
///
/// # Errors
/// The database failed.
pub async fn resolve_unmatched_id_alerts(tx: &mut Tx, objects: Rows) -> Result<(), Error> {
    if objects.is_empty() {
        return Ok(());
    }
    let sql = "SELECT DISTINCT a.id, a.event_id FROM {rows} CROSS JOIN alert a CROSS JOIN fact f \
               WHERE a.object_id = value ->> 0 AND COALESCE(a.rule = $2 AND a.state = 'open', FALSE) AND f.object_id = a.object_id \
               AND (f.deleted = 1 OR f.event_id <> a.event_id OR EXISTS (SELECT 1 FROM person_identifier i \
               WHERE i.person_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = a.person_key), a.person_key) \
               AND i.active = 1 AND i.class IN ('strong', 'old')))";
    let ended = tx.read(sql, &[objects.into(), NUMBER_NOT_USED.into()]).await?;
    if ended.is_empty() {
        return Ok(());
    }
    // Match the event too, so that an alert which a router raises concurrently stays open.
    let sql = "UPDATE alert SET state = 'gone', changed_at = $2 FROM {rows} \
               WHERE alert.id = value ->> 0 AND alert.event_id = value ->> 1 AND alert.state || '' = 'open'";
    let ended: Rows = ended.iter().map(|row| (row.str(0), row.str(1))).collect();
    tx.execute(sql, &[ended.into(), clock::millis().into()]).await?;
    Ok(())
}

/// The automatic entry in an alert's history when a new cause reopens it.
pub const NEW_CAUSE: &str = "new-cause";

/// Marks closed alerts that have a new cause as `gone`, so that [`file()`] reopens them with a new due date. Records this in
/// their history.
///
/// # Errors
/// The database failed.
pub async fn prepare_reopening(tx: &mut Tx, ids: Rows) -> Result<(), Error> {
    if ids.is_empty() {
        return Ok(());
    }
    // Update the alert first, so that only one of two concurrent callers writes the history entry.
    let sql = "UPDATE alert SET state = 'gone', reason = '', changed_at = $2 \
               WHERE COALESCE(state = 'closed', FALSE) AND id IN (SELECT value ->> 0 FROM {rows}) RETURNING id";
    let changed = tx.read(sql, &[ids.into(), clock::millis().into()]).await?;
    if changed.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO alert_act (alert_id, seq, at, officer, act, note) \
               SELECT id, (SELECT COALESCE(MAX(seq), 0) + 1 FROM alert_act WHERE alert_id = alert.id), changed_at, '', $2, '' \
               FROM alert WHERE id IN (SELECT value ->> 0 FROM {rows})";
    let ids: Rows = changed.iter().map(|row| row.str(0)).collect();
    tx.put(sql, [ids.into(), NEW_CAUSE.into()]).await
}

/// Which alerts are listed.
#[derive(Debug, Clone, Default)]
pub struct Filter {
    pub rule: Option<String>,
    pub state: Option<String>,
    /// A prefix of the division code.
    pub division: Option<String>,
    pub limit: i64,
}

/// Lists the matching alerts, newest first.
///
/// # Errors
/// The database failed.
pub async fn list(store: &Store, filter: &Filter) -> Result<Vec<Alert>, Error> {
    let sql = "SELECT id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, event_id, evidence, \
               amount, at, reason FROM alert WHERE ($1 = '' OR rule = $1) AND ($2 = '' OR state = $2) \
               AND ($3 = '' OR substr(division, 1, length($3)) = $3) ORDER BY at DESC, id LIMIT $4";
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let args = [text(&filter.rule).into(), text(&filter.state).into(), text(&filter.division).into(), filter.limit.into()];
    Ok(store.read(sql, &args).await?.iter().map(read).collect())
}

fn read(row: &Row) -> Alert {
    Alert {
        id: row.text(0),
        rule: row.text(1),
        severity: row.text(2),
        owner: row.text(3),
        state: row.text(4),
        person_key: row.text(5),
        dataset: row.text(6),
        system: row.text(7),
        subject: row.text(8),
        division: row.text(9),
        object_id: row.text(10),
        event_id: row.text(11),
        evidence: serde_json::from_str(&row.text(12)).unwrap_or_default(),
        amount: row.int(13),
        at: row.int(14),
        reason: row.text(15),
    }
}

/// Returns rule, state, alert count and total amount in fen, for each rule and state.
///
/// # Errors
/// The database failed.
pub async fn counts(store: &Store) -> Result<Vec<(String, String, i64, i64)>, Error> {
    let sql = "SELECT rule, state, COUNT(*), CAST(SUM(amount) AS BIGINT) FROM alert GROUP BY rule, state ORDER BY rule, state";
    let rows = store.read_if_exists("alert", sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.text(1), row.int(2), row.int(3))).collect())
}

/// Counts the open alerts per rule, including 0 for rules that had alerts before. Uses a skip scan, so finished alerts are
/// not read.
///
/// # Errors
/// The database failed.
pub async fn open_by_rule(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "WITH RECURSIVE had (state, rule) AS (SELECT column1, (SELECT MIN(rule) FROM alert WHERE state = column1) \
               FROM (VALUES ('open'), ('closed'), ('suppressed'), ('gone')) AS states UNION ALL \
               SELECT had.state, (SELECT MIN(a.rule) FROM alert a WHERE a.state = had.state AND a.rule > had.rule) \
               FROM had WHERE had.rule IS NOT NULL) \
               SELECT r.rule, (SELECT COUNT(*) FROM alert a WHERE a.state = 'open' AND a.rule = r.rule) \
               FROM (SELECT DISTINCT rule FROM had WHERE rule IS NOT NULL) r ORDER BY r.rule";
    Ok(store.read(sql, &[]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Counts the open alerts per division.
///
/// # Errors
/// The database failed.
pub async fn by_division(store: &Store) -> Result<std::collections::BTreeMap<String, i64>, Error> {
    let sql = "SELECT division, COUNT(*) FROM alert WHERE state = 'open' GROUP BY division";
    Ok(store.read(sql, &[]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn rule_without_open_alerts_is_counted_as_zero() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        assert!(open_by_rule(&store).await.unwrap().is_empty());
        let sql = "INSERT INTO alert (id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, \
                   event_id, evidence, amount, at, changed_at, reason) VALUES ($1, $2, '', '', $3, '', '', '', '', '', '', '', '', 0, 0, 0, '')";
        for (id, rule, state) in [
            ("a", "R1", "open"),
            ("b", "R1", "open"),
            ("c", "R1", "gone"),
            ("d", "R2", "gone"),
            ("e", "R3", "closed"),
            ("f", "R4", "suppressed"),
            ("g", "R5", "open"),
        ] {
            store.write(sql, &[id.into(), rule.into(), state.into()]).await.unwrap();
        }
        let open = [("R1", 2), ("R2", 0), ("R3", 0), ("R4", 0), ("R5", 1)].map(|(rule, count)| (rule.to_owned(), count));
        assert_eq!(open_by_rule(&store).await.unwrap(), open);
    }
}
