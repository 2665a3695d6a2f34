//! Runs background loops under leases, so that each runs in one process at a time.

use std::sync::Arc;

use futures_util::{FutureExt, future::BoxFuture};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::{Role, RunningHub};
use db::{Backend, process::Process};
use leases::{Lease, Leases, Priority};
use runtime::{Hub, restart};
use settings::BusKind;

/// Returns the leases of a process. Only RabbitMQ with PostgreSQL allows several processes, which then share the work.
pub(super) fn leases_for(hub: &Hub, role: Role) -> Leases {
    if hub.config.bus.kind == BusKind::Rabbitmq && hub.store.backend() == Backend::Postgres {
        Leases::shared(hub.store.clone(), Process { role: role.name().to_owned(), ..hub.process.clone() })
    } else {
        Leases::standalone(hub.store.clone())
    }
}

impl RunningHub {
    /// Spawns a background loop that runs in one process of its role, under the lease `job.<name>`.
    pub(super) fn spawn_job<F>(&mut self, name: &str, begin: impl Fn(Arc<Hub>, CancellationToken) -> F + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_leased(&Handle::current(), &format!("job.{name}"), Priority::Normal, begin);
    }

    /// Spawns a background loop that runs while this process holds `lease`, and restarts after a panic. The loop gets a hub
    /// whose transactions are fenced by that lease.
    pub(super) fn spawn_leased<F>(
        &mut self,
        runtime: &Handle,
        lease: &str,
        priority: Priority,
        begin: impl Fn(Arc<Hub>, CancellationToken) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut work = under_lease(&self.hub, move |hub, _, cancel| begin(hub, cancel));
        self.tasks
            .spawn_on(self.leases.hold(lease, priority, self.cancel.clone(), move |lease| work(Vec::new(), lease)), runtime);
    }

    /// Like [`Self::spawn_leased`], but runs one loop for this process's share of `leases`, and passes their indexes.
    pub(super) fn spawn_shared<F>(
        &mut self,
        runtime: &Handle,
        leases: &[String],
        begin: impl Fn(Arc<Hub>, &[usize], CancellationToken) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let holding = self.leases.hold_share(leases, Priority::Normal, self.cancel.clone(), under_lease(&self.hub, begin));
        self.tasks.spawn_on(holding, runtime);
    }
}

/// Adapts a background loop for [`Leases::hold_share`].
fn under_lease<B, F>(
    hub: &Arc<Hub>,
    begin: B,
) -> impl FnMut(Vec<usize>, Lease) -> BoxFuture<'static, ()> + Send + 'static + use<B, F>
where
    B: Fn(Arc<Hub>, &[usize], CancellationToken) -> F + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let (hub, begin) = (Arc::clone(hub), Arc::new(begin));
    move |held, lease| {
        let (hub, begin) = (Arc::new(hub.with_store(lease.store)), Arc::clone(&begin));
        restart::run(lease.cancel, move |cancel| begin(Arc::clone(&hub), &held, cancel)).boxed()
    }
}
