//! PostgreSQL failover: points the pools at the primary and follows promotions.
//!
//! Every server is probed once a second, and the primary with the newest timeline is chosen. Each promotion starts a new
//! timeline, so a former primary that comes back by mistake is recognised. The pools never return to an older timeline,
//! because it lacks later commits.

use std::{
    str::FromStr,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use sqlx::{
    AnyConnection, AnyPool, Connection, Row as _,
    any::{AnyConnectOptions, AnyPoolOptions},
};

use super::{
    error::{login_rejection, unusable},
    pool, setup,
};
use crate::catalogue;
use urls::multi_host::{certificate_rejection, for_client};

/// The probe interval. `PROBE_TIMEOUT` is the probe timeout.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for acquiring a connection. It is shorter than usual, because the server may be gone.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a primary at startup, when a promotion may be in progress.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(20);

/// The currently chosen primary.
struct CurrentPrimary {
    /// Its index in the server list.
    chosen: usize,
    /// The PostgreSQL timeline ID, as eight hexadecimal digits. Each promotion increases it.
    timeline: String,
    /// When the primary last changed. Older connections lead to another server.
    since: Instant,
}

type Shared = Arc<Mutex<CurrentPrimary>>;

/// Opens two connection pools of the sizes in `connections` that always connect to the current PostgreSQL primary among `urls`.
/// Waits up to 20 seconds for a primary, then follows failovers in the background.
pub(super) async fn pools(urls: &[String], connections: [u32; 2]) -> Result<[AnyPool; 2], sqlx::Error> {
    let server = |url: &String| AnyConnectOptions::from_str(&for_client(url));
    let servers: Vec<AnyConnectOptions> = urls.iter().map(server).collect::<Result<_, _>>()?;
    let mut probes: Vec<ServerProbe> = servers.iter().cloned().map(ServerProbe::new).collect();
    let (chosen, timeline) = wait_for_primary(&mut probes).await?;
    let current = Arc::new(Mutex::new(CurrentPrimary { chosen, timeline, since: Instant::now() }));
    let pools = connections.map(|connections| pool(connections, servers[chosen].clone(), &current));
    drop(pools[0].acquire().await?);
    tokio::spawn(follow(pools.clone(), servers, probes, current));
    Ok(pools)
}

/// Returns the index in `urls` of the PostgreSQL primary with the newest timeline, which a starting hub would choose. Returns
/// `None` if no primary responds or a URL is invalid.
pub(super) async fn find_primary(urls: &[String]) -> Option<usize> {
    sqlx::any::install_default_drivers();
    let probe = |url: &String| AnyConnectOptions::from_str(&for_client(url)).ok().map(ServerProbe::new);
    let mut probes: Vec<ServerProbe> = urls.iter().map(probe).collect::<Option<_>>()?;
    newest(&probe_all(&mut probes).await, 0).map(|(index, _)| index)
}

/// Creates a PostgreSQL pool of up to `connections` that connects on first use. It rejects connections to a standby or a former
/// primary, and drops those opened before the last failover recorded in `current`.
fn pool(connections: u32, server: AnyConnectOptions, current: &Shared) -> AnyPool {
    let (for_connect, for_acquire) = (Arc::clone(current), Arc::clone(current));
    pool::with_buffer_shrinking(AnyPoolOptions::new())
        .max_connections(connections)
        .acquire_timeout(ACQUIRE_TIMEOUT)
        .after_connect(move |connection, _| {
            let current = Arc::clone(&for_connect);
            Box::pin(async move { admit(connection, &current).await })
        })
        // Replaces the pool's own health check, which has no timeout.
        .test_before_acquire(false)
        .before_acquire(move |connection, meta| {
            let (switched_at, free) = (lock(&for_acquire).since, !connection.is_in_transaction());
            Box::pin(async move {
                if !free {
                    return Ok(false);
                }
                if meta.age > switched_at.elapsed() {
                    return Err(sqlx::Error::Protocol("the connection is to a former primary".to_owned()));
                }
                with_probe_timeout(connection.ping()).await.map(|()| true)
            })
        })
        .connect_lazy_with(server)
}

/// Probes the PostgreSQL servers until one is a primary, and returns its index and timeline ID. Fails after 20 seconds, or at
/// once if all servers reject the connection permanently.
async fn wait_for_primary(probes: &mut [ServerProbe]) -> Result<(usize, String), sqlx::Error> {
    let began = Instant::now();
    loop {
        if let Some(found) = newest(&probe_all(probes).await, 0) {
            return Ok(found);
        }
        if began.elapsed() > STARTUP_TIMEOUT || probes.iter().all(|probe| probe.rejection.as_ref().is_some_and(is_permanent)) {
            let rejection = probes.iter_mut().filter_map(|probe| probe.rejection.take()).min_by_key(|error| !is_permanent(error));
            return Err(rejection.unwrap_or_else(|| io_error("no server in `store.url` accepts writes")));
        }
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
}

/// Redirects the pools whenever another server becomes the primary. Ends when the pools close.
async fn follow(pools: [AnyPool; 2], servers: Vec<AnyConnectOptions>, mut probes: Vec<ServerProbe>, current: Shared) {
    let mut closed = std::pin::pin!(pools[0].close_event());
    loop {
        tokio::select! {
            () = &mut closed => return,
            () = tokio::time::sleep(PROBE_INTERVAL) => {}
        }
        let timelines = probe_all(&mut probes).await;
        let mut current = lock(&current);
        let Some((chosen, timeline)) = newest(&timelines, current.chosen).filter(|(_, timeline)| *timeline >= current.timeline)
        else {
            continue;
        };
        if chosen != current.chosen {
            tracing::warn!(place = chosen + 1, "another server in `store.url` is now the primary");
            for pool in &pools {
                pool.set_connect_options(servers[chosen].clone());
            }
            current.since = Instant::now();
        }
        (current.chosen, current.timeline) = (chosen, timeline);
    }
}

/// Fails unless the server of a new connection is a primary whose timeline is not older than the `current` primary's. Then
/// applies the hub's session settings to the connection.
async fn admit(connection: &mut AnyConnection, current: &Shared) -> Result<(), sqlx::Error> {
    let timeline = with_probe_timeout(timeline(connection)).await?;
    if timeline.is_empty() {
        return Err(io_error("the server is a standby"));
    }
    if timeline < lock(current).timeline {
        return Err(io_error("the server is a former primary"));
    }
    with_probe_timeout(setup::session(connection)).await
}

/// A probe of one server, with a persistent connection.
struct ServerProbe {
    options: AnyConnectOptions,
    connection: Option<AnyConnection>,
    /// The error with which the server rejected the last probe, if any.
    rejection: Option<sqlx::Error>,
}

impl ServerProbe {
    fn new(options: AnyConnectOptions) -> Self {
        Self { options, connection: None, rejection: None }
    }

    /// Queries this PostgreSQL server and returns its WAL timeline ID if it is a primary. Returns an empty string for a
    /// standby, and `None` if the probe fails. If the server rejected the connection, the error is kept in `self.rejection`.
    async fn probe(&mut self) -> Option<String> {
        let attempt = with_probe_timeout(async {
            // Take the connection out during the probe, so that one that timed out is not reused.
            let mut connection = match self.connection.take() {
                Some(connection) => connection,
                None => pool::poll_eagerly(AnyConnection::connect_with(&self.options)).await?,
            };
            let timeline = timeline(&mut connection).await?;
            self.connection = Some(connection);
            Ok(timeline)
        });
        let result: Result<String, sqlx::Error> = attempt.await;
        let timeline = result.as_ref().ok().cloned();
        self.rejection = result.err().filter(|error| is_permanent(error) || error.as_database_error().is_some());
        timeline
    }
}

/// Returns whether retrying a failed database connection would not help: the login or database name was rejected, the TLS
/// settings are unusable, or the server's certificate was rejected.
fn is_permanent(error: &sqlx::Error) -> bool {
    login_rejection(error).is_some() || unusable(error).is_some() || certificate_rejection(&error.to_string()).is_some()
}

/// Probes all PostgreSQL servers concurrently and returns each one's timeline ID, in order: empty for a standby, and `None` if
/// the probe failed.
async fn probe_all(probes: &mut [ServerProbe]) -> Vec<Option<String>> {
    futures_util::future::join_all(probes.iter_mut().map(ServerProbe::probe)).await
}

/// Returns the index and timeline ID of the primary with the newest timeline, preferring the server at index `chosen` on a tie.
/// Returns `None` if all servers are standbys or unreachable.
fn newest(timelines: &[Option<String>], chosen: usize) -> Option<(usize, String)> {
    let primaries = timelines.iter().enumerate().filter_map(|(index, timeline)| Some((index, timeline.as_ref()?)));
    let primaries = primaries.filter(|(_, timeline)| !timeline.is_empty());
    let best = primaries.max_by_key(|(index, timeline)| (*timeline, *index == chosen, std::cmp::Reverse(*index)));
    best.map(|(index, timeline)| (index, timeline.clone()))
}

async fn timeline(connection: &mut AnyConnection) -> Result<String, sqlx::Error> {
    sqlx::query(catalogue::PRIMARY_TIMELINE).fetch_one(connection).await?.try_get(0)
}

async fn with_probe_timeout<T>(work: impl Future<Output = Result<T, sqlx::Error>>) -> Result<T, sqlx::Error> {
    tokio::time::timeout(PROBE_TIMEOUT, work)
        .await
        .unwrap_or_else(|_| Err(std::io::Error::from(std::io::ErrorKind::TimedOut).into()))
}

fn io_error(message: &str) -> sqlx::Error {
    std::io::Error::other(message).into()
}

fn lock(current: &Shared) -> std::sync::MutexGuard<'_, CurrentPrimary> {
    current.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_timeline_wins() {
        let timelines = |texts: &[Option<&str>]| texts.iter().map(|text| text.map(str::to_owned)).collect::<Vec<_>>();
        let found = |texts: &[Option<&str>], chosen| newest(&timelines(texts), chosen).map(|(index, _)| index);
        assert_eq!(found(&[Some("00000001"), Some("")], 1), Some(0), "a standby is never chosen");
        assert_eq!(found(&[Some("00000001"), Some("00000002")], 0), Some(1), "a former primary that came back is not chosen");
        assert_eq!(found(&[Some("00000001"), Some("00000001")], 1), Some(1), "a tie keeps the current server");
        assert_eq!(found(&[Some("00000001"), Some("00000001")], 2), Some(0));
        assert_eq!(found(&[None, Some("")], 0), None);
    }
}
