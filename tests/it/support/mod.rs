//! Test servers, fixtures and fault injection.
#![allow(dead_code, reason = "every test file uses its part")]

use std::{
    path::PathBuf,
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant, UNIX_EPOCH},
};

use tokio::{net::TcpSocket, process::Command};

pub mod api_contract;
pub mod api_hub;
pub mod broker;
pub mod certificates;
pub mod cluster;
pub mod collector;
pub mod console;
pub mod demo;
pub mod events;
pub mod file_hub;
pub mod folders;
pub mod http;
pub mod hub;
pub mod id_numbers;
pub mod inspector;
pub mod intercept;
pub mod kcat;
pub mod lock_order;
pub mod mariadb;
pub mod once;
pub mod partners;
pub mod polling;
pub mod postgres;
pub mod process;
pub mod program;
pub mod proxy;
pub mod queues;
pub mod sshd;
pub mod subset;
pub mod tables;
pub mod vsftpd;
pub mod workbooks;

/// Returns a name that no other test uses on the shared broker or database.
pub fn unique(prefix: &str) -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    // Process ids can be reused within one run of the suite.
    let moment = UNIX_EPOCH.elapsed().unwrap().as_secs() % 100_000;
    format!("{prefix}{}x{moment}x{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Reserves a port for a program that starts later. The socket does not listen, so the program can. While the socket is alive,
/// the kernel does not hand the port out as a free one.
pub fn reserved_port() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    socket
}

/// Builds a zip archive as Chinese Windows does.
pub fn pack(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = simulate::write::zip::Archive::default();
    files.iter().for_each(|(name, bytes)| archive.push(name, bytes).unwrap());
    archive.bytes()
}

/// Logs to standard error when `RUST_LOG` is set, for debugging a failing test.
pub fn logs() {
    let filter = tracing_subscriber::EnvFilter::from_default_env();
    let _ = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).try_init();
}

/// Runs one of `scripts/` and returns what it printed; fails the test when the script fails.
pub async fn script(name: &str, arguments: &[&str]) -> String {
    script_with(name, arguments, &[]).await
}

/// Like [`script`], with environment variables.
pub async fn script_with(name: &str, arguments: &[&str], variables: &[(&str, &str)]) -> String {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("scripts").join(name);
    let running = Command::new(&path).args(arguments).envs(variables.iter().copied()).kill_on_drop(true).output();
    // Installing packages is the slowest thing a script may do.
    let output = tokio::time::timeout(Duration::from_secs(300), running).await;
    let output = output.unwrap_or_else(|_| panic!("{name} {arguments:?} takes too long")).unwrap();
    assert!(output.status.success(), "{name} {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Sends a signal to one process.
pub async fn signal(signal: &str, process: &str) {
    let status = Command::new("kill").args([signal, process]).status().await.unwrap();
    assert!(status.success(), "kill {signal} {process}");
}

/// Waits until `condition` holds. Fails the test after `limit`.
pub async fn eventually(limit: Duration, what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let started = Instant::now();
    loop {
        let checked_at = Instant::now();
        if condition().await {
            return;
        }
        assert!(started.elapsed() < limit, "not within {limit:?}: {what}");
        pause_after(checked_at).await;
    }
}

/// Pauses between two checks, in proportion to their cost. An expensive check would otherwise starve the work that it waits for.
pub async fn pause_after(checked_at: Instant) {
    tokio::time::sleep((4 * checked_at.elapsed()).clamp(Duration::from_millis(50), Duration::from_secs(1))).await;
}
