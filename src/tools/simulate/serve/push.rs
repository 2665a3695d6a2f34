//! Pushes signed, simulated request bodies to the hub, as the systems with webhooks do.
//!
//! Eight senders work concurrently. All bodies about one entity (a township in a flood, a call, a request) use the same
//! sender, which preserves their order. A body is retried with the same delivery ID until the hub responds.

use std::path::Path;
use std::time::Duration;

use hmac::{Hmac, KeyInit, Mac};
use reqwest::{Client, StatusCode, redirect};
use sha2::{Digest, Sha256};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::{
    Error,
    error::{PUSH_FAILED, PUSH_REFUSED, RECORD_BROKEN},
};
use errors::Fault;
use model::clock;

pub use super::webhooks::{DISASTER_REPORT, WEBHOOKS, Webhook};

/// Number of concurrent senders.
const SENDERS: usize = 8;
/// Capacity of each sender's queue.
const QUEUE_CAPACITY: usize = 16;
/// Maximum attempts for one body.
const ATTEMPTS: u32 = 8;
/// Timeout for one request, including the response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Connection timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The first retry delay. It doubles up to [`MAX_PAUSE`].
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// The maximum retry delay, even if the hub asks for longer.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// Counts of the results of a push.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct PushSummary {
    /// Number of bodies answered with 2xx.
    pub accepted: u64,
    /// Number of bodies rejected with a 4xx that a retry would not fix.
    pub refused: u64,
    /// Total number of retries.
    pub retries: u64,
}

