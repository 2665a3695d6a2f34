//! Assigns an ID number to a person by a reviewer's decision. This is needed when no record update will settle it: the
//! holder's record may be deleted, so its source has nothing to correct.
//!
//! Every record stays with its person and no key changes.

use super::{NO_CORRECTION, correct::sealed_statement, reconsider_number::close_number_review};
use crate::index::{StoreIndex, load, memory_index::seq_index, person_state::PersonState, review::ReviewTask};
use crate::repository::{self, Reader};
use db::{Error, Tx};
use errors::Fault;
use model::event::PersonKey;

impl StoreIndex {
    /// Recomputes the golden records and ID numbers of `kept` and `new`, the two persons that result from a split. If an ID
    /// number that a reviewer assigned to `kept` moves to `new`, it stays marked as manually assigned.
    pub(super) async fn rebuild_parts(&self, tx: &mut Tx, kept: &PersonKey, new: &PersonKey) -> Result<(), Fault> {
        let awarded = repository::awarded_numbers(tx, kept).await.map_err(|error| error.fault())?;
        self.rebuild(tx, &[kept, new]).await?;
        for number in awarded {
            repository::keep_awarded(tx, &number, new).await.map_err(|error| error.fault())?;
        }
        Ok(())
    }

    /// Assigns the ID number of a review task to `to`, and marks the two persons as different. The number must be held by
    /// `from` or by nobody.
    pub(in crate::index) async fn assign_number(
        &self,
        tx: &mut Tx,
        item: &ReviewTask,
        from: &PersonKey,
        to: &PersonKey,
    ) -> Result<(), Fault> {
        let failed = |error: Error| error.fault();
        let ((from, from_seq), (to, to_seq)) = (self.lock_person(tx, from).await?, self.lock_person(tx, to).await?);
        let statement = self.context.open(&item.said_id, &sealed_statement(tx, &item.said_id).await?).map_err(failed)?;
        let number = &statement.number.as_ref().ok_or_else(cannot_assign)?.hash;
        let states = load::read(tx, &self.context, &[seq_index(from_seq), seq_index(to_seq)]).await.map_err(failed)?;
        let has = |key: &PersonKey| states.iter().any(|state| state.key == *key && state.numbers.contains(number));
        let claims = states.iter().any(|state| state.key == to && may_be_assigned(state, number));
        let is_free = self.load_number_holder(tx, number).await.map_err(failed)?.is_none();
        if !(claims && (is_free || has(&from))) {
            return Err(cannot_assign());
        }
        if is_free {
            self.rebuild_one(tx, &to).await?;
        }
        self.mark_different(tx, &from, &to, "review").await?;
        repository::award_number(tx, number, &to).await.map_err(failed)?;
        // Rebuild separately. Together, the first person would get every number that both give.
        self.rebuild_one(tx, &from).await?;
        self.rebuild_one(tx, &to).await?;
        close_number_review(tx, [&to, &from]).await.map_err(failed)
    }

    /// Returns whether the review task's ID number could be assigned to `to` now: `from` or nobody holds it, and `to` holds no
    /// number but has a source record with this one.
    pub(in crate::index) async fn can_assign_number(
        &self,
        item: &ReviewTask,
        from: &PersonKey,
        to: &PersonKey,
    ) -> Result<bool, Error> {
        let reader = || Reader::Store(&self.store);
        let Some(sealed) = repository::sealed_statement(reader(), &item.said_id).await? else { return Ok(false) };
        let Some(number) = self.context.open(&item.said_id, &sealed)?.number else { return Ok(false) };
        let Some(from) = repository::active_person(reader(), from).await? else { return Ok(false) };
        let Some(to) = repository::active_person(reader(), to).await? else { return Ok(false) };
        let holder = repository::number_holder_seq(reader(), &number.hash).await?;
        let state = load::read_one(&self.store, &self.context, seq_index(to.seq)).await?;
        Ok(holder.is_none_or(|holder| holder == from.seq) && state.is_some_and(|state| may_be_assigned(&state, &number.hash)))
    }
}

/// Returns whether the person holds no ID number yet and has a source record with the number whose hash is `number`. Giving
/// someone a second number is a separate decision.
fn may_be_assigned(state: &PersonState, number: &str) -> bool {
    state.numbers.is_empty() && state.best_statement_with(number).is_some()
}

fn cannot_assign() -> Fault {
    Fault::new(
        NO_CORRECTION,
        "the number has a different holder now, or the other person has another number or no longer gives this one",
    )
    .hint("`civilhub citizen KEY` shows each person's numbers and records")
}
