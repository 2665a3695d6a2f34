//! The demo's stub bank: a webhook receiver that stores each delivery once.

use std::{
    collections::HashSet,
    io::Write,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use axum::{
    Router,
    body::Bytes,
    extract::State,
    http::{HeaderMap, StatusCode},
    routing::post,
};
use tokio_util::sync::CancellationToken;

/// The demo hub's signing key for the stub bank. It protects nothing outside the demo.
pub const SECRET: &str = "whsk_ZGVtby1iYW5rLXNpZ25pbmcta2V5LTMyYnl0ZXMhISE=";
/// The file of the partner that the stub replaces.
const PARTNER: &str = "bank-jlbank.toml";

/// Mailbox settings with a huge capacity, because nobody empties mailboxes in a demo.
const UNLIMITED_MAILBOX: &str = "kind = \"mailbox\"\ncapacity = 100_000_000";

/// Copies the partner files in `from` to `<data>/partners`, adapted for the demo, and returns that folder. The demo bank's
/// webhook URL is replaced with the address `stub`.
pub fn partners(from: &Path, data: &Path, stub: SocketAddr) -> std::io::Result<PathBuf> {
    let to = data.join("partners");
    std::fs::create_dir_all(&to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        if entry.path().extension().is_none_or(|ending| ending != "toml") {
            continue;
        }
        let text = model::agreements::example::renewed(&std::fs::read_to_string(entry.path())?);
        std::fs::write(to.join(entry.file_name()), for_the_demo(&text, (entry.file_name() == PARTNER).then_some(stub)))?;
    }
    Ok(to)
}

/// Rewrites the text of a partner file for the demo. If `stub` is given, the webhook URL is pointed at that address. If `stub`
/// is given or the partner uses a mailbox, its rate and capacity limits are lifted, because a whole province's records would
/// otherwise wait for hours. Other files are returned unchanged.
fn for_the_demo(file: &str, stub: Option<SocketAddr>) -> String {
    let is_mailbox =
        |line: &str| line.split_once('=').is_some_and(|(key, value)| (key.trim(), value.trim()) == ("kind", "\"mailbox\""));
    if stub.is_none() && !file.lines().any(is_mailbox) {
        return file.to_owned();
    }
    let line = |line: &str| match (line.split('=').next().map(str::trim), stub) {
        // A URL from a variable belongs to the asset queries, which another simulator answers.
        (Some("url"), Some(stub)) if !line.contains("_QUERY_URL") => Some(format!("url = \"http://{stub}/receive\"")),
        (Some("allow"), Some(_)) => Some("allow = [\"127.0.0.0/8\"]".to_owned()),
        (Some("rate_per_second" | "capacity"), _) => None,
        _ if is_mailbox(line) => Some(UNLIMITED_MAILBOX.to_owned()),
        _ => Some(line.to_owned()),
    };
    file.lines().filter_map(line).collect::<Vec<_>>().join("\n")
}

struct Bank {
    seen: HashSet<String>,
    file: std::fs::File,
    /// The number of new deliveries that are still to be rejected.
    rejections: usize,
}

/// Starts the stub bank on a free loopback port. It appends one line per delivery id to `<dir>/received.ndjson`. It
/// answers the first `rejections` requests with 422, which leaves dead letters to replay.
pub async fn start(dir: &Path, rejections: usize, cancel: CancellationToken) -> std::io::Result<SocketAddr> {
    std::fs::create_dir_all(dir)?;
    let path = dir.join("received.ndjson");
    let before = std::fs::read_to_string(&path).unwrap_or_default();
    let seen = before
        .lines()
        .filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok()?["deliveryid"].as_str().map(str::to_owned))
        .collect();
    let file = std::fs::OpenOptions::new().create(true).append(true).open(path)?;
    let app = Router::new().route("/receive", post(receive)).with_state(Arc::new(Mutex::new(Bank { seen, file, rejections })));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        let _ = axum::serve(listener, app).with_graceful_shutdown(async move { cancel.cancelled().await }).await;
    });
    Ok(address)
}

async fn receive(State(bank): State<Arc<Mutex<Bank>>>, headers: HeaderMap, body: Bytes) -> StatusCode {
    let Some(id) = headers.get("webhook-id").and_then(|id| id.to_str().ok()) else { return StatusCode::BAD_REQUEST };
    let mut bank = bank.lock().unwrap_or_else(PoisonError::into_inner);
    if bank.rejections > 0 {
        bank.rejections -= 1;
        return StatusCode::UNPROCESSABLE_ENTITY;
    }
    if bank.seen.insert(id.to_owned()) {
        let line = [body.as_ref(), b"\n"].concat();
        if bank.file.write_all(&line).is_err() {
            bank.seen.remove(id);
            return StatusCode::SERVICE_UNAVAILABLE;
        }
    }
    StatusCode::NO_CONTENT
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rate limits, such as the service halls' fifty per second, would delay the end of the demo.
    #[test]
    fn lifts_mailbox_limits_and_keeps_webhook_limits() {
        let mailbox = for_the_demo("[transport]\ncapacity = 5\nkind = \"mailbox\"\nrate_per_second = 50\n", None);
        assert_eq!(mailbox, "[transport]\nkind = \"mailbox\"\ncapacity = 100_000_000");
        let called = "[transport]\nkind = \"webhook\"\nurl = \"https://bank.example\"\nrate_per_second = 50\n";
        assert_eq!(for_the_demo(called, None), called);
        let stubbed = for_the_demo(called, Some(([127, 0, 0, 1], 9).into()));
        assert_eq!(stubbed, "[transport]\nkind = \"webhook\"\nurl = \"http://127.0.0.1:9/receive\"");
    }
}
