//! The file delivery target, for partners without an HTTP interface. It writes to a local folder or an SFTP server, in the
//! format of verification queries (`verification::files`): header, details, trailer, count, digest and signature.
//!
//! A delivery belongs to exactly one file, and every retry sends that same file. The file's bytes are stored in the database
//! before the upload, so after a crash the same file is uploaded again. As with a mailbox, a delivery counts as done once the
//! file is in the folder. A file that could not be uploaded is rebuilt without the records that may no longer be sent.
//!
//! The partner acknowledges with an `.ACK` file. An `.ERR` file that reports truncation or a wrong digest causes the same
//! file to be uploaded again.

mod answers;
mod void;

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;

use crate::repository::{self, NewFile, PendingFile};
use db::{Error, process, restored, sealed};
use errors::{Code, Fault};
use exchange::{file_transport, seed};
use model::{
    agreements::{AGREEMENT_ENDED, partner::QueryEndpoint},
    clock,
    event::{Delivery, Outcome, Target},
};
use runtime::Hub;
use verification::files::{BatchFileName, DELIVERIES, DropBox, line::LineFormat, pack};

/// Error code: a partner rejects a delivery file, or keeps requesting it again.
pub const REFUSED: Code = Code::new(6906);

/// Maximum number of deliveries per file.
const MAX_DELIVERIES_PER_FILE: usize = 1000;

/// The file delivery target of one partner.
pub struct FileTarget {
    pub hub: Arc<Hub>,
    pub partner: String,
    pub(crate) files: file_transport::FileTransport,
    /// The time this target was opened with the current agreements, in Unix milliseconds.
    opened: i64,
}

impl FileTarget {
    pub fn open(hub: &Arc<Hub>, partner: &str, endpoint: &QueryEndpoint) -> Result<Self, Vec<Fault>> {
        let files = file_transport::open(partner, endpoint, LineFormat::Csv, seed(&hub.keys, partner))?;
        Ok(Self { hub: Arc::clone(hub), partner: partner.to_owned(), files, opened: clock::millis() })
    }

    /// Puts each delivery of the batch into a file unless it already has one, and uploads those files to the partner unless
    /// they are already uploaded. Returns the file name for each delivery ID.
    async fn deliver_batch(&self, batch: &[Delivery]) -> Result<BTreeMap<String, String>, Fault> {
        let mut names = self.assigned_files(batch).await.map_err(|error| error.fault())?;
        if !names.is_empty() {
            self.drop_outdated().await.map_err(|error| error.fault())?;
            names = self.assigned_files(batch).await.map_err(|error| error.fault())?;
        }
        let unassigned: Vec<&Delivery> = batch.iter().filter(|delivery| !names.contains_key(delivery.id.as_str())).collect();
        if !unassigned.is_empty() {
            let name = self.create_file(&unassigned).await?;
            names.extend(unassigned.iter().map(|delivery| (delivery.id.to_string(), name.clone())));
        }
        let files = repository::files_to_upload(&self.hub.store, names.values().collect()).await;
        self.upload(files.map_err(|error| error.fault())?).await?;
        // A file may have been voided meanwhile, because it was damaged or by another task at midnight.
        if self.assigned_files(batch).await.map_err(|error| error.fault())? != names {
            return Err(Fault::new(AGREEMENT_ENDED, "a file was voided before it was uploaded").hint("it will be rebuilt"));
        }
        Ok(names)
    }

    /// Decrypts a stored delivery file. A damaged file gives `None` and is abandoned, so that it does not block others. If it
    /// was never uploaded, its deliveries go into a new file. Fails instead if the cause may be that another process encrypted
    /// it with different keys.
    async fn bytes(&self, file: &PendingFile) -> Result<Option<Vec<u8>>, Error> {
        let (store, keys, name) = (&self.hub.store, &self.hub.keys, file.name.as_str());
        if let Some(bytes) = keys.open(&file.encrypted_body) {
            return Ok(Some(bytes));
        }
        if !process::is_damaged(&process::list(store).await?, &process::digest_of(keys), file.at) {
            return Err(sealed::decryption_error());
        }
        if file.uploads == 0 {
            tracing::warn!(subscription = %self.partner, code = %sealed::UNDECRYPTABLE, file = name, "rebuilding a damaged delivery file");
            self.void(name, &[]).await?;
        } else {
            tracing::error!(subscription = %self.partner, code = %REFUSED, file = name, "cannot resend a file that a partner requested: the stored copy is damaged");
            repository::abandon_reupload(store, name).await?;
        }
        Ok(None)
    }

