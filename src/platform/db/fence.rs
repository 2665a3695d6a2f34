//! Fencing: keeps a process that has lost its leases from writing, and from holding locks.

use std::{
    hash::{BuildHasher, RandomState},
    sync::{Arc, LazyLock},
};

use crate::{Error, Store, Tx, catalogue};

/// The lease under which a database handle writes.
#[derive(Debug, Clone)]
pub struct Fence {
    pub lease: String,
    pub owner: String,
    pub epoch: i64,
}

/// Fails unless all these leases of one owner are still held. Otherwise they cannot change hands until the transaction ends.
pub(crate) async fn check(fences: &[Fence], tx: &mut Tx) -> Result<(), Error> {
    let Some(first) = fences.first() else { return Ok(()) };
    let names: Vec<&str> = fences.iter().map(|fence| fence.lease.as_str()).collect();
    let held = tx.read(catalogue::LOCK_LEASES, &[names.join("\n").into(), first.owner.as_str().into()]).await?;
    match fences.iter().find(|fence| !held.iter().any(|row| row.str(0) == fence.lease && row.int(1) == fence.epoch)) {
        // This is not a `Conflict`, which callers may take to mean that their data is already stored.
        Some(lost) => {
            Err(Error::Unreachable(format!("it rejects this write, because the lease `{}` has a new owner", lost.lease)))
        }
        None => Ok(()),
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
        Self { fences: Arc::new([fence]), ..self.clone() }
    }

    /// Returns a handle whose transactions commit only while the leases of all `others` are held.
    pub fn fenced_like<'a>(&self, others: impl Iterator<Item = &'a Self>) -> Self {
        Self { fences: others.flat_map(|other| other.fences.iter().cloned()).collect(), ..self.clone() }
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
