//! Detects obsolete review tasks. The source may have deleted the task's record or reverted it to earlier values, and the
//! index treats neither as an update.

use serde::Serialize;
use serde_json::Value;

use crate::index::{
    StoreIndex, cleared_numbers,
    number::classify,
    remark::{NUMBER_EMPTIED, OTHER_REFERENCE_NAME, TWO_NUMBERS},
};
use crate::repository;
use db::Error;
use errors::{Code, Fault};
use model::china::resident_id::ResidentId;

/// Error code: the record has its earlier ID number again.
pub const CHANGED_BACK: Code = Code::new(5028);
/// Warning code: the record is deleted, or no longer has the value under review.
pub const WITHDRAWN: Code = Code::new(5029);

/// The reason why a review task is obsolete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ObsoleteReason {
    /// The record has its earlier number again.
    ChangedBack,
    /// The record is deleted, or no longer has the name or number. That may mean a corrected mistake, or a benefit or
    /// membership that ended, so a reviewer must judge.
    Withdrawn,
}

impl ObsoleteReason {
    /// Returns the error or warning that tells a reviewer why a review task is obsolete, with a hint on how to answer it.
    pub fn fault(self) -> Fault {
        match self {
            Self::ChangedBack => Fault::new(CHANGED_BACK, "the source has changed the record back to its earlier ID number")
                .hint("reject the review task, or postpone it if the source may change the record again"),
            Self::Withdrawn => Fault::new(WITHDRAWN, "the source has deleted the record, or the value under review").hint(
                "a record that has simply ended is still valid evidence, but do not merge persons because of a record \
                     that was a mistake",
            ),
        }
    }
}

/// An open review task that depends on one source record.
pub struct OpenReview {
    pub id: String,
    /// ID of the event (record version) that raised the task.
    pub event_id: String,
    /// Whether a known record raised the task by changing or dropping its ID number.
    pub is_renumbering: bool,
    subject: ReviewSubject,
}

/// The part of its record that a review task is about. ID numbers are normalised.
enum ReviewSubject {
    /// The whole record. The index receives its updates and rescores the task.
    Record,
    /// A name or a birth date.
    Text(String),
    Number {
        new: String,
        earlier: Option<String>,
    },
    /// The dropped ID number. `None` once another answer has replaced it.
    Emptied(Option<String>),
}

impl OpenReview {
    /// Returns whether the review task concerns one value, such as a name or ID number, so that the source record's latest
    /// version must be checked for it. If not, only the record's deletion makes the task obsolete.
    pub fn is_about_a_value(&self) -> bool {
        !matches!(self.subject, ReviewSubject::Record)
    }

    /// Returns why `record`, a later version of the source record, makes this review task obsolete: it restored the earlier ID
    /// number, or no longer has the value under review. Returns `None` if the task still applies. A task about a changed ID
    /// number still applies if `record` has no number at all.
    pub fn obsolete_reason(&self, record: &Value) -> Option<ObsoleteReason> {
        let gives = |number: &str| has(record, &|text| normalise_number(text) == number);
        match &self.subject {
            ReviewSubject::Record => None,
            ReviewSubject::Text(value) => {
                (!has(record, &|text| text.trim() == value.as_str())).then_some(ObsoleteReason::Withdrawn)
            }
            ReviewSubject::Emptied(Some(earlier)) => gives(earlier).then_some(ObsoleteReason::ChangedBack),
            ReviewSubject::Emptied(None) => Some(ObsoleteReason::Withdrawn),
            ReviewSubject::Number { new, .. } if gives(new) => None,
            ReviewSubject::Number { earlier: Some(earlier), .. } if gives(earlier) => Some(ObsoleteReason::ChangedBack),
            ReviewSubject::Number { .. } => {
                has(record, &|text| ResidentId::parse(text).is_ok()).then_some(ObsoleteReason::Withdrawn)
            }
        }
    }
}

fn normalise_number(number: &str) -> String {
    classify(number, None, None).0
}

fn has(value: &Value, fits: &dyn Fn(&str) -> bool) -> bool {
    match value {
        Value::String(text) => fits(text),
        Value::Array(items) => items.iter().any(|item| has(item, fits)),
        Value::Object(fields) => fields.values().any(|field| has(field, fits)),
        _ => false,
    }
}

impl StoreIndex {
    /// Returns the open review tasks that an answer to task `id` may close, so that they can be checked for being obsolete:
    /// that task, and its persons' other tasks about a changed ID number. A task with a match score is returned only if its
    /// source record is its first person's only one.
    ///
    /// # Errors
    /// The database failed.
    pub async fn related_open_reviews(&self, id: &str) -> Result<Vec<OpenReview>, Error> {
        let mut all = Vec::new();
        for row in repository::related_tasks(&self.store, id, TWO_NUMBERS).await? {
            let (stored, pending) = (
                self.context.open(row.stored_statement_id.as_str(), row.stored_sealed.as_str())?,
                self.context.unseal(row.pending_sealed.as_str())?,
            );
            let is_renumbering = matches!(row.reason.as_str(), TWO_NUMBERS | NUMBER_EMPTIED) && row.fields == "[]";
            let earlier = stored.attributes.number.as_deref().filter(|_| is_renumbering).map(normalise_number);
            let subject = match row.reason.as_str() {
                _ if row.fields != "[]" => None,
                OTHER_REFERENCE_NAME
                    if pending.name == stored.attributes.name && pending.birth_date != stored.attributes.birth_date =>
                {
                    pending.birth_date.map(ReviewSubject::Text)
                }
                OTHER_REFERENCE_NAME => pending.name.map(ReviewSubject::Text),
                NUMBER_EMPTIED => {
                    let is_current = cleared_numbers::cleared_review_id(&self.context, row.record_id.as_str(), &stored)
                        .as_deref()
                        == Some(row.id.as_str());
                    Some(ReviewSubject::Emptied(earlier.filter(|_| is_current)))
                }
                _ => pending.number.map(|new| ReviewSubject::Number { new: normalise_number(&new), earlier }),
            };
            all.push(OpenReview {
                id: row.id,
                event_id: row.event_id,
                is_renumbering,
                subject: subject.unwrap_or(ReviewSubject::Record),
            });
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A reverted name, or a number that was corrected again, must not be acceptable.
    #[test]
    fn review_is_obsolete_when_its_value_is_gone() {
        let [earlier, new, third] = ["220171201001010108", "220171201001010124", "220171201001010140"];
        let reason_for = |subject, values: [&str; 2]| {
            let record = json!({"members": [{"name": values[0], "id_number": values[1]}]});
            OpenReview { id: String::new(), event_id: String::new(), is_renumbering: false, subject }.obsolete_reason(&record)
        };
        let number = || ReviewSubject::Number { new: new.to_owned(), earlier: Some(earlier.to_owned()) };
        let found = [new, "", earlier, third].map(|given| reason_for(number(), ["王芳", given]));
        assert_eq!(found, [None, None, Some(ObsoleteReason::ChangedBack), Some(ObsoleteReason::Withdrawn)]);
        let found = ["赵丽 ", "王芳"].map(|given| reason_for(ReviewSubject::Text("赵丽".to_owned()), [given, new]));
        assert_eq!(found, [None, Some(ObsoleteReason::Withdrawn)]);
        assert_eq!(reason_for(ReviewSubject::Record, ["王芳", third]), None);
    }
}
