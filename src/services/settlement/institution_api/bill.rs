//! Institution calls about a visit's bill: pre-settle, settle, reverse and query.

use rust_decimal::Decimal;
use serde_json::{Map, Value, json};
use time::Date;

use super::{
    Caller, InstitutionApi, day_or_today,
    fields::VISIT,
    required_free_text, to_json,
    visit::{Visit, details, optional_text},
    visit_errors::{not_registered, number_taken},
};
use crate::{
    BAD_DAY,
    amount_value::{amount, has_figure, to_decimal_string},
    amounts::BillAmounts,
    eligibility::normalize_id_number,
    processing::{
        Error, NOT_FOUND, Settlement, SettlementRequest,
        request::{idem_key, invalid_field, ordinal, text},
    },
};
use errors::Fault;
use model::{china::date, clock};

/// Returns the allowed fields of a bill other than its amounts. `aid_pay` and `personal_pay` only echo the pre-settlement.
fn non_amount_fields() -> Vec<&'static str> {
    [&VISIT[..], &["seq", "offline", "aid_pay", "personal_pay", "input"][..]].concat()
}

impl InstitutionApi {
    pub(super) async fn presettle(&self, caller: &Caller, given: &Map<String, Value>) -> Result<Value, Error> {
        let request = self.request(caller, given, false).await?;
        let mut answer = to_json(&self.desk.presettle(&request).await?);
        answer["visit_no"] = request.visit_no.as_str().into();
        answer["idem_key"] = request.idem_key().into();
        Ok(presettlement_view(answer, &request.service))
    }

    pub(super) async fn settle(&self, caller: &Caller, given: &Map<String, Value>) -> Result<Value, Error> {
        let request = self.request(caller, given, true).await?;
        Ok(to_json(&self.desk.settle(&request).await?))
    }

    pub(super) async fn reverse(&self, caller: &Caller, given: &Map<String, Value>) -> Result<Value, Error> {
        let settlement = self.find_own_settlement(caller, given, "settle_no").await?;
        reject_partial_reversal(given, &settlement)?;
        Ok(to_json(&self.desk.reverse(&settlement.settle_no, &required_free_text(given, "reason")?, false, None).await?))
    }

    pub(super) async fn query(&self, caller: &Caller, given: &Map<String, Value>) -> Result<Value, Error> {
        let field = if given.contains_key("settle_no") { "settle_no" } else { "idem_key" };
        Ok(to_json(&self.find_own_settlement(caller, given, field).await?))
    }

    /// Finds the caller's settlement by the number or key in `field`. Another institution's settlement is reported as not
    /// found.
    pub(super) async fn find_own_settlement(
        &self,
        caller: &Caller,
        given: &Map<String, Value>,
        field: &str,
    ) -> Result<Settlement, Error> {
        let found = self.desk.find(&text(given, field)?).await?.filter(|found| found.institution == caller.institution);
        found.ok_or_else(|| {
            let fault = Fault::new(NOT_FOUND, "nothing was done under this number or key").at_pointer(format!("/{field}"));
            fault.hint("where a settlement was sent and not answered: send the same again").into()
        })
    }

    /// Builds a settlement request from a bill and the patient data of its registered visit.
    async fn request(&self, caller: &Caller, given: &Map<String, Value>, settles: bool) -> Result<SettlementRequest, Error> {
        let (amounts, seq) = (BillAmounts::of_bill(given, &non_amount_fields())?, ordinal(given, "seq")?);
        let visit = self.find_or_register_visit(caller, given, settles.then_some(seq)).await?;
        // Details sent at discharge override those from the admission.
        let mut details = visit.details;
        details.extend(self::details(given, &visit.service)?);
        if let Some(left) = discharge_date(given, visit.admitted)? {
            details.insert("discharge_date".to_owned(), clock::iso_date(left).into());
        }
        let other_day =
            admission_dates(given)?.into_iter().find(|day| *day != visit.admitted && !visit.service.starts_with("inpatient"));
        Ok(SettlementRequest {
            institution: caller.institution.clone(),
            visit_no: visit.visit_no,
            seq,
            person: visit.number,
            person_key: visit.person_key,
            category: visit.category,
            service: visit.service,
            division: visit.division,
            admit_date: visit.admitted,
            other_day,
            settled_on: clock::today(),
            offline: false,
            registered: true,
            amounts,
            details,
        })
    }

