//! The mailbox (pull) target: deliveries wait in the database until the partner fetches and acknowledges them.
//!
//! Many banks accept no inbound calls, so they poll with a cursor instead. A partner's cursors increase without gaps in
//! delivery order. A writer locks the partner's head row, assigns the next numbers and updates the head in one transaction,
//! so a reader never sees 5 before 4.
//!
//! Appending is idempotent: a delivery id that already exists keeps its cursor, whether acknowledged or not.

use std::time::Duration;

use async_trait::async_trait;

use crate::repository::mailbox as repository;
use db::{Error, Store};
use errors::{Code, Fault};
use model::event::{Delivery, Outcome, Target};
use settings::keys::Keys;
use versions::copies;

mod consent;
mod page;
mod problem;
pub mod restore;
pub mod routes;
mod tokens;

pub use page::Page;

/// The mailbox is full. Nothing is added until the partner fetches and acknowledges deliveries.
pub const FULL: Code = Code::new(6040);
/// The partner acknowledged, or read after, a cursor that was never issued.
pub const CURSOR_NOT_ISSUED: Code = Code::new(6043);
/// The body of a delivery is damaged, and there is no other copy.
pub const DAMAGED: Code = Code::new(6052);

/// Maximum number of rows that one acknowledgement or pruning transaction changes.
const STEP: i64 = 20_000;

/// The mailboxes of all partners.
#[derive(Clone)]
pub struct Mailboxes {
    store: Store,
    keys: Keys,
}

/// A mailbox entry: one delivery that waits to be fetched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MailboxEntry {
    /// The entry's position in the mailbox, starting at 1.
    pub cursor: i64,
    /// The CloudEvent as structured-mode JSON; empty if it is [`DAMAGED`].
    pub body: String,
    /// Whether this is a query that must be withheld, because its authorisation is no longer valid or its request is closed.
    pub unauthorised: bool,
    /// For a query, the full code of the requesting division, used by [`MailboxEntry::is_outside_agreements`]. It is never shown
    /// to the partner.
    pub division: Option<String>,
}

/// The result of an acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acknowledged {
    /// Everything up to this cursor is acknowledged now.
    UpTo(i64),
    /// The cursor was rejected, because it is beyond this last issued cursor.
    Beyond(i64),
}

impl Mailboxes {
    /// Creates a handle to the mailbox tables of all partners. Message bodies are stored encrypted with `keys`, because they
    /// identify citizens at least partly.
    pub fn new(store: Store, keys: Keys) -> Self {
        Self { store, keys }
    }

    /// Appends a batch to the partner's mailbox and returns each delivery's cursor. A delivery that is already there keeps its
    /// cursor. Appends nothing and returns `None` if the unacknowledged deliveries would exceed `capacity`.
    pub async fn append(&self, partner: &str, batch: &[Delivery], capacity: u32) -> Result<Option<Vec<i64>>, Error> {
        // Serialise and encrypt before the transaction blocks other writers.
        let bodies: Vec<Vec<u8>> = batch.iter().map(|delivery| delivery.event.to_bytes()).collect();
        let mut new: Vec<_> = batch.iter().zip(&bodies).map(|(delivery, body)| (delivery.id.as_str(), body.as_slice())).collect();
        let mut sealed = copies::encrypt_bodies(&self.keys, &new)?;
        let mut tx = self.store.begin().await?;
        let head = repository::lock_head(&mut tx, partner).await?;
        let (mut cursors, mut next) = (repository::cursors_in(&mut tx, batch).await?, head.cursor);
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
                sealed = copies::encrypt_bodies(&self.keys, &new)?;
            }
            repository::append(&mut tx, partner, head.cursor, &new, sealed).await?;
            repository::set_last_cursor(&mut tx, partner, next).await?;
        }
        tx.commit().await?;
        Ok(Some(batch.iter().map(|delivery| cursors.get(delivery.id.as_str()).copied().unwrap_or_default()).collect()))
    }

    /// Acknowledges the partner's mailbox entries up to `cursor` and deletes their bodies. Bodies that were encrypted together
    /// are deleted with the last of their deliveries. This is idempotent: an older cursor changes nothing, and a cursor that
    /// was never issued gives `Beyond`.
    ///
    /// It commits in steps, so that acknowledging a million deliveries does not hit the statement timeout. An interrupted call
    /// keeps its progress.
    pub async fn acknowledge(&self, partner: &str, cursor: i64) -> Result<Acknowledged, Error> {
        loop {
            let mut tx = self.store.begin().await?;
            let head = repository::lock_head(&mut tx, partner).await?;
            if cursor > head.cursor {
                return Ok(Acknowledged::Beyond(head.cursor));
            }
            if cursor <= head.acknowledged {
                return Ok(Acknowledged::UpTo(head.acknowledged));
            }
            let step = cursor.min(head.acknowledged + STEP);
            repository::acknowledge(&mut tx, partner, &head, step).await?;
            tx.commit().await?;
        }
    }

    /// Returns the number of a partner's unacknowledged deliveries.
    pub async fn waiting(&self, partner: &str) -> Result<i64, Error> {
        repository::count_waiting(&self.store, partner).await
    }
}

/// Returns the original delivery id of a mailbox entry. A resent delivery gets a second entry, whose id has a `~` suffix.
pub fn original_delivery_id(id: &str) -> &str {
    id.split('~').next().unwrap_or(id)
}

/// Returns the receipt text, such as `cursor 42`, that the audit log stores for a delivery to a mailbox.
pub(super) fn receipt(cursor: i64) -> String {
    format!("cursor {cursor}")
}

/// Deletes up to `STEP` acknowledged mailbox entries stored before `before` (Unix milliseconds), which must be so old that no
/// duplicate delivery can still arrive. Returns the number deleted. Call it again until that is zero.
///
/// # Errors
/// The database failed.
pub async fn prune(store: &Store, before: i64) -> Result<u64, Error> {
    repository::delete_acknowledged(store, before, STEP).await
}

/// The delivery target for one partner that pulls from a mailbox.
pub struct Mailbox {
    mailboxes: Mailboxes,
    partner: String,
    capacity: u32,
}

impl Mailbox {
    /// Creates the delivery target that writes to a partner's mailbox. At `capacity` unacknowledged deliveries, it pauses and
    /// further deliveries wait on the bus.
    pub fn new(mailboxes: Mailboxes, partner: impl Into<String>, capacity: u32) -> Self {
        Self { mailboxes, partner: partner.into(), capacity }
    }
}

#[async_trait]
impl Target for Mailbox {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        let unavailable = |fault, pause| vec![Outcome::Unavailable { fault, retry_after: pause }; batch.len()];
        match self.mailboxes.append(&self.partner, batch, self.capacity).await {
            Ok(Some(cursors)) => cursors.iter().map(|cursor| Outcome::Delivered { receipt: receipt(*cursor) }).collect(),
            Ok(None) => {
                let fault = Fault::new(FULL, "the partner's mailbox is full").hint("ask the partner to fetch and acknowledge");
                unavailable(fault, Some(Duration::from_secs(60)))
            }
            Err(error) => unavailable(error.fault(), None),
        }
    }

    /// Returns how many deliveries to append to the mailbox at once: 1/32 of its capacity, clamped to between 256 and 2,048,
    /// and never more than the capacity. The upper bound is the router's batch size, so that delivery keeps up. The share is
    /// small because a batch that does not fit is rejected as a whole.
    fn batch_size(&self) -> usize {
        let capacity = (self.capacity as usize).max(1);
        (capacity / 32).clamp(256, 2_048).min(capacity)
    }
}
