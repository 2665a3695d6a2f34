//! Loads reviewers' earlier decisions about the persons of a batch. Only those persons are queried, because a province has
//! tens of thousands of decisions.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    index::{
        batch::Batch,
        match_context::{MatchContext, Statement},
        standard::NormalisedQuery,
    },
    linkage::{Engine, PersonNo},
};
use db::{Arg, Error, Tx};

/// Selects the pairs marked as different, under any key of the given persons, and returns their current keys. A pair is found
/// through its first key.
const SELECT_CANNOT_LINKS: &str = "SELECT n.p, COALESCE((SELECT d.new_key FROM person_redirect d WHERE d.old_key = l.other_key), l.other_key) \
     FROM (SELECT value ->> 0 AS p, value ->> 0 AS k FROM {rows} \
        UNION SELECT r.new_key, r.old_key FROM {rows} CROSS JOIN person_redirect r WHERE r.new_key = value ->> 0) n \
     CROSS JOIN cannot_link l WHERE l.one_key = n.k AND COALESCE(l.lifted_at = 0, FALSE)";
const REJECTED: &str = "SELECT r.id FROM {rows} CROSS JOIN review_item r WHERE r.id = value ->> 0 AND r.decision = 'rejected'";
/// Selects the statements of rejected review tasks about a record's new ID number. The released version gave those tasks
/// different IDs. Input rows: current task ID, number hash, person key and record ID.
const REJECTED_STATEMENTS: &str = "SELECT value ->> 0, value ->> 1, s.said_id, s.sealed FROM {rows} CROSS JOIN review_item r \
     CROSS JOIN statement s WHERE r.other_key = value ->> 2 AND s.said_id = r.said_id AND COALESCE(r.reference_id = value ->> 3 \
     AND r.reason = 'two-valid-numbers' AND r.fields = '[]' AND r.decision = 'rejected', FALSE)";
/// Selects a record's earlier statements if a reviewer corrected an ID number of its person. Takes the same input rows.
const CORRECTED_STATEMENTS: &str = "SELECT value ->> 0, value ->> 1, s.said_id, s.sealed FROM {rows} CROSS JOIN said h CROSS JOIN statement s \
     WHERE h.reference_id = value ->> 3 AND s.said_id = h.said_id AND (EXISTS (SELECT 1 FROM review_item r WHERE r.person_key = value ->> 2 \
        AND COALESCE(r.decision = 'corrected', FALSE)) OR EXISTS (SELECT 1 FROM review_item r WHERE r.other_key = value ->> 2 \
        AND COALESCE(r.decision = 'corrected', FALSE)))";

/// Loads the cannot-link constraints between the engine's persons. `numbers` maps person keys to engine numbers.
pub(in crate::index) async fn load_cannot_links(
    tx: &mut Tx,
    engine: &mut Engine,
    numbers: &BTreeMap<&str, PersonNo>,
) -> Result<(), Error> {
    if numbers.len() < 2 {
        return Ok(());
    }
    for row in tx.read(SELECT_CANNOT_LINKS, &[Arg::rows(numbers.keys())]).await? {
        if let (Some(one), Some(other)) = (numbers.get(row.str(0)), numbers.get(row.str(1))) {
            engine.mark_different(*one, *other);
        }
    }
    Ok(())
}

/// Fills `batch.rejected` with the new ID numbers of known records that a reviewer has rejected or previously corrected away.
pub(super) async fn load_rejected_numbers(
    tx: &mut Tx,
    context: &MatchContext,
    batch: &mut Batch<'_>,
    queries: &[(&NormalisedQuery, Arc<Statement>)],
) -> Result<(), Error> {
    let mut changes = BTreeMap::new();
    for (queries, _) in queries {
        let Some(number) = queries.evidence() else { continue };
        for record in queries.ids() {
            if let Some((id, linked)) = batch.renumbering_review_id(queries, record).zip(batch.by_reference.get(record)) {
                changes.insert(id, (number.hash.as_str(), batch.person(linked.person).key.clone(), record));
            }
        }
    }
    if changes.is_empty() {
        return Ok(());
    }
    let ids = Arg::rows(changes.keys());
    let task_rows =
        Arg::rows(changes.iter().map(|(id, (number, person, record))| (id.as_str(), *number, person.as_str(), *record)));
    batch.rejected = tx.read(REJECTED, &[ids]).await?.iter().map(|row| row.text(0)).collect();
    for row in tx.read(&format!("{REJECTED_STATEMENTS} UNION {CORRECTED_STATEMENTS}"), &[task_rows]).await? {
        if context.open(row.str(2), row.str(3))?.gives(row.str(1)) {
            batch.rejected.insert(row.text(0));
        }
    }
    Ok(())
}