/// The HTTP client, URL and signing settings that all senders share.
#[derive(Clone)]
struct Target {
    client: Client,
    url: String,
    secret: String,
    headers: [&'static str; 3],
}

/// Signs and posts a simulated system's request bodies from the simulation folder `dir` to its webhook on the hub at `base_url`
/// (scheme, host and port). `progress` is called with the number of bodies queued so far.
///
/// # Errors
/// The file cannot be read, the hub rejects the signature or the URL, or all attempts for a body fail.
pub async fn push(
    dir: &Path,
    webhook: Webhook,
    base_url: &str,
    secret: &str,
    progress: &(dyn Fn(u64) + Send + Sync),
) -> Result<PushSummary, Error> {
    let url = format!("{}/in/{}/{}", base_url.trim_end_matches('/'), webhook.slug, webhook.path);
    let target = Target { client: client()?, url, secret: secret.to_owned(), headers: webhook.headers };
    let mut senders = JoinSet::new();
    let mut queues = Vec::new();
    for _ in 0..SENDERS {
        let (queue, reports) = mpsc::channel(QUEUE_CAPACITY);
        senders.spawn(sender(target.clone(), reports));
        queues.push(queue);
    }
    let fed = feed(&dir.join(webhook.slug).join(webhook.file), webhook.about, &queues, progress).await;
    drop(queues);
    let mut total = PushSummary::default();
    while let Some(joined) = senders.join_next().await {
        let pushed = joined.map_err(|_| failed("a sender stopped"))??;
        total.accepted += pushed.accepted;
        total.refused += pushed.refused;
        total.retries += pushed.retries;
    }
    fed.map(|()| total)
}

fn client() -> Result<Client, Error> {
    let builder = Client::builder().timeout(REQUEST_TIMEOUT).connect_timeout(CONNECT_TIMEOUT).redirect(redirect::Policy::none());
    builder.no_proxy().build().map_err(|_| failed("cannot create the HTTP client"))
}

/// Reads request bodies from `path`, one per line, and queues each for a sender, chosen by the entity that the markers in
/// `about` identify. A full queue applies backpressure, and a failed sender ends the reading.
async fn feed(
    path: &Path,
    about: &[&str],
    queues: &[mpsc::Sender<Vec<u8>>],
    progress: &(dyn Fn(u64) + Send + Sync),
) -> Result<(), Error> {
    let file = tokio::fs::File::open(path).await.map_err(Error::file(path))?;
    let mut lines = BufReader::new(file).split(b'\n');
    let mut read = 0;
    while let Some(line) = lines.next_segment().await.map_err(Error::file(path))? {
        read += 1;
        let lane = lane(&line, about, queues.len()).ok_or_else(|| broken(path, read))?;
        if queues[lane].send(line).await.is_err() {
            // The sender has failed, and its own error will be reported.
            return Ok(());
        }
        progress(read);
    }
    Ok(())
}

/// Returns the index, below `lanes`, of the sender for `body`. It hashes the values that follow the markers in `about`, so that
/// bodies about one entity stay in order. Returns `None` if a marker is missing.
fn lane(body: &[u8], about: &[&str], lanes: usize) -> Option<usize> {
    let body = String::from_utf8_lossy(body);
    let mut digest = Sha256::new();
    for mark in about {
        let rest = &body[body.find(mark)? + mark.len()..];
        digest.update(rest.split(['"', '<']).next()?);
        digest.update("/");
    }
    Some(usize::from(digest.finalize()[0]) % lanes)
}

async fn sender(target: Target, mut reports: mpsc::Receiver<Vec<u8>>) -> Result<PushSummary, Error> {
    let mut pushed = PushSummary::default();
    while let Some(body) = reports.recv().await {
        let (accepted, retries) = deliver(&target, &body).await?;
        pushed.retries += u64::from(retries);
        pushed.accepted += u64::from(accepted);
        pushed.refused += u64::from(!accepted);
    }
    Ok(pushed)
}

/// Posts one signed body to the hub, with up to `ATTEMPTS` attempts and exponential backoff. Returns whether the hub accepted
/// it, and the number of retries. A 401, 403 or 404 response, or running out of attempts, is an error.
async fn deliver(target: &Target, body: &[u8]) -> Result<(bool, u32), Error> {
    let delivery = hex::encode(&Sha256::digest(body)[..16]);
    let mut pause = FIRST_PAUSE;
    for retries in 0..ATTEMPTS {
        let mut wait = pause;
        match attempt(target, body, &delivery).await {
            Ok(reply) if reply.status.is_success() => return Ok((true, retries)),
            Ok(reply) if matches!(reply.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND) => {
                return Err(refused(reply.status));
            }
            Ok(reply) if reply.status.is_client_error() && !is_retryable(reply.status) => return Ok((false, retries)),
            Ok(reply) => wait = reply.retry_after.unwrap_or(pause).min(MAX_PAUSE),
            Err(error) => {
                tracing::debug!(timeout = error.is_timeout(), connect = error.is_connect(), "push failed, trying again")
            }
        }
        tokio::time::sleep(wait).await;
        pause = (pause * 2).min(MAX_PAUSE);
    }
    Err(failed("the hub did not accept a request body after all retries"))
}

struct Reply {
    status: StatusCode,
    retry_after: Option<Duration>,
}

async fn attempt(target: &Target, body: &[u8], delivery: &str) -> Result<Reply, reqwest::Error> {
    let [signature, time, id] = target.headers;
    let timestamp = clock::now().unix_timestamp().to_string();
    let request = target
        .client
        .post(&target.url)
        .header("content-type", if body.starts_with(b"<") { "application/xml" } else { "application/json" })
        .header(signature, sign(&target.secret, &timestamp, body))
        .header(time, timestamp)
        .header(id, delivery)
        .body(body.to_owned());
    let response = request.send().await?;
    let retry_after =
        response.headers().get("retry-after").and_then(|value| clock::retry_after(value.to_str().ok()?, clock::now()));
    Ok(Reply { status: response.status(), retry_after })
}

/// Returns the hex HMAC-SHA256 of `<timestamp>.<body>`.
pub fn sign(secret: &str, timestamp: &str, body: impl AsRef<[u8]>) -> String {
    // HMAC accepts keys of any length (RFC 2104), so this cannot fail.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(secret.as_bytes()) else { return String::new() };
    mac.update(timestamp.as_bytes());
    mac.update(b".");
    mac.update(body.as_ref());
    hex::encode(mac.finalize().into_bytes())
}

fn is_retryable(status: StatusCode) -> bool {
    matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS | StatusCode::TOO_EARLY)
}

fn broken(path: &Path, row: u64) -> Error {
    let fault =
        Fault::new(RECORD_BROKEN, "the line is not a simulated request body").in_file(path.display().to_string()).at_row(row);
    Error::refused(fault.expected("a body that identifies its entity").hint("generate the export again"))
}

fn failed(message: &str) -> Error {
    Error::refused(
        Fault::new(PUSH_FAILED, message).hint("check that the hub is running and listens for webhooks on the given address"),
    )
}

fn refused(status: StatusCode) -> Error {
    let fault = Fault::new(PUSH_REFUSED, format!("the hub answered `{}` to a signed body", status.as_u16()));
    Error::refused(fault.hint("check the shared secret, the clocks, and that the system is configured"))
}
