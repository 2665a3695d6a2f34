//! Parses and validates the options of an SFTP or FTP server without connecting to it.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use russh::keys::{Algorithm, HashAlg, PrivateKey, PublicKey, decode_secret_key};
use serde::Deserialize;

use errors::Fault;
use formats::options;
use urls::multi_host;

/// The default maximum size in bytes of a fetched file.
const DEFAULT_MAX_FILE_BYTES: u64 = 4 << 30;

/// The SFTP and FTP options as written in `[source]`, plus those of the drop folder.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    pub settle: Option<String>,
    pub archive_password: Option<String>,
    sftp: Option<String>,
    sftp_key: Option<String>,
    sftp_password: Option<String>,
    sftp_host_key: Option<String>,
    sftp_limit: Option<u64>,
    sftp_remove: Option<bool>,
    sftp_legacy: Option<bool>,
    ftp: Option<String>,
    ftp_password: Option<String>,
    ftp_ca_file: Option<PathBuf>,
    ftp_limit: Option<u64>,
    ftp_remove: Option<bool>,
}

/// The validated settings of a folder on an SFTP or FTP server.
#[derive(Clone)]
pub struct RemoteFolder {
    pub host: String,
    pub port: u16,
    pub user: String,
    pub path: String,
    pub protocol: Protocol,
    pub limit: u64,
    /// Whether files are removed from the server after they are fetched.
    pub remove: bool,
}

#[derive(Clone)]
pub enum Protocol {
    Sftp(SshSettings),
    Ftp(FtpSettings),
}

#[derive(Clone)]
pub struct SshSettings {
    pub login: Login,
    pub pinned: PinnedHostKey,
    /// Whether SHA-1 key exchanges and MACs, and ciphers of that era, are allowed.
    pub legacy: bool,
}

#[derive(Clone)]
pub struct FtpSettings {
    pub password: Arc<str>,
    /// Whether to use explicit TLS (RFC 4217) for commands and data.
    pub tls: bool,
    /// The CA certificates that replace those of the system.
    pub ca_file: Option<PathBuf>,
}

#[derive(Clone)]
pub enum Login {
    Key(Arc<PrivateKey>),
    Password(Arc<str>),
}

/// The pinned host key that the server must present.
#[derive(Clone)]
pub struct PinnedHostKey {
    fingerprint: String,
    /// The key type, or `None` if only a fingerprint was given.
    pub algorithm: Option<Algorithm>,
}

impl PinnedHostKey {
    /// Parses a fingerprint (`SHA256:…`) or a public key line (`ssh-ed25519 AAAA…`).
    fn new(text: &str) -> Option<Self> {
        let text = text.trim();
        if let Some(digest) = text.strip_prefix("SHA256:") {
            let good = digest.len() == 43 && digest.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'+' || c == b'/');
            return good.then(|| Self { fingerprint: text.to_owned(), algorithm: None });
        }
        let key = PublicKey::from_openssh(text).ok()?;
        Some(Self { fingerprint: fingerprint(&key), algorithm: Some(key.algorithm()) })
    }

    pub fn fits(&self, key: &PublicKey) -> bool {
        self.fingerprint == fingerprint(key)
    }
}

fn fingerprint(key: &PublicKey) -> String {
    key.fingerprint(HashAlg::Sha256).to_string()
}

impl Options {
    /// Creates options from only a URL, the path of a private key, and the host key.
    pub fn with_key(address: &str, key: &str, host_key: &str) -> Self {
        let text = |text: &str| Some(text.to_owned());
        Self { sftp: text(address), sftp_key: text(key), sftp_host_key: text(host_key), ..Self::default() }
    }

    /// Creates options from an `ftp://` or `ftps://` URL that includes the password.
    pub fn with_ftp(url: &url::Url, ca_file: Option<&Path>) -> Self {
        let (mut address, ftp_password) = (url.clone(), url.password().map(percent_decode));
        let _ = address.set_password(None);
        Self { ftp: Some(address.into()), ftp_password, ftp_ca_file: ca_file.map(Path::to_owned), ..Self::default() }
    }

