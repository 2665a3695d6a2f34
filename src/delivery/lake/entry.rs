//! File names in a Delta log (Delta protocol, "Delta Log Entries" and "Checkpoints").

use object_store::path::Path;
use serde_json::Value;

/// The folder of the log.
pub(super) const LOG: &str = "_delta_log";
/// The file that names the last checkpoint.
pub(super) const POINTER: &str = "_last_checkpoint";
const COMMIT: &str = ".json";
const CHECKPOINT: &str = ".checkpoint.parquet";

/// The content of the [`POINTER`] file.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LastCheckpoint {
    pub version: u64,
    /// The number of actions in the checkpoint: current files and replaced ones that are still retained.
    pub actions: u64,
}

impl LastCheckpoint {
    pub(super) fn read(bytes: &[u8]) -> Option<Self> {
        let json: Value = serde_json::from_slice(bytes).ok()?;
        Some(Self { version: json["version"].as_u64()?, actions: json["size"].as_u64().unwrap_or_default() })
    }
}

pub(super) fn commit(version: u64) -> String {
    format!("{version:020}{COMMIT}")
}

/// Returns the file name of the Delta log checkpoint for `version` in the single-file format, which the hub writes.
pub(super) fn checkpoint(version: u64) -> String {
    format!("{version:020}{CHECKPOINT}")
}

/// Returns the path of a log file, relative to its table.
pub(super) fn path(name: &str) -> Path {
    Path::from(LOG).join(name)
}

/// Returns the version of a commit file, or `None` for other files.
pub(super) fn commit_of(file: &Path) -> Option<u64> {
    file.filename()?.strip_suffix(COMMIT)?.parse().ok()
}

/// Returns the version of a single-file checkpoint, or `None` for other files.
pub(super) fn checkpoint_of(file: &Path) -> Option<u64> {
    file.filename()?.strip_suffix(CHECKPOINT)?.parse().ok()
}
