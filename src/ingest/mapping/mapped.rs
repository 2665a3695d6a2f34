//! A validated output of a mapping script, and its JSON form in golden samples.

use serde_json::{Value as Json, json};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use model::event::{Dataset, Op, Quality};

/// One validated output of a mapping script: a canonical record with its key, time and routing attributes.
#[derive(Debug, Clone, PartialEq)]
pub struct Mapped {
    pub dataset: Dataset,
    /// The version of the dataset's schema.
    pub version: u32,
    pub op: Op,
    /// The record's key in the source system. It may be an ID number.
    pub key: String,
    /// The twelve-digit administrative division code.
    pub division: String,
    /// The time of the change, as RFC 3339 with +08:00.
    pub occurred_at: String,
    /// The number that orders the versions of a record. It defaults to `occurred_at` in Unix milliseconds.
    pub sequence: i64,
    /// The key within which records stay in order. `None` means system, dataset and key.
    pub partition: Option<String>,
    pub purpose: Option<String>,
    pub authorization: Option<String>,
    /// The canonical record, a JSON object.
    pub record: Json,
    pub quality: Vec<Quality>,
    /// The zero-based index among the outputs of the same row.
    pub index: usize,
}

impl Mapped {
    /// Returns whether this record's `sequence` (version number) is the timestamp of its `occurred_at`, and not a counter
    /// supplied by the source.
    pub fn is_ordered_by_time(&self) -> bool {
        Some(self.sequence) == default_sequence(&self.occurred_at)
    }

    /// Serializes this mapped record as it appears in the expected output of golden samples (an adapter's test cases), omitting
    /// defaults and empty fields.
    pub fn to_json(&self) -> Json {
        let mut output = json!({
            "dataset": self.dataset, "op": self.op, "key": self.key, "division": self.division, "occurred_at": self.occurred_at, "record": self.record,
        });
        if let Json::Object(output) = &mut output {
            if !self.is_ordered_by_time() {
                output.insert("sequence".into(), self.sequence.into());
            }
            for (name, value) in
                [("partition", &self.partition), ("purpose", &self.purpose), ("authorization", &self.authorization)]
            {
                if let Some(value) = value {
                    output.insert(name.into(), value.as_str().into());
                }
            }
            if !self.quality.is_empty() {
                output.insert("quality".into(), json!(self.quality));
            }
        }
        output
    }
}

fn default_sequence(occurred_at: &str) -> Option<i64> {
    OffsetDateTime::parse(occurred_at, &Rfc3339).ok().map(millis)
}

pub(super) fn millis(moment: OffsetDateTime) -> i64 {
    i64::try_from(moment.unix_timestamp_nanos() / 1_000_000).unwrap_or(i64::MAX)
}
