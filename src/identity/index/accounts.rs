//! Links the payees of bank files to beneficiaries by their bank account.
//!
//! A bank's payment line has only a name and an account, so matching cannot find its person and creates a new one. If a benefit
//! names the same account, the names decide:
//!
//! - The payee is merged into the only beneficiary whose name agrees.
//! - A similar name, or several beneficiaries with the name, raise a review task.
//! - Another name is a guardian or a shared account. The two persons stay related through the account.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;
use serde::Serialize;

use super::{
    Evidence, StoreIndex, decision_lock,
    match_context::Statement,
    remark::ACCOUNT_OF_SIMILAR_NAME,
    write::{self, NewReviewTask},
};
use crate::{
    linkage::name_agreement::NameAgreement,
    repository::{self, AccountPerson, Reader, RecordToRebuild},
};
use db::{Error, Tx};
use model::event::PersonKey;

/// An account with more entries than this, such as a village's, has too many namesakes to identify anybody.
const MAX_ENTRIES: i64 = 40;

/// Why a record names a person together with an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum AccountRole {
    /// The person's benefit is paid into the account.
    Beneficiary,
    /// A bank file names the person, and identifies them only by the account.
    Payee,
}

impl AccountRole {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Beneficiary => "beneficiary",
            Self::Payee => "payee",
        }
    }

    fn of(entry: &AccountPerson) -> Self {
        if entry.role == Self::Payee.as_str() { Self::Payee } else { Self::Beneficiary }
    }
}

/// A record's statement that a person uses a bank account.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccountMention {
    /// The keyed hash of the account number.
    pub account: String,
    pub person: PersonKey,
    pub role: AccountRole,
}

/// Another person who is named with one of a citizen's bank accounts.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct AccountRelation {
    pub person_key: PersonKey,
    pub role: AccountRole,
}

/// A payee who is not a beneficiary of the account, with those who are.
struct UnlinkedPayee<'a> {
    payee: &'a PersonKey,
    beneficiaries: Vec<&'a PersonKey>,
}

/// The source records of persons with their parsed statements, by person key.
type Records = FxHashMap<String, Vec<(RecordToRebuild, Statement)>>;

impl StoreIndex {
    /// See [`super::PersonIndex::accounts`].
    pub(super) async fn link_accounts(&self, mentions: &[AccountMention]) -> Result<BTreeMap<PersonKey, PersonKey>, Error> {
        let mentions: BTreeSet<_> = mentions.iter().map(|one| (&one.account, &one.person, one.role.as_str())).collect();
        let new = repository::unknown_account_persons(&self.store, mentions.into_iter().collect()).await?;
        if new.is_empty() {
            return Ok(BTreeMap::new());
        }
        let mut tx = self.store.begin().await?;
        repository::lock_decisions(&mut tx).await?;
        repository::insert_account_persons(&mut tx, new.iter().map(|one| (&one.account, &one.person, &one.role)).collect())
            .await?;
        let accounts: BTreeSet<&String> = new.iter().map(|one| &one.account).collect();
        let mut entries =
            repository::persons_of_accounts(Reader::Tx(&mut tx), accounts.into_iter().collect(), MAX_ENTRIES).await?;
        entries.sort();
        let unlinked: Vec<_> = entries.chunk_by(|one, other| one.account == other.account).flat_map(unlinked_payees).collect();
        let merged = if unlinked.is_empty() { BTreeMap::new() } else { Box::pin(self.link_payees(&mut tx, &unlinked)).await? };
        tx.commit().await?;
        Ok(merged)
    }

