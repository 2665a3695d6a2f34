//! One case to be computed: who, what for, and the bill.

use rust_decimal::Decimal;
use serde::Serialize;
use serde_json::Value;
use time::Date;

use super::{
    BAD_CASE, BAD_DAY, MISSING,
    amounts::no_object,
    figure::blank,
    policy::{Computed, Policy, Rule, known},
};
use base::{domain::date, error::Fault};

pub use super::amounts::Amounts;

/// A case that can be computed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Case {
    pub category: String,
    pub service: String,
    pub division: Option<String>,
    /// The day whose rule applies.
    pub admitted: Option<Date>,
    /// The amounts are those of a settlement that is taken back.
    pub reversal: bool,
    pub amounts: Amounts,
}

/// One line of the answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Quote {
    pub base: String,
    pub eligible: String,
    pub aid_pay: String,
    pub personal_pay: String,
    pub policy_version: String,
    /// What of the year's deductible this bill uses up.
    pub deductible_used: String,
    /// The cap of the year cut the aid.
    pub capped: bool,
    pub rule: Rule,
}

impl Case {
    /// Reads a case as `medaid_cases.json` has it. The amounts stand under `input`, or beside the other fields.
    ///
    /// # Errors
    /// The first fault, with its place in the case.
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
            return Err(Fault::new(BAD_DAY, "the discharge lies before the admission").at_pointer("/discharge_date"));
        }
        let reverses = either(&["reverses"]).is_some_and(|of| !blank(of) && *of != Value::Bool(false));
        let reversal = reverses || either(&["reversal"]) == Some(&Value::Bool(true));
        Ok(Self {
            category: category(either(&["category"]), policy)?,
            service: known("med_service", &text(either(&["service"]), "/service")?, "/service")?,
            division: either(&["division", "division_code"])
                .filter(|value| !blank(value))
                .map(|value| code(value, "/division"))
                .transpose()?,
            admitted,
            reversal,
            amounts: Amounts::read(case, input, at, reversal)?,
        })
    }

    /// Computes the case; `today` stands for the admission day where the case has none.
    ///
    /// # Errors
    /// No rule, or amounts that contradict one another.
    pub fn quote(&self, policy: &Policy, today: Date) -> Result<Quote, Fault> {
        let rule = policy.rule(&self.category, &self.service, self.division.as_deref(), self.admitted.unwrap_or(today))?;
        let computed = rule.compute(&self.amounts)?;
        Ok(Quote::new(if self.reversal { computed.negated() } else { computed }, rule))
    }
}

impl Quote {
    fn new(computed: Computed, rule: Rule) -> Self {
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

/// One category, or several of which the foremost counts.
fn category(value: Option<&Value>, policy: &Policy) -> Result<String, Fault> {
    let Some(Value::Array(list)) = value else { return known("med_category", &text(value, "/category")?, "/category") };
    let code =
        |(place, code): (usize, &Value)| known("med_category", &text(Some(code), "/category")?, &format!("/category/{place}"));
    let codes = list.iter().enumerate().map(code).collect::<Result<Vec<_>, _>>()?;
    let names: Vec<&str> = codes.iter().map(String::as_str).collect();
    let foremost = policy.foremost(&names).map(str::to_owned);
    foremost.or_else(|| codes.first().cloned()).ok_or_else(|| missing("/category"))
}

fn text(value: Option<&Value>, pointer: &str) -> Result<String, Fault> {
    match value {
        Some(Value::String(text)) if !text.trim().is_empty() => Ok(text.trim().to_owned()),
        Some(Value::String(_)) | None => Err(missing(pointer)),
        Some(_) => Err(Fault::new(BAD_CASE, "not a text").at_pointer(pointer.to_owned()).expected("a code as text")),
    }
}

/// A division code, which some write as a number.
fn code(value: &Value, pointer: &str) -> Result<String, Fault> {
    match value {
        Value::Number(number) => Ok(number.to_string()),
        _ => text(Some(value), pointer),
    }
}

fn missing(pointer: &str) -> Fault {
    Fault::new(MISSING, "a needed field is missing").at_pointer(pointer.to_owned())
}

fn day(value: Option<&Value>, pointer: &str) -> Result<Option<Date>, Fault> {
    let Some(value) = value.filter(|value| !blank(value)) else { return Ok(None) };
    let text = text(Some(value), pointer)?;
    date::cn_date(&text)
        .map(Some)
        .map_err(|refusal| Fault::new(BAD_DAY, refusal.message).at_pointer(pointer.to_owned()).expected(refusal.expected))
}
