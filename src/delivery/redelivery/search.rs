//! Searches the ledger for deliveries without a receipt or dead letter, and resends the latest version of their records.

use std::collections::{BTreeMap, BTreeSet};

use tokio_util::sync::CancellationToken;

use super::{missed::missed, resend::resend_missed};
use db::{Error, Store};
use ledger::{
    outstanding, page,
    repository::{books, chains},
};
use model::clock;
use runtime::Hub;

/// The number of ledger rows read at a time.
const PAGE: i64 = 1_000;

/// A delivery younger than this may still be in flight.
const SETTLED_MS: i64 = 30_000;

/// The margin of error of the arrival time of a queue's oldest message.
const HEAD_MARGIN_MS: i64 = 5_000;

/// Returns a cutoff time: a delivery routed before it can no longer be in its receiver's queue. It lies at least `SETTLED_MS`
/// before `now`, and `HEAD_MARGIN_MS` before `head`, when the queue's oldest message arrived (`None` if it is empty). Times are
/// Unix milliseconds. Treating a younger delivery as lost would hide a real loss, and would write off a delivery that still
/// arrives.
fn settled(head: Option<i64>, now: i64) -> i64 {
    (now - SETTLED_MS).min(head.map_or(i64::MAX, |head| head - HEAD_MARGIN_MS))
}

/// Returns whether a delivery routed at time `at` can no longer be in its queue. `head` is when the queue's oldest message
/// arrived, or `None` if it is empty. If `at` is far in the future, only an empty queue proves that the delivery is gone.
fn is_in_no_queue(at: i64, head: Option<i64>, now: i64) -> bool {
    at < settled(head, now) || (head.is_none() && at > now + SETTLED_MS)
}

/// Returns whether the routing time `at` (Unix milliseconds) is more than one calendar day before `day` (`yyyy-mm-dd`). Such a
/// record cannot be counted under `day` in reconciliation. One day of slack is needed because `day` comes from the adapter's
/// clock, which may be ahead.
fn is_before(at: i64, day: &str) -> bool {
    clock::day_of(at + clock::DAY_MS).as_str() < day
}

/// Schedules another replay for dead letters whose replay message was lost from the bus: those replayed to the router, and
/// those replayed to the `idle` receivers, whose queues are empty. Call it only while the router's queues are empty.
pub(super) async fn replay_lost_dead_letters(store: &Store, idle: &BTreeSet<String>) -> Result<(), Error> {
    let underway = dead_letters::repository::underway_targets(store).await?;
    for row in underway.iter().filter(|row| row.stage != "deliver" || idle.contains(&row.subscription)) {
        let mut tx = store.begin().await?;
        let count = dead_letters::repository::replay_underway_again(&mut tx, row).await?;
        if row.stage == "deliver" {
            outstanding::add(&mut tx, &[(row.subscription.as_str(), -i64::try_from(count).unwrap_or_default())]).await?;
        }
        tx.commit().await?;
    }
    Ok(())
}

/// Searches the audit log, newest first, for deliveries that were lost from the bus, and resends them in their original order.
/// `missing` says how many to find per receiver, and `heads` when the oldest message in each receiver's queue arrived.
pub(super) async fn search(
    hub: &Hub,
    mut missing: BTreeMap<String, i64>,
    heads: &BTreeMap<String, i64>,
    cancel: &CancellationToken,
) -> Result<(), Error> {
    let now = clock::millis();
    let is_settled = |receiver: &str, at| is_in_no_queue(at, heads.get(receiver).copied(), now);
    for (receiver, messages) in missing.iter().filter(|(_, messages)| **messages < i64::MAX) {
        tracing::warn!(
            subscription = receiver,
            records = messages,
            "deliveries are missing from their queue, searching the ledger to resend them"
        );
    }
    if let Some(since) = books::oldest_unsettled_day(&hub.store).await? {
        // Entries for a future day are among today's ledger entries.
        let since = since.min(clock::day_of(now));
        for (chain, last_seq) in chains::routing_chain_heads(&hub.store).await? {
            let (mut below, mut pages) = (last_seq + 1, Vec::new());
            while missing.values().any(|messages| *messages > 0) && !cancel.is_cancelled() {
                let page = page::before(&hub.store, &chain, below, PAGE).await?;
                let Some(last) = page.last() else { break };
                let missed = missed(hub, &page, &missing, is_settled).await?;
                pages.extend((!missed.is_empty()).then(|| (below, missing.clone())));
                missed.iter().filter_map(|one| missing.get_mut(&one.to).map(|left| *left -= 1)).for_each(drop);
                below = last.seq;
                if is_before(last.at, &since) {
                    break;
                }
            }
            // Resend in the original order.
            for (below, wanted) in pages.into_iter().rev().take_while(|_| !cancel.is_cancelled()) {
                let mut page = page::before(&hub.store, &chain, below, PAGE).await?;
                page.reverse();
                resend_missed(hub, missed(hub, &page, &wanted, is_settled).await?, cancel).await?;
            }
        }
    }
    if cancel.is_cancelled() {
        return Ok(());
    }
    // Deliveries that were not found were counted too often.
    missing.retain(|receiver, _| settled(heads.get(receiver).copied(), now) == settled(None, now));
    let mut tx = hub.store.begin().await?;
    let miscounted = missing.iter().filter(|(_, messages)| **messages > 0 && **messages < i64::MAX / 2);
    outstanding::add(&mut tx, &miscounted.map(|(receiver, messages)| (receiver.as_str(), -messages)).collect::<Vec<_>>()).await?;
    tx.commit().await
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise they would stay in flight until their date arrives.
    #[test]
    fn future_dated_deliveries_are_lost_if_the_queue_is_empty() {
        let missed = [(60_000, None), (110_000, None), (900_000, None), (900_000, Some(99_000))];
        assert_eq!(missed.map(|(at, head)| is_in_no_queue(at, head, 100_000)), [true, false, true, false]);
    }

    #[test]
    fn deliveries_younger_than_the_queue_head_are_not_lost() {
        assert_eq!([None, Some(99_000), Some(20_000)].map(|head| settled(head, 100_000)), [70_000, 70_000, 15_000]);
    }

    /// If the search stopped at these entries, the deliveries would be written off as miscounted.
    #[test]
    fn records_routed_before_midnight_may_belong_to_the_next_day() {
        let before = clock::beginning_of("2017-07-03").unwrap() - 60_000;
        assert_eq!([before, before - clock::DAY_MS].map(|at| is_before(at, "2017-07-03")), [false, true]);
    }
}
