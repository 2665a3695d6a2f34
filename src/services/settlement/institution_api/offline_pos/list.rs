//! Builds a county's eligibility list for offline pharmacy terminals. It has only hashed ID numbers and each person's
//! remaining allowance.
//!
//! Anyone with the list can test ID numbers against it. So it has no names, categories or residents of other counties, each
//! list has its own salt, and it expires after a day.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::STANDARD};
use ed25519_dalek::{Signer, SigningKey};
use hmac::{Hmac, KeyInit, Mac};
use rand::Rng;
use rust_decimal::Decimal;
use serde_json::{Map, Value, json};
use sha2::Sha256;
use time::{Duration, OffsetDateTime};

use super::super::{Caller, InstitutionApi};
use crate::{
    NO_CONTRACT,
    policy::Rule,
    processing::{Error, yuan},
    repository::usage,
    snapshot::Snapshot,
};
use errors::Fault;
use model::clock;

/// Number of persons looked up per batch.
const BATCH: usize = 1_000;

impl InstitutionApi {
    /// Returns the signed list of hashed ID numbers and remaining allowances that the calling pharmacy's terminal uses to grant
    /// aid offline. It covers the pharmacy's county and is cached. Fails for hospitals.
    pub(in super::super) async fn till_list(&self, caller: &Caller) -> Result<Value, Error> {
        let today = clock::today();
        let contract = self.contract(caller, today).await?;
        if !contract.pharmacy {
            return Err(Fault::new(NO_CONTRACT, "eligibility lists are only available to pharmacies").into());
        }
        self.settlements.policy_for(today).await?;
        // Concurrent callers wait for one build. Otherwise each would hold a database connection that hospitals need, for
        // seconds.
        let mut cached = self.lists.get_with((contract.county.clone(), today), Arc::default).lock_owned().await;
        if let Some(list) = &*cached {
            return Ok(list.clone());
        }
        // Build in a separate task, so that a terminal that disconnects early finds the list when it retries.
        let (api, county) = (self.clone(), contract.county.clone());
        let build = async move {
            let list = Box::pin(api.make_list(&county)).await?;
            Ok(cached.insert(list).clone())
        };
        tokio::spawn(build).await.map_err(|_| Error::Unknown("the eligibility list could not be built".to_owned()))?
    }

    async fn make_list(&self, county: &str) -> Result<Value, Error> {
        let mut salt = [0_u8; 16];
        rand::rng().fill_bytes(&mut salt);
        let salt = hex::encode(salt);
        let mut persons = Map::new();
        let policy = self.settlements.policy()?;
        let codes = policy.codes_of(county);
        for numbers in self.settlements.register.residents(&codes).await?.chunks(BATCH) {
            for (number, left) in self.offline_allowances(numbers, &codes).await? {
                persons.insert(salted_hash(&salt, &number), format!("{left:.2}").into());
            }
        }
        let (now, rules) = (clock::now(), &policy.pharmacy);
        let list = json!({
            "version": format!("{}-{}", clock::iso_date(now.date()).replace('-', ""), &salt[..8]),
            "county": county,
            "made_at": clock::rfc3339(now),
            "expires_at": expiry(now, rules.must_sync_within_hours),
            "salt": salt,
            "max_per_sale": format!("{:.2}", rules.max_per_sale),
            "max_unsynced_per_person": format!("{:.2}", rules.max_unsynced_per_person),
            "persons": persons,
        })
        .to_string();
        let key = SigningKey::from_bytes(&self.settlements.keys.derive("till"));
        let text = |bytes: &[u8]| format!("ed25519:{}", STANDARD.encode(bytes));
        let signature = text(&key.sign(list.as_bytes()).to_bytes());
        Ok(json!({ "list": list, "signature": signature, "public_key": text(key.verifying_key().as_bytes()) }))
    }

    /// Returns the aid in yuan that a pharmacy may still grant offline to each of these resident ID numbers that is entitled in
    /// the county, given by all its codes. People who have moved away still have records there and are filtered out.
    async fn offline_allowances(&self, numbers: &[String], county: &[String]) -> Result<Vec<(String, Decimal)>, Error> {
        let (today, policy) = (clock::today(), self.settlements.policy()?);
        let queries: Vec<_> = numbers.iter().map(|number| (number.clone(), today)).collect();
        let snapshots = self.settlements.register.look_up_all(&queries).await?;
        let holders = self.settlements.usage_row_keys(&numbers.iter().map(String::as_str).collect::<Vec<_>>()).await?;
        let used = usage::pharmacy_aid(&self.settlements.store, &holders, today.year()).await?;
        let left = |((number, snapshot), holders): ((&String, &Arc<Snapshot>), &Vec<String>)| {
            county.iter().find(|code| snapshot.home.starts_with(code.as_str()))?;
            let rule = policy.rule(snapshot.category?, "pharmacy", Some(&snapshot.home), today).ok()?;
            let used = holders.iter().filter_map(|holder| used.get(holder)).sum();
            allowed(&rule, used, policy.pharmacy.max_unsynced_per_person).map(|left| (number.clone(), left))
        };
        Ok(numbers.iter().zip(&snapshots).zip(&holders).filter_map(left).collect())
    }
}

