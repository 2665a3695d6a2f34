//! Warns about deliveries that recently disappeared from their queue. The hub resends them, but whatever removes them may
//! still be active.

use super::{Category::Partners, Finding};
use db::{Error, Store};
use errors::Code;
use model::clock;

/// Error code: deliveries left their queue without reaching their receiver.
pub const DELIVERIES_LOST: Code = Code::new(8269);

/// How far back a redelivery counts as recent, in milliseconds. While deliveries keep disappearing, the hub searches for them
/// every few minutes.
const RECENT_MS: i64 = 15 * 60_000;

pub(super) async fn inspect(store: &Store) -> Result<Vec<Finding>, Error> {
    let rows = redelivery::repository::resent_after(store, clock::millis() - RECENT_MS).await?;
    let hint = "unless the queue was purged or lost, check for other consumers (`rabbitmqctl list_consumers`) and for shovels";
    let finding = |(partner, sent): &(String, i64)| {
        let message = format!("the queue of partner `{partner}` recently lost deliveries: {sent} were resent so far");
        Finding::warn(Partners, DELIVERIES_LOST, message, hint)
    };
    Ok(rows.iter().map(finding).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For example, a shovel may take every delivery and every redelivery.
    #[tokio::test]
    async fn reports_a_queue_that_recently_lost_deliveries() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO astray (subscription, at, sent, past, lost) \
                   VALUES ('bank', $1, 60, 0, 0), ('looked', $1, 0, 0, 0), ('old', $2, 5, 0, 0)";
        store.write(sql, &[clock::millis().into(), (clock::millis() - RECENT_MS).into()]).await.unwrap();
        let findings = inspect(&store).await.unwrap();
        std::assert_matches!(&findings[..], [one] if one.message.contains("`bank`") && one.message.contains("60"), "{findings:?}");
    }
}
