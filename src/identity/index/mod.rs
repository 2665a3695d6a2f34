//! The master person index (identity resolution): determines which citizen a record is about.
//!
//! Each business system identifies persons by its own IDs. [`PersonIndex::resolve`] gives every mention of a person a
//! province-wide person key, by two rules.
//!
//! First, the same system and reference mean the same person. If the reference gains an ID number that someone with a
//! compatible name holds, the two persons are merged. The older key survives and `person.merged` goes to the outbox.
//!
//! Otherwise the linking engine ([`link`]) decides, as it does for a whole file: by an ID number with a compatible name, or
//! by the weight of evidence. Uncertain matches become review tasks ([`review`]).
//!
//! Two different valid ID numbers are never merged without a manual decision, and persons marked as different stay separate.
//! Manual merges and splits are in [`manual`], and both can be undone.
//!
//! ```text
//! query -> normalise -> record unchanged? --yes--> key
//!                          \-no-> candidates of the batch -> engine -> write, commit -> key
//! ```
//!
//! Keys are committed before they are returned. They are derived from the first record of the person, so retrying a batch
//! after a crash is idempotent. Several routers can run concurrently, and a lock serialises their decisions. They
//! load candidates before taking it, and learn of each other's decisions through deltas (docs/adr/038).

pub mod accounts;
mod batch;
mod batch_types;
pub mod birth_dates;
mod catch_up;
mod cleared_numbers;
mod decision_lock;
pub mod dry_run;
mod encoding;
pub mod explain;
mod fast_path;
mod find;
mod golden;
pub mod household;
pub mod keys;
mod list_positions;
mod load;
pub mod manual;
mod match_context;
mod memory_index;
pub mod number;
pub mod person;
mod person_state;
mod prepare;
pub mod reassign;
mod remark;
pub mod review;
mod review_dedup;
pub mod shared;
mod snapshot;
mod sound;
mod source_records;
pub mod standard;
pub mod store_index;
pub mod timings;
pub mod upgrade;
mod write;
pub mod zero_numbers;

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

pub use accounts::{AccountMention, AccountRole};
pub use cleared_numbers::ClearedNumber;
pub use find::all_keys;
pub use golden::{GoldenRecord, SurvivingValue};
pub use household::{Family, FamilyRef};
pub use keys::IdentityKeys;
pub use standard::NormalisedQuery;
pub use store_index::StoreIndex;

use model::event::{EventId, PersonKey, Quality, System};

/// One mention of a person in a record.
#[derive(Clone)]
pub struct PersonQuery {
    pub system: System,
    /// The system's own stable ID of the person. If it is empty, the event ID is used instead, and only the same record finds
    /// the person again.
    pub reference: String,
    pub name: Option<String>,
    pub number: Option<String>,
    /// `yyyy-mm-dd`.
    pub birth_date: Option<String>,
    pub sex: Option<String>,
    pub address: Option<String>,
    pub phone: Option<String>,
    /// The event that mentions the person. It is stored with the decisions that it leads to.
    pub event: EventId,
}

/// The evidence on which a record was linked to its person.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Evidence {
    /// An ID number with a compatible name.
    Number,
    /// The source system's own ID of the person.
    Reference,
    /// A probabilistic match, with its score in tenths of a bit and the model version.
    Match { tenths: i64, model: String },
    /// Nobody matched, so a new person was created.
    New,
}

/// The result of one person query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolution {
    pub key: PersonKey,
    /// The source record that the mention follows if the person is later split.
    pub record: reassign::RecordMark,
    pub evidence: Evidence,
    /// Whether this query created the person.
    pub created: bool,
    /// Data quality warnings that are attached to the event.
    pub remarks: Vec<Quality>,
}

/// The interface of the person index. Results are in the order of the queries.
#[async_trait]
pub trait PersonIndex: Send + Sync {
    /// Returns the province-wide person key for each query (one mention of a person in a record), creating a person if nobody
    /// matches. Every returned key is committed to the database.
    ///
    /// # Errors
    /// The database failed, or the batch hit too many write conflicts. Nothing was stored, and the batch can be retried.
    async fn resolve(&self, batch: &[PersonQuery]) -> Result<Vec<Resolution>, db::Error>;

    /// Returns the current person key for each mention of a person whose record was already resolved, as when events are
    /// replayed. The queries' attributes are not treated as updates, so a process that only does this needs no in-memory index.
    ///
    /// # Errors
    /// See [`PersonIndex::resolve`].
    async fn recall(&self, batch: &[PersonQuery]) -> Result<Vec<Resolution>, db::Error>;

    /// Stores which persons use which bank accounts, and merges payees into the beneficiaries of their accounts. Returns the
    /// surviving key of each merged payee.
    ///
    /// # Errors
    /// The database failed. The call can be retried.
    async fn accounts(&self, mentions: &[AccountMention]) -> Result<BTreeMap<PersonKey, PersonKey>, db::Error>;

    /// Opens an identity review task for each mention whose record was matched to its person by a resident ID number that the
    /// source system has since cleared.
    ///
    /// # Errors
    /// The database failed. The call can be retried.
    async fn emptied(&self, mentions: &[ClearedNumber]) -> Result<(), db::Error>;

    /// Stores source systems' descriptions of families, and returns for each the key of its household, which identifies the
    /// same family across systems.
    ///
    /// # Errors
    /// The database failed. The call can be retried.
    async fn households(&self, families: &[Family]) -> Result<Vec<String>, db::Error>;

    /// Looks up the household key of each family, given by source system and that system's family ID. The key is `None` for a
    /// family that was never stored. Writes nothing.
    ///
    /// # Errors
    /// The database failed.
    async fn recall_households(&self, families: &[FamilyRef]) -> Result<Vec<Option<String>>, db::Error>;

    /// Marks family descriptions as deleted by their source systems.
    ///
    /// # Errors
    /// The database failed. The call can be retried.
    async fn delete_families(&self, families: &[FamilyRef]) -> Result<(), db::Error>;
}
