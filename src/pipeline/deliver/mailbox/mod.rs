//! The mailbox target: deliveries wait in the store until the partner fetches and acknowledges them.
//!
//! Many banks accept no calls from outside; they come with a cursor instead. Cursors of a partner count 1, 2, 3 without
//! a gap in the order of delivery: the writer locks the partner's head row, gives out the next numbers and moves the
//! head in one transaction, so two writers take turns and a reader never sees 5 before 4 is there. A delivery id that is
//! already there keeps its cursor, acknowledged or not: the second try has no effect.

use std::time::Duration;

use async_trait::async_trait;
use rustc_hash::FxHashMap;

use base::{
    clock,
    config::keys::Keys,
    envelope::{Delivery, Outcome, Target},
    error::{Code, Fault},
};
use store::{Arg, Error, Store, Tx, copies};

mod consent;
mod page;
mod problem;
pub mod routes;
mod tokens;

pub use page::Page;

/// The partner has left too many deliveries lying: nothing is added until it fetches some.
pub const FULL: Code = Code::new(6040);
/// The partner acknowledges, or reads behind, a cursor that was never given out.
pub const BEYOND: Code = Code::new(6043);
/// The body of a delivery is damaged, and no other copy of it is kept.
pub const DAMAGED: Code = Code::new(6052);

/// The most rows that one transaction of housekeeping touches.
const STEP: i64 = 20_000;

/// The mailboxes of all partners.
#[derive(Clone)]
pub struct Mailboxes {
    store: Store,
    keys: Keys,
}

/// One waiting delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Letter {
    /// Its place in the mailbox, from 1.
    pub cursor: i64,
    /// The CloudEvent as structured-mode JSON; empty if it is [`DAMAGED`].
    pub body: String,
    /// A query whose authorisation holds no more, or whose request is closed: it is not to be shown.
    pub unauthorised: bool,
    /// Of a query, the whole division that asked, for [`Letter::is_left_out`]. The partner is not told it.
    pub division: Option<String>,
}

/// How an acknowledgement ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acknowledged {
    /// Everything up to this cursor is acknowledged now.
    UpTo(i64),
    /// Refused: the last cursor given out is this one.
    Beyond(i64),
}

/// First and last state of one partner's mailbox.
struct Head {
    cursor: i64,
    acknowledged: i64,
}

impl Mailboxes {
    /// On the tables of migration 0004. Bodies name citizens, if only in part: they lie there sealed.
    pub fn new(store: Store, keys: Keys) -> Self {
        Self { store, keys }
    }

    /// Appends a batch and gives each delivery its cursor; `None` if the mailbox would hold more than `capacity`
    /// unacknowledged ones, and then nothing is appended.
    pub async fn append(&self, partner: &str, batch: &[Delivery], capacity: u32) -> Result<Option<Vec<i64>>, Error> {
        // Before anybody waits for this transaction.
        let bodies: Vec<Vec<u8>> = batch.iter().map(|delivery| delivery.event.to_bytes()).collect();
        let mut new: Vec<_> = batch.iter().zip(&bodies).map(|(delivery, body)| (delivery.id.as_str(), body.as_slice())).collect();
        let mut sealed = copies::sealed(&self.keys, &new)?;
        let mut tx = self.store.begin().await?;
        let head = lock(&mut tx, partner).await?;
        let (mut cursors, mut next) = (known(&mut tx, batch).await?, head.cursor);
        new.retain(|(id, _)| {
            let is_new = *cursors.entry((*id).to_owned()).or_insert(next + 1) > next;
            next += i64::from(is_new);
            is_new
        });
        if !new.is_empty() {
            if next - head.acknowledged > i64::from(capacity) {
                return Ok(None);
            }
            if new.len() < batch.len() {
                sealed = copies::sealed(&self.keys, &new)?;
            }
            let rows = Arg::rows((head.cursor + 1..).zip(new.iter().map(|(id, body)| (id, body.len()))).zip(sealed));
            insert(&mut tx, partner, rows).await?;
            let moved = "UPDATE mailbox_head SET cursor = $2 WHERE partner = $1";
            tx.execute(moved, &[partner.into(), next.into()]).await?;
        }
        tx.commit().await?;
        Ok(Some(batch.iter().map(|delivery| cursors.get(delivery.id.as_str()).copied().unwrap_or_default()).collect()))
    }

    /// Removes the bodies of everything up to the cursor, a pack with its last delivery. May be repeated; an older cursor changes nothing.
    ///
    /// Works in steps, each a transaction of its own: a partner that acknowledges a million must not run into the time
    /// limit of a statement. What a broken-off call has done stays done.
    pub async fn acknowledge(&self, partner: &str, cursor: i64) -> Result<Acknowledged, Error> {
        loop {
            let mut tx = self.store.begin().await?;
            let head = lock(&mut tx, partner).await?;
            if cursor > head.cursor {
                return Ok(Acknowledged::Beyond(head.cursor));
            }
            if cursor <= head.acknowledged {
                return Ok(Acknowledged::UpTo(head.acknowledged));
            }
            let step = cursor.min(head.acknowledged + STEP);
            let empty = "UPDATE mailbox SET body = '', size = 0 WHERE partner = $1 AND cursor > $2 AND cursor <= $3";
            tx.execute(empty, &[partner.into(), head.acknowledged.into(), step.into()]).await?;
            let moved = "UPDATE mailbox_head SET acknowledged = $2 WHERE partner = $1";
            tx.execute(moved, &[partner.into(), step.into()]).await?;
            tx.commit().await?;
        }
    }

