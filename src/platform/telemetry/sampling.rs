//! Decides which traces are exported. The decision depends only on the trace id, so all processes agree without coordination.

use std::sync::OnceLock;

/// A trace is sampled if the first 8 bytes of its id do not exceed this number. Unset while trace export is off.
static THRESHOLD: OnceLock<u64> = OnceLock::new();

/// Samples this fraction of traces from now on. A second call has no effect.
pub(crate) fn enable(ratio: f64) {
    let _ = THRESHOLD.set((ratio.clamp(0.0, 1.0) * u64::MAX as f64) as u64);
}

/// Returns whether traces are exported at all.
pub(crate) fn is_enabled() -> bool {
    THRESHOLD.get().is_some()
}

/// Returns whether the trace with this id is exported.
pub(crate) fn is_sampled(trace: &str) -> bool {
    let head = trace.get(..16).and_then(|head| u64::from_str_radix(head, 16).ok());
    THRESHOLD.get().is_some_and(|threshold| head.is_some_and(|head| head <= *threshold))
}
