//! The named steps of writing a batch, so that tests can stop the writer between any two.

/// The step that the writer has just completed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum WriteStep {
    /// Looked up the deliveries in the intent log.
    LookedUp,
    /// Converted the new deliveries to Arrow columns.
    Encoded,
    /// Recorded the batch and its delivery ids as pending.
    Claimed,
    /// Uploaded the Parquet file, which no table refers to yet.
    FileWritten,
    /// Committed to the table's log.
    Committed,
    /// Marked the batch as done. The caller has not been answered yet.
    Marked,
}

impl WriteStep {
    /// All of them, in order.
    pub const ALL: [Self; 6] = [Self::LookedUp, Self::Encoded, Self::Claimed, Self::FileWritten, Self::Committed, Self::Marked];
}

/// A hook between the writer's steps, with which tests simulate a crash.
pub trait StepHook: Send + Sync {
    /// Returns whether the lake writer continues once it has completed the step `after`. `false` stops it without cleanup, like
    /// a killed process.
    fn goes_on(&self, after: WriteStep) -> bool;
}

/// The default hook, which never stops the writer.
pub struct NoopHook;

impl StepHook for NoopHook {
    fn goes_on(&self, _after: WriteStep) -> bool {
        true
    }
}
