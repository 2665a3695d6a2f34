//! Scans a drop folder for ready files: those that match a glob, have not changed for the settle time, and are not open for
//! writing.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs, io,
    os::unix::ffi::OsStrExt,
    sync::{Arc, PoisonError},
    time::Duration,
};

use encoding_rs::GB18030;
use tokio::time::Instant;

use super::{DropFolder, ScannedFile};
use crate::file::{FOLDER, archive::decode_file_name, folder::MARKER};
use files::{durable, permissions};
use formats::{glob::matches, sidecar::SidecarIndex};

/// The result of a folder scan: the ready files, and how long to wait for the next file to settle.
pub struct ScanResult {
    /// The names of the ready files, sorted.
    pub ready: Vec<String>,
    pub wait: Option<Duration>,
    /// The number of files that match no object of the system.
    pub unmatched: usize,
    /// Files that have settled, and that a process still has open for writing.
    pub open: Vec<String>,
}

impl DropFolder {
    /// Scans the folder and returns the matching files that are ready to read, and how long to wait for the next. A file is
    /// ready once its metadata has stayed the same for the `settle` time, unless a process is writing it and it has no `.ok`
    /// marker.
    pub fn scan(&mut self) -> io::Result<ScanResult> {
        permissions::folder_in(&self.path)?;
        let (names, unmatched) = self.first_matching_names()?;
        let extension = self.sidecar_extension.filter(|_| !names.is_empty());
        let sidecar_names = match extension {
            Some(extension) => self.list_sidecars(&names, extension)?,
            None => Vec::new(),
        };
        let sidecars = SidecarIndex::with_extension(&sidecar_names, extension.unwrap_or_default());
        let (mut scanned, mut failed) = (Vec::new(), Vec::new());
        let mut stamp_of = |name: &str| self.stamp_if_there(name).map_err(|error| failed.push((name.to_owned(), error))).ok()?;
        for name in &names {
            let Some(stamp) = stamp_of(name) else { continue };
            let sidecar = sidecars.find(name).and_then(|sidecar| Some((sidecar.to_owned(), stamp_of(sidecar)?)));
            let previous = self.scanned.get(name).filter(|previous| previous.stamp == stamp && previous.sidecar == sidecar);
            scanned.push((name.clone(), previous.map(|previous| previous.since), stamp, sidecar));
        }
        let ready = self.handle_stat_failures(failed, scanned.is_empty())?;
        // New files get the same start time, so that they settle together and keep their name order.
        let now = Instant::now();
        let entry = |(name, since, stamp, sidecar)| (name, ScannedFile { stamp, sidecar, since: Option::unwrap_or(since, now) });
        self.scanned = Arc::new(scanned.into_iter().map(entry).collect());
        let mut scan = ScanResult { ready, wait: None, unmatched, open: Vec::new() };
        for (name, entry) in &*self.scanned {
            match self.settle.checked_sub(now.duration_since(entry.since)).filter(|left| !left.is_zero()) {
                None => scan.ready.push(name.clone()),
                Some(left) => scan.wait = Some(scan.wait.map_or(left, |wait| wait.min(left))),
            }
        }
        let sidecar = |name: &str| self.scanned.get(name)?.sidecar.as_ref().map(|(sidecar, _)| sidecar.as_str());
        let settled = scan.ready.iter().flat_map(|name| sidecar(name).into_iter().chain([name.as_str()]));
        let written = self.open_for_writing(&settled.collect());
        let is_written = |name: &str| written.contains(name) || sidecar(name).is_some_and(|sidecar| written.contains(sidecar));
        (scan.open, scan.ready) = scan.ready.into_iter().partition(|name| is_written(name) && !self.has_marker(name));
        Ok(scan)
    }

    /// Handles the files whose metadata a scan could not read. Fails if any of them did not fail in the previous scan too.
    /// Otherwise returns an empty list, so that they are skipped.
    ///
    /// If `are_all` says that every file failed, returns their names to be treated as ready. Reading them then reports the
    /// cause without blocking the source objects that wait for this folder.
    fn handle_stat_failures(&self, failed: Vec<(String, io::Error)>, are_all: bool) -> io::Result<Vec<String>> {
        let names: Vec<String> = failed.iter().map(|(name, _)| name.clone()).collect();
        let failing = names.iter().cloned().collect();
        let previously_failed = std::mem::replace(&mut *self.failed.lock().unwrap_or_else(PoisonError::into_inner), failing);
        if let Some((_, error)) = failed.into_iter().find(|(name, _)| !previously_failed.contains(name)) {
            return Err(error);
        }
        if names.is_empty() || !are_all {
            return Ok(Vec::new());
        }
        // If the folder can be listed but not entered, the error is the folder's.
        fs::metadata(self.path.join(".")).map(|_| names)
    }

