//! Conditions of agreements that no record can meet.

use serde_json::{Value, json};

use super::withheld::dotted;
use errors::{Code, nearest};
use model::{
    agreements::partner::Partner,
    china::{codes::CodeLists, division},
    schema::{DatasetSchema, Kind, SchemaRegistry},
};

/// Error code: a `where` value has the wrong type for its field or is not one of its codes, or an entry of `divisions` does
/// not exist.
pub const NEVER_MET: Code = Code::new(8288);

/// Returns a warning message for each condition in the partner's agreements that no record can meet: a `where` value whose type
/// or code fits no version of the dataset, or an unknown division.
pub fn unmet(partner: &Partner, registry: &SchemaRegistry) -> Vec<String> {
    let mut found = Vec::new();
    for agreement in &partner.agreements {
        let versions = registry.versions(&agreement.dataset.as_str().into());
        let name = format!("{}: agreement `{}`", partner.slug, agreement.id);
        for digits in agreement.divisions.iter().filter(|digits| !is_division(digits)) {
            found.push(format!("{name} has `{digits}` in `divisions`, which is not a known division of the province"));
        }
        for (field, wanted) in &agreement.filter {
            if !versions.iter().any(|schema| may_hold(schema, field, wanted)) {
                found.push(format!("{name} has a value of the wrong type for `{field}` in `where`: no record matches it"));
            } else if let Some(advice) = invalid_code_suffix(&versions, field, wanted) {
                found
                    .push(format!("{name} has a value in `where` that is not a code of `{field}`: no record matches it{advice}"));
            }
        }
    }
    found
}

/// Returns whether any current, former or added division code starts with these digits.
fn is_division(digits: &str) -> bool {
    // The tables may lack the prefecture of a former county.
    division::normalise(&format!("{digits:0<12}")).is_ok()
        || division::all().iter().any(|known| known.code.to_string().starts_with(digits))
}

/// Checks whether `wanted` is an allowed code of the field `name` in any of the schema `versions`. Returns `None` if it is, or
/// if the field has no fixed codes. Otherwise returns a "did you mean" suffix for the warning, which is empty if no code is
/// close.
fn invalid_code_suffix(versions: &[&DatasetSchema], name: &str, wanted: &Value) -> Option<String> {
    let (wanted, mut all) = (wanted.as_str()?, Vec::<&str>::new());
    for schema in versions {
        let Some(field) = schema.fields.iter().find(|field| dotted(&field.pointer) == name) else { continue };
        let mut value = &schema.inlined;
        for part in field.pointer.split('/').skip(1) {
            value = if part == "*" { &value["items"] } else { &value["properties"][part] };
        }
        match value["x-codes"].as_str() {
            Some(list) => all.extend(CodeLists::embedded().get(list)?.entries.iter().map(|entry| entry.code.as_str())),
            None => all.extend(value["enum"].as_array()?.iter().filter_map(Value::as_str)),
        }
    }
    if all.is_empty() || all.contains(&wanted) {
        return None;
    }
    Some(nearest(wanted, all).map(|near| format!("; did you mean `{near}`?")).unwrap_or_default())
}

fn may_hold(schema: &DatasetSchema, name: &str, wanted: &Value) -> bool {
    let Some(field) = schema.fields.iter().find(|field| dotted(&field.pointer) == name) else { return false };
    let is_of_kind = match field.kind {
        Kind::Integer | Kind::Number => wanted.is_number(),
        Kind::Boolean => wanted.is_boolean(),
        Kind::Object | Kind::Array => false,
        Kind::String | Kind::Money | Kind::Date | Kind::DateTime | Kind::Code(_) => wanted.is_string(),
    };
    // `kind` is only the first of several allowed types and says nothing about list items, so validate against the schema
    // too.
    let pointer = if field.kind == Kind::Array { format!("{}/*", field.pointer) } else { field.pointer.clone() };
    let wrap = |inner: Value, name: &str| if name == "*" { json!([inner]) } else { json!({ name: inner }) };
    let record = pointer.trim_start_matches('/').rsplit('/').fold(wanted.clone(), wrap);
    let error_pointer = Some(pointer.replace('*', "0"));
    is_of_kind || schema.validate(&record).iter().all(|fault| fault.place.pointer != error_pointer)
}

#[cfg(test)]
mod tests {
    use std::{path::Path, sync::Arc};

    use super::*;

    /// With `sex = 1`, the partner would get nothing.
    #[test]
    fn a_number_is_never_a_code() {
        let schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../schemas");
        let registry = SchemaRegistry::load(&schemas, Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let may = |dataset: &str, field: &str, wanted: Value| may_hold(registry.latest(&dataset.into()).unwrap(), field, &wanted);
        assert!(may("person", "sex", json!("1")) && !may("person", "sex", json!(1)));
        assert!(may("household", "members.name", json!("a")) && !may("household", "members.name", json!(true)));
    }

    #[test]
    fn a_misspelt_code_is_reported_with_a_suggestion() {
        let schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../schemas");
        let registry = SchemaRegistry::load(&schemas, Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let versions = registry.versions(&"welfare-entitlement".into());
        let suffix = |field: &str, wanted: &str| invalid_code_suffix(&versions, field, &json!(wanted));
        assert_eq!(suffix("kind", "DIS_CAER").as_deref(), Some("; did you mean `DIS_CARE`?"));
        assert_eq!(suffix("status", "activ").as_deref(), Some("; did you mean `active`?"));
        assert_eq!([suffix("kind", "DIS_CARE"), suffix("person_name", "a")], [None, None]);
    }

    #[test]
    fn reports_an_unknown_division() {
        use model::agreements::{Agreements, keys::AgreementKeys};

        let (root, dir) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.."), tempfile::tempdir().unwrap());
        let registry = SchemaRegistry::load(&root.join("schemas"), Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let shipped = std::fs::read_to_string(root.join("config/partners/bank-icbc.toml")).unwrap();
        for (divisions, expected) in [
            ("['22', '2201', '220100', '220171', '220104003', '220104003001']", 0),
            ("['220181', '220113']", 0),
            ("['2201', '220199']", 1),
            ("['23', '2299', '220199001', '220104999']", 3),
        ] {
            std::fs::write(dir.path().join("bank-icbc.toml"), shipped.replace("[\"22\"]", divisions)).unwrap();
            let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap();
            assert_eq!(unmet(&agreements.partners()[0], &registry).len(), expected, "{divisions}");
        }
    }
}
