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
    storage::VerificationStore,
};
use db::{Arg, Error, sealed::UNDECRYPTABLE};
use errors::Fault;
use model::clock;

/// Number of answers applied per transaction.
const CHUNK: usize = 200;
/// Marks a file as being processed. It is stored in both `waiting` and `fault`, because the released version would otherwise
/// treat the file as done.
const ALL: &str = "*";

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
    fn args(&self) -> Vec<Arg> {
        vec![self.bank.into(), self.file.into(), self.digest.as_str().into()]
    }

    /// Returns the error code from processing this file earlier, which is empty after success. Returns `None` if the file is
    /// new or still has waiting answers.
    pub async fn previous_result(&self) -> Result<Option<String>, Error> {
        let sql = "SELECT fault FROM verification_file_seen WHERE provider = $1 AND name = $2 AND digest = $3 AND waiting = ''";
        Ok(self.verifications.store.read(sql, &self.args()).await?.first().map(|row| row.text(0)))
    }

    /// Marks the file as processed, except for the answers to the `waiting` queries. Returns whether the stored state
    /// changed.
    pub async fn mark_processed(&self, waiting: &[String]) -> Result<bool, Error> {
        let sql = "INSERT INTO verification_file_seen (provider, name, digest, fault, waiting, at) VALUES ($1, $2, $3, $4, $5, $6) \
                   ON CONFLICT (provider, name, digest) DO UPDATE SET fault = excluded.fault, waiting = excluded.waiting \
                   WHERE verification_file_seen.fault NOT IN ('', excluded.fault) \
                   OR verification_file_seen.waiting NOT IN ('', excluded.waiting)";
        let fault = if waiting.is_empty() { String::new() } else { UNDECRYPTABLE.to_string() };
        let mut args = self.args();
        args.extend([Arg::from(fault), Arg::from(waiting.join(" ")), Arg::from(clock::millis())]);
        Ok(self.verifications.store.write(sql, &args).await? == 1)
    }

    /// Records that the processed file could not be deleted.
    pub async fn mark_removal_failed(&self) -> Result<(), Error> {
        let sql = "UPDATE verification_file_seen SET fault = $4 WHERE provider = $1 AND name = $2 AND digest = $3 AND fault = ''";
        let mut args = self.args();
        args.push(Arg::from(FOLDER_UNAVAILABLE.to_string()));
        self.verifications.store.write(sql, &args).await?;
        Ok(())
    }

    /// Applies the answers in these lines. If some were recorded as waiting, applies only those.
    pub async fn apply(&self, rows: &[Vec<String>]) -> Result<FileOutcome, Error> {
        self.apply_with(rows, self.may_be_old().await?).await
    }

    /// Applies the answers of a file that was seen before. They never correct an answer, because later answers may have been
    /// accepted since.
    pub async fn apply_again(&self, rows: &[Vec<String>]) -> Result<FileOutcome, Error> {
        self.apply_with(rows, true).await
    }

    async fn apply_with(&self, rows: &[Vec<String>], may_be_old: bool) -> Result<FileOutcome, Error> {
        let sql = "SELECT waiting, at FROM verification_file_seen WHERE provider = $1 AND name = $2 AND digest = $3";
        let stored = self.verifications.store.read(sql, &self.args()).await?;
        if stored.is_empty() {
            self.mark_started().await?;
        }
        let waiting: BTreeSet<&str> =
            stored.iter().flat_map(|row| row.str(0).split_whitespace()).filter(|no| *no != ALL).collect();
        let (mut all, mut answered) = (answers(rows), FileOutcome::default());
        all.retain(|answer| waiting.is_empty() || waiting.contains(answer.number()));
        answered.refused = self.reject_incomplete(rows, &mut all).await?;
        let (not_yet, mut to_resend) =
            (Fault::new(UNDECRYPTABLE, "not taken yet, send it again").at_pointer("/query_no"), Vec::new());
        let later = match stored.first().filter(|first| !may_be_old && first.str(0) == ALL) {
            Some(first) => self.answered_since(&all, first.int(1)).await?,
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

    async fn mark_started(&self) -> Result<(), Error> {
        let sql = "INSERT INTO verification_file_seen (provider, name, digest, fault, waiting, at) VALUES ($1, $2, $3, $4, $4, $5) \
                   ON CONFLICT DO NOTHING";
        let mut args = self.args();
        args.extend([Arg::from(ALL), Arg::from(clock::millis())]);
        self.verifications.store.write(sql, &args).await.map(drop)
    }

    /// Returns the numbers of the queries in `all` that were answered at or after `since`.
    async fn answered_since(&self, all: &[FileAnswer], since: i64) -> Result<BTreeSet<String>, Error> {
        let sql = "SELECT query_no FROM verification_query WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND answered_at + 0 >= $2";
        let numbers = all.iter().map(FileAnswer::number).filter(|number| !number.contains('\0'));
        Ok(self.verifications.store.read(sql, &[Arg::rows(numbers), since.into()]).await?.iter().map(|row| row.text(0)).collect())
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

    /// Returns the queried person's ID number for each query to this bank that the lines name. The value is `None` if the
    /// request is closed or cannot be decrypted.
    async fn queried_id_numbers(&self, rows: &[Vec<String>]) -> Result<BTreeMap<String, Option<String>>, Error> {
        let sql = "SELECT q.query_no, q.member, v.members FROM verification_query q JOIN verification v ON v.request_no = q.request_no \
                   WHERE (q.provider || '') = $2 AND q.query_no IN (SELECT value ->> 0 FROM {rows})";
        // PostgreSQL rejects text that contains a zero byte.
        let numbers: Vec<&str> = rows.iter().map(|fields| fields[1].as_str()).filter(|number| !number.contains('\0')).collect();
        let mut id_numbers = BTreeMap::new();
        for chunk in numbers.chunks(CHUNK) {
            let args = [Arg::rows(chunk.iter().copied()), self.bank.into()];
            for row in self.verifications.store.read(sql, &args).await? {
                let members: Vec<Subject> = self.verifications.open(row.str(2)).unwrap_or_default();
                let member = usize::try_from(row.int(1)).ok().and_then(|index| members.get(index));
                id_numbers.insert(row.text(0), member.map(|member| member.id_number.clone()));
            }
        }
        Ok(id_numbers)
    }

    /// Returns whether this file may predate accepted answers. Earlier releases ignored names in a different case, so the
    /// first file with such a name may have been waiting in the folder.
    async fn may_be_old(&self) -> Result<bool, Error> {
        Ok(self.file != format!("{}.RSP", self.name.stem()) && self.is_alone().await?)
    }

    /// Returns whether no other content has been received under this file name.
    async fn is_alone(&self) -> Result<bool, Error> {
        let sql = "SELECT digest FROM verification_file_seen WHERE provider = $1 AND name = $2 AND digest <> $3 LIMIT 1";
        Ok(self.verifications.store.read(sql, &self.args()).await?.is_empty())
    }

    async fn all(&self, values: &[Value], may_be_old: bool) -> Result<Vec<AnswerOutcome>, Error> {
        if may_be_old {
            answer::accept_old_answers(self.verifications, self.bank, values).await
        } else {
            answer::accept_answers(self.verifications, self.bank, values).await
        }
    }

    /// Applies answers as a batch, falling back to one at a time. Yields `None` for an answer whose request cannot be
    /// decrypted.
    async fn accept_each(&self, values: &[Value], may_be_old: bool) -> Result<Vec<Option<AnswerOutcome>>, Error> {
        match self.all(values, may_be_old).await {
            Err(Error::Incompatible(_)) => {}
            all => return Ok(all?.into_iter().map(Some).collect()),
        }
        let mut each = Vec::with_capacity(values.len());
        for value in values.chunks(1) {
            match self.all(value, may_be_old).await {
                Err(Error::Incompatible(_)) => each.push(None),
                one => each.push(one?.pop()),
            }
        }
        Ok(each)
    }
}
