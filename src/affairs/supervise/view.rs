//! [`View`]: the facts that a condition is given beside the record, all, a sample, or those that share something with it.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    iter::successors,
};

use rustc_hash::FxHashMap;
use serde::Deserialize;
use serde_json::{Value, json};

use super::rule::Rule;
use base::error::Fault;
use map::Input;

/// Up to so many records of a dataset are not sampled: the alerts of an ordinary person name all their evidence.
const FEW: usize = 32;
/// Records in the first sample, and how many times as many are in each next one.
const GROWTH: usize = 4;

#[derive(Default)]
pub(super) struct View<'a> {
    pub by_dataset: BTreeMap<&'a str, Vec<&'a Value>>,
    input: Input,
}

impl<'a> View<'a> {
    /// The input of a question about one record. The facts of a dataset come in when the first condition may look at them: many
    /// persons have nothing to ask for most rules.
    pub fn about(&mut self, rule: &Rule, person: &str, fact: &Value) -> Result<&Input, Fault> {
        if !self.input.has(&["person"]) {
            self.input.put(&["person"], &json!(person))?;
            self.input.put(&["facts"], &json!({}))?;
        }
        for (dataset, facts) in &self.by_dataset {
            if rule.looks_at(dataset) && !self.input.has(&["facts", dataset]) {
                self.input.put_all(&["facts", dataset], facts)?;
            }
        }
        self.input.put(&["fact"], fact)?;
        Ok(&self.input)
    }

    /// A view of some facts; none if a rule sees no others in this one, which other rules have filled already.
    fn only(&self, rule: &Rule, places: &BTreeSet<&Place<'a>>) -> Option<Self> {
        let seen = self.by_dataset.iter().filter(|(dataset, _)| rule.looks_at(dataset));
        if places.len() == seen.map(|(_, facts)| facts.len()).sum::<usize>() {
            return None;
        }
        let mut view = Self::default();
        for (dataset, place) in places {
            view.by_dataset.entry(*dataset).or_default().push(self.by_dataset[dataset][*place]);
        }
        Some(view)
    }

    /// Views with ever more of the records of one dataset, short of all. Of thousands that exclude one another most are hit beside
    /// the first few, and only the rest is held against more.
    pub fn samples(&self, dataset: &'a str) -> Vec<Self> {
        let Some(mut records) = self.by_dataset.get(dataset).filter(|records| records.len() > FEW).cloned() else {
            return Vec::new();
        };
        // In the order of their keys the first would be the oldest, which outrank none.
        records.sort_by_cached_key(|record| BuildHasherDefault::<DefaultHasher>::new().hash_one(record["id"].as_str()));
        let sample = |size: usize| {
            let mut by_dataset = self.by_dataset.clone();
            by_dataset.insert(dataset, records[..size].to_vec());
            Self { by_dataset, input: Input::default() }
        };
        successors(Some(GROWTH), |size| Some(size * GROWTH)).take_while(|size| *size < records.len()).map(sample).collect()
    }
}

/// What facts may have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Shared {
    Account,
    Household,
    Certificates,
}

impl Shared {
    pub(super) fn of(self, fact: &Value) -> impl Iterator<Item = &str> {
        let field = &fact[match self {
            Self::Account => "account",
            Self::Household => "household",
            Self::Certificates => "certificates",
        }];
        field.as_array().map_or_else(|| std::slice::from_ref(field), Vec::as_slice).iter().filter_map(Value::as_str)
    }
}

/// The facts of a view by what they share. An official files hundreds of households, and each filing is about one of them.
pub(super) struct Sharers<'a> {
    by: Shared,
    facts: FxHashMap<&'a str, Vec<Place<'a>>>,
    /// Those of the datasets that every record sees whole.
    always: Vec<Place<'a>>,
    /// What the last record shared, and its view; none if that had all facts.
    last: Option<(Vec<String>, Option<View<'a>>)>,
}

/// A dataset, and a place among its facts.
type Place<'a> = (&'a str, usize);

impl<'a> Sharers<'a> {
    /// Of the datasets that a rule looks at, if it says `sharing`.
    pub fn among(all: &View<'a>, rule: &Rule) -> Option<Self> {
        let mut sharers = Self { by: rule.form.sharing?, facts: FxHashMap::default(), always: Vec::new(), last: None };
        for (dataset, of_dataset) in all.by_dataset.iter().filter(|(dataset, _)| rule.looks_at(dataset)) {
            let is_whole = rule.form.whole.iter().any(|whole| whole == dataset);
            for (place, fact) in of_dataset.iter().enumerate() {
                if is_whole {
                    sharers.always.push((*dataset, place));
                } else {
                    sharers.by.of(fact).for_each(|value| sharers.facts.entry(value).or_default().push((*dataset, place)));
                }
            }
        }
        Some(sharers)
    }

    /// The facts that have something in common with a record, in the order of the view. Records that share the same, and follow one
    /// another, have one view: thousands are paid to one account.
    pub fn beside<'s>(&'s mut self, all: &'s mut View<'a>, rule: &Rule, fact: &Value) -> &'s mut View<'a> {
        let shared: Vec<String> = self.by.of(fact).map(str::to_owned).collect();
        self.last.take_if(|(before, _)| *before != shared);
        let (_, view) = self.last.get_or_insert_with(|| {
            let sharing = shared.iter().filter_map(|value| self.facts.get(value.as_str())).flatten();
            let places: BTreeSet<&Place<'a>> = sharing.chain(&self.always).collect();
            let view = all.only(rule, &places);
            (shared, view)
        });
        view.as_mut().unwrap_or(all)
    }
}