    /// Validates the options and returns the remote folder, or `None` if the source has no server.
    ///
    /// # Errors
    /// Returns an error for each invalid or missing option.
    pub fn to_target(&self) -> Result<Option<RemoteFolder>, Vec<Fault>> {
        match (self.sftp_folder()?, self.ftp_folder().map_err(|fault| vec![fault])?) {
            (Some(_), Some(_)) => Err(vec![options::invalid_option("ftp", "cannot be combined with `sftp`")]),
            (sftp, ftp) => Ok(sftp.or(ftp)),
        }
    }

    fn ftp_folder(&self) -> Result<Option<RemoteFolder>, Fault> {
        let invalid = |reason: &str| options::invalid_option("ftp", reason).expected("`ftps://user@host:21/folder`");
        let Some(text) = &self.ftp else {
            let has_options = self.ftp_password.is_some()
                || self.ftp_ca_file.is_some()
                || self.ftp_limit.is_some()
                || self.ftp_remove.is_some();
            return if has_options { Err(invalid("is required when other `ftp_` options are set")) } else { Ok(None) };
        };
        let is_valid = |url: &url::Url| {
            matches!(url.scheme(), "ftp" | "ftps") && url.password().is_none() && !url.username().is_empty() && url.has_host()
        };
        let url = url::Url::parse(text).ok().filter(is_valid).ok_or_else(|| invalid("is not the URL of an FTP folder"))?;
        let password = self.ftp_password.as_deref().ok_or_else(|| options::invalid_option("ftp_password", "is required"))?;
        let settings = FtpSettings { password: password.into(), tls: url.scheme() == "ftps", ca_file: self.ftp_ca_file.clone() };
        Ok(Some(RemoteFolder::new(&url, Protocol::Ftp(settings), self.ftp_limit, self.ftp_remove)))
    }

    fn sftp_folder(&self) -> Result<Option<RemoteFolder>, Vec<Fault>> {
        let Some(text) = &self.sftp else {
            let has_credentials =
                [&self.sftp_key, &self.sftp_password, &self.sftp_host_key].iter().any(|option| option.is_some());
            let has_other_options =
                has_credentials || self.sftp_limit.is_some() || self.sftp_remove.is_some() || self.sftp_legacy.is_some();
            let fault = || options::invalid_option("sftp", "is required when other `sftp_` options are set").expected(URL_FORMAT);
            return if has_other_options { Err(vec![fault()]) } else { Ok(None) };
        };
        let mut faults = Vec::new();
        let url = url::Url::parse(text).ok().filter(|url| url.scheme() == "sftp" && url.password().is_none());
        let valid_url = url.as_ref().filter(|url| !url.username().is_empty() && url.host_str().is_some());
        if valid_url.is_none() {
            faults.push(options::invalid_option("sftp", "is not the URL of an SFTP folder").expected(URL_FORMAT));
        }
        let login = self.login().map_err(|fault| faults.push(fault)).ok();
        let pinned = self.sftp_host_key.as_deref().and_then(PinnedHostKey::new);
        if pinned.is_none() {
            let fault =
                options::invalid_option("sftp_host_key", "is missing or invalid, and is required to authenticate the server");
            faults.push(fault.expected("`SHA256:…` as `ssh-keygen -lf` prints it, or `ssh-ed25519 AAAA…`"));
        }
        let (Some(url), Some(login), Some(pinned), true) = (valid_url, login, pinned, faults.is_empty()) else {
            return Err(faults);
        };
        let settings = SshSettings { login, pinned, legacy: self.sftp_legacy.unwrap_or(false) };
        Ok(Some(RemoteFolder::new(url, Protocol::Sftp(settings), self.sftp_limit, self.sftp_remove)))
    }

    fn login(&self) -> Result<Login, Fault> {
        match (&self.sftp_key, &self.sftp_password) {
            (Some(key), None) => private_key(key).map(|key| Login::Key(Arc::new(key))),
            (None, Some(password)) => Ok(Login::Password(password.as_str().into())),
            _ => Err(options::invalid_option("sftp_key", "set exactly one of `sftp_key` and `sftp_password`")),
        }
    }
}

