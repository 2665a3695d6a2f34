//! Detects a database that was restored from a backup without running `civilhub restored`. A backup cannot tell that it is
//! one, so a marker outside the database records the ledger's length, which only grows. The marker is stored in the data folder
//! and on the broker, because a pod's data folder does not outlive it. If both copies are missing, nothing is detected.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::repository;
use bus::Bus;
use db::{Error, Store, restored};
use errors::Code;
use ledger::repository::chains;
use model::clock;

/// Error code: the database was rolled back without the restore being declared.
pub const ROLLED_BACK: Code = Code::new(8008);
/// Error code: the clock differs from another server's, or is behind that of the last run.
pub const WRONG_CLOCK: Code = Code::new(8221);
/// Error code: the data folder was used with a different database that had more rows.
const DIFFERENT_DATABASE: Code = Code::new(8009);

const FILE: &str = "store.seen";
/// Interval between checks in a running process.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout for reading or writing a copy of the marker.
const MARKER_TIMEOUT: Duration = Duration::from_secs(5);

/// The identity and progress of a database, as stored in the marker.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct DatabaseMarker {
    /// The time of the first migration. It is the same in backups of a database, and different in a new one.
    made: String,
    /// The time of the last declared restore, or 0 if there was none.
    restored: i64,
    /// Number of rows in all ledger chains, including archived ones.
    rows: i64,
}

impl DatabaseMarker {
    async fn of(store: &Store) -> Result<Self, Error> {
        let made = repository::first_migration_time(store).await?;
        let restored = restored::last(store).await?.unwrap_or_default();
        Ok(Self { made, restored, rows: chains::total_entries(store).await? })
    }

    fn is_behind(&self, previous: &Self) -> bool {
        self.made == previous.made && self.restored <= previous.restored && self.rows < previous.rows
    }

    /// Returns whether the database was swapped for a different, smaller one since the marker `previous` was written. It must
    /// have another first migration time, fewer audit ledger rows and no newly declared restore. A migration to PostgreSQL does
    /// not count, because it copies all rows.
    fn replaces(&self, previous: &Self) -> bool {
        self.made != previous.made && self.restored <= previous.restored && self.rows < previous.rows
    }
}

/// The places that keep a copy of the marker. Their failures are ignored, because they must not stop the hub.
#[derive(Clone)]
pub struct MarkerCopies {
    data: PathBuf,
    bus: Option<Arc<dyn Bus>>,
}

impl MarkerCopies {
    pub fn of(hub: &crate::Hub) -> Self {
        let bus = (hub.config.bus.kind == settings::BusKind::Rabbitmq).then(|| Arc::clone(&hub.bus));
        Self { data: hub.config.hub.data.clone(), bus }
    }

    /// Returns the marker in each place, or `None` for a place that has none.
    async fn read(&self) -> Vec<Option<DatabaseMarker>> {
        let file = self.data.join(FILE);
        let mut texts = vec![on_disk(move || fs::read(file).ok()).await.flatten()];
        if let Some(bus) = &self.bus {
            texts.push(timeout(MARKER_TIMEOUT, bus.read_marker()).await.ok().and_then(Result::ok).flatten());
        }
        texts.into_iter().map(|text| serde_json::from_slice(&text?).ok()).collect()
    }

    async fn write(&self, marker: &DatabaseMarker) {
        let (data, text) = (self.data.clone(), serde_json::to_vec(marker).unwrap_or_default());
        if let Some(bus) = &self.bus {
            let _ = timeout(MARKER_TIMEOUT, bus.write_marker(&text)).await;
        }
        on_disk(move || replace(&data, &text).is_ok()).await;
    }
}

