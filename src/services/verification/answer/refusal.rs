//! Notifies providers that the hub calls about their rejected answers. The hub calls the provider again, and the response may
//! be the corrected answer. Providers that use the partner API or files learn of rejections through that channel.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{AnswerOutcome, accept_answers};
use crate::{Provider, Reply, storage::VerificationStore, worker::retry_delay_ms};
use db::{Error, Row};

/// Rejections notified per pass. `MAX_NOTIFICATIONS` limits the notifications per query, so that two programs cannot loop forever.
const BATCH_SIZE: i64 = 32;
const MAX_NOTIFICATIONS: i64 = 5;

/// The reason for rejecting an answer, in the form sent to its provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub query_no: String,
    pub code: String,
    /// JSON pointer into the answer.
    pub pointer: String,
    pub expected: String,
}

/// Sends a provider its pending rejections for open queries. Returns the number of new or corrected answers that came back.
pub async fn notify_rejections(
    verifications: &VerificationStore,
    code: &str,
    provider: &Arc<dyn Provider>,
    now: i64,
) -> Result<usize, Error> {
    let sql = "SELECT r.query_no, r.digest, r.code, r.pointer, r.expected, r.tries FROM verification_refusal r \
               JOIN verification_query q ON q.query_no = r.query_no \
               WHERE r.provider = $1 AND r.told_at = 0 AND r.next_at <= $2 AND (q.state || '') = 'ACKED' AND \
               (SELECT COUNT(*) FROM verification_refusal o WHERE o.query_no = r.query_no AND o.told_at > 0) < $3 \
               ORDER BY r.at, r.query_no LIMIT $4";
    let rows = verifications.store.read(sql, &[code.into(), now.into(), MAX_NOTIFICATIONS.into(), BATCH_SIZE.into()]).await?;
    if rows.is_empty() {
        return Ok(0);
    }
    let replies = futures_util::future::join_all(rows.iter().map(|row| {
        let refusal = Refusal { query_no: row.text(0), code: row.text(2), pointer: row.text(3), expected: row.text(4) };
        async move { provider.refuse(&refusal).await }
    }));
    let (mut updates, mut answers) = (Vec::new(), Vec::new());
    for (row, reply) in rows.iter().zip(replies.await) {
        updates.push(notification_row(row, &reply, now));
        if let Reply::Answer(answer) = reply {
            answers.push(answer);
        }
    }
    // Store the answers first. After a crash in between, the rejection is sent again and the same answer is recognized as a
    // duplicate.
    let outcomes = accept_answers(verifications, code, &answers).await?;
    let sql = "UPDATE verification_refusal SET told_at = r.told_at, next_at = r.next_at, tries = tries + 1 \
               FROM (SELECT value ->> 0 AS number, value ->> 1 AS digest, CAST(value ->> 2 AS BIGINT) AS told_at, \
               CAST(value ->> 3 AS BIGINT) AS next_at FROM {rows}) AS r WHERE query_no = r.number AND verification_refusal.digest = r.digest";
    verifications.store.write(sql, &[Value::Array(updates).to_string().into()]).await?;
    Ok(outcomes.iter().filter(|outcomes| matches!(outcomes, AnswerOutcome::New { .. } | AnswerOutcome::Corrected { .. })).count())
}

/// Builds the update row for a notification attempt: query number, digest, notification time and next retry time.
fn notification_row(row: &Row, reply: &Reply, now: i64) -> Value {
    let (notified_at, next) = match reply {
        Reply::Unavailable(_) => (0, now + retry_delay_ms(row.int(5))),
        // Any reply shows that the provider got the notification.
        _ => (now, 0),
    };
    json!([row.text(0), row.text(1), notified_at, next])
}
