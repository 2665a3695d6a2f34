//! The `[[agreement]]` tables of a partner file.

use std::{collections::BTreeMap, ops::Range};

use serde_json::Value;
use time::Date;
use toml::de::DeValue;

use super::{
    codes::{INVALID, MISSING},
    provider::kinds,
};
use crate::agreements::{
    ValidationContext,
    agreement::{Agreement, DisclosureMode},
    masking::Form,
    plan::ProjectionPlan,
};
use crate::toml_reader::{Section, with_suggestion};
use errors::{Code, Fault};

/// The agreement names a dataset that does not exist.
pub const UNKNOWN_DATASET: Code = Code::new(5105);
/// The agreement names a field that the dataset does not have.
pub const UNKNOWN_FIELD: Code = Code::new(5106);
/// A field is to be shown in a form that does not exist.
pub const UNKNOWN_FORM: Code = Code::new(5107);
/// The agreement ends before it begins.
pub const VALIDITY: Code = Code::new(5108);
/// Two agreements of one partner have the same id.
pub const DUPLICATE: Code = Code::new(5111);
/// A field that holds an object is listed under its own name.
pub const STRUCTURE: Code = Code::new(5113);

const AGREEMENT_KEYS: [&str; 16] = [
    "id",
    "dataset",
    "purpose",
    "legal_basis",
    "valid_from",
    "valid_to",
    "divisions",
    "where",
    "when",
    "authorisation",
    "questions_per_day",
    "own",
    "division_digits",
    "withdraw",
    "key",
    "fields",
];

/// The default daily lookup quota of a partner: enough for an office's cases, too low to copy a register.
const QUESTIONS_PER_DAY: u32 = 500;

pub(super) fn agreements(root: &Section<'_>, codes: &[String], context: &ValidationContext<'_>) -> Vec<Agreement> {
    let mut agreements: Vec<Agreement> = Vec::new();
    for section in root.sections("agreement", &AGREEMENT_KEYS) {
        let Some(mut agreement) = agreement(&section, context) else { continue };
        if agreements.iter().any(|other| other.id == agreement.id) {
            section.report_error(DUPLICATE, "id", format!("agreement `{}` is defined twice", agreement.id), "a unique id");
        }
        agreement.codes = codes.to_vec();
        agreements.push(agreement);
    }
    agreements
}

fn agreement(section: &Section<'_>, context: &ValidationContext<'_>) -> Option<Agreement> {
    let id = section.text("id");
    let dataset = section.text("dataset");
    let purpose = section.text("purpose");
    let legal_basis = section.text("legal_basis");
    let validity = validity(section);
    let divisions = divisions(section);
    let listed = dataset.as_deref().and_then(|dataset| known_fields(section, dataset, context));
    let fields = fields(section, dataset.as_deref().unwrap_or_default(), listed.as_deref());
    let key = section.texts("key");
    for name in key.iter().filter(|name| !fields.contains_key(*name)) {
        section.report_error(
            UNKNOWN_FIELD,
            "key",
            format!("key field `{name}` is not among the fields"),
            "a field of [agreement.fields]",
        );
    }
    let filter = filter(section);
    let (when, division_digits, own) = (when(section), division_digits(section), section.optional_text("own"));
    let named = own.iter().map(|field| ("own", field)).chain(filter.iter().map(|(field, _)| ("where", field)));
    for (key, field) in named.filter(|(_, field)| listed.as_ref().is_some_and(|listed| !is_known(listed, field))) {
        section.report_error(
            UNKNOWN_FIELD,
            key,
            format!("`{key}` names `{field}`, which the dataset does not have"),
            "a field of the dataset",
        );
    }
    let withdraw = withdraw(section, when);
    let scope = scope(section, when);
    let (valid_from, valid_to) = validity?;
    let plan = ProjectionPlan::new(&fields, &key);
    let first = dataset.as_deref().and_then(|dataset| (context.fields)(&format!("{dataset}/v1")));
    let fits_first_version = first.is_some_and(|first| fields.keys().all(|field| first.contains(field)));
    Some(Agreement {
        id: id?,
        dataset: dataset?,
        purpose: purpose?,
        legal_basis: legal_basis?,
        valid_from,
        valid_to,
        when,
        authorisation: scope.is_some() || section.flag("authorisation"),
        scope: scope.unwrap_or_default(),
        withdraw,
        questions_per_day: section.number("questions_per_day", 0..=1_000_000, QUESTIONS_PER_DAY),
        own,
        codes: Vec::new(),
        division_digits,
        divisions,
        filter,
        fields,
        plan,
        concealment: None,
        fits_first_version,
    })
}

