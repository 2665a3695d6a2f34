//! [`ConditionFacts`]: the other facts that a condition sees with a record. They are all facts of the person, a sample, or the facts
//! that share a value with the record.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    iter::successors,
};

use rustc_hash::FxHashMap;
use serde_json::{Value, json};

use super::rule::{Rule, SharingKey};
use errors::Fault;
use mapping::ConditionInput;
use model::clock;

/// Datasets with up to this many records are not sampled, so that an ordinary person's alerts list all their evidence.
const SAMPLING_THRESHOLD: usize = 32;
/// The size of the first sample, and the growth factor of each later sample.
const GROWTH: usize = 4;

#[derive(Default)]
pub(super) struct ConditionFacts<'a> {
    pub by_dataset: BTreeMap<&'a str, Vec<&'a Value>>,
    input: ConditionInput,
}

impl<'a> ConditionFacts<'a> {
    /// Returns the VRL input for running `rule` on the record `fact`, including the person's other records. Datasets are added
    /// lazily when a condition first reads them, because most rules have nothing to check for most persons.
    pub fn input_for(&mut self, rule: &Rule, person: &str, fact: &Value) -> Result<&ConditionInput, Fault> {
        if !self.input.has(&["person"]) {
            self.input.put(&["person"], &json!(person))?;
            self.input.put(&["today"], &json!(clock::iso_date(clock::today())))?;
            self.input.put(&["facts"], &json!({}))?;
        }
        for (dataset, facts) in &self.by_dataset {
            if rule.reads_dataset(dataset) && !self.input.has(&["facts", dataset]) {
                self.input.put_all(&["facts", dataset], facts)?;
            }
        }
        self.input.put(&["fact"], fact)?;
        Ok(&self.input)
    }

    /// Returns a copy of this view with only the records at `indexes`. Returns `None` if those are all the records that the
    /// rule reads, so that this already populated view can be reused.
    fn only(&self, rule: &Rule, indexes: &BTreeSet<&FactIndex<'a>>) -> Option<Self> {
        let seen = self.by_dataset.iter().filter(|(dataset, _)| rule.reads_dataset(dataset));
        if indexes.len() == seen.map(|(_, facts)| facts.len()).sum::<usize>() {
            return None;
        }
        let mut view = Self::default();
        for (dataset, index) in indexes {
            view.by_dataset.entry(*dataset).or_default().push(self.by_dataset[dataset][*index]);
        }
        Some(view)
    }

    /// Returns copies of this view that keep only a sample of `dataset`, each sample `GROWTH` times larger than the last.
    /// Returns no copies if the dataset has at most `SAMPLING_THRESHOLD` records.
    ///
    /// This speeds up rules that compare records pairwise. Among thousands of mutually exclusive records, most already conflict
    /// with one in a small sample.
    pub fn samples(&self, dataset: &'a str) -> Vec<Self> {
        let Some(mut records) = self.by_dataset.get(dataset).filter(|records| records.len() > SAMPLING_THRESHOLD).cloned() else {
            return Vec::new();
        };
        // Order by hash. In key order the first records would be the oldest, which take precedence over no other record.
        records.sort_by_cached_key(|record| BuildHasherDefault::<DefaultHasher>::new().hash_one(record["id"].as_str()));
        let sample = |size: usize| {
            let mut by_dataset = self.by_dataset.clone();
            by_dataset.insert(dataset, records[..size].to_vec());
            Self { by_dataset, input: ConditionInput::default() }
        };
        successors(Some(GROWTH), |size| Some(size * GROWTH)).take_while(|size| *size < records.len()).map(sample).collect()
    }
}

impl SharingKey {
    pub(super) fn of(self, fact: &Value) -> impl Iterator<Item = &str> {
        let field = &fact[match self {
            Self::Account => "account",
            Self::Household => "household",
            Self::Certificates => "certificates",
        }];
        field.as_array().map_or_else(|| std::slice::from_ref(field), Vec::as_slice).iter().filter_map(Value::as_str)
    }
}

/// An index of a view's facts by shared value. An official may file hundreds of households, while each filing concerns only
/// one.
pub(super) struct SharingIndex<'a> {
    by: SharingKey,
    facts: FxHashMap<&'a str, Vec<FactIndex<'a>>>,
    /// The facts of the rule's `whole` datasets, which every record sees.
    always: Vec<FactIndex<'a>>,
    /// The shared values of the last record, with its cached view. The view is `None` if it had all facts.
    last: Option<(Vec<String>, Option<ConditionFacts<'a>>)>,
}

/// A dataset and an index into its facts.
type FactIndex<'a> = (&'a str, usize);

impl<'a> SharingIndex<'a> {
    /// Indexes the person's records that `rule` reads by account, household or certificate, whichever its `sharing` names.
    /// Returns `None` if the rule does not set `sharing`.
    pub fn among(all: &ConditionFacts<'a>, rule: &Rule) -> Option<Self> {
        let mut sharers = Self { by: rule.definition.sharing?, facts: FxHashMap::default(), always: Vec::new(), last: None };
        for (dataset, of_dataset) in all.by_dataset.iter().filter(|(dataset, _)| rule.reads_dataset(dataset)) {
            let is_whole = rule.definition.whole.iter().any(|whole| whole == dataset);
            for (index, fact) in of_dataset.iter().enumerate() {
                if is_whole {
                    sharers.always.push((*dataset, index));
                } else {
                    sharers.by.of(fact).for_each(|value| sharers.facts.entry(value).or_default().push((*dataset, index)));
                }
            }
        }
        Some(sharers)
    }

    /// Returns a view of the records in `all` that share an account, household or certificate with `fact`, plus the rule's
    /// `whole` datasets, in their original order. Consecutive calls with the same values reuse one view, because thousands of
    /// payments may go to one account.
    pub fn view_for<'s>(&'s mut self, all: &'s mut ConditionFacts<'a>, rule: &Rule, fact: &Value) -> &'s mut ConditionFacts<'a> {
        let shared: Vec<String> = self.by.of(fact).map(str::to_owned).collect();
        self.last.take_if(|(before, _)| *before != shared);
        let (_, view) = self.last.get_or_insert_with(|| {
            let sharing = shared.iter().filter_map(|value| self.facts.get(value.as_str())).flatten();
            let indexes: BTreeSet<&FactIndex<'a>> = sharing.chain(&self.always).collect();
            let view = all.only(rule, &indexes);
            (shared, view)
        });
        view.as_mut().unwrap_or(all)
    }
}
