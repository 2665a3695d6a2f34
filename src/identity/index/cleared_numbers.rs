//! Raises a review task when a source clears the ID number that linked a record to its person.
//!
//! The index does not treat this as an update, because many records give fewer attributes than are stored. But the number may
//! have belonged to a namesake, who would wrongly remain dead or entitled to benefits.

use std::collections::BTreeMap;

use super::{
    Evidence, PersonQuery, StoreIndex, decision_lock,
    match_context::{MatchContext, Statement},
    number,
    reassign::RecordMark,
    remark::{NUMBER_EMPTIED, OTHER_NAME},
    standard::{NormalisedQuery, RawAttributes},
    write,
};
use db::{Arg, Error};
use model::{clock, event::PersonKey};

/// Selects the source records of the mentions. Input rows: person key, record mark and batch index. Follows redirects,
/// because the person may have been merged since the lookup.
const SELECT_RECORDS: &str = "SELECT CAST(value ->> 2 AS BIGINT), s.reference_id, s.person_key, s.remarks, w.said_id, w.sealed \
     FROM {rows} CROSS JOIN source_record s CROSS JOIN statement w \
     WHERE s.person_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = value ->> 0), value ->> 0) \
     AND substr(s.reference_id, 1, length(value ->> 1)) = value ->> 1 AND w.said_id = s.said_id";

/// A mention of a person without an ID number, in a record version that dropped one or more numbers.
pub struct ClearedNumber {
    pub query: PersonQuery,
    /// The person that the index resolved the query to.
    pub person: PersonKey,
    pub record: RecordMark,
    /// The ID numbers, of any person, that the previous version had and this version lacks.
    pub lost: Vec<String>,
}

/// Returns the ID of the "number emptied" review task for a stored record, or `None` if its number could not identify anyone.
/// The birth date is ignored, because it may have been corrected along with the number.
pub(super) fn cleared_review_id(context: &MatchContext, record: &str, stored: &Statement) -> Option<String> {
    let hash = stored.number.as_ref().map(|number| number.hash.clone()).or_else(|| {
        let (text, class) = number::classify(stored.attributes.number.as_deref()?, None, stored.attributes.name.as_deref());
        class.is_evidence().then(|| context.keys.number_hash(&text))
    })?;
    Some(write::review_id(context, &[NUMBER_EMPTIED, record, &hash]))
}

impl StoreIndex {
    /// Raises one review task for each mention whose stored record has one of the dropped ID numbers. Idempotent.
    pub(super) async fn review_cleared_numbers(&self, mentions: &[ClearedNumber]) -> Result<(), Error> {
        let mut tx = self.store.begin().await?;
        decision_lock::lock(&mut tx).await?;
        let wanted = Arg::rows(mentions.iter().zip(0_i64..).map(|(one, at)| (&one.person, one.record.as_str(), at)));
        let (mut statements, mut tasks) = (BTreeMap::new(), BTreeMap::new());
        for row in tx.read(SELECT_RECORDS, &[wanted]).await? {
            let Some(mention) = usize::try_from(row.int(0)).ok().and_then(|at| mentions.get(at)) else { continue };
            let (record, person, stored) = (row.str(1), row.str(2), self.context.open(row.str(4), row.str(5))?);
            let is_lost = mention.lost.iter().any(|number| stored.attributes.number.as_deref() == Some(number.trim()));
            // A number that is known to be someone else's did not link the record.
            let id = cleared_review_id(&self.context, record, &stored).filter(|_| is_lost && !row.str(3).contains(OTHER_NAME));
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
        write::execute_rows(&mut tx, write::ADD_STATEMENTS, statements.into_iter().collect(), &[]).await?;
        write::execute_json_rows(&mut tx, write::ADD_REVIEWS, tasks.into_values().collect(), "id", &[clock::millis().into()])
            .await?;
        tx.commit().await
    }
}

/// Returns the stored attributes without the ID number. Birth date and sex come from the new version, because adapters derive
/// them from the number.
fn without_number(stored: &RawAttributes, current: &RawAttributes) -> RawAttributes {
    RawAttributes { number: None, birth_date: current.birth_date.clone(), sex: current.sex.clone(), ..stored.clone() }
}
