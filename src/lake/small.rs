//! Which small files are merged, and when.
//!
//! What a merge replaces stays for a month. Were the file of the day written anew with each handful of new ones, the lake would hold
//! every row dozens of times. So a file joins only others that have together as many rows as it has, until its day is over.

use std::collections::BTreeMap;

use deltalake_core::kernel::LogicalFileView;

use super::{LakeOptions, columns::INGEST_DATE, counts};
use base::clock;

/// The most files that one merge takes: bounds its time and its commit.
const FILES_AT_ONCE: usize = 1_024;
/// So long after its day a partition is made one file. Those of all earlier years at once would need their room twice.
pub(super) const WEEK_MS: i64 = 7 * clock::DAY_MS;

/// The partitions with something to merge, the fullest first.
pub(super) fn due(files: Vec<LogicalFileView>, options: &LakeOptions) -> Vec<String> {
    let last_week = clock::day_of(clock::millis() - WEEK_MS)..clock::iso_date(clock::today());
    let most = |day: &String| if last_week.contains(day) { 1 } else { options.small_files };
    let mut due: Vec<_> = by_day(files, options).into_iter().filter(|(day, files)| files.len() > most(day)).collect();
    due.sort_by_key(|(_, files)| std::cmp::Reverse(files.len()));
    due.into_iter().map(|(day, _)| day).collect()
}

/// The files of one merge, the oldest first; together they stay below `target_bytes`.
pub(super) fn chosen(files: Vec<LogicalFileView>, options: &LakeOptions, day: &str, target_bytes: u64) -> Vec<LogicalFileView> {
    let mut files = by_day(files, options).remove(day).unwrap_or_default();
    files.sort_by_cached_key(counts::rows);
    let mut bytes = 0;
    let fitting = files.iter().take(FILES_AT_ONCE).take_while(|file| {
        bytes += size(file);
        bytes <= target_bytes
    });
    let rows: Vec<u64> = fitting.map(counts::rows).collect();
    let is_over = day < clock::iso_date(clock::today()).as_str();
    files.truncate(if is_over { rows.len() } else { alike(&rows) });
    files.sort_by_cached_key(|file| (file.modification_time(), file.path().into_owned()));
    files
}

/// How many files to take from the smallest on, so that none is more than half of the new one; but two at least.
fn alike(rows: &[u64]) -> usize {
    let (mut before, mut taken) = (0, rows.len().min(2));
    for (place, own) in rows.iter().enumerate() {
        if *own <= before {
            taken = taken.max(place + 1);
        }
        before += own;
    }
    taken
}

/// A file with deleted rows is left alone: its vector belongs to the file as it is.
fn by_day(files: Vec<LogicalFileView>, options: &LakeOptions) -> BTreeMap<String, Vec<LogicalFileView>> {
    let mut days: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for file in files.into_iter().filter(|file| size(file) < options.small_file && file.deletion_vector_descriptor().is_none()) {
        if let Some(day) = file.partition_values_map().remove(INGEST_DATE).flatten() {
            days.entry(day).or_default().push(file);
        }
    }
    days
}

fn size(file: &LogicalFileView) -> u64 {
    u64::try_from(file.size()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_file_waits_for_its_like() {
        assert_eq!([&[][..], &[5], &[1, 100], &[1, 1, 1, 100], &[1, 1, 3, 5], &[1, 1, 1, 4, 8]].map(alike), [0, 1, 2, 3, 4, 3]);
    }

    /// With all small files in each merge it was 45 times.
    #[test]
    fn a_day_of_minutes_writes_a_row_a_few_times() {
        let (mut files, mut written) = (Vec::new(), 0);
        for _ in 0..1_440 {
            files.insert(0, 1);
            while files.len() > LakeOptions::default().small_files {
                files.sort_unstable();
                let merged: u64 = files.drain(..alike(&files)).sum();
                files.push(merged);
                written += merged;
            }
        }
        assert!(written < 5 * 1_440, "{written}");
    }
}
