//! The batch processing loop shared by routers and delivery lanes. Each part of a batch is settled before the next begins.

use std::{
    ops::Range,
    panic::{AssertUnwindSafe, resume_unwind},
    time::Duration,
};

use async_trait::async_trait;
use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;

use super::{BatchTriage, PoisonTracker};
use bus::{Consumer, Received, Settle, Tag};
use db::Error;
use model::clock;

/// Delay before retrying a broken consumer or a failed batch.
pub const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The message processing of a consumer. It returns verdicts and never acknowledges messages itself.
#[async_trait]
pub trait Handler: Send {
    /// Processes the messages in the range `part` of a batch and commits the result. Returns each delivery tag with the
    /// decision to acknowledge or requeue it. `trial` identifies the poison messages.
    async fn handle(
        &mut self,
        batch: &[Received],
        part: Range<usize>,
        trial: &BatchTriage<'_>,
    ) -> Result<Vec<(Tag, Settle)>, Error>;

    /// Reports to the log and metrics that `records` messages will be retried because of `error`.
    fn repeats(&self, records: usize, error: &Error);
}

/// Passes a batch to `handler`, and acks or requeues each message. Returns `true` if the handler requeued a message. To
/// preserve order, all later messages are then requeued too. If the database fails, pauses, requeues the remaining messages and
/// returns `false`.
pub async fn work(
    handler: &mut dyn Handler,
    tracker: &mut PoisonTracker,
    consumer: &mut dyn Consumer,
    batch: &[Received],
    cancel: &CancellationToken,
) -> Result<bool, bus::Error> {
    let (left, error) = 'failed: {
        let mut triage = match BatchTriage::of(tracker, batch).await {
            Ok(triage) => triage,
            Err(error) => break 'failed (batch, error),
        };
        for part in triage.parts(batch.len()) {
            let verdicts = match decide(handler, &mut triage, batch, &part).await {
                Ok(verdicts) => verdicts,
                Err(error) => break 'failed (&batch[part.start..], error),
            };
            consumer.settle(&verdicts).await?;
            if verdicts.iter().any(|(_, verdict)| *verdict == Settle::Requeue) {
                return requeue_all(consumer, &batch[part.end..]).await.map(|()| true);
            }
        }
        return Ok(false);
    };
    handler.repeats(left.len(), &error);
    clock::pause(RETRY_DELAY, cancel).await;
    requeue_all(consumer, left).await.map(|()| false)
}

/// Handles one part of a batch, and reports a failure or panic to `triage`. A panic then continues to unwind, because the caller
/// must discard the state of the handler.
async fn decide(
    handler: &mut dyn Handler,
    triage: &mut BatchTriage<'_>,
    batch: &[Received],
    part: &Range<usize>,
) -> Result<Vec<(Tag, Settle)>, Error> {
    triage.begin_part(batch, part).await?;
    let outcome = AssertUnwindSafe(handler.handle(batch, part.clone(), triage)).catch_unwind().await;
    let decided = match outcome {
        Ok(decided) => decided,
        Err(panic) => {
            triage.count_failure(batch, part).await;
            resume_unwind(panic);
        }
    };
    if let Err(error) = &decided {
        triage.failed(batch, part, error).await;
    }
    decided
}

async fn requeue_all(consumer: &mut dyn Consumer, messages: &[Received]) -> Result<(), bus::Error> {
    let verdicts: Vec<(Tag, Settle)> = messages.iter().map(|received| (received.tag, Settle::Requeue)).collect();
    consumer.settle(&verdicts).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use db::Store;

    /// A handler that requeues one message, or fails on the part that contains it.
    struct StopsAt {
        at: Tag,
        fails: bool,
    }

    #[async_trait]
    impl Handler for StopsAt {
        async fn handle(
            &mut self,
            batch: &[Received],
            part: Range<usize>,
            _: &BatchTriage<'_>,
        ) -> Result<Vec<(Tag, Settle)>, Error> {
            let tags = batch[part].iter().map(|received| received.tag);
            if self.fails && tags.clone().any(|tag| tag == self.at) {
                return Err(Error::Unreachable("away".to_owned()));
            }
            Ok(tags.map(|tag| (tag, if tag == self.at { Settle::Requeue } else { Settle::Ack })).collect())
        }

        fn repeats(&self, _: usize, _: &Error) {}
    }

    #[derive(Default)]
    struct Settled(Vec<(Tag, Settle)>);

    #[async_trait]
    impl Consumer for Settled {
        async fn next(&mut self, _: usize, _: Duration) -> Result<Vec<Received>, bus::Error> {
            Ok(Vec::new())
        }

        async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), bus::Error> {
            self.0.extend_from_slice(verdicts);
            Ok(())
        }
    }

    /// Otherwise a later version of a record could overtake the redelivered one.
    #[tokio::test]
    async fn no_part_is_handled_after_a_requeued_one() {
        use Settle::{Ack, Requeue};
        let message = |n| Received { tag: Tag(n), id: format!("m{n}"), body: bytes::Bytes::new(), redelivered: true, user: None };
        let batch: Vec<Received> = (0..5).map(message).collect();
        let cancel = CancellationToken::new();
        cancel.cancel();
        for (fails, expected) in
            [(false, [Ack, Ack, Requeue, Requeue, Requeue]), (true, [Ack, Requeue, Requeue, Requeue, Requeue])]
        {
            let folder = tempfile::tempdir().unwrap();
            let mut tracker = PoisonTracker::open(&Store::scratch(folder.path()).await.unwrap(), "route", None).await.unwrap();
            // After this many attempts, the parts have one, two and two messages.
            for _ in 0..12 {
                tracker.suspects(&batch).await.unwrap();
            }
            let (mut handler, mut settled) = (StopsAt { at: Tag(2), fails }, Settled::default());
            assert_eq!(work(&mut handler, &mut tracker, &mut settled, &batch, &cancel).await.unwrap(), !fails);
            assert_eq!(settled.0, (0..).map(Tag).zip(expected).collect::<Vec<_>>());
        }
    }
}
