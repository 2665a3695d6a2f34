//! MariaDB: the one of the suite, or a private one.

use sqlx::{AnyPool, AssertSqlSafe, any::AnyPoolOptions};
use tempfile::TempDir;
use tokio::sync::OnceCell;

use super::{script_with, unique};

/// A server for one test or for this process, which stops with it.
pub struct MariaDb {
    dir: TempDir,
    url: String,
}

impl MariaDb {
    async fn private() -> Self {
        Self::with("").await
    }

    /// Starts a server with extra configuration lines.
    pub async fn with(settings: &str) -> Self {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        std::fs::set_permissions(dir.path(), std::fs::Permissions::from_mode(0o711)).unwrap();
        let home = dir.path().join("mariadb").display().to_string();
        let variables = [("CIVILHUB_MARIADB_SETTINGS", settings)];
        let url = script_with("servers/mariadb.sh", &["up", &home, &std::process::id().to_string()], &variables).await;
        Self { dir, url }
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// URL of a new database on the server of the suite: `CIVILHUB_TEST_MYSQL`, or one that this process starts for all
    /// its tests.
    pub async fn database() -> String {
        static SHARED: OnceCell<MariaDb> = OnceCell::const_new();
        let url = match std::env::var("CIVILHUB_TEST_MYSQL") {
            Ok(url) => url,
            Err(_) => SHARED.get_or_init(Self::private).await.url.clone(),
        };
        let name = unique("legacy");
        sqlx::any::install_default_drivers();
        let admin: AnyPool = AnyPoolOptions::new().max_connections(1).connect(&url).await.unwrap();
        let make = format!("CREATE DATABASE {name} CHARACTER SET utf8mb4");
        sqlx::raw_sql(AssertSqlSafe(make)).execute(&admin).await.unwrap();
        format!("{}/{name}", url.rsplit_once('/').unwrap().0)
    }
}

impl Drop for MariaDb {
    fn drop(&mut self) {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/servers/mariadb.sh");
        let _ = std::process::Command::new(script).arg("remove").arg(self.dir.path().join("mariadb")).status();
    }
}
