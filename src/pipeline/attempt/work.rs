//! The way through a batch that routers and lanes share: part by part, each settled before the next begins.

use std::{ops::Range, time::Duration};

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;

use super::{Trial, Watch};
use base::clock;
use bus::{Consumer, Received, Settle, Tag};
use store::Error;

/// Pause before a broken consumer or a failed batch is tried again.
pub(crate) const PAUSE: Duration = Duration::from_millis(500);

/// What a consumer does with its messages. It never acks.
#[async_trait]
pub(crate) trait Handler: Send {
    /// Decides about a part of a batch, and makes the decision durable.
    async fn handle(&mut self, batch: &[Received], part: Range<usize>, trial: &Trial<'_>) -> Result<Vec<(Tag, Settle)>, Error>;

    /// Tells log and metrics that so many messages come again.
    fn repeats(&self, records: usize, error: &Error);
}

/// Handles and settles a batch; says whether the handler gave something back. All behind that goes back too, and so does all that is
/// left when the store fails: the order is kept.
pub(crate) async fn work(
    handler: &mut dyn Handler,
    watch: &mut Watch,
    consumer: &mut dyn Consumer,
    batch: &[Received],
    cancel: &CancellationToken,
) -> Result<bool, bus::Error> {
    let (left, error) = 'failed: {
        let mut trial = match Trial::of(watch, batch).await {
            Ok(trial) => trial,
            Err(error) => break 'failed (batch, error),
        };
        for part in trial.parts(batch.len()) {
            let verdicts = match decide(handler, &mut trial, batch, &part).await {
                Ok(verdicts) => verdicts,
                Err(error) => break 'failed (&batch[part.start..], error),
            };
            consumer.settle(&verdicts).await?;
            if verdicts.iter().any(|(_, verdict)| *verdict == Settle::Requeue) {
                return give_back(consumer, &batch[part.end..]).await.map(|()| true);
            }
        }
        return Ok(false);
    };
    handler.repeats(left.len(), &error);
    clock::pause(PAUSE, cancel).await;
    give_back(consumer, left).await.map(|()| false)
}

async fn decide(
    handler: &mut dyn Handler,
    trial: &mut Trial<'_>,
    batch: &[Received],
    part: &Range<usize>,
) -> Result<Vec<(Tag, Settle)>, Error> {
    trial.in_hand(batch, part).await?;
    let decided = handler.handle(batch, part.clone(), trial).await;
    if let Err(error) = &decided {
        trial.failed(batch, part, error).await;
    }
    decided
}

async fn give_back(consumer: &mut dyn Consumer, messages: &[Received]) -> Result<(), bus::Error> {
    let verdicts: Vec<(Tag, Settle)> = messages.iter().map(|received| (received.tag, Settle::Requeue)).collect();
    consumer.settle(&verdicts).await
}
