//! Connects to an SFTP server: the SSH handshake with the pinned host key, and then the login.

use std::sync::Arc;

use russh::{
    AlgorithmKind,
    client::{self, Handle},
    keys::{Algorithm, HashAlg, PublicKeyOrCertificate},
};

use super::{
    RESPONSE_TIMEOUT, SFTP_HOST_KEY, SFTP_REFUSED,
    algorithms::{group, no_common_algorithm_error, preferred},
    login::log_in,
    options::{Login, PinnedHostKey, RemoteFolder, SshSettings},
    session::{unavailable_error, with_step_timeout},
};
use crate::{Error, login_backoff::Account};
use errors::Fault;

/// Maximum number of host key types tried for one server.
const MAX_HOST_KEY_TYPES: usize = 5;

/// The SSH client handler that verifies the server's host key before authentication.
pub(super) struct HostKeyVerifier {
    pinned: PinnedHostKey,
}

/// The reason why an SSH connection failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
    #[error("host key mismatch")]
    HostKey(Algorithm),
    #[error("{0}")]
    Ssh(#[from] russh::Error),
}

impl client::Handler for HostKeyVerifier {
    type Error = ConnectError;

    async fn check_server_key(&mut self, shown: &PublicKeyOrCertificate) -> Result<bool, ConnectError> {
        let key = shown.public_key();
        if self.pinned.fits(&key) { Ok(true) } else { Err(ConnectError::HostKey(key.algorithm())) }
    }
}

pub(super) fn account(target: &RemoteFolder, ssh: &SshSettings) -> Account {
    let server = format!("{}:{}", target.host, target.port);
    let with = |credential: &str| Account::new(&target.user, &[server.as_str(), credential], |fault| fault.code == SFTP_REFUSED);
    match &ssh.login {
        Login::Password(password) => with(password),
        Login::Key(key) => with(&key.fingerprint(HashAlg::Sha256).to_string()).with_key(),
    }
}

pub(super) async fn connect_and_log_in(target: &RemoteFolder, ssh: &SshSettings) -> Result<Handle<HostKeyVerifier>, Error> {
    let mut handle = connect(target, ssh).await?;
    let result = with_step_timeout(log_in(&mut handle, &target.user, &ssh.login))
        .await?
        .map_err(|_| unavailable_error("the login failed"))?;
    result.map(|()| handle).map_err(|reason| {
        let fault = Fault::new(SFTP_REFUSED, format!("the SFTP server rejected the login: {reason}"));
        Error::Refused(fault.hint("check the user in `sftp`, and `sftp_key` or `sftp_password`"))
    })
}

/// Performs the SSH handshake and verifies the pinned host key. If only a fingerprint is pinned, tries each key type that the
/// server has.
async fn connect(target: &RemoteFolder, ssh: &SshSettings) -> Result<Handle<HostKeyVerifier>, Error> {
    let mut shown = Vec::new();
    loop {
        let mut config = client::Config::default();
        (config.inactivity_timeout, config.preferred, config.gex) = (Some(RESPONSE_TIMEOUT), preferred(ssh, &shown), group());
        let verifier = HostKeyVerifier { pinned: ssh.pinned.clone() };
        match with_step_timeout(client::connect(Arc::new(config), (target.host.as_str(), target.port), verifier)).await? {
            Ok(handle) => return Ok(handle),
            Err(ConnectError::HostKey(algorithm)) if ssh.pinned.algorithm.is_none() && shown.len() < MAX_HOST_KEY_TYPES => {
                shown.push(algorithm)
            }
            Err(ConnectError::Ssh(russh::Error::NoCommonAlgo { kind: AlgorithmKind::Key, .. })) if !shown.is_empty() => {
                return Err(host_key_mismatch());
            }
            Err(ConnectError::HostKey(_)) => return Err(host_key_mismatch()),
            Err(ConnectError::Ssh(russh::Error::NoCommonAlgo { kind, ours, theirs })) => {
                return Err(Error::Refused(no_common_algorithm_error(kind, &ours, &theirs, ssh.legacy)));
            }
            Err(ConnectError::Ssh(russh::Error::IO(error))) => return Err(unavailable_error(&error.kind().to_string())),
            Err(ConnectError::Ssh(_)) => return Err(unavailable_error("the handshake failed")),
        }
    }
}

fn host_key_mismatch() -> Error {
    let fault = Fault::new(SFTP_HOST_KEY, "the SFTP server's host key does not match the one in the adapter");
    Error::Refused(
        fault.hint(
            "confirm the key with the server's owner over another channel, then put the new fingerprint into `sftp_host_key`",
        ),
    )
}
