//! Converts JSON Schema validation errors into [`Fault`]s that never quote the record.
//!
//! The validator's own messages quote values and unexpected property names, which may be a person's name or number. Messages
//! are therefore built from the keyword and the schema only, and pointers show only names that the schema defines.

use std::collections::{HashMap, HashSet};

use jsonschema::{
    ValidationError,
    error::{TypeKind, ValidationErrorKind as Kind},
};
use serde_json::Value;

use super::{field::Field, formats};
use errors::{Code, Fault};

/// A value has another JSON type than the schema says.
pub const WRONG_TYPE: Code = Code::new(4101);
/// A required field is missing.
pub const MISSING: Code = Code::new(4102);
/// The record has a field that the schema does not have.
pub const UNEXPECTED: Code = Code::new(4103);
/// A string is too short or too long.
pub const WRONG_LENGTH: Code = Code::new(4104);
/// A string does not match the pattern of its field.
pub const WRONG_PATTERN: Code = Code::new(4105);
/// A string violates its format, such as a wrong check digit or a date that does not exist.
pub const WRONG_FORMAT: Code = Code::new(4106);
/// A value is not among the allowed ones, or not in the code list.
pub const WRONG_CODE: Code = Code::new(4107);
/// A number is too small, too large or not a multiple.
pub const OUT_OF_RANGE: Code = Code::new(4108);
/// A list or object has too few, too many or repeated items.
pub const WRONG_COUNT: Code = Code::new(4109);
/// A combination of fields is not allowed, or the schema excludes the value.
pub const WRONG_COMBINATION: Code = Code::new(4110);
/// The record has more errors than are listed.
pub const MORE_ERRORS: Code = Code::new(4112);

/// The maximum number of errors listed per record. A one-megabyte record could have a hundred thousand.
const MAX_ERRORS: usize = 100;

/// Returns the hub's error code for a violation of the JSON Schema keyword `keyword`.
pub fn code_of_keyword(keyword: &str) -> Code {
    match keyword {
        "type" => WRONG_TYPE,
        "required" | "dependentRequired" => MISSING,
        "additionalProperties" | "unevaluatedProperties" | "propertyNames" | "falseSchema" => UNEXPECTED,
        "minLength" | "maxLength" => WRONG_LENGTH,
        "pattern" => WRONG_PATTERN,
        "format" => WRONG_FORMAT,
        "enum" | "const" | "x-codes" => WRONG_CODE,
        "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" | "multipleOf" => OUT_OF_RANGE,
        "minItems" | "maxItems" | "uniqueItems" | "contains" | "additionalItems" | "unevaluatedItems" | "minProperties"
        | "maxProperties" | "minContains" | "maxContains" => WRONG_COUNT,
        "x-filled-by" => super::dataset::NO_PERSON_KEY,
        _ => WRONG_COMBINATION,
    }
}

/// The names that are safe to show in errors: the schema's property names and each field's Chinese name.
#[derive(Debug, Default)]
pub(super) struct SchemaNames {
    known: HashSet<String>,
    chinese: HashMap<String, String>,
}

impl SchemaNames {
    pub(super) fn of(fields: &[Field]) -> Self {
        let known = fields.iter().map(|field| field.name().to_owned()).collect();
        let chinese = fields.iter().filter(|field| !field.name_zh.is_empty());
        Self { known, chinese: chinese.map(|field| (field.pointer.clone(), field.name_zh.clone())).collect() }
    }

    /// Replaces with `*` every JSON pointer segment that is neither a property name of the schema nor an array index, because
    /// it may be record data. More than six digits are not an index, and could be a personal number.
    fn redact_pointer(&self, pointer: &str) -> String {
        let is_index = |segment: &str| segment.len() <= 6 && segment.bytes().all(|byte| byte.is_ascii_digit());
        let mut shown = String::new();
        for segment in pointer.split('/').skip(1) {
            shown.push('/');
            shown.push_str(if is_index(segment) || self.known.contains(segment) { segment } else { "*" });
        }
        shown
    }

