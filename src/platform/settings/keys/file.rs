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
            Ok(text) => Self::parse(&text).ok_or_else(|| {
                fault(path, "the key file is not as expected").expected("hmac, aes and ledger, 64 hex digits each")
            }),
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
        let written = write_temporary(&real, &self.text()).and_then(|fresh| fs::rename(fresh, &real));
        written.and_then(|()| durable::flush_name(&real)).map_err(|error| {
            // Do not suggest restoring a backup: it may lack keys that already encrypt data in the database.
            fault(path, &format!("the key file cannot be written: {error}"))
                .hint("make room or give the right to write there, or give `--out`, and repeat the command; keep the key file that is in use")
        })
    }

    fn text(&self) -> String {
        let mut text = format!(
            "# Secrets of this hub. Keep a copy: without them identity numbers cannot be read again.\nhmac = \"{}\"\naes = \"{}\"\nledger = \"{}\"\n",
            hex::encode(self.hmac),
            hex::encode(self.aes),
            hex::encode(self.ledger.to_bytes())
        );
        if self.ids == IdScheme::Placed {
            text.push_str("\n# How the ids of records are made. It stays as it is.\nids = 2\n");
        }
        if !self.retired.is_empty() {
            let public: Vec<String> = self.retired.iter().map(|key| hex::encode(key.as_bytes())).collect();
            text.push_str(&format!("\n# Public keys by which older roots of the ledger are known.\nretired = {public:?}\n"));
        }
        if let Some(before) = &self.before {
            text.push_str(&format!(
                "\n# Until `civilhub keys rotate --finish` has sealed and signed everything anew.\n[before]\naes = \"{}\"\nledger = \"{}\"\n",
                hex::encode(before.aes),
                hex::encode(before.ledger.as_bytes())
            ));
        }
        text
    }

    fn parse(text: &str) -> Option<Self> {
        let file: KeyFile = toml::from_str(text).ok()?;
        let bytes = |hex_digits: &str| -> Option<[u8; 32]> { hex::decode(hex_digits).ok()?.try_into().ok() };
        let before = |file: &PreviousKeysSection| {
            Some(PreviousKeys { aes: bytes(&file.aes)?, ledger: VerifyingKey::from_bytes(&bytes(&file.ledger)?).ok()? })
        };
        let before = match &file.before {
            Some(file) => Some(before(file)?),
            None => None,
        };
        let ids = match file.ids {
            None | Some(1) => IdScheme::Hashed,
            Some(2) => IdScheme::Placed,
            Some(_) => return None,
        };
        Some(Self {
            ids,
            hmac: bytes(&file.hmac)?,
            aes: bytes(&file.aes)?,
            ledger: Arc::new(SigningKey::from_bytes(&bytes(&file.ledger)?)),
            before,
            retired: file.retired.iter().map(|key| VerifyingKey::from_bytes(&bytes(key)?).ok()).collect::<Option<_>>()?,
        })
    }

    fn create(path: &Path) -> Result<Self, Fault> {
        let keys = Self::fresh().map_err(|text| fault(path, &text))?;
        write_private(path, &keys.text()).map_err(|error| fault(path, &error.to_string()))?;
        // Read the file back: if another process created it concurrently, that process's keys win.
        let text = fs::read_to_string(path).map_err(|error| fault(path, &error.to_string()))?;
        Self::parse(&text).ok_or_else(|| fault(path, "the key file is not as expected"))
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
    let fresh = path.with_extension(format!("new-{}", std::process::id()));
    // A leftover temporary file would keep its owner and permissions.
    let _ = fs::remove_file(&fresh);
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&fresh)?;
    file.write_all(text.as_bytes())?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    let owner = fs::metadata(path).or_else(|_| fs::metadata(folder));
    if let (0, Ok(owner)) = (file.metadata()?.uid(), owner) {
        chown(&fresh, Some(owner.uid()), Some(owner.gid()))?;
    }
    // Preserve the group, because the service may read the file through group permission.
    if let Ok(old) = fs::metadata(path)
        && chown(&fresh, None, Some(old.gid())).is_ok()
    {
        file.set_permissions(fs::Permissions::from_mode(old.mode() & 0o640))?;
    }
    file.sync_all()?;
    Ok(fresh)
}

