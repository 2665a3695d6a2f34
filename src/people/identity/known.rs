//! [`Known`]: the records of a batch that say nothing new. They have their persons without a comparison and without a lock.
//!
//! The store is asked each time: another router or a human may have merged or split a person a moment ago.

use rustc_hash::FxHashSet;

use super::{
    Evidence, PersonQuery, Resolution, StoreIndex, files::Files, follow::Mark, load, places, remark, standard::Standard,
    timings::Part,
};
use store::Error;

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
    let evidence = if asked.evidence().is_some() { Evidence::Number } else { Evidence::Reference };
    let remarks = load::remarks(&on_file.remarks).map(remark::quality).chain(remark::on_number(asked)).collect();
    Some(Resolution { key: on_file.key.clone(), record: Mark::of(id), evidence, created: false, remarks })
}
