//! Maps a reread batch and classifies each record against the stored state.

use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};
use time::OffsetDateTime;

use db::{Error, Store};
use mapping::{MapRuntime, Row};
use model::{
    china::keyed_hash::KeyedHash,
    clock,
    event::{Event, EventId, Occurrence, Op},
};
use settings::keys::Keys;
use versions::latest;

use super::{
    classified::{ClassifiedBatch, Differs, Item, Missing},
    classify::{RereadAction, RereadContext, classify},
    job,
    prior_state::{PriorState, RecordLookup, ties::TiedVersion},
};
use crate::{
    event::EventMaker,
    row_dead_letters::{DEAD_LETTER_ORIGIN_PREFIX, dead_letter_id, earlier_origins, file_level_origins},
    sequence_override::{BatchInput, OriginalIds, OutputIndex, SequenceOverrides},
    spec::{AdapterSpec, FileNameCache, SourceKind},
};
use sources::{Batch, FirstRead};

mod bank_answers;
mod load_deletions;
mod reappeared;

/// How many earlier reread jobs to consider when matching a version to its row.
const MAX_PAST_JOBS: i64 = 64;

/// Derives the occurrence (the id of one arrival of an event) under which a reread publishes a source row's event. The same
/// reread and row always give the same id.
fn reread_occurrence(event: &EventId, reread_id: &str, row: &Row) -> Occurrence {
    Occurrence::derive(event, &format!("again/{reread_id}/{}", row.origin))
}

fn records((parts, _): &(ClassifiedBatch, Vec<Vec<mapping::Mapped>>)) -> Vec<(OutputIndex, &Event)> {
    parts.items.iter().map(|item| ((item.row, item.output), &item.event)).collect()
}

/// Maps rows and classifies the results, without side effects.
pub struct Reader {
    pub spec: Arc<AdapterSpec>,
    pub store: Store,
    pub keys: Keys,
    /// The reread's id. Its occurrences are derived from it, so they are the same after a crash.
    id: String,
    /// The ids of the system's rereads so far.
    reread_ids: Vec<String>,
    deliver: bool,
    maker: EventMaker,
    hash: KeyedHash,
    runtime: MapRuntime,
}

impl Reader {
    pub fn new(spec: Arc<AdapterSpec>, store: Store, keys: Keys, id: &str, deliver: bool) -> Self {
        let hash = KeyedHash::new(&keys.hmac);
        let (maker, runtime) = (EventMaker::from_keys(spec.slug.clone(), &keys), MapRuntime::new(&hash, clock::now()));
        Self { spec, store, keys, id: id.to_owned(), reread_ids: Vec::new(), deliver, maker, hash, runtime }
    }

    pub async fn read(&mut self, batch: &Batch) -> Result<ClassifiedBatch, Error> {
        let (mut parts, outputs) = self.map_with_overrides(batch).await?;
        if batch.first_read.is_some() && self.reread_ids.is_empty() {
            let jobs = job::list(&self.store, Some(self.spec.slug.as_str()), MAX_PAST_JOBS).await?;
            self.reread_ids = jobs.into_iter().map(|order| order.id).collect();
            self.reread_ids.dedup();
        }
        let is_overtaken = batch.first_read.is_some_and(|first| first.is_superseded);
        let dead_letter_ids: Vec<Vec<String>> = batch.rows.iter().map(|row| self.dead_letter_ids_of(row)).collect();
        let lookups: Vec<RecordLookup<'_>> = parts
            .items
            .iter()
            .map(|item| RecordLookup {
                first: item.first.as_str(),
                event: &item.event,
                object: &item.object,
                is_out_of_order: is_overtaken || batch.rows[item.row].origin.starts_with(DEAD_LETTER_ORIGIN_PREFIX),
            })
            .collect();
        let ids = dead_letter_ids.iter().flatten().map(String::as_str);
        let mut prior = PriorState::look_up(&self.store, &self.keys, &self.id, &lookups, ids).await?;
        match batch.first_read {
            Some(first) if is_overtaken => prior.apply_later_deferred(first.at),
            Some(_) => {
                let ties = prior.unreceived_ties(&self.store, &lookups).await?;
                let tied = self.tied_versions(ties, &parts.items, batch);
                prior.load_tie_times(&self.store, tied).await?;
            }
            None => {}
        }
        prior.awaiting_answer = bank_answers::awaiting_answer(&self.store, &mut parts.items, &prior).await?;
        let history = self.load_history(batch, &parts.items, &outputs, &prior).await?;
        for item in &mut parts.items {
            self.restore_reappeared(item, &outputs, &batch.rows[item.row], &prior, &history);
            let replaced = self.classify_item(item, batch, &dead_letter_ids[item.row][0], &mut prior, &mut parts.missing);
            parts.replaced.extend(replaced);
            // The next full load restores what a full load deleted.
            if item.differs == Differs::Reappeared
                && prior.latest_version(&item.object).is_some_and(|last| history.deletions.has(&item.object, last))
            {
                item.differs = Differs::No;
            }
        }
        let refused: FxHashSet<usize> = parts.rejected.iter().map(|(row, _)| *row).collect();
        let good = dead_letter_ids.iter().enumerate().filter(|(row, _)| !refused.contains(row)).flat_map(|(_, ids)| ids);
        parts.resolved = good.filter(|id| prior.dead_letters.contains_key(*id)).cloned().collect();
        let unrecorded = refused.iter().map(|row| &dead_letter_ids[*row][0]).filter(|id| !prior.dead_letters.contains_key(*id));
        parts.missing.extend(unrecorded.map(|id| Missing { id: id.clone(), object: String::new() }));
        if batch.load.is_some() {
            self.record_keys(batch, &mut parts, &outputs);
        }
        Ok(parts)
    }

