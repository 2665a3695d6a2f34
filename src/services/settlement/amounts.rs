//! Parses the amounts of a medical bill, and rejects unrecognized fields.

use rust_decimal::Decimal;
use serde_json::{Map, Value, json};
use time::Date;

use super::{
    BAD_AMOUNT, BAD_CASE, MISSING,
    amount_value::{consistent_amount, has_figure},
};
use errors::Fault;
use model::clock;

/// The amounts of a bill in yuan, with the aid and deductible already used this year. The amounts of a reversal are stored
/// negated, so they are positive too.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BillAmounts {
    pub total: Decimal,
    pub in_scope: Decimal,
    pub basic_pay: Decimal,
    pub critical_pay: Decimal,
    pub commercial_pay: Decimal,
    pub hospital_discount: Decimal,
    pub special_pay: Decimal,
    pub aid_paid_ytd: Decimal,
    pub deductible_used_ytd: Decimal,
}

/// For each amount: its name, its name in the national interface, whether it is required, and whether it is negative in a
/// reversal.
const FIELDS: [(&str, &str, bool, bool); 9] = [
    ("total", "medfee_sumamt", true, true),
    ("in_scope", "inscp_scp_amt", true, true),
    ("basic_pay", "hifp_pay", false, true),
    ("critical_pay", "hifmi_pay", false, true),
    ("commercial_pay", "", false, true),
    ("hospital_discount", "", false, true),
    ("special_pay", "", false, true),
    ("aid_paid_ytd", "", false, false),
    ("deductible_used_ytd", "", false, false),
];

/// The lower-case SOAP names of some amounts.
const SOAP_ALIASES: [(&str, &str); 3] =
    [("insurancepay", "basic_pay"), ("illnesspay", "critical_pay"), ("insuranceexpense", "in_scope")];

/// Returns whether `field` is the name of a medical bill's amount, or its alias in the national medical insurance interface.
pub(super) fn is_amount(field: &str) -> bool {
    !field.is_empty() && FIELDS.iter().any(|(name, alias, ..)| field == *name || field == *alias)
}

impl BillAmounts {
    /// Parses the amounts of a medical bill from `input`, the object at the JSON pointer `at` within the request `case`. With
    /// `reversal`, expects negative amounts.
    ///
    /// Payments by other payers are also read from the top level of `case`, because missing them would increase the aid.
    ///
    /// # Errors
    /// A field is missing or misspelt, has the wrong format or sign, or has two different values.
    pub fn read(case: &Map<String, Value>, input: &Map<String, Value>, at: &str, reversal: bool) -> Result<Self, Fault> {
        reject_misspelt(input, at)?;
        let is_needed = |key: &str| FIELDS.iter().any(|(name, alias, required, _)| *required && (key == *name || key == *alias));
        let mut top_level = case.clone();
        top_level.retain(|key, _| !at.is_empty() && is_amount(key) && !is_needed(key));
        Self::of(&[input, &top_level], at, reversal)
    }

    /// Strictly parses the amounts of a bill that will be paid. Rejects every field that is neither an amount nor listed in
    /// `other_fields`, because an unrecognized amount would increase the aid.
    ///
    /// # Errors
    /// As [`Self::read`], or a field is unknown.
    pub fn of_bill(bill: &Map<String, Value>, other_fields: &[&str]) -> Result<Self, Fault> {
        let (input, at) = match bill.get("input") {
            Some(Value::Object(input)) => (input, "/input"),
            Some(other) if has_figure(other) => return Err(no_object()),
            _ => (bill, ""),
        };
        let mut amounts: Vec<&str> = FIELDS.iter().flat_map(|(name, alias, ..)| [*name, *alias]).collect();
        // A field with an empty name is allowed only if it holds no amount.
        if [bill, input].into_iter().any(|object| object.get("").is_some_and(has_figure)) {
            amounts.retain(|name| !name.is_empty());
        }
        let known = [&amounts[..], other_fields].concat();
        let fields = if at.is_empty() {
            bill.keys().map(|key| ("", key)).collect::<Vec<_>>()
        } else {
            let own = input.keys().filter(|key| !amounts.contains(&key.as_str())).map(|key| (at, key));
            own.chain(bill.keys().filter(|key| *key != "input").map(|key| ("", key))).collect()
        };
        if let Some((at, key)) = fields.into_iter().find(|(at, key)| !at.is_empty() || !known.contains(&key.as_str())) {
            let fault = Fault::new(BAD_CASE, "unknown field").at_pointer(format!("{at}/{key}"));
            return Err(with_hint(fault, key, known));
        }
        // Amounts outside `input` count too. Year-to-date usage comes from the hub's own records, never from the caller.
        let [mut bill, mut input] = [bill.clone(), input.clone()];
        for object in [&mut bill, &mut input] {
            object.retain(|name, _| !name.ends_with("_ytd"));
        }
        Self::of(&[&bill, &input], at, false)
    }

