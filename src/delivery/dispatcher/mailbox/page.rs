//! Paginated reading of a mailbox after a cursor.

use std::collections::BTreeMap;

use super::{DAMAGED, MailboxEntry, Mailboxes, consent, original_delivery_id};
use crate::repository::mailbox::{self as repository, EntryHeader};
use db::Error;
use telemetry::{record, stage::Stage};
use versions::copies::DeliveryTable;

/// Maximum total body size of a page, in bytes. A single larger delivery is still returned.
const MAX_PAGE_BYTES: i64 = 4 << 20;

/// One page of mailbox entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// The entries, oldest first.
    pub entries: Vec<MailboxEntry>,
    /// Whether more entries follow this page.
    pub more: bool,
    /// The last issued cursor, if the requested cursor is beyond it. The reader's cursor then comes from another hub, and
    /// would make it skip deliveries.
    pub beyond: Option<i64>,
}

impl Mailboxes {
    /// Returns the unacknowledged entries of the partner's mailbox after the cursor `after`, oldest first, limited to `limit`
    /// entries and a few megabytes.
    pub async fn read(&self, partner: &str, after: i64, limit: u32) -> Result<Page, Error> {
        // Read the sizes first, so that only the bodies to be returned are loaded.
        let sizes = repository::headers_after(&self.store, partner, after, i64::from(limit) + 1).await?;
        let (mut taken, mut bytes) = (0, 0);
        for header in sizes.iter().take(limit as usize) {
            bytes += header.size();
            if bytes > MAX_PAGE_BYTES && taken > 0 {
                break;
            }
            taken += 1;
        }
        let mut entries = self.load_entries(partner, &sizes[..taken]).await?;
        consent::annotate_queries(&self.store, &mut entries).await?;
        let beyond = if sizes.is_empty() && after > 0 {
            Some(repository::last_cursor(&self.store, partner).await?).filter(|last| *last < after)
        } else {
            None
        };
        Ok(Page { entries, more: sizes.len() > taken, beyond })
    }

    /// Loads and decrypts the mailbox entries with these headers, omitting any that were acknowledged in the meantime. A
    /// damaged body is replaced by the copy kept for resends, or is returned empty if that copy is missing too.
    async fn load_entries(&self, partner: &str, headers: &[EntryHeader]) -> Result<Vec<MailboxEntry>, Error> {
        let ids: Vec<&str> = headers.iter().map(EntryHeader::delivery_id).collect();
        let mut bodies = DeliveryTable::Mailbox.read(&self.store, &self.keys, &ids).await?;
        let (mut acknowledged, mut sent) = (0, BTreeMap::new());
        if bodies.len() < headers.len() {
            // A body that is damaged here may be intact among the copies stored with the receipts.
            let missing: Vec<&str> =
                ids.iter().filter(|id| !bodies.contains_key(**id)).map(|id| original_delivery_id(id)).collect();
            sent = DeliveryTable::Sent.read(&self.store, &self.keys, &missing).await?;
            acknowledged = repository::acknowledged_cursor(&self.store, partner).await?;
        }
        let entry = |header: &EntryHeader| {
            let id = header.delivery_id();
            let body = bodies.remove(id).or_else(|| sent.get(original_delivery_id(id)).cloned());
            let body = body.and_then(|body| String::from_utf8(body).ok()).unwrap_or_default();
            if body.is_empty() {
                tracing::error!(code = %DAMAGED, subscription = partner, object = id, "a delivery in a mailbox is damaged");
                record::dead_letter(Stage::Deliver, DAMAGED);
            }
            MailboxEntry { cursor: header.cursor(), body, unauthorised: false, division: None }
        };
        Ok(headers.iter().filter(|header| header.cursor() > acknowledged).map(entry).collect())
    }
}
