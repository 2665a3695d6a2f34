//! Detects files that kept growing after they were archived, and applies retention to archived files.
//!
//! A sender that pauses for longer than `settle` still has its file open and continues writing into the archive. Such a file
//! is moved back to the drop folder and read again in full. The rows that were already read are deduplicated.

use std::{
    collections::BTreeMap,
    fs::{self, DirEntry, Metadata},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use super::folder::{DropFolder, MovedFile, SizeAndMtime, written};
use files::permissions;
use formats::sidecar::SidecarIndex;

/// How long a file is watched for changes after it is archived.
const WATCH_DURATION: Duration = Duration::from_secs(3600);

/// Allowance in seconds for a folder's clock being behind the database's clock.
const MAX_CLOCK_SKEW_SECS: i64 = 86_400;

/// Watches the files that this process or its predecessor archived recently.
#[derive(Clone, Default)]
pub struct ArchiveWatcher {
    files: Vec<(MovedFile, Instant)>,
    /// Whether the archive has been scanned since this process started.
    pub begun: bool,
}

impl ArchiveWatcher {
    pub fn add(&mut self, moved: MovedFile) {
        self.files.push((moved, Instant::now()));
    }

    /// Moves archived files that have changed back to the drop folder, and returns how many. A file and its sidecar move
    /// together if either changed.
    pub fn restore_changed(&mut self, archive: &DropFolder) -> io::Result<usize> {
        permissions::reject_foreign_symlink(archive.path())?;
        self.files.retain(|(_, since)| since.elapsed() < WATCH_DURATION);
        let differs =
            |(file, previous): &(PathBuf, SizeAndMtime)| fs::symlink_metadata(file).is_ok_and(|now| written(&now) != *previous);
        let mut restored = 0;
        let mut watched = Vec::new();
        for (moved, since) in self.files.drain(..) {
            let is_grown = match fs::symlink_metadata(&moved.file) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                metadata => {
                    metadata.is_ok_and(|now| written(&now) != moved.as_read || moved.sidecar.as_ref().is_some_and(differs))
                }
            };
            // If a new file of the same name is waiting in the drop folder, it is read first.
            if is_grown && archive.move_back(&moved.file.file_name().unwrap_or_default().to_string_lossy())? {
                restored += 1;
            } else {
                watched.push((moved, since));
            }
        }
        self.files = watched;
        Ok(restored)
    }

    /// Adds an archived file that grew while no hub was running, so that the next `restore_changed` moves it back to the drop
    /// folder.
    pub fn add_grown(&mut self, file: PathBuf) {
        self.add(MovedFile { file, as_read: SizeAndMtime::default(), sidecar: None });
    }
}

/// Lists the archived files that may have been written to after archiving, while no hub was running. They are recognized by an
/// mtime equal to the ctime: writing or copying sets both, and moving sets only the ctime.
///
/// If such a file is a sidecar with the given extension, its main file is listed too.
pub fn written_after_archiving(archive: &Path, extension: Option<&str>) -> io::Result<Vec<String>> {
    permissions::reject_foreign_symlink(archive)?;
    let was_written = |file: Metadata| file.is_file() && (file.mtime(), file.mtime_nsec()) == (file.ctime(), file.ctime_nsec());
    let mut names = Vec::new();
    for entry in entries(archive)? {
        let entry = entry?;
        // Include a file whose metadata cannot be read. Its content will be compared.
        if entry.metadata().ok().is_none_or(was_written) {
            names.extend(entry.file_name().into_string().ok());
        }
    }
    let mut all = names.clone();
    if let Some(extension) = extension.filter(|_| !names.is_empty()) {
        let sidecars = SidecarIndex::with_extension(&names, extension);
        for entry in entries(archive)? {
            all.extend(entry?.file_name().into_string().ok().filter(|name| sidecars.find(name).is_some()));
        }
    }
    all.sort();
    all.dedup();
    Ok(all)
}

