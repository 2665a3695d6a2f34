//! Empty, migrated databases, copied from a template that is migrated once per run of the suite. Migrating costs more than most
//! tests. Tests of the first start or of the migrations do not use these.

use std::{fs, path::Path, thread};

use db::Store;
use settings::Config;
use tokio::runtime::Runtime;

use super::{once, postgres::Postgres};

/// Returns the URL of an SQLite file, creating it from the template if it is missing.
pub fn sqlite(file: &Path) -> String {
    let url = |file: &Path| format!("sqlite://{}", file.display());
    if !file.exists() {
        let made = once::folder("tables-sqlite", |folder| migrate(&url(&folder.join("hub.db"))));
        fs::copy(made.join("hub.db"), file).unwrap();
    }
    url(file)
}

/// Creates the SQLite database in a hub's data folder, unless the hub uses another database.
pub fn for_hub(config: &Config) {
    if config.store.url.is_empty() {
        fs::create_dir_all(&config.hub.data).unwrap();
        sqlite(&config.hub.data.join("hub.db"));
    }
}

/// URL of a new database on the server of the suite.
pub async fn postgres(server: &str) -> String {
    let made = once::folder("tables-postgres", |folder| {
        let url = on_own_runtime(|runtime| runtime.block_on(Postgres::made_with(server, "")));
        migrate(&url);
        fs::write(folder.join("name"), url.rsplit_once('/').unwrap().1).unwrap();
    });
    let options = format!("TEMPLATE {}", fs::read_to_string(made.join("name")).unwrap());
    Postgres::made_with(server, &options).await
}

/// Closes the database at the end. Only then is SQLite's data in one file, and PostgreSQL cannot copy a database that is in use.
fn migrate(url: &str) {
    on_own_runtime(|runtime| {
        let store = runtime.block_on(Store::open(url)).unwrap();
        runtime.block_on(store.migrate()).unwrap();
        runtime.block_on(store.close());
    });
}

/// Runs `work` on a new thread with its own runtime, because the caller may be inside a runtime.
fn on_own_runtime<T: Send>(work: impl FnOnce(&Runtime) -> T + Send) -> T {
    thread::scope(|scope| scope.spawn(|| work(&Runtime::new().unwrap())).join().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn template_copy_is_fully_migrated() {
    let dir = tempfile::tempdir().unwrap();
    let mut urls = vec![sqlite(&dir.path().join("hub.db"))];
    if let Ok(server) = std::env::var("CIVILHUB_TEST_PG") {
        urls.push(postgres(&server).await);
    }
    for url in urls {
        let store = Store::open(&url).await.unwrap();
        let steps = async || store.read("SELECT version FROM _sqlx_migrations", &[]).await.unwrap().len();
        let before = steps().await;
        store.migrate().await.unwrap();
        assert_eq!(steps().await, before);
    }
}
