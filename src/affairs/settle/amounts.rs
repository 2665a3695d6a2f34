//! The amounts of a bill: read by their names, and refused where a field is not understood.

use rust_decimal::Decimal;
use serde_json::{Map, Value, json};
use time::Date;

use super::{
    BAD_AMOUNT, BAD_CASE, MISSING,
    figure::{agreed, has_figure},
};
use base::{clock, error::Fault};

/// The bill, and what was used of the year before it. Amounts of a reversal stand here with their signs turned.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Amounts {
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

/// Amounts of the input: the name, what the national interface calls it, whether it must be there, and whether it turns its sign in a reversal.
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

/// What the documents of SOAP call some of them, in small letters.
const OF_SOAP: [(&str, &str); 3] =
    [("insurancepay", "basic_pay"), ("illnesspay", "critical_pay"), ("insuranceexpense", "in_scope")];

/// Whether a bill has an amount of this name.
pub(super) fn is_amount(field: &str) -> bool {
    !field.is_empty() && FIELDS.iter().any(|(name, alias, ..)| field == *name || field == *alias)
}

impl Amounts {
    /// Reads the amounts of `input`, which stands `at` a place in its `case`; `reversal` expects the negatives of a bill. What others
    /// pay counts beside it too: left out, it would make the aid greater.
    ///
    /// # Errors
    /// A missing or misspelt field, a wrong form, a wrong sign, two figures for one amount.
    pub fn read(case: &Map<String, Value>, input: &Map<String, Value>, at: &str, reversal: bool) -> Result<Self, Fault> {
        misspelt(input, at)?;
        let is_needed = |key: &str| FIELDS.iter().any(|(name, alias, required, _)| *required && (key == *name || key == *alias));
        let mut beside = case.clone();
        beside.retain(|key, _| !at.is_empty() && is_amount(key) && !is_needed(key));
        Self::of(&[input, &beside], at, reversal)
    }

    /// Reads the amounts of a bill for which money moves: what is neither an amount nor one of the fields that may stand
    /// `beside` them is refused, for an amount that is not understood makes the aid greater.
    ///
    /// # Errors
    /// As [`Self::read`], and every other field.
    pub fn of_bill(bill: &Map<String, Value>, beside: &[&str]) -> Result<Self, Fault> {
        let (input, at) = match bill.get("input") {
            Some(Value::Object(input)) => (input, "/input"),
            Some(other) if has_figure(other) => return Err(no_object()),
            _ => (bill, ""),
        };
        let mut amounts: Vec<&str> = FIELDS.iter().flat_map(|(name, alias, ..)| [*name, *alias]).collect();
        // A field without a name may stand there only while it holds no money.
        if [bill, input].into_iter().any(|given| given.get("").is_some_and(has_figure)) {
            amounts.retain(|name| !name.is_empty());
        }
        let known = [&amounts[..], beside].concat();
        let fields = if at.is_empty() {
            bill.keys().map(|key| ("", key)).collect::<Vec<_>>()
        } else {
            let own = input.keys().filter(|key| !amounts.contains(&key.as_str())).map(|key| (at, key));
            own.chain(bill.keys().filter(|key| *key != "input").map(|key| ("", key))).collect()
        };
        if let Some((at, key)) = fields.into_iter().find(|(at, key)| !at.is_empty() || !known.contains(&key.as_str())) {
            let fault = Fault::new(BAD_CASE, "a field is not known").at_pointer(format!("{at}/{key}"));
            return Err(with_hint(fault, key, known));
        }
        // Amounts beside `input` count too. What was used of the year is the desk's own knowledge, and not taken from the caller.
        let [mut bill, mut input] = [bill.clone(), input.clone()];
        for given in [&mut bill, &mut input] {
            given.retain(|name, _| !name.ends_with("_ytd"));
        }
        Self::of(&[&bill, &input], at, false)
    }

    fn of(inputs: &[&Map<String, Value>], at: &str, reversal: bool) -> Result<Self, Fault> {
        let mut values = [Decimal::ZERO; FIELDS.len()];
        for (value, (name, alias, required, turns)) in values.iter_mut().zip(FIELDS) {
            let pointer = format!("{at}/{name}");
            *value = match agreed(inputs, [name, alias], &pointer, reversal && turns)? {
                Some(given) => given,
                None if required => {
                    return Err(Fault::new(MISSING, "a needed amount is missing")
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

    /// What is kept, encrypted, of a settlement beside its columns.
    pub(super) fn sealed(&self, person: &str, version: &str, admitted: Date, details: &Map<String, Value>) -> Value {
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

    /// # Errors
    /// A negative amount, or more in scope than there is.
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
            return Err(Fault::new(BAD_AMOUNT, "more is in scope than was billed")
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

/// Names the field that was meant. An amount must not be sent to `insurance_type`, where it would not lessen the aid.
fn with_hint(fault: Fault, key: &str, mut known: Vec<&str>) -> Fault {
    let bare = bare(key);
    let key = OF_SOAP.into_iter().find(|(soap, _)| bare.starts_with(*soap)).map_or(key, |(_, field)| field);
    known.retain(|name| !name.is_empty() && (*name != "insurance_type" || bare.contains("ty")));
    fault.meant(key, known, "docs/settlement.md lists the fields")
}

/// A name that is nearly the name of an amount is a slip of the pen, and an amount that is left out costs somebody money.
fn misspelt(input: &Map<String, Value>, at: &str) -> Result<(), Fault> {
    let known = |key: &str| FIELDS.iter().any(|(name, alias, ..)| key == *name || key == *alias);
    for key in input.keys().filter(|key| !known(key)) {
        let near = FIELDS.iter().find(|(name, ..)| strsim::damerau_levenshtein(key, name) <= 2 || bare(key) == bare(name));
        let of_soap = || OF_SOAP.into_iter().find(|(soap, _)| bare(key) == *soap).map(|(_, name)| name);
        if let Some(name) = near.map(|(name, ..)| *name).or_else(of_soap) {
            let fault = Fault::new(BAD_CASE, "a field is not known").at_pointer(format!("{at}/{key}"));
            return Err(fault.hint(format!("did you mean `{name}`?")));
        }
    }
    Ok(())
}