    /// Finds the bill's visit and checks that the bill matches it. Outpatient and pharmacy visits are registered here if
    /// necessary. `settled_as` is the bill's `seq` when settling, and `None` when pre-settling.
    async fn find_or_register_visit(
        &self,
        caller: &Caller,
        given: &Map<String, Value>,
        settled_as: Option<i64>,
    ) -> Result<Visit, Error> {
        let number = given.get("id_number").and_then(Value::as_str).map(normalize_id_number).transpose()?;
        let visit_no = text(given, "visit_no")?;
        let known = self.visit(caller, &visit_no).await?;
        let is_cancelled = known.as_ref().is_some_and(|visit| visit.state == "CANCELLED");
        if let Some(visit) = known.filter(|_| !is_cancelled) {
            let is_stranger = non_string_values(given, "id_number").iter().any(|said| is_other_id_number(said, &visit.number));
            if is_stranger || number.is_some_and(|number| number != visit.number) {
                return Err(invalid_field("id_number", "the patient of the registered visit, or none").into());
            }
            // A different visit with the same number would be paid under this visit's rules and annual cap.
            if optional_text(given, "service").is_some_and(|service| service != visit.service) {
                return Err(invalid_field("service", "that of the registered visit, or none").into());
            }
            let days = admission_dates(given)?;
            let is_over = visit.state == "SETTLED" && visit.service.starts_with("inpatient");
            // Only reject pre-settlements. A settlement may be a retry, whatever date it names.
            if is_over && settled_as.is_none() && days.iter().any(|day| *day > visit.admitted) {
                return Err(number_taken().into());
            }
            if days.iter().any(|day| day.year() != visit.admitted.year()) {
                return Err(
                    invalid_field("admit_date", "that of the registered visit; another visit needs a number of its own").into()
                );
            }
            // An abandoned earlier visit must not supply its date to this bill. Allow one day, because midnight may fall
            // between two steps.
            let is_open = visit.state == "REGISTERED" && !visit.service.starts_with("inpatient");
            if is_open && days.iter().any(|day| (*day - visit.admitted).whole_days().abs() > 1) {
                let fault = invalid_field("admit_date", "that of the registered or pre-settled visit");
                return Err(fault.hint("cancel that visit, or give this one a number of its own").into());
            }
            return Ok(visit);
        }
        let one_step = given.get("service").and_then(Value::as_str).is_some_and(|service| !service.starts_with("inpatient"));
        if number.is_none() || !one_step {
            return Err(not_registered().into());
        }
        // A late retry of the bill must not revive a cancelled visit.
        if is_cancelled && let Some(seq) = settled_as {
            self.desk.ensure_not_reversed(&idem_key(&caller.institution, &visit_no, seq)).await?;
        }
        let admitted = day_or_today(given, "admit_date")?;
        let contract = self.contract(caller, admitted).await?;
        let (visit, _) = self.admit(caller, &contract, given, admitted).await?;
        Ok(visit)
    }
}

/// Returns the admission dates given in a bill.
fn admission_dates(given: &Map<String, Value>) -> Result<Vec<Date>, Fault> {
    if optional_text(given, "admit_date").is_some() {
        return Ok(vec![day_or_today(given, "admit_date")?]);
    }
    Ok(non_string_values(given, "admit_date").iter().filter_map(|day| date::cn_date(day).ok()).collect())
}

/// Parses the optional discharge date. Forms leave it blank for outpatients and before discharge.
pub(super) fn discharge_date(given: &Map<String, Value>, admitted: Date) -> Result<Option<Date>, Fault> {
    let Some(left) = given.get("discharge_date").and_then(Value::as_str).filter(|text| !text.trim().is_empty()) else {
        return Ok(None);
    };
    let left = date::cn_date(left).map_err(|refusal| Fault::new(BAD_DAY, refusal.message).at_pointer("/discharge_date"))?;
    if left < admitted {
        return Err(Fault::new(BAD_DAY, "the discharge lies before the admission").at_pointer("/discharge_date"));
    }
    Ok(Some(left))
}

/// Returns the values of a field that holds a number or an array instead of a string, so that they can still be compared with
/// the visit.
fn non_string_values(given: &Map<String, Value>, field: &str) -> Vec<String> {
    match given.get(field) {
        Some(Value::Number(number)) => vec![to_decimal_string(number)],
        Some(Value::Array(all)) => all.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        _ => Vec::new(),
    }
}

