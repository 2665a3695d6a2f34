//! Reconsiders who owns an ID number after a review answer. The holder may now have another number, or be known to differ
//! from a claimant.

use std::sync::Arc;

use crate::repository;
use crate::{
    index::{StoreIndex, load, match_context::Statement, memory_index::seq_index, person_state::PersonState, remark::OTHER_NAME},
    linkage::dispute::Dispute,
};
use db::{Error, Tx};
use errors::Fault;
use model::{clock, event::PersonKey};

impl StoreIndex {
    /// Transfers one of `holder`'s ID numbers to another person whose source records are better evidence for it, if there is
    /// exactly one such person. Numbers that a reviewer assigned never move.
    pub(in crate::index) async fn reconsider_numbers(&self, tx: &mut Tx, holder: &PersonKey) -> Result<(), Fault> {
        let sides = self.disputants(tx, holder).await.map_err(|error| error.fault())?;
        let Some(holder_state) = sides.iter().find(|state| state.key == *holder) else { return Ok(()) };
        for number in holder_state.numbers.iter().filter(|number| !holder_state.is_manually_assigned(number)) {
            let mut better = Vec::new();
            for claimant in sides.iter().filter(|state| state.key != *holder) {
                let Some(statement) = sole_claim(claimant, number) else { continue };
                // The mark matters only if the claimant has more sources. Skip the query otherwise, because thousands may
                // give a made-up number.
                let are_different = claimant.sources(number) > holder_state.sources(number)
                    && self.are_marked_different(tx, holder, &claimant.key).await?;
                better
                    .extend(self.is_better(number, statement, [holder_state, claimant], are_different).then_some(&claimant.key));
            }
            if let [claimant] = better[..] {
                if holder_state.numbers.len() > 1 || holder_state.best_statement_with(number).is_none() {
                    close_number_review(tx, [claimant, holder]).await.map_err(|error| error.fault())?;
                }
                // Transfer only one number at a time, because the holder having another may have been the reason.
                return self.rebuild(tx, &[claimant, holder]).await;
            }
        }
        Ok(())
    }

    pub(super) async fn disputants(&self, tx: &mut Tx, holder: &PersonKey) -> Result<Vec<Arc<PersonState>>, Error> {
        let seqs: Vec<u32> = repository::disputant_seqs(tx, holder, OTHER_NAME).await?.into_iter().map(seq_index).collect();
        load::read(tx, &self.context, &seqs).await
    }

    fn is_better(&self, number: &str, statement: &Statement, states: [&PersonState; 2], are_different: bool) -> bool {
        let mut engine = self.context.engine();
        let [holder, claimant] = states.map(|state| engine.add_stored_person(state.to_engine_person()));
        if are_different {
            engine.mark_different(holder, claimant);
        }
        let (bare, sources) = (
            states[0].without(number, &self.context.rules).to_engine_person(),
            states[1].sources(number).cmp(&states[0].sources(number)),
        );
        engine.settle(Dispute { number: &statement.record, holder, claimant, bare, holder_record: None, sources })
    }
}

/// Closes the review task between two persons once the ownership of the ID number is settled, and marks both for re-evaluation
/// by the supervision rules. While the task is open, the rules apply the death of one person to the other.
pub(super) async fn close_number_review(tx: &mut Tx, pair: [&PersonKey; 2]) -> Result<(), Error> {
    repository::close_pair_as_parted(tx, pair[0], pair[1], OTHER_NAME, clock::millis()).await?;
    let persons: db::Rows = pair.into_iter().collect();
    versions::facts::mark_due(tx, persons).await
}

/// Returns the attributes of the person's most complete source record with the ID number whose hash is `number`. Returns `None`
/// if no record has that number, or if any of the person's records has another number.
pub(super) fn sole_claim<'s>(state: &'s PersonState, number: &str) -> Option<&'s Arc<Statement>> {
    state.best_statement_with(number).filter(|_| state.gives_only(number))
}
