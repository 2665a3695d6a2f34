//! Agreements that give both halves of an identity number.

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
fn a_hidden_number_beside_what_gives_it_away_is_warned_of() {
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
    let apart = warnings_of(&[("assistance-payment", "payee_id_number = 'masked'"), ("person", "birth_date = 'plain'")]);
    assert_eq!(apart, ["bank: agreement `a0` has `payee_id_number` masked, but `birth_date` of `a1` gives away what that hides"]);
}

/// Who followed the advice to take another form, and took `encrypted`, was rid of the warning alone.
#[test]
fn a_field_that_the_partner_can_open_gives_the_number_away_too() {
    for fields in ["id_number = 'masked', birth_date = 'encrypted'", "id_number = 'hashed', disability_no = 'encrypted'"] {
        assert_eq!(warnings_of(&[("person", fields)]).len(), 1, "{fields}");
    }
    assert!(warnings_of(&[("person", "id_number = 'encrypted', disability_no = 'encrypted'")]).is_empty());
}

/// Only a birth date was looked for in the other agreements.
#[test]
fn a_disability_certificate_of_another_agreement_gives_the_number_away_too() {
    let apart = warnings_of(&[("assistance-payment", "payee_id_number = 'masked'"), ("person", "disability_no = 'plain'")]);
    assert_eq!(apart.len(), 1);
    assert!(apart[0].contains("`disability_no` of `a1`"), "{apart:?}");
}