    async fn assigned_files(&self, batch: &[Delivery]) -> Result<BTreeMap<String, String>, Error> {
        repository::assigned_files(&self.hub.store, batch).await
    }

    /// Builds a new file from the deliveries, stores it in the database, and returns its name.
    async fn create_file(&self, deliveries: &[&Delivery]) -> Result<String, Fault> {
        let failed = |error: Error| error.fault();
        let attributes = self.hub.attributes(&self.partner).await.map_err(failed)?;
        let mut tx = self.hub.store.begin().await.map_err(failed)?;
        let day = clock::today_in_digits();
        let next = repository::next_file_number(&mut tx, &self.partner, &day).await.map_err(failed)?;
        let seq = restored::number(&mut tx, &day, next).await.map_err(failed)?;
        let name = BatchFileName { bank: self.partner.clone(), day, seq };
        let line = |delivery: &&Delivery| [attributes.bytes(&delivery.event).as_slice(), b"\r\n"].concat();
        let details: Vec<Vec<u8>> = deliveries.iter().map(line).collect();
        let bytes = pack::pack(LineFormat::Csv, &name, &details, |content| self.files.sign(content))?;
        let stem = name.stem_in(DELIVERIES);
        let encrypted_body = self.hub.keys.seal(&bytes);
        let file = NewFile { name: &stem, partner: &self.partner, day: &name.day, seq, encrypted_body, deliveries };
        repository::insert_file(&mut tx, file).await.map_err(failed)?;
        tx.commit().await.map_err(failed)?;
        Ok(stem)
    }

    /// Fails if the `out` directory has disappeared since an earlier upload. Its share is then probably not mounted, and a file
    /// written under the mount point would count as delivered although the partner never sees it.
    async fn check_mounted(&self) -> Result<(), Fault> {
        if !self.files.lacks_out_directory().await? {
            return Ok(());
        }
        if !repository::has_uploaded_file(&self.hub.store, &self.partner).await.map_err(|error| error.fault())? {
            return Ok(());
        }
        Err(Fault::new(verification::files::FOLDER_UNAVAILABLE, "the partner's folder has no `out` directory any more")
            .hint("mount its share, or create `out` if the folder has changed"))
    }

    /// Uploads these delivery files to the partner's folder in order, and marks each as uploaded. Skips a damaged file, and a
    /// repeat upload whose records the agreements no longer permit.
    async fn upload(&self, files: Vec<PendingFile>) -> Result<(), Fault> {
        for file in files {
            let Some(bytes) = self.bytes(&file).await.map_err(|error| error.fault())? else { continue };
            if file.uploads > 0 && self.is_outdated(&bytes) {
                tracing::error!(subscription = %self.partner, code = %REFUSED, file = file.name.as_str(), "cannot resend a file that a partner requested: the agreements no longer permit its records");
                repository::abandon_reupload(&self.hub.store, &file.name).await.map_err(|error| error.fault())?;
                continue;
            }
            self.check_mounted().await?;
            self.files.put(&format!("{}.REQ", file.name), &bytes).await?;
            repository::mark_uploaded(&self.hub.store, &file.name).await.map_err(|error| error.fault())?;
        }
        Ok(())
    }
}

#[async_trait]
impl Target for FileTarget {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        match self.deliver_batch(batch).await {
            Ok(names) => {
                let receipt = |delivery: &Delivery| names.get(delivery.id.as_str()).cloned().unwrap_or_default();
                batch.iter().map(|delivery| Outcome::Delivered { receipt: receipt(delivery) }).collect()
            }
            Err(fault) => vec![Outcome::Unavailable { fault, retry_after: None }; batch.len()],
        }
    }

    fn batch_size(&self) -> usize {
        MAX_DELIVERIES_PER_FILE
    }
}
