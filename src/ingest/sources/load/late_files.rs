//! Handles late files, which arrive after a full file of a later day and so do not show the current state.
//!
//! A late file, full or not, marks no keys and supersedes no load. It is a load of its own, in which only the keys that it
//! introduced can vanish, because the later file lacked them. They are deleted as they would have been in the right order, with
//! the later file's time and limit.
//!
//! A file name alone never causes a deletion: its number may be a counter, a typo, or the first of two days. The records must
//! confirm it. Nothing is deleted either if the later file's records have their own times. A row that returned with its old time
//! would then stay older than its deletion forever, and the file that returns it may also be in transit.

use super::{Dated, Load};
use crate::repository::loads::{self, DatedFile, LoadId};
use db::{Error, Tx};
use model::clock;

/// Returns the date in the name of the load's file, such as `20170701`, or an empty string if there is none. A future date also
/// gives an empty string: it is a typo, and would make all other files count as late.
pub(super) fn day(load: &Load) -> &str {
    let today = clock::today_in_digits();
    load.dated.as_ref().map(|dated| dated.day.as_str()).filter(|day| *day <= today.as_str()).unwrap_or_default()
}

/// Returns the sequence (version number) of a batch's newest record, given in `newest` with its time. Returns `i64::MAX` if
/// that time is after the date in the file name, which is then not to be trusted. Returns `i64::MIN` if the batch has no
/// record.
fn confirmed_sequence(dated: &Dated, newest: Option<&(i64, String)>) -> i64 {
    let Some((sequence, time)) = newest else { return i64::MIN };
    let day: String = time.chars().filter(char::is_ascii_digit).take(dated.day.len()).collect();
    if day > dated.day { i64::MAX } else { *sequence }
}

/// Checks whether the file is late, meaning that it arrived after a full file of a later day. If so, stores the progress of its
/// load and returns the load's id. Otherwise returns `None`.
///
/// A late file stays late to its end, whatever happens to the later load. Otherwise only some of its keys would be marked as
/// present, and it would delete the rest.
pub(super) async fn late_load_id<'a>(
    tx: &mut Tx,
    system: &str,
    object: &str,
    load: &'a Load,
    newest: Option<&(i64, String)>,
) -> Result<Option<&'a str>, Error> {
    let Some(dated) = &load.dated else { return Ok(None) };
    let newest = confirmed_sequence(dated, newest);
    // A full file whose first batch contradicts its name is an ordinary full file. A delta needs this load to record the
    // contradiction.
    let sequence = if load.full.is_some() { newest } else { i64::MIN };
    let id = LoadId { system, object, id: &dated.id };
    loads::begin_late_load(tx, &DatedFile { load: id, keys: &load.keys, file: &load.file, day: &dated.day, sequence }).await?;
    if !loads::is_late(tx, id).await? {
        return Ok(None);
    }
    loads::save_late_progress(tx, id, load.state(), newest).await?;
    Ok(Some(&dated.id))
}
