//! Checkpoints of a table's log: when the next is written, and which of the older ones stay.
//!
//! Each names all files of the table and those that were replaced within a month. Written at a fixed distance and all kept, their
//! bytes would grow with the square of the commits.

use deltalake_core::checkpoints;

use super::{
    entry::{self, POINTER, Pointer},
    error::Error,
    table::Table,
};

/// Between two checkpoints lies a commit for each so many files that they name.
const ACTIONS_A_COMMIT: u64 = 500;
/// So many of the newest stay for readers that are at them, and of those before them one in so many.
const ONE_IN: usize = 16;

/// Writes a checkpoint if the last one is too many commits ago; `least` is the distance in a small table.
pub(super) async fn write(table: &Table, least: u64) -> Result<bool, Error> {
    let (version, last) = (table.version().unwrap_or_default(), table.pointer().await?);
    if version < last.version + distance(last, least) {
        return Ok(false);
    }
    table.patiently(checkpoints::create_checkpoint(&table.delta)).await?.map_err(|error| table.error(error))?;
    // After a power cut an empty one would keep every reader from the table.
    table.flush(&entry::path(&entry::checkpoint(version))).await?;
    table.flush(&entry::path(POINTER)).await?;
    Ok(true)
}

/// Which of the checkpoints that a log has can go. Every version is still read: from an earlier one and the commits since.
pub(super) async fn needless(table: &Table, least: u64, versions: Vec<u64>) -> Result<Vec<u64>, Error> {
    let last = table.pointer().await?;
    Ok(thinned(versions.into_iter().filter(|version| *version <= last.version).collect(), distance(last, least)))
}

fn distance(last: Pointer, least: u64) -> u64 {
    least.max(last.actions / ACTIONS_A_COMMIT)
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
    fn the_oldest_the_newest_and_one_in_sixteen_stay() {
        let mut versions: Vec<u64> = (1..=60).rev().map(|number| number * 100).collect();
        let gone = thinned(versions.clone(), 100);
        versions.retain(|version| !gone.contains(version));
        versions.reverse();
        assert_eq!((&versions[..4], versions.len()), (&[100, 1_700, 3_300, 4_500][..], 19));
        assert!(thinned(versions, 100).is_empty(), "a second time");
    }

    #[test]
    fn large_checkpoints_lie_further_apart() {
        let distances = [0, 45_000, 2_600_000].map(|actions| distance(Pointer { version: 0, actions }, 100));
        assert_eq!(distances, [100, 100, 5_200]);
    }
}
