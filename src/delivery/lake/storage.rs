//! The lake's storage backends: a local directory or an S3-compatible server, configured by the standard `AWS_*` variables.

use std::{collections::HashMap, sync::Arc, time::Duration};

use deltalake_core::{
    DeltaResult, DeltaTableError,
    logstore::{
        LogStore, LogStoreFactory, ObjectStoreFactory, ObjectStoreRef, StorageConfig, default_logstore, logstore_factories,
        object_store_factories,
    },
};
use object_store::{
    Certificate, ClientOptions, Error as StorageError, ObjectStore as _, ObjectStoreExt as _, PutMode, PutOptions,
    aws::{AmazonS3, AmazonS3Builder},
    path::Path,
};
use url::Url;

use super::{
    error::{Error, LOCATION, NO_ACCESS, OVERWRITES},
    table::limited,
};
use errors::{Fault, Faults};
use urls::multi_host;

pub(super) const KEY: &str = "AWS_ACCESS_KEY_ID";
pub(super) const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const TOKEN: &str = "AWS_SESSION_TOKEN";
const ENDPOINTS: [&str; 2] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"];
const REGIONS: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];
const CA_BUNDLE: &str = "AWS_CA_BUNDLE";
const VIRTUAL_HOSTED: &str = "AWS_VIRTUAL_HOSTED_STYLE_REQUEST";

/// The default region, which most non-Amazon servers accept.
const DEFAULT_REGION: &str = "us-east-1";
/// The HTTP timeout for one request. A merged file has up to 128 MiB.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);
/// The name of a temporary probe object at the lake's root. No dataset can have this name.
const PROBE_OBJECT: &str = "_civilhub";

/// Collects the S3 options by calling `value` with the name of each supported `AWS_*` variable. Empty values are dropped.
/// Values are trimmed, because a secret made from a file often ends with a line break.
pub fn access(value: impl Fn(&str) -> Option<String>) -> HashMap<String, String> {
    let names = [KEY, SECRET, TOKEN, CA_BUNDLE, VIRTUAL_HOSTED].into_iter().chain(ENDPOINTS).chain(REGIONS);
    let values = names.filter_map(|name| Some((name.to_owned(), value(name)?.trim().to_owned())));
    values.filter(|(_, value)| !value.is_empty()).collect()
}

/// Returns the endpoint URL among the options from [`access`], if one is set.
pub fn endpoint(access: &HashMap<String, String>) -> Option<&str> {
    ENDPOINTS.iter().find_map(|name| access.get(*name)).map(String::as_str)
}

/// Returns an error if the lake folder's path is not UTF-8 or contains a percent escape, because tables there could be created
/// but never read. The Delta library decodes log paths twice, so it looks for `a%20b` in `a b`.
pub fn check_folder_name(folder: &std::path::Path) -> Option<Fault> {
    let folder = std::path::absolute(folder).ok()?;
    let is_escape = |three: &[u8]| three[0] == b'%' && three[1..].iter().all(u8::is_ascii_hexdigit);
    folder.to_str().is_none_or(|path| path.as_bytes().windows(3).any(is_escape)).then(|| {
        let message = format!("no table can be read under `{}`", folder.display());
        let fault = Fault::new(LOCATION, message).expected("a path in UTF-8, without `%` before two hexadecimal digits");
        fault.hint("set `lake.url` to another folder, and write spaces literally")
    })
}

/// Registers the `s3://` scheme with the Delta library. Idempotent.
pub(super) fn register() {
    if let Ok(scheme) = Url::parse("s3://") {
        object_store_factories().entry(scheme.clone()).or_insert_with(|| Arc::new(S3));
        logstore_factories().entry(scheme).or_insert_with(|| Arc::new(S3));
    }
}

struct S3;

impl ObjectStoreFactory for S3 {
    fn parse_url_opts(&self, url: &Url, config: &StorageConfig) -> DeltaResult<(ObjectStoreRef, Path)> {
        let server = server(url, &config.raw).map_err(|fault| DeltaTableError::generic(fault.to_string()))?;
        Ok((Arc::new(server), Path::from_url_path(url.path())?))
    }
}

/// A commit is a conditional write of a new log entry, which the server enforces.
impl LogStoreFactory for S3 {
    fn with_options(
        &self,
        prefixed: ObjectStoreRef,
        root: ObjectStoreRef,
        location: &Url,
        options: &StorageConfig,
    ) -> DeltaResult<Arc<dyn LogStore>> {
        Ok(default_logstore(prefixed, root, location, options))
    }
}

