//! Applies a correction: a record changed or dropped its ID number, and a reviewer confirms that the earlier number was a
//! mistake.
//!
//! The wrong number usually belonged to someone. The record leaves that person by a split and joins its own by a merge. Each
//! step can be undone.

use super::{Change, DecisionContext, review_tasks::revert_statement, undo::UNDONE};
use crate::{
    index::{
        StoreIndex, cleared_numbers, match_context::Statement, person_state::PersonState, remark::OTHER_NAME, review::ReviewTask,
    },
    linkage::{Record, score::NumberTrust},
};
use db::{Arg, Error, Tx};
use errors::{Code, Fault};
use model::{clock, event::PersonKey};

/// Error code: the review task is not about a record whose ID number has changed.
pub const NO_CORRECTION: Code = Code::new(5023);

/// The `cannot_link` reason for two persons separated by a correction.
const CORRECTED: &str = "corrected";

const OWNER: &str = "SELECT person_key FROM source_record WHERE reference_id = $1";
pub(super) const SELECT_STATEMENT: &str = "SELECT sealed FROM statement WHERE said_id = $1";
const RECORDS: &str = "SELECT s.reference_id, t.said_id, t.sealed, s.remarks FROM source_record s \
     JOIN statement t ON t.said_id = s.said_id WHERE s.person_key = $1";
const UPDATE_REVIEW_PERSONS: &str = "UPDATE review_item SET person_key = $2, other_key = $3 WHERE id = $1";
const RELEASE: &str = "UPDATE person_identifier SET active = 0 WHERE number_hash = $1 AND person_key = $2 AND active = 1";
/// Reopens the task of a correction that made a split but no merge, provided its record still has the reviewed statement.
const REOPEN: &str = "UPDATE review_item SET state = 'open', decision = '', note = '', closed_at = 0, person_key = $5, other_key = $5 \
     WHERE person_key IN ($1, $2) AND other_key = person_key AND decision = 'corrected' AND event_id = $3 AND closed_at >= $4 \
     AND EXISTS (SELECT 1 FROM source_record s WHERE s.reference_id = review_item.reference_id \
     AND s.said_id = review_item.said_id AND s.person_key = $5) RETURNING reference_id, said_id";
