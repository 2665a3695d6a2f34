//! Processes the files that a bank writes to its folder: acknowledgements, answers and rejections.

use sha2::{Digest, Sha256};

use super::{
    BatchFileName, DropBox, FILE_REFUSED, FILE_SIGNATURE, FOLDER_UNAVAILABLE, QUERIES, answer_lines, line, pack,
    received_file::{FileOutcome, ReceivedFile},
};
use crate::{
    SECOND_ANSWER,
    lane::LaneCounts,
    repository::{FileState, files, queries},
    storage::{VerificationStore, entry},
};
use db::{Error, sealed::UNDECRYPTABLE};
use errors::Fault;
use ledger::Kind;

/// Maximum number of uploads of a request file that the bank reports as damaged.
const MAX_UPLOADS: i64 = 5;

/// Processes a bank's `.ACK`, `.RSP` and `.ERR` files in the folder `in`, and counts the accepted answers and the rejections.
/// An unusable file stays there, gets one `.ERR` reply, and does not block other files.
pub async fn process_inbox(
    verifications: &VerificationStore,
    bank: &str,
    folder: &dyn DropBox,
    now: i64,
) -> Result<LaneCounts, Error> {
    let mut counts = LaneCounts::default();
    let names = match folder.list().await {
        Ok(names) => names,
        Err(fault) => {
            tracing::warn!(code = %fault.code, "cannot list a bank's folder, retrying later");
            return Ok(counts);
        }
    };
    for file in names {
        let Some((name, extension)) = BatchFileName::of(QUERIES, bank, &file) else { continue };
        let bytes = match folder.read(&file).await {
            Ok(Some(bytes)) => bytes,
            Ok(None) => continue,
            Err(fault) => {
                tracing::warn!(code = %fault.code, "cannot read a bank's file, retrying later");
                continue;
            }
        };
        let inbound = InboundFile { verifications, bank, folder, name: &name, file: &file, bytes: &bytes, now };
        let (answered, refused) = match inbound.received().previous_result().await? {
            // Already processed: either its deletion failed or the bank sent it twice.
            Some(fault) if fault.is_empty() => inbound.handle_duplicate(&extension).await?,
            // Do not reprocess it on every pass. Its rejections would flood the log, and its answers would be rejected once
            // their request is closed.
            Some(fault) if fault == FOLDER_UNAVAILABLE.to_string() => inbound.retry_removal(&extension).await?,
            // Rejected earlier for its signature, but the partner file now has the bank's key.
            Some(fault) if fault == FILE_SIGNATURE.to_string() && inbound.details().is_ok() => {
                inbound.process_file(&extension, true).await?
            }
            // Already rejected. A fixed file with the same name would have a different digest.
            Some(_) => {
                folder.skip_for_now(&file);
                continue;
            }
            None => inbound.process_file(&extension, false).await?,
        };
        counts.answered += answered;
        counts.refused += refused;
    }
    Ok(counts)
}

/// A file from the bank's folder, with the context for processing it.
struct InboundFile<'a> {
    verifications: &'a VerificationStore,
    bank: &'a str,
    folder: &'a dyn DropBox,
    name: &'a BatchFileName,
    file: &'a str,
    bytes: &'a [u8],
    now: i64,
}

