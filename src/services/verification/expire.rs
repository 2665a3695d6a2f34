//! Expires overdue queries, and records whether the hub or the provider was the cause.

use super::{BAD_ANSWER, NO_AGREEMENT, NOT_SENT, WRONG_SUBJECT, storage::VerificationStore};
use db::{Arg, Error, Row};
use model::{agreements::Agreements, clock};

/// Ends overdue queries, so that their reports can be issued without them, and returns how many were ended.
///
/// A query whose answers were rejected becomes `FAILED`. A query that was never sent, or whose only file was never uploaded,
/// gets the code `NOT_SENT`, so that the provider is not blamed.
pub(super) async fn expire(verifications: &VerificationStore, agreements: &Agreements, now: i64) -> Result<usize, Error> {
    mark_withheld(verifications, agreements, now).await?;
    let sql = "UPDATE verification_query SET state = CASE WHEN fault IN ($2, $3) THEN 'FAILED' ELSE 'EXPIRED' END, \
               fault = CASE WHEN fault = '' AND (attempts = 0 OR attempts = 1 AND state = 'SENT' AND EXISTS \
               (SELECT 1 FROM verification_file f WHERE f.name = verification_query.file AND f.state IN ('MADE', 'VOID'))) \
               THEN $4 ELSE fault END, acked = CASE state WHEN 'ACKED' THEN 1 ELSE acked END \
               WHERE state IN ('CREATED', 'SENT', 'ACKED') AND due_at <= $1";
    let args = [now.into(), BAD_ANSWER.to_string().into(), WRONG_SUBJECT.to_string().into(), NOT_SENT.to_string().into()];
    Ok(usize::try_from(verifications.store.write(sql, &args).await?).unwrap_or_default())
}

/// Marks overdue mailbox queries that the provider could no longer see, because its agreement expired or was narrowed. The
/// provider is not blamed for them.
async fn mark_withheld(verifications: &VerificationStore, agreements: &Agreements, now: i64) -> Result<(), Error> {
    let sql = "SELECT q.query_no, q.provider, v.division FROM verification_query q JOIN verification v ON v.request_no = q.request_no \
               WHERE q.state = 'ACKED' AND q.due_at <= $1 AND q.fault = '' \
               AND EXISTS (SELECT 1 FROM mailbox m WHERE m.delivery_id = q.delivery_id AND m.size > 0)";
    let (in_mailbox, today) = (verifications.store.read(sql, &[now.into()]).await?, clock::today());
    let is_withheld = |row: &&Row| {
        verifications
            .providers
            .find(row.str(1))
            .is_some_and(|source| agreements.excludes_queries(&source.partner, row.str(2), today))
    };
    let withheld: Vec<&str> = in_mailbox.iter().filter(is_withheld).map(|row| row.str(0)).collect();
    if withheld.is_empty() {
        return Ok(());
    }
    // `|| ''` makes the planner look up by number instead of using the state index.
    let sql =
        "UPDATE verification_query SET fault = $2 WHERE query_no IN (SELECT value ->> 0 FROM {rows}) AND (state || '') = 'ACKED'";
    verifications.store.write(sql, &[Arg::rows(withheld), NO_AGREEMENT.to_string().into()]).await.map(drop)
}
