//! A folder that is damaged: what is whole goes on in a new one, the old one is kept beside it.
//!
//! What was lost of deliveries is found missing and sent again from the store; lost records are a gap in the books until their source is
//! read again.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use fjall::PersistMode;

use super::{
    EmbeddedBus,
    layout::{self, PARTITIONS_KEY, QUEUE_PREFIX, QueueRecord},
    left::Left,
    storage::{Storage, failed, run_of},
};
use crate::Error;
use base::clock;

/// Runs that are written with one commit.
const COMMIT: usize = 100;

/// As [`EmbeddedBus::open`], also where the folder is damaged.
pub(super) fn open(dir: &Path) -> Result<Arc<EmbeddedBus>, Error> {
    let fresh = beside(dir, "mending");
    if !dir.exists() && fresh.exists() {
        // It died between the two names.
        renamed(&fresh, dir)?;
    }
    match EmbeddedBus::open(dir) {
        Err(Error::Damaged(reason)) => mend(dir, &reason).and_then(|()| EmbeddedBus::open(dir)),
        opened => opened,
    }
}

/// Puts a new folder with all that is whole in the place of a damaged one, which nobody has open.
pub(super) fn mend(dir: &Path, reason: &str) -> Result<(), Error> {
    let fresh = beside(dir, "mending");
    if fresh.exists() {
        fs::remove_dir_all(&fresh).map_err(|error| Error::Storage(error.to_string()))?;
    }
    let (whole, lost) = copy(dir, &fresh)?;
    let aside = beside(dir, &format!("damaged-{}", clock::millis()));
    renamed(dir, &aside)?;
    renamed(&fresh, dir)?;
    tracing::error!(reason, path = %aside.display(), records = whole, "the embedded bus was damaged: these messages go on; the old folder is kept");
    match lost {
        Some(lost) => tracing::error!(records = lost, "messages of the embedded bus are lost"),
        None => tracing::error!("nothing says how many messages of the embedded bus are lost"),
    }
    Ok(())
}

fn beside(dir: &Path, what: &str) -> PathBuf {
    dir.with_extension(what)
}

fn renamed(from: &Path, to: &Path) -> Result<(), Error> {
    fs::rename(from, to).map_err(|error| Error::Storage(format!("`{}`: {error}", from.display())))
}

/// How many messages were whole, and how many were not, if anything tells.
fn copy(old: &Path, new: &Path) -> Result<(u64, Option<u64>), Error> {
    let new = Storage::open(new)?;
    let Ok(old) = Storage::open(old) else { return Ok((0, None)) };
    let (mut whole, mut lost) = (0, 0);
    for entry in old.messages.prefix(QUEUE_PREFIX) {
        let Ok((name, value)) = entry.into_inner() else { return Ok((whole, None)) };
        let Some((record, before)) = QueueRecord::decode(&value) else { continue };
        let record = QueueRecord { left: runs(&old, &new, &record)?, ..record };
        let count = record.left.count();
        new.messages.insert(&*name, record.encode()).map_err(|error| failed(&error))?;
        whole += count;
        lost += before.saturating_sub(count);
    }
    if let Ok(Some(partitions)) = old.messages.get(PARTITIONS_KEY) {
        new.messages.insert(PARTITIONS_KEY, partitions).map_err(|error| failed(&error))?;
    }
    new.database.persist(PersistMode::SyncAll).map_err(|error| failed(&error))?;
    Ok((whole, Some(lost)))
}

/// Copies the runs of a queue and answers what is left in them. Each sequence is asked for by itself: a damaged block ends the reading
/// of all behind it.
fn runs(old: &Storage, new: &Storage, record: &QueueRecord) -> Result<Left, Error> {
    let (mut batch, mut left) = (new.database.batch(), Left::default());
    for last in record.left.first().unwrap_or(record.next)..record.next {
        let key = layout::run_key(record.id, last);
        let Ok(Some(bytes)) = old.messages.get(key) else { continue };
        let Some((run, _)) = run_of(last, &bytes) else { continue };
        record.left.within(run).for_each(|sequence| left.push(sequence..sequence + 1));
        batch.insert(&new.messages, key.as_slice(), bytes);
        if batch.len() >= COMMIT {
            std::mem::replace(&mut batch, new.database.batch()).commit().map_err(|error| failed(&error))?;
        }
    }
    batch.commit().map_err(|error| failed(&error))?;
    Ok(left)
}
