//! Handles a configuration reload during a database or broker outage. Nothing works without the database, so the process
//! exits and is restarted. During a broker outage it keeps running, because settlements need no broker and a new process
//! could not start.

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{RunningHub, with_listen_addresses};
use crate::repository;
use db::{Backend, Store};
use errors::Fault;
use runtime::Hub;
use settings::BusKind;

impl RunningHub {
    /// Stops all background tasks but keeps the process alive, serving health probes and answering other requests with 503.
    /// Used when the SQLite file [was removed or replaced](is_database_file_gone). The process must not exit then, because it
    /// may hold the only copy of the latest changes.
    pub(super) async fn suspend_roles(&mut self) {
        tracing::error!(code = %db::UNREACHABLE, "the database no longer accepts writes: all roles are suspended until the hub is restarted");
        self.halt().await;
        (self.cancel, self.tasks) = (CancellationToken::new(), JoinSet::new());
        self.hub = with_listen_addresses(&self.hub, (self.listen, self.tls_listen));
        self.start_unavailable().await;
    }
}

/// Returns whether the SQLite file was removed or replaced. This state lasts until the next start.
pub(super) async fn is_database_file_gone(store: &Store) -> bool {
    store.backend() == Backend::Sqlite
        && matches!(repository::ping(store).await, Err(db::Error::Unreachable(why)) if why == db::FILE_GONE)
}

/// Returns whether a start failed because the database was unavailable, which does not mean that the new configuration is
/// invalid.
pub(super) fn is_database_outage(faults: &[Fault]) -> bool {
    faults.iter().any(|fault| fault.code == db::UNREACHABLE)
}

/// Declares the queues. An unavailable RabbitMQ is not an error, because the bus remembers the queues and declares them on
/// reconnect.
pub(super) async fn declare(hub: &Hub) -> Result<(), Vec<Fault>> {
    match hub.bus.declare(&hub.topology()).await {
        Err(error @ bus::Error::Unreachable(_)) if hub.config.bus.kind == BusKind::Rabbitmq => {
            tracing::warn!(%error, "the broker is unavailable, new queues will be declared when it is back");
            Ok(())
        }
        done => done.map_err(|error| vec![error.fault()]),
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, net::SocketAddr, sync::Arc};

    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::roles::{Role, tests::empty_config};
    use bus::{Bus, Confirm, Consumer, Depth, Message, Queue, Topology};

    async fn status(address: SocketAddr, path: &str) -> String {
        let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
        stream
            .write_all(format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").as_bytes())
            .await
            .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer.split(' ').nth(1).unwrap().to_owned()
    }

    fn copy(hub: &Hub) -> Hub {
        hub.with_definitions(hub.config.clone(), Arc::clone(&hub.registry), Arc::clone(&hub.agreements), Vec::new())
    }

    /// If the database recovered just for the fallback, the old agreements would stay in force. Here only the changed hub has no
    /// database.
    #[tokio::test(flavor = "multi_thread")]
    async fn reload_does_not_fall_back_during_a_database_outage() {
        let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let hub = Box::pin(Hub::open(empty_config(dir.path()), None)).await.unwrap();
        let running = Box::pin(RunningHub::start(&hub, Role::Api)).await.unwrap();
        let mut changed = copy(&hub);
        changed.store = Box::pin(Store::scratch(other.path())).await.unwrap();
        Box::pin(changed.store.close()).await;
        let changed = Arc::new(changed);
        let faults = Box::pin(running.reload(&changed)).await.err().unwrap();
        assert_eq!(faults[0].code, db::UNREACHABLE);
        hub.bus.close().await;
    }

    /// The process must stay alive, so that it can close the database.
    #[tokio::test(flavor = "multi_thread")]
    async fn reload_suspends_the_roles_if_the_wal_file_was_removed() {
        let dir = tempfile::tempdir().unwrap();
        let hub = Box::pin(Hub::open(empty_config(dir.path()), None)).await.unwrap();
        let running = Box::pin(RunningHub::start(&hub, Role::Api)).await.unwrap();
        let address = running.listen.unwrap();
        Box::pin(hub.store.write("CREATE TABLE one (n BIGINT)", &[])).await.unwrap();
        fs::remove_file(dir.path().join("hub.db-wal")).unwrap();
        assert!(Box::pin(hub.store.write("INSERT INTO one VALUES (1)", &[])).await.is_err());
        let running = Box::pin(running.reload(&hub)).await.unwrap();
        for (path, expected) in [("/livez", "200"), ("/readyz", "503"), ("/v1/status", "503")] {
            assert_eq!(status(address, path).await, expected, "{path}");
        }
        Box::pin(running.stop()).await;
    }

    struct UnavailableBus;

    fn unreachable() -> bus::Error {
        bus::Error::Unreachable("connection refused".to_owned())
    }

    #[async_trait::async_trait]
    impl Bus for UnavailableBus {
        async fn declare(&self, _: &Topology) -> Result<(), bus::Error> {
            Err(unreachable())
        }

        async fn publish(&self, batch: Vec<Message>) -> Vec<Confirm> {
            vec![Confirm::Nacked; batch.len()]
        }

        async fn consume(&self, _: &Queue, _: u16) -> Result<Box<dyn Consumer>, bus::Error> {
            Err(unreachable())
        }

        async fn depth(&self, _: &Queue) -> Result<Depth, bus::Error> {
            Err(unreachable())
        }

        async fn close(&self) {}
    }

    /// Settlements need no broker, so the process must keep running.
    #[tokio::test(flavor = "multi_thread")]
    async fn reload_succeeds_while_the_broker_is_unavailable() {
        let dir = tempfile::tempdir().unwrap();
        let hub = Box::pin(Hub::open(empty_config(dir.path()), None)).await.unwrap();
        let running = Box::pin(RunningHub::start(&hub, Role::Api)).await.unwrap();
        let mut changed = copy(&hub);
        changed.bus = Arc::new(UnavailableBus);
        changed.config.bus.kind = BusKind::Rabbitmq;
        let changed = Arc::new(changed);
        let running = Box::pin(running.reload(&changed)).await.unwrap();
        assert_eq!(running.hub.config.bus.kind, BusKind::Rabbitmq);
        Box::pin(running.stop()).await;
        hub.bus.close().await;
    }
}
