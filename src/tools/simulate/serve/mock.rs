//! A mock HTTP server that runs until it is dropped.

use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use tokio_util::sync::CancellationToken;

use crate::{Error, error::LISTEN_FAILED};
use errors::Fault;

/// Time for open requests to finish when the server stops.
const GRACE: Duration = Duration::from_secs(5);

/// A running mock HTTP server. Dropping it stops the server.
#[derive(Debug)]
pub struct MockServer {
    /// The bound address. It has the actual port even if port 0 was requested.
    pub address: SocketAddr,
    stop: CancellationToken,
    task: tokio::task::JoinHandle<()>,
}

impl MockServer {
    /// Starts serving `router` on the address `listen`.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub async fn start(router: Router, listen: SocketAddr) -> Result<Self, Error> {
        let listener = tokio::net::TcpListener::bind(listen).await.map_err(|error| cannot_listen(listen, &error))?;
        let address = listener.local_addr().map_err(|error| cannot_listen(listen, &error))?;
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let server = axum::serve(listener, router).with_graceful_shutdown(stopped.cancelled_owned());
            if let Err(error) = server.await {
                tracing::warn!(%error, "the mock server stopped with an error");
            }
        });
        Ok(Self { address, stop, task })
    }

    /// Stops accepting connections, and gives open requests a few seconds to finish.
    pub async fn stop(mut self) {
        self.stop.cancel();
        if tokio::time::timeout(GRACE, &mut self.task).await.is_err() {
            self.task.abort();
        }
    }
}

impl Drop for MockServer {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

fn cannot_listen(listen: SocketAddr, error: &std::io::Error) -> Error {
    let fault = Fault::new(LISTEN_FAILED, format!("cannot listen on `{listen}`: {error}"));
    Error::refused(fault.hint("choose another port, or 0 for any free one"))
}