/// Returns an error if an S3 option in `access` would make the storage library panic when it signs a request: an invalid
/// endpoint URL, or a control character in the key id, token or region. The error never quotes the value.
fn invalid_option(access: &HashMap<String, String>) -> Option<Fault> {
    let is_printable = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
    let is_server = |address: &str| {
        let is_web = Url::parse(address).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
        is_web && address.contains("://") && is_printable(address)
    };
    if endpoint(access).is_some_and(|address| !is_server(address)) {
        let fault = Fault::new(NO_ACCESS, "AWS_ENDPOINT_URL is not a valid server URL");
        return Some(fault.hint("include the scheme and remove any spaces: `https://objects.example.gov.cn:9000`"));
    }
    let is_broken = |name: &&str| access.get(*name).is_some_and(|value| value.contains(char::is_control));
    let name = [KEY, TOKEN].into_iter().chain(REGIONS).find(is_broken)?;
    Some(Fault::new(NO_ACCESS, format!("{name} has a line break or another control character")).hint("write it on one line"))
}

pub(super) fn server(url: &Url, access: &HashMap<String, String>) -> Result<AmazonS3, Fault> {
    let value = |name: &str| access.get(name).map(String::as_str);
    // Without keys, the library would query the cloud's instance metadata endpoint.
    let (Some(key), Some(secret)) = (value(KEY), value(SECRET)) else {
        return Err(Fault::new(NO_ACCESS, format!("`{url}` needs an access key")).hint(format!("set {KEY} and {SECRET}")));
    };
    if let Some(fault) = invalid_option(access) {
        return Err(fault);
    }
    let endpoint = endpoint(access);
    let mut client = ClientOptions::new().with_timeout(REQUEST_TIMEOUT);
    client = client.with_allow_http(endpoint.is_some_and(|address| address.starts_with("http://")));
    if let Some(file) = value(CA_BUNDLE) {
        let bad = |error: String| Fault::new(NO_ACCESS, format!("the certificates cannot be read: {error}")).in_file(file);
        let pem = files::text_file::bytes(file).map_err(|error| bad(error.kind().to_string()))?;
        for ca in Certificate::from_pem_bundle(&pem).map_err(|error| bad(error.to_string()))? {
            client = client.with_root_certificate(ca);
        }
    }
    let region = REGIONS.iter().find_map(|name| value(name)).unwrap_or(DEFAULT_REGION);
    let mut server = AmazonS3Builder::new()
        .with_url(url.as_str())
        .with_access_key_id(key)
        .with_secret_access_key(secret)
        .with_region(region)
        .with_client_options(client)
        .with_virtual_hosted_style_request(value(VIRTUAL_HOSTED).is_some_and(|flag| flag.eq_ignore_ascii_case("true")));
    if let Some(token) = value(TOKEN) {
        server = server.with_token(token);
    }
    if let Some(endpoint) = endpoint {
        server = server.with_endpoint(endpoint);
    }
    server.build().map_err(|error| Fault::new(LOCATION, error.to_string()).hint("set `lake.url` to `s3://<bucket>/<folder>`"))
}

/// Checks that the S3 server at `root` supports conditional writes, with `limit` as the timeout per request. A server that
/// overwrites would let two concurrent commits both succeed, silently losing the rows of the first. Does nothing for a local
/// folder.
pub(super) async fn probe_conditional_writes(root: &Url, access: &HashMap<String, String>, limit: Duration) -> Result<(), Error> {
    if root.scheme() != "s3" {
        return Ok(());
    }
    let server = server(root, access).map_err(|fault| Faults(vec![fault]))?;
    let probe = Path::from_url_path(root.path()).map_err(|error| Error::reason(PROBE_OBJECT, error))?.join(PROBE_OBJECT);
    let is_written = async || {
        let put = server.put_opts(&probe, "being tried\n".into(), PutOptions::from(PutMode::Create));
        match limited(PROBE_OBJECT, limit, put).await? {
            Ok(_) => Ok(true),
            Err(StorageError::AlreadyExists { .. } | StorageError::Precondition { .. }) => Ok(false),
            Err(error) => Err(access_error(root, &error)),
        }
    };
    if !is_written().await? {
        return Ok(());
    }
    let overwritten = is_written().await;
    // Only the creator deletes the probe, so that another process's second write is not disturbed.
    let _ = limited(PROBE_OBJECT, limit, server.delete(&probe)).await;
    if !overwritten? {
        return Ok(());
    }
    let fault = Fault::new(OVERWRITES, "the object store overwrites existing objects despite a conditional write");
    let hint = "use a server that supports `If-None-Match`, or upgrade it";
    Err(Faults(vec![fault.in_file(root.as_str()).hint(hint)]).into())
}

