//! Who gives or takes access, or lets a load delete: a row among the decisions of the audit log.

use serde_json::Value;

use super::of_operator;
use crate::{
    Error, Tx,
    ledger::{Kind, chain::note},
};
use base::config::keys::Keys;

/// Who changes something, with the keys that sign the row about it.
#[derive(Clone, Copy)]
pub struct Actor<'a> {
    /// The user of a command, or the id of the key by which a partner has signed.
    pub name: &'a str,
    /// Without them the change is made, and leaves no row.
    pub keys: Option<&'a Keys>,
}

impl<'a> Actor<'a> {
    /// One whose changes stand in the ledger.
    pub fn new(name: &'a str, keys: &'a Keys) -> Self {
        Self { name, keys: Some(keys) }
    }

    /// One who sets up a sandbox, a measurement or a test.
    pub fn unrecorded(name: &'a str) -> Self {
        Self { name, keys: None }
    }

    /// Writes the row in the transaction of the change, after the change. `body` is an object with `decision` and what it concerns: no
    /// secret, nothing of a person. `system` is empty unless it concerns one.
    ///
    /// # Errors
    /// The store failed.
    pub async fn decided(self, tx: &mut Tx, system: &str, mut body: Value) -> Result<(), Error> {
        let Some(keys) = self.keys else { return Ok(()) };
        body["who"] = self.name.into();
        let entries = [of_operator(Kind::Decided, system, body)];
        Box::pin(note(&keys.ledger, tx, "operator", &entries)).await
    }
}
