//! Which values `where` and `own` let pass.

use super::*;

/// A partner kept a record whose deletion had null in the field, and never got one that said `1.0`.
#[test]
fn null_in_a_deletion_tells_nothing_and_a_whole_number_may_have_a_point() {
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
        let verdict = agreements.partners()[0].agreements[0].judge(&event(op, json!({ "basis": basis })), TODAY);
        assert_eq!(verdict == Verdict::Applies, applies, "{op} {basis}");
    }
}
