//! The medical aid settlement service: pre-settle, settle, reverse and query. Calls are idempotent.
//!
//! A person's annual usage is a row in `aid_year`. A settlement locks that row, computes the aid and updates the row in one
//! transaction, so concurrent hospitals can never exceed the cap together. PostgreSQL uses a row lock, and SQLite has a
//! single writer. Settlement numbers derive from the idempotency key, so a retry finds the original.
//!
//! A caller that got no response must call [`SettlementService::query`] with the same key, and never retry with a new key.

mod annual_usage;
pub mod bench;
pub mod clearing;
pub mod dispute;
pub mod opening;
pub mod publish;
pub mod reconciliation;
pub(super) mod request;
mod response;
mod reverse;
mod settle;

use std::sync::Arc;

use moka::sync::Cache;
use rust_decimal::{Decimal, prelude::ToPrimitive};
use serde_json::json;
use time::Date;

pub use crate::error::{BAD_REQUEST, Error};
pub use request::SettlementRequest;
pub use response::{AidResponse, Settlement};

use super::policy::{ComputedAid, Policy, Rule};
use crate::{
    NO_POLICY,
    amounts::BillAmounts,
    eligibility::{self, EligibilityRegister},
    repository::{
        settlements,
        usage::{self, YearUsage},
        visits,
    },
    snapshot::Snapshot,
};
use db::{Store, Tx};
use errors::{Code, Fault};
use ledger::actor::Actor;
use model::china::keyed_hash::KeyedHash;
use settings::keys::Keys;

/// The idempotency key was already used for a different request.
pub const KEY_REUSED: Code = Code::new(7210);
/// A settlement differs from the visit's last pre-settlement, or there was no pre-settlement.
pub const NOT_AS_PRESETTLED: Code = Code::new(7211);
/// The visit already has a settlement that is not reversed.
pub const ALREADY_SETTLED: Code = Code::new(7212);
/// No settlement has this number or key.
pub const NOT_FOUND: Code = Code::new(7213);
/// The settlement can no longer be reversed, or only with the county's approval.
pub const NOT_REVERSIBLE: Code = Code::new(7214);
/// This aid must be applied for after discharge, and cannot be settled at the hospital.
pub const NOT_ONE_STOP: Code = Code::new(7216);
/// The offline sale is not allowed.
pub const OFFLINE: Code = Code::new(7217);
/// The monthly payment statement does not exist, or is in the wrong state for this step.
pub const NO_STATEMENT: Code = Code::new(7227);
/// The reconciliation difference does not exist, or is already decided.
pub const NO_DIFFERENCE: Code = Code::new(7228);

/// Capacity of the cache of years that have opening balances.
const CACHED_YEARS: u64 = 64;

/// The settlement service.
#[derive(Clone)]
pub struct SettlementService {
    pub(super) store: Store,
    pub(super) keys: Keys,
    pub(super) hash: KeyedHash,
    /// Without a policy nothing new is settled. Earlier settlements can still be repeated, reversed, reconciled and cleared.
    policy: Option<Arc<Policy>>,
    /// The years known to have opening balances. `None` if opening balances are not required.
    opened_years: Option<Cache<i32, ()>>,
    pub(super) register: EligibilityRegister,
    /// The CLI user to name in the ledger. `None` when serving institutions.
    officer: Option<String>,
}

impl SettlementService {
    /// Creates a settlement service for tests with synthetic patients. It accepts any policy and requires no opening balances
    /// (the aid that patients received before the hub took over).
    pub fn new(store: Store, keys: Keys, policy: Arc<Policy>) -> Self {
        Self::unchecked(store, keys, Some(policy))
    }

    /// Creates the settlement service for a hub. Outside a demo or sandbox, it settles only under the operator's own policy,
    /// and only in years whose opening balances (aid paid before the hub took over) were imported. `policy` is `None` if the
    /// policy file is invalid.
    pub fn of_hub(store: Store, keys: Keys, policy: Option<Arc<Policy>>, settings: &settings::Settlement) -> Self {
        if settings.is_trial {
            return Self::unchecked(store, keys, policy);
        }
        let policy = policy.filter(|policy| !policy.is_example());
        Self { opened_years: Some(Cache::new(CACHED_YEARS)), ..Self::unchecked(store, keys, policy) }
    }

    fn unchecked(store: Store, keys: Keys, policy: Option<Arc<Policy>>) -> Self {
        let hash = KeyedHash::new(&keys.derive("settle"));
        let register = EligibilityRegister::new(store.clone(), keys.clone());
        Self { store, keys, hash, policy, opened_years: None, register, officer: None }
    }

    /// Returns the policy in use.
    ///
    /// # Errors
    /// The operator has not supplied a policy.
    pub fn policy(&self) -> Result<&Policy, Fault> {
        self.policy.as_deref().ok_or_else(|| {
            Fault::new(
                NO_POLICY,
                "settlement is disabled: the hub has no valid medical assistance policy other than the example",
            )
            .hint(
                "the operator must put a `medical-aid.json` with its own `version` under `paths.policies` and restart the hub",
            )
        })
    }

    /// Returns the policy for computing medical aid or remaining annual caps on `day`. Fails if there is no policy, or if that
    /// year's opening balances (aid paid before the hub took over) are required and were not imported.
    pub(super) async fn policy_for(&self, day: Date) -> Result<&Policy, Error> {
        let policy = self.policy()?;
        Box::pin(self.require_opening_balances(day.year())).await?;
        Ok(policy)
    }

    /// Returns this service acting as the officer `name`, whom the ledger records for manual settlements, reversals,
    /// reconciliations, rulings on differences and approvals of monthly statements.
    pub fn of_officer(self, name: String) -> Self {
        Self { officer: Some(name), ..self }
    }

