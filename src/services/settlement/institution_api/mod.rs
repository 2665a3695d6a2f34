//! The settlement API for hospitals and pharmacies, independent of transport.
//!
//! An institution only sends a visit and its bill. The hub determines the patient's category and the paying county at
//! registration. Each institution sees only its own visits, and pharmacies never see the category.

mod bill;
mod contract;
mod daily_file;
mod eligibility_check;
mod expense_lines;
mod fields;
mod offline_pos;
mod reentry;
mod visit;
mod visit_errors;

use std::{num::NonZeroU32, sync::Arc};

use moka::sync::Cache;
use serde_json::{Map, Value};
use time::Date;
use tokio::sync::Mutex;

use super::{
    eligibility::CACHE_TTL,
    processing::{Error, SettlementService, request::text},
};
use crate::BAD_DAY;
pub use bill::reject_partial_reversal;
use contract::Contract;
pub use contract::contracts_ending;
use errors::Fault;
use model::{china::date, clock};

/// Default page size for monthly payment statements.
const STATEMENTS_PAGE: u16 = 500;
/// Capacity of the cache of offline eligibility lists, at about 25 bytes per person. It fits all counties of a province,
/// because each list takes seconds to build.
const LIST_CACHE_CAPACITY: u64 = 256;

/// The operations that an institution can call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InstitutionCall {
    /// Check whether a person is entitled to aid.
    CheckEligibility,
    /// Register an admission.
    Register,
    /// Cancel an unsettled admission.
    Cancel,
    /// Compute the aid without paying it.
    PreSettle,
    Settle,
    /// Reverse a whole settlement.
    Reverse,
    /// Upload the expense lines of a settlement.
    UploadLines,
    /// Download all settlements and reversals of a day.
    DayFile,
    /// Submit the institution's list for a day for reconciliation.
    CheckDay,
    /// Look up a settlement by idempotency key or number.
    Query,
    /// Dispute a reconciliation difference.
    Dispute,
    /// List monthly statements.
    Statements,
    /// Confirm a monthly statement.
    Confirm,
    /// Download the eligibility list for an offline pharmacy terminal.
    TillList,
    /// Upload sales made offline.
    TillSales,
}

impl InstitutionCall {
    /// The operation names that hospital systems use, including those of the first provincial system.
    pub const NAMES: [(&'static str, Self); 15] = [
        ("checkEligibility", Self::CheckEligibility),
        ("checkIdentity", Self::CheckEligibility),
        ("register", Self::Register),
        ("saveInRecord", Self::Register),
        ("cancel", Self::Cancel),
        ("preSettle", Self::PreSettle),
        ("settle", Self::Settle),
        ("reverse", Self::Reverse),
        ("uploadLines", Self::UploadLines),
        ("dayFile", Self::DayFile),
        ("checkDay", Self::CheckDay),
        ("dispute", Self::Dispute),
        ("query", Self::Query),
        ("statements", Self::Statements),
        ("confirm", Self::Confirm),
    ];

    /// Finds a settlement API operation by the name that hospital systems use for it, such as `preSettle`.
    pub fn named(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| *known == name).map(|(_, call)| *call)
    }
}

/// The calling institution, authenticated by its signature.
#[derive(Debug, Clone)]
pub struct Caller {
    pub institution: String,
    /// The partner whose agreement covers the institution.
    pub partner: String,
    /// Maximum number of persons that it may look up per day, or `None` for no limit.
    pub persons_per_day: Option<NonZeroU32>,
}

/// The settlement API as hospitals and pharmacies call it.
#[derive(Clone)]
pub struct InstitutionApi {
    pub settlements: SettlementService,
    bill_days: u16,
    contracts: Cache<String, Arc<Option<Contract>>>,
    /// Cached offline eligibility lists by county and date. All pharmacies of a county ask in the same hour, and caps and
    /// entitlements change at midnight.
    lists: Cache<(String, Date), Arc<Mutex<Option<Value>>>>,
}

impl InstitutionApi {
    /// Creates the medical aid settlement API for hospitals and pharmacies. A visit or offline sale must first be submitted
    /// within `bill_days` days of its date, where 0 means no limit.
    pub fn new(settlements: SettlementService, bill_days: u16) -> Self {
        let contracts = Cache::builder().max_capacity(20_000).time_to_live(CACHE_TTL).build();
        let lists = Cache::builder().max_capacity(LIST_CACHE_CAPACITY).time_to_live(CACHE_TTL * 10).build();
        Self { settlements, bill_days, contracts, lists }
    }

