//! A private SSH server with the files of one test.

use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::script_with;

pub struct Sshd {
    dir: TempDir,
    address: String,
}

impl Sshd {
    pub async fn start() -> Self {
        Self::with(&[]).await
    }

    /// A server with other settings, see `scripts/servers/sshd.sh`.
    pub async fn with(variables: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let owner = std::process::id().to_string();
        let address = script_with("servers/sshd.sh", &["up", &Self::home(&dir), &owner], variables).await;
        std::fs::create_dir(dir.path().join("files")).unwrap();
        Self { dir, address }
    }

    /// Starts a server whose `sftp-server` reads its flags from a file. Initially it rejects removals.
    pub async fn with_flags(flags: &Path) -> Self {
        std::fs::write(flags, "-P remove").unwrap();
        let more = format!("Match Address 127.0.0.1\nForceCommand /usr/lib/openssh/sftp-server $(cat {})", flags.display());
        Self::with(&[("SSHD_MORE", more.as_str())]).await
    }

    fn home(dir: &TempDir) -> String {
        dir.path().join("sshd").display().to_string()
    }

    fn key(&self, name: &str) -> String {
        self.dir.path().join("sshd").join(name).display().to_string()
    }

    /// The folder that the server serves.
    pub fn files(&self) -> PathBuf {
        self.dir.path().join("files")
    }

    /// Lines of `[source]` for that folder.
    pub fn source(&self) -> String {
        let host = std::fs::read_to_string(self.key("host.pub")).unwrap();
        self.source_with(host.trim(), &self.files())
    }

    pub fn source_with(&self, host_key: &str, folder: &Path) -> String {
        let (address, key) = (&self.address, self.key("client"));
        format!("sftp = '{address}{}'\nsftp_key = '{key}'\nsftp_host_key = '{host_key}'", folder.display())
    }

    /// A host key in the two forms that an adapter accepts: in full and as a fingerprint.
    pub fn host_key(&self, name: &str) -> [String; 2] {
        let whole = std::fs::read_to_string(self.key(&format!("{name}.pub"))).unwrap().trim().to_owned();
        let shown = std::process::Command::new("ssh-keygen").args(["-lf", &self.key(&format!("{name}.pub"))]).output().unwrap();
        let shown = String::from_utf8(shown.stdout).unwrap();
        [whole, shown.split(' ').nth(1).unwrap().to_owned()]
    }

    /// A key that is not the server's host key.
    pub fn other_key(&self) -> String {
        std::fs::read_to_string(self.key("client.pub")).unwrap().trim().to_owned()
    }
}

impl Drop for Sshd {
    fn drop(&mut self) {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/servers/sshd.sh");
        let _ = std::process::Command::new(script).args(["remove", &Self::home(&self.dir)]).status();
    }
}
