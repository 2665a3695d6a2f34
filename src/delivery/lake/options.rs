//! The lake's write and retention options, and their defaults.

use std::{collections::HashMap, sync::Arc, time::Duration};

use super::step::{NoopHook, StepHook};

/// The options for writing and maintaining the lake.
#[derive(Clone)]
pub struct LakeOptions {
    /// The writer's name in the tables. Two processes with the same name slow each other down but corrupt nothing.
    pub writer: String,
    /// The object store's options, see [`crate::access`]. Empty for a local directory.
    pub storage: HashMap<String, String>,
    /// The timeout for one storage request.
    pub time_limit: Duration,
    /// The maximum number of deliveries per call, and so per file.
    pub batch_size: usize,
    /// The size in bytes below which a file is small.
    pub small_file: u64,
    /// A partition is compacted when it has more small files than this.
    pub small_files: usize,
    /// The maximum size of a compacted file, in bytes.
    pub target_bytes: u64,
    /// The minimum number of commits between two log checkpoints.
    pub checkpoint_every: u64,
    /// How long old log entries are kept (`delta.logRetentionDuration`). A reader that pauses for longer must start over.
    pub log_retention: Duration,
    /// How long replaced files are kept, for paused readers and time travel.
    pub file_retention: Duration,
    /// Whether both retention periods also override the settings of existing tables.
    pub sets_retention: bool,
    /// The interval between sweeps for unreferenced files.
    pub sweep_every: Duration,
    /// How long a delivery id is remembered for deduplication.
    pub dedup_window: Duration,
    /// Stops the writer between two steps, in tests.
    pub step_hook: Arc<dyn StepHook>,
}

const HOUR: Duration = Duration::from_secs(3_600);

impl Default for LakeOptions {
    fn default() -> Self {
        Self {
            writer: "hub".to_owned(),
            storage: HashMap::new(),
            time_limit: Duration::from_secs(30),
            batch_size: 4_096,
            small_file: 32 << 20,
            small_files: 16,
            target_bytes: 128 << 20,
            checkpoint_every: 100,
            log_retention: 30 * 24 * HOUR,
            file_retention: 30 * 24 * HOUR,
            sets_retention: false,
            sweep_every: 12 * HOUR,
            dedup_window: 90 * 24 * HOUR,
            step_hook: Arc::new(NoopHook),
        }
    }
}

impl LakeOptions {
    /// Returns these options with `time` as the retention of Delta log entries and replaced data files. It also overrides the
    /// retention of existing tables.
    #[must_use]
    pub fn with_retention(self, time: Duration) -> Self {
        Self { log_retention: time, file_retention: time, sets_retention: true, ..self }
    }
}
