//! Finds lost deliveries that predate the per-receiver counts, so that no count shows them as missing. Each receiver is searched
//! once, when its own queue is empty. This does not depend on other receivers' backlogs or on when its partner file is added.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::{repository::try_lease, search::search};
use db::{Error, Store};
use ledger::outstanding;
use model::clock;
use runtime::Hub;

/// The prefix of a receiver's name in the table `astray` that marks its search as complete.
const DONE_PREFIX: &str = "*";
/// The name of the search lease.
const LEASE: &str = "+";
/// The delay before retrying a search that failed or whose process died. It is long because a search may read much of the ledger.
const RETRY_DELAY_MS: i64 = 3_600_000;
const RENEW_INTERVAL: Duration = Duration::from_secs(45);

/// Searches for the `idle` receivers that have not been searched yet, and returns whether there are any. No search is needed if
/// every open record is counted.
pub(super) async fn search_once(hub: &Hub, idle: &BTreeSet<String>, cancel: &CancellationToken) -> Result<bool, Error> {
    if !outstanding::some_are_uncounted(&hub.store).await? {
        return Ok(false);
    }
    let heads = BTreeMap::new();
    Box::pin(search_with_lease(&hub.store, idle, cancel, |all| Box::pin(search(hub, all, &heads, cancel)))).await
}

/// Runs `search` for all deliveries of the receivers that are due, unless another process holds the lease. Returns whether any
/// are due.
async fn search_with_lease<F: Future<Output = Result<(), Error>>>(
    store: &Store,
    idle: &BTreeSet<String>,
    cancel: &CancellationToken,
    search: impl FnOnce(BTreeMap<String, i64>) -> F,
) -> Result<bool, Error> {
    if due(store, idle).await?.is_empty() {
        return Ok(false);
    }
    if !try_lease(store, LEASE, RETRY_DELAY_MS).await? {
        return Ok(true);
    }
    // Check again, because the previous lease holder may just have finished.
    let receivers = due(store, idle).await?;
    let all = receivers.iter().map(|receiver| (receiver.clone(), i64::MAX)).collect();
    let ended = cancel.child_token();
    let searching = async {
        let searched = search(all).await;
        ended.cancel();
        searched
    };
    let (searched, ()) = tokio::join!(searching, renew_lease(store, &ended));
    searched?;
    // A cancelled search must be repeated.
    if !cancel.is_cancelled() {
        mark_done(store, &receivers).await?;
    }
    store.write("DELETE FROM astray WHERE subscription = $1", &[LEASE.into()]).await?;
    Ok(true)
}

/// Renews the lease until the search ends, so that no other process starts the same search.
async fn renew_lease(store: &Store, ended: &CancellationToken) {
    while !ended.is_cancelled() {
        if let Err(error) = try_lease(store, LEASE, 0).await {
            tracing::debug!(%error, "cannot renew the search lease, will retry");
        }
        clock::pause(RENEW_INTERVAL, ended).await;
    }
}

async fn due(store: &Store, idle: &BTreeSet<String>) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT subscription FROM astray", &[]).await?;
    let searched: BTreeSet<&str> = rows.iter().filter_map(|row| row.str(0).strip_prefix(DONE_PREFIX)).collect();
    Ok(idle.iter().filter(|receiver| !searched.contains(receiver.as_str())).cloned().collect())
}

async fn mark_done(store: &Store, receivers: &[String]) -> Result<(), Error> {
    let rows: Value = receivers.iter().map(|receiver| json!([format!("{DONE_PREFIX}{receiver}")])).collect();
    let sql = "INSERT INTO astray (subscription, at, sent, past, lost) SELECT value ->> 0, $2, 0, 0, 0 FROM {rows} WHERE true \
               ON CONFLICT (subscription) DO NOTHING";
    store.write(sql, &[(&rows).into(), clock::millis().into()]).await.map(drop)
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    /// An unavailable partner must not postpone the search for other receivers.
    #[tokio::test]
    async fn each_receiver_is_due_until_its_own_search_has_ended() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let idle = BTreeSet::from(["bank".to_owned(), "lake".to_owned()]);
        // Neither the daily lease nor a receiver's result row marks the search as complete.
        for name in ["*", "bank"] {
            assert!(try_lease(&store, name, RETRY_DELAY_MS).await.unwrap());
        }
        assert_eq!(due(&store, &idle).await.unwrap(), ["bank", "lake"]);
        for _ in 0..2 {
            mark_done(&store, &["lake".to_owned()]).await.unwrap();
        }
        assert_eq!(due(&store, &idle).await.unwrap(), ["bank"]);
    }

    /// Returns whether a process would search now. Its search returns the given result.
    async fn searches(store: &Store, cancel: &CancellationToken, result: Result<(), Error>) -> bool {
        let (idle, fails, mut has_searched) = (BTreeSet::from(["bank".to_owned()]), result.is_err(), false);
        let search = |_| {
            has_searched = true;
            ready(result)
        };
        assert_eq!(Box::pin(search_with_lease(store, &idle, cancel, search)).await.is_err(), fails);
        has_searched
    }

    /// A search may read much of the ledger, so searches must not overlap or start soon after a failure.
    #[tokio::test]
    async fn one_process_searches_and_only_a_complete_search_counts() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (running, stopped) = (CancellationToken::new(), CancellationToken::new());
        stopped.cancel();
        let hour_passes = async || store.write("UPDATE astray SET at = at - $1", &[RETRY_DELAY_MS.into()]).await.unwrap();

        assert!(searches(&store, &running, Err(Error::Unreachable("away".to_owned()))).await);
        assert!(!searches(&store, &running, Ok(())).await, "a failed search keeps the lease");

        hour_passes().await;
        let ended = CancellationToken::new();
        tokio::join!(renew_lease(&store, &ended), async {
            tokio::task::yield_now().await;
            ended.cancel();
        });
        assert!(!searches(&store, &running, Ok(())).await, "a long search renews the lease");

        hour_passes().await;
        assert!(searches(&store, &stopped, Ok(())).await, "the lease of a dead process expires");
        assert!(searches(&store, &running, Ok(())).await, "a cancelled search releases the lease and is repeated");
        assert!(!searches(&store, &running, Ok(())).await, "a complete search is not repeated");
    }
}
