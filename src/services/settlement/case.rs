//! The input and result of a medical aid calculation: the patient's category, the type of service and the bill.

use rust_decimal::Decimal;
use serde::Serialize;
use serde_json::Value;
use time::Date;

use super::{
    BAD_CASE, BAD_DAY, MISSING,
    amount_value::is_blank,
    amounts::no_object,
    policy::{ComputedAid, Policy, Rule, resolve_code},
};
use errors::Fault;
use model::china::date;

pub use super::amounts::BillAmounts;

/// The validated input of a medical aid calculation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AidCase {
    pub category: String,
    pub service: String,
    pub division: Option<String>,
    /// The admission date, which selects the policy version.
    pub admitted: Option<Date>,
    /// True if the amounts are those of a settlement being reversed.
    pub reversal: bool,
    pub amounts: BillAmounts,
}

/// The calculated aid for one case, with the rule that was applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Quote {
    pub base: String,
    pub eligible: String,
    pub aid_pay: String,
    pub personal_pay: String,
    pub policy_version: String,
    /// The part of the annual deductible that this bill uses.
    pub deductible_used: String,
    /// True if the annual cap reduced the aid.
    pub capped: bool,
    pub rule: Rule,
}

impl AidCase {
    /// Parses the input of a medical aid calculation (patient category, service, dates and bill) in the format of
    /// `medaid_cases.json`. The amounts may be under `input` or at the top level.
    ///
    /// # Errors
    /// The first invalid field, with its JSON pointer.
    pub fn read(value: &Value, policy: &Policy) -> Result<Self, Fault> {
        let case = value.as_object().ok_or_else(|| Fault::new(BAD_CASE, "the case is not an object"))?;
        let (input, at) = match case.get("input") {
            Some(Value::Object(input)) => (input, "/input"),
            Some(Value::Null) | None => (case, ""),
            Some(_) => return Err(no_object()),
        };
        let either = |names: &[&str]| {
            names.iter().find_map(|name| case.get(*name).or_else(|| input.get(*name)).filter(|value| !value.is_null()))
        };
        let admitted = day(either(&["admit_date", "admission_date", "admitted_on", "date"]), "/admit_date")?;
        let discharged = day(either(&["discharge_date"]), "/discharge_date")?;
        if admitted.zip(discharged).is_some_and(|(admitted, discharged)| discharged < admitted) {
            return Err(Fault::new(BAD_DAY, "the discharge date is before the admission date").at_pointer("/discharge_date"));
        }
        let reverses = either(&["reverses"]).is_some_and(|of| !is_blank(of) && *of != Value::Bool(false));
        let reversal = reverses || either(&["reversal"]) == Some(&Value::Bool(true));
        Ok(Self {
            category: category(either(&["category"]), policy)?,
            service: resolve_code("med_service", &text(either(&["service"]), "/service")?, "/service")?,
            division: either(&["division", "division_code"])
                .filter(|value| !is_blank(value))
                .map(|value| code(value, "/division"))
                .transpose()?,
            admitted,
            reversal,
            amounts: BillAmounts::read(case, input, at, reversal)?,
        })
    }

    /// Calculates the medical aid for this bill under the policy rule in force on the admission date, or on `today` if there is
    /// no admission date.
    ///
    /// # Errors
    /// No rule applies, or the amounts are inconsistent.
    pub fn quote(&self, policy: &Policy, today: Date) -> Result<Quote, Fault> {
        let rule = policy.rule(&self.category, &self.service, self.division.as_deref(), self.admitted.unwrap_or(today))?;
        let computed = rule.compute(&self.amounts)?;
        Ok(Quote::new(if self.reversal { computed.negated() } else { computed }, rule))
    }
}

impl Quote {
    fn new(computed: ComputedAid, rule: Rule) -> Self {
        let yuan = |amount: Decimal| format!("{amount:.2}");
        Self {
            base: yuan(computed.base),
            eligible: yuan(computed.eligible),
            aid_pay: yuan(computed.aid_pay),
            personal_pay: yuan(computed.personal_pay),
            policy_version: rule.version.clone(),
            deductible_used: yuan(computed.deductible_used),
            capped: computed.capped,
            rule,
        }
    }
}

/// Parses the patient's category. From a list, picks the category with the highest priority in the policy.
fn category(value: Option<&Value>, policy: &Policy) -> Result<String, Fault> {
    let Some(Value::Array(list)) = value else { return resolve_code("med_category", &text(value, "/category")?, "/category") };
    let code = |(index, code): (usize, &Value)| {
        resolve_code("med_category", &text(Some(code), "/category")?, &format!("/category/{index}"))
    };
    let codes = list.iter().enumerate().map(code).collect::<Result<Vec<_>, _>>()?;
    let names: Vec<&str> = codes.iter().map(String::as_str).collect();
    let highest = policy.highest_priority(&names).map(str::to_owned);
    highest.or_else(|| codes.first().cloned()).ok_or_else(|| missing("/category"))
}

fn text(value: Option<&Value>, pointer: &str) -> Result<String, Fault> {
    match value {
        Some(Value::String(text)) if !text.trim().is_empty() => Ok(text.trim().to_owned()),
        Some(Value::String(_)) | None => Err(missing(pointer)),
        Some(_) => {
            Err(Fault::new(BAD_CASE, "the value is not a string").at_pointer(pointer.to_owned()).expected("a code as a string"))
        }
    }
}

/// Parses a division code given as a string or a number.
fn code(value: &Value, pointer: &str) -> Result<String, Fault> {
    match value {
        Value::Number(number) => Ok(number.to_string()),
        _ => text(Some(value), pointer),
    }
}

fn missing(pointer: &str) -> Fault {
    Fault::new(MISSING, "a required field is missing").at_pointer(pointer.to_owned())
}

fn day(value: Option<&Value>, pointer: &str) -> Result<Option<Date>, Fault> {
    let Some(value) = value.filter(|value| !is_blank(value)) else { return Ok(None) };
    let text = text(Some(value), pointer)?;
    date::cn_date(&text)
        .map(Some)
        .map_err(|rejection| Fault::new(BAD_DAY, rejection.message).at_pointer(pointer.to_owned()).expected(rejection.expected))
}