    async fn map_with_overrides(&mut self, batch: &Batch) -> Result<(ClassifiedBatch, Vec<Vec<mapping::Mapped>>), Error> {
        let now = batch.first_read.map_or_else(clock::now, FirstRead::clock);
        let (spec, hash, store) = (Arc::clone(&self.spec), self.hash.clone(), self.store.clone());
        let read = BatchInput { spec: &spec, hash: &hash, batch, now };
        read.map_with_overrides(&store, |overrides| self.map(batch, now, overrides), records).await
    }

    fn map(
        &mut self,
        batch: &Batch,
        now: OffsetDateTime,
        overrides: &SequenceOverrides,
    ) -> (ClassifiedBatch, Vec<Vec<mapping::Mapped>>) {
        let today = clock::iso_date(clock::today());
        self.runtime.set_clock(now);
        let (mut parts, mut all) = (ClassifiedBatch::default(), Vec::new());
        let mut name = FileNameCache::default();
        for (number, row) in batch.rows.iter().enumerate() {
            match overrides.map(&self.spec, &self.maker, &mut self.runtime, &mut name, number, row) {
                Ok((outputs, original_ids)) => {
                    all.push(if batch.load.is_some() { outputs.clone() } else { Vec::new() });
                    parts.items.extend(outputs.into_iter().map(|output| self.item(output, row, number, &today, &original_ids)));
                }
                Err(faults) => {
                    all.push(Vec::new());
                    parts.rejected.push((number, faults));
                }
            }
        }
        (parts, all)
    }

    fn item(&self, output: mapping::Mapped, row: &Row, number: usize, today: &str, original_ids: &OriginalIds) -> Item {
        let (index, mut event) = (output.index, self.maker.make(output, row, today));
        let occurrence = reread_occurrence(original_ids.id(index).unwrap_or(&event.id), &self.id, row);
        let first = std::mem::replace(&mut event.occurrence, occurrence);
        Item {
            object: event.object_id(),
            event,
            action: RereadAction::Skip,
            repeats: false,
            has_deferred: false,
            differs: Differs::No,
            first,
            order_key: None,
            row: number,
            output: index,
        }
    }

    /// Returns the occurrences (arrival ids) that a source row would have given `event`, at the original read and in each
    /// reread. `output` is the event's index among the records mapped from the row.
    fn occurrences(&self, event: &EventId, row: &Row, output: usize) -> Vec<Occurrence> {
        self.reread_ids
            .iter()
            .map(|reread_id| reread_occurrence(event, reread_id, row))
            .chain([self.maker.occurrence(event, row, output)])
            .collect()
    }

