//! One-time conversions of stored verification data.

use crate::repository::queries;
use db::{Error, Store};
use dispatcher::{mailbox::Mailboxes, repository::mailbox};
use settings::keys::Keys;

/// Number of mailbox entries decrypted at once.
const PAGE: u32 = 1000;

/// Fills in the delivery IDs of asset queries that wait in providers' mailboxes, because data format 1 did not store them.
/// Without its ID, a query withheld from the provider is not cancelled, so its report waits for the deadline and blames the
/// provider.
///
/// It searches all mailboxes, because a provider's partner file may be missing or invalid during the upgrade.
pub async fn fill_query_delivery_ids(store: &Store, keys: &Keys) -> Result<(), Error> {
    let mailboxes = Mailboxes::new(store.clone(), keys.clone());
    for partner in mailbox::partners_with_waiting(store).await? {
        let (mut after, mut more) = (0, queries::any_without_delivery_id(store).await?);
        while more {
            let page = mailboxes.read(&partner, after, PAGE).await?;
            let Some(last) = page.entries.last() else { break };
            (after, more) = (last.cursor, page.more);
            let entries: Vec<_> = page.entries.iter().filter_map(|entry| Some((entry.query_no()?, entry.cursor))).collect();
            queries::fill_delivery_ids(store, &partner, &entries).await?;
        }
    }
    Ok(())
}
