//! Fencing: keeps a process that has lost its leases from writing, and from holding locks.

use std::{
    hash::{BuildHasher, RandomState},
    sync::{Arc, LazyLock},
};

use crate::{Error, Store, Tx, catalogue};

/// The lease under which a database handle writes.
#[derive(Debug)]
pub struct Fence {
    pub lease: String,
    pub owner: String,
    pub epoch: i64,
}

impl Fence {
    /// Fails unless the lease is still held. Otherwise it cannot change hands until the transaction ends.
    pub(crate) async fn check(&self, tx: &mut Tx) -> Result<(), Error> {
        let args = [self.lease.as_str().into(), self.owner.as_str().into(), self.epoch.into()];
        if tx.read(catalogue::LOCK_LEASE, &args).await?.is_empty() {
            // This is not a `Conflict`, which callers may take to mean that their data is already stored.
            return Err(Error::Unreachable(format!("it rejects this write, because the lease `{}` has a new owner", self.lease)));
        }
        Ok(())
    }
}

/// Returns the random tag at the end of the `application_name` of all PostgreSQL sessions of this process.
pub fn session_tag() -> &'static str {
    static TAG: LazyLock<String> = LazyLock::new(|| format!("#{:016x}", RandomState::new().hash_one(std::process::id())));
    &TAG
}

impl Store {
    /// Returns a PostgreSQL handle whose transactions commit only while the lease in `fence` is held.
    pub fn fenced(&self, fence: Fence) -> Self {
        Self { fence: Some(Arc::new(fence)), ..self.clone() }
    }

    /// Terminates the PostgreSQL sessions of another process that have been in a transaction for over five seconds. `tag` is
    /// that process's [`session_tag`].
    ///
    /// # Errors
    /// The database failed, or the user may not terminate its own sessions.
    pub async fn terminate_stalled_transactions(&self, tag: &str) -> Result<(), Error> {
        self.read(catalogue::TERMINATE_STALLED, &[tag.into(), session_tag().into()]).await.map(drop)
    }
}
