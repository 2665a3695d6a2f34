//! A supervised broker connection that reconnects with exponential backoff for as long as the bus is open.
//!
//! lapin's own recovery is disabled, because it retries inside calls that we cannot put a timeout on. Here a lost connection
//! fails for all its users. They get a new one from [`Link::live`] and start over.

use std::{pin::pin, sync::Arc, time::Duration};

use futures_util::StreamExt;
use lapin::Event;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    connect_settings::ConnectSettings,
    live::{LiveConnection, connect},
    nodes::NodeChoice,
    topology::Names,
};
use crate::{Error, Topology};

/// Initial reconnect delay. It doubles up to [`LONGEST_PAUSE`], with up to 50% jitter added.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// How often the status of an idle connection is checked.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// Number of status checks for which a replaced connection is kept. That is enough for missing heartbeats to end it.
const RETIRED_CHECKS: u32 = 30;
/// Minimum number of connections on which the queues are tried. A single host in the URL may be a load balancer.
const MIN_DECLARE_ATTEMPTS: usize = 3;

/// A handle to a supervised connection, which provides the current [`LiveConnection`].
#[derive(Clone)]
pub(super) struct Link {
    state: watch::Receiver<State>,
}

/// The connection, or why there is none.
#[derive(Clone)]
enum State {
    /// The first attempt to connect is still running.
    Starting,
    Live(Arc<LiveConnection>),
    Down(String),
    /// The broker rejected the connection. It is still retried, because permissions can be granted later.
    Refused(String),
}

impl Link {
    /// Returns a handle to a broker connection, and the supervisor future that keeps it connected until `stop` fires. The
    /// exchanges and queues in `restore` are declared on every new connection.
    pub(super) fn start(
        settings: ConnectSettings,
        restore: Option<SavedTopology>,
        stop: CancellationToken,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (publish, state) = watch::channel(State::Starting);
        (Self { state }, supervise(settings, restore, stop, publish))
    }

    /// Starts an optional broker connection for large batches. It connects only when the caller signals demand by cancelling
    /// the token `needed`.
    ///
    /// It stops permanently when it or one of the `others` hits the broker's connection limit, because it may have taken the
    /// slot that one of them needs to reconnect.
    pub(super) fn start_spare(
        settings: ConnectSettings,
        needed: CancellationToken,
        others: [&Self; 2],
        stop: &CancellationToken,
        tasks: &TaskTracker,
    ) -> Self {
        let stop = stop.child_token();
        let (link, supervisor) = Self::start(settings, None, stop.clone());
        let supervisor = Box::pin(supervisor);
        let [one, other, spare] = [others[0], others[1], &link].map(|link| link.clone().wait_for_connection_limit());
        tasks.spawn(async move {
            stop.run_until_cancelled(needed.cancelled()).await;
            let stop_at_limit = async {
                tokio::select! {
                    () = one => {}
                    () = other => {}
                    () = spare => {}
                    () = stop.cancelled() => {}
                }
                if !stop.is_cancelled() {
                    tracing::warn!("the broker's connection limit is reached, so large batches share the publishing connection");
                    stop.cancel();
                }
            };
            tokio::join!(stop_at_limit, supervisor);
        });
        link
    }

    /// Waits until the broker's connection limit is hit or the bus is closed.
    async fn wait_for_connection_limit(mut self) {
        let is_met = |state: &State| matches!(state, State::Refused(text) | State::Down(text) if crate::is_limit(text));
        drop(self.state.wait_for(is_met).await);
    }

    /// Returns the connection if it is currently up.
    pub(super) fn try_live(&self) -> Option<Arc<LiveConnection>> {
        match &*self.state.borrow() {
            State::Live(live) => Some(Arc::clone(live)),
            State::Starting | State::Down(_) | State::Refused(_) => None,
        }
    }

    /// Like [`Self::live`], but also waits beyond `deadline` until every node has been tried once.
    pub(super) async fn first_live(&self, deadline: Instant) -> Result<Arc<LiveConnection>, Error> {
        drop(self.state.clone().wait_for(|state| !matches!(state, State::Starting)).await);
        self.live(deadline).await
    }

