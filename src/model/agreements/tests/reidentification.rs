//! Agreements whose fields together reveal an ID number.

use super::*;

fn warnings_of(all: &[(&str, &str)]) -> Vec<String> {
    let mut text = "slug = 'bank'\nname = '银行'\n[transport]\nkind = 'mailbox'\n".to_owned();
    for (number, (dataset, fields)) in all.iter().enumerate() {
        text += &format!(
            "[[agreement]]\nid = 'a{number}'\ndataset = '{dataset}'\npurpose = 'payroll'\nlegal_basis = '…'\n\
             valid_from = '2017-01-01'\nvalid_to = '2027-12-31'\ndivisions = ['22']\nfields = {{ {fields} }}\n"
        );
    }
    let (_guard, dir) = folder(&[("bank.toml", &text)]);
    crate::agreements::reidentification::warnings(&Agreements::load(&dir, &keys()).unwrap().partners()[0])
}

#[test]
fn warns_when_another_field_reveals_a_hidden_number() {
    for (dataset, fields, count) in [
        ("person", "id_number = 'masked', birth_date = 'plain'", 1),
        ("person", "id_number = 'masked', birth_date = 'coarse'", 0),
        ("person", "id_number = 'hashed', birth_date = 'plain'", 0),
        ("person", "id_number = 'hashed', disability_no = 'plain'", 1),
        ("person", "disability_no = 'masked', birth_date = 'plain'", 1),
        ("assistance-case", "applicant_id_number = 'masked', case_no = 'plain'", 0),
        ("assistance-case", "applicant_id_number = 'masked', case_no = 'hashed'", 0),
        ("welfare-entitlement", "person_id_number = 'masked', from_month = 'plain'", 1),
    ] {
        assert_eq!(warnings_of(&[(dataset, fields)]).len(), count, "{fields}");
    }
    let across_agreements =
        warnings_of(&[("assistance-payment", "payee_id_number = 'masked'"), ("person", "birth_date = 'plain'")]);
    assert_eq!(
        across_agreements,
        ["bank: agreement `a0` has `payee_id_number` masked, but `birth_date` of `a1` reveals the hidden part"]
    );
}

/// The partner can decrypt an `encrypted` field, so switching to that form must not silence the warning.
#[test]
fn warns_when_an_encrypted_field_reveals_the_number() {
    for fields in ["id_number = 'masked', birth_date = 'encrypted'", "id_number = 'hashed', disability_no = 'encrypted'"] {
        assert_eq!(warnings_of(&[("person", fields)]).len(), 1, "{fields}");
    }
    assert!(warnings_of(&[("person", "id_number = 'encrypted', disability_no = 'encrypted'")]).is_empty());
}

#[test]
fn warns_about_a_disability_number_in_another_agreement() {
    let across_agreements =
        warnings_of(&[("assistance-payment", "payee_id_number = 'masked'"), ("person", "disability_no = 'plain'")]);
    assert_eq!(across_agreements.len(), 1);
    assert!(across_agreements[0].contains("`disability_no` of `a1`"), "{across_agreements:?}");
}
