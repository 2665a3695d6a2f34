//! The body of a request, up to a limit.

use std::time::Duration;

use axum::body::{Body, Bytes};
use futures_util::StreamExt;

/// For so long the rest of a body that is too large is read and thrown away.
const LINGER: Duration = Duration::from_secs(10);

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
/// It has more than `limit` bytes, or broke off.
pub async fn within(body: Body, limit: usize) -> Result<Bytes, Unread> {
    let (mut parts, mut whole) = (body.into_data_stream(), Vec::new());
    while let Some(part) = parts.next().await {
        let part = part.map_err(|_| Unread::BrokenOff)?;
        if whole.len() + part.len() > limit {
            tokio::spawn(tokio::time::timeout(LINGER, async move { while let Some(Ok(_)) = parts.next().await {} }));
            return Err(Unread::TooLarge);
        }
        whole.extend_from_slice(&part);
    }
    Ok(Bytes::from(whole))
}