    /// Unacknowledged deliveries of a partner.
    pub async fn waiting(&self, partner: &str) -> Result<i64, Error> {
        let rows =
            self.store.read("SELECT cursor - acknowledged FROM mailbox_head WHERE partner = $1", &[partner.into()]).await?;
        Ok(rows.first().map_or(0, |row| row.int(0)))
    }
}

/// The delivery that a place in a mailbox is of: one that was sent again has a second place under its id.
pub fn first_id(id: &str) -> &str {
    id.split('~').next().unwrap_or(id)
}

/// What the ledger keeps of a place in a mailbox.
pub(super) fn receipt(cursor: i64) -> String {
    format!("cursor {cursor}")
}

/// Locks the head row of the partner for this transaction, making it if need be.
async fn lock(tx: &mut Tx, partner: &str) -> Result<Head, Error> {
    // A restored store may not know a mailbox from which its partner has fetched.
    let sql = "INSERT INTO mailbox_head (partner, cursor, acknowledged, skipped) SELECT $1, at, at, at \
               FROM (SELECT COALESCE(MAX(at), 0) AS at FROM restored) AS newest WHERE true \
               ON CONFLICT (partner) DO UPDATE SET cursor = mailbox_head.cursor RETURNING cursor, acknowledged";
    let rows = tx.read(sql, &[partner.into()]).await?;
    let row = rows.first().ok_or_else(|| Error::Failed("the head of a mailbox is missing".to_owned()))?;
    Ok(Head { cursor: row.int(0), acknowledged: row.int(1) })
}

/// Cursors of the deliveries that are there already.
async fn known(tx: &mut Tx, batch: &[Delivery]) -> Result<FxHashMap<String, i64>, Error> {
    let sql = "SELECT delivery_id, cursor FROM mailbox WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
    let rows = tx.read(sql, &[Arg::rows(batch.iter().map(|delivery| &delivery.id))]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Forgets acknowledged ids that are older than `before` (milliseconds): no repeat comes so late. Returns how many; call
/// again while it is not zero.
///
/// # Errors
/// When the store fails.
pub async fn prune(store: &Store, before: i64) -> Result<u64, Error> {
    let sql = "DELETE FROM mailbox WHERE delivery_id IN (SELECT delivery_id FROM mailbox WHERE size = 0 AND at < $1 LIMIT $2)";
    store.write(sql, &[before.into(), STEP.into()]).await
}

/// Rows of cursor, delivery, size and sealed body.
async fn insert(tx: &mut Tx, partner: &str, rows: Arg) -> Result<(), Error> {
    let sql = "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) \
               SELECT $2, CAST(value ->> 0 AS BIGINT), value ->> 1, CAST(value ->> 2 AS BIGINT), value ->> 3, CAST($3 AS BIGINT) FROM {rows}";
    tx.execute(sql, &[rows, partner.into(), clock::millis().into()]).await?;
    Ok(())
}

/// The target of one partner that fetches.
pub struct Mailbox {
    boxes: Mailboxes,
    partner: String,
    capacity: u32,
}

impl Mailbox {
    /// `capacity`: unacknowledged deliveries before delivery pauses and the queue on the bus takes over.
    pub fn new(boxes: Mailboxes, partner: impl Into<String>, capacity: u32) -> Self {
        Self { boxes, partner: partner.into(), capacity }
    }
}

#[async_trait]
impl Target for Mailbox {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        let unavailable = |fault, pause| vec![Outcome::Unavailable { fault, retry_after: pause }; batch.len()];
        match self.boxes.append(&self.partner, batch, self.capacity).await {
            Ok(Some(cursors)) => cursors.iter().map(|cursor| Outcome::Delivered { receipt: receipt(*cursor) }).collect(),
            Ok(None) => {
                let fault = Fault::new(FULL, "the partner's mailbox is full").hint("ask the partner to fetch and acknowledge");
                unavailable(fault, Some(Duration::from_secs(60)))
            }
            Err(error) => unavailable(error.fault(), None),
        }
    }

    /// As many as a router sends at once, or the lane falls behind it. A batch that does not fit is refused whole: it is a small part
    /// of a large mailbox, and never more than an empty one takes.
    fn batch_size(&self) -> usize {
        let capacity = (self.capacity as usize).max(1);
        (capacity / 32).clamp(256, 2_048).min(capacity)
    }
}
