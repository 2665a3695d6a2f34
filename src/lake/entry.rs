//! What the files of a table's log are called (Delta's protocol, "Delta Log Entries" and "Checkpoints").

use object_store::path::Path;
use serde_json::Value;

/// The folder of the log.
pub(super) const LOG: &str = "_delta_log";
/// The file that names the last checkpoint.
pub(super) const POINTER: &str = "_last_checkpoint";
const COMMIT: &str = ".json";
const CHECKPOINT: &str = ".checkpoint.parquet";

/// What [`POINTER`] says.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Pointer {
    pub version: u64,
    /// Files that the checkpoint speaks of: those of the table, and replaced ones that are still kept.
    pub actions: u64,
}

impl Pointer {
    pub(super) fn read(bytes: &[u8]) -> Option<Self> {
        let said: Value = serde_json::from_slice(bytes).ok()?;
        Some(Self { version: said["version"].as_u64()?, actions: said["size"].as_u64().unwrap_or_default() })
    }
}

pub(super) fn commit(version: u64) -> String {
    format!("{version:020}{COMMIT}")
}

/// One in a single file, as the hub writes them.
pub(super) fn checkpoint(version: u64) -> String {
    format!("{version:020}{CHECKPOINT}")
}

/// Where a file of the log lies in its table.
pub(super) fn path(name: &str) -> Path {
    Path::from(LOG).join(name)
}

/// The version of a file that is a commit.
pub(super) fn commit_of(file: &Path) -> Option<u64> {
    file.filename()?.strip_suffix(COMMIT)?.parse().ok()
}

/// The version of a file that is a checkpoint of the hub's kind.
pub(super) fn checkpoint_of(file: &Path) -> Option<u64> {
    file.filename()?.strip_suffix(CHECKPOINT)?.parse().ok()
}
