//! What the keys of the standard datasets reveal, and so which of them a partner must not receive.
//!
//! Every decision here depends only on the agreements and on the key itself. A delete often carries nothing but its key, and must
//! get the same pseudonym as the upsert before it.

use super::{agreement::Agreement, masking::Form};
use crate::china::key::without_birth_date;

const CASE: &str = "assistance-case";
const PAYMENT: &str = "assistance-payment";
const ENTITLEMENT: &str = "welfare-entitlement";
const SETTLEMENT: &str = "medical-settlement";
const FILING: &str = "oversight-filing";
const MARRIAGE: &str = "marriage-registration";

/// Stands for the county in [`Composite::parts`]: a partner learns it from the `division` attribute.
const COUNTY: &str = "division_code";

/// The fields that hold the source's key, which is the `subject`. Systems key their cases by family or by applicant.
const SUBJECT_FIELDS: &[(&str, &[&str])] = &[
    ("adoption-registration", &["register_no"]),
    ("asset-query", &["query_no"]),
    ("asset-report", &["request_no"]),
    (CASE, &["case_no", "household_ref", "applicant_ref"]),
    (PAYMENT, &["payment_no"]),
    ("complaint", &["complaint_no"]),
    ("disaster-report", &["report_key"]),
    ("disclosure-notice", &["notice_no"]),
    ("division", &["code"]),
    ("donation", &["donation_no"]),
    ("funeral-record", &["cremation_no"]),
    ("grassroots-unit", &["unit_code"]),
    ("household", &["household_ref"]),
    ("institution", &["institution_code"]),
    (MARRIAGE, &["register_no"]),
    (SETTLEMENT, &["settle_no"]),
    (FILING, &["filing_no"]),
    ("person", &["source_refs.key"]),
    ("service-request", &["request_no"]),
    ("shelter-rescue", &["rescue_no"]),
    ("volunteer-service", &["record_no"]),
    (ENTITLEMENT, &["entitlement_no"]),
];

