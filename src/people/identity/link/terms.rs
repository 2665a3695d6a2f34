//! [`Terms`]: how frequent a value is. A rare name says more than 王伟.

use rustc_hash::FxHashMap;

use super::rules::Rules;

/// Records for which the model's average frequency counts beside the counted one.
const TRUST_IN_AVERAGE: f32 = 1_000.0;
/// Records that a person has as a rule. More of one person do not make a name more frequent.
const OF_A_PERSON: u32 = 3;

/// How often each value of a field was seen.
#[derive(Debug, Default)]
pub struct Terms {
    counts: Vec<FxHashMap<u64, u32>>,
    records: Vec<u32>,
}

impl Terms {
    pub fn new(rules: &Rules) -> Self {
        Self { counts: vec![FxHashMap::default(); rules.fields.len()], records: vec![0; rules.fields.len()] }
    }

    /// Counts the values of a record.
    pub fn count(&mut self, rules: &Rules, record: &super::Record) {
        for (field, value) in record.values.iter().enumerate() {
            if let (Some(value), true) = (value, rules.fields[field].terms) {
                *self.counts[field].entry(value.term()).or_default() += 1;
                self.records[field] += 1;
            }
        }
    }

    /// What was counted elsewhere: so many records have a value in the field, so many of them this one.
    pub fn know(&mut self, field: usize, term: u64, count: u32, records: u32) {
        self.counts[field].insert(term, count);
        self.records[field] = records;
    }

    /// The share of records that have a value, of which so many are the `own` of those who are compared.
    #[allow(clippy::cast_precision_loss, reason = "frequencies need no more than six digits")]
    pub(super) fn frequency(&self, field: usize, term: u64, own: u32, average: f32) -> f32 {
        let count = self.counts[field].get(&term).copied().unwrap_or(0);
        let count = count.min(count.saturating_sub(own) + OF_A_PERSON) as f32;
        (count + TRUST_IN_AVERAGE * average) / (self.records[field] as f32 + TRUST_IN_AVERAGE)
    }
}
