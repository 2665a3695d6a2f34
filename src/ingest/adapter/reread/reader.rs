//! Maps a reread batch and compares each record with the stored state.

use std::{hash::BuildHasher, sync::Arc};

use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::{
    classified::{ClassifiedBatch, Differs, Item, Missing, RereadAction},
    prior_state::PriorState,
};
use crate::{
    row_dead_letters::{dead_letter_id, earlier_origins, file_level_origins},
    row_mapper::{Output, RowMapper},
    spec::{AdapterSpec, SourceKind},
};
use db::{Error, Store};
use mapping::Row;
use model::{
    clock,
    event::{
        Occurrence, Op,
        version::{Cause, Version},
    },
};
use settings::keys::Keys;
use sources::{Batch, load::LoadRole};
use versions::{
    decide::{Decision, Incoming, StoredVersion, decide},
    latest,
};

/// Maps rows and classifies the results, without side effects.
pub struct Reader {
    pub spec: Arc<AdapterSpec>,
    pub store: Store,
    pub keys: Keys,
    /// The reread's id. Its occurrences are derived from it, so they are the same after a crash.
    id: String,
    deliver: bool,
    /// Hashes of the last version that this reread has sent, by a hash of the record id. The routers may not have stored it yet.
    sent: FxHashMap<u64, u64>,
}

impl Reader {
    pub fn new(spec: Arc<AdapterSpec>, store: Store, keys: Keys, id: &str, deliver: bool) -> Self {
        Self { spec, store, keys, id: id.to_owned(), deliver, sent: FxHashMap::default() }
    }

    pub(crate) async fn read(&mut self, mapper: &mut RowMapper, object: &str, batch: &Batch) -> Result<ClassifiedBatch, Error> {
        let (mut parts, outputs) = self.map(mapper, batch)?;
        let dead_letter_ids: Vec<Vec<String>> = batch.rows.iter().map(|row| self.dead_letter_ids_of(row)).collect();
        let ids: Vec<&str> = dead_letter_ids.iter().flatten().map(String::as_str).collect();
        let mut prior = PriorState::look_up(&self.store, &self.keys, &parts.items, &ids).await?;
        for item in &mut parts.items {
            // The record replaces a rejected one in the reconciliation of that day.
            let rejected_on = prior.dead_letters.get(&dead_letter_ids[item.row][0]);
            let rejected_on = rejected_on.or_else(|| prior.rejected.first_bookdate_before(&item.object, &item.event)).cloned();
            parts.replaced.extend(prior.rejected.replace(&item.object, &item.event));
            parts.missing.extend(self.classify(item, &prior, rejected_on));
        }
        let refused: FxHashSet<usize> = parts.rejected.iter().map(|(row, _)| *row).collect();
        let good = dead_letter_ids.iter().enumerate().filter(|(row, _)| !refused.contains(row)).flat_map(|(_, ids)| ids);
        parts.resolved = good.filter(|id| prior.dead_letters.contains_key(*id)).cloned().collect();
        let unrecorded = refused.iter().map(|row| &dead_letter_ids[*row][0]).filter(|id| !prior.dead_letters.contains_key(*id));
        parts.missing.extend(unrecorded.map(|id| Missing { id: id.clone(), object: String::new() }));
        self.collect_keys(mapper, object, batch, &mut parts, &outputs);
        Ok(parts)
    }

    /// Maps the batch. For a load, also returns the mapped record of each item.
    fn map(&self, mapper: &mut RowMapper, batch: &Batch) -> Result<(ClassifiedBatch, Vec<Output>), Error> {
        mapper.begin(batch)?;
        let (today, mut parts, mut all) = (clock::iso_date(clock::today()), ClassifiedBatch::default(), Vec::new());
        for (index, row) in batch.rows.iter().enumerate() {
            let Ok(outputs) = mapper.map(batch, index).map_err(|faults| parts.rejected.push((index, faults))) else { continue };
            for output in outputs {
                all.extend(batch.load.is_some().then(|| output.clone()));
                let mut event = mapper.event(output, row, &today);
                let occurrence = Occurrence::derive(&event.id, &format!("again/{}/{}", self.id, row.origin));
                let (first, object) = (std::mem::replace(&mut event.occurrence, occurrence), event.object_id());
                let (action, differs) = (RereadAction::Skip, Differs::No);
                parts.items.push(Item { event, object, action, differs, is_stale: false, first, row: index });
            }
        }
        Ok((parts, all))
    }

