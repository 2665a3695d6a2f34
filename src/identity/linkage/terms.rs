//! [`TermFrequencies`]: term frequencies of field values. A rare name is stronger evidence than 王伟.

use rustc_hash::FxHashMap;

use super::rules::Rules;

/// Smoothing weight, in records, of the model's average frequency against the counted frequency.
const TRUST_IN_AVERAGE: f32 = 1_000.0;
/// Typical number of records per person. More records of one person do not make a name more frequent.
const RECORDS_PER_PERSON: u32 = 3;

/// How often each value of a field was seen.
#[derive(Debug, Default)]
pub struct TermFrequencies {
    counts: Vec<FxHashMap<u64, u32>>,
    records: Vec<u32>,
}

impl TermFrequencies {
    pub fn new(rules: &Rules) -> Self {
        Self { counts: vec![FxHashMap::default(); rules.fields.len()], records: vec![0; rules.fields.len()] }
    }

    /// Adds a record's values to the frequency counts, for the fields whose match weight depends on how common a value is.
    pub fn count(&mut self, rules: &Rules, record: &super::Record) {
        for (field, value) in record.values.iter().enumerate() {
            if let (Some(value), true) = (value, rules.fields[field].terms) {
                *self.counts[field].entry(value.term()).or_default() += 1;
                self.records[field] += 1;
            }
        }
    }

    /// Sets a frequency that was counted elsewhere: `records` records have a value in the field, and `count` of them have the
    /// value whose hash is `term`.
    pub fn set_frequency(&mut self, field: usize, term: u64, count: u32, records: u32) {
        self.counts[field].insert(term, count);
        self.records[field] = records;
    }

    /// Returns the share of records whose value in `field` has the hash `term`, smoothed towards `average`. `own` is how many
    /// of those records belong to the persons being compared, which must not make the value look common.
    #[allow(clippy::cast_precision_loss, reason = "frequencies need no more than six digits")]
    pub(super) fn frequency(&self, field: usize, term: u64, own: u32, average: f32) -> f32 {
        let count = self.counts[field].get(&term).copied().unwrap_or(0);
        let count = count.min(count.saturating_sub(own) + RECORDS_PER_PERSON) as f32;
        (count + TRUST_IN_AVERAGE * average) / (self.records[field] as f32 + TRUST_IN_AVERAGE)
    }
}
