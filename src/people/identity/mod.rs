//! The master person index: which citizen a record speaks of.
//!
//! Each business system knows its people by its own ids. [`PersonIndex::resolve`] gives every mention of a person the
//! key under which the whole province knows that person:
//!
//! 1. The same (system, reference): the same person. When the reference gains a number that somebody with a compatible
//!    name holds, the two persons are one: the older key survives and `person.merged` goes to the outbox.
//! 2. Else the linking engine ([`link`]) decides, as for a whole file: a number under a compatible name, or the weight of
//!    evidence. What it leaves open is put to a human ([`review`]).
//!
//! Two different valid numbers never become one person without a human decision, and who was told apart stays apart.
//! Humans merge and split by [`hand`]; both can be undone.
//!
//! ```text
//! query -> standard form -> says what it said before --yes--> key
//!                              \-no-> candidates of the batch -> engine -> write, commit -> key
//! ```
//!
//! Keys are committed before anybody sees them, and derived from the record that is first seen: a batch that comes again
//! after a crash makes the same persons. Several routers may work at once: whoever has something to decide does so alone.

mod batch;
mod emptied;
mod files;
mod find;
pub mod follow;
mod golden;
pub mod hand;
mod hot;
pub mod household;
pub mod index;
mod intent;
pub mod keys;
mod known;
pub mod link;
mod load;
mod lore;
pub mod number;
pub mod person;
mod places;
mod prepare;
pub mod rehearsal;
mod remark;
pub mod review;
mod seat;
pub mod shared;
mod sift;
mod sound;
pub mod standard;
pub mod timings;
mod turn;
pub mod why;
mod write;
pub mod zeros;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

pub use emptied::Emptied;
pub use find::all_keys;
pub use golden::{Golden, Word};
pub use household::{Family, FamilyRef};
pub use index::StoreIndex;
pub use keys::IdentityKeys;
pub use standard::Standard;

use base::envelope::{EventId, PersonKey, Quality, System};

/// One mention of a person in a record.
#[derive(Clone)]
pub struct PersonQuery {
    pub system: System,
    /// The system's own stable id of the person. Empty when it has none: then the event stands in, and only the same
    /// record finds the person again.
    pub reference: String,
    pub name: Option<String>,
    pub number: Option<String>,
    /// `yyyy-mm-dd`.
    pub birth_date: Option<String>,
    pub sex: Option<String>,
    pub address: Option<String>,
    pub phone: Option<String>,
    /// The record that mentions the person; kept with what is concluded from it.
    pub event: EventId,
}

/// What a key rests on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Evidence {
    /// A number and a compatible name.
    Number,
    /// The system's own id.
    Reference,
    /// The engine, with the weight of evidence in tenths of a bit.
    Match { tenths: i64, model: String },
    /// Nobody like this was known.
    New,
}

/// The answer to one query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolution {
    pub key: PersonKey,
    /// The record with which the mention goes, should the person turn out to be two.
    pub record: follow::Mark,
    pub evidence: Evidence,
    /// Whether this query made the person.
    pub created: bool,
    /// Doubts, to travel beside the record.
    pub remarks: Vec<Quality>,
}

/// Finds or makes the person of each query. Answers are in the order of the queries.
#[async_trait]
pub trait PersonIndex: Send + Sync {
    /// Every key in the answer is committed.
    ///
    /// # Errors
    /// The store failed, or lost races too often; nothing was kept, and the same batch may be tried again.
    async fn resolve(&self, batch: &[PersonQuery]) -> Result<Vec<Resolution>, store::Error>;

    /// The same for records that were resolved before: whose they are today. What they say is not taken for news, and a process
    /// that does nothing else needs no hot index.
    ///
    /// # Errors
    /// As [`PersonIndex::resolve`].
    async fn recall(&self, batch: &[PersonQuery]) -> Result<Vec<Resolution>, store::Error>;

    /// Puts to a human those of these mentions whose record had found its person by a number that its source has emptied.
    ///
    /// # Errors
    /// The store failed; it may be said again.
    async fn emptied(&self, mentions: &[Emptied]) -> Result<(), store::Error>;

    /// Files who lives with whom; answers the key of each family's household.
    ///
    /// # Errors
    /// The store failed; the same families may be filed again.
    async fn households(&self, families: &[Family]) -> Result<Vec<String>, store::Error>;

    /// The same keys for families that were filed before; nothing is written.
    ///
    /// # Errors
    /// The store failed.
    async fn recall_households(&self, families: &[FamilyRef]) -> Result<Vec<Option<String>>, store::Error>;

    /// Their systems describe them no more.
    ///
    /// # Errors
    /// The store failed; it may be said again.
    async fn delete_families(&self, families: &[FamilyRef]) -> Result<(), store::Error>;
}
