//! Reading a mailbox: the deliveries after a cursor, a page at a time.

use std::collections::BTreeMap;

use super::{DAMAGED, Letter, Mailboxes, consent, first_id};
use base::telemetry::{record, stage::Stage};
use store::{Error, Row, copies::Kept};

/// The most bytes of bodies that one read gives; one delivery comes even if it is larger.
const MOST_BYTES: i64 = 4 << 20;

/// What one read gave.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// Oldest first.
    pub letters: Vec<Letter>,
    /// Whether more is waiting behind the last one.
    pub more: bool,
    /// The last cursor that was given out, if the reader is beyond it: it has its own from another hub, and would pass over as many.
    pub beyond: Option<i64>,
}

impl Mailboxes {
    /// Deliveries after a cursor, oldest first: at most `limit`, and at most a few megabytes.
    pub async fn read(&self, partner: &str, after: i64, limit: u32) -> Result<Page, Error> {
        // Sizes first: bodies may be large, and only those that are sent shall be in memory.
        // One lower bound: of two, SQLite begins at the first and goes through all that was acknowledged.
        let sizes = "SELECT cursor, size, delivery_id FROM mailbox WHERE partner = $1 AND size > 0 AND cursor > \
                     (SELECT CASE WHEN acknowledged > $2 THEN acknowledged ELSE $2 END FROM mailbox_head WHERE partner = $1) \
                     ORDER BY cursor LIMIT $3";
        let sizes = self.store.read(sizes, &[partner.into(), after.into(), (i64::from(limit) + 1).into()]).await?;
        let (mut taken, mut bytes) = (0, 0);
        for row in sizes.iter().take(limit as usize) {
            bytes += row.int(1);
            if bytes > MOST_BYTES && taken > 0 {
                break;
            }
            taken += 1;
        }
        let mut letters = self.letters(partner, &sizes[..taken]).await?;
        consent::mark(&self.store, &mut letters).await?;
        let beyond =
            if sizes.is_empty() && after > 0 { Some(self.last(partner).await?).filter(|last| *last < after) } else { None };
        Ok(Page { letters, more: sizes.len() > taken, beyond })
    }

    /// The last cursor of a partner. A restored store may not know its mailbox, which then begins at the time of the restore.
    async fn last(&self, partner: &str) -> Result<i64, Error> {
        let sql = "SELECT COALESCE((SELECT cursor FROM mailbox_head WHERE partner = $1), (SELECT MAX(at) FROM restored), 0)";
        Ok(self.store.read(sql, &[partner.into()]).await?.first().map_or(0, |row| row.int(0)))
    }

    /// Those of some rows with cursor, size and delivery, unless they were acknowledged since.
    async fn letters(&self, partner: &str, rows: &[Row]) -> Result<Vec<Letter>, Error> {
        let ids: Vec<&str> = rows.iter().map(|row| row.str(2)).collect();
        let mut bodies = Kept::Mailbox.read(&self.store, &self.keys, &ids).await?;
        let (mut acknowledged, mut sent) = (0, BTreeMap::new());
        if bodies.len() < rows.len() {
            // What is damaged here may be whole among the copies that are kept with the receipts.
            let lacking: Vec<&str> = ids.iter().filter(|id| !bodies.contains_key(**id)).map(|id| first_id(id)).collect();
            sent = Kept::Sent.read(&self.store, &self.keys, &lacking).await?;
            let head = self.store.read("SELECT acknowledged FROM mailbox_head WHERE partner = $1", &[partner.into()]).await?;
            acknowledged = head.first().map_or(0, |row| row.int(0));
        }
        let letter = |row: &Row| {
            let id = row.str(2);
            let body = bodies.remove(id).or_else(|| sent.get(first_id(id)).cloned());
            let body = body.and_then(|body| String::from_utf8(body).ok()).unwrap_or_default();
            if body.is_empty() {
                tracing::error!(code = %DAMAGED, subscription = partner, object = id, "a delivery in a mailbox is damaged");
                record::dead_letter(Stage::Deliver, DAMAGED);
            }
            Letter { cursor: row.int(0), body, unauthorised: false, division: None }
        };
        Ok(rows.iter().filter(|row| row.int(0) > acknowledged).map(letter).collect())
    }
}
