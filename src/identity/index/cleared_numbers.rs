//! Raises a review task when a source clears the ID number that linked a record to its person.
//!
//! The index does not treat this as an update, because many records give fewer attributes than are stored. But the number may
//! have belonged to a namesake, who would wrongly remain dead or entitled to benefits.

use std::collections::BTreeMap;

use super::{
    Evidence, PersonQuery, StoreIndex,
    match_context::{MatchContext, Statement},
    number,
    reassign::RecordMark,
    remark::{NUMBER_EMPTIED, OTHER_NAME},
    standard::{NormalisedQuery, RawAttributes},
    write,
};
use crate::repository;
use db::Error;
use model::{clock, event::PersonKey};

/// A mention of a person without an ID number, in a record version that dropped one or more numbers.
pub struct ClearedNumber {
    pub query: PersonQuery,
    /// The person that the index resolved the query to.
    pub person: PersonKey,
    pub record: RecordMark,
    /// The ID numbers, of any person, that the previous version had and this version lacks.
    pub lost: Vec<String>,
}

/// Derives the ID of the review task for the source record `record` dropping its resident ID number. `stored` holds the
/// record's attributes from before. Returns `None` if they have no number that could identify anyone. A contradicting birth
/// date is ignored, because it may have been corrected along with the number.
pub(super) fn cleared_review_id(context: &MatchContext, record: &str, stored: &Statement) -> Option<String> {
    let hash = stored.number.as_ref().map(|number| number.hash.clone()).or_else(|| {
        let (text, class) = number::classify(stored.attributes.number.as_deref()?, None, stored.attributes.name.as_deref());
        class.is_evidence().then(|| context.keys.number_hash(&text))
    })?;
    Some(write::review_id(context, &[NUMBER_EMPTIED, record, &hash]))
}

impl StoreIndex {
    /// Opens an identity review task for each source record in `mentions` whose new version dropped its resident ID number.
    /// Skips records whose number was known to be someone else's. Idempotent.
    pub(super) async fn review_cleared_numbers(&self, mentions: &[ClearedNumber]) -> Result<(), Error> {
        let mut tx = self.store.begin().await?;
        repository::lock_decisions(&mut tx).await?;
        let wanted: Vec<_> = mentions
            .iter()
            .zip(0..)
            .map(|(one, index)| repository::MentionLookup { person: &one.person, mark: one.record.as_str(), index })
            .collect();
        let (mut statements, mut tasks) = (BTreeMap::new(), BTreeMap::new());
        for row in repository::mentioned_records(&mut tx, &wanted).await? {
            let Some(mention) = usize::try_from(row.index).ok().and_then(|at| mentions.get(at)) else { continue };
            let (record, person, stored) = (
                row.id.as_str(),
                row.person_key.as_str(),
                self.context.open(row.statement.id.as_str(), row.statement.sealed.as_str())?,
            );
            let is_lost = mention.lost.iter().any(|number| stored.attributes.number.as_deref() == Some(number.trim()));
            // A number that is known to be someone else's did not link the record.
            let id = cleared_review_id(&self.context, record, &stored).filter(|_| is_lost && !row.remarks.contains(OTHER_NAME));
            let Some(id) = id else { continue };
            let attributes =
                without_number(&stored.attributes, &NormalisedQuery::of(&mention.query, &self.context.keys).attributes);
            let statement_id = attributes.id(&self.context.keys);
            let task = write::NewReviewTask {
                id: &id,
                reason: NUMBER_EMPTIED,
                persons: [person; 2],
                evidence: Evidence::Reference,
                scored: None,
                system: mention.query.system.as_str(),
                event: mention.query.event.as_str(),
                record,
                statement: &statement_id,
            };
            let task = task.row(&self.context);
            statements.insert(statement_id, self.context.seal(&attributes)?);
            tasks.entry(id).or_insert(task);
        }
        let statements: Vec<_> =
            statements.iter_mut().map(|(id, sealed)| repository::NewStatement { id, sealed: std::mem::take(sealed) }).collect();
        repository::insert_statements(&mut tx, &statements).await?;
        repository::insert_reviews(&mut tx, &Vec::from_iter(tasks.into_values()), clock::millis()).await?;
        tx.commit().await
    }
}

/// Returns a person's `stored` attributes without the resident ID number. Birth date and sex come from `current`, the record's
/// new version, because adapters derive them from the number.
fn without_number(stored: &RawAttributes, current: &RawAttributes) -> RawAttributes {
    RawAttributes { number: None, birth_date: current.birth_date.clone(), sex: current.sex.clone(), ..stored.clone() }
}
