//! Notifies providers that the hub calls about their rejected answers. The hub calls the provider again, and the response may
//! be the corrected answer. Providers that use the partner API or files learn of rejections through that channel.

use std::sync::Arc;

use super::{AnswerOutcome, accept_answers};
use crate::{
    Provider, Reply,
    lane::retry_delay_ms,
    repository::answers::{self, Notification, PendingRejection},
    storage::VerificationStore,
};
use db::Error;

pub use crate::repository::answers::Refusal;

/// Rejections notified per pass. `MAX_NOTIFICATIONS` limits the notifications per query, so that two programs cannot loop forever.
const BATCH_SIZE: i64 = 32;
const MAX_NOTIFICATIONS: i64 = 5;

/// Notifies the provider `code` that answers to its open queries were rejected, one batch per call, and stores any answers in
/// its replies. Returns the number of new or corrected answers.
pub async fn notify_rejections(
    verifications: &VerificationStore,
    code: &str,
    provider: &Arc<dyn Provider>,
    now: i64,
) -> Result<usize, Error> {
    let pending = answers::pending_rejections(&verifications.store, code, now, MAX_NOTIFICATIONS, BATCH_SIZE).await?;
    if pending.is_empty() {
        return Ok(0);
    }
    let replies = futures_util::future::join_all(pending.iter().map(|rejection| provider.refuse(&rejection.refusal)));
    let (mut updates, mut values) = (Vec::new(), Vec::new());
    for (rejection, reply) in pending.iter().zip(replies.await) {
        updates.push(notification(rejection, &reply, now));
        if let Reply::Answer(answer) = reply {
            values.push(answer);
        }
    }
    // Store the answers first. After a crash in between, the rejection is sent again and the same answer is recognized as a
    // duplicate.
    let outcomes = accept_answers(verifications, code, &values).await?;
    answers::record_notifications(&verifications.store, &updates).await?;
    Ok(outcomes.iter().filter(|outcomes| matches!(outcomes, AnswerOutcome::New { .. } | AnswerOutcome::Corrected { .. })).count())
}

/// Builds the database update after an attempt to notify a provider of a rejected answer. It schedules a retry if the provider
/// was unavailable, and otherwise marks the rejection as notified at `now`.
fn notification<'a>(rejection: &'a PendingRejection, reply: &Reply, now: i64) -> Notification<'a> {
    let (notified_at, next_at) = match reply {
        Reply::Unavailable(_) => (0, now + retry_delay_ms(rejection.attempts)),
        // Any reply shows that the provider got the notification.
        _ => (now, 0),
    };
    Notification { rejection, notified_at, next_at }
}
