//! Stores the nonces of signed requests with group commit. A nonce must be on disk before its request is handled, so the
//! requests that arrive during one commit share the next one.

use std::{collections::BTreeSet, sync::Arc};

use tokio::sync::{Mutex, mpsc, oneshot};

use super::super::problem::{Problem, REPLAY, UNAVAILABLE};
use crate::repository;
use db::Store;

/// The most requests in one commit.
const MAX_GROUP: usize = 256;

/// The nonces of one request, each with the holder of the signing key.
struct Claim {
    nonces: BTreeSet<(String, String)>,
    expires_at: i64,
    reply: oneshot::Sender<Result<(), Problem>>,
}

/// The queue of nonces that wait for a commit.
#[derive(Clone)]
pub(in crate::v1) struct Nonces {
    store: Store,
    sender: mpsc::UnboundedSender<Claim>,
    /// Locked for the duration of a commit.
    receiver: Arc<Mutex<mpsc::UnboundedReceiver<Claim>>>,
}

impl Nonces {
    pub(in crate::v1) fn new(store: Store) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self { store, sender, receiver: Arc::new(Mutex::new(receiver)) }
    }

    /// Stores the nonces of one request until at least `expires_at`. Fails if the partner has used any of them before.
    pub(super) async fn consume<'a>(
        &self,
        partner: &str,
        nonces: impl IntoIterator<Item = &'a str>,
        expires_at: i64,
    ) -> Result<(), Problem> {
        let nonces = nonces.into_iter().map(|nonce| (partner.to_owned(), nonce.to_owned())).collect();
        let (reply, result) = oneshot::channel();
        self.sender.send(Claim { nonces, expires_at, reply }).map_err(|_| Problem::from(UNAVAILABLE))?;
        // The commit has its own task, so that a client that disconnects does not cancel it for the other requests.
        tokio::spawn(self.clone().commit_group());
        result.await.unwrap_or_else(|_| Err(UNAVAILABLE.into()))
    }

    /// Commits the waiting claims and answers them. If two claims have the same new nonce, the earlier one gets it.
    async fn commit_group(self) {
        let mut receiver = self.receiver.lock().await;
        let claims: Vec<Claim> = std::iter::from_fn(|| receiver.try_recv().ok()).take(MAX_GROUP).collect();
        let Some(expires_at) = claims.iter().map(|claim| claim.expires_at).max() else { return };
        let nonces = claims.iter().flat_map(|claim| &claim.nonces).collect();
        let mut inserted = repository::insert_nonces(&self.store, &nonces, expires_at).await.map_err(Problem::from);
        for claim in claims {
            let result = inserted.as_mut().map_err(|problem| problem.clone()).and_then(|unclaimed| {
                let new = claim.nonces.iter().filter(|nonce| unclaimed.remove(*nonce)).count();
                if new == claim.nonces.len() { Ok(()) } else { Err(REPLAY.into()) }
            });
            // The client may have disconnected.
            let _ = claim.reply.send(result);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn accepts_each_nonce_once_within_and_across_commits() {
        let dir = tempfile::tempdir().unwrap();
        let nonces = Nonces::new(Store::scratch(dir.path()).await.unwrap());
        let requests: [(&str, &[&str]); 5] =
            [("bank", &["a"]), ("bank", &["a"]), ("office", &["a"]), ("bank", &["a", "b"]), ("bank", &["b"])];
        for expected in [[true, false, true, false, false], [false; 5]] {
            let results = join_all(requests.map(|(partner, sent)| nonces.consume(partner, sent.iter().copied(), 1))).await;
            assert_eq!(results.iter().map(Result::is_ok).collect::<Vec<_>>(), expected);
            assert!(results.into_iter().filter_map(Result::err).all(|problem| problem.kind.code == REPLAY.code));
        }
    }

    #[tokio::test]
    async fn answers_more_requests_than_one_commit_holds() {
        let dir = tempfile::tempdir().unwrap();
        let nonces = Nonces::new(Store::scratch(dir.path()).await.unwrap());
        let sent: Vec<String> = (0..2 * MAX_GROUP + 1).map(|number| number.to_string()).collect();
        let results = join_all(sent.iter().map(|nonce| nonces.consume("bank", [nonce.as_str()], 1))).await;
        assert!(results.iter().all(Result::is_ok));
    }
}
