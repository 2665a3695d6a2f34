//! Batches consumed messages with a linger time, so that a trickle of messages costs one commit and not one each.

use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use crate::{Consumer, Error, Received};

/// A batch stops waiting once its bodies have this many bytes.
const ENOUGH_BYTES: usize = 16 << 20;

/// Size and time limits for collecting a batch of messages.
#[derive(Debug, Clone, Copy)]
pub struct Batcher {
    pub max: usize,
    /// A batch stops waiting once it has this many messages.
    pub enough: usize,
    /// Longest wait for the first message.
    pub wait: Duration,
    /// Longest wait for further messages, counted from the first.
    pub linger: Duration,
}

impl Batcher {
    /// Collects the next batch, which is empty if no message arrived. On cancellation it returns the messages collected so
    /// far.
    ///
    /// # Errors
    /// See [`Consumer::next`].
    pub async fn next(&self, consumer: &mut dyn Consumer, cancel: &CancellationToken) -> Result<Vec<Received>, Error> {
        let batch = tokio::select! {
            biased;
            batch = consumer.next(self.max, self.wait) => batch?,
            () = cancel.cancelled() => Vec::new(),
        };
        self.fill(batch, consumer, cancel).await
    }

    /// Adds messages to a non-empty batch until it is large enough or the linger time ends.
    ///
    /// # Errors
    /// See [`Consumer::next`].
    pub async fn fill(
        &self,
        mut batch: Vec<Received>,
        consumer: &mut dyn Consumer,
        cancel: &CancellationToken,
    ) -> Result<Vec<Received>, Error> {
        let end = Instant::now() + self.linger;
        while !batch.is_empty() && batch.len() < self.enough && bytes(&batch) < ENOUGH_BYTES {
            let remaining = end.saturating_duration_since(Instant::now());
            if remaining.is_zero() || cancel.is_cancelled() {
                break;
            }
            let more = consumer.next(self.max - batch.len(), remaining);
            let Some(more) = cancel.run_until_cancelled(more).await else { break };
            batch.extend(more?);
        }
        Ok(batch)
    }
}

fn bytes(batch: &[Received]) -> usize {
    batch.iter().map(|received| received.body.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Settle, Tag};

    /// A consumer that yields one message every ten milliseconds.
    struct Trickle(u64);

    #[async_trait::async_trait]
    impl Consumer for Trickle {
        async fn next(&mut self, _: usize, wait: Duration) -> Result<Vec<Received>, Error> {
            let pause = Duration::from_millis(10);
            tokio::time::sleep(pause.min(wait)).await;
            if wait < pause {
                return Ok(Vec::new());
            }
            self.0 += 1;
            Ok(vec![Received {
                tag: Tag(self.0),
                id: self.0.to_string(),
                body: Vec::new().into(),
                redelivered: false,
                user: None,
            }])
        }

        async fn settle(&mut self, _: &[(Tag, Settle)]) -> Result<(), Error> {
            Ok(())
        }
    }

    /// A consumer that yields nothing, and fails if the caller waits a minute.
    struct Silent;

    #[async_trait::async_trait]
    impl Consumer for Silent {
        async fn next(&mut self, _: usize, _: Duration) -> Result<Vec<Received>, Error> {
            tokio::time::sleep(Duration::from_secs(60)).await;
            Err(Error::Unreachable("nothing came".to_owned()))
        }

        async fn settle(&mut self, _: &[(Tag, Settle)]) -> Result<(), Error> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn a_trickle_becomes_one_batch() {
        let (mut trickle, cancel) = (Trickle(0), CancellationToken::new());
        let second = Duration::from_secs(1);
        let batcher = Batcher { max: 100, enough: 20, wait: second, linger: 60 * second };
        assert_eq!(batcher.next(&mut trickle, &cancel).await.unwrap().len(), 20, "collects until the batch is large enough");
        let short = Batcher { linger: Duration::from_millis(200), enough: 100, ..batcher };
        let batch = short.next(&mut trickle, &cancel).await.unwrap();
        assert!((2..=20).contains(&batch.len()), "collects until the linger time ends: {}", batch.len());
        assert_eq!(Batcher { linger: Duration::ZERO, ..batcher }.next(&mut trickle, &cancel).await.unwrap().len(), 1);
        cancel.cancel();
        assert_eq!(
            batcher.next(&mut Silent, &cancel).await.unwrap().len(),
            0,
            "after cancellation it does not wait for a first message"
        );
        let first = trickle.next(1, second).await.unwrap();
        assert_eq!(
            batcher.fill(first, &mut trickle, &cancel).await.unwrap().len(),
            1,
            "after cancellation it does not wait for more messages"
        );
    }
}
