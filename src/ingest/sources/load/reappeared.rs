//! Handles keys that one full file lacked and a later one contains again, because the source was restored or a deletion was
//! undone.
//!
//! Such a row still has its old time. Only the file names show that it is newer than its deletion.

use std::collections::BTreeSet;

use super::{Load, late_files};
use db::{Arg, Error, Row, Store};
use model::event::System;

/// Returns the sequences of the deletions made by earlier full files. Empty unless this is the latest full file by name.
///
/// A file that was read before under the same name counts as earlier whatever its day, because it was corrected or its upload
/// continued.
pub async fn deletions(store: &Store, system: &System, load: Option<&Load>) -> Result<BTreeSet<i64>, Error> {
    let Some(load) = load else { return Ok(BTreeSet::new()) };
    let day = late_files::day(load);
    let Some(id) = load.full.as_deref().filter(|_| !load.is_scan) else { return Ok(BTreeSet::new()) };
    let sql = "SELECT sequence, day, deleted, file FROM full_load \
               WHERE system = $1 AND keys = $2 AND id <> $3 AND (deleted > 0 OR $4 <> '' AND day >= $4)";
    let args: [Arg; 4] = [system.as_str().into(), load.keys.as_str().into(), id.into(), day.into()];
    let loads = store.read(sql, &args).await?;
    let (versions, others): (Vec<&Row>, Vec<&Row>) = loads.iter().partition(|other| other.str(3) == load.file);
    let made_by = |loads: &[&Row]| loads.iter().filter(|load| load.int(2) > 0).map(|load| load.int(0)).collect::<BTreeSet<i64>>();
    let mut made = made_by(&versions);
    if !day.is_empty() {
        if others.iter().any(|other| other.str(1) >= day) {
            return Ok(BTreeSet::new());
        }
        made.extend(made_by(&others));
    }
    // A file without a day, or named only by this day's month, may be the later one.
    for unsure in others.iter().filter(|other| day.starts_with(other.str(1))) {
        made.remove(&unsure.int(0));
    }
    Ok(made)
}
