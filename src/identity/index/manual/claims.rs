//! Handles claims to ID numbers that are still taken while corrections are being reviewed.
//!
//! After a shifted column, each person has the next person's number, and reviews are answered in any order. A person whose
//! true number is taken claims it as a new record would, and gets it when it is released.

use std::sync::Arc;

use super::reconsider_number::{close_number_review, sole_claim};
use crate::repository::{self, Reader};
use crate::{
    index::{Evidence, StoreIndex, load, memory_index::seq_index, person_state::PersonState, remark::OTHER_NAME, write},
    linkage::score::NumberTrust,
};
use db::{Error, Tx};
use errors::Fault;
use model::{clock, event::PersonKey};

impl StoreIndex {
    /// Loads the person who holds the resident ID number whose hash is `number`, or `None` if nobody holds it.
    pub(super) async fn load_number_holder(&self, tx: &mut Tx, number: &str) -> Result<Option<Arc<PersonState>>, Error> {
        let seq = repository::number_holder_seq(Reader::Tx(tx), number).await?;
        self.load_person(tx, seq).await
    }

    async fn load_person(&self, tx: &mut Tx, seq: Option<i64>) -> Result<Option<Arc<PersonState>>, Error> {
        let persons: Vec<u32> = seq.into_iter().map(seq_index).collect();
        Ok(load::read(tx, &self.context, &persons).await?.pop())
    }

    /// Returns the persons who hold no ID number and had a review task with `holder` because their source records contain the
    /// ID number with hash `number`. Oldest person first.
    pub(super) async fn claimants(&self, tx: &mut Tx, holder: &PersonKey, number: &str) -> Result<Vec<Arc<PersonState>>, Error> {
        let mut sides = self.disputants(tx, holder).await?;
        sides.retain(|state| state.key != *holder && state.best_statement_with(number).is_some());
        Ok(sides)
    }

    /// Finds a new holder for an ID number that `persons` no longer hold. `number` is its hash. The number goes to a claimant
    /// (a person whose source records contain it) if one clearly fits.
    ///
    /// The claimants' review tasks against the former holders are closed, and replaced by tasks against any new holder. Does
    /// nothing if the number already has a holder.
    pub(super) async fn reassign_released_number(&self, tx: &mut Tx, persons: &[PersonKey], number: &str) -> Result<(), Fault> {
        let failed = |error: Error| error.fault();
        if self.load_number_holder(tx, number).await.map_err(failed)?.is_some() {
            return Ok(());
        }
        let mut waiting = Vec::new();
        for former in persons {
            for claimant in self.claimants(tx, former, number).await.map_err(failed)? {
                waiting.push((former, claimant));
            }
        }
        if let Some(new_holder) = self.choose_claimant(number, &waiting) {
            self.rebuild_one(tx, &new_holder).await?;
        }
        // Close the old tasks even if nobody gets the number. The claimants no longer share a number with its former holder.
        for (former, claimant) in waiting {
            close_number_review(tx, [&claimant.key, former]).await.map_err(failed)?;
            self.open_claim_review(tx, &claimant.key, number).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Chooses the new holder of an ID number that nobody holds any more. `waiting` has (former holder, claimant) pairs. Picks
    /// the first claimant whose attributes are consistent with the number and whose records contain no other.
    ///
    /// Returns `None` if nobody qualifies, or if claimants with different names do, because a child's record may have arrived
    /// before its mother's.
    fn choose_claimant(&self, number: &str, waiting: &[(&PersonKey, Arc<PersonState>)]) -> Option<PersonKey> {
        let mut engine = self.context.engine();
        let mut fitting = Vec::new();
        for (_, state) in waiting {
            let person = engine.add_stored_person(state.to_engine_person());
            let statement = sole_claim(state, number).filter(|statement| engine.may_have(&statement.record, person));
            fitting.extend(statement.map(|statement| (&state.key, person, statement)));
        }
        let (&(key, first, _), others) = fitting.split_first()?;
        others
            .iter()
            .all(|(.., statement)| engine.number_trust(&statement.record, first) == NumberTrust::Sure)
            .then(|| key.clone())
    }

    /// Opens a review task between `person`, who holds no ID number but has a source record with `number` (a hash), and that
    /// number's holder. Marks both for re-evaluation by the supervision rules. Does nothing if that task is already open.
    pub(super) async fn open_claim_review(&self, tx: &mut Tx, person: &PersonKey, number: &str) -> Result<(), Error> {
        let seq = repository::person_seq(tx, person).await?;
        let claimant = self.load_person(tx, seq).await?.filter(|state| state.numbers.is_empty());
        let Some((claimant, holder)) = claimant.zip(self.load_number_holder(tx, number).await?) else { return Ok(()) };
        let Some(statement) = claimant.best_statement_with(number) else { return Ok(()) };
        let open = repository::open_tasks(Reader::Tx(tx), [person].into_iter().collect()).await?;
        if open.iter().any(|row| {
            [row.reason.as_str(), row.person_key.as_str(), row.other_key.as_str()]
                == [OTHER_NAME, person.as_str(), holder.key.as_str()]
        }) {
            return Ok(());
        }
        let record = repository::record_by_statement(tx, person, &statement.id).await?;
        let task = record.map(|record| self.claim_row(&claimant, &holder, number, &record));
        repository::insert_reviews(tx, task.as_slice(), clock::millis()).await?;
        versions::facts::mark_due(tx, [person, &holder.key].into_iter().collect()).await
    }

    /// Builds the review task row for `claimant`, whose source record contains an ID number that `holder` holds. The row is
    /// identical to the one that automatic matching would create.
    pub(super) fn claim_row(
        &self,
        claimant: &PersonState,
        holder: &PersonState,
        number: &str,
        record: &repository::ClaimRecord,
    ) -> repository::NewReview {
        let engine = self.context.engine();
        let score = engine.scorer.score(&*claimant.profile, &*holder.profile, true);
        let id = write::review_id(&self.context, &[OTHER_NAME, claimant.key.as_str(), holder.key.as_str(), number]);
        let question = write::NewReviewTask {
            id: &id,
            reason: OTHER_NAME,
            persons: [claimant.key.as_str(), holder.key.as_str()],
            evidence: Evidence::Number,
            scored: Some((&engine.scorer, &score)),
            system: record.system.as_str(),
            event: record.event_id.as_str(),
            record: record.id.as_str(),
            statement: record.statement_id.as_str(),
        };
        question.row(&self.context)
    }
}