    /// Returns the dead letter ids that a source row may have: the row's own id first, then those of its whole file and of the
    /// same row in earlier deliveries of that file.
    fn dead_letter_ids_of(&self, row: &Row) -> Vec<String> {
        let mut origins = vec![row.origin.clone()];
        if self.spec.kind == SourceKind::File {
            origins.extend(file_level_origins(&row.origin));
            origins.extend(earlier_origins(&row.origin));
        }
        origins.iter().map(|origin| dead_letter_id(&self.spec.slug, &row.object, origin)).collect()
    }

    /// Sets the item's action. `rejected_on` is the book date of a dead letter that the record replaces. Returns the record as
    /// missing if the hub has no trace of it.
    fn classify(&mut self, item: &mut Item, prior: &PriorState, rejected_on: Option<String>) -> Option<Missing> {
        let (stored, version) = (prior.versions.get(&item.object), Version::of(&item.event));
        let incoming = Incoming { event: &item.event, version, replayed: None };
        let decision = stored.map_or(Decision::Changed, |stored| decide(stored, incoming, clock::millis()));
        let has_arrived = prior.arrived.contains(item.first.as_str()) || prior.parked_events.contains(item.event.id.as_str());
        let is_unknown = !has_arrived && rejected_on.is_none();
        let (object, sent) =
            (FxBuildHasher.hash_one(&item.object), FxBuildHasher.hash_one((&item.event.id, &item.event.division)));
        item.action = match (decision, stored, self.sent.get(&object)) {
            (Decision::Changed | Decision::Duplicate { .. }, _, Some(last)) if *last == sent => RereadAction::Skip,
            (Decision::Changed, _, Some(_)) => RereadAction::Deliver,
            (Decision::Duplicate { .. }, _, Some(_)) => RereadAction::Publish,
            (Decision::Changed, ..) if rejected_on.is_none() && self.was_judged(item, prior, has_arrived) => RereadAction::Skip,
            (Decision::Changed, ..) => RereadAction::Deliver,
            (Decision::Duplicate { wins }, Some(stored), _) => self.duplicate_action(item, stored, prior, wins, has_arrived),
            // The router may order a bank's response after a version with a later time.
            _ if prior.awaiting_answer.contains(&item.object) && item.event.is_bank_answer() => RereadAction::Deliver,
            _ if item.event.is_bank_answer() && !has_arrived => RereadAction::Publish,
            _ => RereadAction::Skip,
        };
        item.is_stale = decision == Decision::Stale;
        item.differs = stored.map_or(Differs::No, |stored| difference(item, stored, decision, is_unknown));
        if item.is_outgoing() && !item.is_stale {
            self.sent.insert(object, sent);
        }
        let half_routed = prior.half_routed.get(item.first.as_str());
        if prior.arrived.contains(item.event.occurrence.as_str()) {
            item.action = RereadAction::AlreadyPublished;
        } else if item.action == RereadAction::Skip && (rejected_on.is_some() || half_routed.is_some()) {
            item.action = RereadAction::Publish;
        }
        if let Some(day) = half_routed.filter(|_| item.is_outgoing()) {
            // Receivers that already have it recognise the first occurrence.
            (item.event.occurrence, item.event.bookdate) = (item.first.clone(), day.clone());
        } else if let Some(day) = rejected_on {
            item.event.bookdate = day;
        }
        (stored.is_none() && is_unknown).then(|| Missing { id: item.first.as_str().to_owned(), object: item.object.clone() })
    }

