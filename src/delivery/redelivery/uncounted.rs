//! Deliveries from before they were counted by receiver: no number says that one is missing. So those of each receiver are looked for
//! once, when its own queue is empty, whatever waits for others and however late its file comes.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::{search::search, turn};
use db::{Error, Store};
use ledger::outstanding;
use model::clock;
use runtime::Hub;

/// Before the name of a receiver in `astray`: its search has come to an end.
const DONE: &str = "*";
/// The turn of the process that searches.
const TURN: &str = "+";
/// So long after a search that failed, or whose process died, no other begins: it may read much of the ledger.
const AGAIN_MS: i64 = 3_600_000;
const RENEW: Duration = Duration::from_secs(45);

/// Looks for the `quiet` receivers that have not had their search, and says whether there are any. None needs it while every open
/// record is accounted for.
pub(super) async fn look(hub: &Hub, quiet: &BTreeSet<String>, cancel: &CancellationToken) -> Result<bool, Error> {
    if !outstanding::some_are_uncounted(&hub.store).await? {
        return Ok(false);
    }
    let heads = BTreeMap::new();
    Box::pin(in_turn(&hub.store, quiet, cancel, |all| Box::pin(search(hub, all, &heads, cancel)))).await
}

/// Lets `search` look for all deliveries of those who are due, unless another process has the turn; whether any are due.
async fn in_turn<F: Future<Output = Result<(), Error>>>(
    store: &Store,
    quiet: &BTreeSet<String>,
    cancel: &CancellationToken,
    search: impl FnOnce(BTreeMap<String, i64>) -> F,
) -> Result<bool, Error> {
    if due(store, quiet).await?.is_empty() {
        return Ok(false);
    }
    if !turn(store, TURN, AGAIN_MS).await? {
        return Ok(true);
    }
    // Asked again: who had the turn before may just have ended.
    let receivers = due(store, quiet).await?;
    let all = receivers.iter().map(|receiver| (receiver.clone(), i64::MAX)).collect();
    let ended = cancel.child_token();
    let searching = async {
        let searched = search(all).await;
        ended.cancel();
        searched
    };
    let (searched, ()) = tokio::join!(searching, keep_turn(store, &ended));
    searched?;
    // A search that was broken off is made again.
    if !cancel.is_cancelled() {
        done(store, &receivers).await?;
    }
    store.write("DELETE FROM astray WHERE subscription = $1", &[TURN.into()]).await?;
    Ok(true)
}

/// However long the search takes, no other process begins the same.
async fn keep_turn(store: &Store, ended: &CancellationToken) {
    while !ended.is_cancelled() {
        if let Err(error) = turn(store, TURN, 0).await {
            tracing::debug!(%error, "the turn to search is renewed later");
        }
        clock::pause(RENEW, ended).await;
    }
}

async fn due(store: &Store, quiet: &BTreeSet<String>) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT subscription FROM astray", &[]).await?;
    let searched: BTreeSet<&str> = rows.iter().filter_map(|row| row.str(0).strip_prefix(DONE)).collect();
    Ok(quiet.iter().filter(|receiver| !searched.contains(receiver.as_str())).cloned().collect())
}

async fn done(store: &Store, receivers: &[String]) -> Result<(), Error> {
    let rows: Value = receivers.iter().map(|receiver| json!([format!("{DONE}{receiver}")])).collect();
    let sql = "INSERT INTO astray (subscription, at, sent, past, lost) SELECT value ->> 0, $2, 0, 0, 0 FROM {rows} WHERE true \
               ON CONFLICT (subscription) DO NOTHING";
    store.write(sql, &[(&rows).into(), clock::millis().into()]).await.map(drop)
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    /// One search a day was for all, and only when every queue was empty: a partner that was away put it off without end.
    #[tokio::test]
    async fn each_receiver_is_due_until_its_own_search_has_ended() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let quiet = BTreeSet::from(["bank".to_owned(), "lake".to_owned()]);
        // Neither the turn of the day nor what was found for a receiver says so.
        for name in ["*", "bank"] {
            assert!(turn(&store, name, AGAIN_MS).await.unwrap());
        }
        assert_eq!(due(&store, &quiet).await.unwrap(), ["bank", "lake"]);
        for _ in 0..2 {
            done(&store, &["lake".to_owned()]).await.unwrap();
        }
        assert_eq!(due(&store, &quiet).await.unwrap(), ["bank"]);
    }

    /// Whether a process that comes now searches. Its search ends as it is told.
    async fn searches(store: &Store, cancel: &CancellationToken, end: Result<(), Error>) -> bool {
        let (quiet, fails, mut has_searched) = (BTreeSet::from(["bank".to_owned()]), end.is_err(), false);
        let search = |_| {
            has_searched = true;
            ready(end)
        };
        assert_eq!(Box::pin(in_turn(store, &quiet, cancel, search)).await.is_err(), fails);
        has_searched
    }

    /// A search may read much of the ledger: no two run at once, and none soon after a failure.
    #[tokio::test]
    async fn one_process_searches_and_only_a_whole_search_counts() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (running, stopped) = (CancellationToken::new(), CancellationToken::new());
        stopped.cancel();
        let hour_passes = async || store.write("UPDATE astray SET at = at - $1", &[AGAIN_MS.into()]).await.unwrap();

        assert!(searches(&store, &running, Err(Error::Unreachable("away".to_owned()))).await);
        assert!(!searches(&store, &running, Ok(())).await, "a search that failed keeps the turn");

        hour_passes().await;
        let ended = CancellationToken::new();
        tokio::join!(keep_turn(&store, &ended), async {
            tokio::task::yield_now().await;
            ended.cancel();
        });
        assert!(!searches(&store, &running, Ok(())).await, "a long search renews it");

        hour_passes().await;
        assert!(searches(&store, &stopped, Ok(())).await, "the turn of a process that died runs out");
        assert!(searches(&store, &running, Ok(())).await, "a search that was broken off gives it back, and is made again");
        assert!(!searches(&store, &running, Ok(())).await, "a whole one is not");
    }
}
