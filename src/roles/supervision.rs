//! The `supervision` role, which checks records against the supervision rules. Routers do this while no process has the role.

use std::sync::Arc;

use tokio::{runtime::Handle, sync::watch};

use super::{Role, RunningHub};
use errors::Faults;
use leases::Priority;
use supervision::{SHARDS, engine::RuleEngine};

impl RunningHub {
    /// Starts the rule engine, which evaluates the persons of the shards that this process leases.
    pub(super) fn start_supervision(&mut self) {
        let rules = match self.hub.policies.rules.clone() {
            Ok(rules) => rules,
            // Keep the other work running. Unevaluated facts wait in the database.
            Err(faults) => return tracing::error!(error = %Faults(faults), "supervision is disabled: the rules are invalid"),
        };
        let engine = RuleEngine::new(self.hub.store.clone(), self.hub.keys.clone(), rules);
        let (engine, priority) = match self.role {
            Role::Supervision => (Arc::new(engine), Priority::Normal),
            _ => (Arc::new(engine.yielding_to_routers()), Priority::Standby),
        };
        self.engine = Some(Arc::clone(&engine));
        // The engine needs no fencing, because it saves a result only if the facts behind it are unchanged.
        let (shards, owned) = watch::channel(Vec::new());
        for shard in 0..SHARDS {
            let shards = shards.clone();
            self.spawn_leased(&Handle::current(), &format!("supervision.{shard}"), priority, move |_, cancel| {
                let shards = shards.clone();
                async move {
                    shards.send_modify(|shards| shards.push(shard));
                    cancel.cancelled().await;
                    shards.send_modify(|shards| shards.retain(|other| *other != shard));
                }
            });
        }
        let bulk = self.bulk.handle.clone();
        self.spawn_loop_on(&bulk, move |_, cancel| Arc::clone(&engine).run(owned.clone(), cancel));
    }
}
