//! Loads reviewers' earlier decisions about the persons of a batch. Only those persons are queried, because a province has
//! tens of thousands of decisions.

use std::{collections::BTreeMap, sync::Arc};

use crate::repository::{self, Reader};
use crate::{
    index::{
        batch::Batch,
        match_context::{MatchContext, Statement},
        standard::NormalisedQuery,
    },
    linkage::{Engine, PersonNo},
};
use db::Error;

/// Tells the linking engine which pairs of its persons are marked as different, so that it never merges them. `numbers` maps
/// each person's public key (UUID) to that person's index in the engine.
pub(in crate::index) async fn load_cannot_links(
    db: Reader<'_>,
    engine: &mut Engine,
    numbers: &BTreeMap<&str, PersonNo>,
) -> Result<(), Error> {
    if numbers.len() < 2 {
        return Ok(());
    }
    for row in repository::cannot_links(db, numbers.keys().collect()).await? {
        if let (Some(one), Some(other)) = (numbers.get(row.one.as_str()), numbers.get(row.other.as_str())) {
            engine.mark_different(*one, *other);
        }
    }
    Ok(())
}

/// Loads the ID number changes that reviewers have already ruled out for the source records in `queries`, by rejecting the new
/// number or correcting it to another. Stores the IDs of the corresponding review tasks in `batch.rejected`.
pub(super) async fn load_rejected_numbers(
    mut db: Reader<'_>,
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
    let ids = changes.keys().collect();
    let changes: Vec<_> = changes
        .iter()
        .map(|(task_id, (number_hash, person, record_id))| repository::NumberChange {
            task_id,
            number_hash,
            person: person.as_str(),
            record_id,
        })
        .collect();
    batch.rejected = repository::rejected_task_ids(db.by_ref(), ids).await?.into_iter().collect();
    for row in repository::rejected_statements(db, &changes).await? {
        if context.open(&row.statement_id, &row.sealed)?.gives(&row.number_hash) {
            batch.rejected.insert(row.task_id);
        }
    }
    Ok(())
}
