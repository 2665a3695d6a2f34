//! Deliveries that no queue has: somebody purged it, the bus was lost, or came back from an older copy. Nobody would send them again, and
//! the books would call them in flight for ever. The store knows how many each receiver is still to get; what its queue lacks of them is
//! looked for in the ledger and sent again. The same looks show which records without a source were lost before the router.

mod missed;
mod noted;
pub mod on_request;
mod resend;
mod search;
mod uncounted;
mod unrouted;
mod way;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use tokio_util::sync::CancellationToken;

pub use resend::LOST;
pub use unrouted::has_unrouted;

use self::noted::Noted;
use bus::Queue;
use db::{Error, Row, Store};
use ledger::outstanding;
use model::clock;
use runtime::Hub;

const EVERY: Duration = Duration::from_secs(2);
/// What is missing in so many looks one after the other is on no way.
const LOOKS: u32 = 20;
/// A queue that was not looked at for so long says nothing.
const STALE_MS: i64 = 10_000;
/// So long no other process looks for the same.
const TURN_MS: i64 = 120_000;
/// Where only the books say that something is open, it is looked for so often.
const BY_BOOKS_MS: i64 = clock::DAY_MS;

/// Runs until cancelled. `failures` counts the searches that have failed, or could not even begin.
pub async fn run(hub: Arc<Hub>, failures: Arc<AtomicU32>, cancel: CancellationToken) {
    let (mut window, mut noted, mut steps) = (Window::default(), Noted::default(), Steps::default());
    while !cancel.is_cancelled() {
        clock::pause(EVERY, &cancel).await;
        let looks = window.looks;
        let done = step(&hub, &mut window, &mut noted, &cancel).await;
        // Only a window that has ended has fewer looks than before.
        let counts = steps.note(window.looks < looks, done.is_err());
        let Err(error) = done else { continue };
        if counts {
            tracing::warn!(%error, "the search for deliveries that no queue has failed, and is tried again");
            failures.fetch_add(1, Ordering::Relaxed);
        } else {
            tracing::debug!(%error, "what no queue has is looked for later");
        }
        window = Window::default();
    }
}

/// Steps since a window has ended, or a failure has counted.
#[derive(Default)]
struct Steps(u32);

impl Steps {
    /// Whether a step counts as a search that has failed. A look fails now and then, as at each start: that counts only when it has
    /// kept several windows from ending.
    fn note(&mut self, ends: bool, failed: bool) -> bool {
        self.0 += 1;
        let counts = failed && (ends || self.0 >= 3 * LOOKS);
        if ends || counts {
            self.0 = 0;
        }
        counts
    }
}

async fn step(hub: &Hub, window: &mut Window, noted: &mut Noted, cancel: &CancellationToken) -> Result<(), Error> {
    let receivers = hub.agreements.subscriptions();
    let partitions: Vec<String> = Queue::records(hub.config.bus.partitions).map(|queue| queue.name()).collect();
    window.look(&Look::take(&hub.store, noted, &partitions, receivers.iter().map(|receiver| receiver.as_str())).await?);
    if window.looks < LOOKS {
        return Ok(());
    }
    let front = window.front.unwrap_or_default();
    let (mut missing, quiet, open) = window.end();
    Box::pin(unrouted::sweep(&hub.store)).await?;
    Box::pin(unrouted::again(hub.bus.as_ref(), &hub.store, &hub.keys, front, cancel)).await?;
    outstanding::merge_rows(&hub.store, &quiet.iter().flatten().collect::<Vec<_>>()).await?;
    let (heads, now) = (window.before.as_ref().map(|look| look.heads.clone()).unwrap_or_default(), clock::millis());
    // Who is so far behind loses nothing by waiting, and each search would go through all that waits for it.
    missing.retain(|receiver, _| heads.get(receiver).is_none_or(|head| now - head < TURN_MS));
    if let Some(quiet) = &quiet {
        search::letters(&hub.store, quiet).await?;
    }
    if !missing.is_empty() {
        // Otherwise another router searches, and no search of any kind is made beside it.
        return if turn(&hub.store, "", TURN_MS).await? { search::search(hub, missing, &heads, cancel).await } else { Ok(()) };
    }
    if let Some(quiet) = &quiet
        && Box::pin(uncounted::look(hub, quiet, cancel)).await?
    {
        return Ok(());
    }
    // A process of an earlier version may have sent more since.
    if quiet.is_some_and(|quiet| quiet.len() == receivers.len()) && open > 0 && turn(&hub.store, "*", BY_BOOKS_MS).await? {
        let all = receivers.iter().map(|receiver| (receiver.as_str().to_owned(), i64::MAX)).collect();
        return search::search(hub, all, &heads, cancel).await;
    }
    Ok(())
}

