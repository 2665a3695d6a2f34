//! Tracks which bank files have been processed, and applies the answers in them.
//!
//! An answer whose request cannot be decrypted waits in its file. All other answers are applied once, because applying them
//! again could undo a correction. If processing is interrupted, the whole file is read again, but it cannot correct queries
//! answered since the file was first seen.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{
    BatchFileName, FOLDER_UNAVAILABLE,
    answer_lines::{FileAnswer, answers, incomplete_answers},
};
use crate::{
    BAD_ANSWER, Subject,
    answer::{self, AnswerOutcome},
    repository::{
        files::{self, ALL_WAITING, ReceivedKey},
        queries,
    },
    storage::VerificationStore,
};
use db::{Error, sealed::UNDECRYPTABLE};
use errors::Fault;

/// Number of answers applied per transaction.
const CHUNK: usize = 200;

/// A file from a bank, identified by its name and content digest.
pub struct ReceivedFile<'a> {
    pub verifications: &'a VerificationStore,
    pub bank: &'a str,
    pub name: &'a BatchFileName,
    /// The name as the bank wrote it.
    pub file: &'a str,
    pub digest: String,
}

/// The result of applying the answers in a file.
#[derive(Debug, Default)]
pub struct FileOutcome {
    pub accepted: usize,
    /// Error code and message of each rejected answer.
    pub refused: Vec<(String, String)>,
    /// Numbers of the queries whose answers cannot be applied yet.
    pub waiting: Vec<String>,
}

