//! Rows of the ledger about disputes, sealed texts, and keyed hashes of values.

use serde_json::{Value, json};

use base::{
    clock, config::keys::Keys, domain::keyed_hash::KeyedHash, envelope::unlike_numbers, error::Fault,
    telemetry::log::blank_numbers,
};
use store::{
    Error, Store, Tx,
    ledger::{Entry, Kind, chain},
};

/// The chain of all disputes.
pub const CHAIN: &str = "correction";
/// Where decisions of officers stand.
const AUDIT: &str = "console";
/// How often a transaction is tried that met another one.
pub(super) const TRIES: u32 = 5;

/// What disputes are kept in.
#[derive(Clone)]
pub struct Books {
    pub store: Store,
    pub keys: Keys,
    /// The account of the console, or the user of a command, whom the audit log is to name: the dispute's own rows know offices only.
    pub officer: Option<String>,
}

impl Books {
    /// Appends rows inside the transaction of the work that they prove.
    pub(super) async fn note(&self, tx: &mut Tx, rows: &[Entry]) -> Result<(), Error> {
        chain::note(&self.keys.ledger, tx, CHAIN, rows).await
    }

    /// Appends the officer's decision about a dispute inside the transaction of its step. `why` is empty where the words are sealed
    /// with the dispute: they speak of the values of a person, and the ledger is for ever.
    pub(super) async fn audit(&self, tx: &mut Tx, about: (&str, &str, &str), decision: &str, why: &str) -> Result<(), Error> {
        let Some(by) = &self.officer else { return Ok(()) };
        let body = json!({ "decision": decision, "by": by, "reason": blank_numbers(why) });
        chain::note(&self.keys.ledger, tx, AUDIT, &[entry(Kind::Decided, about, body)]).await
    }

    /// Texts of people at rest.
    pub(super) fn seal(&self, value: &Value) -> String {
        self.keys.seal(value.to_string().as_bytes())
    }

    /// The opposite of [`Self::seal`]; null where nothing was said.
    pub(super) fn open(&self, sealed: &str) -> Result<Value, Error> {
        store::sealed::json(&self.keys, sealed)
    }

    /// Keyed hash of a value within one dispute: the same value has another hash in the next.
    pub(super) fn hash(&self, dispute: &str, value: &Value) -> String {
        let hash = KeyedHash::new(&self.keys.derive("correction")).hex(&format!("{dispute}\n{value}"));
        let bytes = hex::decode(hash).unwrap_or_default();
        unlike_numbers(&bytes[..bytes.len().min(16)])
    }
}

/// One row about a dispute, beside the rows of the record that it is about.
pub(super) fn entry(kind: Kind, (event, system, dataset): (&str, &str, &str), body: Value) -> Entry {
    Entry {
        kind,
        event_id: event.to_owned(),
        system: system.to_owned(),
        bookdate: clock::iso_date(clock::today()),
        dataset: dataset.to_owned(),
        body,
    }
}

pub(super) fn failed(error: Error) -> Fault {
    error.fault()
}
