//! An FTP or FTPS session in passive mode. Every call has a timeout, and the server's messages never leave this module.

use std::{collections::BTreeMap, io, sync::Arc};

use futures_util::future::BoxFuture;
use rustls_platform_verifier::BuilderVerifierExt;
use suppaftp::{
    Encoding, FtpError, FtpResult, Mode,
    tokio::{AsyncRustlsConnector, AsyncRustlsFtpStream},
    types::FileType,
};
use tokio::{io::AsyncRead, sync::Mutex};
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, RootCertStore,
        crypto::aws_lc_rs,
        pki_types::{CertificateDer, pem::PemObject},
    },
};

use super::{
    FTP_REFUSED, FTP_UNREACHABLE, RESPONSE_TIMEOUT, RemoteStat,
    options::{FtpSettings, RemoteFolder},
    raw_name,
    session::copy_with_timeout,
};
use crate::{Error, login_backoff::Account};
use errors::Fault;

const NOT_LOGGED_IN: u32 = 530;
const FILE_UNAVAILABLE: u32 = 550;

pub struct FtpConnection(Mutex<Box<AsyncRustlsFtpStream>>);

/// Keeps file names that are not UTF-8, such as GBK names on a Windows server.
#[derive(Debug)]
struct RawNames;

impl Encoding for RawNames {
    fn decode(&self, bytes: &[u8]) -> String {
        raw_name::escape_name(bytes)
    }

    fn encode(&self, text: &str) -> io::Result<Vec<u8>> {
        Ok(raw_name::unescape_name(text))
    }
}

impl FtpConnection {
    pub async fn open(folder: &RemoteFolder, settings: &FtpSettings) -> Result<Self, Error> {
        let mut ftp = call(AsyncRustlsFtpStream::connect((folder.host.as_str(), folder.port))).await?;
        if settings.tls {
            ftp = call(ftp.into_secure(tls_connector(settings)?, &folder.host)).await?;
        }
        // Data connections go to the server that we dialled, whatever address its reply names.
        ftp.set_passive_nat_workaround(true);
        if folder.host.contains(':') {
            ftp.set_mode(Mode::ExtendedPassive);
        }
        ftp.set_encoding(RawNames).await;
        let server = format!("{}:{}", folder.host, folder.port);
        let account = Account::new(&folder.user, &[&server, &settings.password], |fault| fault.code == FTP_REFUSED);
        account.log_in(call(ftp.login(folder.user.as_str(), &settings.password))).await?;
        call(ftp.transfer_type(FileType::Binary)).await?;
        Ok(Self(Mutex::new(Box::new(ftp))))
    }

    /// Lists the wanted files of a folder. It uses `NLST`, `SIZE` and `MDTM`, because the format of `LIST` is not standard.
    pub async fn list(&self, path: &str, is_wanted: impl Fn(&str) -> bool + Send) -> Result<BTreeMap<String, RemoteStat>, Error> {
        let names = {
            let mut ftp = self.0.lock().await;
            // `NLST` of a missing folder is an empty list on some servers, while `CWD` fails.
            let home = call(ftp.pwd()).await?;
            call(ftp.cwd(path)).await?;
            let names = call(async { or_missing(ftp.nlst(None).await) }).await?;
            call(ftp.cwd(home)).await?;
            names.unwrap_or_default()
        };
        let mut files = BTreeMap::new();
        for name in names {
            if is_wanted(&name)
                && let Some(stat) = self.stat(&format!("{}/{name}", path.trim_end_matches('/'))).await?
            {
                files.insert(name, stat);
            }
        }
        Ok(files)
    }

    pub async fn stat(&self, path: &str) -> Result<Option<RemoteStat>, Error> {
        let mut ftp = self.0.lock().await;
        let stat = async { Ok((ftp.size(path).await?, ftp.mdtm(path).await?)) };
        Ok(call(async { or_missing(stat.await) }).await?.map(|(size, time)| {
            let seconds = time.duration_since("1970-01-01T00:00:00".parse().unwrap_or_default()).as_secs();
            RemoteStat { size: size as u64, modified: u32::try_from(seconds).unwrap_or_default() }
        }))
    }

