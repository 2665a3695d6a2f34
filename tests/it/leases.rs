//! Leases on a real PostgreSQL server: handover, and the fencing of a former owner.

use std::time::Duration;

use db::{Store, process::Process};
use leases::{Lease, Leases, Priority};
use tokio::{sync::mpsc, task::JoinHandle, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::support::{eventually, postgres::Postgres};

const TIMEOUT: Duration = Duration::from_secs(120);

/// A member that wants the lease `job.test`. Its work ends only when the test allows it.
struct Member {
    leases: Leases,
    granted: mpsc::UnboundedReceiver<Lease>,
    cancel: CancellationToken,
    may_end: CancellationToken,
    coordinator: JoinHandle<()>,
}

impl Member {
    fn join(store: &Store, id: &str, priority: Priority) -> Self {
        let process = Process { id: id.to_owned(), pid: std::process::id().into(), ..Process::default() };
        let (leases, cancel, may_end) =
            (Leases::shared(store.clone(), process), CancellationToken::new(), CancellationToken::new());
        let ((sender, granted), allowed) = (mpsc::unbounded_channel(), may_end.clone());
        tokio::spawn(leases.hold("job.test", priority, cancel.clone(), move |lease| {
            let (stop, allowed) = (lease.cancel.clone(), allowed.clone());
            assert!(sender.send(lease).is_ok());
            Box::pin(async move {
                stop.cancelled().await;
                allowed.cancelled().await;
            })
        }));
        Self { coordinator: tokio::spawn(leases.coordinate(cancel.clone())), leases, granted, cancel, may_end }
    }

    async fn lease(&mut self) -> Lease {
        timeout(TIMEOUT, self.granted.recv()).await.unwrap().unwrap()
    }
}

async fn database() -> Store {
    let store = Store::open(&Postgres::database().await).await.unwrap();
    store.migrate().await.unwrap();
    store.write("CREATE TABLE note (text TEXT)", &[]).await.unwrap();
    store
}

async fn write(lease: &Lease, text: &str) -> Result<u64, db::Error> {
    lease.store.write("INSERT INTO note VALUES ($1)", &[text.into()]).await
}

async fn notes(store: &Store) -> Vec<String> {
    store.read("SELECT text FROM note ORDER BY text", &[]).await.unwrap().iter().map(|row| row.text(0)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_is_handed_over_only_after_its_work_has_ended() {
    let store = database().await;
    let mut standby = Member::join(&store, "standby", Priority::Standby);
    let first = standby.lease().await;
    let mut preferred = Member::join(&store, "preferred", Priority::Normal);
    timeout(TIMEOUT, first.cancel.cancelled()).await.unwrap();
    eventually(TIMEOUT, "the owner is seen running", async || preferred.leases.is_held_elsewhere("job.test")).await;
    assert!(preferred.granted.is_empty());
    write(&first, "1 while draining").await.unwrap();

    standby.may_end.cancel();
    let second = preferred.lease().await;
    write(&second, "2 by the new owner").await.unwrap();
    assert!(write(&first, "3 too late").await.unwrap_err().is_infrastructure_error(), "no record is blamed for it");

    preferred.may_end.cancel();
    preferred.cancel.cancel();
    let third = standby.lease().await;
    write(&third, "4 after its return").await.unwrap();
    assert!(write(&first, "5 under an old epoch").await.is_err());
    assert_eq!(notes(&store).await, ["1 while draining", "2 by the new owner", "4 after its return"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_stops_renewing_cannot_commit_its_open_transaction() {
    let store = database().await;
    let mut frozen = Member::join(&store, "frozen", Priority::Normal);
    let lost = frozen.lease().await;
    let mut tx = lost.store.begin().await.unwrap();
    tx.execute("INSERT INTO note VALUES ('by the frozen member')", &[]).await.unwrap();
    frozen.coordinator.abort();

    let mut successor = Member::join(&store, "successor", Priority::Normal);
    write(&successor.lease().await, "by the successor").await.unwrap();
    assert!(tx.commit().await.is_err());
    assert_eq!(notes(&store).await, ["by the successor"]);
}
