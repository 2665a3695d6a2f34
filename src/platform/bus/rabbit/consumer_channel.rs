//! The channel of one consumer, and how it is closed.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_util::task::TaskTracker;

use super::live::{Channel, with_timeout};

/// A consumer's channel. Dropping it closes the channel, even while a request on it is pending.
///
/// lapin closes a channel with its last handle. But it keeps a handle itself if the broker confirms a consumer after the
/// caller stopped waiting. That consumer would stay the queue's single active consumer, unread, until the connection ends.
pub(super) struct ConsumerChannel {
    pub(super) channel: Channel,
    pub(super) burst: AckBurst,
    pub(super) call_limit: Duration,
    closing: TaskTracker,
}

impl ConsumerChannel {
    pub(super) fn new(channel: Channel, call_limit: Duration, closing: TaskTracker) -> Self {
        Self { channel, burst: AckBurst::default(), call_limit, closing }
    }
}

impl Drop for ConsumerChannel {
    fn drop(&mut self) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let (channel, limit) = (self.channel.clone(), self.call_limit);
        let drain = self.burst.drain();
        self.closing.spawn_on(
            async move {
                // Do not cancel the consumer first. The next consumer of the partition would start before this one's messages
                // are requeued.
                sleep(drain).await;
                let _ = with_timeout(limit, channel.close(200, "bye".into())).await;
            },
            &runtime,
        );
    }
}

/// Tracks how many ack and reject frames were sent recently.
///
/// A channel has at most 32 commands in flight to a quorum queue. It buffers further ones and drops them when it closes, so
/// acknowledged messages would be redelivered. A close after a burst therefore waits briefly.
#[derive(Default)]
pub(super) struct AckBurst {
    frames: usize,
    last: Option<Instant>,
}

impl AckBurst {
    /// Number of frames that the channel forwards immediately, with a safety margin.
    const SAFE_FRAMES: usize = 16;
    /// Time that a queue needs to process the buffered commands.
    const DRAIN_TIME: Duration = Duration::from_secs(1);

    pub(super) fn record_frames(&mut self, frames: usize) {
        if self.remaining().is_zero() {
            self.frames = 0;
        }
        self.frames += frames;
        self.last = Some(Instant::now());
    }

    /// Returns how long to wait before closing the channel, so that the queue can process a recent burst of acks. Zero if there
    /// was no burst.
    fn drain(&self) -> Duration {
        if self.frames <= Self::SAFE_FRAMES { Duration::ZERO } else { self.remaining() }
    }

    fn remaining(&self) -> Duration {
        self.last.map_or(Duration::ZERO, |last| Self::DRAIN_TIME.saturating_sub(last.elapsed()))
    }
}