    pub async fn read(&self, path: &str) -> Result<Box<dyn AsyncRead + Send + Unpin>, Error> {
        Ok(Box::new(call(self.0.lock().await.retr_as_stream(path)).await?))
    }

    pub async fn write(&self, folder: &str, name: &str, mut bytes: &[u8]) -> Result<(), Error> {
        let (part, path) = (format!("{folder}/.{name}.part"), format!("{folder}/{name}"));
        let mut ftp = self.0.lock().await;
        let mut upload = call(ftp.put_with_stream(&part)).await?;
        copy_with_timeout(&mut bytes, &mut upload, RESPONSE_TIMEOUT)
            .await
            .map_err(|_| unavailable("the upload was interrupted"))?;
        call(upload.finish()).await?;
        // A rename on a Windows server does not overwrite.
        call(async { or_missing(ftp.rm(&path).await) }).await?;
        call(ftp.rename(&part, &path)).await
    }

    pub async fn remove(&self, path: &str) -> Result<(), Error> {
        call(self.0.lock().await.rm(path)).await
    }

    pub async fn close(self) {
        let _ = call(self.0.into_inner().quit()).await;
    }
}

fn tls_connector(settings: &FtpSettings) -> Result<AsyncRustlsConnector, Error> {
    let builder = || {
        ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider())).with_safe_default_protocol_versions().ok()
    };
    let config = match &settings.ca_file {
        None => builder().and_then(|builder| builder.with_platform_verifier().ok()).map(|builder| builder.with_no_client_auth()),
        Some(path) => CertificateDer::pem_file_iter(path).ok().and_then(|certificates| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(certificates.flatten());
            Some(builder()?.with_root_certificates(roots).with_no_client_auth())
        }),
    };
    let config = config.ok_or_else(|| refused("its CA certificates cannot be read", "check the path of the CA file"))?;
    Ok(TlsConnector::from(Arc::new(config)).into())
}

fn reply_code(error: &FtpError) -> Option<u32> {
    let FtpError::UnexpectedResponse(response) = error else { return None };
    Some(response.status.code())
}

fn or_missing<T>(result: FtpResult<T>) -> FtpResult<Option<T>> {
    match result {
        Err(error) if reply_code(&error) == Some(FILE_UNAVAILABLE) => Ok(None),
        result => result.map(Some),
    }
}

/// Runs one command with a timeout.
fn call<'a, T>(command: impl Future<Output = FtpResult<T>> + Send + 'a) -> BoxFuture<'a, Result<T, Error>> {
    Box::pin(async move {
        let result = tokio::time::timeout(RESPONSE_TIMEOUT, command).await.map_err(|_| unavailable("it timed out"))?;
        result.map_err(|error| match (&error, reply_code(&error)) {
            (_, Some(NOT_LOGGED_IN)) => {
                refused("it rejected the login", "check the user and the password, and whether the server requires `ftps://`")
            }
            (_, Some(code @ 500..)) => {
                refused(&format!("it replied with code {code}"), "check the folder and the account's permissions")
            }
            (_, Some(code)) => unavailable(&format!("it replied with code {code}")),
            (FtpError::Tls(_), _) => refused("the TLS handshake failed", "check its certificate, and name its CA in the CA file"),
            (FtpError::Io(error), _) => unavailable(&error.kind().to_string()),
            _ => unavailable("the session was interrupted"),
        })
    })
}

fn refused(reason: &str, hint: &str) -> Error {
    Error::Refused(Fault::new(FTP_REFUSED, format!("the FTP server cannot be used: {reason}")).hint(hint))
}

fn unavailable(reason: &str) -> Error {
    let fault = Fault::new(FTP_UNREACHABLE, format!("the FTP server failed: {reason}"));
    Error::Unreachable(fault.hint("check the address, and that the network allows the server's passive ports"))
}
