//! Determines whether a deletion came from a full load that lacked the row, or from the source. Only the former may be undone by
//! an older row.
//!
//! The content does not distinguish them, because a mapping script's deletion may also hold only the key. The time does: a full
//! load deletes as of the millisecond it started. The exception is a future-dated record, which is deleted directly after its own
//! time. For those, the deletion's occurrence in the ledger decides.

use rustc_hash::{FxHashMap, FxHashSet};

use db::{Error, Store};
use ledger::line;
use mapping::{Mapped, Row};
use model::{
    clock,
    event::{ContentHash, EventId, Op, System},
};

use super::Reader;
use crate::{
    event::EventMaker,
    reread::{
        classified::Item,
        classify::LatestVersion,
        prior_state::{PriorState, occurrence_of},
    },
};
use sources::{
    load::{key_store, tombstone_outbox},
    parse_time_millis,
    repository::loads::deletion_scans,
};

/// A record's latest version that looks like a full load's deletion, and is newer than the reread row of that record.
pub(super) struct Deletion {
    object: String,
    sequence: i64,
    /// The event id and key id, if the record may have been future-dated. Rarely set, because ledger lookups are expensive.
    future_dated: Option<(EventId, String)>,
}

/// The ids of records whose latest version is a full load's deletion, each with that deletion's sequence.
#[derive(Default)]
pub(super) struct LoadDeletions(FxHashMap<String, i64>);

impl Reader {
    /// Returns the record's latest version if it is newer than the reread row and looks like a deletion made by a full load
    /// that lacked the row. Otherwise returns `None`.
    pub(super) fn deletion(&self, item: &Item, output: &Mapped, row: &Row, prior: &PriorState) -> Option<Deletion> {
        let last = prior
            .latest_version(&item.object)
            .filter(|last| last.sequence > output.sequence && last.content_key.starts_with("delete:"))?;
        let (sequence, record) = (last.sequence, key_store::tombstone_of(output).record);
        if !output.is_ordered_by_time() || last.content_key != format!("delete:{}", ContentHash::of(&record).as_str()) {
            return None;
        }
        let future_dated = (sequence - 1 == output.sequence || sequence > clock::millis()).then(|| {
            let deletion = Mapped { op: Op::Delete, sequence, record, ..output.clone() };
            (self.maker.make(deletion, row, "").id, key_store::key_id(&self.hash, output))
        });
        Some(Deletion { object: item.object.clone(), sequence, future_dated })
    }
}

impl LoadDeletions {
    /// Keeps the deletions in `all` that a full load of `system` made because it lacked the row, and drops those that the
    /// source itself sent.
    pub(super) async fn among(store: &Store, maker: &EventMaker, system: &System, all: Vec<Deletion>) -> Result<Self, Error> {
        if all.is_empty() {
            return Ok(Self::default());
        }
        let loads = deletion_scans(store, system.as_str()).await?;
        if loads.is_empty() {
            return Ok(Self::default());
        }
        let load_times: FxHashSet<i64> = loads.iter().filter_map(|load| parse_time_millis(&load.occurred_at)).collect();
        let future_dated: Vec<String> =
            all.iter().filter_map(|deletion| Some(deletion.future_dated.as_ref()?.0.as_str().to_owned())).collect();
        let entries = line::received(store, future_dated).await?;
        let received: FxHashSet<String> = entries.iter().filter_map(occurrence_of).collect();
        let is_from_load = |(event, key): &(EventId, String)| {
            loads
                .iter()
                .any(|load| received.contains(maker.occurrence(event, &tombstone_outbox::row("", &load.id, "", key), 0).as_str()))
        };
        let made = all.into_iter().filter(|deletion| {
            load_times.contains(&deletion.sequence) || deletion.future_dated.as_ref().is_some_and(is_from_load)
        });
        Ok(Self(made.map(|deletion| (deletion.object, deletion.sequence)).collect()))
    }

    /// Whether `last`, the latest version of the record with id `object`, is still a deletion made by a full load. An earlier
    /// row of the batch may have replaced that deletion.
    pub(super) fn has(&self, object: &str, last: &LatestVersion) -> bool {
        self.0.get(object) == Some(&last.sequence) && last.content_key.starts_with("delete:")
    }
}
