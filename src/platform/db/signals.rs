//! Wake-up signals: a transaction names the work that it created, and waiting loops hear of it as soon as it commits.
//!
//! Other processes hear through PostgreSQL's `NOTIFY`. It is sent after the commit, because inside a transaction it would
//! serialise all commits. A signal can therefore be lost, and subscribers must also poll ([`Store::wait_for_work`]).

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher, RandomState},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use futures_util::future::BoxFuture;
use sqlx::postgres::PgListener;
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{Arg, Backend, Error, Store, catalogue, poll_eagerly, with_timeout};

/// The `LISTEN` channel. Each payload is `<sender> <name>`.
const CHANNEL: &str = "civilhub";
/// A listener that hears nothing for this long reconnects, because its server may be gone or no longer the primary.
const RECONNECT_AFTER: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The signals of all handles to one database.
pub(crate) struct Signals {
    /// Identifies this process's notifications, which PostgreSQL also sends back to it.
    sender: String,
    /// Whether the connection limit leaves room for a listener.
    may_listen: bool,
    subscribers: Mutex<BTreeMap<String, watch::Sender<()>>>,
    /// The signals that other processes have not been sent yet.
    unsent: Mutex<BTreeSet<String>>,
    has_unsent: Notify,
}

impl Signals {
    pub(crate) fn new(may_listen: bool) -> Self {
        Self {
            sender: format!("{:016x}", RandomState::new().hash_one(std::process::id())),
            may_listen,
            subscribers: Mutex::default(),
            unsent: Mutex::default(),
            has_unsent: Notify::new(),
        }
    }

    /// Wakes this process's subscribers to `names`, and queues the signals for other processes.
    pub(crate) fn raise(&self, names: Vec<String>) {
        if names.is_empty() {
            return;
        }
        names.iter().for_each(|name| self.wake(name));
        self.unsent.lock().unwrap_or_else(PoisonError::into_inner).extend(names);
        self.has_unsent.notify_one();
    }

    fn wake(&self, name: &str) {
        if let Some(subscribers) = self.subscribers.lock().unwrap_or_else(PoisonError::into_inner).get(name) {
            subscribers.send_replace(());
        }
    }
}

impl Store {
    /// Returns a receiver that changes when a transaction with the [signal](crate::Tx::signal) `name` has committed.
    pub fn subscribe(&self, name: &str) -> watch::Receiver<()> {
        let mut subscribers = self.signals.subscribers.lock().unwrap_or_else(PoisonError::into_inner);
        subscribers.entry(name.to_owned()).or_default().subscribe()
    }

    /// Sends this process's signals to the other processes of a PostgreSQL database, until cancelled.
    pub fn send_signals(self, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let store = self.high_priority();
            while store.backend == Backend::Postgres && cancel.run_until_cancelled(store.send_next_signals()).await.is_some() {}
        })
    }

    async fn send_next_signals(&self) {
        self.signals.has_unsent.notified().await;
        let names = std::mem::take(&mut *self.signals.unsent.lock().unwrap_or_else(PoisonError::into_inner));
        let args = [Arg::rows(names.iter().map(|name| format!("{} {name}", self.signals.sender))), CHANNEL.into()];
        if let Err(error) = self.read(catalogue::NOTIFY, &args).await {
            tracing::debug!(%error, "cannot signal the other processes, which will find the work by polling");
        }
    }

    /// Passes the signals of other processes to this one's subscribers, until cancelled. It needs a connection of its own.
    pub fn receive_signals(self, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            while self.signals.may_listen && cancel.run_until_cancelled(Box::pin(self.listen_or_pause())).await.is_some() {}
        })
    }

    async fn listen_or_pause(&self) {
        if let Err(error) = self.listen().await {
            tracing::debug!(%error, "cannot listen to the other processes, will retry");
            sleep(RETRY_DELAY).await;
        }
    }

    /// Listens on a new connection until it is lost or stays silent.
    async fn listen(&self) -> Result<(), Error> {
        // The pool's options follow a failover.
        let options = self.pool.connect_options();
        let mut listener = with_timeout(poll_eagerly(PgListener::connect(options.database_url.as_str()))).await?;
        listener.eager_reconnect(false);
        with_timeout(Box::pin(listener.listen(CHANNEL))).await?;
        while let Ok(received) = timeout(RECONNECT_AFTER, Box::pin(listener.try_recv())).await {
            let notification = received?.ok_or_else(|| Error::Unreachable("the connection was lost".to_owned()))?;
            if let Some((_, name)) = notification.payload().split_once(' ').filter(|(sender, _)| *sender != self.signals.sender) {
                self.signals.wake(name);
            }
        }
        Ok(())
    }
}
