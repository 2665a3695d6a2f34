//! Checks the HTTP listen address. It must be free, or used by a hub process that is ready.

use std::{io::ErrorKind, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use super::{Category::Http, Check, Finding};
use errors::Code;
use runtime::restart::PANICKING;
use server::tls::{LISTEN, TlsListener};
use settings::{Config, Tls};

/// A hub process reports that it is not ready.
pub const NOT_READY: Code = Code::new(8294);
/// A background loop of a process panics repeatedly.
pub const PANICS: Code = Code::new(9002);

const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn check(config: &Config, pre: bool) -> Check {
    let listen = config.http.listen.clone();
    Check::new(Http, "the HTTP interface", 15, async move { inspect(&listen, pre).await })
}

/// Returns the check of the TLS listener's certificate files and address, if one is configured.
pub(super) fn tls_check(config: &Config, pre: bool) -> Option<Check> {
    let (listen, tls) = (config.http.listen.clone(), config.tls.clone());
    let is_enabled = !tls.listen.is_empty();
    is_enabled.then(|| Check::new(Http, "the TLS listener", 15, async move { inspect_tls(&listen, &tls, pre).await }))
}

async fn inspect_tls(listen: &str, tls: &Tls, pre: bool) -> Finding {
    // Load the files as startup does, but on a free port, since the real one may be in use.
    let (trial, cancel) = (Tls { listen: "127.0.0.1:0".to_owned(), ..tls.clone() }, CancellationToken::new());
    let opened = TlsListener::open(&trial, &cancel).await.map(drop);
    cancel.cancel();
    if let Err(fault) = opened {
        return Finding::fault(Http, &fault);
    }
    let address = &tls.listen;
    let Err(error) = TcpListener::bind(address).await else {
        return Finding::ok(Http, format!("`{address}` is free, and the `[tls]` files are valid"));
    };
    if error.kind() == ErrorKind::AddrInUse && !pre && is_hub_listening(listen).await {
        return Finding::ok(Http, format!("the `[tls]` files are valid, and a running hub is using `{address}`"));
    }
    let message = format!("cannot listen on `{address}`: {}", error.kind());
    Finding::fail(Http, LISTEN, message, "choose another `tls.listen`, or stop the process that listens there")
}

/// Returns the check of the console's OIDC provider, if one is configured.
pub(super) fn login(config: &Config) -> Option<Check> {
    let config = Some(config.clone()).filter(|config| !config.oidc.issuer.is_empty())?;
    Some(Check::new(Http, "the OIDC provider", 15, async move {
        match auth::oidc::check_provider(&config).await {
            Ok(()) => vec![Finding::ok(Http, "the OIDC provider is reachable")],
            Err(faults) => faults.iter().map(|fault| Finding::fault(Http, fault)).collect(),
        }
    }))
}

async fn inspect(listen: &str, pre: bool) -> Finding {
    let hint = "choose another `http.listen`, or stop the process that listens there";
    match TcpListener::bind(listen).await {
        Ok(_) => Finding::ok(Http, format!("`{listen}` is free")),
        Err(error) if error.kind() == ErrorKind::AddrInUse && !pre => match ready(listen).await {
            Some(response) => judge(listen, &response),
            None => Finding::fail(Http, LISTEN, format!("another program listens on `{listen}`"), hint),
        },
        Err(error) => Finding::fail(Http, LISTEN, format!("cannot listen on `{listen}`: {}", error.kind()), hint),
    }
}

fn judge(listen: &str, response: &str) -> Finding {
    if !response.starts_with("HTTP/1.1 200") {
        let hint = format!("`curl http://{listen}/readyz` shows whether it is waiting for the database or the bus");
        return Finding::fail(Http, NOT_READY, format!("the hub process on `{listen}` is not ready"), hint);
    }
    if response.contains(PANICKING) {
        let message = format!("a background loop of the process on `{listen}` panics repeatedly and makes no progress");
        return Finding::fail(
            Http,
            PANICS,
            message,
            "its log shows the source location. Run `civilhub bundle` and report the bug",
        );
    }
    Finding::ok(Http, format!("the hub process on `{listen}` is ready"))
}

/// Returns the raw HTTP response to `/readyz`, including headers. Returns `None` if no hub answers on `listen`.
async fn ready(listen: &str) -> Option<String> {
    let request = "GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let fetch = async {
        let mut stream = TcpStream::connect(listen).await.ok()?;
        stream.write_all(request.as_bytes()).await.ok()?;
        let mut response = Vec::new();
        stream.take(16 << 10).read_to_end(&mut response).await.ok()?;
        String::from_utf8(response).ok()
    };
    let response = timeout(TIMEOUT, fetch).await.ok()??;
    let ours = response.contains("store:") && response.contains("bus:");
    ours.then_some(response)
}

/// Returns whether a hub responds on `listen`.
pub(super) async fn is_hub_listening(listen: &str) -> bool {
    ready(listen).await.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ready_process_with_a_panicking_loop_fails() {
        let code = |status: u16, more: &str| judge("here", &format!("HTTP/1.1 {status}\r\n\r\nstore: ready\n{more}")).code;
        assert_eq!([code(200, ""), code(200, PANICKING), code(503, "")], [super::super::NO_PROBLEM, PANICS, NOT_READY]);
    }
}
