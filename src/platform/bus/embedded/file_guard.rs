//! Detects that the journal being written is no longer the file that the next start will read. An open file accepts writes
//! and syncs without an error after it was deleted, moved or replaced.

use std::{
    fs::{self, Metadata},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use super::{journal, storage::entries};
use files::durable::{if_exists, is_same_file};

/// The last known identity of the lock file and the current journal of an open bus.
pub(super) struct JournalGuard {
    pub(super) dir: PathBuf,
    /// Metadata of the lock file. It stays open as long as the bus does, so no other file can get its inode.
    lock: Metadata,
    path: PathBuf,
    journal: Metadata,
}

impl JournalGuard {
    /// Creates a guard that detects when the files of the just opened bus folder `dir` are deleted, moved or replaced. It
    /// remembers the file metadata of the lock file and the newest journal, and fails if either is missing.
    pub(super) fn of(dir: &Path) -> io::Result<Self> {
        let lock = fs::metadata(dir.join("lock"))?;
        let journals = entries(dir)?.into_iter().filter(|path| journal::is_journal(path));
        let path = journals.max_by_key(|path| journal::number(path)).ok_or(ErrorKind::NotFound)?;
        Ok(Self { dir: dir.to_owned(), lock, journal: fs::metadata(&path)?, path })
    }

    /// Returns whether the journal being written is still in the bus folder. False means that it was deleted, moved, replaced
    /// or truncated, other than by normal rotation. Costs one `stat`, plus one directory listing per journal rotation.
    pub(super) fn is_in_place(&mut self) -> io::Result<bool> {
        let Some(current) = if_exists(fs::metadata(&self.path))? else { return self.follow_rotation() };
        // An open journal only grows, so a shorter one was truncated or overwritten.
        let is_unchanged = is_same_file(&current, &self.journal) && current.len() >= self.journal.len();
        self.journal = current;
        Ok(is_unchanged)
    }

    /// Called when the tracked journal file is gone. Returns true and tracks the newest journal if fjall (the storage engine)
    /// rotated it within the same folder, and false otherwise.
    fn follow_rotation(&mut self) -> io::Result<bool> {
        let Some(next) = if_exists(Self::of(&self.dir))? else { return Ok(false) };
        let is_rotated = is_same_file(&next.lock, &self.lock) && journal::number(&next.path) > journal::number(&self.path);
        if is_rotated {
            *self = next;
        }
        Ok(is_rotated)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Bus, Confirm, Error, Message, Queue, Route, Topology,
        embedded::{EmbeddedBus, copy},
    };

    async fn publish(bus: &EmbeddedBus) -> Confirm {
        let message = Message { route: Route::Deliver("bank".into()), id: "a".to_owned(), body: b"{}".as_slice().into() };
        bus.publish(vec![message]).await.remove(0)
    }

    /// The next start would not read such a journal, so a confirmed message would be lost.
    #[tokio::test]
    async fn nacks_after_the_journal_is_moved_or_removed() {
        for case in ["removed", "moved", "replaced", "journal removed", "journal emptied"] {
            let data = tempfile::tempdir().unwrap();
            let (dir, moved) = (data.path().join("bus"), data.path().join("aside"));
            let bus = EmbeddedBus::open(&dir).unwrap();
            bus.declare(&Topology { partitions: 1, subscriptions: vec!["bank".into()] }).await.unwrap();
            assert_eq!(publish(&bus).await, Confirm::Stored);
            match case {
                "removed" => fs::remove_dir_all(&dir).unwrap(),
                "journal removed" => fs::remove_file(dir.join("0.jnl")).unwrap(),
                "journal emptied" => fs::write(dir.join("0.jnl"), "").unwrap(),
                _ => fs::rename(&dir, &moved).unwrap(),
            }
            if case == "replaced" {
                let (copied, _lock) = copy::make(&moved, &data.path().join("copy")).unwrap();
                fs::rename(copied, &dir).unwrap();
            }
            assert_eq!(publish(&bus).await, Confirm::Nacked, "{case}");
            std::assert_matches!(bus.takes_messages().await, Err(Error::Gone(_)), "{case}");
            bus.close().await;
            if case == "moved" {
                fs::rename(&moved, &dir).unwrap();
                let bus = EmbeddedBus::open(&dir).unwrap();
                assert!(
                    bus.depth(&Queue::Deliver("bank".into())).await.unwrap().ready > 0,
                    "queued messages survive if the folder is moved back"
                );
                bus.close().await;
            }
        }
    }

    #[test]
    fn follows_only_a_later_journal_in_the_same_folder() {
        for (other, is_same_folder, expected) in [("10.jnl", true, true), ("8.jnl", true, false), ("10.jnl", false, false)] {
            let data = tempfile::tempdir().unwrap();
            let at = |name: &str| data.path().join(name);
            fs::write(at("lock"), "").unwrap();
            fs::write(at("9.jnl"), "").unwrap();
            let mut guard = JournalGuard::of(data.path()).unwrap();
            fs::write(at(other), "").unwrap();
            assert!(guard.is_in_place().unwrap());
            fs::remove_file(at("9.jnl")).unwrap();
            if !is_same_folder {
                fs::rename(at("lock"), at("old")).unwrap();
                fs::write(at("lock"), "").unwrap();
            }
            assert_eq!(guard.is_in_place().unwrap(), expected, "{other}");
            fs::remove_file(at(other)).unwrap();
            assert!(!guard.is_in_place().unwrap());
        }
    }
}
