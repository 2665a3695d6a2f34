//! Creates, reads and atomically replaces the key file.

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
};

use super::{BAD_KEYS, Keys, format};
use crypto::cipher::Suite;
use errors::Fault;
use files::{durable, text_file};

impl Keys {
    /// Reads the key file. If it does not exist, creates it with random keys of `suite`, readable only by its owner.
    pub fn load_or_create(path: &Path, suite: Suite) -> Result<Self, Fault> {
        if matches!(path.try_exists(), Ok(false)) {
            let keys = Self::generate(suite).map_err(|text| fault(path, &text))?;
            // If another process creates the file at the same time, that process's keys win.
            write_private(path, &format::write(&keys)?).map_err(|error| fault(path, &error.to_string()))?;
        }
        Self::load(path)
    }

    /// Reads the key file without creating it, for read-only commands. Newly generated keys would not match the existing
    /// database.
    pub fn load(path: &Path) -> Result<Self, Fault> {
        let text =
            text_file::read(path).map_err(|error| fault(path, &format!("the key file cannot be read: {}", error.kind())))?;
        format::read(&text).map_err(|error| error.in_file(path.display().to_string()))?.ok_or_else(|| {
            fault(path, "the key file is malformed")
                .expected("hmac, aes and ledger, 64 hex digits each, or sm4 with 32 in place of aes")
        })
    }

    /// Atomically replaces the key file with these keys.
    ///
    /// # Errors
    /// The file cannot be written (the old file is then kept), or it cannot be flushed.
    pub fn replace(&self, path: &Path) -> Result<(), Fault> {
        // Write through a symlink instead of replacing it, because others read its target.
        let real = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let written = write_temporary(&real, &format::write(self)?).and_then(|temp_path| fs::rename(temp_path, &real));
        written.and_then(|()| durable::flush_name(&real)).map_err(|error| {
            // Do not suggest restoring a backup: it may lack keys that already encrypt data in the database.
            fault(path, &format!("the key file cannot be written: {error}")).hint(
                "free disk space, grant write permission or pass `--out`, then run the command again. Keep the key \
                     file that is in use",
            )
        })
    }
}

/// Writes `text` to a temporary file next to `path` and returns its path, so that a partial key file is never visible.
///
/// When run as root, gives the file to the owner of the existing file or of its directory. The hub's user could not read it
/// otherwise.
fn write_temporary(path: &Path, text: &str) -> std::io::Result<PathBuf> {
    use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown};
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    let temp_path = path.with_extension(format!("new-{}", std::process::id()));
    // A leftover temporary file would keep its owner and permissions.
    let _ = fs::remove_file(&temp_path);
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temp_path)?;
    file.write_all(text.as_bytes())?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    let owner = fs::metadata(path).or_else(|_| fs::metadata(folder));
    if let (0, Ok(owner)) = (file.metadata()?.uid(), owner) {
        chown(&temp_path, Some(owner.uid()), Some(owner.gid()))?;
    }
    // Preserve the group, because the service may read the file through group permission.
    if let Ok(old) = fs::metadata(path)
        && chown(&temp_path, None, Some(old.gid())).is_ok()
    {
        file.set_permissions(fs::Permissions::from_mode(old.mode() & 0o640))?;
    }
    file.sync_all()?;
    Ok(temp_path)
}

/// Atomically creates the file `path` with `text`, readable only by its owner. An existing file is left unchanged, which is not
/// an error.
fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    let temp_path = write_temporary(path, text)?;
    let linked = fs::hard_link(&temp_path, path);
    fs::remove_file(&temp_path)?;
    match linked {
        Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => Err(error),
        // Make the file durable, because the database is bound to these keys next.
        _ => durable::flush_name(path),
    }
}