    /// Returns the broker connection, waiting until `deadline` if it is down. After that, fails with the reason why it is down
    /// or was rejected.
    pub(super) async fn live(&self, deadline: Instant) -> Result<Arc<LiveConnection>, Error> {
        let mut state = self.state.clone();
        let wait = state.wait_for(|state| matches!(state, State::Live(_)));
        let found = tokio::time::timeout_at(deadline, wait).await.ok().and_then(Result::ok).map(|state| state.clone());
        match found.unwrap_or_else(|| self.state.borrow().clone()) {
            State::Live(live) => Ok(live),
            State::Starting => Err(Error::Unreachable("not connected yet".to_owned())),
            State::Down(reason) => Err(Error::Unreachable(reason)),
            State::Refused(reason) => Err(Error::Refused(reason)),
        }
    }
}

/// The topology to declare again on every new connection.
#[derive(Clone)]
pub(super) struct SavedTopology {
    pub(super) names: Names,
    pub(super) topology: Arc<std::sync::Mutex<Topology>>,
}

impl SavedTopology {
    pub(super) async fn declare(&self, live: &LiveConnection) -> Result<(), Error> {
        let topology = self.topology.lock().unwrap_or_else(std::sync::PoisonError::into_inner).clone();
        let channel = live.channel().await?;
        self.names.declare(&channel, &topology, live.call_limit).await
    }
}