/// Returns whether an ID number is not the patient's. Floating point corrupts the last digits, so an invalid number is
/// compared by region and birth date only.
fn is_other_id_number(said: &str, patient: &str) -> bool {
    let is_spoilt = said == "0" || said.get(..14) == patient.get(..14);
    normalize_id_number(said).map_or(!is_spoilt, |number| number != patient)
}

/// Rejects a reversal that names a partial amount, because its sender does not intend to reverse the whole settlement.
///
/// # Errors
/// `amount`, `total` or `aid_pay` is a partial amount or is invalid.
pub fn reject_partial_reversal(given: &Map<String, Value>, settlement: &Settlement) -> Result<(), Fault> {
    let figure = |text: &str| text.parse::<Decimal>().unwrap_or_default();
    let (total, shares) = (figure(&settlement.total), [figure(&settlement.aid_pay), figure(&settlement.personal_pay)]);
    for field in ["amount", "total", "aid_pay"] {
        let Some(value) = given.get(field).filter(|value| has_figure(value)) else { continue };
        let said = amount(value, &format!("/{field}"), false)?.abs();
        if !said.is_zero() && said < total && !shares.contains(&said) {
            let fault = invalid_field(field, "no amount: a settlement is reversed as a whole");
            return Err(fault.hint("reverse it, then settle what remains with the next seq"));
        }
    }
    Ok(())
}

/// Finishes a pre-settlement response. Removes the cap for pharmacies, which must not learn which rule applies to a buyer.
fn presettlement_view(mut answer: Value, service: &str) -> Value {
    if service == "pharmacy"
        && let Some(fields) = answer.as_object_mut()
    {
        fields.remove("rule_cap");
    }
    if answer["settle_no"].is_null() {
        answer["state"] = json!("PRESETTLED");
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_patients_own_number_may_be_a_number() {
        let patient = "220171197001010053";
        for (said, another) in [
            (json!(220_171_197_001_010_053_i64), false),
            (json!(220_171_197_001_010_050_i64), false),
            (json!(0), false),
            (json!(220_171_197_001_010_280_i64), true),
            (json!([patient, "220171198001010050"]), true),
        ] {
            let given = Map::from_iter([("id_number".to_owned(), said.clone())]);
            assert_eq!(
                non_string_values(&given, "id_number").iter().any(|said| is_other_id_number(said, patient)),
                another,
                "{said}"
            );
        }
    }

    #[test]
    fn a_blank_discharge_is_none() {
        let admitted = time::macros::date!(2017 - 07 - 03);
        let left = |day: &str| discharge_date(&Map::from_iter([("discharge_date".to_owned(), json!(day))]), admitted).ok();
        assert_eq!(["", " ", "2017-07-03", "2017-07-02"].map(left), [Some(None), Some(None), Some(Some(admitted)), None]);
    }

    #[test]
    fn a_reversal_may_name_the_whole() {
        let settlement = Settlement {
            settle_no: String::new(),
            idem_key: String::new(),
            institution: String::new(),
            status: String::new(),
            total: "900.00".to_owned(),
            aid_pay: "630.00".to_owned(),
            personal_pay: "270.00".to_owned(),
            settled_on: String::new(),
            reverses: String::new(),
            repeated: false,
        };
        let is_whole = |said: Value| reject_partial_reversal(&Map::from_iter([("amount".to_owned(), said)]), &settlement).is_ok();
        assert!([json!(""), json!("ALL"), json!(0), json!(-900), json!("630"), json!("270.00")].into_iter().all(is_whole));
        assert!(!is_whole(json!("100.00")));
    }

    /// The hint for `insurancePay` was `insurance_type`, where a number was passed over: who followed it got more aid.
    #[test]
    fn an_amount_is_not_sent_to_the_type_of_insurance() {
        let one = |field: &str, value: Value| Map::from_iter([(field.to_owned(), value)]);
        let hint = |field: &str| BillAmounts::of_bill(&one(field, json!(60)), &non_amount_fields()).unwrap_err().hint.unwrap();
        assert!(hint("insurancePay").contains("`basic_pay`") && hint("insuranceType").contains("`insurance_type`"));
        assert!(!hint("insurance_amount").contains("`insurance_type`"));
        let read = |value: Value| details(&one("insurance_type", value), "pharmacy").ok().map(Value::Object);
        assert_eq!(read(json!(310)), Some(json!({ "insurance_type": "310" })));
        assert_eq!((read(json!(7)), read(json!(60.5))), (Some(json!({})), None));
    }
}
