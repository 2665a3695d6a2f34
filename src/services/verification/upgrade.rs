//! One-time conversions of stored verification data.

use crate::{providers::ProviderRegistry, repository::queries};
use db::{Error, Store};
use dispatcher::mailbox::Mailboxes;
use settings::keys::Keys;

/// Number of mailbox entries decrypted at once.
const PAGE: u32 = 1000;

/// Fills in the delivery IDs of the queries that wait in mailboxes, which format 1 did not record. Without its ID, a withheld
/// query is not cancelled, so its report waits for the deadline and blames the provider.
pub async fn fill_query_delivery_ids(store: &Store, keys: &Keys, providers: &ProviderRegistry) -> Result<(), Error> {
    let mailboxes = Mailboxes::new(store.clone(), keys.clone());
    for provider in providers.iter() {
        let (mut after, mut more) = (0, queries::any_without_delivery_id(store, provider.code()).await?);
        while more {
            let page = mailboxes.read(&provider.partner, after, PAGE).await?;
            let Some(last) = page.entries.last() else { break };
            (after, more) = (last.cursor, page.more);
            let entries: Vec<_> = page.entries.iter().filter_map(|entry| Some((entry.query_no()?, entry.cursor))).collect();
            queries::fill_delivery_ids(store, &provider.partner, &entries).await?;
        }
    }
    Ok(())
}
