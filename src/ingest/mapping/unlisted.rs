//! Quality warnings for township and village codes that the division tables lack. Such a code is either new or mistyped.

use serde_json::Value as Json;

use model::{
    china::division::is_unlisted,
    event::{Quality, QualityLevel},
};

const RULE: &str = "division-unlisted";
/// Fields that hold a division code although their name does not contain `division`.
const OTHER_FIELDS: [&str; 2] = ["assigned_to", "unit_code"];

/// Adds a warning to `quality` for each record field that holds a township or village code missing from the division tables. If
/// there is no such field but the event's `division` is unlisted, the warning names `division`.
pub(super) fn warn(division: &str, record: &Json, quality: &mut Vec<Quality>) {
    let mut fields = unlisted_fields(record);
    if fields.is_empty() && is_unlisted(division) {
        fields.push("division".to_owned());
    }
    for field in fields {
        let warning = Quality { rule: RULE.to_owned(), level: QualityLevel::Warn, field };
        // The expected output of a golden sample may already contain this warning.
        if !quality.contains(&warning) {
            quality.push(warning);
        }
    }
}

/// Returns the dotted paths, without array indexes, of the fields below `value` that hold an administrative division code
/// missing from the division tables.
fn unlisted_fields(value: &Json) -> Vec<String> {
    let is_division = |name: &str| name.contains("division") || OTHER_FIELDS.contains(&name);
    let mut paths = Vec::new();
    match value {
        Json::Array(items) => paths.extend(items.iter().flat_map(unlisted_fields)),
        Json::Object(fields) => {
            for (name, field) in fields {
                match field {
                    Json::String(code) if is_unlisted(code) && is_division(name) => paths.push(name.clone()),
                    nested => paths.extend(unlisted_fields(nested).into_iter().map(|path| format!("{name}.{path}"))),
                }
            }
        }
        _ => {}
    }
    paths
}
