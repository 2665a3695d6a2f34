//! Files that outlast a power cut: a name is on the disk only when its folder is flushed.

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

use crate::private;

/// Bytes in the name of a file, on the file systems of Linux.
const LONGEST_NAME: usize = 255;

/// Flushes the names in a folder. Some shares cannot, and a folder may be closed to reading: that would fail at every try, when the
/// file is there already.
pub fn flush_folder(folder: &Path) -> io::Result<()> {
    match File::open(folder).and_then(|folder| folder.sync_all()) {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported | ErrorKind::PermissionDenied) => {
            Ok(())
        }
        flushed => flushed,
    }
}

/// Flushes the name of a file or folder that was made or renamed.
pub fn flush_name(path: &Path) -> io::Result<()> {
    flush_folder(private::folder_of(path).unwrap_or(path))
}

/// Writes a file, whole or not at all, into a folder that others use, with the rights of that folder. A link that somebody has put in
/// its place is replaced, not followed.
pub fn write(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    private::folder_in(folder)?;
    let part = folder.join(with_ending(&format!(".{name}"), ".part"));
    let _ = fs::remove_file(&part);
    let mut file = File::create_new(&part)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    private::as_its_folder(&part)?;
    fs::rename(&part, folder.join(name))?;
    flush_folder(folder)
}

/// Moves a file of the hub's own into a folder that others use, unless its name is taken there; says whether it has.
pub fn rename_if_free(from: &Path, to: &Path) -> io::Result<bool> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        Ok(()) => Ok(true),
        Err(error) if error == Errno::EXIST => Ok(false),
        // NFS has no such rename. What fails for another reason fails again.
        Err(_) => link_if_free(from, to),
    }
}

fn link_if_free(from: &Path, to: &Path) -> io::Result<bool> {
    match fs::hard_link(from, to) {
        Ok(()) => fs::remove_file(from).map(|()| true),
        Err(error) if error.kind() == ErrorKind::AlreadyExists || is_taken(to)? => Ok(false),
        // Without links a moment is left between look and move.
        Err(_) => fs::rename(from, to).map(|()| true),
    }
}

/// Whether something has this name. A look that fails does not say that it is free.
pub fn is_taken(path: &Path) -> io::Result<bool> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        looked => looked.map(|_| true),
    }
}

/// What a look has found; none where its file is missing. What cannot be looked at is not missing.
pub fn found<T>(looked: io::Result<T>) -> io::Result<Option<T>> {
    match looked {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        looked => looked.map(Some),
    }
}

/// Whether two looks have seen one file. A removed file that nobody has open may pass for a new one, which gets its inode.
pub fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    (one.dev(), one.ino()) == (other.dev(), other.ino())
}

/// A name with a short ending behind it. One that would get too long loses its middle: patterns go by its beginning and its end.
pub fn with_ending(name: &str, ending: &str) -> String {
    let over = (name.len() + ending.len()).saturating_sub(LONGEST_NAME);
    if over == 0 {
        return format!("{name}{ending}");
    }
    let from = name.len().saturating_sub(over) / 2;
    format!("{}{}{ending}", &name[..name.floor_char_boundary(from)], &name[name.ceil_char_boundary(from + over)..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_that_cannot_be_flushed_fails_nothing_and_one_that_is_gone_does() {
        // It answers as such shares do.
        flush_folder(Path::new("/proc")).unwrap();
        flush_name(Path::new("keys.toml")).unwrap();
        assert!(flush_name(Path::new("no-such-folder/keys.toml")).is_err());
    }

    #[test]
    fn a_move_replaces_nothing() {
        for moves in [rename_if_free as fn(&Path, &Path) -> io::Result<bool>, link_if_free] {
            let dir = tempfile::tempdir().unwrap();
            let [own, taken, free] = ["own", "taken", "free"].map(|name| dir.path().join(name));
            fs::write(&own, "own").unwrap();
            fs::write(&taken, "kept").unwrap();
            assert_eq!([moves(&own, &taken).unwrap(), moves(&own, &free).unwrap()], [false, true]);
            assert!(moves(&own, &dir.path().join("other")).is_err(), "it is gone");
            assert!(is_taken(&taken).unwrap() && !is_taken(&own).unwrap() && is_taken(&taken.join("below")).is_err());
            assert_eq!([taken, free].map(|file| fs::read_to_string(file).unwrap()), ["kept", "own"]);
        }
    }

    #[test]
    fn nothing_is_written_through_a_link() {
        let dir = tempfile::tempdir().unwrap();
        let other = dir.path().join("other");
        fs::write(&other, "kept").unwrap();
        for name in ["a", ".a.part"] {
            std::os::unix::fs::symlink(&other, dir.path().join(name)).unwrap();
        }
        assert!(private::as_its_folder(&dir.path().join("a")).is_err());
        write(dir.path(), "a", b"new").unwrap();
        assert_eq!([other, dir.path().join("a")].map(|file| fs::read_to_string(file).unwrap()), ["kept", "new"]);
    }
}
