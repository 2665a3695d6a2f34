//! Lists the files in the archive and the quarantine with their original names and read times.

use std::{
    collections::{HashMap, HashSet},
    fs, io,
    os::unix::fs::MetadataExt,
    path::Path,
};

use serde::{Deserialize, Serialize};

use crate::{
    file::{DONE, folder::original_name},
    repository::history::FileRead,
};
use files::{durable, permissions};
use formats::{
    glob::matches,
    sidecar::{DIGEST_SUFFIX_LEN, split_digest_suffix},
};

/// A file in the archive or the quarantine. Entries sort in the order in which they were read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct ArchivedFile {
    /// When the file was read, or else when it was moved there, in Unix milliseconds.
    pub at: i64,
    pub folder: String,
    pub name: String,
    /// The original name, if `name` was shortened to fit a digest suffix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    whole: Option<String>,
}

impl ArchivedFile {
    /// Returns the name that the file had in the drop folder.
    pub fn original_name(&self) -> String {
        self.whole.clone().unwrap_or_else(|| original_name(Path::new(&self.name)))
    }
}

/// The read times of one object's files, by name and by the digest suffix that is added on a name collision.
#[derive(Default)]
pub(super) struct ReadTimes {
    named: HashMap<String, i64>,
    digests: HashMap<String, i64>,
    /// Names under which several files were read.
    reused: HashSet<String>,
    /// The original names of files too long for a digest suffix, keyed by their shortened archive names.
    shortened: HashMap<String, String>,
}

impl ReadTimes {
    /// Indexes the read times of a source object's files by name and by digest. `reads` must be ordered oldest first.
    pub fn new(reads: &[FileRead]) -> Self {
        let mut times = Self::default();
        for read in reads {
            times.add_file(&read.file, &read.digest, read.at);
        }
        times
    }

    fn add_file(&mut self, name: &str, digest: &str, at: i64) {
        let digest: String = digest.chars().take(DIGEST_SUFFIX_LEN).collect();
        let suffixed = durable::with_suffix(name, &format!(".{digest}"));
        if !suffixed.starts_with(name) {
            self.shortened.insert(suffixed, name.to_owned());
        }
        if self.named.contains_key(name) {
            self.reused.insert(name.to_owned());
        }
        // The first file of a name is archived without a digest suffix.
        self.named.entry(name.to_owned()).or_insert(at);
        self.digests.entry(digest).or_insert(at);
    }

    /// Returns whether several files had this name, so that a later one may have replaced the first in the archive.
    pub fn is_reused(&self, name: &str) -> bool {
        self.reused.contains(name)
    }

    /// Returns when the file with this digest was first read, in Unix milliseconds, or `None` if it is unknown.
    pub fn time_by_digest(&self, digest: &str) -> Option<i64> {
        self.digests.get(digest.get(..DIGEST_SUFFIX_LEN)?).copied()
    }

    /// Returns when a file was read, in Unix milliseconds, judging only by its name in the archive. Returns `None` for an
    /// unknown name.
    pub fn time_by_name(&self, name: &str) -> Option<i64> {
        match split_digest_suffix(name) {
            Some((_, digest)) => self.digests.get(digest).copied(),
            None => self.named.get(name).copied(),
        }
    }
}

/// Lists the files of a subfolder that match `globs`, each with its read time.
pub(super) fn list_folder(inbox: &Path, folder: &str, globs: &[String], read_times: &ReadTimes) -> io::Result<Vec<ArchivedFile>> {
    permissions::reject_foreign_symlink(&inbox.join(folder))?;
    let entries = match fs::read_dir(inbox.join(folder)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    // Fail on a listing error. A partial listing would let the reread finish without the missing files.
    for entry in entries {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        // A quarantined file returns to the drop folder under its current name.
        let whole = read_times.shortened.get(&name).filter(|_| folder == DONE).cloned();
        let original = whole.clone().unwrap_or_else(|| original_name(Path::new(&name)));
        if name.ends_with(".fault.json") || !globs.iter().any(|glob| matches(glob, &original)) {
            continue;
        }
        let metadata = match entry.metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            metadata => metadata?,
        };
        if metadata.is_file() {
            // Moving a file sets its ctime.
            let at =
                read_times.time_by_name(&name).unwrap_or_else(|| metadata.ctime() * 1000 + metadata.ctime_nsec() / 1_000_000);
            found.push(ArchivedFile { at, folder: folder.to_owned(), name, whole });
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::folder::{DropFolder, FinishedFile};

    /// Shortening may remove the day from the middle of the name, and `--file` must still find the file.
    #[test]
    fn shortened_archive_name_maps_to_the_original_name() {
        let (inbox, globs) = (tempfile::tempdir().unwrap(), vec!["*20170702*.csv".to_owned()]);
        let folder = DropFolder::new(inbox.path().into(), globs.clone(), std::time::Duration::ZERO);
        let (name, mut read_times) = (format!("{0}20170702{0}.csv", "a".repeat(120)), ReadTimes::default());
        for (digest, at) in [("1".repeat(64), 1), ("2".repeat(64), 2)] {
            fs::write(inbox.path().join(&name), &digest).unwrap();
            read_times.add_file(&name, &digest, at);
            let stamp = folder.stamp(&name).unwrap();
            folder.move_to_subfolder(&[FinishedFile { name: name.clone(), digest, stamp, sidecar: None }], DONE).unwrap();
        }
        let mut found = list_folder(inbox.path(), DONE, &globs, &read_times).unwrap();
        found.sort();
        assert_eq!(
            found.iter().map(|entry| (entry.at, entry.original_name())).collect::<Vec<_>>(),
            [(1, name.clone()), (2, name)]
        );
    }
}
