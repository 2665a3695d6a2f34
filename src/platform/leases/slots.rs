//! The leases that the tasks of one process want and hold. The tasks and the coordinator share this state.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use crate::assignment::{Candidacies, Priority};
use telemetry::record;

/// One period of ownership. Every task that works under it holds a reference.
pub(crate) struct Grant {
    pub epoch: i64,
    pub revoked: CancellationToken,
}

struct Slot {
    /// The number of tasks that want the lease.
    tasks: usize,
    priority: Priority,
    grant: Option<Arc<Grant>>,
    is_held_elsewhere: bool,
}

impl Slot {
    fn active_grant(&self) -> Option<&Arc<Grant>> {
        self.grant.as_ref().filter(|grant| !grant.revoked.is_cancelled())
    }

    /// Returns whether the lease is revoked, but its work has not ended yet.
    fn is_draining(&self) -> bool {
        self.grant.is_some() && self.active_grant().is_none()
    }
}

#[derive(Default)]
pub(crate) struct Slots {
    by_name: watch::Sender<BTreeMap<String, Slot>>,
    /// Tells the coordinator that a task wants a lease or has given one back.
    pub changed: Notify,
}

impl Slots {
    /// Forgets the grants whose work has ended, and returns the leases that this process could hold now.
    pub fn candidacies(&self) -> Candidacies {
        self.by_name.send_modify(|slots| {
            for (name, slot) in slots.iter_mut() {
                let is_over = slot.tasks == 0 || slot.is_draining();
                if slot.grant.take_if(|grant| is_over && Arc::strong_count(grant) == 1).is_some() {
                    record::lease_held(name, false);
                }
            }
            slots.retain(|_, slot| slot.tasks > 0 || slot.grant.is_some());
        });
        let slots = self.by_name.borrow();
        let wanted = slots.iter().filter(|(_, slot)| slot.tasks > 0 && !slot.is_draining());
        wanted.map(|(name, slot)| (name.clone(), slot.priority)).collect()
    }

    /// Returns whether work is running or draining under the lease.
    pub fn is_in_use(&self, name: &str) -> bool {
        self.by_name.borrow().get(name).is_some_and(|slot| slot.grant.is_some())
    }

    /// Starts the work under a lease that this process has acquired.
    pub fn grant(&self, name: &str, epoch: i64) {
        self.by_name.send_modify(|slots| {
            if let Some(slot) = slots.get_mut(name) {
                slot.grant = Some(Arc::new(Grant { epoch, revoked: CancellationToken::new() }));
                record::lease_held(name, true);
            }
        });
    }

    /// Stops the work under each lease whose name and epoch match `should_revoke`, and returns the number of such leases.
    pub fn revoke(&self, should_revoke: impl Fn(&str, i64) -> bool) -> usize {
        let mut count = 0;
        for (name, slot) in self.by_name.borrow().iter() {
            if let Some(grant) = slot.active_grant().filter(|grant| should_revoke(name, grant.epoch)) {
                grant.revoked.cancel();
                count += 1;
            }
        }
        count
    }

    pub fn set_held_elsewhere(&self, names: &BTreeSet<&str>) {
        self.by_name.send_modify(|slots| {
            for (name, slot) in slots.iter_mut() {
                slot.is_held_elsewhere = names.contains(name.as_str());
            }
        });
    }

    pub fn is_held_elsewhere(&self, name: &str) -> bool {
        self.by_name.borrow().get(name).is_some_and(|slot| slot.is_held_elsewhere)
    }

    pub fn all_have_owners(&self) -> bool {
        self.by_name.borrow().values().all(|slot| slot.tasks == 0 || slot.is_held_elsewhere || slot.active_grant().is_some())
    }

    /// Waits until no task wants a lease any more.
    pub async fn all_tasks_ended(&self) {
        let _ = self.by_name.subscribe().wait_for(|slots| slots.values().all(|slot| slot.tasks == 0)).await;
    }
}

/// One task's wish to hold a lease. Dropping it withdraws the wish.
pub(crate) struct Candidacy {
    slots: Arc<Slots>,
    name: String,
}

impl Candidacy {
    pub fn new(slots: &Arc<Slots>, name: &str, priority: Priority) -> Self {
        slots.by_name.send_modify(|slots| {
            slots.entry(name.to_owned()).or_insert(Slot { tasks: 0, priority, grant: None, is_held_elsewhere: false }).tasks += 1;
        });
        slots.changed.notify_one();
        Self { slots: Arc::clone(slots), name: name.to_owned() }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Waits until this process holds the lease.
    pub async fn granted(&self) -> Arc<Grant> {
        let mut slots = self.slots.by_name.subscribe();
        loop {
            let grant = slots.borrow_and_update().get(&self.name).and_then(Slot::active_grant).cloned();
            if let Some(grant) = grant {
                return grant;
            }
            // This cannot fail, because `self` keeps the sender alive.
            let _ = slots.changed().await;
        }
    }

    /// Reports that this task's work under a revoked grant has ended.
    pub fn give_back(&self, grant: Arc<Grant>) {
        drop(grant);
        self.slots.changed.notify_one();
    }
}

impl Drop for Candidacy {
    fn drop(&mut self) {
        self.slots.by_name.send_modify(|slots| {
            if let Some(slot) = slots.get_mut(&self.name) {
                slot.tasks -= 1;
            }
        });
        self.slots.changed.notify_one();
    }
}
