//! [`Known`]: the records of a batch that say nothing new. They have their persons without a comparison and without a lock.
//!
//! The store is asked each time: another router or a human may have merged or split a person a moment ago.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    Evidence, PersonQuery, Resolution, StoreIndex,
    files::{Files, OnFile},
    follow::Mark,
    load, places, remark,
    standard::Standard,
    timings::Part,
};
use store::{Arg, Error, Store};

/// By which records events speak of persons, under whichever of their keys. Rows: person and event.
const SPOKEN: &str = "SELECT value ->> 0, e.event_id, e.records FROM {rows} CROSS JOIN person_event e \
     WHERE e.person_key = value ->> 0 AND e.event_id = value ->> 1 \
     UNION ALL SELECT value ->> 0, e.event_id, e.records FROM {rows} CROSS JOIN person_redirect r CROSS JOIN person_event e \
     WHERE r.new_key = value ->> 0 AND e.person_key = r.old_key AND e.event_id = value ->> 1";

/// A batch in standard form, and the answers that there are already.
pub(super) struct Known {
    asked: Vec<Standard>,
    found: Vec<Option<Resolution>>,
    /// What is on file of the others.
    pub(super) files: Files,
}

impl Known {
    /// What is still to be decided.
    pub(super) fn open(&self) -> Vec<&Standard> {
        open(&self.asked, &self.found)
    }

    /// Answers for events that have come through before, and are filed with the person of their record. That record may have been
    /// corrected since: judged anew, its old number would lead to whoever holds it today. `judged` are those answers to what is
    /// open: they hold for the other events, and have the doubts that no record keeps.
    pub(super) async fn as_filed(&mut self, store: &Store, judged: Vec<Resolution>) -> Result<(), Error> {
        let files = &self.files;
        let filed = |asked: &Standard| asked.ids().map(|id| files.by_reference.get_key_value(id));
        let mut wanted = FxHashSet::default();
        for asked in open(&self.asked, &self.found) {
            wanted.extend(filed(asked).into_iter().flatten().map(|(_, on_file)| (on_file.key.as_str(), asked.event.as_str())));
        }
        let rows = if wanted.is_empty() { Vec::new() } else { store.read(SPOKEN, &[Arg::rows(wanted)]).await? };
        let mut spoken: FxHashMap<(&str, &str), Vec<&str>> = FxHashMap::default();
        for row in &rows {
            spoken.entry((row.str(0), row.str(1))).or_default().extend(row.str(2).split_whitespace());
        }
        let mut judged = judged.into_iter();
        for (asked, found) in self.asked.iter().zip(&mut self.found).filter(|(_, found)| found.is_none()) {
            // The record of this very name first: several persons may share the reference.
            let kept = filed(asked).into_iter().rev().flatten().find_map(|(id, on_file)| {
                let record = Mark::of(id).among(spoken.get(&(on_file.key.as_str(), asked.event.as_str()))?)?;
                Some(answer(asked, on_file, record))
            });
            *found = match (kept, judged.next()) {
                (Some(kept), Some(judged)) if kept.key == judged.key => Some(Resolution { remarks: judged.remarks, ..kept }),
                (kept, judged) => kept.or(judged),
            };
        }
        Ok(())
    }

    /// All answers, with those to what was open in their places.
    pub(super) fn with(self, rest: Vec<Resolution>) -> Vec<Resolution> {
        let mut rest = rest.into_iter();
        self.found.into_iter().filter_map(|found| found.or_else(|| rest.next())).collect()
    }
}

impl StoreIndex {
    pub(super) async fn known(&self, batch: &[PersonQuery]) -> Result<Known, Error> {
        self.keys_checked.get_or_try_init(|| self.check_keys()).await?;
        let clock = self.timings.clock();
        let mut asked: Vec<Standard> = batch.iter().map(|query| Standard::of(query, &self.lore.keys)).collect();
        let clock = self.timings.lap(Part::Standard, clock);
        let mut files = Files::read(&self.store, &self.lore, &asked.iter().collect::<Vec<_>>()).await?;
        let kept = places::kept((&self.store, &self.lore), batch, &asked, &files).await?;
        if !kept.is_empty() {
            for (at, standard) in kept {
                asked[at] = standard;
            }
            files = Files::read(&self.store, &self.lore, &asked.iter().collect::<Vec<_>>()).await?;
        }
        let mut found: Vec<Option<Resolution>> = asked.iter().map(|asked| said_before(&files, asked)).collect();
        leave_open(&asked, &mut found);
        files.keep_those_of(&open(&asked, &found));
        self.timings.lap(Part::Known, clock);
        Ok(Known { asked, found, files })
    }
}

fn open<'a>(asked: &'a [Standard], found: &[Option<Resolution>]) -> Vec<&'a Standard> {
    asked.iter().zip(found).filter(|(_, found)| found.is_none()).map(|(asked, _)| asked).collect()
}

/// When one word of a record is news, all its words of the batch are decided, in their order.
fn leave_open(asked: &[Standard], found: &mut [Option<Resolution>]) {
    let open: FxHashSet<&str> = open(asked, found).into_iter().map(|asked| asked.reference_id.as_str()).collect();
    for (asked, found) in asked.iter().zip(found) {
        if open.contains(asked.reference_id.as_str()) {
            *found = None;
        }
    }
}

/// The answer for a record that is on file with all that it says.
fn said_before(files: &Files, asked: &Standard) -> Option<Resolution> {
    let mut filed = asked.ids().into_iter().filter_map(|id| files.by_reference.get_key_value(id));
    let (id, on_file) = filed.find(|(_, on_file)| on_file.said.as_ref().is_some_and(|said| said.covers(&asked.said)))?;
    Some(answer(asked, on_file, Mark::of(id)))
}

fn answer(asked: &Standard, on_file: &OnFile, record: Mark) -> Resolution {
    let evidence = if asked.evidence().is_some() { Evidence::Number } else { Evidence::Reference };
    let remarks = load::remarks(&on_file.remarks).map(remark::quality).chain(remark::on_number(asked)).collect();
    Resolution { key: on_file.key.clone(), record, evidence, created: false, remarks }
}