    /// Streams all file names, of which there may be millions. Listing errors are passed on, because a partial listing would
    /// let later files overtake earlier ones.
    fn listing(&self) -> io::Result<impl Iterator<Item = io::Result<String>>> {
        let name = move |entry: fs::DirEntry| self.decode_name(&entry.file_name());
        Ok(fs::read_dir(&self.path)?.filter_map(move |entry| entry.map(name).transpose()))
    }

    /// Lists the sidecar files with the given extension that belong to `main_files`.
    fn list_sidecars(&self, main_files: &[String], extension: &str) -> io::Result<Vec<String>> {
        let mut result = Ok(());
        let all = self.listing()?.map_while(|name| name.map_err(|error| result = Err(error)).ok());
        let sidecars = SidecarIndex::select_sidecars(all, main_files, extension);
        result.map(|()| sidecars)
    }

    /// Returns the sorted names of the first files that match this source object's patterns, up to the scan limit, and the
    /// number of files that match no object of the system.
    fn first_matching_names(&self) -> io::Result<(Vec<String>, usize)> {
        let (mut names, mut unmatched) = (BTreeSet::new(), 0);
        for name in self.listing()? {
            let name = name?;
            if self.wants(&name) {
                names.insert(name);
                if names.len() > self.scan_limit {
                    names.pop_last();
                }
            } else {
                unmatched += usize::from(self.is_unmatched(&name));
            }
        }
        Ok((Vec::from_iter(names), unmatched))
    }

    /// Lists the files that match this source object's patterns, up to the scan limit. Includes files that are still changing,
    /// and files whose metadata cannot be read right now.
    pub fn matching_names(&self) -> io::Result<Vec<String>> {
        let waits = |name: &String| self.wants(name) && !matches!(self.stamp_if_there(name), Ok(None));
        let name = |entry: fs::DirEntry| entry.file_name().into_string().ok().filter(waits);
        fs::read_dir(&self.path)?.filter_map(|entry| entry.map(name).transpose()).take(self.scan_limit).collect()
    }

    /// Returns a directory entry's name as UTF-8, renaming the file on disk if the name is in GBK, as Chinese Windows sends it.
    /// Returns `None` if that rename fails. Some GBK names are also valid UTF-8, so the reading that matches a file pattern
    /// wins.
    fn decode_name(&self, raw: &OsStr) -> Option<String> {
        let Some(text) = raw.to_str() else {
            return self.rename(raw, GB18030.decode_without_bom_handling(raw.as_bytes()).0.into_owned());
        };
        let fits = |name: &str| self.all_globs().iter().any(|glob| matches(glob, name));
        if text.is_ascii() || fits(text) {
            return Some(text.to_owned());
        }
        match decode_file_name(raw.as_bytes()) {
            Some(name) if fits(&name) => self.rename(raw, name),
            _ => Some(text.to_owned()),
        }
    }

    /// Renames a file to its UTF-8 name. Returns `None` if that name is taken or the rename fails.
    fn rename(&self, raw: &OsStr, name: String) -> Option<String> {
        let to = self.checked_path(&name).ok().filter(|_| is_final_name(&name))?;
        let renamed = durable::rename_if_free(&self.path.join(raw), &to);
        if let Err(error) = &renamed
            && error.kind() != io::ErrorKind::NotFound
            && self.wants(&name)
        {
            let reason = error.kind().to_string();
            tracing::warn!(code = %FOLDER, reason, "a file with a GBK name is skipped because it cannot be renamed");
        }
        renamed.ok()?.then_some(name)
    }

    pub(super) fn wants(&self, name: &str) -> bool {
        is_final_name(name) && self.globs.iter().any(|glob| matches(glob, name))
    }

    fn is_unmatched(&self, name: &str) -> bool {
        let Some(others) = &self.others else { return false };
        is_final_name(name)
            && !name.ends_with(MARKER)
            && !others.iter().any(|glob| matches(glob, name))
            && self.stamp(name).is_ok()
    }
}

