//! Deletes short-lived data kept for partners and senders, independently of `[retention]`.
//!
//! Deletion runs in batches. An initial load leaves millions of delivery copies from one day. A single statement would always
//! time out, and SQLite would accept no records meanwhile.

use tokio_util::sync::CancellationToken;

use db::{Arg, Error, Store};
use dispatcher::mailbox;
use model::clock;

/// The deduplication window for delivery IDs, in milliseconds. It is also the longest time a copy is kept for a partner that
/// may still need it.
const DEDUP_WINDOW_MS: i64 = 30 * clock::DAY_MS;
/// Retention of stored idempotent API responses, in milliseconds.
const RESPONSE_RETENTION_MS: i64 = 2 * clock::DAY_MS;
/// How long a delivery can be resent, in milliseconds.
pub const COPY_RETENTION_MS: i64 = 7 * clock::DAY_MS;
/// Number of rows deleted per transaction, plus any with the same timestamp as the last one.
const BATCH_ROWS: u64 = 2_000;

/// Deletes everything that has expired at `now`. A failure in one table does not stop the others.
pub async fn delete_expired(store: &Store, now: i64, cancel: &CancellationToken) {
    let mut results = Vec::new();
    for (table, time, before) in [
        // Use the machine clock, as signature checks do.
        ("api_nonce", "expires_at", clock::system_now().unix_timestamp() * 1000),
        ("api_answer", "at", now - RESPONSE_RETENTION_MS),
        // If an older delivery is pushed again, the router deduplicates it by content.
        ("push_seen", "at", now - DEDUP_WINDOW_MS),
    ] {
        results.push(delete_in_batches(store, &delete_oldest_sql(table, time, ""), &[before.into()], cancel).await);
    }
    // These rows tie a delivery to its file, so keep them as long as that file waits to be uploaded.
    let uploaded = "NOT EXISTS (SELECT 1 FROM partner_file f WHERE f.name = partner_file_item.name \
               AND (f.state = 'MADE' OR f.at >= $1)) AND";
    results.push(
        delete_in_batches(
            store,
            &delete_oldest_sql("partner_file_item", "at", uploaded),
            &[(now - DEDUP_WINDOW_MS).into()],
            cancel,
        )
        .await,
    );
    // Open resends are closed by their sender. A failed one may have waited a month, and its partner must still be able to
    // see the result.
    for (condition, retention) in
        [("state = 'sent' AND", COPY_RETENTION_MS), ("state IN ('lost', 'refused') AND", 2 * DEDUP_WINDOW_MS)]
    {
        results.push(
            delete_in_batches(store, &delete_oldest_sql("partner_resend", "at", condition), &[(now - retention).into()], cancel)
                .await,
        );
    }
    // Keep each partner's last acknowledged file, which shows that it has ever fetched anything.
    let fetched =
        "state = 'ACKED' AND name NOT IN (SELECT MAX(name) FROM partner_file WHERE state = 'ACKED' GROUP BY partner) AND";
    results.push(
        delete_in_batches(store, &delete_oldest_sql("partner_file", "at", fetched), &[(now - DEDUP_WINDOW_MS).into()], cancel)
            .await,
    );
    // A voided file keeps its body, which holds only ledger entries, because its partner may mention it at any time. An
    // unanswered file is kept longer, because its `.ERR` may be in an unavailable folder. That does not apply to a partner
    // that never answers, or all its files would stay.
    let files = "UPDATE partner_file SET body = '' WHERE at < $1 AND body <> '' AND state NOT IN ('MADE', 'VOID') \
                 AND (state <> 'PUT' OR at < $2 \
                 OR NOT EXISTS (SELECT 1 FROM partner_file f WHERE f.partner = partner_file.partner AND f.state = 'ACKED'))";
    results.push(store.write(files, &[(now - COPY_RETENTION_MS).into(), (now - DEDUP_WINDOW_MS).into()]).await.map(drop));
    results.push(delete_expired_copies(store, now, cancel).await);
    results.push(prune_mailboxes(store, now - DEDUP_WINDOW_MS, cancel).await);
    if let Some(error) = results.into_iter().find_map(Result::err) {
        tracing::warn!(%error, "cannot delete expired partner data, will retry in a minute");
    }
}

/// Builds the SQL that deletes one batch of the oldest rows before `$1` that match `condition`. It uses a range, for which
/// PostgreSQL takes the index. With one unknown bound it would expect a third of the table and scan all of it.
fn delete_oldest_sql(table: &str, time: &str, condition: &str) -> String {
    let last = format!("SELECT {time} FROM {table} WHERE {condition} {time} < $1 ORDER BY {time} LIMIT 1 OFFSET {BATCH_ROWS}");
    format!("DELETE FROM {table} WHERE {condition} {time} BETWEEN 0 AND COALESCE(({last}), $1 - 1)")
}

async fn delete_in_batches(store: &Store, sql: &str, args: &[Arg], cancel: &CancellationToken) -> Result<(), Error> {
    while !cancel.is_cancelled() && store.write(sql, args).await? > BATCH_ROWS {}
    Ok(())
}

/// Deletes expired delivery copies one partner at a time, following the index. Removed partners are included.
async fn delete_expired_copies(store: &Store, now: i64, cancel: &CancellationToken) -> Result<(), Error> {
    // Keep the whole batch (one timestamp) of a copy with an open resend, because its bytes may be stored in another row of
    // the batch.
    let open_resends = "SELECT DISTINCT s.at FROM partner_resend r JOIN partner_sent s ON s.delivery_id = r.delivery_id \
                 WHERE r.state = 'open' AND r.partner = $2";
    let condition = format!("partner = $2 AND (at < $3 OR at NOT IN ({open_resends})) AND");
    let (sql, mut partner) = (delete_oldest_sql("partner_sent", "at", &condition), String::new());
    loop {
        let next = "SELECT partner FROM partner_sent WHERE partner > $1 ORDER BY partner LIMIT 1";
        let Some(row) = store.read(next, &[partner.into()]).await?.pop() else { return Ok(()) };
        partner = row.text(0);
        let args = [(now - COPY_RETENTION_MS).into(), partner.as_str().into(), (now - DEDUP_WINDOW_MS).into()];
        delete_in_batches(store, &sql, &args, cancel).await?;
    }
}

async fn prune_mailboxes(store: &Store, before: i64, cancel: &CancellationToken) -> Result<(), Error> {
    while !cancel.is_cancelled() && mailbox::prune(store, before).await? > 0 {}
    Ok(())
}