impl ReceivedFile<'_> {
    pub(super) fn key(&self) -> ReceivedKey<'_> {
        ReceivedKey { provider: self.bank, name: self.file, digest: &self.digest }
    }

    /// Returns the error code from processing this file earlier, which is empty after success. Returns `None` if the file is
    /// new or has answers that are not applied yet.
    pub async fn previous_result(&self) -> Result<Option<String>, Error> {
        files::received_result(&self.verifications.store, self.key()).await
    }

    /// Marks the file as processed, except for the answers to the query numbers in `waiting`, whose requests cannot be
    /// decrypted yet. Returns whether the stored state changed.
    pub async fn mark_processed(&self, waiting: &[String]) -> Result<bool, Error> {
        let fault = (!waiting.is_empty()).then_some(UNDECRYPTABLE);
        files::mark_processed(&self.verifications.store, self.key(), fault, waiting).await
    }

    /// Records that the processed file could not be deleted.
    pub async fn mark_removal_failed(&self) -> Result<(), Error> {
        files::flag_processed(&self.verifications.store, self.key(), FOLDER_UNAVAILABLE).await
    }

    /// Validates and stores the answers in `rows`, the detail lines of this `.RSP` file. If an earlier pass left some answers
    /// unapplied, stores only those answers.
    pub async fn apply(&self, rows: &[Vec<String>]) -> Result<FileOutcome, Error> {
        self.apply_with(rows, self.may_be_old().await?).await
    }

    /// Validates and stores the answers in `rows` from a file that was seen before. They never replace a stored answer, because
    /// later answers may have been accepted since.
    pub async fn apply_again(&self, rows: &[Vec<String>]) -> Result<FileOutcome, Error> {
        self.apply_with(rows, true).await
    }

    async fn apply_with(&self, rows: &[Vec<String>], may_be_old: bool) -> Result<FileOutcome, Error> {
        let stored = files::received_progress(&self.verifications.store, self.key()).await?;
        if stored.is_none() {
            files::mark_started(&self.verifications.store, self.key()).await?;
        }
        let waiting: BTreeSet<&str> =
            stored.iter().flat_map(|progress| progress.waiting.split_whitespace()).filter(|no| *no != ALL_WAITING).collect();
        let (mut all, mut answered) = (answers(rows), FileOutcome::default());
        all.retain(|answer| waiting.is_empty() || waiting.contains(answer.number()));
        answered.refused = self.reject_incomplete(rows, &mut all).await?;
        let (not_yet, mut to_resend) =
            (Fault::new(UNDECRYPTABLE, "not taken yet, send it again").at_pointer("/query_no"), Vec::new());
        let later = match stored.as_ref().filter(|progress| !may_be_old && progress.waiting == ALL_WAITING) {
            Some(progress) => self.answered_since(&all, progress.first_seen_at).await?,
            None => BTreeSet::new(),
        };
        let (old, new): (Vec<FileAnswer>, Vec<FileAnswer>) =
            all.into_iter().partition(|answer| may_be_old || later.contains(answer.number()));
        for (chunk, may_be_old) in
            old.chunks(CHUNK).map(|chunk| (chunk, true)).chain(new.chunks(CHUNK).map(|chunk| (chunk, false)))
        {
            let values: Vec<Value> = chunk.iter().map(|answer| answer.value.clone()).collect();
            let each = self.accept_each(&values, may_be_old).await?;
            for (answer, outcome) in chunk.iter().zip(each) {
                match outcome {
                    Some(AnswerOutcome::New { .. } | AnswerOutcome::Corrected { .. }) => answered.accepted += 1,
                    Some(AnswerOutcome::Duplicate) => {}
                    Some(AnswerOutcome::Refused(fault)) => answered.refused.push((fault.code.to_string(), answer.error(&fault))),
                    None => {
                        answered.waiting.push(answer.number().to_owned());
                        to_resend.push((UNDECRYPTABLE.to_string(), answer.error(&not_yet)));
                    }
                }
            }
        }
        // The bank fixes rejections with a new file of the same name. That overwrites the waiting answers, so ask for them
        // again too.
        if !answered.refused.is_empty() {
            answered.refused.extend(to_resend);
        }
        Ok(answered)
    }

    /// Returns the numbers of the queries in `all` that were answered at or after `since`.
    async fn answered_since(&self, all: &[FileAnswer], since: i64) -> Result<BTreeSet<String>, Error> {
        let numbers: Vec<&str> = all.iter().map(FileAnswer::number).filter(|number| !number.contains('\0')).collect();
        queries::answered_since(&self.verifications.store, &numbers, since).await
    }

    /// Rejects, and removes from `all`, the answers that may be missing an account. Otherwise the remaining accounts would
    /// count as all that the person owns. Returns the code and message of each rejection.
    async fn reject_incomplete(&self, rows: &[Vec<String>], all: &mut Vec<FileAnswer>) -> Result<Vec<(String, String)>, Error> {
        let incomplete = incomplete_answers(rows, &self.queried_id_numbers(rows).await?);
        let (mut stray, mut refused) = (Vec::new(), Vec::new());
        for answer in all.as_slice() {
            if let Some(line) = incomplete.get(answer.number()) {
                let fault = Fault::new(BAD_ANSWER, "an account of this answer may be listed under another query number");
                let fault = fault.at_pointer("/query_no").expected(format!("not taken, line {line} may belong to it"));
                refused.push((BAD_ANSWER.to_string(), answer.error(&fault)));
                stray.push((answer.number(), &answer.value));
            }
        }
        if !stray.is_empty() {
            answer::record_misdirected(self.verifications, self.bank, &stray).await?;
        }
        all.retain(|answer| !incomplete.contains_key(answer.number()));
        Ok(refused)
    }

    /// Returns the queried person's ID number by query number, for each query to this bank that the file's `rows` name. The
    /// value is `None` if the verification request is closed or cannot be decrypted.
    async fn queried_id_numbers(&self, rows: &[Vec<String>]) -> Result<BTreeMap<String, Option<String>>, Error> {
        // PostgreSQL rejects text that contains a zero byte.
        let numbers: Vec<&str> = rows.iter().map(|fields| fields[1].as_str()).filter(|number| !number.contains('\0')).collect();
        let mut id_numbers = BTreeMap::new();
        for chunk in numbers.chunks(CHUNK) {
            for query in queries::queried_members(&self.verifications.store, self.bank, chunk).await? {
                let members: Vec<Subject> = self.verifications.open(&query.encrypted_members).unwrap_or_default();
                let member = usize::try_from(query.member).ok().and_then(|index| members.get(index));
                id_numbers.insert(query.number, member.map(|member| member.id_number.clone()));
            }
        }
        Ok(id_numbers)
    }

    /// Returns whether this file may be older than answers that are already stored. That is assumed if its name differs from
    /// the standard `.RSP` name in letter case, and no other content was seen under that name. Data format 1 did not track such
    /// files, so it may have been waiting in the folder.
    async fn may_be_old(&self) -> Result<bool, Error> {
        Ok(self.file != format!("{}.RSP", self.name.stem())
            && !files::has_other_content(&self.verifications.store, self.key()).await?)
    }

    async fn accept_all(&self, values: &[Value], may_be_old: bool) -> Result<Vec<AnswerOutcome>, Error> {
        if may_be_old {
            answer::accept_old_answers(self.verifications, self.bank, values).await
        } else {
            answer::accept_answers(self.verifications, self.bank, values).await
        }
    }

    /// Validates and stores answers in one transaction, falling back to one at a time if a request cannot be decrypted. Returns
    /// an outcome per answer, or `None` where decryption fails. With `may_be_old`, no stored answer is replaced.
    async fn accept_each(&self, values: &[Value], may_be_old: bool) -> Result<Vec<Option<AnswerOutcome>>, Error> {
        match self.accept_all(values, may_be_old).await {
            Err(Error::Incompatible(_)) => {}
            all => return Ok(all?.into_iter().map(Some).collect()),
        }
        let mut each = Vec::with_capacity(values.len());
        for value in values.chunks(1) {
            match self.accept_all(value, may_be_old).await {
                Err(Error::Incompatible(_)) => each.push(None),
                one => each.push(one?.pop()),
            }
        }
        Ok(each)
    }
}
