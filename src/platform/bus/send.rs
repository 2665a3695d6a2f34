//! At-least-once publishing: retries until the bus has stored every message, and preserves the order within each key.
//!
//! A broker may reject one message and store the next. Resending both does not fix the order, because a consumer takes the
//! first copy of each and would end up with the older version. So a version of an object is sent only after the previous one
//! is confirmed.

mod rounds;

use std::time::Duration;

use rustc_hash::FxHashSet;
use tokio_util::sync::CancellationToken;

use super::{Bus, Confirm, Message};
pub use rounds::Rounds;
use rounds::split_into_rounds;
use telemetry::stage::{Stage, StageSpan};

/// Initial and maximum delay between retries.
const PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

/// A message with its ordering key and publishing round.
#[derive(Debug, Clone)]
pub struct Ordered {
    pub message: Message,
    pub order: u64,
    /// The message is sent once all lower [`Rounds`] are stored.
    pub round: usize,
}

impl Ordered {
    /// Returns whether the body is within a broker's size limit in bytes.
    pub fn fits(&self, limit: usize) -> bool {
        self.message.body.len() <= limit
    }
}

/// The outcome of publishing a batch.
#[derive(Debug)]
pub enum PublishOutcome {
    /// All messages are stored.
    All,
    /// Publishing was cancelled. The caller must treat the whole batch as unpublished.
    Stopped,
    /// Some messages in `remaining` exceed `limit` bytes. The caller dead-letters those and publishes the rest.
    TooLarge { limit: usize, remaining: Vec<Ordered> },
}

/// Publishes a batch, retrying each unconfirmed message and the later messages with the same ordering key, with exponential
/// backoff. Ends when all are stored, a message is too large, or `cancel` fires.
pub async fn publish(bus: &dyn Bus, batch: Vec<Ordered>, cancel: &CancellationToken) -> PublishOutcome {
    StageSpan::new(Stage::Publish).records(batch.len()).run(in_rounds(bus, batch, cancel)).await
}

/// Publishes a batch with retries like [`publish`], for callers that cannot dead-letter a message. Returns true if all messages
/// were stored, and false if one is too large or `cancel` fired.
pub async fn publish_all(bus: &dyn Bus, batch: Vec<Ordered>, cancel: &CancellationToken) -> bool {
    matches!(publish(bus, batch, cancel).await, PublishOutcome::All)
}

/// Publishes a batch without retries, for callers that retry from an outbox. Returns the messages to retry: each one whose
/// confirmation is not in `accepted`, and the later messages with the same ordering key.
///
/// The batch is sent in rounds, one after another. Once a key has failed, its messages in later rounds are not sent.
pub async fn try_once(bus: &dyn Bus, batch: Vec<Ordered>, accepted: &[Confirm]) -> Vec<Ordered> {
    let mut remaining: Vec<Ordered> = Vec::new();
    for mut round in split_into_rounds(batch) {
        let failed_keys: FxHashSet<u64> = remaining.iter().map(|one| one.order).collect();
        remaining.extend(round.extract_if(.., |one| failed_keys.contains(&one.order)));
        if !round.is_empty() {
            let confirms = bus.publish(messages(&round)).await;
            remaining.extend(unconfirmed(round, &confirms, accepted));
        }
    }
    remaining
}

async fn in_rounds(bus: &dyn Bus, batch: Vec<Ordered>, cancel: &CancellationToken) -> PublishOutcome {
    let mut rest = split_into_rounds(batch).into_iter();
    while let Some(round) = rest.next() {
        match until_stored(bus, round, cancel).await {
            PublishOutcome::All => {}
            PublishOutcome::Stopped => return PublishOutcome::Stopped,
            PublishOutcome::TooLarge { limit, mut remaining } => {
                remaining.extend(rest.flatten());
                return PublishOutcome::TooLarge { limit, remaining };
            }
        }
    }
    PublishOutcome::All
}

async fn until_stored(bus: &dyn Bus, batch: Vec<Ordered>, cancel: &CancellationToken) -> PublishOutcome {
    let mut pause = PAUSE.0;
    let mut remaining = batch;
    loop {
        let confirms = bus.publish(messages(&remaining)).await;
        remaining = unconfirmed(remaining, &confirms, &[Confirm::Stored]);
        if remaining.is_empty() {
            return PublishOutcome::All;
        }
        if let Some(limit) = confirms.iter().find_map(Confirm::limit) {
            return PublishOutcome::TooLarge { limit, remaining };
        }
        tracing::warn!(
            records = remaining.len(),
            pause_ms = pause.as_millis() as u64,
            "the bus has not confirmed part of a batch, publishing it again"
        );
        tokio::select! {
            () = cancel.cancelled() => return PublishOutcome::Stopped,
            () = tokio::time::sleep(pause) => pause = (pause * 2).min(PAUSE.1),
        }
    }
}

fn messages(batch: &[Ordered]) -> Vec<Message> {
    batch.iter().map(|ordered| ordered.message.clone()).collect()
}