/// Closes the task that a correction raised because someone of another name holds the new number. While it is open, the death
/// of one person counts for the other.
const CLOSE_CLAIM_REVIEW: &str = "UPDATE review_item SET state = 'closed', decision = 'parted', closed_at = $5 \
     WHERE person_key = $1 AND reference_id = $2 AND said_id = $3 AND reason = $4 AND closed_at = 0 RETURNING other_key";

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
    /// Moves the reviewed record to the holder of its new ID number, or to a person of its own. Updates `item` to refer to
    /// these two persons.
    pub(in crate::index) async fn correct(&self, tx: &mut Tx, item: &mut ReviewTask, despite: bool) -> Result<(), Fault> {
        let old = PersonKey::from(read_one_text(tx, OWNER, &item.reference_id).await?);
        let statement =
            self.context.open(&item.said_id, &read_one_text(tx, SELECT_STATEMENT, &item.said_id).await?).map_err(failed)?;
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
        item.other_key = read_one_text(tx, OWNER, &item.reference_id).await?.into();
        item.person_key = holder.unwrap_or_else(|| item.other_key.clone());
        let sides = [item.id.as_str(), item.person_key.as_str(), item.other_key.as_str()];
        tx.execute(UPDATE_REVIEW_PERSONS, &sides.map(Arg::from)).await.map_err(failed)?;
        let parts = item.parted.iter().flat_map(|split_result| [&split_result.person_key, &split_result.split_key]);
        let mut persons: Vec<PersonKey> = parts.filter(|key| **key != item.other_key).cloned().collect();
        // A mark left by an earlier correction or an undone merge is not a reviewer's statement that the persons differ.
        let reasons = self.cannot_link_reasons(tx, &item.person_key, &item.other_key).await?;
        let despite = despite || reasons.iter().all(|reason| reason == CORRECTED || reason == UNDONE);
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

    /// Returns whether a record is still stored with the ID number that the review task would replace with `new`.
    fn awaits_correction(&self, record: &RecordWithStatement, item: &ReviewTask, new: Option<&str>) -> bool {
        match new {
            Some(new) => item.is_renumbering() && !record.statement.gives(new),
            None => cleared_numbers::cleared_review_id(&self.context, &record.id, &record.statement).as_ref() == Some(&item.id),
        }
    }

    /// Undoes the rest of a correction when its split is undone. Otherwise `person` would keep the new ID number as if it had
    /// been accepted.
    pub(super) async fn uncorrect(&self, tx: &mut Tx, split: &Change, person: &PersonKey) -> Result<(), Fault> {
        let args = [
            Arg::from(split.person_key.as_str()),
            Arg::from(split.other_key.as_str()),
            Arg::from(split.event_id.as_str()),
            Arg::Int(split.at),
            Arg::from(person.as_str()),
        ];
        let reopened = tx.read(REOPEN, &args).await.map_err(failed)?;
        for row in reopened {
            revert_statement(tx, row.str(0), row.str(1), split.at).await.map_err(failed)?;
            self.rebuild_one(tx, person).await?;
            let statement =
                self.context.open(row.str(1), &read_one_text(tx, SELECT_STATEMENT, row.str(1)).await?).map_err(failed)?;
            if let Some(number) = &statement.number {
                self.release(tx, std::slice::from_ref(person), &number.hash).await.map_err(failed)?;
            }
            let claim =
                [person.as_str().into(), row.text(0).into(), row.text(1).into(), OTHER_NAME.into(), Arg::Int(clock::millis())];
            let holders = tx.read(CLOSE_CLAIM_REVIEW, &claim).await.map_err(failed)?;
            let persons: db::Rows = holders.iter().map(|holder| holder.str(0)).chain([person.as_str()]).collect();
            versions::facts::mark_due(tx, persons).await.map_err(failed)?;
        }
        Ok(())
    }

    async fn load_record_statements(&self, tx: &mut Tx, person: &PersonKey) -> Result<Vec<RecordWithStatement>, Error> {
        let to_record = |row: &db::Row| {
            Ok(RecordWithStatement {
                id: row.text(0),
                statement: self.context.open(row.str(1), row.str(2))?,
                is_doubted: row.str(3).contains(OTHER_NAME),
            })
        };
        tx.read(RECORDS, &[person.as_str().into()]).await?.iter().map(to_record).collect()
    }

    /// Returns the holder of the statement's ID number if the name fits. If the holder has another name, returns the only
    /// claimant with the statement's name.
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

    /// Returns the IDs of the records to split off: the corrected record, and the records without an ID number that were
    /// linked because of it.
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

    /// Releases an ID number from each person whose records no longer give it. Otherwise the real owner's claims would go to
    /// that person, and a namesake would be merged with them.
    async fn release(&self, tx: &mut Tx, persons: &[PersonKey], number: &str) -> Result<(), Error> {
        for person in persons {
            if !self.load_record_statements(tx, person).await?.iter().any(|one| one.statement.gives(number)) {
                tx.execute(RELEASE, &[number.into(), person.as_str().into()]).await?;
            }
        }
        Ok(())
    }
}

pub(super) async fn read_one_text(tx: &mut Tx, sql: &'static str, id: &str) -> Result<String, Fault> {
    tx.read(sql, &[id.into()]).await.map_err(failed)?.first().map(|row| row.text(0)).ok_or_else(no_correction)
}

fn no_correction() -> Fault {
    Fault::new(NO_CORRECTION, "this review task is not about a record whose ID number changed").hint("accept or reject it")
}
