//! [`Question`]: what a human is asked, as the store takes it.

use serde_json::{Value, json};

use crate::identity::{
    Evidence,
    batch::tenths,
    link::score::{Judge, Score},
    lore::Lore,
};

/// A row of [`ADD_REVIEWS`](super::ADD_REVIEWS).
pub(in crate::identity) struct Question<'a> {
    pub id: &'a str,
    pub reason: &'a str,
    /// The person in question and the other one, who may be the same.
    pub persons: [&'a str; 2],
    pub evidence: Evidence,
    /// How alike the two are, if they were compared.
    pub weighed: Option<(&'a Judge, &'a Score)>,
    /// The record that raises it: its system, its event, its id in the index, and that of what it says.
    pub system: &'a str,
    pub event: &'a str,
    pub record: &'a str,
    pub statement: &'a str,
}

impl Question<'_> {
    pub fn row(&self, lore: &Lore) -> Value {
        let Self { id, reason, persons: [person, other], evidence, weighed, system, event, record, statement } = self;
        let (bits, fields) =
            weighed.map_or_else(|| (0, json!([])), |(judge, score)| (tenths(score.bits), explained(judge, score)));
        json!({"id": id, "r": reason, "k": person, "o": other, "s": system, "e": event, "v": super::rows::text(evidence),
            "t": bits.to_string(), "f": fields.to_string(), "m": lore.weights.version, "ref": record, "i": statement})
    }
}

/// Field, level and tenths of a bit, as a review keeps them.
fn explained(judge: &Judge, score: &Score) -> Value {
    let fields = judge.explain(score).into_iter();
    fields.map(|(field, level, bits)| json!({"field": field, "level": level, "tenths": tenths(bits)})).collect()
}