fn fault(path: &Path, message: &str) -> Fault {
    Fault::new(BAD_KEYS, message).in_file(path.display().to_string()).hint("restore it from a backup, or set `keys.file`")
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::event::IdScheme;

    #[test]
    fn load_or_create_writes_an_owner_only_key_file() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/keys.toml");
        assert_eq!(Keys::load(&path).map(|_| ()).unwrap_err().code, BAD_KEYS);
        assert!(!path.exists(), "`load` must not create the file");
        let first = Keys::load_or_create(&path, Suite::Aes).unwrap();
        let second = Keys::load_or_create(&path, Suite::Aes).unwrap();
        assert!((first.hmac, first.encryption, &first.ledger) == (second.hmac, second.encryption, &second.ledger));
        assert_eq!((first.ids, second.ids), (IdScheme::Prefixed, IdScheme::Prefixed));
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, text.replace("ids = 2\n", "")).unwrap();
        let old = Keys::load(&path).unwrap();
        assert_eq!((old.ids, old.next().unwrap().ids), (IdScheme::Hashed, IdScheme::Hashed), "a rotation keeps the id scheme");
        assert_ne!(first.hmac, first.encryption.as_bytes());
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(path.parent().unwrap()).unwrap().count(), 1, "no half-written file is left");
    }

    #[test]
    fn key_file_written_by_root_belongs_to_the_folder_owner() {
        use std::os::unix::fs::{MetadataExt, chown};
        let dir = tempfile::tempdir().unwrap();
        // Only root can change the owner. For any other user, the folder and the file are both that user's.
        let _ = chown(dir.path(), Some(65_534), Some(65_534));
        let (file, folder) = (dir.path().join("keys.toml"), dir.path().metadata().unwrap());
        Keys::load_or_create(&file, Suite::Aes).unwrap();
        assert_eq!((file.metadata().unwrap().uid(), file.metadata().unwrap().gid()), (folder.uid(), folder.gid()));
    }

    #[test]
    fn replace_follows_a_symlink_and_keeps_permissions() {
        use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
        let dir = tempfile::tempdir().unwrap();
        let (shared, link) = (dir.path().join("shared.toml"), dir.path().join("keys.toml"));
        let old = Keys::load_or_create(&shared, Suite::Aes).unwrap();
        fs::set_permissions(&shared, fs::Permissions::from_mode(0o640)).unwrap();
        symlink(&shared, &link).unwrap();
        old.next().unwrap().replace(&link).unwrap();
        assert!(Keys::load(&shared).unwrap().previous.is_some() && link.is_symlink());
        assert_eq!(shared.metadata().unwrap().mode() & 0o777, 0o640);
    }

    /// After `keys rotate --finish` on a full disk, the file in use may be the only one with the new keys.
    #[test]
    fn write_error_does_not_advise_restoring_a_backup() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        let fault =
            Keys::load_or_create(&path, Suite::Aes).unwrap().replace(&path.join("below-a-file.toml")).unwrap_err().to_string();
        assert!(fault.contains("cannot be written") && !fault.contains("restore"), "{fault}");
    }

    /// A copy of the file may have been saved on Windows.
    #[test]
    fn reads_a_key_file_in_utf16_or_gbk() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        let text = format!("\u{feff}{}", format::write(&Keys::dry_run()).unwrap());
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let gbk = [b"# \xd5\xc5\xc8\xfd\r\n".as_slice(), format::write(&Keys::dry_run()).unwrap().as_bytes()].concat();
        for bytes in [utf16, gbk] {
            fs::write(&path, bytes).unwrap();
            assert!(Keys::load(&path).unwrap().encryption == Keys::dry_run().encryption);
        }
    }

    #[test]
    fn rejects_a_damaged_key_file_and_keeps_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        for text in ["", "hmac = 1", "hmac = \"00\"\naes = \"00\"\nledger = \"00\"", "x = \"\"", "\u{feff}"] {
            fs::write(&path, text).unwrap();
            assert_eq!(Keys::load_or_create(&path, Suite::Aes).map(|_| ()).unwrap_err().code, BAD_KEYS, "{text}");
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
    }
}
