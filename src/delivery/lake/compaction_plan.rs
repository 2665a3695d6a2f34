//! Chooses which small files to compact, and when.
//!
//! Replaced files are kept for a month. Rewriting the day's file for every few new ones would store each row dozens of times.
//! Until its day is over, a file is therefore merged only with files that together have as many rows.

use std::collections::BTreeMap;

use deltalake_core::kernel::LogicalFileView;

use super::{LakeOptions, columns::INGEST_DATE, counts};
use model::clock;

/// The maximum number of files per merge, which bounds its duration and commit size.
const FILES_AT_ONCE: usize = 1_024;
/// How long after its day a partition is still merged into one file. Merging all older partitions at once would need twice
/// their space.
pub(super) const WEEK_MS: i64 = 7 * clock::DAY_MS;

/// Returns the dates of the partitions that need compaction, those with the most small files first. A partition from the seven
/// days before today needs it with two or more small files. Any other, including today's, needs it with more than
/// `options.small_files`.
pub(super) fn due(files: Vec<LogicalFileView>, options: &LakeOptions) -> Vec<String> {
    let last_week = clock::day_of(clock::millis() - WEEK_MS)..clock::iso_date(clock::today());
    let max_files = |day: &String| if last_week.contains(day) { 1 } else { options.small_files };
    let mut due: Vec<_> = by_day(files, options).into_iter().filter(|(day, files)| files.len() > max_files(day)).collect();
    due.sort_by_key(|(_, files)| std::cmp::Reverse(files.len()));
    due.into_iter().map(|(day, _)| day).collect()
}

/// Selects the small files of the partition `day` to merge in one compaction, and returns them oldest first. Their total size
/// is at most `target_bytes`. Until the day is over, only files with similar row counts are selected.
pub(super) fn select_files(
    files: Vec<LogicalFileView>,
    options: &LakeOptions,
    day: &str,
    target_bytes: u64,
) -> Vec<LogicalFileView> {
    let mut files = by_day(files, options).remove(day).unwrap_or_default();
    files.sort_by_cached_key(counts::rows);
    let mut bytes = 0;
    let fitting = files.iter().take(FILES_AT_ONCE).take_while(|file| {
        bytes += size(file);
        bytes <= target_bytes
    });
    let rows: Vec<u64> = fitting.map(counts::rows).collect();
    let is_over = day < clock::iso_date(clock::today()).as_str();
    files.truncate(if is_over { rows.len() } else { similar_size_count(&rows) });
    files.sort_by_cached_key(|file| (file.modification_time(), file.path().into_owned()));
    files
}

/// Returns how many files to merge from the start of `rows`, the files' row counts in ascending order. Takes as many as
/// possible without one file supplying more than half of the merged rows: `[2, 2, 3, 50]` gives 3. The first two files are
/// always taken.
fn similar_size_count(rows: &[u64]) -> usize {
    let (mut total_before, mut taken) = (0, rows.len().min(2));
    for (index, count) in rows.iter().enumerate() {
        if *count <= total_before {
            taken = taken.max(index + 1);
        }
        total_before += count;
    }
    taken
}

/// Groups the files smaller than `options.small_file` by their ingest date partition. Skips files with Delta deletion vectors,
/// because a vector applies only to the unmerged file.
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
    fn a_large_file_is_merged_only_with_files_of_similar_size() {
        assert_eq!(
            [&[][..], &[5], &[1, 100], &[1, 1, 1, 100], &[1, 1, 3, 5], &[1, 1, 1, 4, 8]].map(similar_size_count),
            [0, 1, 2, 3, 4, 3]
        );
    }

    /// Merging all small files every time would write each row 45 times.
    #[test]
    fn a_day_of_minutely_commits_rewrites_each_row_only_a_few_times() {
        let (mut files, mut written) = (Vec::new(), 0);
        for _ in 0..1_440 {
            files.insert(0, 1);
            while files.len() > LakeOptions::default().small_files {
                files.sort_unstable();
                let merged: u64 = files.drain(..similar_size_count(&files)).sum();
                files.push(merged);
                written += merged;
            }
        }
        assert!(written < 5 * 1_440, "{written}");
    }
}
