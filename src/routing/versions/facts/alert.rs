//! Supervision alerts. There is one per rule and object. Suppressing it needs a reason, and it becomes `gone` when its cause
//! disappears.

use sha2::{Digest, Sha256};

pub use crate::alert_deadline::workdays;
use crate::repository::facts::upsert_alerts;
use db::{Error, Tx};
use model::{china::workday, clock, event::unlike_numbers};

pub use crate::repository::facts::{
    Alert, AlertCount, AlertFilter as Filter, LEAD, NEW_CAUSE, NUMBER_NOT_USED, alert_counts as counts, lead_rules,
    list_alerts as list, mark_alerts_gone as mark_gone, open_alerts_by_division as by_division,
    open_alerts_by_rule as open_by_rule, prepare_reopening, resolve_unmatched_id_alerts,
};

/// Derives a supervision alert's id by hashing its rule and the id of its record, so that repeated findings give one alert.
pub fn id_of(rule: &str, object_id: &str) -> String {
    let mut hash = Sha256::new();
    hash.update(rule.as_bytes());
    hash.update([0]);
    hash.update(object_id.as_bytes());
    unlike_numbers(&hash.finalize()[..12])
}

/// Upserts supervision alerts. An existing alert keeps its state, except that a `gone` alert (whose cause had disappeared) is
/// reopened.
///
/// The due date is reset if the severity changed or the alert is reopened. It is kept if the alert became `gone` when a person
/// was split in two, that split was undone, and the evidence is the same.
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
    let due_on = |alert: &Alert| clock::iso_date(workday::add_workdays(clock::today(), workdays(&alert.severity)));
    let alerts: Vec<(&Alert, String)> = last.into_values().map(|alert| (alert, due_on(alert))).collect();
    upsert_alerts(tx, &alerts, at).await
}

/// The rule id of the alert for a record that reused another record's key. `REPLACED` is the evidence field with the replaced
/// event.
pub const KEY_REUSED: &str = "key-reused";
pub const REPLACED: &str = "replaced";

#[cfg(test)]
mod tests {
    use super::*;
    use db::Store;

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
