//! The HTTP accept loop, with idle timeouts. `axum::serve` keeps connections open forever, so those silently dropped by a
//! peer or a firewall would use up the process's file descriptors.

use std::{
    net::SocketAddr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{Router, extract::ConnectInfo, http::Request, serve::Listener};
use hyper::{
    body::Incoming,
    service::{Service, service_fn},
};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto::Builder,
    service::TowerToHyperService,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// How long a connection may stay idle without request headers. Proxies and clients close theirs sooner, so they never reuse
/// one that is closing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// A request extension: the address of the listener that accepted the request.
#[derive(Debug, Clone, Copy)]
pub struct ListenAddress(pub SocketAddr);

/// Serves `app` until cancelled, then finishes the requests in progress. Handlers get the peer address as [`ConnectInfo`] of
/// the listener's address type.
pub async fn serve<L: Listener<Addr: Clone + Sync>>(mut listener: L, app: Router, cancel: CancellationToken) {
    // Build the routes once, not per request.
    let app: Router = app.with_state(());
    // Connections outlive this task. A configuration reload does not wait for a slow upload, and must not cut it off.
    let open = TaskTracker::new();
    while let Some((io, peer)) = cancel.run_until_cancelled(listener.accept()).await {
        open.spawn(connection(io, peer, app.clone(), IDLE_TIMEOUT, cancel.clone()));
    }
    drop(listener);
    open.close();
    open.wait().await;
}

async fn connection(
    io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    peer: impl Clone + Send + Sync + 'static,
    app: Router,
    idle_timeout: Duration,
    cancel: CancellationToken,
) {
    let (app, has_request) = (TowerToHyperService::new(app), Arc::new(AtomicBool::new(false)));
    let request_flag = Arc::clone(&has_request);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request_flag.store(true, Ordering::Relaxed);
        request.extensions_mut().insert(ConnectInfo(peer.clone()));
        app.call(request)
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(idle_timeout);
    builder.http2().timer(TokioTimer::new()).keep_alive_interval(idle_timeout);
    // Neither timeout applies until the first bytes reveal the HTTP version, so enforce one here.
    let initial_timeout = async {
        tokio::time::sleep(idle_timeout).await;
        if has_request.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
    };
    let mut served = pin!(builder.serve_connection(TokioIo::new(io), service));
    tokio::select! {
        biased;
        _ = served.as_mut() => {}
        () = initial_timeout => {}
        () = cancel.cancelled() => {
            served.as_mut().graceful_shutdown();
            let _ = served.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    const FULL_REQUEST: &str = "GET / HTTP/1.1\r\nhost: hub\r\n\r\n";

    const SHORT: Duration = Duration::from_millis(50);

    /// Sends `request` and returns everything received until the hub closes the connection. The handler takes three times
    /// `SHORT`. With `stops`, the hub shuts down during the request.
    async fn response_to(request: &str, idle_timeout: Duration, stops: bool) -> String {
        let ((mut client, hub), cancel) = (duplex(4096), CancellationToken::new());
        let stop = if stops { cancel.clone() } else { CancellationToken::new() };
        let slow = move |ConnectInfo(peer): ConnectInfo<&'static str>| async move {
            stop.cancel();
            tokio::time::sleep(3 * SHORT).await;
            peer
        };
        client.write_all(request.as_bytes()).await.unwrap();
        tokio::spawn(connection(hub, "somebody", Router::new().route("/", get(slow)), idle_timeout, cancel));
        let mut response = Vec::new();
        tokio::time::timeout(Duration::from_secs(30), client.read_to_end(&mut response)).await.expect(request).unwrap();
        String::from_utf8_lossy(&response).into_owned()
    }

    #[tokio::test]
    async fn closes_idle_connections_but_not_those_awaiting_a_response() {
        let more = format!("{FULL_REQUEST}GET / HTTP/1.1\r\nho");
        for (request, is_answered) in
            [("", false), ("PRI * HT", false), ("GET / HTTP/1.1\r\nho", false), (FULL_REQUEST, true), (&more, true)]
        {
            assert_eq!(response_to(request, SHORT, false).await.ends_with("somebody"), is_answered, "{request}");
        }
    }

    #[tokio::test]
    async fn a_request_in_progress_is_answered_during_shutdown() {
        assert!(response_to(FULL_REQUEST, IDLE_TIMEOUT, true).await.ends_with("somebody"));
    }

    /// A configuration reload aborts the listener task, and must not cut off requests in progress.
    #[tokio::test]
    async fn a_response_outlives_the_listener_task() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (cancel, aborted) = (CancellationToken::new(), CancellationToken::new());
        let (stop, until) = (cancel.clone(), aborted.clone());
        let slow = move || async move {
            stop.cancel();
            until.cancelled().await;
            "late"
        };
        let listening = tokio::spawn(serve(listener, Router::new().route("/", get(slow)), cancel.clone()));
        client.write_all(FULL_REQUEST.as_bytes()).await.unwrap();
        cancel.cancelled().await;
        listening.abort();
        assert!(listening.await.is_err(), "the listener was still waiting for the response");
        aborted.cancel();
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert!(response.ends_with("late"), "{response}");
    }
}