/// A key that is built from the values of other fields.
#[derive(Debug)]
pub(super) struct Composite {
    /// The datasets and fields that hold the key. All of them get the same pseudonym, so that they still join.
    fields: &'static [(&'static str, &'static str)],
    /// The dataset and the fields whose values the key contains.
    parts: (&'static str, &'static [&'static str]),
    /// If not empty, only records of these kinds have such a key.
    kinds: &'static [&'static str],
    /// Whether a value has the format of this key.
    pub matches: fn(&str) -> bool,
}

const CASE_NO: &[(&str, &str)] = &[(CASE, "case_no"), (PAYMENT, "case_no")];

const COMPOSITES: &[Composite] = &[
    Composite::new(CASE_NO, (CASE, &[COUNTY, "category", "apply_date"]), has_county_kind_and_month),
    // The birth date is part of the identity number, the only field of these datasets that shows it.
    Composite::new(CASE_NO, (CASE, &["applicant_id_number"]), may_have_birth_date),
    Composite::new(CASE_NO, (PAYMENT, &["payee_id_number"]), may_have_birth_date),
    Composite::new(
        &[(PAYMENT, "payment_no"), (PAYMENT, "batch_no"), (PAYMENT, "replaces")],
        (PAYMENT, &[COUNTY, "purpose", "period"]),
        has_county_kind_and_month,
    ),
    Composite {
        fields: &[(ENTITLEMENT, "entitlement_no"), (ENTITLEMENT, "person_ref")],
        parts: (ENTITLEMENT, &["basis.certificate_no"]),
        kinds: &["VETERAN", "ORPHAN", "CHILD_DIFFICULTY"],
        matches: |_| true,
    },
    Composite::new(&[(FILING, "household_ref"), (FILING, "household_head_ref")], (CASE, &["certificate_no"]), |value| {
        value.starts_with("certificate:") || value.starts_with("head:")
    }),
    // Settlement numbers of `med-aid` are `<hospital>-<visit>-<serial>`. Those of the hub are hashes.
    Composite::new(
        &[(SETTLEMENT, "settle_no"), (SETTLEMENT, "idem_key"), (SETTLEMENT, "reverses")],
        (SETTLEMENT, &["institution_code", "visit_no"]),
        |value| value.contains('-'),
    ),
    // References that repeat the key of their record.
    Composite::new(&[(ENTITLEMENT, "person_ref")], (ENTITLEMENT, &["entitlement_no"]), |_| true),
    Composite::new(&[(MARRIAGE, "male.person_ref"), (MARRIAGE, "female.person_ref")], (MARRIAGE, &["register_no"]), |_| true),
    Composite::new(&[("service-request", "applicant_ref")], ("service-request", &["request_no"]), |_| true),
    Composite::new(&[("shelter-rescue", "person_ref")], ("shelter-rescue", &["rescue_no"]), |_| true),
    Composite::new(&[("asset-report", "report_no")], ("asset-report", &["request_no"]), |_| true),
];

impl Composite {
    const fn new(
        fields: &'static [(&'static str, &'static str)],
        parts: (&'static str, &'static [&'static str]),
        matches: fn(&str) -> bool,
    ) -> Self {
        Self { fields, parts, kinds: &[], matches }
    }

    /// Returns whether this kind of key, which is built from other fields' values, would reveal something that `agreement`
    /// withholds. That is so if the agreement covers the records that have such keys, but does not disclose all of those
    /// fields.
    fn is_withheld_by(&self, agreement: &Agreement) -> bool {
        let (dataset, parts) = self.parts;
        let only_kind = agreement.filter.iter().find(|(field, _)| field == "kind").and_then(|(_, kind)| kind.as_str());
        agreement.dataset == dataset
            && (self.kinds.is_empty() || only_kind.is_none_or(|kind| self.kinds.contains(&kind)))
            && !parts.iter().all(|part| discloses(agreement, part))
    }
}

/// Returns the fields that `agreement` discloses although they hold a key built from withheld values, such as a case number
/// that contains a date. A value counts as withheld if any of the partner's agreements (`all`) withholds it. Each field name
/// comes with the definition of its key.
pub(super) fn revealing_fields(agreement: &Agreement, all: &[Agreement]) -> Vec<(&'static str, &'static Composite)> {
    let mut found = Vec::new();
    for composite in COMPOSITES.iter().filter(|composite| all.iter().any(|other| composite.is_withheld_by(other))) {
        let fields =
            composite.fields.iter().filter(|(dataset, field)| *dataset == agreement.dataset && is_readable(agreement, field));
        found.extend(fields.map(|(_, field)| (*field, composite)));
    }
    found
}

/// Returns whether the agreement already shows, in plain form, the fields that hold a record's key in its source system. In a
/// custom dataset the agreement's `key` names those fields.
pub(super) fn shows_source_key(agreement: &Agreement) -> bool {
    let known = SUBJECT_FIELDS.iter().find(|(dataset, _)| *dataset == agreement.dataset).map(|(_, fields)| *fields);
    let mut fields = known.unwrap_or_default().iter().copied().chain(agreement.plan.key()).peekable();
    fields.peek().is_some() && fields.all(|field| agreement.fields.get(field) == Some(&Form::Plain))
}

/// Returns whether the partner learns the value of `field`: from the delivered record, from the agreement's `where` filter, or,
/// for the county, from the event's `division` attribute.
fn discloses(agreement: &Agreement, field: &str) -> bool {
    is_readable(agreement, field)
        || agreement.filter.iter().any(|(filtered, _)| filtered == field)
        || field == COUNTY && (agreement.division_digits >= 6 || agreement.fields.get(field) == Some(&Form::Coarse))
}

fn is_readable(agreement: &Agreement, field: &str) -> bool {
    agreement.fields.get(field).is_some_and(|form| form.is_readable())
}

fn may_have_birth_date(number: &str) -> bool {
    without_birth_date(number) != number
}

/// Returns whether a case or payment number begins with a county code, letters for the kind of assistance, and a month, like
/// `220171UD201707`.
fn has_county_kind_and_month(number: &str) -> bool {
    let starts_with_digits = |text: &str| text.as_bytes().get(..6).is_some_and(|start| start.iter().all(u8::is_ascii_digit));
    let Some(rest) = number.get(6..).filter(|_| starts_with_digits(number)) else { return false };
    let month = rest.trim_start_matches(|letter: char| letter.is_ascii_uppercase());
    month.len() < rest.len() && starts_with_digits(month) && (month.starts_with("19") || month.starts_with("20"))
}
