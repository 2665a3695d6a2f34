//! Manual merges and splits of persons, and undo of both manual and automatic ones.

mod assign_number;
mod change;
mod claims;
mod correct;
mod followup_reviews;
mod merged_numbers;
mod nameless;
mod rebuild;
mod reconsider_number;
mod records;
mod retired;
mod review_tasks;
mod sides;
mod split;
mod undo;

pub use crate::repository::changes::Change;
pub use change::NO_CHANGE;
pub use correct::NO_CORRECTION;
pub use split::SplitResult;
pub use undo::{ALREADY_UNDONE, HAS_DEPENDENTS, Undone};

use super::{StoreIndex, decision_lock, write};
use crate::repository::{self, Reader};
use db::Tx;
use errors::{Code, Fault};
use model::{clock, event::PersonKey};
use telemetry::log::redact_numbers;

/// Error code: no person has or had the key.
pub const NO_PERSON: Code = Code::new(5003);
/// Error code: both keys already belong to the same person.
pub const ALREADY_MERGED: Code = Code::new(5004);
/// Error code: a reviewer has marked the two persons as different.
pub const MARKED_DIFFERENT: Code = Code::new(5005);
/// Error code: the person has no such record, or the given text matches several.
pub const NO_RECORD: Code = Code::new(5006);
/// Error code: a split must leave records on both sides.
pub const NOTHING_LEFT: Code = Code::new(5007);

/// The context of a merge, split or undo: its ID in events and the ledger, and whether it overrides a reviewer.
#[derive(Debug, Clone, Default)]
pub struct DecisionContext {
    /// The decision's ID. It takes the place of the triggering event ID of an automatic decision.
    pub event: String,
    /// Proceed even if a reviewer marked the two persons as different.
    pub despite: bool,
}

/// The result of a merge.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Merged {
    pub person_key: PersonKey,
    pub retired_key: PersonKey,
    /// The change ID, used to undo the merge.
    pub change: String,
}

impl StoreIndex {
    /// Takes the lock that serialises identity decisions until the transaction ends. Returns the current key of the person who
    /// has or had `key`, and that person's sequence number (lower is older). Fails if the key is unknown.
    pub(super) async fn lock_person(&self, tx: &mut Tx, key: &PersonKey) -> Result<(PersonKey, i64), Fault> {
        repository::lock_and_increment(tx).await.map_err(|error| error.fault())?;
        let found = repository::active_person(Reader::Tx(tx), key).await.map_err(|error| error.fault())?;
        found.map(|person| (person.key, person.seq)).ok_or_else(|| no_person(key))
    }

    /// Merges two persons. The older key survives and the other becomes a redirect. A manual merge is allowed even if each
    /// has their own valid ID number.
    ///
    /// # Errors
    /// A person is unknown, the keys are the same person, a reviewer marked the two as different, or the database failed.
    pub async fn merge(
        &self,
        tx: &mut Tx,
        one: &PersonKey,
        other: &PersonKey,
        decision: &DecisionContext,
    ) -> Result<Merged, Fault> {
        let (one, other) = (self.lock_person(tx, one).await?, self.lock_person(tx, other).await?);
        if one.0 == other.0 {
            let fault = Fault::new(ALREADY_MERGED, "the two keys already belong to the same person");
            return Err(fault.hint("`civilhub citizen KEY` shows every key of a person"));
        }
        if !decision.despite && self.are_marked_different(tx, &one.0, &other.0).await? {
            let fault = Fault::new(MARKED_DIFFERENT, "a reviewer marked the two persons as different");
            return Err(
                fault.hint("`identity merge`, `review accept` and `review correct` override that decision with `--despite`")
            );
        }
        repository::lift_cannot_links(tx, &one.0, &other.0, clock::millis()).await.map_err(|error| error.fault())?;
        pin(tx, &one.0, &other.0).await?;
        let (new, old) = if one.1 < other.1 { (one, other) } else { (other, one) };
        let at = decision_lock::next_timestamp(tx).await.map_err(|error| error.fault())?;
        let merge =
            repository::Retirement { old: old.0.as_str(), new: new.0.as_str(), reason: "hand", event: &decision.event, at };
        let change = merge.change_id();
        write::retire(tx, vec![merge]).await.map_err(|error| error.fault())?;
        self.rebuild(tx, &[&new.0]).await?;
        Ok(Merged { person_key: new.0, retired_key: old.0, change })
    }

    /// Marks two persons as different, so that they are never merged automatically.
    ///
    /// # Errors
    /// The database failed.
    pub async fn mark_different(&self, tx: &mut Tx, one: &PersonKey, other: &PersonKey, reason: &str) -> Result<(), Fault> {
        pin(tx, one, other).await?;
        let (one, other) = if one <= other { (one, other) } else { (other, one) };
        repository::upsert_cannot_link(tx, one, other, reason, clock::millis()).await.map_err(|error| error.fault())
    }

    async fn are_marked_different(&self, tx: &mut Tx, one: &PersonKey, other: &PersonKey) -> Result<bool, Fault> {
        Ok(!self.cannot_link_reasons(tx, one, other).await?.is_empty())
    }

    /// Returns the reasons why two persons are marked as different. Empty if they are not.
    async fn cannot_link_reasons(&self, tx: &mut Tx, one: &PersonKey, other: &PersonKey) -> Result<Vec<String>, Fault> {
        repository::cannot_link_reasons(tx, one, other).await.map_err(|error| error.fault())
    }

    /// Recomputes a person's golden record and ID number ownership from their source records.
    pub(super) async fn rebuild_one(&self, tx: &mut Tx, key: &PersonKey) -> Result<(), Fault> {
        self.rebuild(tx, &[key]).await
    }
}

/// Pins the source records of two persons after a manual decision, so that they are never moved to another person
/// automatically. Also updates both persons' revision, so that routers reload them.
async fn pin(tx: &mut Tx, one: &PersonKey, other: &PersonKey) -> Result<(), Fault> {
    repository::pin_records(tx, [one, other].into_iter().collect()).await.map_err(|error| error.fault())?;
    repository::touch_persons(tx, [one, other].into_iter().collect()).await.map_err(|error| error.fault())
}

/// Builds the error for an unknown person key. Digits are redacted, because the user may have typed a citizen's ID number.
pub fn no_person(key: &PersonKey) -> Fault {
    Fault::new(NO_PERSON, format!("no person has the key `{}`", redact_numbers(key.as_str())))
        .hint("person keys appear in deliveries, and `civilhub trace` shows them")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_number_given_as_a_key_is_redacted() {
        let key = "0190a1b2-1234-7000-8000-138001380001";
        assert!(no_person(&key.into()).message.contains(key));
        assert_eq!(no_person(&"220171197001010053".into()).message, "no person has the key `***`");
    }
}
