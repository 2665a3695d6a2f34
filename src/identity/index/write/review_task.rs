//! [`NewReviewTask`]: builds the database row of a new review task.

use serde_json::{Value, json};

use crate::{
    index::{Evidence, batch::tenths, match_context::MatchContext},
    linkage::score::{Score, Scorer},
};

/// A new review task, as input for [`ADD_REVIEWS`](super::ADD_REVIEWS).
pub(in crate::index) struct NewReviewTask<'a> {
    pub id: &'a str,
    pub reason: &'a str,
    /// Keys of the two persons under review. They may be equal.
    pub persons: [&'a str; 2],
    pub evidence: Evidence,
    /// The scorer and the score, if the two were compared.
    pub scored: Option<(&'a Scorer, &'a Score)>,
    /// The source system of the record that raises the task. The next fields are its event ID, record ID and statement ID.
    pub system: &'a str,
    pub event: &'a str,
    pub record: &'a str,
    pub statement: &'a str,
}

impl NewReviewTask<'_> {
    pub fn row(&self, context: &MatchContext) -> Value {
        let Self { id, reason, persons: [person, other], evidence, scored, system, event, record, statement } = self;
        let (bits, fields) =
            scored.map_or_else(|| (0, json!([])), |(scorer, score)| (tenths(score.bits), explained(scorer, score)));
        json!({"id": id, "r": reason, "k": person, "o": other, "s": system, "e": event, "v": super::rows::text(evidence),
            "t": bits.to_string(), "f": fields.to_string(), "m": context.weights.version, "ref": record, "i": statement})
    }
}

/// Returns each compared field with its level and its weight in tenths of a bit, as JSON for a review task.
fn explained(scorer: &Scorer, score: &Score) -> Value {
    let fields = scorer.explain(score).into_iter();
    fields.map(|(field, level, bits)| json!({"field": field, "level": level, "tenths": tenths(bits)})).collect()
}
