//! Handles keys that one full file lacked and a later one contains again, because the source was restored or a deletion was
//! undone.
//!
//! Such a row still has its old time. Only the file names show that it is newer than its deletion.

use std::collections::BTreeSet;

use super::{Load, late_files};
use crate::repository::loads::{self, KeySet, OtherLoad};
use db::{Error, Store};
use model::event::System;

/// Returns the sequences (version numbers) of the deletions made by earlier full files, for recognizing deleted records that
/// reappear in `load`. Empty unless `load` is a full file, and no file of another name has the same or a later date.
///
/// A file that was read before under the same name always counts as earlier, because it was corrected or its upload continued.
pub async fn deletions(store: &Store, system: &System, load: Option<&Load>) -> Result<BTreeSet<i64>, Error> {
    let Some(load) = load else { return Ok(BTreeSet::new()) };
    let day = late_files::day(load);
    let Some(id) = load.full.as_deref().filter(|_| !load.is_scan) else { return Ok(BTreeSet::new()) };
    let loads = loads::deleting_or_later(store, KeySet { system: system.as_str(), name: &load.keys }, id, day).await?;
    let (versions, others): (Vec<&OtherLoad>, Vec<&OtherLoad>) = loads.iter().partition(|other| other.file == load.file);
    let made_by =
        |loads: &[&OtherLoad]| loads.iter().filter(|load| load.deleted > 0).map(|load| load.sequence).collect::<BTreeSet<i64>>();
    let mut made = made_by(&versions);
    if !day.is_empty() {
        if others.iter().any(|other| other.day.as_str() >= day) {
            return Ok(BTreeSet::new());
        }
        made.extend(made_by(&others));
    }
    // A file without a day, or named only by this day's month, may be the later one.
    for unsure in others.iter().filter(|other| day.starts_with(&other.day)) {
        made.remove(&unsure.sequence);
    }
    Ok(made)
}
