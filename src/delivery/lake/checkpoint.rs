//! Decides when to write a Delta log checkpoint and which old ones to keep.
//!
//! Each checkpoint lists all files of the table, including those replaced within a month. With a fixed interval and no
//! deletion, their total size would grow quadratically with the number of commits.

use deltalake_core::checkpoints;

use super::{
    entry::{self, LastCheckpoint, POINTER},
    error::Error,
    table::Table,
};

/// The checkpoint interval grows by one commit for each this many files in the last checkpoint.
const ACTIONS_PER_COMMIT: u64 = 500;
/// The number of newest checkpoints kept for active readers. Of older ones, one in this many is kept.
const ONE_IN: usize = 16;

/// Writes a checkpoint of the table's Delta log if enough commits were made since the last checkpoint, and returns whether it
/// did. That takes at least `min_interval` commits, and more for a table with many files.
pub(super) async fn write(table: &Table, min_interval: u64) -> Result<bool, Error> {
    let (version, last) = (table.version().unwrap_or_default(), table.pointer().await?);
    if version < last.version + distance(last, min_interval) {
        return Ok(false);
    }
    table.with_long_timeout(checkpoints::create_checkpoint(&table.delta)).await?.map_err(|error| table.error(error))?;
    // Flush, because an empty checkpoint after a power cut would block all readers.
    table.flush(&entry::path(&entry::checkpoint(version))).await?;
    table.flush(&entry::path(POINTER)).await?;
    Ok(true)
}

/// Returns the table versions among `versions` whose Delta log checkpoint is redundant and can be deleted. Each of `versions`
/// must have a checkpoint. Every version stays readable from an earlier checkpoint and the commits since. `min_interval` is the
/// minimum number of commits between checkpoints.
pub(super) async fn deletable_checkpoints(table: &Table, min_interval: u64, versions: Vec<u64>) -> Result<Vec<u64>, Error> {
    let last = table.pointer().await?;
    Ok(thinned(versions.into_iter().filter(|version| *version <= last.version).collect(), distance(last, min_interval)))
}

fn distance(last: LastCheckpoint, min_interval: u64) -> u64 {
    min_interval.max(last.actions / ACTIONS_PER_COMMIT)
}

fn thinned(mut versions: Vec<u64>, distance: u64) -> Vec<u64> {
    versions.sort_unstable();
    versions.truncate(versions.len().saturating_sub(ONE_IN));
    let mut next = 0;
    versions.retain(|version| {
        let stays = *version >= next;
        if stays {
            next = version + distance * ONE_IN as u64;
        }
        !stays
    });
    versions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_oldest_the_newest_and_one_in_sixteen() {
        let mut versions: Vec<u64> = (1..=60).rev().map(|number| number * 100).collect();
        let deleted = thinned(versions.clone(), 100);
        versions.retain(|version| !deleted.contains(version));
        versions.reverse();
        assert_eq!((&versions[..4], versions.len()), (&[100, 1_700, 3_300, 4_500][..], 19));
        assert!(thinned(versions, 100).is_empty(), "thinning again deletes nothing");
    }

    #[test]
    fn large_checkpoints_are_written_less_often() {
        let distances = [0, 45_000, 2_600_000].map(|actions| distance(LastCheckpoint { version: 0, actions }, 100));
        assert_eq!(distances, [100, 100, 5_200]);
    }
}
