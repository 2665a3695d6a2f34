//! Keys that one full file did not have and a later one has again: the source was restored, or a deletion was taken back.
//!
//! Such a row has its old time. Only the names of the files show that it is newer than its deletion.

use std::collections::BTreeSet;

use super::{Load, late};
use base::envelope::System;
use store::{Arg, Error, Store};

/// The sequences of the deletions that full files of earlier days have made; none unless this is the latest full file by its name.
pub(crate) async fn deletions(store: &Store, system: &System, load: Option<&Load>) -> Result<BTreeSet<i64>, Error> {
    let Some(load) = load else { return Ok(BTreeSet::new()) };
    let day = late::day(load);
    let Some(id) = load.full.as_deref().filter(|_| !day.is_empty()) else { return Ok(BTreeSet::new()) };
    let sql = "SELECT sequence, day, deleted FROM full_load WHERE system = $1 AND keys = $2 AND id <> $3 AND (deleted > 0 OR day >= $4)";
    let args: [Arg; 4] = [system.as_str().into(), load.keys.as_str().into(), id.into(), day.into()];
    let others = store.read(sql, &args).await?;
    if others.iter().any(|other| other.str(1) >= day) {
        return Ok(BTreeSet::new());
    }
    let mut made: BTreeSet<i64> = others.iter().filter(|other| other.int(2) > 0).map(|other| other.int(0)).collect();
    // A file without a day, or of the month of this day, may be the later one.
    for unsure in others.iter().filter(|other| day.starts_with(other.str(1))) {
        made.remove(&unsure.int(0));
    }
    Ok(made)
}
