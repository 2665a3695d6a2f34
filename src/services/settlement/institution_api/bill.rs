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

/// Returns the names of the fields that a medical bill may have besides its input amounts. They include `aid_pay` and
/// `personal_pay`, which callers only copy back from the pre-settlement response.
fn non_amount_fields() -> Vec<&'static str> {
    [&VISIT[..], &["seq", "offline", "aid_pay", "personal_pay", "input"][..]].concat()
}

impl InstitutionApi {
    pub(super) async fn presettle(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let request = self.request(caller, params, false).await?;
        let mut response = to_json(&self.settlements.presettle(&request).await?);
        response["visit_no"] = request.visit_no.as_str().into();
        response["idem_key"] = request.idem_key().into();
        Ok(presettlement_view(response, &request.service))
    }

    pub(super) async fn settle(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let request = self.request(caller, params, true).await?;
        Ok(to_json(&self.settlements.settle(&request).await?))
    }

    pub(super) async fn reverse(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let settlement = self.find_own_settlement(caller, params, "settle_no").await?;
        reject_partial_reversal(params, &settlement)?;
        Ok(to_json(&self.settlements.reverse(&settlement.settle_no, &required_free_text(params, "reason")?, false, None).await?))
    }

    pub(super) async fn query(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let field = if params.contains_key("settle_no") { "settle_no" } else { "idem_key" };
        Ok(to_json(&self.find_own_settlement(caller, params, field).await?))
    }

    /// Finds the calling institution's settlement by the settlement number or idempotency key in `params[field]`. Another
    /// institution's settlement is reported as not found.
    pub(super) async fn find_own_settlement(
        &self,
        caller: &Caller,
        params: &Map<String, Value>,
        field: &str,
    ) -> Result<Settlement, Error> {
        let found = self.settlements.find(&text(params, field)?).await?.filter(|found| found.institution == caller.institution);
        found.ok_or_else(|| {
            let fault = Fault::new(NOT_FOUND, "no settlement has this number or key").at_pointer(format!("/{field}"));
            fault.hint("if a settlement request got no response, send the same request again").into()
        })
    }

