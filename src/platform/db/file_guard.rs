//! Detects that SQLite's database file or write-ahead log (`-wal`) was removed, moved or replaced. SQLite would keep
//! committing to the old file without an error, and the next start would miss those writes.
//!
//! The files are only stat'ed, never opened, because closing one would release SQLite's locks on it for this process.

use std::{
    fs::{self, Metadata},
    mem,
    sync::atomic::{AtomicBool, Ordering},
};

use sqlx::{AnyConnection, AnyPool, Connection, Row as _};
use tokio::sync::Mutex;

use super::{Error, FILE_GONE, UNREACHABLE, with_timeout};
use crate::catalogue;
use errors::Fault;
use files::durable::{if_exists, is_same_file};
use settings::sqlite;

/// Rejects a database whose WAL exists without its main file. SQLite would create an empty file and delete the WAL, losing
/// the latest changes even if the file is put back.
///
/// # Errors
/// The database file is missing.
pub fn reject_orphaned_wal(url: &str) -> Result<(), Error> {
    let Some(file) = sqlite::file(url) else { return Ok(()) };
    // The order matters: another process may be creating both files.
    let has_log = fs::metadata(format!("{}-wal", file.display())).is_ok_and(|log| log.len() > 0);
    if has_log && matches!(if_exists(fs::metadata(&file)), Ok(None)) {
        let text = format!("the database file `{}` is missing, but its `-wal` with the latest changes exists", file.display());
        let hint =
            "put the database file back, or restore a backup if it is lost. To start with an empty database, remove the `-wal`";
        return Err(Error::Incompatible(Box::new(Fault::new(UNREACHABLE, text).hint(hint))));
    }
    Ok(())
}

/// Watches a SQLite database's files from its first transaction on. Only the holder of the write lock runs the checks.
#[derive(Default)]
pub(super) struct FileGuard {
    guarded: Mutex<Option<GuardedFiles>>,
    is_lost: AtomicBool,
}

struct GuardedFiles {
    /// A dedicated connection outside the pools. While it is open, no SQLite process removes the WAL and both inodes stay the
    /// same, so any change is external.
    connection: AnyConnection,
    /// The database file and its WAL. `None` for an in-memory database.
    files: Option<(FileIdentity, FileIdentity)>,
    /// Whether the files were checked at the end of the last transaction.
    is_checked: bool,
}

struct FileIdentity {
    path: String,
    original: Metadata,
}

impl FileGuard {
    /// Fails if an earlier check found that the SQLite file or its WAL was removed or replaced. This lasts until a restart and
    /// applies to reads too, because a new connection would create an empty file or WAL and ruin the recovery.
    pub(super) fn ensure_intact(&self) -> Result<(), Error> {
        if self.is_lost.load(Ordering::Acquire) { Err(Error::Unreachable(FILE_GONE.to_owned())) } else { Ok(()) }
    }

    /// Fails if the SQLite file or its WAL is found to be removed or replaced before a transaction. The first call only starts
    /// watching the files.
    ///
    /// Later calls inspect the files only if the previous transaction failed before its own check, as on a full disk, because
    /// the pool may now open a new connection.
    pub(super) async fn before_transaction(&self, readers: &AnyPool) -> Result<(), Error> {
        self.ensure_intact()?;
        let mut guarded = self.guarded.lock().await;
        let Some(files) = guarded.as_mut() else {
            *guarded = Some(with_timeout(GuardedFiles::of(readers)).await?);
            return Ok(());
        };
        if mem::take(&mut files.is_checked) { Ok(()) } else { self.check_files(files).await }
    }

    /// Checks after a commit that the SQLite file and its WAL were not removed or replaced. If they were, this call and all
    /// later database work fail until a restart.
    pub(super) async fn after_commit(&self) -> Result<(), Error> {
        let mut guarded = self.guarded.lock().await;
        let Some(files) = guarded.as_mut() else { return Ok(()) };
        files.is_checked = true;
        self.check_files(files).await
    }

    async fn check_files(&self, guarded: &mut GuardedFiles) -> Result<(), Error> {
        let Some((file, log)) = &guarded.files else { return Ok(()) };
        let is_log_gone = log.is_gone();
        if !is_log_gone && !file.is_gone() {
            return Ok(());
        }
        self.is_lost.store(true, Ordering::Release);
        let fault = Error::Unreachable(FILE_GONE.to_owned()).fault();
        tracing::error!(code = %fault.code, error = %fault, "the database rejects all work until the hub is restarted");
        // If the WAL is gone, checkpoint it, or its content is lost when this process exits. A WAL that is still in place is
        // kept, because the database file may be the one that was lost.
        if is_log_gone {
            // This fails on a full disk. Closing the connection retries it.
            let _ = with_timeout(sqlx::query("PRAGMA wal_checkpoint(TRUNCATE)").execute(&mut guarded.connection)).await;
        }
        self.ensure_intact()
    }

    /// Closes the connection that this guard holds to keep SQLite's WAL in place. Call it after closing all other connections,
    /// because the last one checkpoints the WAL and this one has the right WAL open.
    pub(super) async fn close(&self) {
        let guarded = self.guarded.lock().await.take();
        if let Some(guarded) = guarded {
            let _ = guarded.connection.close().await;
        }
    }
}