fn access_error(root: &Url, error: &StorageError) -> Error {
    let reason = match error {
        StorageError::PermissionDenied { .. } | StorageError::Unauthenticated { .. } => "the access key has no write permission",
        StorageError::NotFound { .. } => "there is no such bucket",
        _ => return Error::reason(PROBE_OBJECT, certificate_error(error).unwrap_or_else(|| error.to_string())),
    };
    let fault = Fault::new(NO_ACCESS, format!("the object store denied access: {reason}")).in_file(root.as_str());
    Faults(vec![fault.hint(format!("create the bucket, and give {KEY} permission to read, write, list and delete in it"))]).into()
}

/// Searches the error's source chain for a rejected TLS certificate and returns a message about it, or `None` for other errors.
/// The storage library's own message ends at "error sending request".
fn certificate_error(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    let message = error.to_string();
    match multi_host::certificate_rejection(&message) {
        Some(reason) => {
            Some(format!("the server's certificate was rejected: {reason} (set {CA_BUNDLE} to a PEM file of trusted CAs)"))
        }
        None => certificate_error(error.source()?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server_with(variables: &[(&str, &str)]) -> Result<AmazonS3, Fault> {
        let variables: HashMap<&str, &str> = variables.iter().copied().collect();
        server(&Url::parse("s3://lake/civil/").unwrap(), &access(|name| variables.get(name).map(|value| (*value).to_owned())))
    }

    #[test]
    fn rejects_a_folder_name_that_would_be_misread() {
        let dir = tempfile::tempdir().unwrap();
        let located = |name: &str| crate::location(dir.path().join(name).to_str().unwrap());
        assert_eq!(located("a%20b/lake").unwrap_err().fault().code, LOCATION);
        assert!(!dir.path().join("a%20b").exists());
        let gbk: std::ffi::OsString = std::os::unix::ffi::OsStringExt::from_vec(b"\xc3\xf1\xd5\xfe".to_vec());
        assert!(check_folder_name(&dir.path().join(gbk)).is_some());
        for name in ["a b", "湖%zz", "100%", "a#b?c"] {
            assert!(located(name).is_ok(), "{name}");
        }
    }

    #[test]
    fn an_object_store_needs_access_keys() {
        assert_eq!(server_with(&[]).unwrap_err().code, NO_ACCESS);
        assert_eq!(server_with(&[(KEY, "k"), (SECRET, "")]).unwrap_err().code, NO_ACCESS);
        assert!(server_with(&[(KEY, "k"), (SECRET, "s"), ("AWS_ENDPOINT_URL", "http://127.0.0.1:9")]).is_ok());
        let nowhere = [(KEY, "k"), (SECRET, "s"), (CA_BUNDLE, "/nowhere.pem")];
        assert_eq!(server_with(&nowhere).unwrap_err().code, NO_ACCESS);
    }

    /// Cloud consoles show the endpoint without a scheme. That, or a line break after a key, would make the library panic.
    #[test]
    fn invalid_options_are_trimmed_or_reported_by_name() {
        let with = |name: &str, value: &str| server_with(&[(KEY, "k"), (SECRET, "s"), (name, value)]).map(drop);
        for address in ["127.0.0.1:9", "localhost:9", "localhost", "https://127.0.0.1：9", "https://127.0.0.1/a b"] {
            assert!(with("AWS_ENDPOINT_URL", address).unwrap_err().message.contains("AWS_ENDPOINT_URL"), "{address}");
        }
        assert!(with(TOKEN, "a\nb").unwrap_err().message.contains(TOKEN));
        assert!(with("AWS_ENDPOINT_URL", " https://[::1]:9/\r\n").is_ok());
        assert_eq!(access(|name| (name == KEY).then(|| "k\n".to_owned()))[KEY], "k");
    }

    #[test]
    fn an_untrusted_certificate_has_its_own_message() {
        #[derive(Debug, thiserror::Error)]
        #[error("error sending request")]
        struct Sending(#[source] std::io::Error);

        let source = Box::new(Sending(std::io::Error::other("invalid peer certificate: UnknownIssuer")));
        let message =
            access_error(&Url::parse("s3://lake/").unwrap(), &StorageError::Generic { store: "S3", source }).to_string();
        assert!(message.contains("UnknownIssuer") && message.contains(CA_BUNDLE), "{message}");
    }
}
