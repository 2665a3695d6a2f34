//! Stores that have their tables and no rows: copies of one that is migrated once for a run of the suite. Migrating costs more than
//! most tests do. Who tests the first start of a hub, or the steps themselves, begins without.

use std::{fs, path::Path, thread};

use db::Store;
use settings::Config;
use tokio::runtime::Runtime;

use super::{once, postgres::Postgres};

/// URL of an SQLite file, which is put there unless it is.
pub fn sqlite(file: &Path) -> String {
    let url = |file: &Path| format!("sqlite://{}", file.display());
    if !file.exists() {
        let made = once::folder("tables-sqlite", |folder| migrate(&url(&folder.join("hub.db"))));
        fs::copy(made.join("hub.db"), file).unwrap();
    }
    url(file)
}

/// The same for a hub that has its store in its data folder.
pub fn for_hub(config: &Config) {
    if config.store.url.is_empty() {
        fs::create_dir_all(&config.hub.data).unwrap();
        sqlite(&config.hub.data.join("hub.db"));
    }
}

/// URL of a new database on the server of the suite.
pub async fn postgres(server: &str) -> String {
    let made = once::folder("tables-postgres", |folder| {
        let url = aside(|runtime| runtime.block_on(Postgres::made_with(server, "")));
        migrate(&url);
        fs::write(folder.join("name"), url.rsplit_once('/').unwrap().1).unwrap();
    });
    let options = format!("TEMPLATE {}", fs::read_to_string(made.join("name")).unwrap());
    Postgres::made_with(server, &options).await
}

/// Closed at the end: only then is all in SQLite's one file, and PostgreSQL copies no database that is in use.
fn migrate(url: &str) {
    aside(|runtime| {
        let store = runtime.block_on(Store::open(url)).unwrap();
        runtime.block_on(store.migrate()).unwrap();
        runtime.block_on(store.close());
    });
}

/// With a thread and a runtime of its own, since the caller may be inside one.
fn aside<T: Send>(work: impl FnOnce(&Runtime) -> T + Send) -> T {
    thread::scope(|scope| scope.spawn(|| work(&Runtime::new().unwrap())).join().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_has_every_step_done() {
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
