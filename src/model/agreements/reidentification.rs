//! Warns when a partner can reconstruct a masked or hashed ID number from other fields.
//!
//! The `masked` form hides only the birth date in the number. Receivers depend on that format, so it stays and the department
//! gets a warning.

use super::{agreement::Agreement, masking::Form, partner::Partner};

/// Returns a warning for each masked or hashed ID or disability certificate number that the partner could reconstruct from
/// other fields. Considers all agreements of the partner, because it can join what it receives.
pub fn warnings(partner: &Partner) -> Vec<String> {
    let birth = partner.agreements.iter().find_map(|agreement| Some((agreement, birth_date(agreement)?)));
    let certificate = partner.agreements.iter().find_map(|agreement| Some((agreement, disability_no(agreement)?)));
    let mut found = Vec::new();
    for agreement in &partner.agreements {
        for (field, form) in &agreement.fields {
            let is_number = field.ends_with("id_number");
            let revealed_by = match form {
                Form::Masked if is_number => certificate.or(birth),
                Form::Hashed if is_number => certificate,
                // The certificate number starts with the ID number. With a birth date, its mask leaves only about ten
                // candidates.
                Form::Masked if field.ends_with("disability_no") => birth,
                _ => None,
            };
            if let Some((other, revealing_field)) = revealed_by {
                let name = format!("{}: agreement `{}`", partner.slug, agreement.id);
                found.push(format!(
                    "{name} has `{field}` {form}, but `{revealing_field}` of `{}` reveals the hidden part",
                    other.id
                ));
            }
        }
    }
    found
}

/// Returns the name of a field that the partner can read in full and that may reveal a birth date, if any: a `birth_date`
/// field, or `from_month` of `welfare-entitlement`.
///
/// The old-age allowance starts in the month of birth, and only about three days of that month fit the ID number's check digit.
fn birth_date(agreement: &Agreement) -> Option<&str> {
    readable(agreement, |field| {
        field.ends_with("birth_date") || agreement.dataset == "welfare-entitlement" && field == "from_month"
    })
}

fn disability_no(agreement: &Agreement) -> Option<&str> {
    readable(agreement, |field| field.ends_with("disability_no"))
}

/// Returns the first field matching `predicate` that the partner can read in full.
fn readable(agreement: &Agreement, predicate: impl Fn(&str) -> bool) -> Option<&str> {
    agreement.fields.iter().find(|(field, form)| form.is_readable() && predicate(field.as_str())).map(|(field, _)| field.as_str())
}