fn when(section: &Section<'_>) -> DisclosureMode {
    match section.optional_text("when").as_deref() {
        None | Some("recorded") => DisclosureMode::Recorded,
        Some("requested") => DisclosureMode::Requested,
        Some(_) => {
            section.report_error(INVALID, "when", "`when` has an invalid value", "recorded or requested");
            DisclosureMode::Requested
        }
    }
}

/// Parses an agreement's `withdraw` flag: whether the partner gets a delete when a record leaves the agreement. It defaults to
/// true for pushed records. Data disclosed on request cannot be withdrawn.
fn withdraw(section: &Section<'_>, when: DisclosureMode) -> bool {
    if section.get("withdraw").is_none() {
        return when == DisclosureMode::Recorded;
    }
    let withdraw = section.flag("withdraw");
    if withdraw && when == DisclosureMode::Requested {
        section.report_error(
            INVALID,
            "withdraw",
            "data disclosed on request cannot be withdrawn",
            "`withdraw` only with `when = \"recorded\"`",
        );
    }
    withdraw
}

/// Parses an agreement's `authorisation` list: the kinds of asset query, such as `DEPOSIT`, that the person concerned must have
/// authorised. Returns `None` if the setting is absent or a boolean. Reports an error unless it is a non-empty list in an
/// on-request agreement.
fn scope(section: &Section<'_>, when: DisclosureMode) -> Option<Vec<String>> {
    let value = section.get("authorisation").filter(|value| value.get_ref().as_bool().is_none())?;
    if value.get_ref().as_array().is_none_or(|list| list.iter().next().is_none()) {
        section.report_error(
            INVALID,
            "authorisation",
            "`authorisation` is neither a boolean nor a non-empty list",
            "kinds like [\"DEPOSIT\"], true or false",
        );
        return Some(Vec::new());
    }
    if when != DisclosureMode::Requested {
        let expected = "`authorisation` only with `when = \"requested\"`";
        section.report_error(INVALID, "authorisation", "pushed records cannot require an authorisation", expected);
    }
    Some(kinds(section, "authorisation"))
}

fn division_digits(section: &Section<'_>) -> usize {
    let digits = section.number("division_digits", 2..=12, 12);
    if !matches!(digits, 2 | 4 | 6 | 9 | 12) {
        section.report_error(
            INVALID,
            "division_digits",
            "division codes have no level with this many digits",
            "2, 4, 6, 9 or 12",
        );
    }
    digits as usize
}

fn validity(section: &Section<'_>) -> Option<(Date, Date)> {
    let (from, to) = (section.date("valid_from"), section.date("valid_to"));
    let (from, to) = (from?, to?);
    if to < from {
        section.report_error(VALIDITY, "valid_to", "the agreement ends before it begins", "a date on or after `valid_from`");
    }
    Some((from, to))
}

fn divisions(section: &Section<'_>) -> Vec<String> {
    let divisions = section.texts("divisions");
    let shaped = |text: &String| matches!(text.len(), 2 | 4 | 6 | 9 | 12) && text.bytes().all(|byte| byte.is_ascii_digit());
    if divisions.is_empty() || !divisions.iter().all(shaped) {
        let expected = "division codes of 2, 4, 6, 9 or 12 digits, like [\"22\"]";
        section.report_error(INVALID, "divisions", "`divisions` is missing or invalid", expected);
    }
    divisions.iter().map(|code| crate::china::division::stem(code).to_owned()).collect()
}

