//! Checks that the routers create the ledger's daily root, and that it covers every chain.

use super::{Category::Database, Check, Finding, Status, history::query_database};
use db::{
    Store,
    process::{self, Process},
};
use errors::Code;
use identity::index::IdentityKeys;
use ledger::root::{self, Root};
use model::clock;
use settings::{Config, keys::Keys};

/// Error code: routers are running, but some ledger rows have not been covered by a root for days.
pub const NO_ROOT: Code = Code::new(8297);

/// Age in milliseconds after which an uncovered row is reported. A row is normally covered when the next day begins, and one
/// more day is tolerated.
const OVERDUE_MS: i64 = 2 * clock::DAY_MS;
/// How long a router must have been running, in milliseconds, before the check applies. It tries every minute. Until then,
/// old rows may be uncovered after an upgrade, a restore or a long stop.
const MIN_UPTIME_MS: i64 = 10 * 60_000;

pub(super) fn check(config: &Config) -> Check {
    let (path, url) = (config.key_file(), config.store_url());
    Check::with_database(Database, "the ledger roots", async move {
        // Missing or mismatched keys are reported by other checks.
        let Ok(keys) = Keys::load(&path) else { return Ok(Vec::new()) };
        let found = query_database(&url, |store| async move {
            if IdentityKeys::of(&keys).verify_against(&store).await.is_err() {
                return Ok(Vec::new());
            }
            let processes = process::list(&store).await?;
            Box::pin(inspect(&store, &keys, &processes, clock::millis())).await
        });
        found.await
    })
}

async fn inspect(store: &Store, keys: &Keys, processes: &[Process], now: i64) -> Result<Vec<Finding>, db::Error> {
    let (root, omitted) = Root::take(store, keys).await?;
    let mut findings = Vec::new();
    for fault in &omitted {
        let finding = Finding::fault(Database, fault);
        let message = format!("a chain is omitted from the ledger root: {}", finding.message);
        findings.push(Finding { status: Status::Warn, message, ..finding });
    }
    let has_tried =
        |process: &Process| process.covers("router") && process.is_alive() && now - process.started_at > MIN_UPTIME_MS;
    if processes.iter().any(has_tried)
        && let Some(since) = root::uncovered_since(store, &root).await?
        && now - since > OVERDUE_MS
    {
        let message =
            format!("ledger rows since {} are not covered by any root, although a router is running", clock::day_of(since));
        let hint = "the routers' log shows the reason. Until it is fixed, save the output of `civilhub ledger root` outside the \
             hub every day";
        findings.push(Finding::warn(Database, NO_ROOT, message, hint));
    }
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{Kind, actor::operator_entry, chain::append_shared, verify::FORGED};

    #[tokio::test]
    async fn a_missing_root_is_reported_only_if_a_router_should_have_made_it() {
        let folder = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(folder.path()).await.unwrap(), Keys::dry_run());
        let write = async || {
            let mut tx = store.begin().await.unwrap();
            append_shared(&keys.ledger, &mut tx, "operator", &[operator_entry(Kind::Reread, "a", serde_json::json!({}))])
                .await
                .unwrap();
            tx.commit().await.unwrap();
        };
        let codes = async |process: &Process, now: i64| {
            let findings = inspect(&store, &keys, std::slice::from_ref(process), now).await.unwrap();
            findings.iter().map(|finding| finding.code).collect::<Vec<_>>()
        };
        let (router, later) = (Process { role: "router".to_owned(), ..Process::default() }, clock::millis() + 3 * clock::DAY_MS);
        assert!(codes(&router, later).await.is_empty(), "a new hub");
        write().await;
        assert_eq!(codes(&router, later).await, [NO_ROOT]);
        assert!(codes(&Process { started_at: later, ..router.clone() }, later).await.is_empty(), "just upgraded");
        assert!(
            codes(&Process { silent_ms: 60_000, ..router.clone() }, later).await.is_empty(),
            "the router's row comes from a restored backup"
        );
        root::store_if_due(&store, &keys).await.unwrap();
        assert!(codes(&router, later).await.is_empty(), "an idle hub");
        write().await;
        assert!(codes(&router, clock::millis() + clock::DAY_MS).await.is_empty(), "the next day's root will cover it");
        assert_eq!(codes(&router, later).await, [NO_ROOT]);
        store.write("UPDATE ledger_head SET signature = '00'", &[]).await.unwrap();
        assert_eq!(codes(&router, later).await, [FORGED]);
    }
}
