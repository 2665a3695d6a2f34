//! Applies a correction: a record changed or dropped its ID number, and a reviewer confirms that the earlier number was a
//! mistake.
//!
//! The wrong number usually belonged to someone. The record leaves that person by a split and joins its own by a merge. Each
//! step can be undone.

use super::{Change, DecisionContext};
use crate::repository::{self, Reader};
use crate::{
    index::{
        StoreIndex, cleared_numbers, match_context::Statement, person_state::PersonState, remark::OTHER_NAME, review::ReviewTask,
    },
    linkage::{Record, score::NumberTrust},
};
use db::{Error, Tx};
use errors::{Code, Fault};
use model::{clock, event::PersonKey};

/// Error code: the review task is not about a record whose ID number has changed.
pub const NO_CORRECTION: Code = Code::new(5023);

/// The `cannot_link` reason for two persons separated by a correction.
const CORRECTED: &str = "corrected";

/// A source record with its current statement.
struct RecordWithStatement {
    id: String,
    statement: Statement,
    is_doubted: bool,
}

impl RecordWithStatement {
    fn number(&self) -> Option<&str> {
        self.statement.number.as_ref().filter(|_| !self.is_doubted).map(|number| number.hash.as_str())
    }
}

fn failed(error: Error) -> Fault {
    error.fault()
}

impl StoreIndex {
    /// Applies a reviewer's answer that a source record's new ID number corrects a wrong one. Moves the record to the holder of
    /// the new number, or to a new person, and updates the person keys in the review task `item`. With `despite`, the record
    /// joins the holder even if a reviewer marked the two as different.
    pub(in crate::index) async fn correct(&self, tx: &mut Tx, item: &mut ReviewTask, despite: bool) -> Result<(), Fault> {
        let old = record_owner(tx, &item.reference_id).await?;
        let statement = self.context.open(&item.said_id, &sealed_statement(tx, &item.said_id).await?).map_err(failed)?;
        let number = statement.number.as_ref().map(|number| number.hash.as_str());
        let all = self.load_record_statements(tx, &old).await.map_err(failed)?;
        let reviewed = all
            .iter()
            .find(|one| one.id == item.reference_id && self.awaits_correction(one, item, number))
            .ok_or_else(no_correction)?;
        let holder = self.fitting_holder(tx, &statement).await.map_err(failed)?;
        let (moving, decision) =
            (self.records_to_split(&all, reviewed, &statement), DecisionContext { event: item.event_id.clone(), despite: true });
        if moving.len() < all.len() && holder.as_ref() != Some(&old) {
            let both: db::Rows = holder.iter().chain([&old]).collect();
            versions::facts::lock_for_persons(tx, both).await.map_err(failed)?;
            let split_result = self.split(tx, &old, &moving, false, &decision).await?;
            self.mark_different(tx, &split_result.person_key, &split_result.split_key, CORRECTED).await?;
            item.parted = Some(split_result);
        }
        item.other_key = record_owner(tx, &item.reference_id).await?;
        item.person_key = holder.unwrap_or_else(|| item.other_key.clone());
        repository::set_review_persons(tx, &item.id, &item.person_key, &item.other_key).await.map_err(failed)?;
        let parts = item.parted.iter().flat_map(|split_result| [&split_result.person_key, &split_result.split_key]);
        let mut persons: Vec<PersonKey> = parts.filter(|key| **key != item.other_key).cloned().collect();
        // A mark left by an earlier correction or an undone merge is not a reviewer's statement that the persons differ.
        let reasons = self.cannot_link_reasons(tx, &item.person_key, &item.other_key).await?;
        let despite = despite || reasons.iter().all(|reason| reason == CORRECTED || reason == repository::UNDONE);
        let owner = self.accept(tx, item, despite).await?;
        persons.push(owner.clone());
        // The split may have left the earlier number with the record that gave it at that time.
        self.rebuild(tx, &persons.iter().collect::<Vec<_>>()).await?;
        if let Some(mistake) = reviewed.number() {
            self.release(tx, &persons, mistake).await.map_err(failed)?;
            Box::pin(self.reassign_released_number(tx, &persons, mistake)).await?;
        }
        if let Some(number) = number {
            Box::pin(self.open_claim_review(tx, &owner, number)).await.map_err(failed)?;
        }
        versions::facts::mark_due(tx, persons.iter().collect()).await.map_err(failed)
    }

    /// Returns whether a source record is still stored with the ID number that the review task would replace. `new` is the hash
    /// of the replacement, or `None` if the source cleared the number.
    fn awaits_correction(&self, record: &RecordWithStatement, item: &ReviewTask, new: Option<&str>) -> bool {
        match new {
            Some(new) => item.is_renumbering() && !record.statement.gives(new),
            None => cleared_numbers::cleared_review_id(&self.context, &record.id, &record.statement).as_ref() == Some(&item.id),
        }
    }