/// Updates the ctime of an unchanged file and its sidecar, so that they are not hashed again at every start.
pub fn touch_unchanged(archive: &DropFolder, name: &str) -> io::Result<()> {
    for name in archive.sidecar_name(name)?.as_deref().into_iter().chain([name]) {
        let file = archive.path().join(name);
        fs::set_permissions(&file, fs::metadata(&file)?.permissions())?;
    }
    Ok(())
}

/// Deletes archived and quarantined files of all systems that were moved there before `before` (Unix seconds), and returns
/// how many.
///
/// `open` maps each system to the time since which it has open dead letters. Files quarantined since then are kept for an
/// operator.
///
/// # Errors
/// A folder cannot be read or a file cannot be removed. The other folders are still processed.
pub fn purge_expired(inbox: &Path, before: i64, open: &BTreeMap<String, i64>) -> io::Result<usize> {
    let (mut removed, mut failed) = (0, None);
    for system in entries(inbox)? {
        let system = system?;
        // This folder belongs to the file system and only root can read it.
        if system.file_name() == "lost+found" {
            continue;
        }
        let since = open.get(system.file_name().to_string_lossy().as_ref());
        let quarantine_cutoff = since.map_or(before, |since| before.min(since - MAX_CLOCK_SKEW_SECS));
        for (folder, before) in [(super::DONE, before), (super::QUARANTINE, quarantine_cutoff)] {
            match remove(&system.path().join(folder), before) {
                Ok(files) => removed += files,
                Err(error) => failed = Some(error),
            }
        }
    }
    failed.map_or(Ok(removed), Err)
}

fn remove(folder: &Path, before: i64) -> io::Result<usize> {
    // The target of a symlink may contain files that the hub did not archive.
    if folder.is_symlink() {
        return Ok(0);
    }
    let mut removed = 0;
    for file in entries(folder)? {
        let path = file?.path();
        // The ctime is the time of the move, regardless of when the file was written.
        if fs::symlink_metadata(&path).is_ok_and(|file| file.is_file() && file.ctime() < before) {
            fs::remove_file(&path)?;
            removed += 1;
        }
    }
    Ok(removed)
}

