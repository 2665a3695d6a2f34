//! A private vsftpd that requires TLS. Its anonymous account `ftp` has a password.

use std::{fs, path::PathBuf, process::Stdio, time::Duration};

use tempfile::TempDir;
use tokio::{
    net::TcpStream,
    process::{Child, Command},
};

use super::{certificates, eventually, reserved_port};

pub const PASSWORD: &str = "p@ss#word";

pub struct Vsftpd {
    dir: TempDir,
    port: u16,
    _server: Child,
}

impl Vsftpd {
    pub async fn start() -> Self {
        let (dir, socket) = (tempfile::tempdir().unwrap(), reserved_port());
        let (port, root) = (socket.local_addr().unwrap().port(), dir.path().display());
        certificates::issue(dir.path(), "ftp", 10);
        fs::create_dir(dir.path().join("files")).unwrap();
        fs::write(dir.path().join("passwords"), format!("{PASSWORD}\n")).unwrap();
        let settings = format!(
            "listen=YES listen_address=127.0.0.1 listen_port={port} run_as_launching_user=YES seccomp_sandbox=NO \
             isolate=NO isolate_network=NO anonymous_enable=YES anon_root={root} secure_email_list_enable=YES \
             email_password_file={root}/passwords write_enable=YES anon_upload_enable=YES anon_other_write_enable=YES \
             anon_world_readable_only=NO ssl_enable=YES allow_anon_ssl=YES force_anon_logins_ssl=YES force_anon_data_ssl=YES \
             ssl_ciphers=HIGH rsa_cert_file={root}/ftp.pem rsa_private_key_file={root}/ftp.key "
        );
        fs::write(dir.path().join("vsftpd.conf"), settings.replace(' ', "\n")).unwrap();
        drop(socket);
        let mut command = Command::new("/usr/sbin/vsftpd");
        let server = command.arg(dir.path().join("vsftpd.conf")).stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap();
        eventually(Duration::from_secs(30), "vsftpd listens", async || TcpStream::connect(("127.0.0.1", port)).await.is_ok())
            .await;
        Self { dir, port, _server: server }
    }

    pub fn files(&self) -> PathBuf {
        self.dir.path().join("files")
    }

    pub fn url(&self) -> String {
        format!("ftps://ftp@127.0.0.1:{}{}", self.port, self.files().display())
    }

    pub fn ca_file(&self) -> String {
        self.dir.path().join("ftp-ca.pem").display().to_string()
    }
}
