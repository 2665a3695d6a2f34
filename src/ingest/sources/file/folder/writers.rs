//! Finds files that a process on this machine has open for writing.
//!
//! Linux shows the descriptors of processes that run as the same user in the same container; root sees those of all users. Other
//! writers, such as NFS clients, stay invisible.

use std::{
    collections::BTreeSet,
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use super::{DropFolder, FileStamp};

impl DropFolder {
    /// Returns the names in `files` that some process has open for writing, as far as `/proc` shows. Writers on other machines,
    /// such as NFS clients, are not seen.
    pub fn open_for_writing(&self, files: &BTreeSet<&str>) -> BTreeSet<String> {
        if files.is_empty() {
            return BTreeSet::new();
        }
        let is_process = |path: &PathBuf| path.file_name().and_then(|name| name.to_str()?.parse::<u32>().ok()).is_some();
        let descriptors = entries(Path::new("/proc")).filter(is_process).flat_map(|process| entries(&process.join("fd")));
        descriptors.filter_map(|descriptor| self.written_through(&descriptor, files)).collect()
    }

    /// Returns the name of the file behind `descriptor`, a link in `/proc/<pid>/fd`, if it is one of `files` in this folder and
    /// is open for writing.
    fn written_through(&self, descriptor: &Path, files: &BTreeSet<&str>) -> Option<String> {
        // The name is compared first, because following the link to an unrelated file may hang on a dead mount.
        let target = fs::read_link(descriptor).ok()?;
        let name = *files.get(target.file_name()?.to_str()?)?;
        // The permissions of the link show the access mode of the descriptor.
        let is_writable = fs::symlink_metadata(descriptor).ok()?.mode() & 0o200 != 0;
        let (open, expected) = (FileStamp::of(&fs::metadata(descriptor).ok()?), self.stamp(name).ok()?);
        (is_writable && (open.device, open.inode) == (expected.device, expected.inode)).then(|| name.to_owned())
    }
}

/// Lists a `/proc` folder. Yields nothing if its process has ended or belongs to another user.
fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}
