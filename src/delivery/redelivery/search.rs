//! Finds in the ledger which deliveries nobody answered for, and sends the latest version of their records.

use std::collections::{BTreeMap, BTreeSet};

use tokio_util::sync::CancellationToken;

use super::{missed::missed, resend::take_care};
use db::{Error, Store};
use ledger::{outstanding, page};
use model::clock;
use runtime::Hub;

/// Rows of the ledger that are looked at in one go.
const PAGE: i64 = 1_000;

/// A delivery that is younger may be on its way.
const SETTLED_MS: i64 = 30_000;

/// By so much the time at which the oldest message of a queue came may be wrong.
const UNSURE_MS: i64 = 5_000;

/// Before when a delivery without a receipt is in no queue, whose oldest message came at `head`. A younger one that was taken for lost
/// would hide one that is, and be written off although it arrives.
fn settled(head: Option<i64>, now: i64) -> i64 {
    (now - SETTLED_MS).min(head.map_or(i64::MAX, |head| head - UNSURE_MS))
}

/// Whether a delivery that was routed `at` some time is in no queue. Of one that a clock has dated far ahead only an empty queue tells.
fn is_in_no_queue(at: i64, head: Option<i64>, now: i64) -> bool {
    at < settled(head, now) || (head.is_none() && at > now + SETTLED_MS)
}

/// Whether no record that was routed `at` some time is of a `day` of the books. That day is by the adapter's clock, which may be ahead.
fn is_before(at: i64, day: &str) -> bool {
    clock::day_of(at + clock::DAY_MS).as_str() < day
}

/// Dead letters on their way again that no queue has go once more: those for the router, whose queues are empty, and for `quiet` receivers.
pub(super) async fn letters(store: &Store, quiet: &BTreeSet<String>) -> Result<(), Error> {
    let underway = store.read("SELECT DISTINCT stage, subscription FROM dead WHERE state = 'underway'", &[]).await?;
    for row in underway.iter().filter(|row| row.str(0) != "deliver" || quiet.contains(row.str(1))) {
        let mut tx = store.begin().await?;
        let sql = "UPDATE dead SET state = 'replaying' WHERE state = 'underway' AND stage = $1 AND subscription = $2";
        let again = tx.execute(sql, &[row.str(0).into(), row.str(1).into()]).await?;
        if row.str(0) == "deliver" {
            outstanding::add(&mut tx, &[(row.str(1), -i64::try_from(again).unwrap_or_default())]).await?;
        }
        tx.commit().await?;
    }
    Ok(())
}

/// Looks for so many deliveries of each receiver, the newest first, and takes care of them. `heads` says when the oldest message of
/// each queue came.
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
            "deliveries are in no queue: they are looked for and sent again"
        );
    }
    if let Some(since) = oldest(&hub.store).await? {
        // A day that has not come yet lies behind lines of today.
        let since = since.min(clock::day_of(now));
        // Lanes and sources write of what they did themselves.
        let sql =
            "SELECT chain, seq FROM ledger_head WHERE chain NOT LIKE 'deliver.%' AND chain NOT LIKE 'adapter.%' ORDER BY chain";
        for chain in hub.store.read(sql, &[]).await? {
            let (chain, mut below, mut pages) = (chain.text(0), chain.int(1) + 1, Vec::new());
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
            // They go in the order in which they came.
            for (below, wanted) in pages.into_iter().rev().take_while(|_| !cancel.is_cancelled()) {
                let mut page = page::before(&hub.store, &chain, below, PAGE).await?;
                page.reverse();
                take_care(hub, missed(hub, &page, &wanted, is_settled).await?, cancel).await?;
            }
        }
    }
    if cancel.is_cancelled() {
        return Ok(());
    }
    // What is nowhere was counted wrongly: by a process of an earlier version, or twice.
    missing.retain(|receiver, _| settled(heads.get(receiver).copied(), now) == settled(None, now));
    let mut tx = hub.store.begin().await?;
    let wrong = missing.iter().filter(|(_, messages)| **messages > 0 && **messages < i64::MAX / 2);
    outstanding::add(&mut tx, &wrong.map(|(receiver, messages)| (receiver.as_str(), -messages)).collect::<Vec<_>>()).await?;
    tx.commit().await
}

/// The first day of the books with a record that is open; none if there is none.
async fn oldest(store: &Store) -> Result<Option<String>, Error> {
    let sql = "SELECT MIN(bookdate) FROM (SELECT bookdate FROM tally WHERE what IN ('open', 'parked') GROUP BY bookdate HAVING SUM(records) > 0) AS days";
    Ok(store.read(sql, &[]).await?.first().and_then(|row| row.optional_text(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// They stayed in flight until their day came.
    #[test]
    fn what_a_clock_has_dated_ahead_is_missed_in_an_empty_queue() {
        let missed = [(60_000, None), (110_000, None), (900_000, None), (900_000, Some(99_000))];
        assert_eq!(missed.map(|(at, head)| is_in_no_queue(at, head, 100_000)), [true, false, true, false]);
    }

    #[test]
    fn what_is_younger_than_the_head_of_its_queue_is_not_missed() {
        assert_eq!([None, Some(99_000), Some(20_000)].map(|head| settled(head, 100_000)), [70_000, 70_000, 15_000]);
    }

    /// The search ended at them, and they were written off as counted wrongly.
    #[test]
    fn what_was_routed_before_midnight_may_be_of_the_next_day() {
        let before = clock::beginning_of("2017-07-03").unwrap() - 60_000;
        assert_eq!([before, before - clock::DAY_MS].map(|at| is_before(at, "2017-07-03")), [false, true]);
    }
}
