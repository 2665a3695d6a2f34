//! A mended bus takes the place of the damaged one within its folder, where that is a link or a mount and must stay.
//!
//! That takes many renames. The name of the new bus says how far they have come, so whoever opens the folder next goes on with them.

use std::{fs, io, path::Path};

use super::{
    journal::is_journal,
    storage::{entries, io_error_at},
};
use crate::Error;

/// The new bus is complete; what lies around it is the old one.
const WHOLE: &str = "mended";
/// The old bus is put aside; what lies around this is the new one.
const COMING: &str = "coming";
/// So begins the name of what damage leaves behind.
pub(super) const DAMAGED: &str = "damaged-";

/// Moves the bus of `dir` to `aside` and that of `fresh` into `dir`. Both lie in `dir`, whose lock the caller has.
pub(super) fn replace(dir: &Path, fresh: &Path, aside: &Path) -> Result<(), Error> {
    fs::rename(fresh, dir.join(WHOLE)).and_then(|()| go_on(dir, aside)).map_err(|error| io_error_at(dir, &error))
}

/// Ends a replacement that broke off, if there is one. The caller has the lock of `dir`.
pub(super) fn finish(dir: &Path) -> Result<(), Error> {
    if !is_begun(dir) {
        return Ok(());
    }
    go_on(dir, &dir.join(damaged())).map_err(|error| io_error_at(dir, &error))?;
    tell_finished(dir);
    Ok(())
}

pub(super) fn is_begun(dir: &Path) -> bool {
    dir.join(WHOLE).exists() || dir.join(COMING).exists()
}

/// Who died while mending has told nothing: neither of the loss nor of the personal data that is kept.
pub(super) fn tell_finished(dir: &Path) {
    tracing::error!(path = %dir.display(), "the embedded bus was damaged, and a mending that broke off is finished: messages may be lost, see `civilhub books`; the old files are kept in folders with `damaged-` in their names");
}

/// The name under which a damaged bus is kept.
pub(super) fn damaged() -> String {
    format!("{DAMAGED}{}", model::clock::millis())
}

fn go_on(dir: &Path, aside: &Path) -> io::Result<()> {
    let (whole, coming) = (dir.join(WHOLE), dir.join(COMING));
    if whole.try_exists()? {
        fs::create_dir_all(aside)?;
        move_bus(dir, aside)?;
        fs::rename(&whole, &coming)?;
    }
    if coming.try_exists()? {
        move_bus(&coming, dir)?;
        fs::remove_dir_all(&coming)?;
    }
    Ok(())
}

/// Only what is fjall's: a volume has `lost+found` too.
fn move_bus(from: &Path, to: &Path) -> io::Result<()> {
    for path in entries(from)? {
        let name = path.file_name().unwrap_or_default();
        if is_journal(&path) || matches!(name.to_str(), Some("version" | "lock" | "keyspaces")) {
            fs::rename(&path, to.join(name))?;
        }
    }
    files::durable::flush_folder(to)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Bus,
        embedded::{salvage, storage::Storage},
    };

    fn with_partitions(dir: &Path, count: u16) {
        let key = crate::embedded::layout::PARTITIONS_KEY;
        Storage::open(dir).unwrap().messages.insert(key, count.to_be_bytes().as_slice()).unwrap();
    }

    async fn partitions(dir: &Path) -> u16 {
        let bus = salvage::open(dir).unwrap();
        let count = bus.core.registry.partitions();
        bus.close().await;
        count
    }

    /// The link was put aside: the bus left its disk, and deleting the old folder deleted nothing.
    #[tokio::test]
    async fn a_link_stays_a_link() {
        let data = tempfile::tempdir().unwrap();
        let (dir, volume) = (data.path().join("bus"), data.path().join("volume"));
        with_partitions(&volume, 3);
        std::os::unix::fs::symlink(&volume, &dir).unwrap();
        fs::remove_file(dir.join("version")).unwrap();
        assert_eq!(partitions(&dir).await, 3);
        assert!(dir.is_symlink());
        assert_eq!(fs::read_dir(data.path()).unwrap().count(), 2);
        assert_eq!(fs::read_dir(&volume).unwrap().count(), 5, "the four parts of a bus, and the old one");
    }

    #[tokio::test]
    async fn a_replacement_that_died_is_finished() {
        let data = tempfile::tempdir().unwrap();
        let (early, late) = (data.path().join("early"), data.path().join("late"));
        with_partitions(&early, 1);
        with_partitions(&early.join(WHOLE), 2);
        fs::remove_file(early.join("0.jnl")).unwrap();
        with_partitions(&late.join(COMING), 2);
        fs::rename(late.join(COMING).join("0.jnl"), late.join("0.jnl")).unwrap();
        assert_eq!((partitions(&early).await, partitions(&late).await), (2, 2));
    }
}