    fn tied_versions(&self, ties: Vec<(usize, EventId)>, items: &[Item], batch: &Batch) -> Vec<TiedVersion> {
        let to_tied = |(index, event): (usize, EventId)| {
            let item = &items[index];
            let row_occurrences = self.occurrences(&event, &batch.rows[item.row], item.output);
            TiedVersion { object: item.object.clone(), event, row_occurrences }
        };
        ties.into_iter().map(to_tied).collect()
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

    /// Sets `item.action`, which says whether the reread publishes, defers or skips the record, and adds the record to
    /// `missing` if the hub has no trace of it. `dead_letter` is the row's dead letter id. Returns the ids of the router's dead
    /// letters that the record replaces.
    fn classify_item(
        &self,
        item: &mut Item,
        batch: &Batch,
        dead_letter: &str,
        prior: &mut PriorState,
        missing: &mut Vec<Missing>,
    ) -> Vec<String> {
        let (event, row, read_at) = (&item.event, &batch.rows[item.row], batch.first_read.map(|first| first.at));
        let dead_letter = prior.dead_letters.get(dead_letter);
        let rejected = prior.rejected.first_bookdate_before(&item.object, event).cloned();
        let replaced = prior.rejected.replace(&item.object, event);
        item.order_key =
            dead_letter.filter(|_| row.origin.starts_with(DEAD_LETTER_ORIGIN_PREFIX)).map(|dead_letter| dead_letter.order_key);
        let first_read_at = item.order_key.filter(|order_key| prior.arrived_after(&item.object, *order_key)).map(|_| 0);
        // A row may override a version that it produced itself, regardless of when the router received that.
        let row_occurrences = |id: &EventId| self.occurrences(id, row, item.output);
        let (last, has_arrived) = (prior.latest_version(&item.object), prior.has_arrived(item.first.as_str()));
        // A record that arrived and is not the latest version preceded it, even if its file was recorded later.
        let read = read_at.map(|at| if has_arrived && last.is_some_and(|last| !last.from_reread) { 0 } else { at });
        let first_read_at = first_read_at.or_else(|| read.filter(|_| !prior.arrived_as(&item.object, row_occurrences)));
        let context = RereadContext {
            has_arrived,
            replaces_dead_letter: dead_letter.is_some() || rejected.is_some(),
            first_read_at,
            later_files_follow: batch.first_read.is_some_and(|first| !first.is_superseded),
            deliver: self.deliver,
            moved: last.is_some_and(|last| event.moves_from(last.area)),
            is_bank_answer: event.is_bank_answer(),
            awaiting_answer: event.is_bank_answer() && prior.awaiting_answer.contains(&item.object),
            hash_only: last.is_some_and(|last| last.hash_only) && latest::keeps(event),
        };
        item.action = match prior.has_arrived(event.occurrence.as_str()) {
            true => RereadAction::AlreadyPublished,
            false => classify(last, event.sequence, &event.content_key(), context),
        };
        item.repeats = last.is_some_and(|last| last.is_repeated_by(event) && last.sequence <= event.sequence);
        item.differs = match last.filter(|last| !last.is_repeated_by(event)) {
            Some(last) if last.sequence < event.sequence && !context.has_arrived && !context.replaces_dead_letter => {
                Differs::Newer
            }
            Some(last) if last.sequence > event.sequence && last.content_key.starts_with("upsert:") => Differs::Older,
            Some(last)
                if last.sequence > event.sequence
                    && last.content_key.starts_with("delete:")
                    && event.op() == Some(Op::Upsert) =>
            {
                Differs::Reappeared
            }
            _ => Differs::No,
        };
        if let Some(day) = prior.half_routed(item.first.as_str()).filter(|_| item.action != RereadAction::AlreadyPublished) {
            item.resume(day);
        }
        let event = &mut item.event;
        if item.action == RereadAction::PublishLate
            && last.is_some_and(|last| last.sequence == event.sequence && !last.is_repeated_by(event))
        {
            // The router treats the later of two versions with the same sequence as a change.
            event.sequence = event.sequence.saturating_sub(1);
        }
        item.has_deferred = prior.is_deferred(&item.object);
        if last.is_none() && !context.has_arrived && !context.replaces_dead_letter {
            missing.push(Missing { id: item.first.as_str().to_owned(), object: item.object.clone() });
        }
        // The record replaces the rejected one in the reconciliation of that day.
        if let Some(day) = dead_letter.map(|dead_letter| &dead_letter.bookdate).or(rejected.as_ref()) {
            event.bookdate.clone_from(day);
        }
        prior.apply_action(&item.object, event, item.action, read_at.unwrap_or_default());
        replaced
    }

    /// Adds the keys of rows that the source still has but did not return in full (`batch.present`) to the batch's keys, so
    /// that a full load does not delete their records. `object` names the source object.
    pub(super) fn record_present_keys(&self, object: &str, batch: &Batch, parts: &mut ClassifiedBatch) {
        let key = self.spec.object(object).map_or(&[][..], |object| &object.key);
        for data in &batch.present {
            parts.batch_keys.unmapped(&self.hash, key, data);
        }
    }

    /// Collects in `parts.batch_keys` the row keys to store for detecting deleted rows. For a full load (complete snapshot),
    /// that is every row's key. Otherwise it is the keys of rejected rows, of rows with a record to publish as the latest
    /// version, and of published records that repeat the latest version.
    fn record_keys(&self, batch: &Batch, parts: &mut ClassifiedBatch, outputs: &[Vec<mapping::Mapped>]) {
        let rejected: FxHashMap<usize, _> = parts.rejected.iter().map(|(row, faults)| (*row, faults)).collect();
        let full = batch.load.as_ref().is_some_and(|load| load.full.is_some());
        let changed: FxHashSet<usize> =
            parts.items.iter().filter(|item| item.action == RereadAction::Publish).map(|item| item.row).collect();
        // Without the time of its repeat, a key would count as absent from the full load that contains it. A record published
        // before a crash has no stored key yet.
        let repeats = parts
            .items
            .iter()
            .filter(|item| item.repeats && matches!(item.action, RereadAction::PublishLate | RereadAction::AlreadyPublished));
        let repeats: FxHashSet<(usize, usize)> = repeats.map(|item| (item.row, item.output)).collect();
        for (number, row) in batch.rows.iter().enumerate() {
            let key = self.spec.object(&row.object).map_or(&[][..], |object| &object.key);
            if let Some(faults) = rejected.get(&number) {
                parts.batch_keys.rejected(&self.hash, key, &row.data, faults);
            } else if full || changed.contains(&number) {
                parts.batch_keys.mapped(&self.hash, key, row, &outputs[number]);
            } else {
                // Another record of the row may have been deleted since.
                for output in outputs[number].iter().filter(|output| repeats.contains(&(number, output.index))) {
                    parts.batch_keys.mapped(&self.hash, key, row, std::slice::from_ref(output));
                }
            }
        }
    }
}
