//! Crash-safe file operations. A new file name is durable only after its directory is fsynced.

use std::{
    fs::{self, File, Metadata},
    io::{self, ErrorKind, Write},
    os::unix::fs::MetadataExt,
    path::Path,
};

use rustix::{
    fs::{CWD, RenameFlags, renameat_with},
    io::Errno,
};

use crate::permissions;

/// The maximum length of a file name on Linux, in bytes.
const MAX_NAME_BYTES: usize = 255;

/// Fsyncs a directory. Succeeds if a network share does not support it or the directory is unreadable, because every retry
/// would fail although the file is in place.
pub fn flush_folder(folder: &Path) -> io::Result<()> {
    match File::open(folder).and_then(|folder| folder.sync_all()) {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported | ErrorKind::PermissionDenied) => {
            Ok(())
        }
        flushed => flushed,
    }
}

/// Fsyncs the parent directory of a file or directory that was created or renamed.
pub fn flush_name(path: &Path) -> io::Result<()> {
    flush_folder(permissions::folder_of(path).unwrap_or(path))
}

/// Atomically writes a file into a shared directory, with that directory's permissions. A symlink at the target is replaced,
/// not followed.
pub fn write(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    permissions::folder_in(folder)?;
    let part = folder.join(with_suffix(&format!(".{name}"), ".part"));
    let _ = fs::remove_file(&part);
    let mut file = File::create_new(&part)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    permissions::inherit_permissions(&part)?;
    fs::rename(&part, folder.join(name))?;
    flush_folder(folder)
}

/// Moves the file `from` to `to` without overwriting. Returns false, and moves nothing, if `to` already exists.
pub fn rename_if_free(from: &Path, to: &Path) -> io::Result<bool> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        Ok(()) => Ok(true),
        Err(error) if error == Errno::EXIST => Ok(false),
        // NFS does not support `NOREPLACE`. Any other cause of failure recurs in the fallback.
        Err(_) => link_if_free(from, to),
    }
}

fn link_if_free(from: &Path, to: &Path) -> io::Result<bool> {
    match fs::hard_link(from, to) {
        Ok(()) => fs::remove_file(from).map(|()| true),
        Err(error) if error.kind() == ErrorKind::AlreadyExists || is_taken(to)? => Ok(false),
        // Without hard links, a short race remains between the check and the rename.
        Err(_) => fs::rename(from, to).map(|()| true),
    }
}

/// Returns whether the path exists, without following symlinks. Errors other than "not found" are returned.
pub fn is_taken(path: &Path) -> io::Result<bool> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        result => result.map(|_| true),
    }
}

/// Converts a "file not found" result to `None`. Other I/O errors are returned.
pub fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns whether both metadata have the same device and inode. A new file can reuse the inode of a deleted file that nobody
/// has open.
pub fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    (one.dev(), one.ino()) == (other.dev(), other.ino())
}

/// Appends the short suffix `ending` to a file name. A name that would exceed 255 bytes is shortened in the middle, because
/// file patterns match its start and end.
pub fn with_suffix(name: &str, ending: &str) -> String {
    let excess = (name.len() + ending.len()).saturating_sub(MAX_NAME_BYTES);
    if excess == 0 {
        return format!("{name}{ending}");
    }
    let from = name.len().saturating_sub(excess) / 2;
    format!("{}{}{ending}", &name[..name.floor_char_boundary(from)], &name[name.ceil_char_boundary(from + excess)..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flush_ignores_unsupported_folders_but_fails_on_missing_ones() {
        // `/proc` rejects fsync like such network shares do.
        flush_folder(Path::new("/proc")).unwrap();
        flush_name(Path::new("keys.toml")).unwrap();
        assert!(flush_name(Path::new("no-such-folder/keys.toml")).is_err());
    }

    #[test]
    fn move_never_overwrites_the_target() {
        for rename in [rename_if_free as fn(&Path, &Path) -> io::Result<bool>, link_if_free] {
            let dir = tempfile::tempdir().unwrap();
            let [source, taken, free] = ["own", "taken", "free"].map(|name| dir.path().join(name));
            fs::write(&source, "own").unwrap();
            fs::write(&taken, "kept").unwrap();
            assert_eq!([rename(&source, &taken).unwrap(), rename(&source, &free).unwrap()], [false, true]);
            assert!(rename(&source, &dir.path().join("other")).is_err(), "the source no longer exists");
            assert!(is_taken(&taken).unwrap() && !is_taken(&source).unwrap() && is_taken(&taken.join("below")).is_err());
            assert_eq!([taken, free].map(|file| fs::read_to_string(file).unwrap()), ["kept", "own"]);
        }
    }

    #[test]
    fn write_does_not_follow_symlinks() {
        let dir = tempfile::tempdir().unwrap();
        let other = dir.path().join("other");
        fs::write(&other, "kept").unwrap();
        for name in ["a", ".a.part"] {
            std::os::unix::fs::symlink(&other, dir.path().join(name)).unwrap();
        }
        assert!(permissions::inherit_permissions(&dir.path().join("a")).is_err());
        write(dir.path(), "a", b"new").unwrap();
        assert_eq!([other, dir.path().join("a")].map(|file| fs::read_to_string(file).unwrap()), ["kept", "new"]);
    }
}
