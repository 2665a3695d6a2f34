//! Handles alerts whose rule file has been removed.
//!
//! They are never re-evaluated and never ended automatically. The file may be missing by mistake or only on this machine, and
//! the findings are still valid.

use serde_json::json;

use super::{actions::CHAIN, rule::Rule};
use db::{Error, Store};
use errors::Code;
use ledger::{Entry, Kind, chain};
use model::clock;
use settings::keys::Keys;
use telemetry::log::redact_numbers;
use versions::repository::facts;

pub use super::rule::BUILT_IN_FINDINGS;

/// A rule has open alerts but no file, or the rule to retire is not such a rule.
pub const REMOVED: Code = Code::new(7307);

/// The action name in an alert's history, and the decision name in the ledger.
pub const RETIRED: &str = "rule-retired";

/// Lists the rules that have open alerts but are neither in `rules` nor built in, with their alert counts.
///
/// # Errors
/// The database failed.
pub async fn orphaned_alert_counts(store: &Store, rules: &[Rule]) -> Result<Vec<(String, i64)>, Error> {
    let counts = facts::rules_with_open_alerts(store).await?;
    let is_known = |id: &str| BUILT_IN_FINDINGS.contains(&id) || rules.iter().any(|rule| rule.definition.id == id);
    Ok(counts.into_iter().filter(|(rule, _)| !is_known(rule)).collect())
}

/// Ends the open alerts of a removed supervision rule, audits this under the user `by`, and returns how many alerts ended. They
/// become `gone` and not `closed`, so the rule reopens them if it returns.
///
/// # Errors
/// The database failed. Alerts ended before the failure stay ended.
pub async fn retire(store: &Store, keys: &Keys, rule: &str, by: &str, reason: &str) -> Result<usize, Error> {
    let mut all = 0;
    loop {
        let mut tx = store.begin().await?;
        let ended = facts::end_alerts_of_rule(&mut tx, rule).await?;
        if ended.is_empty() {
            return Ok(all);
        }
        facts::append_act_to_alerts(&mut tx, &ended, by, RETIRED, keys.seal(reason.as_bytes())).await?;
        let entry = Entry {
            kind: Kind::Decided,
            event_id: rule.to_owned(),
            system: "supervise".to_owned(),
            bookdate: clock::iso_date(clock::today()),
            dataset: "alert".to_owned(),
            body: json!({ "decision": RETIRED, "rule": rule, "alerts": ended.len(), "by": by, "reason": redact_numbers(reason) }),
        };
        Box::pin(chain::append_shared(&keys.ledger, &mut tx, CHAIN, &[entry])).await?;
        tx.commit().await?;
        all += ended.len();
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::{actions, rule},
        *,
    };
    use versions::facts::alert::{self, Alert};

    #[tokio::test]
    async fn lists_and_retires_the_alerts_of_a_removed_rule() {
        let folder = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(folder.path()).await.unwrap(), Keys::dry_run());
        let rules = rule::load("no such folder".as_ref()).unwrap();
        let alerts = [("a", "old"), ("b", "old"), ("c", "old"), ("d", "R1"), ("e", "illegal-step")].map(|(id, rule)| Alert {
            id: id.to_owned(),
            rule: rule.to_owned(),
            ..Alert::default()
        });
        let file = async || {
            let mut tx = store.begin().await.unwrap();
            alert::file(&mut tx, &alerts).await.unwrap();
            tx.commit().await.unwrap();
        };
        file().await;
        assert!(actions::suppress(&store, None, "c", "li", "known").await.unwrap());
        assert_eq!(orphaned_alert_counts(&store, &rules).await.unwrap(), [("old".to_owned(), 2)]);

        assert_eq!(retire(&store, &keys, "old", "li", "repealed").await.unwrap(), 2);
        let states = store.read("SELECT state FROM alert ORDER BY id", &[]).await.unwrap();
        assert_eq!(states.iter().map(|row| row.str(0)).collect::<Vec<_>>(), ["gone", "gone", "suppressed", "open", "open"]);
        let act = actions::history(&store, &keys, "a").await.unwrap().remove(0);
        assert_eq!([act.officer, act.act, act.note], ["li", RETIRED, "repealed"]);
        assert_eq!(store.read("SELECT body FROM ledger", &[]).await.unwrap().len(), 1);

        file().await;
        assert_eq!(orphaned_alert_counts(&store, &rules).await.unwrap(), [("old".to_owned(), 2)], "a restored rule reopens them");
    }
}
