//! Storage for the ledger archive's files: a local directory or an S3 bucket.

use std::{collections::HashMap, io, path::PathBuf, sync::Arc};

use async_trait::async_trait;
use object_store::{Error as StorageError, ObjectStoreExt as _, aws::AmazonS3, path::Path};
use url::Url;

use super::{
    error::Error,
    redact_error::redact_message,
    storage::{KEY, SECRET, server},
};
use db::ArchiveStorage;
use errors::{Fault, Faults};
use ledger::archive::{ARCHIVE_UNAVAILABLE, Folder};

/// A prefix in an S3 bucket.
struct Bucket {
    server: AmazonS3,
    folder: Path,
    /// The `s3://` URL.
    root: String,
}

#[async_trait]
impl ArchiveStorage for Bucket {
    async fn put(&self, name: &str, bytes: Vec<u8>) -> io::Result<()> {
        self.server.put(&self.path(name), bytes.into()).await.map_err(|error| failed(&self.root, error))?;
        Ok(())
    }

    async fn get(&self, name: &str) -> io::Result<Vec<u8>> {
        let failed = |error: StorageError| failed(&self.root, error);
        let response = self.server.get(&self.path(name)).await.map_err(failed)?;
        Ok(response.bytes().await.map_err(failed)?.to_vec())
    }
}

impl Bucket {
    fn path(&self, name: &str) -> Path {
        name.split('/').fold(self.folder.clone(), |path, part| path.join(part))
    }
}

/// Converts an error from the archive's object store at `root` into an I/O error. Failures that affect all files, such as a
/// rejected access key, get their own hint, because restoring a backup would not help.
fn failed(root: &str, error: StorageError) -> io::Error {
    let (reason, hint) = match &error {
        StorageError::PermissionDenied { .. } | StorageError::Unauthenticated { .. } => (
            "the access key was rejected".to_owned(),
            format!("check {KEY} and {SECRET}, and their permission to read, write and list there"),
        ),
        // Only the response body distinguishes a missing bucket from a missing file.
        StorageError::NotFound { source, .. } if source.to_string().contains("NoSuchBucket") => {
            ("there is no such bucket".to_owned(), "correct `retention.archive`, or create the bucket".to_owned())
        }
        StorageError::NotFound { .. } => return error.into(),
        _ => (
            redact_message(&error.to_string()),
            "check AWS_ENDPOINT_URL and AWS_REGION, the network, and that the server is running".to_owned(),
        ),
    };
    io::Error::other(
        Fault::new(ARCHIVE_UNAVAILABLE, format!("the archive's object store cannot be used: {reason}")).in_file(root).hint(hint),
    )
}

/// Opens the file storage of the audit log archive, in a directory or at `s3://<bucket>/<folder>`. `access` holds the S3
/// options, see [`super::access`].
///
/// # Errors
/// [`super::LOCATION`] and [`super::NO_ACCESS`].
pub fn files(root: &str, access: &HashMap<String, String>) -> Result<Arc<dyn ArchiveStorage>, Error> {
    if !root.starts_with("s3://") {
        return Ok(Arc::new(Folder(PathBuf::from(root))));
    }
    let url = Url::parse(root).map_err(|error| Error::reason(root, error))?;
    let server = server(&url, access).map_err(|fault| Faults(vec![fault]))?;
    let folder = Path::from_url_path(url.path()).map_err(|error| Error::reason(root, error))?;
    Ok(Arc::new(Bucket { server, folder, root: root.to_owned() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// None of these errors is fixed by restoring a backup.
    #[test]
    fn key_bucket_and_server_errors_have_their_own_hints() {
        let missing = |body: &str| StorageError::NotFound { path: String::new(), source: body.into() };
        for (error, hint) in [
            (StorageError::PermissionDenied { path: String::new(), source: "403".into() }, SECRET),
            (missing("<Code>NoSuchBucket</Code>"), "create the bucket"),
            (StorageError::Generic { store: "S3", source: "error sending request".into() }, "that the server is running"),
            (StorageError::Generic { store: "S3", source: "GET http://u:s3cret@objects/a".into() }, "GET http://objects/a"),
        ] {
            let fault = ledger::archive::storage_error("a.zst", &failed("s3://civil/archive", error)).fault().to_string();
            assert!(fault.contains(hint) && fault.contains("s3://civil/archive") && !fault.contains("backup"), "{fault}");
        }
        assert_eq!(failed("", missing("<Code>NoSuchKey</Code>")).kind(), io::ErrorKind::NotFound);
    }
}