/// Detects at startup whether the database was restored from a backup without running `civilhub restored`. If so, logs an
/// error, records the restore and advances the mailbox cursors, as that command does. Also warns if the clock went backwards.
/// Call this before any role starts.
///
/// This is safe in several processes at once and next to running ones, because each moves the mailbox cursors only forward and
/// under their locks.
///
/// # Errors
/// The database failed.
pub async fn at_start(store: &Store, copies: &MarkerCopies) -> Result<(), Error> {
    if let Some(hours) = hours_behind(store).await? {
        tracing::warn!(code = %WRONG_CLOCK, reason = %format!("{hours} h"), "the clock is behind the time of the last run, so either the current or the previous clock is wrong");
    }
    if was_rolled_back(store, copies).await? {
        // Log first, because no later start would report it once the restore is recorded.
        tracing::error!(
            code = %ROLLED_BACK,
            "the database was rolled back and is treated as restored: follow `What to repeat` in docs/backup.md now"
        );
        Box::pin(dispatcher::mailbox::restore::record_restore(store)).await?;
        copies.write(&Box::pin(DatabaseMarker::of(store)).await?).await;
    }
    Ok(())
}

/// Returns by how many whole hours the clock is behind the last queue sample in the database, or `None` if by less than one. On
/// a single server, no other clock would reveal this.
async fn hours_behind(store: &Store) -> Result<Option<i64>, Error> {
    let hours = (db::repository::last_queue_sample_at(store).await? - clock::millis()) / (clock::DAY_MS / 24);
    Ok((hours > 0).then_some(hours))
}

/// Checks every ten seconds, forever, whether the database was rolled back to a backup, and logs an error if so. Otherwise it
/// updates the marker, because a process may be killed after months without a clean shutdown.
pub fn watch_for_rollback(store: Store, copies: MarkerCopies) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut is_logged = false;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            // Database failures are reported elsewhere.
            let Ok(is_rolled_back) = was_rolled_back(&store, &copies).await else { continue };
            if is_rolled_back && !is_logged {
                tracing::error!(
                    code = %ROLLED_BACK,
                    "the database was rolled back while the hub was running: stop the hub and follow the restore procedure \
                     (docs/backup.md)"
                );
            }
            is_logged = is_rolled_back;
        }
    })
}

/// Returns whether the database was rolled back to a backup: it has fewer ledger rows than a marker recorded, and no restore
/// was declared since. If it was not, updates the marker.
///
/// # Errors
/// The database failed.
pub async fn was_rolled_back(store: &Store, copies: &MarkerCopies) -> Result<bool, Error> {
    // Read the marker first. Otherwise another process could update it meanwhile, and it would be ahead of the database
    // reading.
    let previous = copies.read().await;
    let current = Box::pin(DatabaseMarker::of(store)).await?;
    let is_rolled_back = previous.iter().flatten().any(|previous| current.is_behind(previous));
    if previous.iter().flatten().any(|previous| current.replaces(previous)) {
        tracing::error!(code = %DIFFERENT_DATABASE, "the database is not the one that this data folder or broker was used with: if that one was lost, stop the hub and restore it");
    }
    if !is_rolled_back && previous.iter().any(|previous| previous.as_ref() != Some(&current)) {
        copies.write(&current).await;
    }
    Ok(is_rolled_back)
}

/// Atomically replaces the rollback marker file in the folder `data` with `text`. The file has mode 0600 because a pod's data
/// folder is open to all users.
fn replace(data: &Path, text: &[u8]) -> io::Result<()> {
    let part = data.join(format!(".{FILE}.part"));
    let _ = fs::remove_file(&part);
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&part)?;
    file.write_all(text)?;
    file.sync_all()?;
    fs::rename(part, data.join(FILE))
}

