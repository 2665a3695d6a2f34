//! Processes a partner's `.ACK` and `.ERR` responses to delivery files.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::{FileTarget, REFUSED};
use crate::repository;
use db::Error;
use errors::Fault;
use model::clock;
use verification::files::{BatchFileName, DELIVERIES, DropBox, line::LineFormat, pack};

/// Maximum number of uploads of a file that the partner reports as damaged.
const MAX_UPLOADS: i64 = 5;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A partner's response to a file: acknowledged, received damaged, or rejected.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileResponse {
    Acknowledged,
    Damaged,
    Refused,
}

/// The state of response files that remain in `in`. The maps hold each file's digest by name.
#[derive(Default)]
struct LeftoverResponses {
    /// Invalid responses, remembered so that each is logged only once.
    unusable: BTreeMap<String, String>,
    /// Processed responses that could not be removed, remembered so that each is applied only once.
    processed: BTreeMap<String, String>,
    /// Files to upload again whose responses are already removed. They are kept here because nothing else would record them
    /// if the database fails.
    to_reupload: BTreeSet<String>,
}

impl FileTarget {
    /// Polls the partner's `in` directory for responses until cancelled.
    pub fn listen(self: Arc<Self>, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move { self.poll_until_cancelled(cancel).await })
    }

    async fn poll_until_cancelled(&self, cancel: CancellationToken) {
        let (mut leftovers, mut checked_day) = (LeftoverResponses::default(), None);
        while !cancel.is_cancelled() {
            // Agreements expire at midnight. Deliveries that are dead-lettered then never reach `deliver_batch`, so their file
            // would be kept forever.
            let day = Some(clock::today());
            if checked_day != day && self.drop_outdated().await.is_ok() {
                checked_day = day;
            }
            if let Err(fault) = self.poll_responses(&mut leftovers, &cancel).await {
                tracing::warn!(subscription = %self.partner, code = %fault.code, "cannot poll a partner's folder, will retry");
            }
            clock::pause(POLL_INTERVAL, &cancel).await;
        }
    }

    /// Processes the partner's `.ACK` and `.ERR` response files, then uploads again the delivery files that it reported as
    /// damaged. A failure on one response does not stop the others, and is returned at the end.
    async fn poll_responses(&self, leftovers: &mut LeftoverResponses, cancel: &CancellationToken) -> Result<(), Fault> {
        let mut failed = None;
        for file in self.files.list().await? {
            if cancel.is_cancelled() {
                return Ok(());
            }
            // Skip an `.ACK` that was already processed. If removal keeps failing, each would cost two logins per poll.
            if failed.is_some() && leftovers.processed.contains_key(&file) && file.to_ascii_uppercase().ends_with("ACK") {
                continue;
            }
            failed = self.process_response(&file, leftovers).await.err().or(failed);
        }
        while let Some(stem) = leftovers.to_reupload.first() {
            self.schedule_reupload(stem).await.map_err(|error| error.fault())?;
            leftovers.to_reupload.pop_first();
        }
        // Upload requested resends now, without waiting for the next delivery. A first upload is left to the lane, which
        // checks the agreement.
        let files = repository::files_to_reupload(&self.hub.store, &self.partner).await;
        self.upload(files.map_err(|error| error.fault())?).await?;
        failed.map_or(Ok(()), Err)
    }

    /// Applies and then removes `file` in the partner's `in` directory, if it is an `.ACK` or `.ERR` response to one of the
    /// hub's delivery files. Other files are ignored. An invalid response is logged once and left in place.
    async fn process_response(&self, file: &str, leftovers: &mut LeftoverResponses) -> Result<(), Fault> {
        let Some((name, extension)) =
            BatchFileName::of(DELIVERIES, &self.partner, file).filter(|(_, extension)| extension != "RSP")
        else {
            return Ok(());
        };
        let (stem, failed) = (name.stem_in(DELIVERIES), |error: Error| error.fault());
        if !repository::file_exists(&self.hub.store, &stem, &self.partner).await.map_err(failed)? {
            return Ok(());
        }
        // Remove an empty `.ACK`: it acknowledges nothing, and many of them would hide the real responses. Keep an empty
        // `.ERR`, or the partner would wait for a resend.
        if extension == "ACK" && self.files.remove_if_left_empty(file).await? {
            leftovers.unusable.remove(file);
            return Ok(());
        }
        let Some(bytes) = self.files.read(file).await? else { return Ok(()) };
        let digest = crypto::signature::digest::sha256_hex(&bytes);
        if leftovers.unusable.get(file) == Some(&digest) {
            self.files.skip_for_now(file);
            return Ok(());
        }
        let response = match self.parse_response(&name, &extension, &bytes) {
            Ok(response) => response,
            Err(_) if !self.files.is_stable(file) => return Ok(()),
            Err(fault) => {
                tracing::error!(subscription = %self.partner, code = %fault.code, file = stem.as_str(), reason = %fault, "a partner's response file is invalid");
                leftovers.unusable.insert(file.to_owned(), digest);
                return Ok(());
            }
        };
        let is_processed = leftovers.processed.get(file) == Some(&digest);
        if !is_processed {
            self.apply_response(&stem, response).await.map_err(failed)?;
            self.prove_if_void(&stem).await.map_err(failed)?;
            leftovers.processed.insert(file.to_owned(), digest);
        }
        self.files.remove(file, &bytes).await?;
        leftovers.processed.remove(file);
        // A complaint about the next copy has identical bytes, and this may have been one. Prefer sending one copy too many.
        if is_processed && response == FileResponse::Damaged {
            leftovers.to_reupload.insert(stem);
        }
        Ok(())
    }

    /// Verifies a partner's `.ACK` or `.ERR` response to the delivery file `name`, and returns whether it acknowledges the
    /// file, reports it as damaged or rejects it.
    fn parse_response(&self, name: &BatchFileName, extension: &str, bytes: &[u8]) -> Result<FileResponse, Fault> {
        // Only the error code is read, never a name, so the charset does not matter.
        let bytes = pack::decode_bom(bytes);
        let details = pack::unpack(LineFormat::Csv, name, &bytes, |content, text| self.files.is_signed(content, text))?;
        if extension == "ACK" {
            return Ok(FileResponse::Acknowledged);
        }
        Ok(if pack::was_damaged(LineFormat::Csv, &details)? { FileResponse::Damaged } else { FileResponse::Refused })
    }

    async fn apply_response(&self, stem: &str, response: FileResponse) -> Result<(), Error> {
        let store = &self.hub.store;
        if response == FileResponse::Acknowledged {
            return repository::mark_acknowledged(store, stem).await;
        }
        if response == FileResponse::Damaged && self.schedule_reupload(stem).await? {
            return Ok(());
        }
        tracing::error!(subscription = %self.partner, code = %REFUSED, file = stem, "a partner rejected a delivery file");
        repository::mark_rejected(store, stem).await
    }

    /// Schedules the delivery file named `stem` for another upload. Returns `false` if it has had `MAX_UPLOADS` or its stored
    /// bytes have expired. A rejected file can be resent too, because the partner has no other way to ask for it. An already
    /// scheduled file gives `true`, since the same response may be read twice.
    async fn schedule_reupload(&self, stem: &str) -> Result<bool, Error> {
        repository::schedule_reupload(&self.hub.store, stem, MAX_UPLOADS).await
    }
}