    /// Logs an officer's `decision` about the item identified by `of` in the ledger, if an officer is acting. Call it last in
    /// the transaction. The reason is omitted, because it may mention the patient and is stored encrypted elsewhere.
    pub(super) async fn audit_decision(&self, tx: &mut Tx, decision: &str, of: &str) -> Result<(), db::Error> {
        let Some(name) = &self.officer else { return Ok(()) };
        Box::pin(Actor::new(name, &self.keys).record_decision(tx, "", json!({ "decision": decision, "of": of }))).await
    }

    /// Returns whether the person with this resident ID number is entitled to medical aid on a day, with their category and
    /// remaining annual caps.
    ///
    /// # Errors
    /// The ID number is invalid, or the database failed.
    pub async fn eligibility(&self, number: &str, day: Date) -> Result<eligibility::EligibilityResponse, Error> {
        let (number, snapshot) = self.register.look_up(number, day).await?;
        self.with_remaining_caps(&number, &snapshot, day).await
    }

    /// Builds the eligibility response for the person with this resident ID number from their eligibility `snapshot` and the
    /// aid that remains under each annual cap in the year of `day`.
    pub(super) async fn with_remaining_caps(
        &self,
        number: &str,
        snapshot: &Snapshot,
        day: Date,
    ) -> Result<eligibility::EligibilityResponse, Error> {
        let policy = self.policy_for(day).await?;
        let persons = self.usage_row_keys(&[number]).await?.concat();
        let used = usage::aid_by_service(&self.store, &persons, day.year()).await?;
        let used = used.into_iter().map(|(service, aid)| (service, yuan(aid))).collect();
        Ok(snapshot.to_response(day, policy, &used))
    }

    /// Finds a settlement or reversal entry by settlement number or idempotency key.
    ///
    /// # Errors
    /// The database failed.
    pub async fn find(&self, number_or_key: &str) -> Result<Option<Settlement>, Error> {
        Ok(settlements::by_number_or_key(&self.store, number_or_key).await?.map(Settlement::existing))
    }

    /// Computes the aid for a bill without storing anything.
    ///
    /// # Errors
    /// The policy rejects the request.
    pub async fn quote(&self, request: &SettlementRequest) -> Result<AidResponse, Error> {
        self.policy_for(request.admit_date).await?;
        let rule = self.rule(request)?;
        let used = self.used(request).await?;
        Ok(AidResponse::quoted(&self.compute(request, &rule, used)?, &rule))
    }

    /// Computes the aid for a bill without paying it, like [`Self::quote`], and stores the request, which the following
    /// settlement must match. It may be repeated, even after that settlement.
    ///
    /// # Errors
    /// The policy rejects the request.
    pub async fn presettle(&self, request: &SettlementRequest) -> Result<AidResponse, Error> {
        self.policy_for(request.admit_date).await?;
        let rule = self.one_stop(request)?;
        let (used, paid) = self.usage_excluding_visit(request).await?;
        let computed = self.compute(request, &rule, used)?;
        if let Some(paid) = paid {
            return Ok(AidResponse {
                aid_pay: paid.aid_pay,
                personal_pay: paid.personal_pay,
                ..AidResponse::quoted(&computed, &rule)
            });
        }
        visits::save_presettlement(&self.store, request.visit_key(), request.content_hash(&self.hash), fen(computed.aid_pay))
            .await?;
        Ok(AidResponse::quoted(&computed, &rule))
    }

    /// Begins a transaction that holds the lock on a hospital's or pharmacy's settlements.
    ///
    /// Reconciliations, rulings on differences and reversals take this lock before any row lock, because each depends on data
    /// that the others change. New settlements do not take it.
    async fn begin_locked(&self, institution: &str) -> Result<Tx, Error> {
        let mut tx = self.store.begin().await?;
        tx.lock_named(&format!("lines of {institution}")).await?;
        Ok(tx)
    }

    fn rule(&self, request: &SettlementRequest) -> Result<Rule, Fault> {
        self.policy()?.rule(&request.category, &request.service, Some(&request.division), request.admit_date)
    }

    fn one_stop(&self, request: &SettlementRequest) -> Result<Rule, Fault> {
        let rule = self.rule(request)?;
        if rule.one_stop {
            return Ok(rule);
        }
        Err(Fault::new(NOT_ONE_STOP, "this aid must be applied for after discharge").at_pointer("/category"))
    }

    fn compute(&self, request: &SettlementRequest, rule: &Rule, used: YearUsage) -> Result<ComputedAid, Fault> {
        let amounts = BillAmounts {
            aid_paid_ytd: yuan(used.aid).max(Decimal::ZERO),
            deductible_used_ytd: yuan(used.deductible).max(Decimal::ZERO),
            ..request.amounts.clone()
        };
        let computed = rule.compute(&amounts)?;
        let max_per_sale = self.policy()?.pharmacy.max_per_sale;
        if request.offline && (request.service != "pharmacy" || computed.aid_pay > max_per_sale) {
            let fault =
                Fault::new(OFFLINE, "offline sales are only allowed for pharmacies and small amounts").at_pointer("/offline");
            return Err(fault.expected(format!("a pharmacy, at most {max_per_sale} yuan of aid")));
        }
        Ok(computed)
    }
}

pub(super) fn fen(amount: Decimal) -> i64 {
    amount.saturating_mul(Decimal::ONE_HUNDRED).to_i64().unwrap_or(i64::MAX)
}

pub(super) fn yuan(fen: i64) -> Decimal {
    Decimal::new(fen, 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A policy may use a huge number to disable a limit.
    #[test]
    fn fen_saturates_on_overflow() {
        assert_eq!([Decimal::new(1_250, 2), Decimal::MAX].map(fen), [1_250, i64::MAX]);
    }
}
