//! Moves files between a drop folder and its archive and quarantine subfolders.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use super::{DropFolder, FileStamp, SizeAndMtime, content_of, original_name, stamp_and_digest, written};
use files::{durable, permissions};
use formats::sidecar::DIGEST_SUFFIX_LEN;

/// A file to be archived or quarantined, with its digest and stamp from when it was read.
pub struct FinishedFile {
    pub name: String,
    pub digest: String,
    pub stamp: FileStamp,
    /// The size and mtime of its sidecar file, if it had one.
    pub sidecar: Option<SizeAndMtime>,
}

/// A file that was moved to a subfolder: its new path, and its size and mtime after the move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MovedFile {
    pub file: PathBuf,
    pub as_read: SizeAndMtime,
    /// The path, size and mtime of its sidecar file.
    pub sidecar: Option<(PathBuf, SizeAndMtime)>,
}

impl DropFolder {
    /// Moves files into the subfolder `to`, each after its sidecar, and returns those that moved. A digest suffix is added if
    /// the name is taken. If a sender has replaced a file since it was read, the file and its sidecar stay.
    pub fn move_to_subfolder(&self, files: &[FinishedFile], to: &str) -> io::Result<Vec<MovedFile>> {
        let folder = self.ensure_subfolder(to)?;
        let mut moved = Vec::with_capacity(files.len());
        for file in files {
            if let Some(pair) = self.pair_if_unchanged(file)? {
                moved.extend(self.move_checked(&pair, &file.digest, to)?);
            }
        }
        durable::flush_folder(&folder)?;
        Ok(moved)
    }

    /// Returns a handle on the subfolder `name`, with the same globs.
    pub fn child_folder(&self, name: &str) -> Self {
        Self::new(self.path.join(name), self.globs.clone(), Duration::ZERO).with_sidecar(self.sidecar_extension)
    }

