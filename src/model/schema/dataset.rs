//! The compiled schema of one dataset version: its fields, its person references and record validation.

use std::sync::Arc;

use jsonschema::{PatternCache, PatternOptions, ValidationError, Validator, error::ValidationErrorKind};
use serde_json::Value;

use super::{
    codes::{CodeList, CodeSource},
    fault::{SchemaNames, explain},
    field::Field,
    formats::FORMATS,
    meta::BAD_SCHEMA,
    person::PersonSlot,
    walk::SchemaWalk,
};
use crate::{event::Dataset, opaque::Opaque};
use errors::{Code, Fault};

/// A delivered record names a person and carries no person key.
pub const NO_PERSON_KEY: Code = Code::new(4111);

/// A compiled schema.
#[derive(Debug)]
pub struct DatasetSchema {
    pub dataset: Dataset,
    pub major: u32,
    pub title: String,
    /// Where records of the dataset refer to persons.
    pub persons: Vec<PersonSlot>,
    /// Every property, nested ones after their parent.
    pub fields: Vec<Field>,
    /// Pointers of the fields declared as objects with properties, or as lists of them. Other fields with inner fields may
    /// also hold a scalar, so an agreement may name them directly.
    pub structures: Vec<String>,
    /// Pointers of all fields that may hold an object, in lists too: the structures, maps, and unions with one.
    pub objects: Vec<String>,
    /// Problems in the schema that do not prevent the hub from using it.
    pub(super) warnings: Vec<Fault>,
    /// The file as it is written.
    pub raw: Value,
    /// The file with every reference replaced by its target: what [`super::diff()`] compares.
    pub inlined: Value,
    validator: Opaque<Validator>,
    names: SchemaNames,
}

impl DatasetSchema {
    pub(super) fn compile(
        dataset: Dataset,
        major: u32,
        raw: Value,
        inlined: Value,
        codes: &Arc<dyn CodeSource>,
        patterns: &PatternCache,
    ) -> Result<Self, Vec<Fault>> {
        let SchemaWalk { fields, structures, objects, persons, mut faults, warnings, .. } =
            SchemaWalk::through(&inlined, codes.as_ref());
        let validator = match compile(&inlined, codes, patterns) {
            Ok(validator) if faults.is_empty() => Opaque::new(validator),
            Ok(_) => return Err(faults),
            Err(fault) => {
                faults.push(fault);
                return Err(faults);
            }
        };
        let title = raw.get("title").and_then(Value::as_str).unwrap_or(dataset.as_str()).to_owned();
        let names = SchemaNames::of(&fields);
        Ok(Self { dataset, major, title, persons, fields, structures, objects, warnings, raw, inlined, validator, names })
    }

    /// `<dataset>/v<major>`, the CloudEvents `dataschema`.
    pub fn id(&self) -> String {
        format!("{}/v{}", self.dataset, self.major)
    }

    /// Returns the schema's leaf fields: those that hold a value themselves instead of containing other fields.
    pub fn leaves(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().filter(|field| field.leaf)
    }

    /// Validates a record as an adapter publishes it, and returns all errors. No error quotes the record.
    pub fn validate(&self, record: &Value) -> Vec<Fault> {
        // Nearly all records are valid, and `is_valid` is several times cheaper than collecting errors.
        if self.validator.is_valid(record) { Vec::new() } else { explain(self.validator.iter_errors(record), &self.names) }
    }

    /// Validates a record like [`Self::validate`]. Also requires each person that it names to have a person key (the person's
    /// id in the master person index), as in delivered records.
    pub fn validate_delivered(&self, record: &Value) -> Vec<Fault> {
        let mut faults = self.validate(record);
        for slot in &self.persons {
            for (pointer, object) in slot.each(record) {
                if slot.stated(object).is_present() && slot.key(object).is_none() {
                    let message = format!("the person has no `{}`", slot.fields.key);
                    let fault = Fault::new(NO_PERSON_KEY, message).at_pointer(format!("{pointer}/{}", slot.fields.key));
                    faults
                        .push(fault.hint("the router fills it in, so deliver only records that have passed through the router"));
                }
            }
        }
        faults
    }
}

/// Compiles a validator that asserts formats, rejects unknown formats, matches patterns in linear time and never fetches
/// references.
fn compile(schema: &Value, codes: &Arc<dyn CodeSource>, patterns: &PatternCache) -> Result<Validator, Fault> {
    let codes = Arc::clone(codes);
    let mut options = jsonschema::draft202012::options()
        .offline()
        .should_validate_formats(true)
        .should_ignore_unknown_formats(false)
        .with_pattern_options(PatternOptions::regex())
        .with_pattern_cache(patterns.clone())
        .with_keyword("x-codes", move |_, value, _| {
            let list = value.as_str().unwrap_or_default().to_owned();
            Ok(Box::new(CodeList { list, codes: Arc::clone(&codes) }))
        });
    for format in &FORMATS {
        options = options.with_format(format.name, format.check);
    }
    options.build(schema).map_err(|error| compile_error(&error))
}

/// Converts a schema compilation error. Adds a hint for unsupported regex features, because the library only says that the
/// pattern is not a regex.
fn compile_error(error: &ValidationError<'_>) -> Fault {
    let fault = Fault::new(BAD_SCHEMA, error.to_string()).at_pointer(error.instance_path().as_str());
    match error.kind() {
        ValidationErrorKind::Format { format } if format == "regex" => fault
            .expected("a regular expression without look-ahead, look-behind and back-references")
            .hint(r"write it without them; for a decimal number, as pydantic's `Decimal`, take `^-?[0-9]+(\.[0-9]+)?$`"),
        _ => fault,
    }
}
