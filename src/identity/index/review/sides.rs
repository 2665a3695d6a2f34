//! Loads a review task with the records of both sides, for a field-by-field comparison.

use super::{Answer, ReviewTask, no_review, stamp};
use crate::index::{
    StoreIndex,
    person::{SourceRecord, display_values},
    remark::OTHER_NAME,
    standard::RawAttributes,
};
use crate::repository::{self, Reader};
use db::Error;
use errors::Fault;
use model::china::resident_id::ResidentId;

/// A review task with the records of both sides.
pub struct ReviewSides {
    pub item: ReviewTask,
    pub person: Vec<SourceRecord>,
    pub other: Vec<SourceRecord>,
    /// The pending version of a record that changed its ID number.
    pub renumbered: Option<SourceRecord>,
    /// Whether an answer can assign the ID number to the first person, or give it back afterwards.
    pub can_assign_number: bool,
    /// Fingerprint of the two persons and their records as shown, for detecting concurrent changes.
    pub stamp: String,
}

/// One field of a review task: the values of each side, their similarity level and its weight.
pub struct FieldComparison {
    pub field: &'static str,
    pub person: Vec<String>,
    pub other: Vec<String>,
    /// Both sides have values and they differ. Masked values may look the same even then.
    pub differs: bool,
    pub level: String,
    /// The weight in tenths of a bit. `None` if the field was not scored.
    pub tenths: Option<i64>,
}

impl ReviewSides {
    /// Compares the source records of the review task's two persons field by field. Values are masked unless `plain` is set.
    pub fn compare(&self, plain: bool) -> Vec<FieldComparison> {
        let scored = |field: &str| self.item.fields.as_array().into_iter().flatten().find(|scored| scored["field"] == field);
        let compare = |field: &'static str| {
            let (one, other) = (values(&self.person, field, true), values(&self.other, field, true));
            // A doubted number that both sides give is scored like one with a typo, so show it as equal. Masked or
            // zero-padded numbers keep their scored level, because they may look equal and still differ, as for twins.
            let is_about_it = self.item.reason == OTHER_NAME || one == other;
            let is_whole = one.iter().any(|value| other.contains(value) && ResidentId::parse(value).is_ok());
            let is_shared = field == "id_number" && is_about_it && is_whole;
            let level = scored(field).and_then(|scored| scored["level"].as_str());
            FieldComparison {
                field,
                person: values(&self.person, field, plain),
                other: values(&self.other, field, plain),
                differs: !one.is_empty() && !other.is_empty() && one != other,
                level: level.map_or("", |level| if is_shared && level == "one-edit" { "equal" } else { level }).to_owned(),
                tenths: scored(field).and_then(|scored| scored["tenths"].as_i64()),
            }
        };
        RawAttributes::FIELDS.into_iter().map(compare).collect()
    }
}

/// Returns the sorted, distinct values of a field in the source records of one person under review. They are masked unless
/// `plain` is set.
fn values(side: &[SourceRecord], field: &str, plain: bool) -> Vec<String> {
    let mut values: Vec<String> =
        side.iter().filter_map(|record| display_values(&record.attributes, plain).remove(field)).collect();
    values.sort();
    values.dedup();
    values
}

impl StoreIndex {
    /// Loads a review task with the source records of both its persons. For a task about one person, the second side is the
    /// record version that awaits review.
    ///
    /// # Errors
    /// The task is unknown, or the database failed.
    pub async fn review(&self, id: &str) -> Result<ReviewSides, Fault> {
        let stored = repository::review(Reader::Store(&self.store), id).await.map_err(|error| error.fault())?;
        let item = stored.map(ReviewTask::of).ok_or_else(no_review)?;
        // Compute the stamp before reading the records, so that the page is never older than its stamp.
        let stamp = stamp::of(&repository::shown_items(Reader::Store(&self.store), id).await.map_err(|error| error.fault())?);
        let person = self.records(&item.person_key).await.map_err(|error| error.fault())?;
        let other = match item.is_about_one() {
            true => self.pending_record(&item).await.map_err(|error| error.fault())?,
            false => self.records(&item.other_key).await.map_err(|error| error.fault())?,
        };
        let renumbered = match item.is_renumbering() && item.state == "open" {
            true => self.pending_record(&item).await.map_err(|error| error.fault())?.pop(),
            false => None,
        };
        let can_assign_number = Box::pin(self.is_number_assignable(&item)).await.map_err(|error| error.fault())?;
        Ok(ReviewSides { item, person, other, renumbered, can_assign_number, stamp })
    }

    async fn is_number_assignable(&self, item: &ReviewTask) -> Result<bool, Error> {
        let [from, to] = match item.other_answer() {
            Some(Answer::Reject) => [&item.person_key, &item.other_key],
            None if item.state != "open" || !item.is_claim() => return Ok(false),
            _ => [&item.other_key, &item.person_key],
        };
        self.can_assign_number(item, from, to).await
    }

    /// Loads the source record version that awaits review because it contradicts the person it is linked to. The result is
    /// dated to when the task opened.
    async fn pending_record(&self, item: &ReviewTask) -> Result<Vec<SourceRecord>, Error> {
        let rows = repository::pending_statements(&self.store, &item.said_id, &item.reference_id).await?;
        let mut records = Vec::new();
        for row in rows {
            let attributes = self.context.unseal(&row.sealed)?;
            let record = SourceRecord::unlinked(item.reference_id.clone(), row.system, row.reference, attributes);
            records.push(SourceRecord { evidence: row.evidence, linked_at: item.opened_at, ..record });
        }
        Ok(records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::IdentityKeys;
    use db::Store;

    /// Two different names with the same mask must be flagged, and a shared number must be shown as equal.
    #[tokio::test]
    async fn masked_sides_are_compared_by_their_plain_values() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "INSERT INTO review_item (id, reason, state, person_key, other_key, system, event_id, evidence, decision, opened_at, \
                   closed_at, fields) VALUES ('1', $1, 'open', 'a', 'b', '', '', '', '', 0, 0, $2)";
        let fields = r#"[{"field":"name","level":"surname","tenths":-79},{"field":"id_number","level":"one-edit","tenths":148}]"#;
        store.write(sql, &[OTHER_NAME.into(), fields.into()]).await.unwrap();
        let index = StoreIndex::new(store, IdentityKeys::new([1; 32], [2; 32])).unwrap();
        for (number, level) in [("22017119350412058X", "equal"), ("220171********058X", "one-edit")] {
            let item = index.reviews_in("", 1).await.unwrap().remove(0);
            let side = |name: &str| {
                let attributes =
                    RawAttributes { name: Some(name.to_owned()), number: Some(number.to_owned()), ..RawAttributes::default() };
                vec![SourceRecord::unlinked(String::new(), String::new(), String::new(), attributes)]
            };
            let compared = ReviewSides {
                item,
                person: side("周桂兰"),
                other: side("周大海"),
                renumbered: None,
                can_assign_number: false,
                stamp: String::new(),
            }
            .compare(false);
            assert_eq!(compared[0].person, compared[0].other);
            let fields: Vec<_> = compared.iter().take(3).map(|one| (one.field, one.differs, one.level.as_str())).collect();
            assert_eq!(fields, [("name", true, "surname"), ("id_number", false, level), ("birth_date", false, "")]);
        }
    }
}