/// Whether this process is the one that looks.
async fn turn(store: &Store, name: &str, pause: i64) -> Result<bool, Error> {
    let sql = "INSERT INTO astray (subscription, at, sent, past, lost) VALUES ($1, $2, 0, 0, 0) \
               ON CONFLICT (subscription) DO UPDATE SET at = excluded.at WHERE astray.at NOT BETWEEN $3 AND $4";
    let now = clock::millis();
    // A turn far ahead was taken by a clock that has been set back since.
    Ok(store.write(sql, &[name.into(), now.into(), (now - pause + 1).into(), (now + TURN_MS).into()]).await? > 0)
}

/// What one look has seen, by receiver.
#[derive(Debug, Clone, Default)]
struct Look {
    owed: BTreeMap<String, i64>,
    queued: BTreeMap<String, i64>,
    /// When the oldest message came by the clock of this process, of the queues that have any.
    heads: BTreeMap<String, i64>,
    /// Records on their way to the router.
    records: i64,
    /// No queue of the router has a record from before this moment, by the clock of this process; 0 if one was never looked at.
    front: i64,
    /// Records with a delivery under way, by the books.
    open: i64,
}

impl Look {
    async fn take(
        store: &Store,
        noted: &mut Noted,
        partitions: &[String],
        receivers: impl Iterator<Item = &str>,
    ) -> Result<Self, Error> {
        let sql = "SELECT 'owed', subscription, CAST(SUM(messages) AS BIGINT), CAST(0 AS BIGINT) FROM owed GROUP BY subscription \
                   UNION ALL SELECT 'queue', queue, messages, at FROM queue_depth \
                   UNION ALL SELECT 'head', queue, at - COALESCE(oldest_at, 0), at FROM queue_depth WHERE messages > 0 \
                   UNION ALL SELECT 'open', '', COALESCE(CAST(SUM(records) AS BIGINT), 0), CAST(0 AS BIGINT) FROM tally WHERE what = 'open'";
        let rows = store.read(sql, &[]).await?;
        let (mut look, mut all, now) = (Self::default(), BTreeMap::new(), clock::millis());
        let mut age = |row: &Row| noted.age(row.str(1), row.int(3), Instant::now());
        let mut fronts: BTreeMap<String, i64> = BTreeMap::new();
        for row in rows {
            let (name, number) = (row.text(1), row.int(2));
            if partitions.contains(&name) {
                // The age of a head is derived, and too young by some seconds and a small part of itself.
                let waited = if row.str(0) == "head" { number + number / 100 + STALE_MS } else { 0 };
                let front = fronts.entry(name.clone()).or_insert(now);
                *front = (*front).min(now - age(&row) - waited);
            }
            match (row.text(0).as_str(), name.strip_prefix("deliver.")) {
                ("owed", _) => drop(all.insert(name, number)),
                ("head", receiver) => look.heads.extend(receiver.map(|receiver| (receiver.to_owned(), now - age(&row) - number))),
                ("open", _) => look.open = number,
                (_, Some(receiver)) if age(&row) <= STALE_MS => drop(look.queued.insert(receiver.to_owned(), number)),
                (_, Some(_)) => {}
                _ => look.records += number,
            }
        }
        look.front = partitions.iter().map(|name| fronts.get(name).copied().unwrap_or_default()).min().unwrap_or_default();
        look.owed = receivers.map(|receiver| (receiver.to_owned(), all.get(receiver).copied().unwrap_or_default())).collect();
        if look.owed.keys().any(|receiver| !look.queued.contains_key(receiver)) {
            return Err(Error::Unreachable("not every queue has been looked at".to_owned()));
        }
        Ok(look)
    }
}

/// Some looks one after the other. Messages come and go between them: only what is missing in every one is missing.
#[derive(Debug, Default)]
struct Window {
    looks: u32,
    before: Option<Look>,
    /// Fewest messages that the queue of each receiver lacked.
    missing: Option<BTreeMap<String, i64>>,
    /// Records were on their way to the router, in some look.
    routing: bool,
    /// Receivers for whom something waited, in some look.
    busy: BTreeSet<String>,
    /// Fewest records that were open.
    open: Option<i64>,
    /// The earliest front of the router's queues.
    front: Option<i64>,
}

impl Window {
    fn look(&mut self, look: &Look) {
        // The queues were looked at between the question before and this one: what was owed at both times was then on a queue.
        if let Some(before) = &self.before {
            let lacks = |(receiver, owed): (&String, &i64)| {
                let owed = before.owed.get(receiver).copied().unwrap_or_default().min(*owed);
                let lack = owed - look.queued.get(receiver).copied().unwrap_or_default();
                (lack > 0).then(|| (receiver.clone(), lack))
            };
            let now: BTreeMap<String, i64> = look.owed.iter().filter_map(lacks).collect();
            self.missing = Some(match self.missing.take() {
                None => now,
                Some(least) => {
                    let still =
                        |(receiver, lack): (String, i64)| now.get(&receiver).map(|now| (receiver.clone(), lack.min(*now)));
                    least.into_iter().filter_map(still).collect()
                }
            });
            self.routing |= look.records > 0;
            self.busy.extend(look.queued.iter().filter(|(_, messages)| **messages > 0).map(|(receiver, _)| receiver.clone()));
            self.open = Some(self.open.map_or(look.open, |open| open.min(look.open)));
            self.front = Some(self.front.map_or(look.front, |front| front.min(look.front)));
            self.looks += 1;
        }
        self.before = Some(look.clone());
    }

