//! Reads a request body with a size limit and timeouts.

use std::time::Duration;

use axum::body::{Body, Bytes};
use futures_util::StreamExt;
use tokio::time::{Instant, timeout_at};

/// How long the rest of an oversized body is read and discarded.
const LINGER: Duration = Duration::from_secs(10);
/// The idle timeout within a body. Bodies are read before authentication, so a stalled client must not hold a connection and
/// memory.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for a whole body. It allows 8 MiB at 128 kbit/s.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(600);

/// The reason why a request body could not be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyError {
    TooLarge,
    Interrupted,
}

/// Reads a whole body of at most `limit` bytes.
///
/// An oversized body is drained in the background while the response is sent. Closing with unread bytes resets the
/// connection, and many clients read the response only after sending everything.
///
/// # Errors
/// The body is too large, was interrupted, or timed out.
pub async fn read_limited(body: Body, limit: usize) -> Result<Bytes, BodyError> {
    read_with_timeouts(body, limit, IDLE_TIMEOUT, TOTAL_TIMEOUT).await
}

async fn read_with_timeouts(
    body: Body,
    limit: usize,
    idle_timeout: Duration,
    total_timeout: Duration,
) -> Result<Bytes, BodyError> {
    let until = Instant::now() + total_timeout;
    let (mut parts, mut bytes) = (body.into_data_stream(), Vec::new());
    while let Some(part) =
        timeout_at(until.min(Instant::now() + idle_timeout), parts.next()).await.map_err(|_| BodyError::Interrupted)?
    {
        let part = part.map_err(|_| BodyError::Interrupted)?;
        if bytes.len() + part.len() > limit {
            tokio::spawn(tokio::time::timeout(LINGER, async move { while let Some(Ok(_)) = parts.next().await {} }));
            return Err(BodyError::TooLarge);
        }
        bytes.extend_from_slice(&part);
    }
    Ok(Bytes::from(bytes))
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    #[tokio::test]
    async fn stalled_body_times_out() {
        let short = Duration::from_millis(10);
        for (idle_timeout, total_timeout) in [(short, TOTAL_TIMEOUT), (IDLE_TIMEOUT, short)] {
            let body = Body::from_stream(stream::iter([Ok::<_, std::io::Error>("{")]).chain(stream::pending()));
            let read = tokio::time::timeout(LINGER, read_with_timeouts(body, 100, idle_timeout, total_timeout)).await;
            assert_eq!(read.unwrap(), Err(BodyError::Interrupted));
        }
    }
}