impl GuardedFiles {
    async fn of(readers: &AnyPool) -> Result<Self, sqlx::Error> {
        let mut connection = readers.acquire().await?.detach();
        let rows = sqlx::query(catalogue::SQLITE_FILE).fetch_all(&mut connection).await?;
        let file = rows.first().and_then(|row| row.try_get::<String, _>(0).ok()).unwrap_or_default();
        let log = FileIdentity::at(format!("{file}-wal"));
        Ok(Self { connection, files: FileIdentity::at(file).zip(log), is_checked: false })
    }
}

impl FileIdentity {
    fn at(path: String) -> Option<Self> {
        Some(Self { original: fs::metadata(&path).ok()?, path })
    }

    fn is_gone(&self) -> bool {
        if_exists(fs::metadata(&self.path)).is_ok_and(|now| now.is_none_or(|now| !is_same_file(&now, &self.original)))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::Store;

    const ROW: &str = "INSERT INTO one VALUES (1)";

    async fn open(file: &Path) -> Store {
        Store::open(&sqlite::url(file)).await.unwrap()
    }

    async fn with_a_row(file: &Path) -> Store {
        let store = open(file).await;
        store.write("CREATE TABLE one (n BIGINT)", &[]).await.unwrap();
        store.write(ROW, &[]).await.unwrap();
        store
    }

    async fn rows(file: &Path) -> i64 {
        open(file).await.read("SELECT COUNT(*) FROM one", &[]).await.unwrap()[0].int(0)
    }

    fn is_file_gone_error<T>(result: Result<T, Error>) -> bool {
        result.is_err_and(|error| error.is_infrastructure_error() && error.fault().to_string().contains("do not kill"))
    }

    /// A commit to a file that the next start would not read must fail, and so must the readiness check.
    #[tokio::test]
    async fn commits_fail_once_a_file_is_moved_or_replaced() {
        for (name, is_replaced) in [("hub.db", false), ("hub.db", true), ("hub.db-wal", false), ("hub.db-wal", true)] {
            let dir = tempfile::tempdir().unwrap();
            let (file, target, moved_to) = (dir.path().join("hub.db"), dir.path().join(name), dir.path().join("aside"));
            let store = with_a_row(&file).await;
            fs::rename(&target, &moved_to).unwrap();
            if is_replaced {
                fs::write(&target, "").unwrap();
            }
            assert!(is_file_gone_error(store.write(ROW, &[]).await), "{name}");
            assert!(
                is_file_gone_error(store.check_writable().await) && is_file_gone_error(store.read("SELECT 1", &[]).await),
                "{name}"
            );
            if target == file {
                fs::rename(&moved_to, &file).unwrap();
            }
            store.close().await;
            assert!(rows(&file).await > 0, "{name}: following the hint keeps the committed rows");
        }
    }

    /// Creating an empty database would delete the WAL.
    #[tokio::test]
    async fn does_not_create_a_database_next_to_an_orphaned_wal() {
        let dir = tempfile::tempdir().unwrap();
        let (file, moved_to) = (dir.path().join("hub.db"), dir.path().join("aside"));
        let store = with_a_row(&file).await;
        fs::rename(&file, &moved_to).unwrap();
        store.close().await;
        let message = Store::open(&sqlite::url(&file)).await.err().unwrap().to_string();
        assert!(message.contains("put the database file back") && !file.exists(), "{message}");
        fs::rename(&moved_to, &file).unwrap();
        assert_eq!(rows(&file).await, 1);
    }

    /// Simulates a full disk, where transactions fail before an operator removes the WAL.
    #[tokio::test]
    async fn content_of_a_removed_wal_survives_a_kill() {
        let dir = tempfile::tempdir().unwrap();
        let (file, copy) = (dir.path().join("hub.db"), dir.path().join("left.db"));
        let store = with_a_row(&file).await;
        drop(store.begin().await.unwrap());
        fs::remove_file(dir.path().join("hub.db-wal")).unwrap();
        assert!(is_file_gone_error(store.begin().await));
        fs::copy(&file, &copy).unwrap();
        assert_eq!(rows(&copy).await, 1);
    }

    #[tokio::test]
    async fn sqlites_own_file_operations_are_not_reported() {
        let dir = tempfile::tempdir().unwrap();
        let (file, link) = (dir.path().join("hub.db"), dir.path().join("link.db"));
        fs::write(&file, "").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        let store = with_a_row(&link).await;
        // Close the pooled connections, as after a long idle time.
        for pool in [&store.pool, &store.writers] {
            while pool.size() > 0 {
                pool.acquire().await.unwrap().close().await.unwrap();
            }
        }
        let other = open(&file).await;
        other.read("VACUUM", &[]).await.unwrap();
        other.read("PRAGMA wal_checkpoint(TRUNCATE)", &[]).await.unwrap();
        other.close().await;
        store.write(ROW, &[]).await.unwrap();
        fs::remove_file(dir.path().join("hub.db-wal")).unwrap();
        assert!(is_file_gone_error(store.write(ROW, &[]).await), "the WAL is next to the file, not next to the symlink");
    }
}