/// Returns the messages of `batch` to resend: each one whose entry in `confirms` is not in `accepted`, and all later messages
/// with the same ordering key.
fn unconfirmed(batch: Vec<Ordered>, confirms: &[Confirm], accepted: &[Confirm]) -> Vec<Ordered> {
    let mut failed_keys = FxHashSet::default();
    let mut remaining = Vec::new();
    for (index, ordered) in batch.into_iter().enumerate() {
        let is_confirmed = confirms.get(index).is_some_and(|confirm| accepted.contains(confirm));
        if !is_confirmed || failed_keys.contains(&ordered.order) {
            failed_keys.insert(ordered.order);
            remaining.push(ordered);
        }
    }
    remaining
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use async_trait::async_trait;
    use bytes::Bytes;
    use model::event::{Event, cloud_event::placeholder_event};
    use proptest::prelude::*;

    use super::{
        super::{Consumer, Depth, Error, Queue, Route, Topology},
        *,
    };

    /// A bus that returns the scripted confirms, then `Stored`. It logs the messages that a consumer would see.
    #[derive(Default)]
    struct Scripted {
        answers: Mutex<Vec<Vec<Confirm>>>,
        log: Mutex<Vec<String>>,
        is_atomic: bool,
    }

    #[async_trait]
    impl Bus for Scripted {
        async fn declare(&self, _: &Topology) -> Result<(), Error> {
            Ok(())
        }

        async fn publish(&self, batch: Vec<Message>) -> Vec<Confirm> {
            let mut answers = self.answers.lock().unwrap();
            let answer = if answers.is_empty() { vec![Confirm::Stored; batch.len()] } else { answers.remove(0) };
            // A timeout is the worst case: the message is stored but not confirmed.
            let stored = batch.iter().zip(&answer).filter(|(_, confirm)| matches!(confirm, Confirm::Stored | Confirm::TimedOut));
            self.log.lock().unwrap().extend(stored.map(|(message, _)| message.id.clone()));
            answer
        }

        fn is_atomic(&self) -> bool {
            self.is_atomic
        }

        async fn consume(&self, _: &Queue, _: u16) -> Result<Box<dyn Consumer>, Error> {
            Err(Error::Refused("not here".to_owned()))
        }

        async fn depth(&self, _: &Queue) -> Result<Depth, Error> {
            Ok(Depth::default())
        }

        async fn close(&self) {}
    }

    /// `a1` is the first message of key `a`.
    fn message(id: &str) -> Ordered {
        let route = Route::Deliver("bank".into());
        let message = Message { route, id: id.to_owned(), body: Bytes::new() };
        Ordered { message, order: u64::from(id.as_bytes()[0]), round: 0 }
    }

    fn batch(ids: &[&str]) -> Vec<Ordered> {
        ids.iter().map(|id| message(id)).collect()
    }

    #[tokio::test]
    async fn stores_everything_and_the_latest_message_of_a_key_comes_last() {
        use Confirm::{Closed, Nacked, Returned, Stored, TimedOut};
        for (answers, expected) in [
            (vec![], "a1 b1 a2 b2"),
            (vec![vec![Nacked, Stored, Stored, Stored]], "b1 a2 b2 a1 a2"),
            (vec![vec![Stored, Stored, Returned, Stored], vec![Closed]], "a1 b1 b2 a2"),
            (vec![vec![TimedOut, Stored, Stored, Stored]], "a1 b1 a2 b2 a1 a2"),
            // Messages beyond the end of a short response count as unconfirmed.
            (vec![vec![Stored]], "a1 b1 a2 b2"),
            (vec![vec![Closed; 4], vec![Closed; 4]], "a1 b1 a2 b2"),
        ] {
            let bus = Scripted { answers: Mutex::new(answers.clone()), ..Scripted::default() };
            assert!(publish_all(&bus, batch(&["a1", "b1", "a2", "b2"]), &CancellationToken::new()).await);
            assert_eq!(bus.log.lock().unwrap().join(" "), expected, "{answers:?}");
        }
    }

    /// `ax1` is the first version of the object `x` under the key `a`.
    fn versions(ids: &str) -> Vec<Ordered> {
        let mut rounds = Rounds::default();
        let one = |id: &str| {
            let event =
                Event { id: id.into(), partitionkey: id[..1].into(), subject: id[1..2].to_owned(), ..placeholder_event(b"") };
            Ordered { round: rounds.of(&event), ..message(id) }
        };
        ids.split(' ').map(one).collect()
    }

    #[test]
    fn only_a_new_version_of_an_object_starts_a_round() {
        for (ids, expected) in [
            ("ax1 ay1 bz1 ax1", [0, 0, 0, 0]),
            ("ax1 ax2 by1 by2", [0, 1, 0, 1]),
            // Later messages of the same key do not overtake the new version.
            ("ax1 ax2 ay1 bz1", [0, 1, 1, 0]),
            // A state that returns, and an object that changes its key.
            ("ax1 ax2 ax1 bx3", [0, 1, 2, 3]),
        ] {
            assert_eq!(versions(ids).iter().map(|one| one.round).collect::<Vec<_>>(), expected, "{ids}");
        }
        let (mut rounds, moved) = (Rounds::default(), Event { division: "220171000000".to_owned(), ..placeholder_event(b"") });
        assert_eq!([rounds.of(&placeholder_event(b"")), rounds.of(&moved)], [0, 1]);
    }

    /// With `ax2 ax1 ax2` in the queue, the second `ax2` would be skipped as a duplicate and the receiver would keep the older
    /// version.
    #[tokio::test]
    async fn version_does_not_overtake_a_nacked_one() {
        use Confirm::{Nacked, Stored, TooLarge};
        let (batch, cancel) = (versions("ax1 ax2 by1"), CancellationToken::new());
        let bus = Scripted { answers: Mutex::new(vec![vec![Nacked, Stored]]), ..Scripted::default() };
        assert!(publish_all(&bus, batch.clone(), &cancel).await);
        assert_eq!(bus.log.lock().unwrap().join(" "), "by1 ax1 ax2");

        // A caller that must dead-letter a message also gets the later rounds back.
        let bus = Scripted { answers: Mutex::new(vec![vec![Stored, TooLarge { limit: 9 }]]), ..Scripted::default() };
        let PublishOutcome::TooLarge { remaining, .. } = publish(&bus, batch, &cancel).await else { panic!("one is too large") };
        assert_eq!(remaining.iter().map(|one| one.message.id.as_str()).collect::<Vec<_>>(), ["by1", "ax2"]);
    }

    /// `axy` is a message with the key `a` about the objects `x` and `y`.
    fn changes(bus: &Scripted, ids: &str) -> Vec<Ordered> {
        let mut rounds = Rounds::on(bus, 0);
        let one = |id: &str| rounds.ordered(message(id).message, &id[..1], [&id[1..2], &id[2..]]);
        ids.split(' ').map(one).collect()
    }

    #[test]
    fn a_change_waits_for_each_of_its_objects_unless_the_bus_is_atomic() {
        for (is_atomic, expected) in [(false, [0, 1, 2, 0]), (true, [0; 4])] {
            let bus = Scripted { is_atomic, ..Scripted::default() };
            assert_eq!(changes(&bus, "axy azy azw buv").iter().map(|one| one.round).collect::<Vec<_>>(), expected);
            let (mut rounds, next) = (Rounds::on(&bus, 2), Event { id: "next".into(), ..placeholder_event(b"") });
            assert_eq!([rounds.of(&placeholder_event(b"")), rounds.of(&next)], expected[..2]);
        }
    }

    #[tokio::test]
    async fn try_once_holds_back_only_the_failed_key() {
        use Confirm::{Returned, Stored};
        for (accepted, stored, expected) in [(vec![Stored], "buv bvu", "axy ayx"), (vec![Stored, Returned], "buv ayx bvu", "")] {
            let bus = Scripted { answers: Mutex::new(vec![vec![Returned, Stored]]), ..Scripted::default() };
            let remaining = try_once(&bus, changes(&bus, "axy ayx buv bvu"), &accepted).await;
            assert_eq!(remaining.iter().map(|one| one.message.id.as_str()).collect::<Vec<_>>().join(" "), expected);
            assert_eq!(bus.log.lock().unwrap().join(" "), stored);
        }
    }

    #[tokio::test]
    async fn cancellation_ends_retries_and_an_empty_batch_succeeds() {
        let bus = Scripted { answers: Mutex::new(vec![vec![Confirm::Closed]; 100]), ..Scripted::default() };
        let cancel = CancellationToken::new();
        cancel.cancel();
        assert!(!publish_all(&bus, batch(&["a1"]), &cancel).await);
        assert!(publish_all(&Scripted::default(), Vec::new(), &CancellationToken::new()).await);
    }

    proptest! {
        #[test]
        fn resends_unconfirmed_messages_and_later_ones_of_their_key(entries in proptest::collection::vec((0_u8..4, 0_u8..5), 0..40), answered in 0_usize..45) {
            let all = [Confirm::Stored, Confirm::Returned, Confirm::Nacked, Confirm::TimedOut, Confirm::Closed];
            let given: Vec<Ordered> = entries.iter().enumerate().map(|(n, (key, _))| message(&format!("{key}-{n}"))).collect();
            let mut confirms: Vec<Confirm> = entries.iter().map(|(_, confirm)| all[usize::from(*confirm)].clone()).collect();
            confirms.truncate(answered);
            let left = unconfirmed(given, &confirms, &[Confirm::Stored]);
            let left: Vec<String> = left.into_iter().map(|ordered| ordered.message.id).collect();
            let again = |n: usize| {
                let (key, _) = entries[n];
                (0..=n).any(|m| entries[m].0 == key && confirms.get(m) != Some(&Confirm::Stored))
            };
            let expected: Vec<String> = (0..entries.len()).filter(|n| again(*n)).map(|n| format!("{}-{n}", entries[n].0)).collect();
            prop_assert_eq!(left, expected);
        }
    }
}
