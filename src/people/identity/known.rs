//! [`Known`]: the records of a batch that say nothing new. They have their persons without a comparison and without a lock.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::{
    Evidence, PersonQuery, Resolution, StoreIndex, cache::Link, files::Files, load, remark, standard::Standard, timings::Part,
};
use base::envelope::PersonKey;
use store::{Arg, Error};

const OWNERS: &str = "SELECT s.reference_id, s.person_key FROM {rows} JOIN source_record s ON s.reference_id = value ->> 0";

/// A batch in standard form, and the answers that there are already.
pub(super) struct Known {
    asked: Vec<Standard>,
    found: Vec<Option<Link>>,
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
        let answer =
            |(asked, found): (&Standard, Option<Link>)| found.map(|link| remembered(&link, asked)).or_else(|| rest.next());
        self.asked.iter().zip(self.found).filter_map(answer).collect()
    }
}

impl StoreIndex {
    pub(super) async fn known(&self, batch: &[PersonQuery]) -> Result<Known, Error> {
        self.keys_checked.get_or_try_init(|| self.check_keys()).await?;
        let clock = self.timings.clock();
        let asked: Vec<Standard> = batch.iter().map(|query| Standard::of(query, &self.lore.keys)).collect();
        let clock = self.timings.lap(Part::Standard, clock);
        let mut found = self.cached(&asked).await?;
        leave_open(&asked, &mut found);
        let mut files = Files::default();
        if found.iter().any(Option::is_none) {
            files = self.on_file(&asked, &mut found).await?;
            leave_open(&asked, &mut found);
            files.keep_those_of(&open(&asked, &found));
        }
        self.timings.lap(Part::Known, clock);
        Ok(Known { asked, found, files })
    }

    /// Answers from the cache, as far as it reaches and the records are still those persons': a merge or a split may have come
    /// from elsewhere.
    async fn cached(&self, asked: &[Standard]) -> Result<Vec<Option<Link>>, Error> {
        let mut found: Vec<Option<Link>> = asked.iter().map(|asked| self.cache.find(asked)).collect();
        let distinct: BTreeSet<&str> = found.iter().flatten().map(|link| link.id.as_str()).collect();
        if distinct.is_empty() {
            return Ok(found);
        }
        let owners = self.store.read(OWNERS, &[Arg::rows(distinct)]).await?;
        let owners: HashMap<String, PersonKey> = owners.iter().map(|row| (row.text(0), row.text(1).into())).collect();
        for place in &mut found {
            if let Some(link) = place.take_if(|link| owners.get(&link.id) != Some(&link.key)) {
                self.cache.forget(&link);
            }
        }
        Ok(found)
    }

    /// Records that say nothing new, from the store: nothing is to be decided, and nobody waits.
    async fn on_file(&self, asked: &[Standard], found: &mut [Option<Link>]) -> Result<Files, Error> {
        let open: Vec<usize> = (0..asked.len()).filter(|place| found[*place].is_none()).collect();
        let files = Files::read(&self.store, &self.lore, &open.iter().map(|place| &asked[*place]).collect::<Vec<_>>()).await?;
        for place in open {
            let link = asked[place].ids().into_iter().find_map(|id| {
                let on_file = files.by_reference.get(id)?;
                let said = on_file.said.clone().filter(|said| said.covers(&asked[place].said))?;
                Some(Link { id: id.to_owned(), key: on_file.key.clone(), remarks: on_file.remarks.clone(), said })
            });
            link.iter().for_each(|link| self.cache.put(link.clone()));
            found[place] = link;
        }
        Ok(files)
    }
}

fn open<'a>(asked: &'a [Standard], found: &[Option<Link>]) -> Vec<&'a Standard> {
    asked.iter().zip(found).filter(|(_, found)| found.is_none()).map(|(asked, _)| asked).collect()
}

/// When one word of a record is news, all its words of the batch are decided, in their order.
fn leave_open(asked: &[Standard], found: &mut [Option<Link>]) {
    let open = asked.iter().zip(&*found).filter(|(_, found)| found.is_none());
    let open: HashSet<&str> = open.map(|(asked, _)| asked.reference_id.as_str()).collect();
    for (asked, found) in asked.iter().zip(found) {
        if open.contains(asked.reference_id.as_str()) {
            *found = None;
        }
    }
}

fn remembered(link: &Link, asked: &Standard) -> Resolution {
    let evidence = if asked.evidence().is_some() { Evidence::Number } else { Evidence::Reference };
    let remarks = load::remarks(&link.remarks).map(remark::quality).chain(remark::on_number(asked)).collect();
    Resolution { key: link.key.clone(), evidence, created: false, remarks }
}