/// Creates the file atomically. An existing file is left unchanged.
fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    let fresh = write_temporary(path, text)?;
    let linked = fs::hard_link(&fresh, path);
    fs::remove_file(&fresh)?;
    match linked {
        Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => Err(error),
        // Make the file durable, because the database is bound to these keys next.
        _ => durable::flush_name(path),
    }
}

fn fault(path: &Path, message: &str) -> Fault {
    Fault::new(BAD_KEYS, message).in_file(path.display().to_string()).hint("restore it from a copy, or give `keys.file`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_file_is_made_once_and_for_its_owner_only() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/keys.toml");
        assert_eq!(Keys::load(&path).map(|_| ()).unwrap_err().code, BAD_KEYS);
        assert!(!path.exists(), "looking makes nothing");
        let first = Keys::load_or_create(&path).unwrap();
        let second = Keys::load_or_create(&path).unwrap();
        assert_eq!((first.hmac, first.aes, first.ledger.to_bytes()), (second.hmac, second.aes, second.ledger.to_bytes()));
        assert_eq!((first.ids, second.ids), (IdScheme::Placed, IdScheme::Placed));
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, text.replace("ids = 2\n", "")).unwrap();
        let old = Keys::load(&path).unwrap();
        assert_eq!((old.ids, old.next().unwrap().ids), (IdScheme::Hashed, IdScheme::Hashed), "a hub keeps the way it began with");
        assert_ne!(first.hmac, first.aes);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(path.parent().unwrap()).unwrap().count(), 1, "no half-written file is left");
    }

    #[test]
    fn what_root_writes_is_the_hub_s() {
        use std::os::unix::fs::{MetadataExt, chown};
        let dir = tempfile::tempdir().unwrap();
        // Only root may give a folder away; for anybody else both are his own.
        let _ = chown(dir.path(), Some(65_534), Some(65_534));
        let (file, folder) = (dir.path().join("keys.toml"), dir.path().metadata().unwrap());
        Keys::load_or_create(&file).unwrap();
        assert_eq!((file.metadata().unwrap().uid(), file.metadata().unwrap().gid()), (folder.uid(), folder.gid()));
    }

    #[test]
    fn new_keys_are_where_the_old_ones_were_read() {
        use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
        let dir = tempfile::tempdir().unwrap();
        let (shared, link) = (dir.path().join("shared.toml"), dir.path().join("keys.toml"));
        let old = Keys::load_or_create(&shared).unwrap();
        fs::set_permissions(&shared, fs::Permissions::from_mode(0o640)).unwrap();
        symlink(&shared, &link).unwrap();
        old.next().unwrap().replace(&link).unwrap();
        assert!(Keys::load(&shared).unwrap().before.is_some() && link.is_symlink());
        assert_eq!(shared.metadata().unwrap().mode() & 0o777, 0o640);
    }

    /// On a full disk `keys rotate --finish` had sealed all anew, and advised to restore the only file with the new keys from a copy.
    #[test]
    fn a_file_that_cannot_be_written_is_not_to_be_restored() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        let fault = Keys::load_or_create(&path).unwrap().replace(&path.join("below-a-file.toml")).unwrap_err().to_string();
        assert!(fault.contains("cannot be written") && !fault.contains("restore"), "{fault}");
    }

    /// A copy that came back from a Windows machine was "invalid data", to be restored from a copy.
    #[test]
    fn a_file_is_read_as_editors_save_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        let text = format!("\u{feff}{}", Keys::dry_run().text());
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let gbk = [b"# \xd5\xc5\xc8\xfd\r\n".as_slice(), Keys::dry_run().text().as_bytes()].concat();
        for bytes in [wide, gbk] {
            fs::write(&path, bytes).unwrap();
            assert_eq!(Keys::load(&path).unwrap().aes, Keys::dry_run().aes);
        }
    }

    #[test]
    fn a_damaged_file_is_refused_and_kept() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys.toml");
        for text in ["", "hmac = 1", "hmac = \"00\"\naes = \"00\"\nledger = \"00\"", "x = \"\"", "\u{feff}"] {
            fs::write(&path, text).unwrap();
            assert_eq!(Keys::load_or_create(&path).map(|_| ()).unwrap_err().code, BAD_KEYS, "{text}");
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
    }
}
