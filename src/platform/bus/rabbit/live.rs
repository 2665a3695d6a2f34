//! One broker connection: connecting, its channels, and the timeout on every request.

use std::{
    sync::{Arc, PoisonError},
    time::Duration,
};

use futures_util::future::BoxFuture;
use lapin::{
    Connection, ConnectionProperties,
    options::ConfirmSelectOptions,
    tcp::AMQPUriTcpExt,
    uri::{AMQPScheme, AMQPUri},
};
use model::opaque::Opaque;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::{Mutex, MutexGuard, Notify, watch},
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{connect_settings::ConnectSettings, nodes::NodeChoice};
use crate::Error;

/// Minimum share of the connect timeout for each node of a cluster.
const MIN_NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// An AMQP channel. Dropping the last clone closes it.
pub(super) type Channel = Opaque<lapin::Channel>;

/// A connection that is believed to work.
pub(super) struct LiveConnection {
    pub(super) connection: Opaque<Connection>,
    /// Index of the connected node.
    pub(super) node: usize,
    /// True while the broker blocks publishers because memory or disk space is low.
    pub(super) blocked: watch::Receiver<bool>,
    /// Notified by a caller who suspects that the connection hangs.
    pub(super) suspect: Notify,
    /// Cancelled when the connection is being replaced, so that nobody waits for its replies.
    pub(super) lost: CancellationToken,
    /// Cancelled to give up the connection together with its consumers, although the node may still answer heartbeats.
    pub(super) abandoned: CancellationToken,
    pub(super) last_delivery: LastDelivery,
    choice: Arc<NodeChoice>,
    pub(super) call_limit: Duration,
    /// The pool of confirm channels, each used by one batch at a time. They are opened on first use and replaced when in
    /// doubt. There are as many as the default partition count, so a batch rarely waits.
    publishing: [Mutex<Option<Channel>>; 8],
}

impl LiveConnection {
    /// Opens a new AMQP channel. On a timeout or connection error, also reports the connection as hung to its supervisor, which
    /// then reconnects.
    pub(super) async fn channel(&self) -> Result<Channel, Error> {
        let opened = with_timeout(self.call_limit, self.connection.create_channel()).await;
        if let Err(Error::Unreachable(_)) = &opened {
            self.suspect.notify_one();
        }
        opened.map(Opaque::new)
    }

    /// Gives up this connection because its node has stalled, and asks the idle connections to that node to follow.
    pub(super) fn leave_node(&self) {
        self.choice.report_stalled(self.node);
        self.abandoned.cancel();
    }

    /// Returns whether a consumer on this connection received a message within the request timeout. The node then reaches a
    /// majority, and a late reply may just be queued behind the deliveries.
    pub(super) fn is_receiving(&self) -> bool {
        self.last_delivery.is_within(self.call_limit)
    }

    /// Returns whether the connection can be replaced without interrupting deliveries or a batch. A batch has its own timeout.
    pub(super) fn is_idle(&self) -> bool {
        !self.is_receiving() && self.publishing.iter().all(|slot| slot.try_lock().is_ok())
    }

    /// Returns whether the broker currently blocks publishers.
    pub(super) fn is_blocked(&self) -> bool {
        self.connection.status().blocked()
    }

    /// Closes the connection gracefully, with a timeout.
    pub(super) async fn close(&self) {
        let _ = timeout(self.call_limit, self.connection.close(200, "bye".into())).await;
    }

    /// Takes a channel in publisher-confirm mode from the pool for one batch, until the returned guard is dropped. If all are
    /// busy, waits for the one that `slot_hint` selects.
    pub(super) async fn publishing(&self, slot_hint: usize) -> Result<Publishing<'_>, Error> {
        let free = self.publishing.iter().find_map(|slot| slot.try_lock().ok());
        let mut slot = match free {
            Some(slot) => slot,
            None => self.publishing[slot_hint % self.publishing.len()].lock().await,
        };
        if !slot.as_ref().is_some_and(|channel| channel.status().connected()) {
            let channel = self.channel().await?;
            with_timeout(self.call_limit, channel.confirm_select(ConfirmSelectOptions::default())).await?;
            *slot = Some(channel);
        }
        Ok(Publishing(slot))
    }
}

/// The time at which any consumer of a connection last received a message. Clones share it.
#[derive(Clone, Default)]
pub(super) struct LastDelivery(Arc<std::sync::Mutex<Option<Instant>>>);

impl LastDelivery {
    pub(super) fn record(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    fn is_within(&self, limit: Duration) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|at| at.elapsed() < limit)
    }
}

/// A publishing channel in use.
pub(super) struct Publishing<'a>(MutexGuard<'a, Option<Channel>>);

impl Publishing<'_> {
    pub(super) fn channel(&self) -> Option<&Channel> {
        self.0.as_ref()
    }

    /// Discards this publishing channel, for example after its confirms timed out, so that the pool opens a new one. Dropping
    /// the last handle closes it.
    pub(super) fn forget(mut self) {
        *self.0 = None;
    }
}