impl InboundFile<'_> {
    fn digest(&self) -> String {
        hex::encode(Sha256::digest(self.bytes))
    }

    fn received(&self) -> ReceivedFile<'_> {
        ReceivedFile {
            verifications: self.verifications,
            bank: self.bank,
            name: self.name,
            file: self.file,
            digest: self.digest(),
        }
    }

    /// Handles a bank file whose content was processed before, and deletes it. Returns the numbers of answers accepted, and
    /// rejected as superseded.
    ///
    /// The file never replaces a stored answer. The bank may have meant it to undo a correction, so superseded answers get an
    /// `.ERR` reply each time the file is deleted. Answers to queries that have only now become known, for example after a
    /// restore, are still stored.
    async fn handle_duplicate(&self, extension: &str) -> Result<(usize, usize), Error> {
        let rows = if extension == "RSP" { self.rows().unwrap_or_default() } else { Vec::new() };
        let answered = self.received().apply_again(&rows).await?;
        // Until the answers are in the database, the file is their only copy.
        if !answered.waiting.is_empty() || !self.remove_file(extension).await? {
            return Ok((answered.accepted, 0));
        }
        // An error about the resent file has identical bytes, and this may be that error. Resend to be safe.
        if extension == "ERR" && self.is_about_damage().unwrap_or(false) {
            self.set_request_file_state(FileState::Pending, &[FileState::Uploaded]).await?;
        }
        Ok(self.report_superseded(answered).await)
    }

    /// Retries deleting a processed `.RSP` file, and returns `(0, 0)` if that fails again. After a successful deletion, applies
    /// its answers again without replacing stored answers. Returns the numbers of answers accepted, and rejected as superseded.
    async fn retry_removal(&self, extension: &str) -> Result<(usize, usize), Error> {
        if !self.remove_file(extension).await? {
            return Ok((0, 0));
        }
        self.received().mark_processed(&[]).await?;
        let answered = self.received().apply_again(&self.rows().unwrap_or_default()).await?;
        Ok(self.report_superseded(answered).await)
    }

    /// Uploads an `.ERR` file that lists the answers rejected because a later answer is stored. Other rejections were reported
    /// before. Returns the numbers of accepted and superseded answers.
    async fn report_superseded(&self, mut answered: FileOutcome) -> (usize, usize) {
        let superseded = SECOND_ANSWER.to_string();
        answered.refused.retain(|(code, _)| *code == superseded);
        if !answered.refused.is_empty() {
            self.upload_errors(&answered.refused).await;
        }
        (answered.accepted, answered.refused.len())
    }

    async fn process_file(&self, extension: &str, was_rejected: bool) -> Result<(usize, usize), Error> {
        let mut counts = (0, 0);
        let result = match extension {
            "ACK" => self.handle_ack().await?,
            "ERR" => self.handle_err().await?,
            "RSP" => match self.rows() {
                Ok(rows) => {
                    let received = self.received();
                    let answered = if was_rejected { received.apply_again(&rows).await? } else { received.apply(&rows).await? };
                    self.set_request_file_state(
                        FileState::Answered,
                        &[FileState::Pending, FileState::Uploaded, FileState::Acknowledged],
                    )
                    .await?;
                    counts = (answered.accepted, answered.refused.len());
                    if !answered.refused.is_empty() && !self.upload_errors(&answered.refused).await {
                        // The next pass reads the file again and treats the accepted answers as duplicates.
                        return Ok(counts);
                    }
                    if !answered.waiting.is_empty() {
                        if self.received().mark_processed(&answered.waiting).await? {
                            tracing::warn!(code = %UNDECRYPTABLE, "answers stay in their file because their requests cannot be decrypted");
                        }
                        return Ok(counts);
                    }
                    Ok(())
                }
                Err(fault) => Err(fault),
            },
            _ => return Ok(counts),
        };
        match result {
            Ok(()) => {
                self.received().mark_processed(&[]).await?;
                self.remove_file(extension).await?;
            }
            // The file may still be uploading.
            Err(_) if !self.folder.is_stable(self.file) => {}
            Err(fault) => {
                self.reject_file(extension, &fault).await?;
                counts.1 += 1;
            }
        }
        Ok(counts)
    }

    /// Verifies the file's header, line count, digest and signature, and returns its detail lines.
    fn details(&self) -> Result<Vec<&[u8]>, Fault> {
        let unpacked =
            pack::unpack(self.folder.form(), self.name, self.bytes, |content, text| self.folder.is_signed(content, text));
        unpacked.map_err(|fault| fault.in_file(self.file))
    }

    fn rows(&self) -> Result<Vec<Vec<String>>, Fault> {
        pack::fields(self.folder.form(), line::ANSWER, &self.details()?).map_err(|fault| fault.in_file(self.file))
    }

    fn is_about_damage(&self) -> Result<bool, Fault> {
        pack::was_damaged(self.folder.form(), &self.details()?)
    }

    async fn handle_ack(&self) -> Result<Result<(), Fault>, Error> {
        if let Err(fault) = self.details() {
            return Ok(Err(fault));
        }
        // `MADE` covers a crash between uploading the file and recording the upload.
        self.set_request_file_state(FileState::Acknowledged, &[FileState::Pending, FileState::Uploaded]).await?;
        queries::acknowledge_file(&self.verifications.store, self.bank, &self.name.stem()).await?;
        Ok(Ok(()))
    }

    /// Handles the bank's `.ERR` reply to a request file. A file damaged in transit is scheduled for another upload, up to
    /// `MAX_UPLOADS` in all. Otherwise the file becomes `REFUSED`, as do its queries that had never been sent before. The inner
    /// error means that the `.ERR` file itself is invalid.
    async fn handle_err(&self) -> Result<Result<(), Fault>, Error> {
        let is_damaged = match self.is_about_damage() {
            Ok(damaged) => damaged,
            Err(fault) => return Ok(Err(fault.in_file(self.file))),
        };
        let (store, stem) = (&self.verifications.store, self.name.stem());
        if is_damaged && files::schedule_reupload(store, &stem, self.now, MAX_UPLOADS).await? {
            // Resend the queries with the same numbers, even if they were acknowledged.
            queries::unacknowledge_file(store, self.bank, &stem).await?;
            return Ok(Ok(()));
        }
        self.set_request_file_state(FileState::Refused, &[FileState::Pending, FileState::Uploaded, FileState::Acknowledged])
            .await?;
        if queries::refuse_file(store, self.bank, &stem, FILE_REFUSED).await? > 0 {
            tracing::error!(code = %FILE_REFUSED, file = stem.as_str(), "a bank rejected a request file");
        }
        Ok(Ok(()))
    }

    /// Sets the state of the hub's request file that this bank file replies to, if its current state is in `from`.
    async fn set_request_file_state(&self, state: FileState, from: &[FileState]) -> Result<(), Error> {
        files::set_state(&self.verifications.store, &self.name.stem(), state, from).await
    }

    /// Deletes the file from the folder and returns whether that succeeded. The next pass retries after a failure.
    async fn remove_file(&self, extension: &str) -> Result<bool, Error> {
        if extension != "RSP" {
            // The next `.ACK` or `.ERR` for this request file has identical bytes but refers to the next upload. Forget this
            // file before deleting it, because nothing would retry that afterwards.
            files::forget_received(&self.verifications.store, self.received().key()).await?;
        }
        if let Err(fault) = self.folder.remove(self.file, self.bytes).await {
            tracing::warn!(code = %fault.code, "cannot delete a bank's file, retrying later");
            if extension == "RSP" {
                self.received().mark_removal_failed().await?;
            } else {
                self.received().mark_processed(&[]).await?;
            }
            return Ok(false);
        }
        Ok(true)
    }

    /// Uploads an `.ERR` file with these codes and messages. Returns whether the upload succeeded.
    async fn upload_errors(&self, errors: &[(String, String)]) -> bool {
        let form = self.folder.form();
        let lines =
            errors.iter().map(|(code, text)| line::write(form, line::ERROR, &["E", code, text])).collect::<Result<Vec<_>, _>>();
        let content = lines.and_then(|lines| pack::pack(form, self.name, &lines, |content| self.folder.sign(content)));
        let uploaded = match content {
            Ok(content) => self.folder.put(&format!("{}.ERR", self.name.stem()), &content).await,
            Err(fault) => Err(fault),
        };
        if let Err(fault) = &uploaded {
            tracing::warn!(code = %fault.code, "cannot upload an error file to a bank, retrying later");
        }
        uploaded.is_ok()
    }

    /// Sends the bank an `.ERR` reply for this unusable file, and logs `fault`. The audit ledger gets one entry per file
    /// content and error. If the upload fails, nothing is stored, so the next pass retries.
    async fn reject_file(&self, extension: &str, fault: &Fault) -> Result<(), Error> {
        let code = fault.code.to_string();
        if !self.upload_errors(&[(code, answer_lines::error_for_extension(extension, fault))]).await {
            return Ok(());
        }
        let mut tx = self.verifications.store.begin().await?;
        if files::mark_rejected(&mut tx, self.received().key(), fault.code).await? {
            let body = serde_json::json!({ "provider": self.bank, "code": fault.code });
            self.verifications.append_to_ledger(&mut tx, vec![entry(Kind::Refused, self.file, body)]).await?;
            tx.commit().await?;
        }
        tracing::error!(code = %fault.code, reason = %fault, "a bank's file is invalid");
        Ok(())
    }
}
