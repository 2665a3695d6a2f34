//! Parses and validates settlement requests from hospitals and pharmacies.

use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use time::Date;

use super::BAD_REQUEST;
use crate::{
    BAD_DAY, BAD_DIVISION, MISSING,
    amounts::BillAmounts,
    eligibility::normalize_id_number,
    repository::{usage::UsageKey, visits::VisitKey},
};
use errors::Fault;
use model::{
    china::{date, division, keyed_hash::KeyedHash},
    clock,
};

/// A bill that a hospital or pharmacy submits for settlement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettlementRequest {
    pub institution: String,
    pub visit_no: String,
    /// Sequence number within the visit. It increases when a visit is settled again after a reversal.
    pub seq: i64,
    /// The patient's ID number. Only its keyed hash is stored.
    pub person: String,
    /// The person key that the ID number resolved to when the visit was registered, or empty if unknown.
    pub person_key: String,
    pub category: String,
    pub service: String,
    /// The division where the patient is registered. Its county pays.
    pub division: String,
    pub admit_date: Date,
    /// The date on an outpatient or pharmacy bill, if it differs from the visit's date.
    pub other_day: Option<Date>,
    pub settled_on: Date,
    pub offline: bool,
    /// True if the request comes from a registered visit, which must still be active at settlement.
    pub registered: bool,
    pub amounts: BillAmounts,
    /// Extra fields for the settlement record: diagnosis, insurance, discharge and the eligibility snapshot behind the
    /// category.
    pub details: Map<String, Value>,
}

impl SettlementRequest {
    /// Parses a bill for medical aid settlement, including the patient's category and division. Year-to-date usage (`*_ytd`) is
    /// ignored, because it comes from the hub's own records, never from the caller.
    ///
    /// # Errors
    /// The first invalid field, with its JSON pointer.
    pub fn read(object: &Map<String, Value>) -> Result<Self, Fault> {
        let [case, input] = [object, object.get("input").and_then(Value::as_object).unwrap_or(object)].map(|given| {
            let mut given = given.clone();
            given.retain(|name, _| !name.ends_with("_ytd"));
            given
        });
        let amounts = BillAmounts::read(&case, &input, if object.contains_key("input") { "/input" } else { "" }, false);
        let request = Self::read_with(object, amounts)?;
        Ok(Self { offline: flag(object, "offline")?, ..request })
    }

    /// Parses a bill for medical aid settlement whose `amounts` were parsed separately. An error in the amounts is reported
    /// last, and the `offline` field is ignored.
    pub(crate) fn read_with(object: &Map<String, Value>, amounts: Result<BillAmounts, Fault>) -> Result<Self, Fault> {
        let admit_date = day(object, "admit_date")?;
        let settled_on = if object.contains_key("settled_on") { day(object, "settled_on")? } else { clock::today() };
        if settled_on < admit_date {
            return Err(Fault::new(BAD_DAY, "the settlement date is before the admission date").at_pointer("/settled_on"));
        }
        let code = text(object, "division")?;
        let normal = division::normalise(&code).map_err(|rejection| {
            Fault::new(BAD_DIVISION, rejection.message).at_pointer("/division").expected(rejection.expected)
        })?;
        let number = text(object, "id_number")?;
        Ok(Self {
            institution: text(object, "institution")?,
            visit_no: text(object, "visit_no")?,
            seq: ordinal(object, "seq")?,
            // Normalize the ID number, so that all its spellings share one cap.
            person: normalize_id_number(&number).unwrap_or(number),
            person_key: String::new(),
            category: text(object, "category")?,
            service: text(object, "service")?,
            division: normal,
            admit_date,
            other_day: None,
            settled_on,
            offline: false,
            registered: false,
            amounts: amounts?,
            details: Map::new(),
        })
    }

    /// Returns the idempotency key `<institution>-<visit number>-<seq>`, where `seq` increases when the visit is settled again
    /// after a reversal.
    pub fn idem_key(&self) -> String {
        idem_key(&self.institution, &self.visit_no, self.seq)
    }

    /// Returns the hub's settlement number, derived from the date and the idempotency key.
    pub fn settle_no(&self) -> String {
        let day = clock::iso_date(self.settled_on).replace('-', "");
        format!("JS{day}{}", model::event::unlike_numbers(&Sha256::digest(self.idem_key())[..8]))
    }

    /// Returns a keyed hash of all fields that affect the amounts. A pre-settlement and its settlement must have the same
    /// hash.
    pub(crate) fn content_hash(&self, hash: &KeyedHash) -> String {
        let amounts = &self.amounts;
        let money = [
            amounts.total,
            amounts.in_scope,
            amounts.basic_pay,
            amounts.critical_pay,
            amounts.commercial_pay,
            amounts.hospital_discount,
            amounts.special_pay,
        ];
        let money = money.map(|amount| format!("{amount:.2}"));
        let parts = json!([
            self.institution,
            self.visit_no,
            self.person,
            self.category,
            self.service,
            self.division,
            clock::iso_date(self.admit_date),
            self.offline,
            money,
        ]);
        hash.hex(&parts.to_string())
    }

