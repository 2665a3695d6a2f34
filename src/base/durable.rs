//! Files that outlast a power cut: a name is on the disk only when its folder is flushed.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::Path,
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
    flush_folder(path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or_else(|| Path::new(".")))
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
