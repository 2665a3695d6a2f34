//! Deliveries from before they were counted by receiver: no number says that one is missing. So those of each receiver are looked for
//! once, when its own queue is empty, whatever waits for others and however late its file comes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::{TURN_MS, search::search, turn};
use crate::Hub;
use base::clock;
use store::{Error, Store};

/// Before the name of a receiver in `astray`: its search has come to an end.
const DONE: &str = "*";

/// Looks for the `quiet` receivers that have not had their search, and says whether there are any. With no `open` record it is not needed.
pub(super) async fn look(hub: &Hub, quiet: &BTreeSet<String>, open: i64, cancel: &CancellationToken) -> Result<bool, Error> {
    let receivers = due(&hub.store, quiet).await?;
    if receivers.is_empty() {
        return Ok(false);
    }
    if open > 0 {
        if !turn(&hub.store, "+", TURN_MS).await? {
            return Ok(true);
        }
        let all = receivers.iter().map(|receiver| (receiver.clone(), i64::MAX)).collect();
        search(hub, all, &BTreeMap::new(), cancel).await?;
    }
    // A search that was broken off is made again.
    if !cancel.is_cancelled() {
        done(&hub.store, &receivers).await?;
    }
    Ok(true)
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
    use super::*;

    /// One search a day was for all, and only when every queue was empty: a partner that was away put it off without end.
    #[tokio::test]
    async fn each_receiver_is_due_until_its_own_search_has_ended() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let quiet = BTreeSet::from(["bank".to_owned(), "lake".to_owned()]);
        // Neither the turn of the day nor what was found for a receiver says so.
        for name in ["*", "bank"] {
            assert!(turn(&store, name, TURN_MS).await.unwrap());
        }
        assert_eq!(due(&store, &quiet).await.unwrap(), ["bank", "lake"]);
        for _ in 0..2 {
            done(&store, &["lake".to_owned()]).await.unwrap();
        }
        assert_eq!(due(&store, &quiet).await.unwrap(), ["bank"]);
    }
}