    /// Returns whether a record that looks like a change has already been to the router, and must not be sent again.
    fn was_judged(&self, Item { event, object, .. }: &Item, prior: &PriorState, has_arrived: bool) -> bool {
        let Some(StoredVersion { version: stored, .. }) = prior.versions.get(object) else { return has_arrived };
        if prior.parked_events.contains(event.id.as_str()) {
            return true;
        }
        if stored.source_time != event.sequence {
            // It would have won when it arrived, so an operator has discarded it.
            return has_arrived && stored.source_time < event.sequence && stored.provenance.replaces_until.is_none();
        }
        // Each read of a table gives its rows new positions, so two rows with one time would replace each other every night.
        let is_other_row = self.spec.kind != SourceKind::File && stored.provenance.rank != Version::of(event).provenance.rank;
        let has_no_order = stored.provenance.position == 0 || is_other_row;
        has_no_order
            && stored.provenance.cause != Cause::Absent
            && (has_arrived || prior.replaced_events.contains(event.id.as_str()))
    }

    /// Returns the action for a record with the same content as its latest version.
    fn duplicate_action(
        &self,
        item: &mut Item,
        stored: &StoredVersion,
        prior: &PriorState,
        wins: bool,
        has_arrived: bool,
    ) -> RereadAction {
        let version = Version::of(&item.event);
        if self.deliver && (version.source_time >= stored.version.source_time || stored.version.provenance.cause != Cause::Source)
        {
            item.event.provenance.get_or_insert_default().redeliver = true;
            return RereadAction::Deliver;
        }
        // The router must learn of a later file that it never got, or a late file in between would win.
        let is_later = match stored.version.provenance.position {
            0 => version.source_time > stored.version.source_time && version.provenance.cause != Cause::Clock,
            position => version.provenance.position > position,
        };
        let is_lost = self.spec.kind == SourceKind::File && is_later && !has_arrived;
        let lacks_body = prior.hash_only.contains(&item.object) && latest::keeps(&item.event);
        if wins && (is_lost || lacks_body) { RereadAction::Publish } else { RereadAction::Skip }
    }

    /// Collects in `parts.batch_keys` the keys to store for detecting deleted rows. A scan stores every row's key. Other rereads
    /// store those of rejected rows and of records that become the latest version.
    fn collect_keys(&self, mapper: &RowMapper, object: &str, batch: &Batch, parts: &mut ClassifiedBatch, outputs: &[Output]) {
        let Some(load) = &batch.load else { return };
        let key = self.spec.object(object).map_or(&[][..], |object| &object.key);
        for (row, faults) in &parts.rejected {
            parts.batch_keys.rejected(&mapper.hash, key, &batch.rows[*row].data, faults);
        }
        for data in &batch.present {
            parts.batch_keys.unmapped(&mapper.hash, key, data);
        }
        for (item, output) in parts.items.iter().zip(outputs) {
            if load.role == LoadRole::Scan || item.action != RereadAction::Skip && !item.is_stale {
                parts.batch_keys.mapped(&mapper.hash, key, (item.row, &batch.rows[item.row]), [output]);
            }
        }
    }
}

/// Returns how a record differs from its latest version, for the audit. `is_unknown` means that it never reached the hub.
fn difference(item: &Item, stored: &StoredVersion, decision: Decision, is_unknown: bool) -> Differs {
    let is_tie = stored.version.source_time == item.event.sequence;
    match decision {
        Decision::Changed if is_unknown && !is_tie => Differs::Newer,
        Decision::Changed if !is_unknown && is_tie && item.action == RereadAction::Deliver => Differs::Undone,
        Decision::Stale if !stored.is_deletion() => Differs::Older,
        Decision::Stale if stored.version.provenance.cause != Cause::Absent && item.event.op() == Some(Op::Upsert) => {
            Differs::Older
        }
        _ => Differs::No,
    }
}
