//! Storage helpers for disputes: ledger entries, encrypted free text and keyed hashes of field values.

use serde_json::{Value, json};

use db::{Error, Store, Tx};
use errors::Fault;
use ledger::{Entry, Kind, chain};
use model::{china::keyed_hash::KeyedHash, clock, event::unlike_numbers};
use settings::keys::Keys;
use telemetry::log::redact_numbers;

/// Name of the ledger chain that records all disputes.
pub const CHAIN: &str = "correction";
/// Name of the ledger chain that audits officers' decisions.
const AUDIT: &str = "console";
/// Maximum attempts for a transaction that conflicts with another.
pub(super) const MAX_ATTEMPTS: u32 = 5;

/// The database, keys and acting user that dispute operations need.
#[derive(Clone)]
pub struct DisputeStore {
    pub store: Store,
    pub keys: Keys,
    /// The console account or CLI user to name in the audit log. The dispute's own rows only name offices.
    pub officer: Option<String>,
}

impl DisputeStore {
    /// Appends ledger entries in the same transaction as the change that they record.
    pub(super) async fn append_to_ledger(&self, tx: &mut Tx, rows: &[Entry]) -> Result<(), Error> {
        chain::append_shared(&self.keys.ledger, tx, CHAIN, rows).await
    }

    /// Appends an officer's decision on a dispute to the audit ledger, in the decision's transaction. Does nothing if no
    /// officer is acting. Callers pass an empty `reason` when the reason is stored encrypted with the dispute, because it may
    /// contain personal data and the ledger is permanent.
    pub(super) async fn audit(&self, tx: &mut Tx, about: About<'_>, decision: &str, reason: &str) -> Result<(), Error> {
        let Some(by) = &self.officer else { return Ok(()) };
        let body = json!({ "decision": decision, "by": by, "reason": redact_numbers(reason) });
        chain::append_shared(&self.keys.ledger, tx, AUDIT, &[entry(Kind::Decided, about, body)]).await
    }

    /// Encrypts user-entered text for storage.
    pub(super) fn seal(&self, value: &Value) -> String {
        self.keys.seal(value.to_string().as_bytes())
    }

    /// Decrypts the output of [`Self::seal`]. Returns null if nothing was stored.
    pub(super) fn open(&self, sealed: &str) -> Result<Value, Error> {
        db::sealed::json(&self.keys, sealed)
    }

    /// Returns a keyed hash of a value. The same value hashes differently in each dispute.
    pub(super) fn hash(&self, dispute: &str, value: &Value) -> String {
        let hash = KeyedHash::new(&self.keys.derive("correction")).hex(&format!("{dispute}\n{value}"));
        let bytes = hex::decode(hash).unwrap_or_default();
        unlike_numbers(&bytes[..bytes.len().min(16)])
    }
}

/// The event or dispute, the system and the dataset under which a ledger entry is filed.
#[derive(Clone, Copy)]
pub(super) struct About<'a> {
    pub id: &'a str,
    pub system: &'a str,
    pub dataset: &'a str,
}

/// Builds a ledger entry for a dispute, dated today and filed under the event or dispute ID, source system and dataset in
/// `about`.
pub(super) fn entry(kind: Kind, about: About<'_>, body: Value) -> Entry {
    Entry {
        kind,
        event_id: about.id.to_owned(),
        system: about.system.to_owned(),
        bookdate: clock::iso_date(clock::today()),
        dataset: about.dataset.to_owned(),
        body,
    }
}

pub(super) fn failed(error: Error) -> Fault {
    error.fault()
}