async fn supervise(
    settings: ConnectSettings,
    restore: Option<SavedTopology>,
    stop: CancellationToken,
    state: watch::Sender<State>,
) {
    let mut pause = FIRST_PAUSE;
    // With several nodes, a protocol probe quickly shows which are up.
    let mut failed = settings.nodes.len() > 1;
    while !stop.is_cancelled() {
        match connect_and_declare(&settings, failed, restore.as_ref()).await {
            Ok((live, blocked)) => {
                let live = Arc::new(live);
                (pause, failed) = (FIRST_PAUSE, true);
                tracing::info!(connection = settings.name, place = live.node + 1, "connected to the broker");
                state.send_replace(State::Live(Arc::clone(&live)));
                let reason = monitor_connection(&live, &settings.choice, &blocked, &stop).await;
                settings.choice.try_last(live.node);
                state.send_replace(State::Down(reason.clone()));
                if !stop.is_cancelled() {
                    tracing::warn!(connection = settings.name, reason, "reconnecting to the broker");
                    live.lost.cancel();
                }
                retire(live, &stop, settings.call_limit).await;
            }
            Err(error) => {
                failed = true;
                tracing::warn!(connection = settings.name, %error, "the broker is not reachable");
                state.send_replace(match error {
                    Error::Refused(reason) => State::Refused(reason),
                    Error::Unconfirmed => State::Down(Error::Unconfirmed.to_string()),
                    Error::Unreachable(reason)
                    | Error::Storage(reason)
                    | Error::Damaged(reason)
                    | Error::Gone(reason)
                    | Error::Blocked(reason)
                    | Error::Queue(reason) => State::Down(reason),
                });
            }
        }
        let jitter = pause.mul_f64(rand::random::<f64>() / 2.0);
        let _ = timeout(pause + jitter, stop.cancelled()).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

/// Connects to the broker and declares the exchanges and queues in `restore`. Also returns the sender of the connection's
/// "publishing is blocked" flag.
///
/// If the declaration times out or closes the connection, the next node is tried. A rejected declaration is only logged,
/// because every node would reject it and the existing queues can still be used.
async fn connect_and_declare(
    settings: &ConnectSettings,
    probe_first: bool,
    restore: Option<&SavedTopology>,
) -> Result<(LiveConnection, watch::Sender<bool>), Error> {
    let mut attempts_left = settings.nodes.len().max(MIN_DECLARE_ATTEMPTS);
    loop {
        let (live, blocked) = connect(settings, settings.choice.first(), probe_first).await?;
        let Some(restore) = restore else { return Ok((live, blocked)) };
        let Err(error) = restore.declare(&live).await else { return Ok((live, blocked)) };
        tracing::warn!(place = live.node + 1, %error, "the queues could not be declared on this node");
        if matches!(error, Error::Refused(_)) && live.connection.status().connected() {
            return Ok((live, blocked));
        }
        live.leave_node();
        attempts_left -= 1;
        if attempts_left == 0 {
            return Err(error);
        }
    }
}

/// Watches a broker connection until it is lost, hung or abandoned, or `stop` fires, and returns that reason as text. Meanwhile
/// keeps `blocked` set to whether the broker blocks publishers.
async fn monitor_connection(
    live: &LiveConnection,
    choice: &NodeChoice,
    blocked: &watch::Sender<bool>,
    stop: &CancellationToken,
) -> String {
    let mut stalled_nodes = choice.stalled_nodes();
    let mut events = pin!(live.connection.events_listener());
    loop {
        let status = live.connection.status();
        blocked.send_if_modified(|is_blocked| std::mem::replace(is_blocked, status.blocked()) != status.blocked());
        if !status.connected() {
            return "the connection was lost".to_owned();
        }
        tokio::select! {
            event = events.next() => match event {
                Some(Event::ConnectionBlocked(reason)) => tracing::warn!(reason, "the broker has blocked publishing"),
                Some(Event::ConnectionUnblocked) => tracing::info!("the broker has unblocked publishing"),
                Some(_) => {}
                None => sleep(STATUS_INTERVAL).await,
            },
            () = sleep(STATUS_INTERVAL) => {}
            () = live.suspect.notified() => return "the broker does not respond".to_owned(),
            Ok(node) = stalled_nodes.recv() => {
                if node == live.node && live.is_idle() {
                    live.abandoned.cancel();
                }
            }
            () = live.abandoned.cancelled() => return "the node has stopped confirming messages or declaring queues".to_owned(),
            () = stop.cancelled() => return "the bus is closed".to_owned(),
        }
    }
}

/// Disposes of a broker connection. If `stop` has fired, closes it gracefully, waiting up to `limit`.
///
/// Otherwise its consumers continue for as long as they receive messages, and are then closed. The connection itself is kept a
/// little longer. Closing it would stop the heartbeat check, which is what frees the socket of a hung connection.
async fn retire(live: Arc<LiveConnection>, stop: &CancellationToken, limit: Duration) {
    if stop.is_cancelled() {
        let _ = timeout(limit, live.connection.close(200, "bye".into())).await;
    } else if live.connection.status().connected() {
        tokio::spawn(async move {
            while live.is_receiving() && !live.abandoned.is_cancelled() {
                sleep(STATUS_INTERVAL).await;
            }
            live.abandoned.cancel();
            for _ in 0..RETIRED_CHECKS {
                sleep(STATUS_INTERVAL).await;
                if !live.connection.status().connected() {
                    return;
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn spare_connection_stops_at_the_connection_limit() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let (url, short) = (format!("amqp://{}/hub", silent.local_addr().unwrap()), Duration::from_millis(100));
        let settings = ConnectSettings::new(&url, String::new(), short, short).unwrap();
        let (_lost, down) = watch::channel(State::Down("the connection was lost".to_owned()));
        let (_full, refused) = watch::channel(State::Refused("connection limit (2) is reached".to_owned()));
        let (needed, stop, tasks) = (CancellationToken::new(), CancellationToken::new(), TaskTracker::new());
        let spare = Link::start_spare(settings, needed.clone(), [&Link { state: down }, &Link { state: refused }], &stop, &tasks);
        needed.cancel();
        tasks.close();
        timeout(Duration::from_secs(30), tasks.wait()).await.expect("the spare link stops reconnecting");
        assert!(spare.try_live().is_none() && !stop.is_cancelled(), "the other links keep running");
    }
}