async fn on_disk<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    timeout(MARKER_TIMEOUT, tokio::task::spawn_blocking(work)).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sets the ledger length to `rows`, and returns whether a start then records a restore.
    async fn restores(store: &Store, data: &Path, rows: i64) -> bool {
        let sql = "INSERT OR REPLACE INTO ledger_head (chain, seq, hash, signature) VALUES ('router.0', $1, '', '')";
        store.write(sql, &[rows.into()]).await.unwrap();
        let before = store.read("SELECT at FROM restored", &[]).await.unwrap().len();
        at_start(store, &MarkerCopies { data: data.to_owned(), bus: None }).await.unwrap();
        store.read("SELECT at FROM restored", &[]).await.unwrap().len() > before
    }

    #[tokio::test]
    async fn a_rolled_back_database_is_recorded_as_restored_once() {
        let folder = tempfile::tempdir().unwrap();
        let (store, data) = (Store::scratch(folder.path()).await.unwrap(), folder.path());
        for (rows, expected) in [(5, false), (9, false), (9, false), (5, true), (5, false), (7, false), (6, true)] {
            assert_eq!(restores(&store, data, rows).await, expected, "{rows}");
        }
        store.write("UPDATE restored SET at = at + 86400000", &[]).await.unwrap();
        assert!(!restores(&store, data, 5).await, "`civilhub restored` was run with a fast clock");
        let ahead = restored::last(&store).await.unwrap();
        assert!(restores(&store, data, 4).await && !restores(&store, data, 4).await);
        assert!(restored::last(&store).await.unwrap() > ahead, "otherwise no system would be reread");
        store.write("DELETE FROM restored", &[]).await.unwrap();
        assert!(restores(&store, data, 3).await, "a backup from before all restores");
    }

    #[tokio::test]
    async fn another_database_or_a_damaged_marker_is_not_a_restore() {
        let folder = tempfile::tempdir().unwrap();
        let (store, data) = (Store::scratch(folder.path()).await.unwrap(), folder.path());
        assert!(!restores(&store, data, 9).await);
        store.write("UPDATE _sqlx_migrations SET installed_on = '2017-07-01 00:00:00'", &[]).await.unwrap();
        assert!(!restores(&store, data, 5).await);
        fs::write(data.join(FILE), "").unwrap();
        assert!(!restores(&store, data, 3).await && restores(&store, data, 2).await);
    }

    /// With a new database, the hub would silently reuse its partners' cursors.
    #[test]
    fn detects_a_new_database_that_replaces_a_larger_one() {
        let marker = |made: &str, rows| DatabaseMarker { made: made.to_owned(), restored: 0, rows };
        let replaced = [marker("new", 2), marker("new", 9), marker("old", 2)].map(|now| now.replaces(&marker("old", 9)));
        assert_eq!(replaced, [true, false, false]);
    }

    /// With a clock far in the past, agreements are not yet in force and partners silently miss records.
    #[tokio::test]
    async fn detects_a_clock_that_was_set_back() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        assert_eq!(hours_behind(&store).await.unwrap(), None);
        for (minutes, expected) in [(-600, None), (5, None), (8 * 60 + 1, Some(8))] {
            let sql = "INSERT OR REPLACE INTO queue_depth (queue, messages, at) VALUES ('records.0', 0, $1)";
            store.write(sql, &[(clock::millis() + minutes * 60_000).into()]).await.unwrap();
            assert_eq!(hours_behind(&store).await.unwrap(), expected);
        }
    }

    /// If the file were readable by others, the doctor would warn about it permanently.
    #[tokio::test]
    async fn the_marker_is_owner_only_and_a_missing_folder_is_tolerated() {
        use std::os::unix::fs::PermissionsExt;
        let folder = tempfile::tempdir().unwrap();
        let (store, data) = (Store::scratch(folder.path()).await.unwrap(), folder.path().join("data"));
        assert!(!restores(&store, &data, 9).await && !restores(&store, &data, 5).await);
        fs::create_dir(&data).unwrap();
        fs::set_permissions(&data, fs::Permissions::from_mode(0o777)).unwrap();
        assert!(!restores(&store, &data, 5).await && data.join(FILE).exists());
        assert_eq!(files::permissions::open_to_others(&data, &[]), None);
    }
}
