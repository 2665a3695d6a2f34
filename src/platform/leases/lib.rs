//! Leases share work between the hub's processes, so that each partition, source system, partner and job has one owner.
//!
//! Every process is a member of the group. Once a second it renews its membership, lists the leases that it could hold, and
//! computes the same fair assignment as the others. It then takes the free leases of its share and hands over the excess.
//!
//! A member that has not renewed for 15 seconds is evicted. Its open transactions are terminated, which frees their locks, and
//! its leases pass to others with a new epoch. Each commit under a lease checks that epoch, so a frozen process cannot write
//! when it wakes up.

mod assignment;
mod coordinator;
mod machine;
mod repository;
mod slots;

use std::sync::Arc;

use futures_util::{
    FutureExt,
    future::{BoxFuture, select_all},
};
use tokio_util::sync::CancellationToken;

pub use assignment::Priority;
use coordinator::Coordinator;
use db::{Fence, Store, process::Process};
pub use repository::{Owner, owners};
use slots::{Candidacy, Grant, Slots};

/// The right to do one piece of work.
pub struct Lease {
    /// A database handle whose transactions commit only while the lease is held.
    pub store: Store,
    /// Fires when the work must stop. The lease is handed over once the work has returned.
    pub cancel: CancellationToken,
}

/// One process's access to the leases. Clones share their state.
#[derive(Clone)]
pub struct Leases {
    store: Store,
    /// `None` if no other process can exist.
    membership: Option<Arc<Membership>>,
}

struct Membership {
    process: Process,
    slots: Arc<Slots>,
}

impl Leases {
    /// Returns leases for a hub that has only one process. They are granted at once, and send no SQL.
    pub fn standalone(store: Store) -> Self {
        Self { store, membership: None }
    }

    /// Returns leases that `process` shares with the other processes of a PostgreSQL database. None is granted unless
    /// [`Self::coordinate`] is running.
    pub fn shared(store: Store, process: Process) -> Self {
        Self { store, membership: Some(Arc::new(Membership { process, slots: Arc::default() })) }
    }

    /// Renews, takes and hands over this process's leases. After `cancel` fires, it waits for all work under leases to end and
    /// then leaves the group, so that others take over at once.
    pub fn coordinate(&self, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        let Some(membership) = &self.membership else { return Box::pin(async {}) };
        let coordinator = Coordinator::new(self.store.high_priority(), membership.process.clone(), Arc::clone(&membership.slots));
        Box::pin(coordinator.run(cancel))
    }

    /// Runs `work` each time that this process is granted the lease `name`, until `cancel` fires or the work ends by itself.
    ///
    /// A name has the form `<kind>.<name>`, and the leases of each kind are spread evenly. Several tasks of a process may hold
    /// the same lease, and then always run in the same process.
    pub fn hold(
        &self,
        name: &str,
        priority: Priority,
        cancel: CancellationToken,
        mut work: impl FnMut(Lease) -> BoxFuture<'static, ()> + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        self.hold_share(&[name.to_owned()], priority, cancel, move |_, lease| work(lease))
    }

    /// Like [`Self::hold`], but runs `work` once for all of the leases `names` that this process holds, and passes their
    /// indexes. When this process gains or loses one of them, it stops the work and starts it again.
    pub fn hold_share(
        &self,
        names: &[String],
        priority: Priority,
        cancel: CancellationToken,
        mut work: impl FnMut(Vec<usize>, Lease) -> BoxFuture<'static, ()> + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        let store = self.store.clone();
        let Some(membership) = &self.membership else { return work((0..names.len()).collect(), Lease { store, cancel }) };
        let candidacies = names.iter().map(|name| Candidacy::new(&membership.slots, name, priority)).collect();
        Box::pin(run_while_granted(candidacies, store, membership.process.id.clone(), cancel, Box::new(work)))
    }

    /// Returns whether another process holds the lease `name`, and has proved since this one started that it is running.
    pub fn is_held_elsewhere(&self, name: &str) -> bool {
        self.membership.as_ref().is_some_and(|membership| membership.slots.is_held_elsewhere(name))
    }

    /// Returns whether every lease that this process could hold has a running owner.
    pub fn all_have_owners(&self) -> bool {
        self.membership.as_ref().is_none_or(|membership| membership.slots.all_have_owners())
    }
}

type Work = Box<dyn FnMut(Vec<usize>, Lease) -> BoxFuture<'static, ()> + Send>;

async fn run_while_granted(candidacies: Vec<Candidacy>, store: Store, owner: String, cancel: CancellationToken, mut work: Work) {
    let none = vec![None; candidacies.len()];
    while cancel.run_until_cancelled(any_change(&candidacies, &none)).await.is_some() {
        let grants: Vec<Option<Arc<Grant>>> = candidacies.iter().map(|candidacy| candidacy.granted().now_or_never()).collect();
        let (mut held, mut fenced) = (Vec::new(), Vec::new());
        for (index, (candidacy, grant)) in candidacies.iter().zip(&grants).enumerate() {
            let Some(grant) = grant else { continue };
            held.push(index);
            fenced.push(store.fenced(Fence { lease: candidacy.name().to_owned(), owner: owner.clone(), epoch: grant.epoch }));
        }
        if held.is_empty() {
            continue;
        }
        let stop = cancel.child_token();
        let mut running = work(held, Lease { store: store.fenced_like(fenced.iter()), cancel: stop.clone() });
        tokio::select! {
            () = &mut running => return,
            () = any_change(&candidacies, &grants) => stop.cancel(),
        }
        running.await;
        for (candidacy, grant) in candidacies.iter().zip(grants) {
            if let Some(grant) = grant {
                candidacy.give_back(grant);
            }
        }
    }
}

/// Completes when a lease is revoked that has a grant in `grants`, or when one is granted that has none.
async fn any_change(candidacies: &[Candidacy], grants: &[Option<Arc<Grant>>]) {
    let mut changes = Vec::new();
    for (candidacy, grant) in candidacies.iter().zip(grants) {
        changes.push(match grant {
            Some(grant) => grant.revoked.cancelled().boxed(),
            None => candidacy.granted().map(drop).boxed(),
        });
    }
    select_all(changes).await;
}
