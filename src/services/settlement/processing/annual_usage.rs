//! Tracks each person's annual aid usage. Rows are keyed by ID number. A person with two numbers has one cap, charged with
//! the sum of both rows.

use super::{Error, Settlement, SettlementRequest, SettlementService};
use crate::repository::{
    settlements::{self, ActiveSettlement},
    usage::{self, UsageKey, YearUsage},
};
use identity::index::zero_numbers;
use identity::repository::persons;

impl SettlementService {
    /// For each resident ID number, returns the hashes of all ID numbers of that person, sorted in lock order. They are the
    /// keys of the person's annual aid usage rows.
    pub(crate) async fn usage_row_keys(&self, numbers: &[&str]) -> Result<Vec<Vec<String>>, Error> {
        let identity = &self.register.identity;
        let hashes: Vec<String> = numbers.iter().map(|number| identity.number_hash(number)).collect();
        let mut holders: Vec<Vec<String>> = numbers.iter().map(|number| vec![self.hash.hex(number)]).collect();
        let mut indexes = Vec::new();
        for (index, other) in persons::other_numbers_of_holders(&self.store, &hashes).await? {
            if other.is_empty() {
                indexes.push(index);
            } else {
                holders[index].push(self.hash.hex(&identity.number(&other).ok_or_else(db::sealed::decryption_error)?));
            }
        }
        let candidates: Vec<&str> = indexes.iter().map(|index| numbers[*index]).collect();
        for (at, second) in Box::pin(zero_numbers::secondary_numbers(&self.store, identity, &candidates)).await? {
            holders[indexes[at]].push(self.hash.hex(&second));
        }
        for names in &mut holders {
            names.sort();
        }
        Ok(holders)
    }

    /// Returns the keys of all annual usage rows (`aid_year`) that count towards the patient's cap for this request's year and
    /// service: one for each of the patient's ID numbers.
    pub(super) async fn year_keys(&self, request: &SettlementRequest) -> Result<Vec<UsageKey>, Error> {
        let key = |person: String| UsageKey { person, year: request.year(), service: request.service.clone() };
        let names = match Box::pin(self.usage_row_keys_by_person(request)).await? {
            Some(names) => names,
            None => self.usage_row_keys(&[&request.person]).await?.concat(),
        };
        Ok(names.into_iter().map(key).collect())
    }

    /// Returns the hashes of all the patient's resident ID numbers, looked up by person key. This fallback is for a number
    /// ending in 000, which no longer finds a patient who has got another number since admission.
    ///
    /// Returns `None` for any other number, without a person key, or if the hashes do not include that of the request's number.
    async fn usage_row_keys_by_person(&self, request: &SettlementRequest) -> Result<Option<Vec<String>>, Error> {
        if request.person_key.is_empty() || !request.person.ends_with("000") {
            return Ok(None);
        }
        let own = request.person_hash(&self.hash);
        for encrypted in persons::active_numbers_after_merge(&self.store, &request.person_key).await? {
            let number = self.register.identity.number(&encrypted).ok_or_else(db::sealed::decryption_error)?;
            let names = self.usage_row_keys(&[&number]).await?.concat();
            if names.contains(&own) {
                return Ok(Some(names));
            }
        }
        Ok(None)
    }

    /// Returns the aid and deductible that the patient has already used for this request's year and service, without locking.
    pub(super) async fn used(&self, request: &SettlementRequest) -> Result<YearUsage, Error> {
        let mut used = YearUsage::default();
        for year in self.year_keys(request).await? {
            used += usage::read(&self.store, &year).await?;
        }
        Ok(used)
    }

    /// Returns the aid and deductible that the patient has used in the request's year, without the visit's existing settlement,
    /// which a new settlement would replace. Also returns that settlement if it was made for this same request.
    pub(super) async fn usage_excluding_visit(
        &self,
        request: &SettlementRequest,
    ) -> Result<(YearUsage, Option<Settlement>), Error> {
        let active = settlements::active_of_visit(&self.store, request.visit_key()).await?;
        let (mut used, person) = (self.used(request).await?, request.person_hash(&self.hash));
        let is_own = |ActiveSettlement { usage_key: key, .. }: &ActiveSettlement| {
            key.person == person && key.year == request.year() && key.service == request.service
        };
        let Some(own) = active.into_iter().find(is_own) else { return Ok((used, None)) };
        used += YearUsage { aid: -own.used.aid, deductible: -own.used.deductible };
        let is_same = own.settlement.idem_key == request.idem_key() && own.request_hash == request.content_hash(&self.hash);
        Ok((used, is_same.then(|| Settlement::existing(own.settlement))))
    }
}
