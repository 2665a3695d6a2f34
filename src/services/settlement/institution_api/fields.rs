//! Defines the fields allowed in each call. Ignoring an unknown field would silently change the result: a misnamed date would
//! default to today, and a misnamed partial refund would reverse the whole settlement.

use serde_json::{Map, Value};

use super::InstitutionCall;
use crate::{
    BAD_CASE,
    amount_value::{has_figure, is_blank},
    amounts::is_amount,
};
use errors::Fault;
use model::china::money;

/// Visit fields that hospital systems send with every call, needed or not.
pub(super) const VISIT: [&str; 11] = [
    "institution",
    "visit_no",
    "id_number",
    "name",
    "service",
    "category",
    "division",
    "admit_date",
    "discharge_date",
    "icd10",
    "insurance_type",
];

/// Other fields of a bill and its settlement. Hospital systems keep one record per visit and send all of it with every call.
pub(super) const SETTLED: [&str; 10] =
    ["settle_no", "idem_key", "seq", "aid_pay", "personal_pay", "offline", "status", "settled_on", "repeated", "note"];

/// Rejects unknown non-empty fields in eligibility checks, reversals and offline sales. Other calls always pass.
///
/// A bill's fields are checked when its amounts are parsed. A registration may have extra fields, because it moves no money and
/// every field that affects it is required.
pub(super) fn check(call: InstitutionCall, params: &Map<String, Value>) -> Result<(), Fault> {
    let allowed: &[&str] = match call {
        InstitutionCall::CheckEligibility => &["id_number", "date", "admit_date"],
        InstitutionCall::Reverse => &["settle_no", "reason", "amount", "total"],
        InstitutionCall::TillSales => &["till", "sales"],
        _ => return Ok(()),
    };
    // A reversal may carry amounts only with the total, which is compared with the settlement. Without it, an amount might
    // mean a partial refund.
    let has_bill = call == InstitutionCall::CheckEligibility
        || call == InstitutionCall::Reverse && params.get("total").is_some_and(has_figure);
    let is_known =
        |name: &str| allowed.contains(&name) || VISIT.contains(&name) || SETTLED.contains(&name) || has_bill && is_amount(name);
    let unknown = params.iter().find(|(name, value)| !is_known(name.as_str()) && !is_unset(value));
    let Some((name, _)) = unknown else { return Ok(()) };
    let fault = Fault::new(BAD_CASE, "unknown field").at_pointer(format!("/{name}"));
    // Suggest only fields that this call uses. An ignored field would still give the wrong result.
    Err(fault.suggest_closest(name, allowed.iter().copied(), "docs/reference/settlement.md lists the fields"))
}

/// Returns a copy of the call's parameters with the name of the medical `service` replaced by its code, or `None` if there is
/// nothing to replace. Rules, visits and caps only use codes.
pub(super) fn coded(params: &Map<String, Value>) -> Option<Map<String, Value>> {
    let name = params.get("service")?.as_str()?;
    let code = crate::policy::resolve_code("med_service", name.trim(), "/service").ok().filter(|code| code != name)?;
    let mut coded = params.clone();
    coded.insert("service".to_owned(), code.into());
    Some(coded)
}

/// Returns whether a value is null, false, empty or 0, which systems write in unused fields.
fn is_unset(value: &Value) -> bool {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    matches!(text.as_str(), "null" | "false" | "[]" | "{}")
        || is_blank(value)
        || money::yuan(&text).is_ok_and(|yuan| yuan == "0.00")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rejects_unknown_fields_that_have_a_value() {
        let rejected_field = |call: InstitutionCall, params: Value| {
            check(call, params.as_object().unwrap()).err().and_then(|fault| fault.place.pointer)
        };
        for (call, field, value) in [
            (InstitutionCall::CheckEligibility, "admitDate", json!("2017-01-02")),
            (InstitutionCall::Reverse, "refund_amount", json!("100.00")),
            (InstitutionCall::Reverse, "partial", json!(true)),
            (InstitutionCall::Reverse, "in_scope", json!("20.00")),
            (InstitutionCall::TillSales, "till_no", json!("B")),
        ] {
            assert_eq!(rejected_field(call, json!({ field: value })), Some(format!("/{field}")));
        }
        let unused = json!({ "name": "王建国", "date": "2017-07-03", "ward": null, "bed": " ", "total": "0.00", "basic_pay": 0 });
        assert_eq!(rejected_field(InstitutionCall::CheckEligibility, unused), None);
        assert_eq!(rejected_field(InstitutionCall::Reverse, json!({ "partial": false, "lines": [] })), None);
        assert_eq!(rejected_field(InstitutionCall::Register, json!({ "bed_no": "12", "insurance_no": "A7" })), None);
    }

    /// Hospital systems send the whole bill with a reversal.
    #[test]
    fn accepts_the_fields_of_the_bill_and_its_settlement() {
        let record = json!({ "visit_no": "Z1", "seq": 1, "total": "100.00", "in_scope": "80.00", "hifp_pay": "30.00",
            "settle_no": "JS1", "aid_pay": "30.00", "status": "SETTLED", "settled_on": "2017-07-03", "repeated": "false" });
        for call in [InstitutionCall::CheckEligibility, InstitutionCall::Reverse] {
            assert!(check(call, record.as_object().unwrap()).is_ok());
        }
    }

    #[test]
    fn never_suggests_a_field_that_the_call_ignores() {
        let params = Map::from_iter([("dischargeDate".to_owned(), json!("2017-01-02"))]);
        let hint = check(InstitutionCall::CheckEligibility, &params).unwrap_err().hint.unwrap();
        assert!(!hint.contains("discharge_date"), "{hint}");
    }

    #[test]
    fn resolves_a_service_name_to_its_code() {
        let call = |service: &str| json!({ "visit_no": "Z1", "service": service }).as_object().unwrap().clone();
        assert_eq!(coded(&call("住院")), Some(call("inpatient")));
        assert_eq!([coded(&call("inpatient")), coded(&call("dentist"))], [None, None]);
    }
}
