//! Offline sales at pharmacy terminals ("tills"): the eligibility list that they download, and the sales that they upload.
//!
//! A terminal sells from its list, with a limit per sale and a limit per person between synchronisations (see [`list`]). It
//! uploads its sales in batches under its own sequence numbers (see [`sales`]). Aid that the hub would not have granted is
//! the county's loss, never the patient's.

mod intake;
mod list;
mod outcome;
mod sale;
mod sales;
mod unsynced;

use super::{Caller, contract::Contract};
use crate::{policy::Policy, repository::clearing::TerminalKey};

/// The pharmacy terminal that sent a batch, with its contract and the policy.
struct OfflineTerminal<'a> {
    caller: &'a Caller,
    name: &'a str,
    contract: &'a Contract,
    policy: &'a Policy,
    /// For a batch re-entered after a restore, when it first arrived, in Unix milliseconds.
    first_received_at: Option<i64>,
}

impl OfflineTerminal<'_> {
    fn key(&self) -> TerminalKey<'_> {
        TerminalKey { institution: &self.caller.institution, name: self.name }
    }
}
