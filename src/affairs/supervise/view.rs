//! [`View`]: the facts that a condition is given beside the record, all or a sample.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    iter::successors,
};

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