    /// Undoes an ID number correction after its `split` was reversed: reopens the review task, restores the record's earlier
    /// attributes, and takes the new number away from `person`. Otherwise `person` would keep that number as if a reviewer had
    /// accepted it.
    pub(super) async fn uncorrect(&self, tx: &mut Tx, split: &Change, person: &PersonKey) -> Result<(), Fault> {
        let reopened = repository::reopen_correction(tx, split, person).await.map_err(failed)?;
        for row in reopened {
            repository::revert_statement(tx, row.record_id.as_str(), row.statement_id.as_str(), split.at)
                .await
                .map_err(failed)?;
            self.rebuild_one(tx, person).await?;
            let statement = self
                .context
                .open(row.statement_id.as_str(), &sealed_statement(tx, row.statement_id.as_str()).await?)
                .map_err(failed)?;
            if let Some(number) = &statement.number {
                self.release(tx, std::slice::from_ref(person), &number.hash).await.map_err(failed)?;
            }
            let holders = repository::close_claim_review(tx, person, &row, OTHER_NAME, clock::millis()).await.map_err(failed)?;
            let persons: db::Rows = holders.iter().map(String::as_str).chain([person.as_str()]).collect();
            versions::facts::mark_due(tx, persons).await.map_err(failed)?;
        }
        Ok(())
    }

    async fn load_record_statements(&self, tx: &mut Tx, person: &PersonKey) -> Result<Vec<RecordWithStatement>, Error> {
        let to_record = |row: repository::StatedRecord| {
            Ok(RecordWithStatement {
                id: row.id,
                statement: self.context.open(row.statement.id.as_str(), row.statement.sealed.as_str())?,
                is_doubted: row.remarks.contains(OTHER_NAME),
            })
        };
        repository::stated_records(tx, person).await?.into_iter().map(to_record).collect()
    }

    /// Finds the person whom a record should join after its ID number was corrected to the one in `statement`. That is the
    /// number's holder, unless the names conflict. If they do, it is the person with the record's name who claims only this
    /// number. Returns `None` if nobody holds the number, or there is not exactly one such claimant.
    async fn fitting_holder(&self, tx: &mut Tx, statement: &Statement) -> Result<Option<PersonKey>, Error> {
        let Some(number) = statement.number.as_ref().map(|number| number.hash.as_str()) else { return Ok(None) };
        let Some(holder) = self.load_number_holder(tx, number).await? else { return Ok(None) };
        if self.number_trust_for(statement, &holder) != NumberTrust::Clash {
            return Ok(Some(holder.key.clone()));
        }
        let mut waiting = self.claimants(tx, &holder.key, number).await?;
        waiting.retain(|state| state.gives_only(number) && self.number_trust_for(statement, state) == NumberTrust::Sure);
        Ok(waiting.first().filter(|_| waiting.len() == 1).map(|state| state.key.clone()))
    }

    fn number_trust_for(&self, statement: &Statement, state: &PersonState) -> NumberTrust {
        let mut engine = self.context.engine();
        let person = engine.add_stored_person(state.to_engine_person());
        engine.number_trust(&statement.record, person)
    }

    /// Returns the IDs of the source records that leave a person when the ID number of the record `reviewed` is corrected. They
    /// are that record, and the records in `all` that have no ID number and were linked because of it. `statement` holds the
    /// corrected attributes.
    fn records_to_split(
        &self,
        all: &[RecordWithStatement],
        reviewed: &RecordWithStatement,
        statement: &Statement,
    ) -> Vec<String> {
        let engine = self.context.engine();
        let staying: Vec<&Record> =
            all.iter().filter(|one| one.id != reviewed.id && one.number().is_some()).map(|one| &*one.statement.record).collect();
        let follows = |one: &RecordWithStatement| {
            one.number().is_none()
                && engine.moves_with_correction(&one.statement.record, [&reviewed.statement.record, &statement.record], &staying)
        };
        all.iter().filter(|one| one.id == reviewed.id || follows(one)).map(|one| one.id.clone()).collect()
    }

    /// Takes the ID number with this hash away from each of `persons` whose source records no longer contain it. Otherwise the
    /// real owner's claims would go to that person, and a namesake would be merged with them.
    async fn release(&self, tx: &mut Tx, persons: &[PersonKey], number: &str) -> Result<(), Error> {
        for person in persons {
            if !self.load_record_statements(tx, person).await?.iter().any(|one| one.statement.gives(number)) {
                repository::release_number(tx, number, person).await?;
            }
        }
        Ok(())
    }
}

async fn record_owner(tx: &mut Tx, record: &str) -> Result<PersonKey, Fault> {
    repository::record_owner(tx, record).await.map_err(failed)?.ok_or_else(no_correction)
}

pub(super) async fn sealed_statement(tx: &mut Tx, id: &str) -> Result<String, Fault> {
    repository::sealed_statement(Reader::Tx(tx), id).await.map_err(failed)?.ok_or_else(no_correction)
}

fn no_correction() -> Fault {
    Fault::new(NO_CORRECTION, "this review task is not about a record whose ID number changed").hint("accept or reject it")
}
