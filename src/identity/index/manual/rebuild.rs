//! Recomputes the data derived from a person's source records: the golden record and the ownership of ID numbers.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::index::{
    StoreIndex, match_context,
    person_state::{PersonState, SourcedStatement},
    remark::OTHER_NAME,
    standard::Number,
    write, zero_numbers,
};
use db::{Arg, Error, Rows, Tx};
use errors::Fault;
use model::{clock, event::PersonKey};

const SELECT_RECORDS: &str = "SELECT p.person_key, p.seq, s.reference_id, s.system, s.said_at, s.remarks, s.event_id, w.said_id, w.sealed FROM {rows} \
     JOIN person p ON p.person_key = value ->> 'k' LEFT JOIN source_record s ON s.person_key = p.person_key \
     LEFT JOIN statement w ON w.said_id = s.said_id ORDER BY s.said_at, s.reference_id";
const HOLDERS: &str =
    "SELECT i.number_hash, i.person_key FROM {rows} JOIN person_identifier i ON i.number_hash = value ->> 'h' AND i.active = 1";
const ADD: &str = "INSERT INTO person_identifier (number_hash, person_key, number, class, active, event_id, since) \
     SELECT value ->> 'h', value ->> 'k', value ->> 'n', value ->> 'c', 1, value ->> 'e', $2 FROM {rows}";
const REMARK: &str = "UPDATE source_record SET remarks = value ->> 'm' FROM {rows} WHERE reference_id = value ->> 'r'";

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
                remarks.push(json!({"r": record.reference, "m": text}));
            }
            doubted.extend((!theirs).then_some((record.person, claim.number.hash.as_str())));
        }
        for (person, state) in states.iter_mut().enumerate() {
            for sourced in &mut state.statements {
                sourced.doubted =
                    sourced.statement.number.as_ref().is_some_and(|number| doubted.contains(&(person, &number.hash)));
            }
        }
        write::execute_json_rows(tx, REMARK, remarks, "r", &[]).await?;
        self.save_states(tx, &states).await
    }

    /// Loads the records of each person, with the ID numbers that they claim.
    async fn load_records_and_claims(
        &self,
        tx: &mut Tx,
        persons: &[&PersonKey],
    ) -> Result<(Vec<PersonState>, Vec<ClaimingRecord>), Error> {
        let mut states: Vec<PersonState> = persons.iter().map(|key| PersonState::existing((*key).clone(), 0)).collect();
        let mut records = Vec::new();
        let rows: Value = persons.iter().map(|key| json!({"k": key})).collect();
        for row in tx.read(SELECT_RECORDS, &[Arg::from(&rows)]).await? {
            let key = row.text(0);
            let Some(person) = persons.iter().position(|known| known.as_str() == key) else { continue };
            states[person].seq = row.int(1);
            let Some(sealed) = row.optional_text(8) else { continue };
            let statement = self.context.open(&row.text(7), &sealed)?.into();
            let sourced = SourcedStatement {
                statement,
                system: row.text(3).into(),
                at: row.int(4),
                records: 1,
                doubted: false,
                pinned: false,
            };
            let claim = sourced.statement.number.clone().map(|number| Claim { number, event: row.text(6) });
            records.push(ClaimingRecord { person, reference: row.text(2), remarks: row.text(5), claim });
            states[person].statements.push(sourced);
        }
        Ok((states, records))
    }

    /// Assigns each claimed ID number and returns the holders by number hash. A holder outside `persons` keeps the number.
    /// Otherwise the first claimant gets it.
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
        let rows: Value = claims.keys().map(|hash| json!({"h": hash})).collect();
        let holders = tx.read(HOLDERS, &[Arg::from(&rows)]).await?;
        let mut owners: BTreeMap<String, String> = holders.iter().map(|row| (row.text(0), row.text(1))).collect();
        let (mut moved, mut added) = (Rows::default(), Vec::new());
        for (hash, (person, claim)) in claims {
            let claimant = persons[person].as_str();
            match owners.get(hash) {
                Some(holder) if holder == claimant || !persons.iter().any(|key| key.as_str() == holder) => continue,
                Some(_) => moved.push((hash, claimant)),
                None => {
                    let sealed = self.context.keys.seal(match_context::NUMBER, &claim.number.text)?;
                    added
                        .push(json!({"h": hash, "k": claimant, "n": sealed, "c": claim.number.class.as_str(), "e": claim.event}));
                }
            }
            owners.insert(hash.to_owned(), claimant.to_owned());
        }
        write::execute_rows(tx, write::TRANSFER_NUMBERS, moved, &[]).await?;
        write::execute_json_rows(tx, ADD, added, "h", &[clock::millis().into()]).await?;
        Ok(owners)
    }

    async fn save_states(&self, tx: &mut Tx, states: &[PersonState]) -> Result<(), Error> {
        write::execute_rows(tx, write::CHANGE_PERSONS, write::golden_rows(states.iter(), &self.context)?, &[]).await?;
        write::execute_rows(tx, zero_numbers::CLAIM, zero_numbers::claims(states.iter(), &self.context), &[]).await
    }
}
