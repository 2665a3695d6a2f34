//! Notices a store that was put back from a copy without `civilhub restored`. No copy knows that it is one, so a file in the data
//! folder keeps how long the ledger has been: its chains only grow. Where that file is missing or unreadable, nothing is noticed.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use base::{clock, error::Code};
use store::{Error, Store, restored};

/// The store has gone back, and nobody has said so.
pub const WENT_BACK: Code = Code::new(8008);
/// The clock differs from another one, or from that of the last run.
pub(crate) const WRONG_CLOCK: Code = Code::new(8221);
/// The data folder has seen another store, with more in it.
const ANOTHER: Code = Code::new(8009);

const FILE: &str = "store.seen";
/// Between two looks of a process that runs.
const EVERY: Duration = Duration::from_secs(10);
/// Longest wait for the disk.
const DISK: Duration = Duration::from_secs(5);

/// How far a store has come.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct Seen {
    /// When its first tables were made: the same in its copies, and not in a new store.
    made: String,
    /// When it was last said to be restored; 0 for never.
    restored: i64,
    /// Rows of all chains, with those in the archive.
    rows: i64,
}

impl Seen {
    async fn of(store: &Store) -> Result<Self, Error> {
        let made = store.read("SELECT CAST(installed_on AS TEXT) FROM _sqlx_migrations WHERE version = 1", &[]).await?;
        let made = made.first().map(|row| row.text(0)).unwrap_or_default();
        let restored = restored::last(store).await?.unwrap_or_default();
        let rows = store.read("SELECT CAST(COALESCE(SUM(seq), 0) AS BIGINT) FROM ledger_head", &[]).await?;
        Ok(Self { made, restored, rows: rows.first().map_or(0, |row| row.int(0)) })
    }

    fn is_behind(&self, before: &Self) -> bool {
        self.made == before.made && self.restored <= before.restored && self.rows < before.rows
    }

    /// A move to PostgreSQL takes all rows along.
    fn takes_the_place_of(&self, before: &Self) -> bool {
        self.made != before.made && self.restored <= before.restored && self.rows < before.rows
    }

    async fn write(&self, data: &Path) {
        let (data, text) = (data.to_owned(), serde_json::to_vec(self).unwrap_or_default());
        on_disk(move || replace(&data, &text).is_ok()).await;
    }
}

/// Before any role runs: does what `civilhub restored` does if the store has gone back, and logs it. Several processes may do so at
/// once, and beside others that run: each moves the cursors under the locks of the mailboxes, and only ahead.
///
/// # Errors
/// The store failed.
pub async fn at_start(store: &Store, data: &Path) -> Result<(), Error> {
    if let Some(hours) = hours_behind(store).await? {
        tracing::warn!(code = %WRONG_CLOCK, reason = %format!("{hours} h"), "the clock is behind that of the last run: one of the two is wrong");
    }
    if has_gone_back(store, data).await? {
        // First: once the restore is noted, no later start would tell of it.
        tracing::error!(
            code = %WENT_BACK,
            "the store has gone back and is taken as restored: go through `What to repeat` in docs/backup.md now"
        );
        Box::pin(restored::note(store)).await?;
        Box::pin(Seen::of(store)).await?.write(data).await;
    }
    Ok(())
}

/// By so many whole hours the clock has gone back since a process last looked at the queues. On one server no other clock tells of it.
async fn hours_behind(store: &Store) -> Result<Option<i64>, Error> {
    let last = store.read("SELECT COALESCE(MAX(at), 0) FROM queue_depth WHERE queue = 'records.0'", &[]).await?;
    Ok(last.first().map(|row| (row.int(0) - clock::millis()) / (clock::DAY_MS / 24)).filter(|hours| *hours > 0))
}

/// Looks again and again, for a process that may be killed after months. It never ends.
pub async fn keep(store: Store, data: PathBuf) {
    let mut is_told = false;
    loop {
        tokio::time::sleep(EVERY).await;
        // Others tell of a store that fails.
        let Ok(is_back) = has_gone_back(&store, &data).await else { continue };
        if is_back && !is_told {
            tracing::error!(
                code = %WENT_BACK,
                "the store has gone back under the running hub: stop it, and go on as after a restore (docs/backup.md)"
            );
        }
        is_told = is_back;
    }
}

/// Holds the store against what the data folder has seen of it; unless it is behind that, notes how far it is now.
///
/// # Errors
/// The store failed. A disk that fails is no error here.
pub async fn has_gone_back(store: &Store, data: &Path) -> Result<bool, Error> {
    // The file first: what another process notes meanwhile would be ahead of the answer of the store.
    let file = data.join(FILE);
    let before = on_disk(move || serde_json::from_slice::<Seen>(&fs::read(file).ok()?).ok()).await.flatten();
    let now = Box::pin(Seen::of(store)).await?;
    let is_back = before.as_ref().is_some_and(|before| now.is_behind(before));
    if before.as_ref().is_some_and(|before| now.takes_the_place_of(before)) {
        tracing::error!(code = %ANOTHER, "the store is not the one that this data folder has seen: if that is lost, stop and restore it");
    }
    if !is_back && before.as_ref() != Some(&now) {
        now.write(data).await;
    }
    Ok(is_back)
}

