//! Recomputes the data derived from a person's source records: the golden record and the ownership of ID numbers.

use std::collections::{BTreeMap, BTreeSet};

use crate::index::{
    StoreIndex, match_context,
    person_state::{PersonState, SourcedStatement},
    remark::OTHER_NAME,
    standard::Number,
    write, zero_numbers,
};
use crate::repository;
use db::{Error, Tx};
use errors::Fault;
use model::{clock, event::PersonKey};

/// A source record's claim to an ID number.
struct Claim {
    number: Number,
    event: String,
}

/// A source record with its person's index, its remarks and its claim to an ID number.
struct ClaimingRecord {
    person: usize,
    reference: String,
    remarks: String,
    claim: Option<Claim>,
}

impl StoreIndex {
    /// Recomputes the golden records and ID numbers of persons from their source records. If two of them give the same
    /// number, the first in `persons` gets it.
    pub(super) async fn rebuild(&self, tx: &mut Tx, persons: &[&PersonKey]) -> Result<(), Fault> {
        self.derive(tx, persons).await.map_err(|error| error.fault())
    }

    async fn derive(&self, tx: &mut Tx, persons: &[&PersonKey]) -> Result<(), Error> {
        let (mut states, records) = self.load_records_and_claims(tx, persons).await?;
        let owners = self.owners(tx, persons, &records).await?;
        let (mut remarks, mut doubted) = (Vec::new(), BTreeSet::new());
        for record in &records {
            let Some(claim) = &record.claim else { continue };
            let theirs = owners.get(&claim.number.hash).is_some_and(|owner| owner == persons[record.person].as_str());
            let mut remark_set: BTreeSet<&str> = record.remarks.split(' ').filter(|remark| !remark.is_empty()).collect();
            let changed = if theirs { remark_set.remove(OTHER_NAME) } else { remark_set.insert(OTHER_NAME) };
            if changed {
                let text = remark_set.into_iter().collect::<Vec<_>>().join(" ");
                remarks.push(repository::RecordRemarks { record_id: &record.reference, remarks: text });
            }
            doubted.extend((!theirs).then_some((record.person, claim.number.hash.as_str())));
        }
        for (person, state) in states.iter_mut().enumerate() {
            for sourced in &mut state.statements {
                sourced.doubted =
                    sourced.statement.number.as_ref().is_some_and(|number| doubted.contains(&(person, &number.hash)));
            }
        }
        repository::set_remarks(tx, &remarks).await?;
        self.save_states(tx, &states).await
    }

    /// Loads the source records of `persons`. Returns one state per person, in the same order, and every record with the ID
    /// number that it claims.
    async fn load_records_and_claims(
        &self,
        tx: &mut Tx,
        persons: &[&PersonKey],
    ) -> Result<(Vec<PersonState>, Vec<ClaimingRecord>), Error> {
        let mut states: Vec<PersonState> = persons.iter().map(|key| PersonState::existing((*key).clone(), 0)).collect();
        let mut records = Vec::new();
        for row in repository::records_to_rebuild(tx, persons).await? {
            let Some(person) = persons.iter().position(|known| known.as_str() == row.person_key) else { continue };
            states[person].seq = row.seq;
            let Some(sealed) = row.sealed else { continue };
            let statement = self.context.open(&row.statement_id, &sealed)?.into();
            let sourced = SourcedStatement {
                statement,
                system: row.system.into(),
                at: row.stated_at,
                records: 1,
                doubted: false,
                pinned: false,
            };
            let claim = sourced.statement.number.clone().map(|number| Claim { number, event: row.event_id });
            records.push(ClaimingRecord { person, reference: row.id, remarks: row.remarks, claim });
            states[person].statements.push(sourced);
        }
        Ok((states, records))
    }

    /// Stores who holds each ID number in `records`, and returns a map from number hash to the holder's person key. A holder
    /// outside `persons` keeps the number. Otherwise the first claimant in `persons` gets it.
    async fn owners(
        &self,
        tx: &mut Tx,
        persons: &[&PersonKey],
        records: &[ClaimingRecord],
    ) -> Result<BTreeMap<String, String>, Error> {
        let mut claims: BTreeMap<&str, (usize, &Claim)> = BTreeMap::new();
        for (person, claim) in records.iter().filter_map(|record| Some((record.person, record.claim.as_ref()?))) {
            let slot = claims.entry(&claim.number.hash).or_insert((person, claim));
            if person < slot.0 {
                *slot = (person, claim);
            }
        }
        let holders = repository::number_holders(tx, &Vec::from_iter(claims.keys().copied())).await?;
        let mut owners: BTreeMap<String, String> = holders.into_iter().map(|holder| (holder.hash, holder.key)).collect();
        let (mut moved, mut added) = (Vec::new(), Vec::new());
        for (hash, (person, claim)) in claims {
            let claimant = persons[person].as_str();
            match owners.get(hash) {
                Some(holder) if holder == claimant || !persons.iter().any(|key| key.as_str() == holder) => continue,
                Some(_) => moved.push(repository::NumberTransfer { hash, to: claimant }),
                None => {
                    let sealed = self.context.keys.seal(match_context::NUMBER, &claim.number.text)?;
                    let (key, class) = (persons[person], claim.number.class.as_str());
                    added.push(repository::NewNumber { hash, key, sealed, class, event: &claim.event });
                }
            }
            owners.insert(hash.to_owned(), claimant.to_owned());
        }
        repository::transfer_numbers(tx, &moved).await?;
        repository::insert_unheld_numbers(tx, &added, clock::millis()).await?;
        Ok(owners)
    }

    async fn save_states(&self, tx: &mut Tx, states: &[PersonState]) -> Result<(), Error> {
        repository::update_profiles(tx, &write::golden_rows(states.iter(), &self.context)?).await?;
        repository::upsert_zero_number_claims(tx, &zero_numbers::claims(states.iter(), &self.context)).await
    }
}
