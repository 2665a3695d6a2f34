//! Writes the decisions of one batch to the database. Each SQL statement is one round trip, and rows are sorted so that locks
//! are always taken in the same order.

mod rows;

use std::collections::{BTreeMap, BTreeSet};

use super::{
    batch::Batch, batch_types::Move, decision_lock::next_timestamp, match_context::MatchContext, reassign, remark::OTHER_NAME,
    review_dedup::deduplicate,
};
use crate::repository;
use db::{Error, Rows, Tx};

pub(super) use rows::{NewReviewTask, golden_rows, review_id};

/// Writes the persons, record links, merges and review tasks decided in a batch. The transaction must hold the decision
/// lock and have incremented the revision. Does not commit.
pub(super) async fn write(tx: &mut Tx, batch: &mut Batch<'_>, context: &MatchContext) -> Result<(), Error> {
    assign_sequence_numbers(batch);
    let (batch, now) = (&*batch, batch.now);
    repository::insert_persons(tx, &rows::persons(batch, context, true)?, now).await?;
    repository::update_profiles(tx, &rows::persons(batch, context, false)?).await?;
    repository::upsert_zero_number_claims(tx, &rows::claims(batch, context)).await?;
    repository::insert_statements(tx, &rows::statements(batch, context)?).await?;
    repository::insert_records(tx, &rows::links(batch, false), now).await?;
    repository::insert_history(tx, &rows::history_rows(batch)).await?;
    repository::add_name_counts(tx, &rows::names(batch)).await?;
    repository::insert_surnames(tx, &rows::surnames(batch)).await?;
    // Write merges first, because a person who lost a record may have been merged before or after that.
    if !batch.merges.is_empty() {
        let at = next_timestamp(tx).await?;
        retire(tx, rows::retired(batch, at)).await?;
    }
    // Receivers of the old key are notified as for a manual split.
    repository::move_statements(tx, &rows::moved(batch)).await?;
    repository::update_records(tx, &rows::links(batch, true), now).await?;
    repository::pin_statements(tx, &rows::pins(batch)).await?;
    repository::set_number_remarks(tx, &rows::number_remark_rows(batch), OTHER_NAME).await?;
    repository::insert_numbers(tx, &rows::numbers(batch, context)?, now).await?;
    repository::transfer_numbers(tx, &rows::transfers(batch)).await?;
    let (pending, parted) = deduplicate(tx, batch).await?;
    reassign_moved_records(tx, batch, context, &parted).await?;
    let reviews = pending.into_iter().map(|review| rows::review_row(batch, review, context));
    let mut ids = BTreeSet::new();
    let reviews: Vec<_> = reviews.filter(|review| ids.insert(review.id.clone())).collect();
    repository::insert_reviews(tx, &reviews, now).await
}

/// Moves the events and supervision data of source records that the batch relinked to another person. Also marks `parted`, the
/// keys of persons who turned out to be different, for re-evaluation by the supervision rules.
async fn reassign_moved_records(tx: &mut Tx, batch: &Batch<'_>, context: &MatchContext, parted: &[String]) -> Result<(), Error> {
    let direction = |moved: &Move<'_>| [moved.from, moved.to].map(|person| batch.person(person).key.as_str());
    let directions: BTreeMap<_, _> =
        batch.moves_of_stored_persons().map(|moved| (direction(moved), moved.assertion.event.as_str())).collect();
    if !directions.is_empty() {
        let persons: Rows = directions.keys().flatten().copied().chain(parted.iter().map(String::as_str)).collect();
        versions::facts::lock_for_persons(tx, persons).await?;
    }
    for ([old, new], event_id) in directions {
        reassign::reassign_and_announce(tx, &context.keys, old, new, event_id).await?;
    }
    versions::facts::mark_due(tx, parted.iter().collect()).await
}

/// Stores person merges: moves the source records and ID numbers to the surviving persons, redirects the retired keys, and
/// closes the review tasks that the merges answer.
pub(super) async fn retire(tx: &mut Tx, mut merges: Vec<repository::Retirement<'_>>) -> Result<(), Error> {
    repository::log_merges(tx, &merges).await?;
    repository::merge_numbers(tx, &merges).await?;
    repository::merge_records(tx, &merges).await?;
    repository::retire_keys(tx, &merges).await?;
    repository::merge_review_sides(tx, &merges).await?;
    repository::insert_merges(tx, &merges).await?;
    let mut survivors = BTreeSet::new();
    merges.retain(|merge| survivors.insert((merge.new, merge.reason)));
    repository::close_joined_reviews(tx, &merges).await
}

/// Gives each new person who was not merged within the batch the next sequence number, which is also their position in the
/// in-memory person index.
fn assign_sequence_numbers(batch: &mut Batch<'_>) {
    for person in 0..batch.states.len() {
        let is_root = u32::try_from(person).is_ok_and(|person| batch.root(person) == person);
        if is_root && batch.states[person].is_new {
            batch.last += 1;
            batch.states[person].seq = batch.last;
        }
    }
}
