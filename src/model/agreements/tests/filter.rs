//! Which values match the `where` and `own` filters.

use super::*;

#[test]
fn null_in_a_delete_matches_and_1_0_equals_1() {
    let text = BANK.replacen(r#"bank_code = "JLBANK""#, r#""basis.grade" = 1"#, 1);
    let (_guard, dir) = folder(&[("bank-jlbank.toml", &text)]);
    let agreements = Agreements::load(&dir, &keys()).unwrap();
    for (op, basis, applies) in [
        ("upsert", json!({ "grade": 1.0 }), true),
        ("upsert", json!({ "grade": 1.5 }), false),
        ("upsert", json!({ "grade": null }), false),
        ("delete", json!({ "grade": null }), true),
        ("delete", json!({ "grade": 2 }), false),
        ("delete", json!([{ "grade": 2 }, { "grade": null }]), false),
    ] {
        let verdict = agreements.partners()[0].agreements[0].evaluate(&event(op, json!({ "basis": basis })), TODAY);
        assert_eq!(verdict == AgreementVerdict::Applies, applies, "{op} {basis}");
    }
}

/// A delete of a payment without a bank must not go to every bank.
#[test]
fn delete_matching_by_null_goes_only_to_holders_of_the_record() {
    let text = BANK.replace("\npurpose = ", "\nwithdraw = false\npurpose = ");
    let (_guard, dir) = folder(&[("bank-jlbank.toml", &text)]);
    let agreements = Agreements::load(&dir, &keys()).unwrap();
    for (op, division, record, is_candidate) in [
        ("delete", "220202000000", json!({ "bank_code": null }), true),
        ("delete", "220202000000", json!({ "bank_code": "JLBANK" }), false),
        ("delete", "220202000000", json!({ "bank_code": "ICBC" }), false),
        ("delete", "220202000000", json!({}), false),
        ("upsert", "220202000000", json!({ "bank_code": null }), false),
        // In this division the second agreement applies, which has no `where`.
        ("delete", "220102000000", json!({ "bank_code": null }), false),
    ] {
        let version = Event { division: division.to_owned(), ..event(op, record.clone()) };
        assert_eq!(!agreements.withdrawal_candidates(&version, TODAY).is_empty(), is_candidate, "{op} {division} {record}");
    }
}

/// A delete that lacks the filter field also matches an earlier agreement with the same purpose. That agreement must not decide.
#[test]
fn a_record_is_withdrawn_under_the_agreement_that_sent_it() {
    let text =
        BANK.replacen("key = [", "withdraw = false\nkey = [", 1).replacen(r#"purpose = "audit""#, r#"purpose = "payroll""#, 1);
    let (_guard, dir) = folder(&[("bank-jlbank.toml", &text)]);
    let agreements = Agreements::load(&dir, &keys()).unwrap();
    for (under, record, withdrawn) in [
        ("jlb-pay-late", json!({ "payment_no": "P1" }), Some("jlb-pay-late")),
        ("jlb-pay", json!({ "bank_code": "JLBANK" }), None),
        ("renamed-since", json!({ "bank_code": "ICBC" }), Some("jlb-pay-late")),
    ] {
        let copy = agreements.withdrawal("bank-jlbank", under, "payroll", &event("delete", record), TODAY);
        assert_eq!(copy.map(|copy| copy.agreement).as_deref(), withdrawn, "{under}");
    }
}

/// Remarks about inner or absent fields must not be sent with a delete.
#[test]
fn delete_keeps_only_remarks_about_its_key() {
    for record in [record(), json!({ "payment_no": "P1" })] {
        let mut deletion = event("delete", record);
        let about_key = Quality { rule: "trimmed".to_owned(), level: QualityLevel::Fix, field: "payment_no".to_owned() };
        deletion.data.quality.push(about_key);
        let copy = agreements().outgoing(&deletion, TODAY).remove(0);
        let remarks: Vec<&str> = copy.event.data.quality.iter().map(|quality| quality.field.as_str()).collect();
        assert_eq!(remarks, ["payment_no"]);
    }
}