    /// Returns the name, size and mtime of the file's sidecar, if any, and then of the file itself. They must be moved in that
    /// order. Returns `None` if either has changed since it was read.
    fn pair_if_unchanged(&self, file: &FinishedFile) -> io::Result<Option<Vec<(String, SizeAndMtime)>>> {
        let mut pair = Vec::new();
        if let Some(name) = self.sidecar_name(&file.name)? {
            match self.stamp(&name).map(|stamp| stamp.written()) {
                Ok(now) if file.sidecar.is_none_or(|read| read == now) => pair.push((name, now)),
                Ok(_) => return Ok(None),
                // An interrupted earlier attempt has already moved it.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        pair.push((file.name.clone(), file.stamp.written()));
        Ok((self.stamp(&file.name)?.written() == file.stamp.written()).then_some(pair))
    }

    /// Moves the files in `pair` (sidecar first) into the subfolder `to`, then verifies that they are the files that were read.
    /// If not, moves them back and returns `None`.
    ///
    /// A slow share may perform the rename long after the hub's timeout, when a new file has that name. The moving thread
    /// therefore checks the result itself.
    fn move_checked(&self, pair: &[(String, SizeAndMtime)], digest: &str, to: &str) -> io::Result<Option<MovedFile>> {
        let (archive, mut moved) = (self.child_folder(to), Vec::new());
        let names = archive.names_for(pair, digest)?;
        for ((name, _), new) in pair.iter().zip(&names) {
            let target = archive.path.join(new);
            fs::rename(self.checked_path(name)?, &target)?;
            let now = written(&fs::symlink_metadata(&target)?);
            moved.push((target, now));
        }
        let stamps = || pair.iter().zip(&moved).map(|((_, read), (_, now))| (read, now));
        // Where a move is a copy, as on an object store, the mtime changes. Compare the content then.
        let has_content = |name: &String| stamp_and_digest(&archive, name).is_ok_and(|(_, found)| found == content_of(digest));
        let is_read = stamps().all(|(read, now)| read == now)
            || (stamps().all(|(read, now)| read.0 == now.0) && names.last().is_some_and(has_content));
        if is_read {
            return Ok(moved.pop().map(|(file, as_read)| MovedFile { file, as_read, sidecar: moved.pop() }));
        }
        // If the name is taken again, the sender has replaced this file too.
        for ((name, _), (target, _)) in pair.iter().zip(&moved) {
            durable::rename_if_free(target, &self.checked_path(name)?)?;
        }
        Ok(None)
    }

    /// Chooses the names of a file and its sidecar in this subfolder. If either name is taken, both get the digest suffix so
    /// that they stay paired.
    fn names_for(&self, pair: &[(String, SizeAndMtime)], digest: &str) -> io::Result<Vec<String>> {
        let mut is_taken = false;
        for (name, _) in pair {
            is_taken |= durable::is_taken(&self.path.join(name))?;
        }
        let suffix = format!(".{}", &digest[..DIGEST_SUFFIX_LEN.min(digest.len())]);
        Ok(pair.iter().map(|(name, _)| if is_taken { durable::with_suffix(name, &suffix) } else { name.clone() }).collect())
    }

    /// Moves a file from this subfolder back to the drop folder, its sidecar first. Returns false if either name is taken
    /// there.
    pub fn move_back(&self, name: &str) -> io::Result<bool> {
        let drop_folder = self.path().parent().unwrap_or_else(|| self.path());
        let names: Vec<String> = self.sidecar_name(name)?.into_iter().chain([name.to_owned()]).collect();
        let original_path = |name: &String| drop_folder.join(original_name(Path::new(name)));
        if names.iter().any(|name| fs::symlink_metadata(original_path(name)).is_ok()) {
            return Ok(false);
        }
        let mut moved: Vec<(&String, SizeAndMtime)> = Vec::new();
        for name in &names {
            let stamp = self.stamp(name)?.written();
            if !durable::rename_if_free(&self.path().join(name), &original_path(name))? {
                // A file of this name has arrived since the check. Keep the pair together, unless the sender has replaced the
                // sidecar too.
                if let Some((sidecar, stamp)) = moved.pop()
                    && fs::symlink_metadata(original_path(sidecar)).is_ok_and(|now| written(&now) == stamp)
                {
                    fs::rename(original_path(sidecar), self.path().join(sidecar))?;
                }
                return Ok(false);
            }
            moved.push((name, stamp));
        }
        // The error report is written again if the file is rejected again.
        let _ = fs::remove_file(self.path().join(error_report_name(name)));
        Ok(true)
    }

    /// Writes a file's error report into the subfolder `to`, where the sender can read it.
    pub fn write_error_report(&self, to: &str, name: &str, text: &str) -> io::Result<()> {
        durable::write(&self.ensure_subfolder(to)?, &error_report_name(name), text.as_bytes())
    }

    fn ensure_subfolder(&self, name: &str) -> io::Result<PathBuf> {
        let folder = self.path.join(name);
        permissions::reject_foreign_symlink(&folder)?;
        permissions::folder_in(&folder)?;
        Ok(folder)
    }
}

/// Returns the name of the error report for a rejected file.
fn error_report_name(name: &str) -> String {
    durable::with_suffix(name, ".fault.json")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finished_file(drop: &DropFolder, name: &str, digest: &str) -> FinishedFile {
        let sidecar = drop.sidecar_name(name).unwrap().map(|sidecar| drop.stamp(&sidecar).unwrap().written());
        FinishedFile { name: name.to_owned(), digest: digest.to_owned(), stamp: drop.stamp(name).unwrap(), sidecar }
    }

    /// Otherwise the new file would be archived unread, and reconciliation would show no gap.
    #[test]
    fn file_that_replaced_a_read_one_is_not_archived() {
        for newer in [["newer", "newer"], ["newer", "old"], ["old", "newer"]] {
            let folder = tempfile::tempdir().unwrap();
            let drop = DropFolder::new(folder.path().into(), vec!["*.dbf".into()], Duration::ZERO).with_sidecar(Some("fpt"));
            let files = ["a.dbf", "a.fpt"].map(|name| folder.path().join(name));
            let waiting = || files.each_ref().map(|file| fs::read_to_string(file).unwrap());
            for file in &files {
                fs::write(file, "old").unwrap();
            }
            let read = [finished_file(&drop, "a.dbf", "1111111111111111")];
            let pair = drop.pair_if_unchanged(&read[0]).unwrap().unwrap();
            for (file, text) in files.iter().zip(newer).filter(|(_, text)| *text != "old") {
                fs::write(file, text).unwrap();
            }
            assert!(drop.move_to_subfolder(&read, ".done").unwrap().is_empty());
            assert_eq!(waiting(), newer, "replaced before the last check");
            assert_eq!(drop.move_checked(&pair, &read[0].digest, ".done").unwrap(), None);
            assert_eq!(waiting(), newer, "replaced between the last check and the move");
            assert_eq!(fs::read_dir(folder.path().join(".done")).unwrap().count(), 0);
        }
    }

    /// On some shares a move changes the mtime. The test simulates that by changing it between the check and the move.
    #[test]
    fn move_that_changes_the_mtime_is_verified_by_content() {
        for (memo, is_moved) in [("old", true), ("new", false)] {
            let folder = tempfile::tempdir().unwrap();
            let drop = DropFolder::new(folder.path().into(), vec!["*.dbf".into()], Duration::ZERO).with_sidecar(Some("fpt"));
            let write = |name: &str, text: &str, seconds: u64| {
                fs::write(folder.path().join(name), text).unwrap();
                let file = fs::File::options().write(true).open(folder.path().join(name)).unwrap();
                file.set_modified(std::time::UNIX_EPOCH + Duration::from_secs(seconds)).unwrap();
            };
            write("a.dbf", "old", 1);
            write("a.fpt", "old", 1);
            let (_, digest) = stamp_and_digest(&drop, "a.dbf").unwrap();
            let pair = drop.pair_if_unchanged(&finished_file(&drop, "a.dbf", &digest)).unwrap().unwrap();
            write("a.dbf", "old", 2);
            write("a.fpt", memo, 2);
            drop.ensure_subfolder(".done").unwrap();
            let moved = drop.move_checked(&pair, &digest, ".done").unwrap();
            assert_eq!(
                moved.map(|moved| moved.as_read),
                is_moved.then_some((3, 2, 0)),
                "the watcher gets the new size and mtime"
            );
            assert_eq!(["a.dbf", "a.fpt"].map(|name| folder.path().join(name).exists()), [!is_moved; 2]);
        }
    }

    /// Otherwise the new memo file would be paired with the old table in a reread.
    #[test]
    fn pair_gets_the_same_suffix_if_only_one_name_is_taken() {
        let folder = tempfile::tempdir().unwrap();
        let drop = DropFolder::new(folder.path().into(), vec!["*.dbf".into()], Duration::ZERO).with_sidecar(Some("fpt"));
        for (names, digest) in [(vec!["a.dbf"], "1111111111111111"), (vec!["a.dbf", "a.fpt"], "2222222222222222")] {
            names.iter().for_each(|name| fs::write(folder.path().join(name), digest).unwrap());
            drop.move_to_subfolder(&[finished_file(&drop, "a.dbf", digest)], ".done").unwrap();
        }
        let sidecars = ["a.dbf", "a.dbf.2222222222222222"].map(|name| drop.child_folder(".done").sidecar_name(name).unwrap());
        assert_eq!(sidecars, [None, Some("a.fpt.2222222222222222".to_owned())]);
    }

    #[test]
    fn archiving_does_not_overwrite_an_existing_name() {
        let folder = tempfile::tempdir().unwrap();
        let drop = DropFolder::new(folder.path().into(), vec!["*".into()], Duration::ZERO);
        for digest in ["1111111111111111", "2222222222222222"] {
            fs::write(folder.path().join("a.csv"), digest).unwrap();
            drop.move_to_subfolder(&[finished_file(&drop, "a.csv", digest)], ".done").unwrap();
        }
        assert_eq!(fs::read_to_string(folder.path().join(".done/a.csv")).unwrap(), "1111111111111111");
        assert!(folder.path().join(".done/a.csv.2222222222222222").exists());
    }

    /// A file that cannot be moved would block all later files.
    #[test]
    fn maximum_length_name_can_be_quarantined_twice() {
        let folder = tempfile::tempdir().unwrap();
        let drop = DropFolder::new(folder.path().into(), vec!["TK*.csv".into()], Duration::ZERO);
        let name = format!("TK{}.csv", "名".repeat(83));
        for digest in ["1111111111111111", "2222222222222222"] {
            fs::write(folder.path().join(&name), digest).unwrap();
            drop.write_error_report(".quarantine", &name, "[]").unwrap();
            let moved = drop.move_to_subfolder(&[finished_file(&drop, &name, digest)], ".quarantine").unwrap();
            assert!(drop.wants(&original_name(&moved[0].file)));
        }
        assert_eq!(fs::read_dir(folder.path().join(".quarantine")).unwrap().count(), 3);
    }

    #[test]
    fn archiving_follows_only_a_symlink_owned_by_the_operator() {
        let (folder, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let drop = DropFolder::new(folder.path().into(), vec!["*".into()], Duration::ZERO);
        let archive = |name: &str| {
            fs::write(folder.path().join(name), "").unwrap();
            drop.move_to_subfolder(&[finished_file(&drop, name, "")], ".done").is_ok()
        };
        std::os::unix::fs::symlink(elsewhere.path(), folder.path().join(".done")).unwrap();
        assert!(archive("a.csv"));
        // Only root can change the owner of a symlink.
        if std::os::unix::fs::lchown(folder.path().join(".done"), Some(65_533), None).is_ok() {
            assert!(!archive("b.csv") && !elsewhere.path().join("b.csv").exists());
        }
    }
}
