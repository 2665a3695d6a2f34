//! PostgreSQL: the one of the suite, or a private one that a test may kill.

use tempfile::TempDir;
use tokio::sync::OnceCell;

use super::{script, script_with, signal, tables, unique};

/// A server for one test. It stops when the test ends or its process is killed.
pub struct Postgres {
    dir: TempDir,
    url: String,
}

impl Postgres {
    /// Starts a private server with an empty database `hub`, which takes about five seconds.
    pub async fn private() -> Self {
        Self::with("").await
    }

    /// Starts a server with extra configuration lines.
    pub async fn with(settings: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        allow_others(&dir);
        let (home, owner) = (Self::home(&dir), std::process::id().to_string());
        let url = script_with("servers/postgres.sh", &["up", &home, &owner], &[("CIVILHUB_PG_SETTINGS", settings)]).await;
        Self { dir, url }
    }

    /// URL of a new database on the server of the suite: `CIVILHUB_TEST_PG`, or one that this process starts for all its tests.
    pub async fn database() -> String {
        static SHARED: OnceCell<Postgres> = OnceCell::const_new();
        let url = match std::env::var("CIVILHUB_TEST_PG") {
            Ok(url) => url,
            Err(_) => SHARED.get_or_init(Self::private).await.url.clone(),
        };
        let name = unique("hub");
        script("servers/postgres.sh", &["database", &url, &name]).await
    }

    /// Like [`Self::database`], for tests that would migrate anyway. On the suite's server it is already migrated.
    pub async fn for_store() -> String {
        match std::env::var("CIVILHUB_TEST_PG") {
            Ok(server) => tables::postgres(&server).await,
            Err(_) => Self::database().await,
        }
    }

    /// Creates a database on the server of another one, with extra `CREATE DATABASE` options, and returns its URL.
    pub async fn made_with(beside: &str, options: &str) -> String {
        script("servers/postgres.sh", &["database", beside, &unique("hub"), options]).await
    }

    /// Starts a synchronous standby of this server.
    pub async fn standby(&self) -> Self {
        let dir = tempfile::tempdir().unwrap();
        allow_others(&dir);
        let url = script(
            "servers/postgres.sh",
            &["standby", &Self::home(&dir), &Self::home(&self.dir), &std::process::id().to_string()],
        )
        .await;
        Self { dir, url }
    }

    /// Makes the standby the primary.
    pub async fn promote(&self) {
        script("servers/postgres.sh", &["promote", &Self::home(&self.dir)]).await;
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// Kills the server without a clean shutdown.
    pub async fn kill(&self) {
        script("servers/postgres.sh", &["kill", &Self::home(&self.dir)]).await;
    }

    /// Starts it again after a kill.
    pub async fn start(&self) {
        script("servers/postgres.sh", &["start", &Self::home(&self.dir)]).await;
    }

    /// Suspends the postmaster. New connections hang, and open sessions continue.
    pub async fn freeze(&self) {
        signal("-STOP", &script("servers/postgres.sh", &["pid", &Self::home(&self.dir)]).await).await;
    }

    pub async fn thaw(&self) {
        signal("-CONT", &script("servers/postgres.sh", &["pid", &Self::home(&self.dir)]).await).await;
    }

    fn home(dir: &TempDir) -> String {
        dir.path().join("postgres").display().to_string()
    }
}

/// The server may run as another user than the test: it must be able to enter the folder.
fn allow_others(dir: &TempDir) {
    use std::os::unix::fs::PermissionsExt;
    std::fs::set_permissions(dir.path(), std::fs::Permissions::from_mode(0o711)).unwrap();
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/servers/postgres.sh");
        let _ = std::process::Command::new(script).args(["remove", &Self::home(&self.dir)]).status();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_server_starts_again() {
    let server = Postgres::private().await;
    server.kill().await;
    server.start().await;
    script("servers/postgres.sh", &["database", server.url(), "again"]).await;
}
