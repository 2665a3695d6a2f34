//! The persistent state of a file source: the content of its [`Position`], and the history of read files in `file_seen`.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{
    folder::{FileStamp, SizeAndMtime, content_of},
    name,
};
pub use crate::repository::history::FileRecord;
use crate::{
    Position, ReadOrder,
    load::LoadConfig,
    repository::history::{self, FinishedFile, SourceObject},
};
use db::{Error, Store};
use errors::Fault;
use model::event::System;
use model::event::version::Rank;

/// Number of an object's latest files that duplicate detection considers.
const HISTORY_DEPTH: i64 = 4096;

/// The processing stage of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FileStage {
    /// Rows are still to come.
    Open,
    /// All rows of a full file are published, but the file may still grow.
    Unconfirmed,
    /// Read to its end.
    Read,
    /// Rejected as a whole.
    Refused,
    /// It disappeared or changed before it was read to its end.
    Gone,
}

/// The position of a file source: the current file and the progress within it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FilePosition {
    pub file: String,
    /// The SHA-256 of the content, possibly with the name-dependent prefix from [`FileHistory::digest`].
    pub digest: String,
    /// The file's `FileStamp` as a string, which identifies this exact version.
    pub stamp: String,
    /// The size and mtime of the sidecar file when it was hashed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second: Option<SizeAndMtime>,
    /// How many times this content has been read again after other content. It gives repeated rows new origins.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub turn: u32,
    /// The number of the archive member that the last row came from, or 0 for a plain file.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub member: u32,
    /// The number of the last row processed, valid or not.
    pub row: u64,
    /// The number of data rows, as counted during verification.
    pub records: u64,
    /// The ingest position before the file's first row, or 0 if unknown.
    #[serde(default)]
    pub started: i64,
    /// The sum of the last row numbers of the earlier archive members.
    #[serde(default)]
    pub earlier_rows: u64,
    #[serde(default)]
    pub rank: Rank,
    pub stage: FileStage,
    /// Files that were read to their end in the same batch, before this one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub behind: Vec<FilePosition>,
    /// The errors for which the file was rejected, for its `.fault.json`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
}

impl FilePosition {
    /// Creates the state of a file before its first row.
    pub fn at_start(file: String, digest: String, stamp: &FileStamp) -> Self {
        let stamp = stamp.text();
        Self {
            file,
            digest,
            stamp,
            second: None,
            turn: 0,
            member: 0,
            row: 0,
            records: 0,
            started: 0,
            earlier_rows: 0,
            rank: Rank::default(),
            stage: FileStage::Open,
            behind: Vec::new(),
            faults: Vec::new(),
        }
    }

    /// Moves to the row `number` of an archive `member`.
    pub fn advance(&mut self, member: u32, number: u64) {
        if member != self.member {
            self.earlier_rows += self.row;
        }
        (self.member, self.row) = (member, number);
    }

    /// Returns the read order of the last processed row. It is the same whenever that row is read again.
    pub fn read_order(&self) -> ReadOrder {
        let position = if self.started == 0 { 0 } else { self.started.saturating_add_unsigned(self.earlier_rows + self.row) };
        ReadOrder { position, rank: self.rank }
    }

    pub fn decode(position: &Position) -> Option<Self> {
        serde_json::from_value(position.0.clone()).ok()
    }

    pub fn position(&self) -> Position {
        Position(serde_json::to_value(self).unwrap_or_default())
    }

    /// Returns the SHA-256 of the file's content: the part of its digest after the `/`, or the whole digest if there is none.
    pub fn content(&self) -> &str {
        content_of(&self.digest)
    }

    /// Returns the id of the full load that this file represents, derived from its digest. It differs each time the same
    /// content is delivered and read again.
    pub fn load_id(&self) -> String {
        match self.turn {
            0 => self.digest.split('/').next().unwrap_or_default().to_owned(),
            repeat => hex::encode(Sha256::digest(format!("{}~{repeat}", self.digest))),
        }
    }

