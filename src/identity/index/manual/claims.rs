//! Handles claims to ID numbers that are still taken while corrections are being reviewed.
//!
//! After a shifted column, each person has the next person's number, and reviews are answered in any order. A person whose
//! true number is taken claims it as a new record would, and gets it when it is released.

use std::sync::Arc;

use serde_json::Value;

use super::reconsider_number::{close_number_review, sole_claim};
use crate::{
    index::{
        Evidence, StoreIndex, load, memory_index::seq_index, person_state::PersonState, remark::OTHER_NAME, shared::OPEN, write,
    },
    linkage::score::NumberTrust,
};
use db::{Arg, Error, Row, Tx};
use errors::Fault;
use model::{clock, event::PersonKey};

pub(super) const HOLDER: &str = "SELECT p.seq FROM person_identifier i JOIN person p ON p.person_key = i.person_key \
     WHERE i.number_hash = $1 AND i.active = 1";
const SELECT_PERSON_SEQ: &str = "SELECT seq FROM person WHERE person_key = $1";
/// Selects a person's record that makes a given statement, and the event in which it last started to.
pub(super) const RECORD_BY_STATEMENT: &str = "SELECT s.reference_id, s.system, COALESCE((SELECT h.event_id FROM said h \
     WHERE h.reference_id = s.reference_id AND h.said_id = s.said_id ORDER BY h.at DESC LIMIT 1), s.event_id), s.said_id \
     FROM source_record s WHERE s.person_key = $1 AND s.said_id = $2 ORDER BY s.linked_at LIMIT 1";

impl StoreIndex {
    /// Loads the person who holds the ID number with this hash.
    pub(super) async fn load_number_holder(&self, tx: &mut Tx, number: &str) -> Result<Option<Arc<PersonState>>, Error> {
        self.load_person_by(tx, HOLDER, number).await
    }

    async fn load_person_by(&self, tx: &mut Tx, sql: &'static str, id: &str) -> Result<Option<Arc<PersonState>>, Error> {
        let persons: Vec<u32> = tx.read(sql, &[id.into()]).await?.iter().map(|row| seq_index(row.int(0))).collect();
        Ok(load::read(tx, &self.context, &persons).await?.pop())
    }

    /// Returns the persons without an ID number who were reviewed for giving this number of `holder`, oldest first.
    pub(super) async fn claimants(&self, tx: &mut Tx, holder: &PersonKey, number: &str) -> Result<Vec<Arc<PersonState>>, Error> {
        let mut sides = self.disputants(tx, holder).await?;
        sides.retain(|state| state.key != *holder && state.best_statement_with(number).is_some());
        Ok(sides)
    }

    /// Gives an ID number that these persons released to a waiting claimant, and opens new review tasks for the other
    /// claimants.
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

    /// Chooses the claimant who gets a released ID number: the first who fits it and gives no other. Returns `None` if
    /// claimants with different names fit, because a child may have arrived before its mother.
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

    /// Opens a review task for a person who has no ID number and gives one that another person holds, unless that task is
    /// already open.
    pub(super) async fn open_claim_review(&self, tx: &mut Tx, person: &PersonKey, number: &str) -> Result<(), Error> {
        let claimant =
            self.load_person_by(tx, SELECT_PERSON_SEQ, person.as_str()).await?.filter(|state| state.numbers.is_empty());
        let Some((claimant, holder)) = claimant.zip(self.load_number_holder(tx, number).await?) else { return Ok(()) };
        let Some(statement) = claimant.best_statement_with(number) else { return Ok(()) };
        let open = tx.read(OPEN, &[Arg::rows([person])]).await?;
        if open.iter().any(|row| [row.str(1), row.str(2), row.str(3)] == [OTHER_NAME, person.as_str(), holder.key.as_str()]) {
            return Ok(());
        }
        let records = tx.read(RECORD_BY_STATEMENT, &[person.as_str().into(), statement.id.as_str().into()]).await?;
        let rows: Vec<Value> = records.iter().map(|record| self.claim_row([&*claimant, &*holder], number, record)).collect();
        write::execute_json_rows(tx, write::ADD_REVIEWS, rows, "id", &[clock::millis().into()]).await?;
        versions::facts::mark_due(tx, [person, &holder.key].into_iter().collect()).await
    }

    /// Builds the review task row for a claim, exactly as a batch would. `record` is a row of [`RECORD_BY_STATEMENT`].
    pub(super) fn claim_row(&self, [claimant, holder]: [&PersonState; 2], number: &str, record: &Row) -> Value {
        let engine = self.context.engine();
        let score = engine.scorer.score(&*claimant.profile, &*holder.profile, true);
        let id = write::review_id(&self.context, &[OTHER_NAME, claimant.key.as_str(), holder.key.as_str(), number]);
        let question = write::NewReviewTask {
            id: &id,
            reason: OTHER_NAME,
            persons: [claimant.key.as_str(), holder.key.as_str()],
            evidence: Evidence::Number,
            scored: Some((&engine.scorer, &score)),
            system: record.str(1),
            event: record.str(2),
            record: record.str(0),
            statement: record.str(3),
        };
        question.row(&self.context)
    }
}