fn known_fields(section: &Section<'_>, dataset: &str, context: &ValidationContext<'_>) -> Option<Vec<String>> {
    // An agreement covers all versions of a dataset, so it must not name a version.
    let fields = (context.fields)(dataset).filter(|_| !dataset.contains('/'));
    if fields.is_none() && !context.datasets.is_empty() && !context.datasets.contains(&dataset) {
        let span = section.get("dataset").map_or(0..0, toml::Spanned::span);
        let fault = section.report.at(UNKNOWN_DATASET, &span, format!("unknown dataset `{dataset}`")).at_column("dataset");
        section.report.push(with_suggestion(fault, dataset, &context.datasets));
    }
    fields
}

fn fields(section: &Section<'_>, dataset: &str, listed: Option<&[String]>) -> BTreeMap<String, Form> {
    let mut fields = BTreeMap::new();
    let Some(table) = section.open_section("fields") else {
        section.report_error(MISSING, "fields", "`[agreement.fields]` is missing", "the fields that the partner may receive");
        return fields;
    };
    for (field, span, value) in table.entries() {
        let written = value.get_ref().as_str().unwrap_or_default();
        let Some(form) = Form::parse(written) else {
            let fault = section.report.at(UNKNOWN_FORM, &value.span(), format!("`{field}` has the unknown form `{written}`"));
            section.report.push(with_suggestion(fault.at_column(field), written, &Form::ALL.map(Form::as_str)));
            continue;
        };
        if let Some(fault) = listed.and_then(|listed| unknown_field(section, &span, dataset, field, listed)) {
            section.report.push(fault);
        }
        fields.insert(field.to_owned(), form);
    }
    for outer in fields.keys() {
        let inner = format!("{outer}.");
        if fields.keys().any(|field| field.starts_with(&inner)) {
            table.report_error(
                STRUCTURE,
                outer,
                format!("`{outer}` is listed together with its inner fields"),
                "only the inner fields",
            );
        }
    }
    fields
}

/// Returns whether `field` is among a dataset's dotted field names (`listed`), either itself or as an object with inner fields.
pub(super) fn is_known(listed: &[String], field: &str) -> bool {
    listed.iter().any(|name| name == field) || has_inner(listed, field)
}

fn has_inner(listed: &[String], field: &str) -> bool {
    let inner = format!("{field}.");
    listed.iter().any(|name| name.starts_with(&inner))
}

fn unknown_field(section: &Section<'_>, span: &Range<usize>, dataset: &str, field: &str, listed: &[String]) -> Option<Fault> {
    if listed.iter().any(|name| name == field) {
        return None;
    }
    if has_inner(listed, field) {
        let fault = section.report.at(STRUCTURE, span, format!("`{field}` of `{dataset}` holds an object"));
        return Some(fault.at_column(field).expected(format!("its inner fields, like \"{field}.name\"")));
    }
    let names: Vec<&str> = listed.iter().map(String::as_str).collect();
    let fault = section.report.at(UNKNOWN_FIELD, span, format!("`{dataset}` has no field `{field}`"));
    Some(with_suggestion(fault.at_column(field), field, &names))
}

fn filter(section: &Section<'_>) -> Vec<(String, Value)> {
    let Some(table) = section.open_section("where") else { return Vec::new() };
    let mut filter = Vec::new();
    for (field, _, value) in table.entries() {
        let wanted = match value.get_ref() {
            DeValue::String(text) => Value::from(text.as_ref()),
            DeValue::Boolean(flag) => Value::from(*flag),
            DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix()).map_or(Value::Null, Value::from),
            _ => Value::Null,
        };
        if wanted.is_null() {
            table.report_error(INVALID, field, format!("`{field}` cannot be compared"), "a string, an integer, true or false");
        }
        filter.push((field.to_owned(), wanted));
    }
    filter
}