    /// Returns the words by which an error message names the value at the redacted JSON pointer `shown`: the field's name with
    /// its Chinese name, an item of a field, or "the record".
    fn subject(&self, shown: &str) -> String {
        let Some(name) = shown.rsplit('/').find(|segment| self.known.contains(*segment)) else { return "the record".to_owned() };
        let generic =
            |segment: &str| if segment.bytes().all(|byte| byte.is_ascii_digit()) { "*".to_owned() } else { segment.to_owned() };
        let pattern: Vec<String> =
            shown.split('/').map(|part| if part.is_empty() { String::new() } else { generic(part) }).collect();
        match self.chinese.get(&pattern.join("/")) {
            Some(chinese) => format!("`{name}` ({chinese})"),
            None if shown.ends_with(name) => format!("`{name}`"),
            None => format!("an item of `{name}`"),
        }
    }

    /// Describes a record's unexpected properties for an error message. Names the properties that the schema defines elsewhere,
    /// and only counts the others, whose names may be personal data.
    fn unexpected(&self, names: &[String]) -> String {
        let known: Vec<String> = names.iter().filter(|name| self.known.contains(*name)).map(|name| format!("`{name}`")).collect();
        match (known.is_empty(), names.len() - known.len()) {
            (true, 1) => "1 field that the schema does not have".to_owned(),
            (true, others) => format!("{others} fields that the schema does not have"),
            (false, 0) => format!("{}, which does not belong there", known.join(", ")),
            (false, others) => format!("{}, which does not belong there, and {others} unknown", known.join(", ")),
        }
    }
}

/// Converts a record's JSON Schema validation errors into errors that never quote the record. Lists about a hundred at most,
/// followed by a count of the rest.
pub(super) fn explain<'a>(errors: impl Iterator<Item = ValidationError<'a>>, names: &SchemaNames) -> Vec<Fault> {
    let mut faults = Vec::new();
    let mut more = 0_usize;
    for error in errors {
        if faults.len() < MAX_ERRORS {
            add_faults(&error, names, &mut faults);
        } else {
            more += 1;
        }
    }
    if more > 0 {
        faults.push(
            Fault::new(MORE_ERRORS, format!("the record has at least {more} more errors")).hint("correct the ones listed first"),
        );
    }
    faults
}

fn add_faults(error: &ValidationError<'_>, names: &SchemaNames, faults: &mut Vec<Fault>) {
    if let Some(branch) = intended_branch(error) {
        for error in branch {
            add_faults(error, names, faults);
        }
        return;
    }
    let keyword = error.kind().keyword();
    let mut pointer = names.redact_pointer(error.instance_path().as_str());
    if let Kind::Required { property } = error.kind() {
        // Point at the missing field, not at the object that lacks it.
        pointer = format!("{pointer}/{}", property.as_str().unwrap_or_default());
    }
    let subject = names.subject(&pointer);
    let (message, expected) = describe_kind(error.kind(), &subject, names);
    let fault = Fault::new(code_of_keyword(keyword), message).at_pointer(pointer);
    let fault = if expected.is_empty() { fault } else { fault.expected(expected) };
    if !faults.contains(&fault) {
        faults.push(fault);
    }
}

/// For a failed `anyOf` or `oneOf` such as "null or an object", returns the errors of the only branch that does not fail on the
/// value's type. Returns `None` unless there is exactly one such branch.
fn intended_branch<'e>(error: &'e ValidationError<'_>) -> Option<&'e Vec<ValidationError<'static>>> {
    let (Kind::AnyOf { context } | Kind::OneOfNotValid { context }) = error.kind() else { return None };
    let path = error.instance_path().as_str();
    let by_type =
        |other: &ValidationError<'_>| matches!(other.kind(), Kind::Type { .. }) && other.instance_path().as_str() == path;
    let mut candidates = context.iter().filter(|branch| !branch.is_empty() && !branch.iter().any(by_type));
    let first = candidates.next();
    if candidates.next().is_none() { first } else { None }
}