    /// Returns whether a bill's date is more than `bill_days` days ago. Always `false` if `bill_days` is 0. That date
    /// determines the annual aid cap and the entitlement, and the hub cannot verify it.
    fn is_too_old(&self, day: Date) -> bool {
        self.bill_days > 0 && (clock::today() - day).whole_days() > i64::from(self.bill_days)
    }

    /// Runs one settlement API operation for the calling hospital or pharmacy, and returns its JSON response.
    ///
    /// # Errors
    /// The call was rejected, with a JSON pointer into `params`. If the outcome is unknown, query by idempotency key.
    pub async fn call(&self, caller: &Caller, call: InstitutionCall, params: &Map<String, Value>) -> Result<Value, Error> {
        fields::check(call, params)?;
        let coded = fields::coded(params);
        let params = coded.as_ref().unwrap_or(params);
        match call {
            InstitutionCall::CheckEligibility => self.check(caller, params).await,
            InstitutionCall::Register => self.register(caller, params).await,
            InstitutionCall::Cancel => self.cancel(caller, params).await,
            InstitutionCall::PreSettle => self.presettle(caller, params).await,
            InstitutionCall::Settle => self.settle(caller, params).await,
            InstitutionCall::Reverse => self.reverse(caller, params).await,
            InstitutionCall::Query => self.query(caller, params).await,
            InstitutionCall::UploadLines => self.upload(caller, params).await,
            InstitutionCall::DayFile => self.day_file(caller, params).await,
            InstitutionCall::CheckDay => self.check_day(caller, params).await,
            InstitutionCall::Dispute => {
                let (key, claim) = (text(params, "idem_key")?, required_free_text(params, "problem")?);
                Ok(to_json(&self.settlements.dispute(&caller.institution, &key, &claim).await?))
            }
            InstitutionCall::Statements => self.statements(caller, params).await,
            InstitutionCall::Confirm => {
                let (number, step) = (text(params, "clearing_no")?, super::processing::clearing::ClearingStep::Confirm);
                Ok(to_json(&self.settlements.step(&number, step, Some(&caller.institution)).await?))
            }
            InstitutionCall::TillList => self.till_list(caller).await,
            InstitutionCall::TillSales => self.till_sales(caller, params, None).await,
        }
    }

    /// Returns one page of the monthly statements of what counties owe the calling institution, with the `next` cursor. `limit`
    /// is only read as a JSON number, so SOAP callers always get the default size.
    async fn statements(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let limit =
            params.get("limit").and_then(Value::as_u64).and_then(|limit| u16::try_from(limit).ok()).unwrap_or(STATEMENTS_PAGE);
        let after = params.get("after").and_then(Value::as_str);
        let mut found = self.settlements.statements(&caller.institution, after, i64::from(limit) + 1).await?;
        let has_more = found.len() > usize::from(limit);
        found.truncate(usize::from(limit));
        let next = found.last().filter(|_| has_more).map(|last| last.clearing_no.as_str());
        Ok(serde_json::json!({ "statements": found, "next": next }))
    }
}

pub(super) fn to_json(value: &impl serde::Serialize) -> Value {
    serde_json::to_value(value).unwrap_or_default()
}

/// Parses an optional date field, which defaults to today.
fn day_or_today(params: &Map<String, Value>, field: &str) -> Result<Date, Fault> {
    let Some(text) = params.get(field).filter(|value| !value.is_null()) else { return Ok(clock::today()) };
    date::cn_date(text.as_str().unwrap_or_default())
        .map_err(|rejection| Fault::new(BAD_DAY, rejection.message).at_pointer(format!("/{field}")).expected(rejection.expected))
}

/// Parses a required free-text field of up to 500 characters.
fn required_free_text(params: &Map<String, Value>, field: &str) -> Result<String, Fault> {
    let text_value = params.get(field).and_then(Value::as_str).map(str::trim).filter(|text| !text.is_empty());
    text_value.filter(|text| text.chars().count() <= 500).map(str::to_owned).ok_or_else(|| {
        Fault::new(super::MISSING, "the text is missing or too long")
            .at_pointer(format!("/{field}"))
            .expected("1 to 500 characters")
    })
}
