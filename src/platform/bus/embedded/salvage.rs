//! A folder that is damaged: what is whole goes on in a new one, the old one is kept beside it, or [`within`] it.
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
    layout::{self, PARTITIONS_KEY, QueueRecord},
    prepare,
    remains::Remains,
    storage::{Storage, io_error_at, locked, to_bus_error},
    unacked::UnackedRanges,
    within,
};
use crate::Error;

/// Runs that are written with one commit.
const COMMIT: usize = 100;

/// As [`EmbeddedBus::open`], also where the folder is damaged.
pub(super) fn open(dir: &Path) -> Result<Arc<EmbeddedBus>, Error> {
    let fresh = beside(dir, "mending");
    if !dir.exists() && fresh.exists() {
        // It died between the two names.
        renamed(&fresh, dir)?;
        within::tell_finished(dir);
    }
    match EmbeddedBus::open(dir) {
        Err(Error::Damaged(reason)) => mend(dir, &reason).and_then(|()| EmbeddedBus::open(dir)),
        opened => opened.inspect(|_| forget_attempts(dir)),
    }
}

/// Whether [`open`] would find no bus, nor one that a repair was putting in its place.
pub(super) fn finds_none(dir: &Path) -> bool {
    prepare::is_empty(dir).unwrap_or(false) && !beside(dir, "mending").exists() && !within::is_begun(dir)
}

/// What a mending that died has left holds personal data, and would be taken for the bus once the folder is removed.
fn forget_attempts(dir: &Path) {
    let Ok(_mending) = locked(dir) else { return };
    // The next start tries again.
    let _ = remove_attempts(dir);
}

fn remove_attempts(dir: &Path) -> Result<(), Error> {
    ["mending", "remains"].into_iter().flat_map(|what| [beside(dir, what), dir.join(what)]).try_for_each(|left| removed(&left))
}

/// Whether another folder can take the place of this one: not that of a link or of a mount, out of which nothing is renamed.
fn is_movable(dir: &Path) -> Result<bool, Error> {
    let (inner, outer) = (dir.join("remains"), beside(dir, "remains"));
    fs::create_dir_all(&inner).map_err(|error| io_error_at(dir, &error))?;
    let movable = !dir.is_symlink() && fs::rename(&inner, &outer).is_ok();
    removed(if movable { &outer } else { &inner })?;
    Ok(movable)
}

/// Puts a new folder with all that is whole in the place of a damaged one, unless somebody has it open or does the same.
pub(super) fn mend(dir: &Path, reason: &str) -> Result<(), Error> {
    let _mending = locked(dir)?;
    tracing::warn!(reason, "the embedded bus is damaged: its repair begins");
    within::finish(dir)?;
    remove_attempts(dir)?;
    let movable = is_movable(dir)?;
    let place = |what: &str| if movable { beside(dir, what) } else { dir.join(what) };
    let (fresh, scratch) = (place("mending"), place("remains"));
    let copied = Remains::of(dir, &scratch).and_then(|remains| copy(&remains, &fresh));
    // Half a bus holds personal data, and the last room of a full disk.
    let (whole, lost, is_exact) = copied.inspect_err(|_| drop(remove_attempts(dir)))?;
    removed(&scratch)?;
    let aside = place(&within::damaged());
    if movable {
        renamed(dir, &aside)?;
        renamed(&fresh, dir)?;
    } else {
        within::replace(dir, &fresh, &aside)?;
    }
    tracing::error!(reason, path = %aside.display(), records = whole, "the embedded bus was damaged: these messages go on; the old folder is kept");
    match (lost, is_exact) {
        (0, true) => {}
        (0, false) => tracing::error!("nothing says how many messages of the embedded bus are lost"),
        (_, true) => tracing::error!(records = lost, "messages of the embedded bus are lost"),
        (_, false) => tracing::error!(records = lost, "at least so many messages of the embedded bus are lost"),
    }
    Ok(())
}

fn beside(dir: &Path, what: &str) -> PathBuf {
    dir.with_extension(what)
}

fn renamed(from: &Path, to: &Path) -> Result<(), Error> {
    fs::rename(from, to).and_then(|()| files::durable::flush_name(to)).map_err(|error| io_error_at(from, &error))
}

fn removed(dir: &Path) -> Result<(), Error> {
    if dir.exists() { fs::remove_dir_all(dir).map_err(|error| Error::Storage(error.to_string())) } else { Ok(()) }
}

/// How many messages were whole, how many are known not to be, and whether those are all.
fn copy(old: &Remains, new: &Path) -> Result<(u64, u64, bool), Error> {
    let new = Storage::open(new)?;
    let (queues, are_all) = old.queues()?;
    let (mut whole, mut lost) = (0, 0);
    for (key, (record, before)) in queues {
        let record = QueueRecord { left: runs(old, &new, &record)?, ..record };
        let count = record.left.count();
        new.messages.insert(key, record.encode()).map_err(|error| to_bus_error(&error))?;
        whole += count;
        lost += before.saturating_sub(count);
    }
    // Also where none are known: an empty journal would be taken for new damage.
    let partitions = old.get(PARTITIONS_KEY)?.map_or_else(|| vec![0_u8; 2], |count| count.to_vec());
    new.messages.insert(PARTITIONS_KEY, partitions.as_slice()).map_err(|error| to_bus_error(&error))?;
    new.database.persist(PersistMode::SyncAll).map_err(|error| to_bus_error(&error))?;
    Ok((whole, lost, are_all))
}

/// Copies the runs of a queue and answers what is left in them. Each sequence is asked for by itself: a damaged block ends the reading
/// of all behind it.
fn runs(old: &Remains, new: &Storage, record: &QueueRecord) -> Result<UnackedRanges, Error> {
    let (mut batch, mut left) = (new.database.batch(), UnackedRanges::default());
    for last in record.left.first().unwrap_or(record.next)..record.next {
        let key = layout::run_key(record.id, last);
        let Some((run, bytes)) = old.run(&key, last)? else { continue };
        record.left.within(run).for_each(|sequence| left.push(sequence..sequence + 1));
        batch.insert(&new.messages, key.as_slice(), bytes);
        if batch.len() >= COMMIT {
            std::mem::replace(&mut batch, new.database.batch()).commit().map_err(|error| to_bus_error(&error))?;
        }
    }
    batch.commit().map_err(|error| to_bus_error(&error))?;
    Ok(left)
}