/// Returns the message and the `expected` text for an error kind, using only text from the schema.
fn describe_kind(kind: &Kind, subject: &str, names: &SchemaNames) -> (String, String) {
    let (message, expected) = match kind {
        Kind::Type { kind } => ("has the wrong type".to_owned(), types(kind)),
        Kind::Required { .. } => ("is missing".to_owned(), String::new()),
        Kind::AdditionalProperties { unexpected } | Kind::UnevaluatedProperties { unexpected } => {
            (format!("has {}", names.unexpected(unexpected)), "only fields of the schema".to_owned())
        }
        Kind::PropertyNames { .. } => ("has a field name that is not allowed".to_owned(), String::new()),
        Kind::FalseSchema => ("is not allowed here".to_owned(), String::new()),
        Kind::MinLength { limit } => ("is too short".to_owned(), format!("at least {limit} characters")),
        Kind::MaxLength { limit } => ("is too long".to_owned(), format!("at most {limit} characters")),
        Kind::Pattern { pattern } => ("does not match its pattern".to_owned(), format!("text matching `{pattern}`")),
        Kind::Format { format } => (format!("is not a valid `{format}`"), formats::expectation(format)),
        Kind::Enum { options } => ("is not an allowed value".to_owned(), format!("one of {options}")),
        Kind::Constant { expected_value } => ("is not the fixed value".to_owned(), expected_value.to_string()),
        // A custom keyword's message is the `expected` text that its validator wrote.
        Kind::Custom { message, .. } => ("is not in its code list".to_owned(), message.clone()),
        Kind::Minimum { limit } => ("is too small".to_owned(), format!("{limit} or more")),
        Kind::Maximum { limit } => ("is too large".to_owned(), format!("{limit} or less")),
        Kind::ExclusiveMinimum { limit } => ("is too small".to_owned(), format!("more than {limit}")),
        Kind::ExclusiveMaximum { limit } => ("is too large".to_owned(), format!("less than {limit}")),
        Kind::MultipleOf { multiple_of } => ("is not a multiple".to_owned(), format!("a multiple of {multiple_of}")),
        Kind::MinItems { limit } => ("has too few items".to_owned(), format!("at least {limit}")),
        Kind::MaxItems { limit } => ("has too many items".to_owned(), format!("at most {limit}")),
        Kind::UniqueItems => ("has an item twice".to_owned(), "each item once".to_owned()),
        Kind::Contains => ("lacks a required item".to_owned(), String::new()),
        Kind::MinContains { limit } => ("has too few items of a required kind".to_owned(), format!("at least {limit}")),
        Kind::MaxContains { limit } => ("has too many items of one kind".to_owned(), format!("at most {limit}")),
        Kind::MinProperties { limit } => ("has too few fields".to_owned(), format!("at least {limit}")),
        Kind::MaxProperties { limit } => ("has too many fields".to_owned(), format!("at most {limit}")),
        Kind::AnyOf { .. } | Kind::OneOfNotValid { .. } => ("matches none of the allowed alternatives".to_owned(), String::new()),
        Kind::OneOfMultipleValid { .. } => ("matches more than one of the allowed alternatives".to_owned(), String::new()),
        Kind::Not { schema } => describe_not(schema),
        other => (format!("violates `{}`", other.keyword()), String::new()),
    };
    (format!("{subject} {message}"), expected)
}

/// Returns the message and the `expected` text for a failed `not`. It excludes either a value, such as an amount of 0, or a
/// combination of fields.
fn describe_not(schema: &Value) -> (String, String) {
    let expected = match (schema["pattern"].as_str(), schema.get("const")) {
        (Some(pattern), _) => format!("text that does not match `{pattern}`"),
        (None, Some(value)) => format!("a value other than {value}"),
        (None, None) => return ("has a combination of fields that is not allowed".to_owned(), String::new()),
    };
    ("has a value that is not allowed here".to_owned(), expected)
}

fn types(kind: &TypeKind) -> String {
    match kind {
        TypeKind::Single(one) => format!("a value of type `{one}`"),
        TypeKind::Multiple(set) => {
            let names: Vec<String> = set.iter().map(|one| format!("`{one}`")).collect();
            format!("a value of type {}", names.join(" or "))
        }
    }
}