    /// Returns the hash by which a retry of this settlement request is recognized. It is the request's `content` hash, combined
    /// with the bill's date if that differs from the visit's date. The date is needed because next month's prescription may
    /// have the same visit number and amounts.
    pub(super) fn fingerprint(&self, content: &str, hash: &KeyedHash) -> String {
        self.other_day.map_or_else(|| content.to_owned(), |day| hash.hex(&format!("{content}/{day}")))
    }

    pub(super) fn person_hash(&self, hash: &KeyedHash) -> String {
        hash.hex(&self.person)
    }

    /// Returns the year whose annual aid cap applies. Like the policy rule, it is determined by the admission date.
    pub(super) fn year(&self) -> i64 {
        i64::from(self.admit_date.year())
    }

    /// Returns the key of the annual usage row (`aid_year`) that this settlement charges: the hash of the patient's ID number,
    /// the year and the service.
    pub(super) fn year_key(&self, hash: &KeyedHash) -> UsageKey {
        UsageKey { person: self.person_hash(hash), year: self.year(), service: self.service.clone() }
    }

    pub(super) fn visit_key(&self) -> VisitKey<'_> {
        VisitKey { institution: &self.institution, visit_no: &self.visit_no }
    }
}

pub(crate) fn idem_key(institution: &str, visit_no: &str, seq: i64) -> String {
    format!("{institution}-{visit_no}-{seq}")
}

/// Parses an optional positive integer field, which defaults to 1.
pub(crate) fn ordinal(object: &Map<String, Value>, field: &str) -> Result<i64, Fault> {
    let number = match object.get(field) {
        None | Some(Value::Null) => Some(1),
        Some(Value::String(text)) => text.trim().parse().ok(),
        Some(value) => value.as_i64(),
    };
    number.filter(|number| (1..1_000_000).contains(number)).ok_or_else(|| invalid_field(field, "a positive integer"))
}

/// Parses an optional boolean field in the spellings that exports use. It defaults to false.
fn flag(object: &Map<String, Value>, field: &str) -> Result<bool, Fault> {
    let parsed = match object.get(field) {
        None | Some(Value::Null) => Some(false),
        Some(Value::String(parsed)) => model::china::text::yes_or_no(parsed),
        Some(other) => model::china::text::yes_or_no(&other.to_string()),
    };
    parsed.ok_or_else(|| invalid_field(field, "true or false"))
}

/// Parses a required string field.
pub(crate) fn text(object: &Map<String, Value>, field: &str) -> Result<String, Fault> {
    match object.get(field) {
        Some(Value::String(text)) if !text.trim().is_empty() && text.len() <= 64 => Ok(text.trim().to_owned()),
        None | Some(Value::Null) => Err(Fault::new(MISSING, "a required field is missing").at_pointer(format!("/{field}"))),
        Some(_) => Err(invalid_field(field, "a string of 1 to 64 characters")),
    }
}

/// Parses a required date field.
pub(crate) fn day(object: &Map<String, Value>, field: &str) -> Result<Date, Fault> {
    let text = text(object, field)?;
    date::cn_date(&text)
        .map_err(|rejection| Fault::new(BAD_DAY, rejection.message).at_pointer(format!("/{field}")).expected(rejection.expected))
}

pub(crate) fn invalid_field(field: &str, expected: &str) -> Fault {
    Fault::new(BAD_REQUEST, "a field has an invalid value").at_pointer(format!("/{field}")).expected(expected.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If such a value were read as false, the limit for offline sales would not apply.
    #[test]
    fn parses_offline_in_common_spellings_and_rejects_others() {
        let offline = |value: &Value| {
            let bill = json!({ "institution": "220171P00001", "visit_no": "V1", "id_number": "220171197001010053", "category": "DB",
                "service": "pharmacy", "division": "220171", "admit_date": "2017-07-01", "total": "50", "in_scope": "50",
                "basic_pay": "0", "offline": value });
            SettlementRequest::read(bill.as_object().unwrap()).ok().map(|request| request.offline)
        };
        for yes in [json!(true), json!("True"), json!(1), json!("1"), json!("yes"), json!("是")] {
            assert_eq!(offline(&yes), Some(true), "{yes}");
        }
        for no in [json!(false), json!("false"), json!(0), json!(0.0), json!("no"), json!(""), Value::Null] {
            assert_eq!(offline(&no), Some(false), "{no}");
        }
        assert_eq!(offline(&json!("脱机")), None);
    }
}
