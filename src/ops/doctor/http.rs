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

const LIMIT: Duration = Duration::from_secs(5);

pub(super) fn check(config: &Config, pre: bool) -> Check {
    let listen = config.http.listen.clone();
    Check::new(Http, "the HTTP interface", 15, async move { inspect(&listen, pre).await })
}

/// Returns the check of the TLS listener's certificate files and address, if one is configured.
pub(super) fn tls_check(config: &Config, pre: bool) -> Option<Check> {
    let (listen, tls) = (config.http.listen.clone(), config.tls.clone());
    let wanted = !tls.listen.is_empty();
    wanted.then(|| Check::new(Http, "the interface with TLS", 15, async move { inspect_tls(&listen, &tls, pre).await }))
}

async fn inspect_tls(listen: &str, tls: &Tls, pre: bool) -> Finding {
    // Load the files as startup does, but on a free port, since the real one may be in use.
    let (aside, cancel) = (Tls { listen: "127.0.0.1:0".to_owned(), ..tls.clone() }, CancellationToken::new());
    let opened = TlsListener::open(&aside, &cancel).await.map(drop);
    cancel.cancel();
    if let Err(fault) = opened {
        return Finding::fault(Http, &fault);
    }
    let address = &tls.listen;
    let Err(error) = TcpListener::bind(address).await else {
        return Finding::ok(Http, format!("`{address}` is free, and the files of `[tls]` can be used"));
    };
    if error.kind() == ErrorKind::AddrInUse && !pre && answers(listen).await {
        return Finding::ok(Http, format!("the files of `[tls]` can be used; a hub runs and `{address}` is taken"));
    }
    let message = format!("cannot listen on `{address}`: {}", error.kind());
    Finding::fail(Http, LISTEN, message, "choose another `tls.listen`, or stop what listens there")
}

/// Returns the check of the console's OIDC provider, if one is configured.
pub(super) fn login(config: &Config) -> Option<Check> {
    let config = Some(config.clone()).filter(|config| !config.oidc.issuer.is_empty())?;
    Some(Check::new(Http, "the provider of logins", 15, async move {
        match auth::oidc::answers(&config).await {
            Ok(()) => vec![Finding::ok(Http, "the provider of logins answers")],
            Err(faults) => faults.iter().map(|fault| Finding::fault(Http, fault)).collect(),
        }
    }))
}

async fn inspect(listen: &str, pre: bool) -> Finding {
    let hint = "choose another `http.listen`, or stop what listens there";
    match TcpListener::bind(listen).await {
        Ok(_) => Finding::ok(Http, format!("`{listen}` is free")),
        Err(error) if error.kind() == ErrorKind::AddrInUse && !pre => match ready(listen).await {
            Some(answer) => judge(listen, &answer),
            None => Finding::fail(Http, LISTEN, format!("another program listens on `{listen}`"), hint),
        },
        Err(error) => Finding::fail(Http, LISTEN, format!("cannot listen on `{listen}`: {}", error.kind()), hint),
    }
}

fn judge(listen: &str, answer: &str) -> Finding {
    if !answer.starts_with("HTTP/1.1 200") {
        let hint = format!("`curl http://{listen}/readyz` says what it waits for: store or bus");
        return Finding::fail(Http, NOT_READY, format!("a process of the hub on `{listen}` is not ready"), hint);
    }
    if answer.contains(PANICKING) {
        let message = format!("a loop of the process on `{listen}` panics again and again, and its work is not done");
        return Finding::fail(Http, PANICS, message, "its log names the place; `civilhub bundle`, and report it");
    }
    Finding::ok(Http, format!("a process of the hub on `{listen}` is ready"))
}

/// Returns the raw HTTP response to `/readyz`, including headers. Returns `None` if no hub answers on `listen`.
async fn ready(listen: &str) -> Option<String> {
    let request = "GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let asked = async {
        let mut stream = TcpStream::connect(listen).await.ok()?;
        stream.write_all(request.as_bytes()).await.ok()?;
        let mut answer = Vec::new();
        stream.take(16 << 10).read_to_end(&mut answer).await.ok()?;
        String::from_utf8(answer).ok()
    };
    let answer = timeout(LIMIT, asked).await.ok()??;
    let ours = answer.contains("store:") && answer.contains("bus:");
    ours.then_some(answer)
}

/// Returns whether a hub responds on `listen`.
pub(super) async fn answers(listen: &str) -> bool {
    ready(listen).await.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_that_is_ready_may_have_a_loop_that_panics() {
        let code = |status: u16, more: &str| judge("here", &format!("HTTP/1.1 {status}\r\n\r\nstore: ready\n{more}")).code;
        assert_eq!([code(200, ""), code(200, PANICKING), code(503, "")], [super::super::IN_ORDER, PANICS, NOT_READY]);
    }
}