/// Returns whether a name belongs to a finished file: not hidden, not a temporary upload name, and not an Office lock file.
pub fn is_final_name(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    let is_hidden = lower.starts_with('.') || lower.starts_with("~$");
    !is_hidden && ![".tmp", ".part", ".filepart", "~"].iter().any(|end| lower.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_settled_regular_files_are_ready() {
        let folder = tempfile::tempdir().unwrap();
        let put = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        for name in ["b.csv", "a.csv", "c.csv.tmp", ".d.csv", "e.part", "f.txt"] {
            put(name, "x");
        }
        std::os::unix::fs::symlink("/etc/passwd", folder.path().join("link.csv")).unwrap();
        fs::create_dir(folder.path().join("folder.csv")).unwrap();
        let mut drop = DropFolder::new(
            folder.path().into(),
            vec!["*.csv".into(), "*.tmp".into(), "*.part".into()],
            Duration::from_millis(60),
        );
        drop.count_unmatched(vec!["*.dbf".into()]);
        let first = drop.scan().unwrap();
        assert_eq!(first.unmatched, 1);
        assert!(first.ready.is_empty() && first.wait.is_some());
        tokio::time::sleep(Duration::from_millis(70)).await;
        put("b.csv", "xx");
        assert_eq!(drop.scan().unwrap().ready, ["a.csv"]);
        tokio::time::sleep(Duration::from_millis(70)).await;
        assert_eq!(drop.scan().unwrap().ready, ["a.csv", "b.csv"]);
        assert!(drop.open("link.csv").is_err() && drop.open("../x").is_err() && drop.open("a.csv").is_ok());
    }

    /// It would be rejected as a damaged workbook and become a dead letter.
    #[test]
    fn office_lock_file_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["201707.xlsx", "~$201707.xlsx"] {
            fs::write(folder.path().join(name), "x").unwrap();
        }
        let mut drop = DropFolder::new(folder.path().into(), vec!["*.xlsx".into()], Duration::ZERO);
        assert_eq!(drop.scan().unwrap().ready, ["201707.xlsx"]);
    }

    /// The GBK bytes of 医院 are two Cyrillic characters in UTF-8.
    #[test]
    fn name_valid_as_gbk_and_utf_8_is_decoded_to_match_the_glob() {
        let folder = tempfile::tempdir().unwrap();
        for name in [OsStr::from_bytes(b"\xd2\xbd\xd4\xba1.csv"), OsStr::new("é.csv")] {
            fs::write(folder.path().join(name), "").unwrap();
        }
        let ready = |glob: &str| DropFolder::new(folder.path().into(), vec![glob.into()], Duration::ZERO).scan().unwrap().ready;
        assert_eq!(ready("医院*.csv"), ["医院1.csv"]);
        assert_eq!(ready("*.csv"), ["é.csv", "医院1.csv"]);
    }

    #[test]
    fn unmatched_files_do_not_use_up_the_scan_limit() {
        let folder = tempfile::tempdir().unwrap();
        for name in (0..40).map(|number| format!("{number}.ok")).chain(["c.csv", "a.csv", "b.csv", "B.OK"].map(str::to_owned)) {
            fs::write(folder.path().join(name), "").unwrap();
        }
        let pairs = DropFolder::new(folder.path().into(), vec!["*.csv".into()], Duration::ZERO).with_sidecar(Some("ok"));
        let mut drop = DropFolder { scan_limit: 2, ..pairs };
        assert_eq!(drop.scan().unwrap().ready, ["a.csv", "b.csv"]);
        assert_eq!(drop.matching_names().unwrap().len(), 2);
        assert_eq!(drop.first_matching_names().unwrap().0.len(), 2, "no more are kept in memory");
        assert_eq!(["a.csv", "b.csv"].map(|name| drop.sidecar_name(name).unwrap()), [None, Some("B.OK".to_owned())]);
    }

    #[test]
    fn folder_whose_files_fail_stat_is_not_treated_as_empty() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(format!("{}.csv", "a".repeat(240))), "").unwrap();
        // Permissions do not apply to root. Instead, this path resolves to the folder but is too long once the file name is
        // added.
        let long = format!("{}{}", folder.path().display(), "/.".repeat((4000 - folder.path().as_os_str().len()) / 2));
        assert!(fs::read_dir(&long).is_ok());
        let drop = || DropFolder::new(long.as_str().into(), vec!["*.csv".into()], Duration::ZERO);
        let mut alone = drop();
        assert!(alone.scan().is_err());
        // The second scan succeeds, so that the file does not block SFTP fetches and later objects forever.
        assert_eq!(alone.scan().unwrap().ready.len(), 1);
        // A single failed stat must not let a later file overtake it.
        fs::write(folder.path().join("b.csv"), "").unwrap();
        let mut both = drop();
        assert_eq!(both.matching_names().unwrap().len(), 2);
        assert!(both.scan().is_err());
        assert_eq!(both.scan().unwrap().ready, ["b.csv"]);
    }
}
