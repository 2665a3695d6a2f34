//! Creates, reads and atomically replaces the key file.

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
};

use ed25519_dalek::{SigningKey, VerifyingKey};
use serde::Deserialize;

use super::{BAD_KEYS, Keys, PreviousKeys};
use errors::Fault;
use files::{durable, text_file};
use model::event::IdScheme;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyFile {
    hmac: String,
    aes: String,
    ledger: String,
    before: Option<PreviousKeysSection>,
    #[serde(default)]
    retired: Vec<String>,
    /// The version of the record id scheme. Defaults to 1.
    ids: Option<u8>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PreviousKeysSection {
    aes: String,
    ledger: String,
}

impl Keys {
    /// Reads the key file. If it does not exist, creates it with random keys, readable only by its owner.
    pub fn load_or_create(path: &Path) -> Result<Self, Fault> {
        match text_file::read(path) {
            Ok(text) => Self::parse(&text)
                .ok_or_else(|| fault(path, "the key file is malformed").expected("hmac, aes and ledger, 64 hex digits each")),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Self::create(path),
            Err(error) => Err(fault(path, &error.to_string())),
        }
    }

    /// Reads the key file without creating it, for read-only commands. Newly generated keys would not match the existing
    /// database.
    pub fn load(path: &Path) -> Result<Self, Fault> {
        match fs::read(path) {
            Ok(_) => Self::load_or_create(path),
            Err(error) => Err(fault(path, &format!("the key file cannot be read: {}", error.kind()))),
        }
    }

    /// Atomically replaces the key file with these keys.
    ///
    /// # Errors
    /// The file cannot be written (the old file is then kept), or it cannot be flushed.
    pub fn replace(&self, path: &Path) -> Result<(), Fault> {
        // Write through a symlink instead of replacing it, because others read its target.
        let real = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let written = write_temporary(&real, &self.text()).and_then(|temp_path| fs::rename(temp_path, &real));
        written.and_then(|()| durable::flush_name(&real)).map_err(|error| {
            // Do not suggest restoring a backup: it may lack keys that already encrypt data in the database.
            fault(path, &format!("the key file cannot be written: {error}")).hint(
                "free disk space, grant write permission or pass `--out`, then run the command again. Keep the key \
                     file that is in use",
            )
        })
    }

    fn text(&self) -> String {
        let mut text = format!(
            "# Secrets of this hub. Keep a copy: without them identity numbers cannot be read again.\nhmac = \"{}\"\naes = \"{}\"\nledger = \"{}\"\n",
            hex::encode(self.hmac),
            hex::encode(self.aes),
            hex::encode(self.ledger.to_bytes())
        );
        if self.ids == IdScheme::Prefixed {
            text.push_str("\n# How the ids of records are made. It stays as it is.\nids = 2\n");
        }
        if !self.retired.is_empty() {
            let public: Vec<String> = self.retired.iter().map(|key| hex::encode(key.as_bytes())).collect();
            text.push_str(&format!("\n# Public keys by which older roots of the ledger are known.\nretired = {public:?}\n"));
        }
        if let Some(previous) = &self.previous {
            text.push_str(&format!(
                "\n# Until `civilhub keys rotate --finish` has encrypted and signed everything again.\n[before]\naes = \"{}\"\nledger = \"{}\"\n",
                hex::encode(previous.aes),
                hex::encode(previous.ledger.as_bytes())
            ));
        }
        text
    }

    fn parse(text: &str) -> Option<Self> {
        let file: KeyFile = toml::from_str(text).ok()?;
        let bytes = |hex_digits: &str| -> Option<[u8; 32]> { hex::decode(hex_digits).ok()?.try_into().ok() };
        let previous = |file: &PreviousKeysSection| {
            Some(PreviousKeys { aes: bytes(&file.aes)?, ledger: VerifyingKey::from_bytes(&bytes(&file.ledger)?).ok()? })
        };
        let previous = match &file.before {
            Some(file) => Some(previous(file)?),
            None => None,
        };
        let ids = match file.ids {
            None | Some(1) => IdScheme::Hashed,
            Some(2) => IdScheme::Prefixed,
            Some(_) => return None,
        };
        Some(Self {
            ids,
            hmac: bytes(&file.hmac)?,
            aes: bytes(&file.aes)?,
            ledger: Arc::new(SigningKey::from_bytes(&bytes(&file.ledger)?)),
            previous,
            retired: file.retired.iter().map(|key| VerifyingKey::from_bytes(&bytes(key)?).ok()).collect::<Option<_>>()?,
        })
    }

    fn create(path: &Path) -> Result<Self, Fault> {
        let keys = Self::generate().map_err(|text| fault(path, &text))?;
        write_private(path, &keys.text()).map_err(|error| fault(path, &error.to_string()))?;
        // Read the file back: if another process created it concurrently, that process's keys win.
        let text = fs::read_to_string(path).map_err(|error| fault(path, &error.to_string()))?;
        Self::parse(&text).ok_or_else(|| fault(path, "the key file is malformed"))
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

    #[test]
    fn load_or_create_writes_an_owner_only_key_file() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/keys.toml");
        assert_eq!(Keys::load(&path).map(|_| ()).unwrap_err().code, BAD_KEYS);
        assert!(!path.exists(), "`load` must not create the file");
        let first = Keys::load_or_create(&path).unwrap();
        let second = Keys::load_or_create(&path).unwrap();
        assert_eq!((first.hmac, first.aes, first.ledger.to_bytes()), (second.hmac, second.aes, second.ledger.to_bytes()));
        assert_eq!((first.ids, second.ids), (IdScheme::Prefixed, IdScheme::Prefixed));
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, text.replace("ids = 2\n", "")).unwrap();
        let old = Keys::load(&path).unwrap();
        assert_eq!((old.ids, old.next().unwrap().ids), (IdScheme::Hashed, IdScheme::Hashed), "a rotation keeps the id scheme");
        assert_ne!(first.hmac, first.aes);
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
        Keys::load_or_create(&file).unwrap();
        assert_eq!((file.metadata().unwrap().uid(), file.metadata().unwrap().gid()), (folder.uid(), folder.gid()));
    }

    #[test]
    fn replace_follows_a_symlink_and_keeps_permissions() {
        use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
        let dir = tempfile::tempdir().unwrap();
        let (shared, link) = (dir.path().join("shared.toml"), dir.path().join("keys.toml"));
        let old = Keys::load_or_create(&shared).unwrap();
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
        let fault = Keys::load_or_create(&path).unwrap().replace(&path.join("below-a-file.toml")).unwrap_err().to_string();
        assert!(fault.contains("cannot be written") && !fault.contains("restore"), "{fault}");
    }

    /// A copy of the file may have been saved on Windows.
    #[test]
    fn reads_a_key_file_in_utf16_or_gbk() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        let text = format!("\u{feff}{}", Keys::dry_run().text());
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let gbk = [b"# \xd5\xc5\xc8\xfd\r\n".as_slice(), Keys::dry_run().text().as_bytes()].concat();
        for bytes in [utf16, gbk] {
            fs::write(&path, bytes).unwrap();
            assert_eq!(Keys::load(&path).unwrap().aes, Keys::dry_run().aes);
        }
    }

    #[test]
    fn rejects_a_damaged_key_file_and_keeps_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        for text in ["", "hmac = 1", "hmac = \"00\"\naes = \"00\"\nledger = \"00\"", "x = \"\"", "\u{feff}"] {
            fs::write(&path, text).unwrap();
            assert_eq!(Keys::load_or_create(&path).map(|_| ()).unwrap_err().code, BAD_KEYS, "{text}");
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
    }
}
