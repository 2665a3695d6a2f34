//! The fields of a record, addressed by JSON pointer: their display names and their values.

use serde_json::Value;

use super::i18n::Lang;
use model::schema::DatasetSchema;

/// Returns a field's display name: its Chinese name from the schema, or else its path.
pub(super) fn field_name(lang: Lang, schema: Option<&DatasetSchema>, pointer: &str) -> String {
    let field = schema.and_then(|schema| schema.fields.iter().find(|field| field.pointer == pointer));
    let zh = field.filter(|field| lang == Lang::Zh && !field.name_zh.is_empty());
    zh.map_or_else(|| pointer.trim_start_matches('/').to_owned(), |field| field.name_zh.clone())
}

/// Converts a field's JSON pointer to the path that agreements use, such as `members.name`.
pub(super) fn dotted_path(pointer: &str) -> String {
    pointer.trim_start_matches('/').replace("/*", "").replace('/', ".")
}

/// Calls `each` for every non-null leaf value with its JSON pointer. List items share the segment `*`.
pub(super) fn leaves(value: &Value, pointer: &str, each: &mut dyn FnMut(&str, &Value)) {
    match value {
        Value::Object(fields) => fields.iter().for_each(|(name, value)| leaves(value, &format!("{pointer}/{name}"), each)),
        Value::Array(items) => items.iter().for_each(|value| leaves(value, &format!("{pointer}/*"), each)),
        Value::Null => {}
        value => each(pointer, value),
    }
}