/// Tries each broker node, starting at index `from`, until one accepts. Returns the connection and the sender of its
/// "publishing is blocked" flag. With `probe_first`, a cheap protocol probe precedes each non-TLS attempt. If all fail, a
/// rejection is reported in preference to a timeout.
pub(super) async fn connect(
    settings: &ConnectSettings,
    from: usize,
    probe_first: bool,
) -> Result<(LiveConnection, watch::Sender<bool>), Error> {
    let mut reason = Error::Unreachable("no node".to_owned());
    for offset in 0..settings.nodes.len() {
        match connect_to(settings, (from + offset) % settings.nodes.len(), probe_first).await {
            Ok(done) => return Ok(done),
            Err(error) if matches!(reason, Error::Refused(_)) => drop(error),
            Err(error) => reason = error,
        }
    }
    Err(reason)
}

/// Connects to the broker node with index `node`. Returns the connection and the sender of its "publishing is blocked" flag.
/// With `probe_first`, used after a failure, a cheap protocol probe comes first (without TLS only), because a suspended broker
/// would block a lapin thread indefinitely.
async fn connect_to(
    settings: &ConnectSettings,
    node: usize,
    probe_first: bool,
) -> Result<(LiveConnection, watch::Sender<bool>), Error> {
    let uri = &settings.nodes[node];
    // Split the timeout among the nodes, so that one that is silent or stalls while starting does not keep us from the next.
    let share = settings.connect_limit / u32::try_from(settings.nodes.len()).unwrap_or(u32::MAX);
    if probe_first && uri.scheme == AMQPScheme::AMQP {
        probe_protocol(uri, share).await.map_err(|error| Error::Unreachable(error.to_string()))?;
    }
    let limit = share.max(MIN_NODE_TIMEOUT).min(settings.connect_limit);
    let connection = Opaque::new(open_connection(settings, uri, limit).await?);
    let (changed, blocked) = watch::channel(false);
    let (suspect, lost, abandoned, last_delivery, publishing) = Default::default();
    let (choice, call_limit) = (Arc::clone(&settings.choice), settings.call_limit);
    let live =
        LiveConnection { connection, node, blocked, suspect, lost, abandoned, last_delivery, choice, call_limit, publishing };
    Ok((live, changed))
}

/// Checks that a broker node responds: opens a TCP connection, sends the AMQP protocol header and waits up to `limit` for the
/// first byte of the answer.
async fn probe_protocol(uri: &AMQPUri, limit: Duration) -> std::io::Result<()> {
    let greeting = async {
        let mut socket = tokio::net::TcpStream::connect((uri.authority.host.as_str(), uri.authority.port)).await?;
        socket.write_all(b"AMQP\x00\x00\x09\x01").await?;
        socket.read_u8().await
    };
    timeout(limit, greeting).await.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into())).map(drop)
}

/// Awaits one broker request, and fails with `Unreachable` if it takes longer than `limit`. Boxed for the same reason as
/// [`Opaque`].
pub(super) fn with_timeout<'a, T>(
    limit: Duration,
    request: impl Future<Output = lapin::Result<T>> + Send + 'a,
) -> BoxFuture<'a, Result<T, Error>> {
    Box::pin(async move {
        match timeout(limit, request).await {
            Ok(done) => done.map_err(|error| to_bus_error(&error)),
            Err(_) => Err(Error::Unreachable(format!("timed out after {} s", limit.as_secs()))),
        }
    })
}

/// Converts a lapin error to a bus error. Errors that a retry cannot fix become `Refused`: a missing queue, different
/// properties or a missing permission.
pub(super) fn to_bus_error(error: &lapin::Error) -> Error {
    use lapin::protocol::{AMQPErrorKind, AMQPHardError, AMQPSoftError};
    let lapin::ErrorKind::ProtocolError(protocol) = error.kind() else {
        return Error::Unreachable(error.to_string());
    };
    match protocol.kind() {
        AMQPErrorKind::Soft(AMQPSoftError::ACCESSREFUSED | AMQPSoftError::NOTFOUND | AMQPSoftError::PRECONDITIONFAILED)
        | AMQPErrorKind::Hard(AMQPHardError::NOTALLOWED | AMQPHardError::NOTIMPLEMENTED | AMQPHardError::INVALIDPATH) => {
            Error::Refused(protocol.get_message().to_string())
        }
        _ => Error::Unreachable(protocol.get_message().to_string()),
    }
}

/// Connects to one node and logs in. `limit` is the timeout of the socket, and the handshake gets half as much again.
pub(super) async fn open_connection(
    settings: &ConnectSettings,
    uri: &lapin::uri::AMQPUri,
    limit: Duration,
) -> Result<Connection, Error> {
    let properties = ConnectionProperties::default().with_connection_name(settings.name.as_str().into());
    let runtime = lapin::runtime::default_runtime().map_err(|error| to_bus_error(&error))?;
    let tls = settings.tls.clone();
    let connecting = Connection::connector(
        uri.clone(),
        runtime,
        async move |uri, runtime| {
            let stream = uri.connect_with_config_async(tls.as_ref(), &runtime);
            timeout(limit, stream).await.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into())).map_err(lapin::Error::from)
        },
        properties,
    );
    with_timeout(limit + limit / 2, connecting).await
}
