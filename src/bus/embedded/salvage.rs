//! A folder that is damaged: what is whole goes on in a new one, the old one is kept beside it.
//!
//! What was lost of deliveries is found missing and sent again from the store; lost records are a gap in the books until their source is
//! read again.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use fjall::PersistMode;

use super::{
    EmbeddedBus,
    journal::{COMMITTED, Journal},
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
    let journals = Journal::all(dir);
    let opened = EmbeddedBus::open(dir);
    for journal in &journals {
        journal.tell();
    }
    match opened {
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
    let (old, is_cut) = match Storage::open(old) {
        Ok(old) => (old, false),
        Err(Error::Damaged(_)) => match without_the_end(old).map_err(|error| Error::Storage(error.to_string()))? {
            Some(old) => (old, true),
            None => return Ok((0, None)),
        },
        Err(error) => return Err(error),
    };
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
    Ok((whole, Some(lost).filter(|_| !is_cut)))
}

/// One bad commit in the journal keeps the folder from opening: it is opened as it was before that one. The journal stays beside it as
/// it was found.
fn without_the_end(dir: &Path) -> io::Result<Option<Storage>> {
    let files = fs::read_dir(dir)?.filter_map(|entry| Some(entry.ok()?.path()));
    let number = |path: &PathBuf| path.file_name()?.to_str()?.strip_suffix(".jnl")?.parse::<u64>().ok();
    let Some(journal) = files.filter(|path| number(path).is_some()).max_by_key(number) else { return Ok(None) };
    let bytes = fs::read(&journal)?;
    fs::write(journal.with_extension("found"), &bytes)?;
    let ends: Vec<usize> = memchr::memmem::find_iter(&bytes, COMMITTED).map(|at| at + COMMITTED.len()).collect();
    // Further back with each try: a journal has thousands of commits.
    for dropped in (0..usize::BITS).map(|power| 1_usize << power).take_while(|dropped| dropped / 2 < ends.len()) {
        let end = ends.len().checked_sub(dropped + 1).map_or(0, |last| ends[last]);
        fs::write(&journal, &bytes[..end])?;
        if let Ok(storage) = Storage::open(dir) {
            return Ok(Some(storage));
        }
    }
    Ok(None)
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