    /// Builds a medical aid settlement request from the bill in `params` and the patient data of its visit. An outpatient or
    /// pharmacy visit is registered if necessary. `settles` is `false` for a pre-settlement, which computes the aid without
    /// paying it.
    async fn request(&self, caller: &Caller, params: &Map<String, Value>, settles: bool) -> Result<SettlementRequest, Error> {
        let (amounts, seq) = (BillAmounts::of_bill(params, &non_amount_fields())?, ordinal(params, "seq")?);
        let visit = self.find_or_register_visit(caller, params, settles.then_some(seq)).await?;
        // Details sent at discharge override those from the admission.
        let mut details = visit.details;
        details.extend(self::details(params, &visit.service)?);
        if let Some(discharged) = discharge_date(params, visit.admitted)? {
            details.insert("discharge_date".to_owned(), clock::iso_date(discharged).into());
        }
        let other_day =
            admission_dates(params)?.into_iter().find(|day| *day != visit.admitted && !visit.service.starts_with("inpatient"));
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

    /// Finds the registered visit of the bill in `params`, and checks that patient, service and date match it. Outpatient and
    /// pharmacy visits are registered here if necessary. `settled_as` is the bill's `seq` when settling, and `None` when
    /// pre-settling.
    async fn find_or_register_visit(
        &self,
        caller: &Caller,
        params: &Map<String, Value>,
        settled_as: Option<i64>,
    ) -> Result<Visit, Error> {
        let number = params.get("id_number").and_then(Value::as_str).map(normalize_id_number).transpose()?;
        let visit_no = text(params, "visit_no")?;
        let existing = self.visit(caller, &visit_no).await?;
        let is_cancelled = existing.as_ref().is_some_and(|visit| visit.state == "CANCELLED");
        if let Some(visit) = existing.filter(|_| !is_cancelled) {
            let is_other_patient =
                non_string_values(params, "id_number").iter().any(|value| is_other_id_number(value, &visit.number));
            if is_other_patient || number.is_some_and(|number| number != visit.number) {
                return Err(invalid_field("id_number", "the ID number of the registered visit's patient, or no value").into());
            }
            // A different visit with the same number would be paid under this visit's rules and annual cap.
            if optional_text(params, "service").is_some_and(|service| service != visit.service) {
                return Err(invalid_field("service", "the service of the registered visit, or no value").into());
            }
            let days = admission_dates(params)?;
            let is_over = visit.state == "SETTLED" && visit.service.starts_with("inpatient");
            // Only reject pre-settlements. A settlement may be a retry, whatever date it names.
            if is_over && settled_as.is_none() && days.iter().any(|day| *day > visit.admitted) {
                return Err(number_taken().into());
            }
            if days.iter().any(|day| day.year() != visit.admitted.year()) {
                return Err(
                    invalid_field("admit_date", "the date of the registered visit (another visit needs its own number)").into()
                );
            }
            // An abandoned earlier visit must not supply its date to this bill. Allow one day, because midnight may fall
            // between two steps.
            let is_open = visit.state == "REGISTERED" && !visit.service.starts_with("inpatient");
            if is_open && days.iter().any(|day| (*day - visit.admitted).whole_days().abs() > 1) {
                let fault = invalid_field("admit_date", "the date of the registered or pre-settled visit");
                return Err(fault.hint("cancel that visit, or give this visit its own number").into());
            }
            return Ok(visit);
        }
        let one_step = params.get("service").and_then(Value::as_str).is_some_and(|service| !service.starts_with("inpatient"));
        if number.is_none() || !one_step {
            return Err(not_registered().into());
        }
        // A late retry of the bill must not revive a cancelled visit.
        if is_cancelled && let Some(seq) = settled_as {
            self.settlements.ensure_not_reversed(&idem_key(&caller.institution, &visit_no, seq)).await?;
        }
        let admitted = day_or_today(params, "admit_date")?;
        let contract = self.contract(caller, admitted).await?;
        let (visit, _) = self.admit(caller, &contract, params, admitted).await?;
        Ok(visit)
    }
}

/// Returns the dates in a bill's `admit_date` field: none if it is absent or blank, and several if it is an array. Fails only
/// for an invalid string.
fn admission_dates(params: &Map<String, Value>) -> Result<Vec<Date>, Fault> {
    if optional_text(params, "admit_date").is_some() {
        return Ok(vec![day_or_today(params, "admit_date")?]);
    }
    Ok(non_string_values(params, "admit_date").iter().filter_map(|day| date::cn_date(day).ok()).collect())
}

/// Parses the optional discharge date. Forms leave it blank for outpatients and before discharge.
pub(super) fn discharge_date(params: &Map<String, Value>, admitted: Date) -> Result<Option<Date>, Fault> {
    let Some(discharged) = params.get("discharge_date").and_then(Value::as_str).filter(|text| !text.trim().is_empty()) else {
        return Ok(None);
    };
    let discharged =
        date::cn_date(discharged).map_err(|rejection| Fault::new(BAD_DAY, rejection.message).at_pointer("/discharge_date"))?;
    if discharged < admitted {
        return Err(Fault::new(BAD_DAY, "the discharge date is before the admission date").at_pointer("/discharge_date"));
    }
    Ok(Some(discharged))
}

/// Returns as strings the values of a request field that holds a number or an array instead of a string, so that they can still
/// be compared with the registered visit. Returns none for any other type.
fn non_string_values(params: &Map<String, Value>, field: &str) -> Vec<String> {
    match params.get(field) {
        Some(Value::Number(number)) => vec![to_decimal_string(number)],
        Some(Value::Array(all)) => all.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        _ => Vec::new(),
    }
}

/// Returns whether the resident ID number `candidate` belongs to someone other than `patient`. A valid number is compared in
/// full. An invalid one is compared only by its first 14 digits (region and birth date), because floating point corrupts the
/// last digits. `0` matches anyone.
fn is_other_id_number(candidate: &str, patient: &str) -> bool {
    let is_rounded = candidate == "0" || candidate.get(..14) == patient.get(..14);
    normalize_id_number(candidate).map_or(!is_rounded, |number| number != patient)
}

/// Rejects a reversal that names a partial amount, because its sender does not intend to reverse the whole settlement.
///
/// # Errors
/// `amount`, `total` or `aid_pay` is a partial amount or is invalid.
pub fn reject_partial_reversal(params: &Map<String, Value>, settlement: &Settlement) -> Result<(), Fault> {
    let figure = |text: &str| text.parse::<Decimal>().unwrap_or_default();
    let (total, shares) = (figure(&settlement.total), [figure(&settlement.aid_pay), figure(&settlement.personal_pay)]);
    for field in ["amount", "total", "aid_pay"] {
        let Some(value) = params.get(field).filter(|value| has_figure(value)) else { continue };
        let requested = amount(value, &format!("/{field}"), false)?.abs();
        if !requested.is_zero() && requested < total && !shares.contains(&requested) {
            let fault = invalid_field(field, "no amount, because a settlement can only be reversed in full");
            return Err(fault.hint("reverse it, then settle the remainder with the next seq"));
        }
    }
    Ok(())
}

/// Adapts a pre-settlement response for the institution: sets its state to `PRESETTLED` if it has no settlement number, and
/// removes the annual cap for pharmacies, which must not learn which rule applies to a buyer.
fn presettlement_view(mut response: Value, service: &str) -> Value {
    if service == "pharmacy"
        && let Some(fields) = response.as_object_mut()
    {
        fields.remove("rule_cap");
    }
    if response["settle_no"].is_null() {
        response["state"] = json!("PRESETTLED");
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_the_patients_id_number_as_a_json_number() {
        let patient = "220171197001010053";
        for (value, another) in [
            (json!(220_171_197_001_010_053_i64), false),
            (json!(220_171_197_001_010_050_i64), false),
            (json!(0), false),
            (json!(220_171_197_001_010_280_i64), true),
            (json!([patient, "220171198001010050"]), true),
        ] {
            let params = Map::from_iter([("id_number".to_owned(), value.clone())]);
            assert_eq!(
                non_string_values(&params, "id_number").iter().any(|value| is_other_id_number(value, patient)),
                another,
                "{value}"
            );
        }
    }

    #[test]
    fn a_blank_discharge_date_is_none() {
        let admitted = time::macros::date!(2017 - 07 - 03);
        let parse = |day: &str| discharge_date(&Map::from_iter([("discharge_date".to_owned(), json!(day))]), admitted).ok();
        assert_eq!(["", " ", "2017-07-03", "2017-07-02"].map(parse), [Some(None), Some(None), Some(Some(admitted)), None]);
    }

    #[test]
    fn a_reversal_may_name_the_full_amount() {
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
        let is_whole =
            |value: Value| reject_partial_reversal(&Map::from_iter([("amount".to_owned(), value)]), &settlement).is_ok();
        assert!([json!(""), json!("ALL"), json!(0), json!(-900), json!("630"), json!("270.00")].into_iter().all(is_whole));
        assert!(!is_whole(json!("100.00")));
    }

    /// An amount sent as `insurance_type` would be ignored, which would increase the aid.
    #[test]
    fn never_suggests_insurance_type_for_an_amount() {
        let one = |field: &str, value: Value| Map::from_iter([(field.to_owned(), value)]);
        let hint = |field: &str| BillAmounts::of_bill(&one(field, json!(60)), &non_amount_fields()).unwrap_err().hint.unwrap();
        assert!(hint("insurancePay").contains("`basic_pay`") && hint("insuranceType").contains("`insurance_type`"));
        assert!(!hint("insurance_amount").contains("`insurance_type`"));
        let read = |value: Value| details(&one("insurance_type", value), "pharmacy").ok().map(Value::Object);
        assert_eq!(read(json!(310)), Some(json!({ "insurance_type": "310" })));
        assert_eq!((read(json!(7)), read(json!(60.5))), (Some(json!({})), None));
    }
}
