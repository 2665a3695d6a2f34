//! Process metrics from `/proc`. Only available on Linux.

use std::{fs, sync::LazyLock};

use super::{
    label::{Label, LabelValue},
    metric::Metric,
};
use model::clock;

/// The time at which the process first used its metrics, in Unix milliseconds.
pub(super) static START: LazyLock<i64> = LazyLock::new(clock::millis);

/// Reads a gauge for memory, file descriptors, start time or version, with its labels. Returns `None` for every other metric.
/// Cheap enough for every scrape.
pub(super) fn sample(metric: Metric) -> Option<(Vec<LabelValue>, f64)> {
    let value = match metric {
        Metric::BuildInfo => return Some((vec![LabelValue::constant(Label::Version, env!("CARGO_PKG_VERSION"))], 1.0)),
        Metric::StartTime => *START as f64 / 1000.0,
        Metric::ResidentMemory => number_after(&fs::read_to_string("/proc/self/status").ok()?, "VmRSS:")? as f64 * 1024.0,
        Metric::OpenDescriptors => fs::read_dir("/proc/self/fd").ok()?.count() as f64,
        Metric::MostDescriptors => number_after(&fs::read_to_string("/proc/self/limits").ok()?, "Max open files")? as f64,
        _ => return None,
    };
    Some((Vec::new(), value))
}

/// Finds the first line of `text` that starts with `name`, and parses the next word as a number. For example, `VmRSS: 1024 kB`
/// gives 1024 for `VmRSS:`. Returns `None` if there is no such line or number.
fn number_after(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::number_after;

    #[test]
    fn parses_numbers_from_proc_files() {
        assert_eq!(number_after("Name:\tx\nVmRSS:\t   12345 kB\n", "VmRSS:"), Some(12345));
        assert_eq!(
            number_after("Max open files            1024                 4096                 files\n", "Max open files"),
            Some(1024)
        );
        assert_eq!(number_after("Max open files            unlimited\n", "Max open files"), None);
        assert_eq!(number_after("", "VmRSS:"), None);
    }
}