    /// What was missing all the time, whose queues were empty all the time if those of the router were, and how many records were open;
    /// a new one begins.
    fn end(&mut self) -> (BTreeMap<String, i64>, Option<BTreeSet<String>>, i64) {
        let ended = std::mem::take(self);
        let receivers = ended.before.iter().flat_map(|look| look.owed.keys());
        let quiet = (!ended.routing).then(|| receivers.filter(|receiver| !ended.busy.contains(*receiver)).cloned().collect());
        self.before = ended.before;
        (ended.missing.unwrap_or_default(), quiet, ended.open.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(owed: i64, queued: i64) -> Look {
        let of = |number| BTreeMap::from([("bank".to_owned(), number)]);
        Look { owed: of(owed), queued: of(queued), open: owed, ..Look::default() }
    }

    fn missing(looks: &[(i64, i64)]) -> i64 {
        let mut window = Window::default();
        looks.iter().for_each(|(owed, queued)| window.look(&look(*owed, *queued)));
        window.end().0.get("bank").copied().unwrap_or_default()
    }

    #[test]
    fn only_what_is_missing_all_the_time_is_missing() {
        for (looks, expected) in [
            (&[(9, 9), (9, 9), (9, 9)][..], 0),
            // A queue that grows, and one that runs dry: each number is from another moment.
            (&[(0, 0), (50, 10), (100, 60), (150, 110)], 0),
            (&[(150, 150), (100, 110), (50, 60), (0, 10)], 0),
            // Purged, while others come and go.
            (&[(9, 9), (9, 0), (12, 1), (10, 1)], 8),
            // A moment in which nobody saw what a process had in hand.
            (&[(9, 9), (9, 0), (9, 9)], 0),
            // One look is none.
            (&[(9, 0)], 0),
            // From before they were counted.
            (&[(0, 9), (-5, 4), (-9, 0)], 0),
        ] {
            assert_eq!(missing(looks), expected, "{looks:?}");
        }
    }

    #[test]
    fn a_search_that_fails_counts_at_once_and_a_look_when_no_window_ends() {
        let mut steps = Steps::default();
        assert_eq!([steps.note(false, true), steps.note(true, true), steps.note(true, false)], [false, true, false]);
        assert_eq!((0..6 * LOOKS).filter(|_| steps.note(false, true)).count(), 2);
    }

    #[test]
    fn a_window_that_ends_hands_on_its_last_look() {
        let mut window = Window::default();
        [(3, 0), (3, 0)].iter().for_each(|(owed, queued)| window.look(&look(*owed, *queued)));
        assert_eq!(window.end(), (BTreeMap::from([("bank".to_owned(), 3)]), Some(["bank".to_owned()].into()), 3));
        assert_eq!((window.looks, window.before.is_some()), (0, true));
        window.look(&look(3, 1));
        assert_eq!(window.end(), (BTreeMap::from([("bank".to_owned(), 2)]), Some(BTreeSet::new()), 3));
    }

    /// Behind a backlog nothing is taken for lost. A partition that the hub no longer has holds nothing back.
    #[tokio::test]
    async fn the_front_is_the_oldest_record_that_waited_in_any_look() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO queue_depth (queue, messages, at, settled, oldest_at) \
                   VALUES ('records.0', 0, 900000, 0, 900000), ('records.1', 5, 900000, 0, 600000), ('records.9', 5, 900000, 0, 1)";
        store.write(sql, &[]).await.unwrap();
        let mut window = Window::default();
        for (names, minutes) in [(["records.0"; 2], 0), (["records.0", "records.1"], 5), (["records.0"; 2], 0)] {
            let (partitions, mut noted) = (names.map(str::to_owned), Noted::default());
            let look = Look::take(&store, &mut noted, &partitions, std::iter::empty()).await.unwrap();
            assert_eq!((clock::millis() - look.front) / 60_000, minutes);
            window.look(&look);
        }
        let behind = clock::millis() - window.front.unwrap();
        assert!(behind >= 310_000, "a head is noted after it came, and would itself be taken for lost");
        let (unseen, mut noted) = (["records.2".to_owned()], Noted::default());
        assert_eq!(Look::take(&store, &mut noted, &unseen, std::iter::empty()).await.unwrap().front, 0);
    }

    /// One partner that was away kept the letters of all others from going again.
    #[test]
    fn a_receiver_is_quiet_whatever_waits_for_another() {
        let of = |bank, lake| BTreeMap::from([("bank".to_owned(), bank), ("lake".to_owned(), lake)]);
        for (records, quiet) in [(0, Some(["lake".to_owned()].into())), (1, None)] {
            let (mut window, look) = (Window::default(), Look { owed: of(9, 0), queued: of(9, 0), records, ..Look::default() });
            (0..2).for_each(|_| window.look(&look));
            assert_eq!(window.end().1, quiet);
        }
    }
}
