//! Determines from institution records which hospitals and pharmacies are under contract.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::Value;
use time::Date;

use super::{Caller, InstitutionApi};
use crate::{NO_CONTRACT, processing::Error};
use db::Store;
use errors::Fault;
use model::clock;
use settings::keys::Keys;
use versions::facts::past::{self, ContractTerm};
use versions::repository::facts;

/// The contract data from an institution's record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Contract {
    pub pharmacy: bool,
    /// Six-digit code of the institution's county.
    pub county: String,
    open: bool,
    terms: Vec<ContractTerm>,
}

impl Contract {
    pub(super) fn read(body: &Value) -> Option<Self> {
        let text = |field: &str| body[field].as_str().unwrap_or_default();
        let pharmacy = match text("type") {
            "PHARMACY" => true,
            "HOSPITAL" | "CLINIC" => false,
            _ => return None,
        };
        Some(Self {
            pharmacy,
            county: text("division_code").get(..6)?.to_owned(),
            open: body["designated"] == true && text("status") == "open",
            terms: past::terms(body),
        })
    }

    pub(crate) fn is_valid_on(&self, day: Date) -> bool {
        let day = clock::iso_date(day);
        self.open && self.terms.iter().any(|[from, to]| *from <= day && (to.is_empty() || day <= *to))
    }

    /// Returns the first of `days` that is the last day of a contract period: the contract is valid on it, but not on the next
    /// day. Returns `None` if there is no such day.
    fn ends(&self, days: &[Date]) -> Option<Date> {
        days.iter().copied().find(|day| self.is_valid_on(*day) && day.next_day().is_some_and(|next| !self.is_valid_on(next)))
    }
}

/// Returns the codes of the institutions whose contract ends without renewal within `within` days, including today, grouped
/// by last day.
///
/// # Errors
/// The database failed.
pub async fn contracts_ending(
    store: &Store,
    keys: &Keys,
    today: Date,
    within: usize,
) -> Result<BTreeMap<Date, Vec<String>>, db::Error> {
    // If several systems report an institution, the latest version wins, as in settlement calls.
    let mut contracts = BTreeMap::new();
    for fact in facts::institution_facts(store).await? {
        // Skip a record that cannot be decrypted. Settlement calls report it, and here it would hide all other results.
        let Ok(body) = db::sealed::json::<Value>(keys, &fact.encrypted_body) else { continue };
        contracts.extend(Contract::read(&body).map(|contract| (fact.code, contract)));
    }
    let days: Vec<Date> = std::iter::successors(Some(today), |day| day.next_day()).take(within).collect();
    let mut ending: BTreeMap<Date, Vec<String>> = BTreeMap::new();
    for (code, contract) in contracts {
        if let Some(last) = contract.ends(&days) {
            ending.entry(last).or_default().push(code);
        }
    }
    Ok(ending)
}

impl InstitutionApi {
    /// Returns the calling hospital's or pharmacy's contract to settle medical aid, or an error if it has none that is valid on
    /// `day`.
    pub(crate) async fn contract(&self, caller: &Caller, day: Date) -> Result<Contract, Error> {
        let found = self.contract_of(&caller.institution).await?;
        let no_contract =
            |message: &'static str| Fault::new(NO_CONTRACT, message).hint("contact the county's civil affairs bureau");
        match found.as_ref() {
            None => Err(no_contract("no hospital or pharmacy has this code").into()),
            Some(contract) if contract.is_valid_on(day) => Ok(contract.clone()),
            Some(_) => Err(no_contract("the institution is not under contract on this day").into()),
        }
    }

    pub(crate) async fn contract_of(&self, institution: &str) -> Result<Arc<Option<Contract>>, Error> {
        if let Some(cached) = self.contracts.get(institution) {
            return Ok(cached);
        }
        let found = Arc::new(self.recorded_after(institution, i64::MIN).await?);
        // Do not cache a miss, because the institution's record may arrive at any moment.
        if found.is_some() {
            self.contracts.insert(institution.to_owned(), Arc::clone(&found));
        }
        Ok(found)
    }

    /// Returns the contract that applies to a pharmacy's batch of offline sales which first arrived at `at` (Unix
    /// milliseconds), or `None` if the institution is unknown.
    ///
    /// If the pharmacy's record was updated after `at`, its contract dates are used but it counts as open, because it may have
    /// closed since. Otherwise its current contract applies, so a pharmacy that was suspended at that time is not paid.
    pub(super) async fn contract_as_of(&self, institution: &str, at: i64) -> Result<Option<Contract>, Error> {
        match self.recorded_after(institution, at).await? {
            Some(later) => Ok(Some(Contract { open: true, ..later })),
            None => Ok(self.contract_of(institution).await?.as_ref().clone()),
        }
    }

    /// Returns the contract from the institution's newest record stored after `at` (Unix milliseconds), or `None` if there is
    /// none. The record's version number, normally the source's timestamp, must be later too, because old versions are stored
    /// again after a restore.
    async fn recorded_after(&self, institution: &str, at: i64) -> Result<Option<Contract>, Error> {
        let encrypted = facts::institution_bodies_after(&self.settlements.store, institution, at).await?;
        let bodies: Vec<_> =
            encrypted.iter().map(|body| db::sealed::open(&self.settlements.keys, body)).collect::<Result<_, _>>()?;
        Ok(bodies.iter().find_map(|body| Contract::read(&serde_json::from_slice(body).ok()?)))
    }
}