/// Whole or not at all, and for the hub's user alone: the data folder of a pod is open to all.
fn replace(data: &Path, text: &[u8]) -> io::Result<()> {
    let part = data.join(format!(".{FILE}.part"));
    let _ = fs::remove_file(&part);
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&part)?;
    file.write_all(text)?;
    file.sync_all()?;
    fs::rename(part, data.join(FILE))
}

async fn on_disk<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    tokio::time::timeout(DISK, tokio::task::spawn_blocking(work)).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a start takes the store as restored once its ledger has so many rows.
    async fn restores(store: &Store, data: &Path, rows: i64) -> bool {
        let sql = "INSERT OR REPLACE INTO ledger_head (chain, seq, hash, signature) VALUES ('router.0', $1, '', '')";
        store.write(sql, &[rows.into()]).await.unwrap();
        let before = store.read("SELECT at FROM restored", &[]).await.unwrap().len();
        at_start(store, data).await.unwrap();
        store.read("SELECT at FROM restored", &[]).await.unwrap().len() > before
    }

    #[tokio::test]
    async fn a_store_that_has_gone_back_is_taken_as_restored_once() {
        let folder = tempfile::tempdir().unwrap();
        let (store, data) = (Store::scratch(folder.path()).await.unwrap(), folder.path());
        for (rows, expected) in [(5, false), (9, false), (9, false), (5, true), (5, false), (7, false), (6, true)] {
            assert_eq!(restores(&store, data, rows).await, expected, "{rows}");
        }
        store.write("UPDATE restored SET at = at + 86400000", &[]).await.unwrap();
        assert!(!restores(&store, data, 5).await, "`civilhub restored` was said, with a clock that was ahead");
        let ahead = restored::last(&store).await.unwrap();
        assert!(restores(&store, data, 4).await && !restores(&store, data, 4).await);
        assert!(restored::last(&store).await.unwrap() > ahead, "no system would be read again");
        store.write("DELETE FROM restored", &[]).await.unwrap();
        assert!(restores(&store, data, 3).await, "a copy from before all restores");
    }

    #[tokio::test]
    async fn another_store_or_a_damaged_file_is_no_restore() {
        let folder = tempfile::tempdir().unwrap();
        let (store, data) = (Store::scratch(folder.path()).await.unwrap(), folder.path());
        assert!(!restores(&store, data, 9).await);
        store.write("UPDATE _sqlx_migrations SET installed_on = '2017-07-01 00:00:00'", &[]).await.unwrap();
        assert!(!restores(&store, data, 5).await);
        fs::write(data.join(FILE), "").unwrap();
        assert!(!restores(&store, data, 3).await && restores(&store, data, 2).await);
    }

    /// A hub whose `hub.db` was moved away began anew without a word, and gave out the cursors of its partners again.
    #[test]
    fn a_new_store_in_the_place_of_one_with_rows_is_told() {
        let seen = |made: &str, rows| Seen { made: made.to_owned(), restored: 0, rows };
        let told = [seen("new", 2), seen("new", 9), seen("old", 2)].map(|now| now.takes_the_place_of(&seen("old", 9)));
        assert_eq!(told, [true, false, false]);
    }

    /// Under a clock of two years ago a partner had no agreement yet, and missed its records without a word.
    #[tokio::test]
    async fn a_clock_that_has_gone_back_is_told() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        assert_eq!(hours_behind(&store).await.unwrap(), None);
        for (minutes, expected) in [(-600, None), (5, None), (8 * 60 + 1, Some(8))] {
            let sql = "INSERT OR REPLACE INTO queue_depth (queue, messages, at) VALUES ('records.0', 0, $1)";
            store.write(sql, &[(clock::millis() + minutes * 60_000).into()]).await.unwrap();
            assert_eq!(hours_behind(&store).await.unwrap(), expected);
        }
    }

    /// With the rights of a folder that the hub cannot close, the doctor would warn of it for good.
    #[tokio::test]
    async fn the_file_is_not_open_to_others_and_a_folder_that_takes_none_hinders_no_start() {
        use std::os::unix::fs::PermissionsExt;
        let folder = tempfile::tempdir().unwrap();
        let (store, data) = (Store::scratch(folder.path()).await.unwrap(), folder.path().join("data"));
        assert!(!restores(&store, &data, 9).await && !restores(&store, &data, 5).await);
        fs::create_dir(&data).unwrap();
        fs::set_permissions(&data, fs::Permissions::from_mode(0o777)).unwrap();
        assert!(!restores(&store, &data, 5).await && data.join(FILE).exists());
        assert_eq!(base::private::open_to_others(&data, &[]), None);
    }
}