/// Lists a folder. A missing folder gives no entries.
fn entries(folder: &Path) -> io::Result<impl Iterator<Item = io::Result<DirEntry>>> {
    match fs::read_dir(folder) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(None.into_iter().flatten())
        }
        entries => Ok(Some(entries?).into_iter().flatten()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::folder::{FinishedFile, original_name};

    fn tables(folder: &Path) -> DropFolder {
        DropFolder::new(folder.into(), vec!["*.dbf".into()], Duration::ZERO).with_sidecar(Some("fpt"))
    }

    #[test]
    fn file_and_sidecar_are_both_restored_if_either_grows() {
        let names = ["a.dbf", "a.fpt"];
        for grown in names {
            let (dir, mut watcher) = (tempfile::tempdir().unwrap(), ArchiveWatcher::default());
            let (folder, archive) = (tables(dir.path()), tables(dir.path()).child_folder(".done"));
            names.iter().for_each(|name| fs::write(dir.path().join(name), "x").unwrap());
            let read = FinishedFile {
                name: "a.dbf".into(),
                digest: String::new(),
                stamp: folder.stamp("a.dbf").unwrap(),
                sidecar: None,
            };
            watcher.add(folder.move_to_subfolder(&[read], ".done").unwrap().remove(0));
            assert_eq!(watcher.restore_changed(&archive).unwrap(), 0);
            fs::write(archive.path().join(grown), "xx").unwrap();
            assert_eq!(watcher.restore_changed(&archive).unwrap(), 1, "{grown}");
            assert_eq!(names.map(|name| dir.path().join(name).exists()), [true; 2], "{grown}");
        }
    }

    #[test]
    fn memo_file_that_grew_offline_lists_its_table_too() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a.dbf", "b.dbf"] {
            fs::File::create(dir.path().join(name)).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        }
        fs::write(dir.path().join("a.FPT"), "x").unwrap();
        assert_eq!(written_after_archiving(dir.path(), Some("fpt")).unwrap(), ["a.FPT", "a.dbf"]);
    }

    #[test]
    fn purge_keeps_quarantined_files_with_open_dead_letters() {
        let inbox = tempfile::tempdir().unwrap();
        for file in ["tekun/.done/a.csv", "tekun/.quarantine/b.csv", "tekun/c.csv"] {
            let file = inbox.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "x").unwrap();
        }
        fs::write(inbox.path().join("stray"), "x").unwrap();
        let now = fs::metadata(inbox.path().join("stray")).unwrap().ctime();
        let (none, open) = (BTreeMap::new(), BTreeMap::from([("tekun".to_owned(), now)]));
        assert_eq!(purge_expired(inbox.path(), now - 60, &none).unwrap(), 0, "the files have not expired yet");
        assert_eq!(purge_expired(inbox.path(), now + 60, &open).unwrap(), 1);
        assert!(!inbox.path().join("tekun/.done/a.csv").exists() && inbox.path().join("tekun/.quarantine/b.csv").exists());
        assert_eq!(purge_expired(inbox.path(), now + 60, &none).unwrap(), 1);
        fs::create_dir(inbox.path().join("funeral")).unwrap();
        std::os::unix::fs::symlink("../tekun", inbox.path().join("funeral/.done")).unwrap();
        assert_eq!(purge_expired(inbox.path(), now + 60, &none).unwrap(), 0, "no link is followed");
        assert!(inbox.path().join("tekun/c.csv").exists());
        assert_eq!(purge_expired(&inbox.path().join("none"), now, &none).unwrap(), 0);
    }

    #[test]
    fn unreadable_folder_does_not_stop_the_purge_of_others() {
        let (inbox, none) = (tempfile::tempdir().unwrap(), BTreeMap::new());
        // Permissions do not apply to root, so use a symlink loop.
        let make_unreadable = |name: &str| std::os::unix::fs::symlink(name, inbox.path().join(name)).unwrap();
        make_unreadable("lost+found");
        assert_eq!(purge_expired(inbox.path(), i64::MAX, &none).unwrap(), 0);
        let files: Vec<PathBuf> = (0..10).map(|number| inbox.path().join(format!("{number}/.done/a.csv"))).collect();
        for (number, file) in files.iter().enumerate() {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "x").unwrap();
            make_unreadable(&format!("{number}-shut"));
        }
        assert!(purge_expired(inbox.path(), i64::MAX, &none).is_err());
        assert!(files.iter().all(|file| !file.exists()));
    }

    /// Otherwise the files behind the link would be moved to where the sender can read them.
    #[test]
    fn nothing_is_restored_through_a_senders_symlink() {
        let (folder, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (done, mut watcher) = (folder.path().join(".done"), ArchiveWatcher::default());
        fs::write(elsewhere.path().join("a.csv"), "x").unwrap();
        std::os::unix::fs::symlink(elsewhere.path(), &done).unwrap();
        watcher.add_grown(done.join("a.csv"));
        // Only root can change the owner of a symlink.
        let is_foreign = std::os::unix::fs::lchown(&done, Some(65_533), None).is_ok();
        assert_eq!(
            [written_after_archiving(&done, None).is_err(), watcher.restore_changed(&tables(&done)).is_err()],
            [is_foreign; 2]
        );
        assert_eq!(elsewhere.path().join("a.csv").exists(), is_foreign);
    }

    #[test]
    fn original_name_strips_the_digest_suffix() {
        assert_eq!(original_name(Path::new("x/.done/a.csv.0123456789abcdef")), "a.csv");
        assert_eq!(original_name(Path::new("x/.done/a.csv")), "a.csv");
    }

    #[test]
    fn file_that_fails_stat_stays_watched() {
        let (folder, mut watcher) = (tempfile::tempdir().unwrap(), ArchiveWatcher::default());
        let done = folder.path().join(".done");
        fs::write(&done, "no folder").unwrap();
        watcher.add_grown(done.join("a.csv"));
        assert_eq!(watcher.restore_changed(&tables(&done)).unwrap(), 0);
        fs::remove_file(&done).unwrap();
        fs::create_dir(&done).unwrap();
        fs::write(done.join("a.csv"), "x").unwrap();
        assert_eq!(watcher.restore_changed(&tables(&done)).unwrap(), 1);
    }
}
