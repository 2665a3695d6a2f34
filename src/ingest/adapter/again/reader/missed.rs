//! Who made a deletion: a list that missed the row, or the source. Only the first may be taken back by an older row.
//!
//! The content does not tell, since a program's deletion may have nothing but the key either. The time does: a list deletes as of
//! the millisecond in which it began. Only a record that was dated later than that is deleted right behind its own time; then the
//! ledger tells, by the occurrence under which the deletion came.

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
    again::{
        heard::{Heard, occurrence_of},
        judge::Word,
        parts::Item,
    },
    event::EventMaker,
};
use sources::{
    load::{book, gone},
    parse_time_millis,
};

/// A last word that says what a list would, and is newer than a row of its object.
pub(super) struct Deletion {
    object: String,
    sequence: i64,
    /// The ids of its event and of its key, if the record may have been dated ahead of a list. Few are: the ledger is dear.
    ahead: Option<(EventId, String)>,
}

/// The objects whose last word is the deletion of a list, with its sequence.
#[derive(Default)]
pub(super) struct Missed(FxHashMap<String, i64>);

impl Reader {
    /// The deletion that a list may have made of this record.
    pub(super) fn deletion(&self, item: &Item, output: &Mapped, row: &Row, heard: &Heard) -> Option<Deletion> {
        let last = heard.last(&item.object).filter(|last| last.sequence > output.sequence && last.said.starts_with("delete:"))?;
        let (sequence, record) = (last.sequence, book::gone(output).record);
        if !output.is_ordered_by_time() || last.said != format!("delete:{}", ContentHash::of(&record).as_str()) {
            return None;
        }
        let ahead = (sequence - 1 == output.sequence || sequence > clock::millis()).then(|| {
            let deletion = Mapped { op: Op::Delete, sequence, record, ..output.clone() };
            (self.maker.make(deletion, row, "").id, book::key_id(&self.hash, output))
        });
        Some(Deletion { object: item.object.clone(), sequence, ahead })
    }
}

impl Missed {
    /// Finds those of the deletions that a list has made.
    pub(super) async fn among(store: &Store, maker: &EventMaker, system: &System, all: Vec<Deletion>) -> Result<Self, Error> {
        if all.is_empty() {
            return Ok(Self::default());
        }
        let sql = "SELECT id, occurred_at FROM full_load WHERE system = $1 AND sequence = $2 AND vanished > 0";
        let lists = store.read(sql, &[system.as_str().into(), i64::MAX.into()]).await?;
        if lists.is_empty() {
            return Ok(Self::default());
        }
        let moments: FxHashSet<i64> = lists.iter().filter_map(|list| parse_time_millis(list.str(1))).collect();
        let ahead: Vec<String> = all.iter().filter_map(|one| Some(one.ahead.as_ref()?.0.as_str().to_owned())).collect();
        let lines = line::received(store, ahead).await?;
        let came: FxHashSet<String> = lines.iter().filter_map(occurrence_of).collect();
        let came_from_list = |(event, key): &(EventId, String)| {
            lists.iter().any(|list| came.contains(maker.occurrence(event, &gone::row("", list.str(0), "", key), 0).as_str()))
        };
        let made =
            all.into_iter().filter(|one| moments.contains(&one.sequence) || one.ahead.as_ref().is_some_and(came_from_list));
        Ok(Self(made.map(|one| (one.object, one.sequence)).collect()))
    }

    /// Whether the last word of an object is still that deletion: an earlier row of the batch may have spoken since.
    pub(super) fn has(&self, object: &str, last: &Word) -> bool {
        self.0.get(object) == Some(&last.sequence) && last.said.starts_with("delete:")
    }
}
