//! Records in the audit log who made an administrative decision, such as granting access or approving a load's deletes.

use serde_json::Value;

use crate::{Entry, Kind, chain::append_shared};
use db::{Error, Tx};
use model::clock;
use settings::keys::Keys;

/// The author of a change, with the keys that sign its audit log entry.
#[derive(Clone, Copy)]
pub struct Actor<'a> {
    /// The user who ran the command, or the id of the key that a partner signed with.
    pub name: &'a str,
    /// The signing keys. Without them, the change is not recorded in the audit log.
    pub keys: Option<&'a Keys>,
}

impl<'a> Actor<'a> {
    /// Creates the author `name` of an administrative change, whose decisions are written to the audit ledger and signed with
    /// `keys`.
    pub fn new(name: &'a str, keys: &'a Keys) -> Self {
        Self { name, keys: Some(keys) }
    }

    /// Creates the author `name` of an administrative change, whose decisions are not written to the audit ledger. For
    /// sandboxes, benchmarks and tests.
    pub fn unrecorded(name: &'a str) -> Self {
        Self { name, keys: None }
    }

    /// Appends a `decided` entry with this actor's name to the audit ledger, in the transaction of the change. Call it after
    /// making the change. Does nothing for an actor without keys.
    ///
    /// `body` is an object with `decision` and its subject, and must contain no secrets or personal data. `system` is the
    /// source system that the change concerns, or empty.
    ///
    /// # Errors
    /// The database failed.
    pub async fn record_decision(self, tx: &mut Tx, system: &str, mut body: Value) -> Result<(), Error> {
        let Some(keys) = self.keys else { return Ok(()) };
        body["who"] = self.name.into();
        let entries = [operator_entry(Kind::Decided, system, body)];
        Box::pin(append_shared(&keys.ledger, tx, "operator", &entries)).await
    }
}

/// Builds a ledger entry for an operator action that concerns no record.
pub fn operator_entry(kind: Kind, system: &str, body: serde_json::Value) -> Entry {
    let (event_id, dataset) = (String::new(), String::new());
    Entry { kind, event_id, system: system.to_owned(), bookdate: clock::iso_date(clock::today()), dataset, body }
}