    /// Merges payees into beneficiaries or opens review tasks. Returns the beneficiary of each merged payee.
    async fn link_payees(&self, tx: &mut Tx, unlinked: &[UnlinkedPayee<'_>]) -> Result<BTreeMap<PersonKey, PersonKey>, Error> {
        let persons: BTreeSet<&PersonKey> =
            unlinked.iter().flat_map(|one| one.beneficiaries.iter().copied().chain([one.payee])).collect();
        let different = repository::cannot_links(Reader::Tx(tx), persons.iter().copied().collect()).await?;
        let are_different = |one: &PersonKey, other: &PersonKey| {
            let pair = [one.as_str(), other.as_str()];
            different.iter().any(|mark| pair.contains(&mark.one.as_str()) && pair.contains(&mark.other.as_str()))
        };
        let mut records = Records::default();
        for record in repository::records_to_rebuild(tx, &Vec::from_iter(persons)).await? {
            let Some(sealed) = &record.sealed else { continue };
            let statement = self.context.open(&record.statement_id, sealed)?;
            records.entry(record.person_key.clone()).or_default().push((record, statement));
        }
        let beneficiaries: BTreeSet<&PersonKey> = unlinked.iter().flat_map(|one| &one.beneficiaries).copied().collect();
        let (scorer, mut merges, mut reviews) = (self.context.engine().scorer, BTreeMap::new(), BTreeMap::new());
        for UnlinkedPayee { payee, beneficiaries: candidates } in unlinked {
            let Some(own @ [(source, _), ..]) = records.get(payee.as_str()).map(Vec::as_slice) else { continue };
            let agreement = |candidate: &PersonKey| {
                let theirs = records.get(candidate.as_str()).into_iter().flatten();
                theirs.flat_map(|(_, their)| own.iter().map(|(_, own)| scorer.name_agreement(&own.record, &their.record))).min()
            };
            let candidates = candidates.iter().filter(|candidate| !are_different(payee, candidate));
            let mut scored: Vec<_> = candidates.filter_map(|candidate| Some((agreement(candidate)?, *candidate))).collect();
            let best = scored.iter().map(|(agreement, _)| *agreement).min();
            scored.retain(|(agreement, _)| Some(*agreement) == best && *agreement != NameAgreement::Different);
            // A payee with more than a name has been identified by other records, which an account must not overrule.
            let is_only_a_name =
                own.iter().all(|(_, statement)| statement.attributes.is_only_a_name()) && !beneficiaries.contains(payee);
            if let [(NameAgreement::Equal | NameAgreement::Compatible, beneficiary)] = scored[..]
                && is_only_a_name
            {
                merges.entry(*payee).or_insert((beneficiary, source.event_id.as_str()));
                continue;
            }
            for (_, beneficiary) in scored {
                let id = write::review_id(&self.context, &[ACCOUNT_OF_SIMILAR_NAME, payee.as_str(), beneficiary.as_str()]);
                let task = NewReviewTask {
                    id: &id,
                    reason: ACCOUNT_OF_SIMILAR_NAME,
                    persons: [payee.as_str(), beneficiary.as_str()],
                    evidence: Evidence::Reference,
                    scored: None,
                    system: &source.system,
                    event: &source.event_id,
                    record: &source.id,
                    statement: &source.statement_id,
                };
                reviews.insert(id.clone(), task.row(&self.context));
            }
        }
        repository::insert_reviews(tx, &Vec::from_iter(reviews.into_values()), model::clock::millis()).await?;
        merge_payees(tx, &merges).await?;
        Ok(merges.into_iter().map(|(payee, (beneficiary, _))| (payee.clone(), beneficiary.clone())).collect())
    }

    /// Returns the other persons who are named with a bank account of the person with `keys`, the current key and all former
    /// ones. Accounts of very many persons are skipped.
    ///
    /// # Errors
    /// The database failed.
    pub async fn account_relations(&self, keys: &[&PersonKey]) -> Result<Vec<AccountRelation>, Error> {
        let own = repository::accounts_of_persons(&self.store, keys.iter().copied().collect()).await?;
        let accounts: BTreeSet<&String> = own.iter().map(|entry| &entry.account).collect();
        let entries =
            repository::persons_of_accounts(Reader::Store(&self.store), accounts.into_iter().collect(), MAX_ENTRIES).await?;
        let mut others: Vec<_> = entries
            .into_iter()
            .filter(|entry| !keys.contains(&&entry.person))
            .map(|entry| AccountRelation { role: AccountRole::of(&entry), person_key: entry.person })
            .collect();
        others.sort();
        others.dedup_by(|later, first| later.person_key == first.person_key);
        Ok(others)
    }
}

/// Returns the unlinked payees among the entries of one account. Returns none if the account has no beneficiary.
fn unlinked_payees(entries: &[AccountPerson]) -> Vec<UnlinkedPayee<'_>> {
    let with = |role: AccountRole| entries.iter().filter(move |entry| AccountRole::of(entry) == role).map(|entry| &entry.person);
    let beneficiaries: Vec<&PersonKey> = with(AccountRole::Beneficiary).collect();
    let payees = with(AccountRole::Payee).filter(|payee| !beneficiaries.is_empty() && !beneficiaries.contains(payee));
    payees.map(|payee| UnlinkedPayee { payee, beneficiaries: beneficiaries.clone() }).collect()
}

/// Merges each payee into their beneficiary, on account of the given event.
///
/// The beneficiary keeps their key and golden record, because more receivers know that key and a bank's spelling adds nothing.
/// The payee's records are pinned, or matching would move them to the next namesake.
async fn merge_payees(tx: &mut Tx, merges: &BTreeMap<&PersonKey, (&PersonKey, &str)>) -> Result<(), Error> {
    if merges.is_empty() {
        return Ok(());
    }
    repository::lock_and_increment(tx).await?;
    repository::pin_records(tx, merges.keys().copied().collect()).await?;
    let survivors: BTreeSet<&PersonKey> = merges.values().map(|(beneficiary, _)| *beneficiary).collect();
    repository::touch_persons(tx, survivors.into_iter().collect()).await?;
    let at = decision_lock::next_timestamp(tx).await?;
    let retirements = merges.iter().map(|(payee, (beneficiary, event))| repository::Retirement {
        old: payee.as_str(),
        new: beneficiary.as_str(),
        reason: "account",
        event,
        at,
    });
    write::retire(tx, retirements.collect()).await
}

#[cfg(test)]
mod tests;