    /// Returns the origin (stable source location) of the last processed row, such as `<digest>#<row>`. It is the same whenever
    /// that row is read again.
    pub fn origin(&self) -> String {
        let mut digest = self.digest[..16.min(self.digest.len())].to_owned();
        if self.turn > 0 {
            digest = format!("{digest}~{}", self.turn);
        }
        match self.member {
            0 => format!("{digest}#{}", self.row),
            member => format!("{digest}/{member}#{}", self.row),
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks for a reference")]
fn is_zero(number: &u32) -> bool {
    *number == 0
}

fn interrupted_marker(digest: &str) -> String {
    format!("broken off: {digest}")
}

/// The history of the files that one source object (file pattern) has read, stored in the table `file_seen`.
#[derive(Clone)]
pub struct FileHistory {
    pub store: Store,
    pub system: System,
    pub object: String,
    /// Whether the object's mapping script reads file names.
    pub name_counts: bool,
    /// The objects that share this object's keys, including itself. Empty if it has no loads.
    pub loads: Vec<(String, LoadConfig)>,
}

impl FileHistory {
    /// Returns the digest that identifies `file` in the file history, normally just its `content` hash.
    ///
    /// If the mapping script reads file names, the same content under another date or division code is different data. The
    /// digest is then `<hash>/<content>`, where the hash also covers those numbers in the name.
    pub async fn digest(&self, file: &str, content: &str) -> Result<String, Error> {
        let first = if self.name_counts { history::file_name_of(&self.store, self.source(), content).await? } else { None };
        Ok(match first.and_then(|first| name::distinguishing_numbers(file, &first)) {
            Some(numbers) => format!("{}/{content}", hex::encode(Sha256::digest(format!("{content} {numbers}")))),
            None => content.to_owned(),
        })
    }

    /// Returns how many times the file content with this digest was read again after its first read, or `None` if it was never
    /// read.
    pub async fn repeat_count(&self, digest: &str) -> Result<Option<u32>, Error> {
        Ok(self.find_record(digest).await?.map(|record| record.repeats))
    }

    pub async fn find_record(&self, digest: &str) -> Result<Option<FileRecord>, Error> {
        history::find_file(&self.store, self.source(), digest).await
    }

    /// Returns the history entries of the last `HISTORY_DEPTH` files that the source object named `object` read, newest first.
    pub async fn latest(&self, object: &str) -> Result<Vec<FileRecord>, Error> {
        self.recent(object, HISTORY_DEPTH).await
    }

    /// Returns the history entries of the last `limit` files that the source object named `object` read, newest first.
    pub async fn recent(&self, object: &str, limit: i64) -> Result<Vec<FileRecord>, Error> {
        history::recent_files(&self.store, SourceObject { system: self.system.as_str(), object }, limit).await
    }

    /// Returns the digest of the last file read under this name.
    pub async fn last_of_name(&self, file: &str) -> Result<Option<String>, Error> {
        history::last_digest_of(&self.store, self.source(), file).await
    }

    /// Adds fully read files, which must have distinct digests, to the history in `file_seen`. Each gets a later timestamp than
    /// the last file of its name, even if the clock was set back.
    pub async fn add(&self, states: &[FilePosition]) -> Result<(), Error> {
        let files = states.iter().map(|state| FinishedFile {
            digest: &state.digest,
            file: &state.file,
            records: state.records,
            repeats: state.turn,
            position: state.started,
        });
        let files: Vec<FinishedFile<'_>> = files.collect();
        history::insert_files(&self.store, self.source(), &files).await
    }

    /// Stores in the file history that reading this file stopped before its end. If the same content is delivered again, it
    /// then gets a higher repeat count (delivery number). The entry uses a synthetic digest, so the content does not count as
    /// read.
    pub async fn record_interrupted(&self, state: &FilePosition) -> Result<(), Error> {
        self.add(&[FilePosition { file: String::new(), digest: interrupted_marker(&state.digest), ..state.clone() }]).await
    }

    /// Returns the repeat count (delivery number) that follows that of the last interrupted read of this content, or 0 if none
    /// was interrupted. Restarting an interrupted file under its old count would count its rows twice in reconciliation.
    pub async fn first_unused_repeat(&self, digest: &str) -> Result<u32, Error> {
        Ok(self.repeat_count(&interrupted_marker(digest)).await?.map_or(0, |repeat| repeat + 1))
    }

    pub async fn count_duplicate(&self, digest: &str) -> Result<(), Error> {
        history::count_duplicate_file(&self.store, self.source(), digest).await
    }

    pub async fn set_repeated_name(&self, digest: &str, file: &str) -> Result<(), Error> {
        history::set_repeated_name(&self.store, self.source(), digest, file).await
    }

    /// Returns the names of the system and the source object whose file history this is.
    pub fn source(&self) -> SourceObject<'_> {
        SourceObject { system: self.system.as_str(), object: &self.object }
    }
}