    fn of(inputs: &[&Map<String, Value>], at: &str, reversal: bool) -> Result<Self, Fault> {
        let mut values = [Decimal::ZERO; FIELDS.len()];
        for (value, (name, alias, required, is_negated)) in values.iter_mut().zip(FIELDS) {
            let pointer = format!("{at}/{name}");
            *value = match consistent_amount(inputs, [name, alias], &pointer, reversal && is_negated)? {
                Some(amount) => amount,
                None if required => {
                    return Err(Fault::new(MISSING, "a required amount is missing")
                        .at_pointer(pointer)
                        .expected("an amount in yuan"));
                }
                None => Decimal::ZERO,
            };
        }
        let [
            total,
            in_scope,
            basic_pay,
            critical_pay,
            commercial_pay,
            hospital_discount,
            special_pay,
            aid_paid_ytd,
            deductible_used_ytd,
        ] = values;
        let amounts = Self {
            total,
            in_scope,
            basic_pay,
            critical_pay,
            commercial_pay,
            hospital_discount,
            special_pay,
            aid_paid_ytd,
            deductible_used_ytd,
        };
        amounts.check()?;
        Ok(amounts)
    }

    /// Builds the JSON details of a medical aid settlement from these amounts, the person, the policy `version`, the admission
    /// date and the extra `details`. The caller stores the result encrypted.
    pub(super) fn detail_json(&self, person: &str, version: &str, admitted: Date, details: &Map<String, Value>) -> Value {
        let yuan = |amount: Decimal| format!("{amount:.2}");
        let mut body = json!({
            "person": person, "policy_version": version, "admit_date": clock::iso_date(admitted), "in_scope": yuan(self.in_scope),
            "basic_pay": yuan(self.basic_pay), "critical_pay": yuan(self.critical_pay), "commercial_pay": yuan(self.commercial_pay),
            "hospital_discount": yuan(self.hospital_discount), "special_pay": yuan(self.special_pay),
        });
        for (name, value) in details {
            body[name] = value.clone();
        }
        body
    }

    /// Checks that no amount of the bill is negative and that the amount covered by insurance rules (`in_scope`) does not
    /// exceed the total.
    ///
    /// # Errors
    /// An amount is negative, or the in-scope amount exceeds the total.
    pub fn check(&self) -> Result<(), Fault> {
        let all = [
            self.total,
            self.in_scope,
            self.basic_pay,
            self.critical_pay,
            self.commercial_pay,
            self.hospital_discount,
            self.special_pay,
            self.aid_paid_ytd,
            self.deductible_used_ytd,
        ];
        if let Some((_, (name, ..))) = all.iter().zip(FIELDS).find(|(amount, _)| amount.is_sign_negative() && !amount.is_zero()) {
            return Err(Fault::new(BAD_AMOUNT, "the amount is negative")
                .at_pointer(format!("/input/{name}"))
                .expected("0 or more"));
        }
        if self.in_scope > self.total {
            return Err(Fault::new(BAD_AMOUNT, "the in-scope amount exceeds the total")
                .at_pointer("/input/in_scope")
                .expected("at most the total"));
        }
        Ok(())
    }
}

pub(super) fn no_object() -> Fault {
    Fault::new(BAD_CASE, "the amounts are not an object").at_pointer("/input").expected("an object of amounts")
}

fn bare(name: &str) -> String {
    name.to_lowercase().replace('_', "")
}

/// Adds to an unknown-field error a "did you mean" hint with the `known` field name closest to `key`. It never suggests
/// `insurance_type` for an amount, because there the amount would not reduce the aid.
fn with_hint(fault: Fault, key: &str, mut known: Vec<&str>) -> Fault {
    let bare = bare(key);
    let key = SOAP_ALIASES.into_iter().find(|(soap, _)| bare.starts_with(*soap)).map_or(key, |(_, field)| field);
    known.retain(|name| !name.is_empty() && (*name != "insurance_type" || bare.contains("ty")));
    fault.suggest_closest(key, known, "docs/reference/settlement.md lists the fields")
}

/// Rejects fields whose names are close to an amount's name. They are typos, and a missed amount would cost someone money.
fn reject_misspelt(input: &Map<String, Value>, at: &str) -> Result<(), Fault> {
    let known = |key: &str| FIELDS.iter().any(|(name, alias, ..)| key == *name || key == *alias);
    for key in input.keys().filter(|key| !known(key)) {
        let near = FIELDS.iter().find(|(name, ..)| strsim::damerau_levenshtein(key, name) <= 2 || bare(key) == bare(name));
        let of_soap = || SOAP_ALIASES.into_iter().find(|(soap, _)| bare(key) == *soap).map(|(_, name)| name);
        if let Some(name) = near.map(|(name, ..)| *name).or_else(of_soap) {
            let fault = Fault::new(BAD_CASE, "unknown field").at_pointer(format!("{at}/{key}"));
            return Err(fault.hint(format!("did you mean `{name}`?")));
        }
    }
    Ok(())
}
