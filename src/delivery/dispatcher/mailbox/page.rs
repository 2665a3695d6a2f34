//! Paginated reading of a mailbox after a cursor.

use std::collections::BTreeMap;

use super::{DAMAGED, MailboxEntry, Mailboxes, consent, original_delivery_id};
use db::{Error, Row};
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
    /// Returns the deliveries after a cursor, oldest first, limited to `limit` entries and a few megabytes.
    pub async fn read(&self, partner: &str, after: i64, limit: u32) -> Result<Page, Error> {
        // Read the sizes first, so that only the bodies to be returned are loaded. Use a single lower bound: given two,
        // SQLite starts at the first and scans all acknowledged rows.
        let sizes = "SELECT cursor, size, delivery_id FROM mailbox WHERE partner = $1 AND size > 0 AND cursor > \
                     (SELECT CASE WHEN acknowledged > $2 THEN acknowledged ELSE $2 END FROM mailbox_head WHERE partner = $1) \
                     ORDER BY cursor LIMIT $3";
        let sizes = self.store.read(sizes, &[partner.into(), after.into(), (i64::from(limit) + 1).into()]).await?;
        let (mut taken, mut bytes) = (0, 0);
        for row in sizes.iter().take(limit as usize) {
            bytes += row.int(1);
            if bytes > MAX_PAGE_BYTES && taken > 0 {
                break;
            }
            taken += 1;
        }
        let mut entries = self.load_entries(partner, &sizes[..taken]).await?;
        consent::annotate_queries(&self.store, &mut entries).await?;
        let beyond =
            if sizes.is_empty() && after > 0 { Some(self.last(partner).await?).filter(|last| *last < after) } else { None };
        Ok(Page { entries, more: sizes.len() > taken, beyond })
    }

    /// Returns a partner's last issued cursor. If a restored database lacks the mailbox, its cursors start at the time of the
    /// restore.
    async fn last(&self, partner: &str) -> Result<i64, Error> {
        let sql = "SELECT COALESCE((SELECT cursor FROM mailbox_head WHERE partner = $1), (SELECT MAX(at) FROM restored), 0)";
        Ok(self.store.read(sql, &[partner.into()]).await?.first().map_or(0, |row| row.int(0)))
    }

    /// Loads the entries for rows of cursor, size and delivery id, omitting any that were acknowledged in the meantime.
    async fn load_entries(&self, partner: &str, rows: &[Row]) -> Result<Vec<MailboxEntry>, Error> {
        let ids: Vec<&str> = rows.iter().map(|row| row.str(2)).collect();
        let mut bodies = DeliveryTable::Mailbox.read(&self.store, &self.keys, &ids).await?;
        let (mut acknowledged, mut sent) = (0, BTreeMap::new());
        if bodies.len() < rows.len() {
            // A body that is damaged here may be intact among the copies stored with the receipts.
            let missing: Vec<&str> =
                ids.iter().filter(|id| !bodies.contains_key(**id)).map(|id| original_delivery_id(id)).collect();
            sent = DeliveryTable::Sent.read(&self.store, &self.keys, &missing).await?;
            let head = self.store.read("SELECT acknowledged FROM mailbox_head WHERE partner = $1", &[partner.into()]).await?;
            acknowledged = head.first().map_or(0, |row| row.int(0));
        }
        let entry = |row: &Row| {
            let id = row.str(2);
            let body = bodies.remove(id).or_else(|| sent.get(original_delivery_id(id)).cloned());
            let body = body.and_then(|body| String::from_utf8(body).ok()).unwrap_or_default();
            if body.is_empty() {
                tracing::error!(code = %DAMAGED, subscription = partner, object = id, "a delivery in a mailbox is damaged");
                record::dead_letter(Stage::Deliver, DAMAGED);
            }
            MailboxEntry { cursor: row.int(0), body, unauthorised: false, division: None }
        };
        Ok(rows.iter().filter(|row| row.int(0) > acknowledged).map(entry).collect())
    }
}
