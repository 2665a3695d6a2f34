//! Rows that a list has deleted, and that a later list has again.

use std::collections::BTreeMap;

use db::Error;
use mapping::{Mapped, Row};
use model::event::{Event, Op};

use super::{Reader, missed::Missed};
use crate::again::{heard::Heard, parts::Item};
use sources::{Batch, load::book};

/// What earlier lists have left of the records of a batch that are older than their last words.
#[derive(Default)]
pub(super) struct Lists {
    /// The source's own times, by key; only for a batch of a list.
    own: Option<BTreeMap<String, i64>>,
    pub missed: Missed,
}

impl Reader {
    pub(super) async fn lists(
        &self,
        batch: &Batch,
        items: &[Item],
        outputs: &[Vec<Mapped>],
        heard: &Heard,
    ) -> Result<Lists, Error> {
        let Some(load) = &batch.load else { return Ok(Lists::default()) };
        let mut own = None;
        if load.listed {
            let ids = self.overtaken(items, outputs, heard);
            own = Some(book::sequences(&self.store, &self.spec.slug, load, &ids).await?);
        }
        let deletions = items
            .iter()
            .filter_map(|item| self.deletion(item, &outputs[item.row][item.output], &batch.rows[item.row], heard))
            .collect();
        Ok(Lists { own, missed: Missed::among(&self.store, &self.maker, &self.spec.slug, deletions).await? })
    }

    /// The keys of records that are older than the last word of their object.
    fn overtaken(&self, items: &[Item], outputs: &[Vec<Mapped>], heard: &Heard) -> Vec<String> {
        let older = items.iter().filter(|item| heard.last(&item.object).is_some_and(|last| last.sequence > item.event.sequence));
        older.map(|item| book::key_id(&self.hash, &outputs[item.row][item.output])).collect()
    }

    /// A row that an earlier list did not have was deleted as of that night. Here it is again, with its old time: it is said right
    /// behind that deletion. Not where another object speaks of the dataset too, whose own deletion that may be.
    /// Its last word has a time of the hub from then on, and so its changes are said in the same way: `own` has the source's times.
    pub(super) fn bring_back(&self, item: &mut Item, outputs: &[Vec<Mapped>], row: &Row, heard: &Heard, lists: &Lists) {
        let Lists { own: Some(own), missed } = lists else { return };
        let output = &outputs[item.row][item.output];
        let Some(last) = heard.last(&item.object).filter(|last| last.sequence > output.sequence) else { return };
        let is_alone = || self.spec.objects.iter().filter(|object| object.datasets.contains(&output.dataset)).count() == 1;
        let is_newest = || own.get(&book::key_id(&self.hash, output)).is_some_and(|newest| *newest <= output.sequence);
        let has_changed = last.said.starts_with("upsert:") && !last.is_repeated_by(&item.event) && is_newest();
        if output.op == Op::Upsert && output.is_ordered_by_time() && (has_changed || missed.has(&item.object, last)) && is_alone()
        {
            let back = Mapped { sequence: last.sequence.saturating_add(1), ..output.clone() };
            // Under the occurrence by which this reading knows it again after a crash.
            let occurrence = item.event.occurrence.clone();
            item.event = Event { occurrence, ..self.maker.make(back, row, &item.event.bookdate) };
            item.first = item.event.occurrence.clone();
        }
    }
}