impl RemoteFolder {
    fn new(url: &url::Url, protocol: Protocol, limit: Option<u64>, remove: Option<bool>) -> Self {
        Self {
            host: multi_host::ipv6(url).unwrap_or_else(|| url.host_str().unwrap_or_default().to_owned()),
            port: url.port().unwrap_or(if matches!(protocol, Protocol::Sftp(_)) { 22 } else { 21 }),
            user: percent_decode(url.username()),
            path: folder(url.path()),
            protocol,
            limit: limit.unwrap_or(DEFAULT_MAX_FILE_BYTES),
            remove: remove.unwrap_or(false),
        }
    }
}

/// Loads a private key from its text or its path. Errors never include `given`, because a supposed path may be a secret.
fn private_key(given: &str) -> Result<PrivateKey, Fault> {
    let bad = |reason: &str| {
        options::invalid_option("sftp_key", format!("cannot be read: {reason}"))
            .expected("the path of a private key, or its text")
    };
    let is_text = given.contains("PRIVATE KEY") || given.contains("PuTTY-User-Key-File");
    let text =
        if is_text { given.to_owned() } else { files::text_file::read(given).map_err(|error| bad(&error.kind().to_string()))? };
    decode_secret_key(&text, None).map_err(|error| {
        // For encrypted PEM, PKCS #8 and PuTTY keys, the library may only report that they are damaged.
        let is_marked = ["4,ENCRYPTED", "BEGIN ENCRYPTED", "Encryption: aes"].iter().any(|mark| text.contains(*mark));
        if is_marked || matches!(error, russh::keys::Error::KeyIsEncrypted) {
            bad("it has a passphrase").hint("remove it from a copy of the key, with `ssh-keygen -p -N '' -f <copy>` or PuTTYgen")
        } else {
            bad("it is not an OpenSSH, PEM or PuTTY private key").hint("the public key (`.pub`) belongs on the server")
        }
    })
}

/// Converts a URL path into the remote folder. `/~` is the account's home directory, as in `curl`.
fn folder(path: &str) -> String {
    match path.strip_prefix("/~") {
        Some(below) if below.is_empty() || below.starts_with('/') => format!(".{}", percent_decode(below)),
        _ if path.is_empty() => ".".to_owned(),
        _ => percent_decode(path),
    }
}

const URL_FORMAT: &str = "`sftp://user@host:22/folder`";

/// Percent-decodes a part of a URL, in which Chinese characters appear as `%E5…`.
fn percent_decode(part: &str) -> String {
    percent_encoding::percent_decode_str(part).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_may_have_chinese_user_and_folder_and_an_ipv6_host() {
        let text = |text: &str| Some(text.to_owned());
        let (sftp, sftp_password) = (text("sftp://张@[2001:db8::1]/数据 a+b=c&d/100%25"), text("p"));
        let sftp_host_key = Some(format!("SHA256:{}", "a".repeat(43)));
        let target = Options { sftp, sftp_password, sftp_host_key, ..Options::default() }.to_target().unwrap().unwrap();
        assert_eq!((target.user.as_str(), target.path.as_str()), ("张", "/数据 a+b=c&d/100%"));
        assert_eq!(target.host, "2001:db8::1");
    }

    #[test]
    fn tilde_path_is_relative_to_the_home_directory() {
        assert_eq!(["", "/~", "/~/a%20b", "/~a", "/in"].map(folder), [".", ".", "./a b", "/~a", "/in"]);
    }

    #[test]
    fn unreadable_key_error_gives_the_reason() {
        for (given, reason) in [
            ("/no/such/key", "not found"),
            (concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"), "not an OpenSSH, PEM or PuTTY private key"),
            ("-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----", "passphrase"),
            ("PuTTY-User-Key-File-3: ssh-rsa\nEncryption: aes256-cbc\n", "passphrase"),
        ] {
            let fault = private_key(given).err().unwrap();
            assert!(fault.message.contains(reason), "{fault}");
        }
    }
}