/// Returns the aid in yuan, at most `limit`, that an offline pharmacy terminal may grant a person who has `used` this many fen
/// this year. Returns `None` if nothing is left, or if the aid requires an application, which is never granted at the counter.
fn allowed(rule: &Rule, used: i64, limit: Decimal) -> Option<Decimal> {
    let left = rule.annual_cap.map_or(limit, |cap| (cap - yuan(used)).min(limit));
    (rule.one_stop && left > Decimal::ZERO).then_some(left)
}

/// Returns the RFC 3339 time `hours` after `made`, at which an offline eligibility list expires. The addition saturates,
/// because a policy without a limit sets more hours than the calendar has.
fn expiry(made: OffsetDateTime, hours: u32) -> String {
    clock::rfc3339(made.saturating_add(Duration::hours(i64::from(hours))))
}

/// Returns the first nine bytes, in base64, of the HMAC-SHA256 of an ID number, with the salt string as the key.
fn salted_hash(salt: &str, number: &str) -> String {
    // HMAC takes keys of any length.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(salt.as_bytes()) else { return String::new() };
    mac.update(number.as_bytes());
    STANDARD.encode(&mac.finalize().into_bytes()[..9])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{institution_api::contract::Contract, policy::Policy, processing::SettlementService};

    /// Concurrent callers share one build, and the cache holds the lists of many counties.
    #[tokio::test]
    async fn builds_the_list_of_a_county_once() {
        let dir = tempfile::tempdir().unwrap();
        let store = Box::pin(db::Store::scratch(dir.path())).await.unwrap();
        let api = InstitutionApi::new(
            SettlementService::new(store, settings::keys::Keys::dry_run(), Arc::new(Policy::built_in().unwrap())),
            0,
        );
        let day = clock::today();
        let mut made = Vec::new();
        for county in (220_101..220_121).map(|code: u32| code.to_string()) {
            let record = json!({ "type": "PHARMACY", "division_code": county, "designated": true, "status": "open",
                "contract_from": "2017-01-01" });
            api.contracts.insert(county.clone(), Arc::new(Contract::read(&record)));
            let caller = Caller { institution: county, partner: String::new(), persons_per_day: None };
            let (one, other) = tokio::join!(Box::pin(api.till_list(&caller)), Box::pin(api.till_list(&caller)));
            made.push((caller, [one.unwrap(), other.unwrap()]));
        }
        api.lists.run_pending_tasks();
        for (caller, lists) in made {
            let cached = Box::pin(api.till_list(&caller)).await.unwrap();
            // Each build has its own salt. A new list is built after midnight.
            assert!(lists.iter().all(|list| *list == cached) || clock::today() != day, "{}", caller.institution);
        }
    }

    /// Bills for such aid are rejected at the counter.
    #[test]
    fn aid_that_needs_an_application_is_not_listed() {
        let rule = Policy::built_in().unwrap().rule("DB", "pharmacy", None, time::macros::date!(2017 - 07 - 03)).unwrap();
        let limit = yuan(20_000);
        assert_eq!([0, 25_000, 30_000].map(|used| allowed(&rule, used, limit)), [Some(limit), Some(yuan(5_000)), None]);
        assert_eq!(allowed(&Rule { one_stop: false, ..rule }, 0, limit), None);
    }

    /// Otherwise a list that takes longer to build than the terminals' timeout would never be delivered.
    #[tokio::test]
    async fn finishes_the_list_after_the_terminal_disconnects() {
        let dir = tempfile::tempdir().unwrap();
        let store = Box::pin(db::Store::scratch(dir.path())).await.unwrap();
        let api = InstitutionApi::new(
            SettlementService::new(store, settings::keys::Keys::dry_run(), Arc::new(Policy::built_in().unwrap())),
            0,
        );
        let record = json!({ "type": "PHARMACY", "division_code": "220105", "designated": true, "status": "open",
            "contract_from": "2017-01-01" });
        api.contracts.insert("P1".to_owned(), Arc::new(Contract::read(&record)));
        let caller = Caller { institution: "P1".to_owned(), partner: String::new(), persons_per_day: None };
        for _ in 0..20 {
            tokio::select! {
                biased;
                _ = Box::pin(api.till_list(&caller)) => panic!("the call must wait for the database"),
                () = std::future::ready(()) => {}
            }
        }
        let (_, cached) = api.lists.iter().next().unwrap();
        assert!(Arc::strong_count(&cached) < 5, "disconnected callers are still waiting for the lock");
        assert!(cached.lock().await.is_some());
    }

    #[test]
    fn expiry_saturates_at_the_maximum_date() {
        let made = time::macros::datetime!(2017-07-03 09:00 +8);
        assert_eq!(expiry(made, 24), "2017-07-04T09:00:00+08:00");
        assert_eq!(expiry(made, 99_999_999), "9999-12-31T23:59:59.999+08:00");
    }

    /// `printf %s 220171197001010053 | openssl dgst -sha256 -hmac 00ff -binary | head -c 9 | base64`
    #[test]
    fn salted_hash_matches_openssl() {
        assert_eq!(salted_hash("00ff", "220171197001010053"), "A/cPE1b2yC7a");
    }
}
