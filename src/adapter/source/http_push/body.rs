//! The body of a request, up to a limit of size and of time.

use std::time::Duration;

use axum::body::{Body, Bytes};
use futures_util::StreamExt;
use tokio::time::{Instant, timeout_at};

/// For so long the rest of a body that is too large is read and thrown away.
const LINGER: Duration = Duration::from_secs(10);
/// Longest silence within a body. Bodies are read before anybody is known: who stalls must not keep connection and memory.
const SILENCE: Duration = Duration::from_secs(30);
/// Longest time for a whole body: 8 MiB come through a line of 128 kbit/s.
const WHOLE: Duration = Duration::from_secs(600);

/// Why there is no body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unread {
    TooLarge,
    BrokenOff,
}

/// All of a body. Who sends too much is heard out beside the answer: a connection that is closed with bytes unread is reset, and many
/// clients look for an answer only when they have sent everything.
///
/// # Errors
/// It has more than `limit` bytes, or broke off, or stalled.
pub async fn within(body: Body, limit: usize) -> Result<Bytes, Unread> {
    in_time(body, limit, SILENCE, WHOLE).await
}

async fn in_time(body: Body, limit: usize, silence: Duration, time: Duration) -> Result<Bytes, Unread> {
    let until = Instant::now() + time;
    let (mut parts, mut whole) = (body.into_data_stream(), Vec::new());
    while let Some(part) = timeout_at(until.min(Instant::now() + silence), parts.next()).await.map_err(|_| Unread::BrokenOff)? {
        let part = part.map_err(|_| Unread::BrokenOff)?;
        if whole.len() + part.len() > limit {
            tokio::spawn(tokio::time::timeout(LINGER, async move { while let Some(Ok(_)) = parts.next().await {} }));
            return Err(Unread::TooLarge);
        }
        whole.extend_from_slice(&part);
    }
    Ok(Bytes::from(whole))
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    /// Such a sender was waited for without end.
    #[tokio::test]
    async fn a_body_that_stalls_has_broken_off() {
        let short = Duration::from_millis(10);
        for (silence, time) in [(short, WHOLE), (SILENCE, short)] {
            let body = Body::from_stream(stream::iter([Ok::<_, std::io::Error>("{")]).chain(stream::pending()));
            let read = tokio::time::timeout(LINGER, in_time(body, 100, silence, time)).await;
            assert_eq!(read.unwrap(), Err(Unread::BrokenOff));
        }
    }
}
