//! Restores rows that one full load deleted and a later full load contains again.

use std::collections::BTreeMap;

use db::Error;
use mapping::{Mapped, Row};
use model::event::{Event, Op};

use super::{Reader, load_deletions::LoadDeletions};
use crate::reread::{classified::Item, prior_state::PriorState};
use sources::{Batch, load::key_store};

/// What earlier full loads stored about the batch's records that are older than their latest versions.
#[derive(Default)]
pub(super) struct LoadHistory {
    /// The source's own times, by key. Only set for a batch of a full load.
    source_times: Option<BTreeMap<String, i64>>,
    pub deletions: LoadDeletions,
}

impl Reader {
    pub(super) async fn load_history(
        &self,
        batch: &Batch,
        items: &[Item],
        outputs: &[Vec<Mapped>],
        prior: &PriorState,
    ) -> Result<LoadHistory, Error> {
        let Some(load) = &batch.load else { return Ok(LoadHistory::default()) };
        let mut source_times = None;
        if load.is_scan {
            let ids = self.superseded_keys(items, outputs, prior);
            source_times = Some(key_store::sequences(&self.store, &self.spec.slug, load, &ids).await?);
        }
        let deletions = items
            .iter()
            .filter_map(|item| self.deletion(item, &outputs[item.row][item.output], &batch.rows[item.row], prior))
            .collect();
        Ok(LoadHistory {
            source_times,
            deletions: LoadDeletions::among(&self.store, &self.maker, &self.spec.slug, deletions).await?,
        })
    }

    /// Finds the records in `items` that are older than their stored latest version, and returns the ids under which their keys
    /// are stored for detecting deletions. Each id is a keyed hash of the record's dataset and key.
    fn superseded_keys(&self, items: &[Item], outputs: &[Vec<Mapped>], prior: &PriorState) -> Vec<String> {
        let older = items
            .iter()
            .filter(|item| prior.latest_version(&item.object).is_some_and(|last| last.sequence > item.event.sequence));
        older.map(|item| key_store::key_id(&self.hash, &outputs[item.row][item.output])).collect()
    }

    /// Restores a record that one full load (snapshot) deleted and a later one contains again. The row still has its old time,
    /// so `item` gets a sequence (version number) directly after the deletion. Does nothing if another source object feeds the
    /// same dataset, because the deletion may come from there.
    ///
    /// Later changes to such a record are raised above its latest version in the same way, if `history.source_times` shows that
    /// the row is the source's newest.
    pub(super) fn restore_reappeared(
        &self,
        item: &mut Item,
        outputs: &[Vec<Mapped>],
        row: &Row,
        prior: &PriorState,
        history: &LoadHistory,
    ) {
        let LoadHistory { source_times: Some(source_times), deletions } = history else { return };
        let output = &outputs[item.row][item.output];
        let Some(last) = prior.latest_version(&item.object).filter(|last| last.sequence > output.sequence) else { return };
        let is_alone = || self.spec.objects.iter().filter(|object| object.datasets.contains(&output.dataset)).count() == 1;
        let is_newest =
            || source_times.get(&key_store::key_id(&self.hash, output)).is_some_and(|newest| *newest <= output.sequence);
        let has_changed = last.content_key.starts_with("upsert:") && !last.is_repeated_by(&item.event) && is_newest();
        if output.op == Op::Upsert
            && output.is_ordered_by_time()
            && (has_changed || deletions.has(&item.object, last))
            && is_alone()
        {
            let restored = Mapped { sequence: last.sequence.saturating_add(1), ..output.clone() };
            // Keep the occurrence, so that this reread recognises the record after a crash.
            let occurrence = item.event.occurrence.clone();
            item.event = Event { occurrence, ..self.maker.make(restored, row, &item.event.bookdate) };
            item.first = item.event.occurrence.clone();
        }
    }
}
