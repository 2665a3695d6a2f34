//! The controls of the simulated banks in a partner sandbox.

use std::collections::BTreeMap;

use errors::{Code, Fault};

/// Error code: the sandbox has no such dataset, outcome, bank or bank behaviour.
pub const NOT_TRIGGERED: Code = Code::new(6901);

/// The names of the behaviours that a simulated bank can be set to.
const BANK_BEHAVIOURS: [&str; 6] = ["good", "down", "slow", "mistaken", "twice", "half"];

/// A callback that sets a simulated bank's behaviour by name.
pub type BankBehaviourSetter = Box<dyn Fn(&str) + Send + Sync>;

/// The controls of a sandbox's simulated banks, by bank code.
#[derive(Default)]
pub struct Sandbox {
    pub banks: BTreeMap<String, BankBehaviourSetter>,
}

/// Builds the error "the sandbox has no such `kind`", such as bank or outcome, and lists the `known` names as the expected
/// values.
pub(crate) fn unknown(kind: &str, known: &[&str]) -> Fault {
    Fault::new(NOT_TRIGGERED, format!("the sandbox has no such {kind}")).expected(format!("one of {}", known.join(", ")))
}

impl Sandbox {
    /// Sets the behaviour of a simulated bank for all its queries.
    ///
    /// # Errors
    /// The sandbox has no such bank or behaviour.
    pub fn behave(&self, bank: &str, behaviour: &str) -> Result<(), Fault> {
        let known: Vec<&str> = self.banks.keys().map(String::as_str).collect();
        let set_behaviour = self.banks.get(bank).ok_or_else(|| unknown("bank", &known))?;
        if !BANK_BEHAVIOURS.contains(&behaviour) {
            return Err(unknown("manner", &BANK_BEHAVIOURS));
        }
        set_behaviour(behaviour);
        Ok(())
    }
}
