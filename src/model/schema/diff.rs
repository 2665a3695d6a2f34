//! Compares two versions of a schema and classifies each change as compatible or breaking.
//!
//! A change is compatible if valid records stay valid, and no field disappears, changes its meaning or becomes optional. A
//! wider list of values is compatible, because receivers must tolerate unknown codes. Compare inlined schemas, so that a
//! change in a shared definition appears wherever it is used.

use std::collections::BTreeSet;

use rust_decimal::Decimal;
use serde::Serialize;
use serde_json::{Map, Value};

use super::field::is_money;

/// One difference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Change {
    /// Field pattern, `*` for list items; empty for the record itself.
    pub pointer: String,
    pub kind: ChangeKind,
    pub compatible: bool,
}

/// The kinds of difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeKind {
    PropertyAdded,
    PropertyRemoved,
    TypeChanged,
    TypeWidened,
    RequiredAdded,
    RequiredRemoved,
    ValuesNarrowed,
    ValuesWidened,
    CodesChanged,
    PatternChanged,
    FormatChanged,
    BoundTightened,
    BoundLoosened,
    Closed,
    Opened,
    CombinationChanged,
    SensitivityChanged,
    PersonChanged,
    Renamed,
}

impl ChangeKind {
    fn is_compatible(self) -> bool {
        matches!(
            self,
            Self::PropertyAdded | Self::TypeWidened | Self::ValuesWidened | Self::BoundLoosened | Self::Opened | Self::Renamed
        )
    }
}

/// Keywords for which a larger value is stricter. For `UPPER_BOUNDS`, a smaller value is.
const LOWER_BOUNDS: [&str; 6] = ["minimum", "exclusiveMinimum", "minLength", "minItems", "minProperties", "minContains"];
const UPPER_BOUNDS: [&str; 6] = ["maximum", "exclusiveMaximum", "maxLength", "maxItems", "maxProperties", "maxContains"];
/// Keywords for which any change may reject previously valid records.
const COMBINATIONS: [&str; 16] = [
    "allOf",
    "anyOf",
    "oneOf",
    "not",
    "if",
    "then",
    "else",
    "dependentRequired",
    "dependentSchemas",
    "contains",
    "prefixItems",
    "patternProperties",
    "propertyNames",
    "multipleOf",
    "uniqueItems",
    "unevaluatedItems",
];

/// Returns every difference between two schemas of one dataset, each marked as compatible or breaking.
pub fn diff(old: &Value, new: &Value) -> Vec<Change> {
    let mut changes = Vec::new();
    schema(old, new, "", &mut changes);
    // Also compare the definitions, for files that other schemas refer to.
    for (name, before) in old["$defs"].as_object().into_iter().flatten() {
        schema(before, new["$defs"].get(name).unwrap_or(&Value::Bool(false)), &format!("/$defs/{name}"), &mut changes);
    }
    changes
}

fn schema(old: &Value, new: &Value, pointer: &str, changes: &mut Vec<Change>) {
    if old == new {
        return;
    }
    if *new == false {
        return changes.push(Change { pointer: pointer.to_owned(), kind: ChangeKind::ValuesNarrowed, compatible: false });
    }
    let none = Map::new();
    let old = old.as_object().unwrap_or(&none);
    let new = new.as_object().unwrap_or(&none);
    let mut record_change =
        |kind: ChangeKind| changes.push(Change { pointer: pointer.to_owned(), kind, compatible: kind.is_compatible() });
    types(old, new, &mut record_change);
    values(old, new, &mut record_change);
    bounds(old, new, &mut record_change);
    closed(old, new, &mut record_change);
    // Removing `not` from a scalar only widens its range. On an object, `not` constrains which fields go together, and
    // receivers rely on that.
    let is_scalar = matches!(old.get("type").and_then(Value::as_str), Some("string" | "integer" | "number"));
    let is_not_removed = is_scalar && old.contains_key("not") && !new.contains_key("not");
    if is_not_removed {
        record_change(ChangeKind::ValuesWidened);
    }
    let same = |keyword: &str| old.get(keyword) == new.get(keyword) || is_not_removed && keyword == "not";
    if !same("pattern") {
        record_change(if has_more_choices(old, new) { ChangeKind::ValuesWidened } else { ChangeKind::PatternChanged });
    }
    let fixed: [(&[&str], ChangeKind); 7] = [
        (&["$ref"], ChangeKind::TypeChanged),
        (&["x-codes"], ChangeKind::CodesChanged),
        (&["format"], ChangeKind::FormatChanged),
        (&["x-sensitivity"], ChangeKind::SensitivityChanged),
        (&["x-person", "x-filled-by"], ChangeKind::PersonChanged),
        (&["title", "x-name"], ChangeKind::Renamed),
        (&COMBINATIONS, ChangeKind::CombinationChanged),
    ];
    for (keywords, kind) in fixed {
        if !keywords.iter().all(|keyword| same(keyword)) {
            record_change(kind);
        }
    }
    properties(old, new, pointer, changes);
    let [old, new] = [old, new].map(|list| list.get("items").unwrap_or(&Value::Bool(true)));
    schema(old, new, &format!("{pointer}/*"), changes);
}

/// Returns whether the new schema's `pattern` is the old pattern followed by `|` and more alternatives, the only case that
/// clearly accepts all old values. The money pattern must not change, because it identifies money fields.
fn has_more_choices(old: &Map<String, Value>, new: &Map<String, Value>) -> bool {
    let [Some(old), Some(new)] = [old, new].map(|schema| schema.get("pattern").and_then(Value::as_str)) else { return false };
    new.strip_prefix(old).is_some_and(|more| more.starts_with('|')) && !is_money(old) && !is_money(new)
}

fn properties(old: &Map<String, Value>, new: &Map<String, Value>, pointer: &str, changes: &mut Vec<Change>) {
    let none = Map::new();
    let fields = |schema: &Map<String, Value>| schema.get("properties").and_then(Value::as_object).unwrap_or(&none).clone();
    let (before, after) = (fields(old), fields(new));
    let (was_required, is_required) = (texts(old.get("required")), texts(new.get("required")));
    // A required property may be defined elsewhere, behind a reference.
    let described = before.keys().chain(after.keys()).map(String::as_str);
    let names: BTreeSet<&str> = described.chain(was_required.union(&is_required).copied()).collect();
    for name in names {
        let pointer = format!("{pointer}/{name}");
        let mut record_change =
            |kind: ChangeKind| changes.push(Change { pointer: pointer.clone(), kind, compatible: kind.is_compatible() });
        match (before.get(name), after.get(name)) {
            (Some(_), None) => record_change(ChangeKind::PropertyRemoved),
            (None, Some(_)) => record_change(ChangeKind::PropertyAdded),
            _ => {}
        }
        match (was_required.contains(name), is_required.contains(name)) {
            (false, true) => record_change(ChangeKind::RequiredAdded),
            (true, false) if after.contains_key(name) || !before.contains_key(name) => record_change(ChangeKind::RequiredRemoved),
            _ => {}
        }
        if let (Some(old), Some(new)) = (before.get(name), after.get(name)) {
            schema(old, new, &pointer, changes);
        }
    }
}

fn types(old: &Map<String, Value>, new: &Map<String, Value>, record_change: &mut impl FnMut(ChangeKind)) {
    let (before, after) = (texts(old.get("type")), texts(new.get("type")));
    if before == after {
        return;
    }
    // Only adding `null` is compatible, because a lake column and a receiver's field each have one type.
    let wider = !before.is_empty() && before.is_subset(&after) && after.difference(&before).all(|kind| *kind == "null");
    record_change(if wider { ChangeKind::TypeWidened } else { ChangeKind::TypeChanged });
}

/// Compares the `enum` or `const` values of two schemas, and calls `record_change` if they were widened or narrowed. Without
/// either keyword, all values are allowed.
fn values(old: &Map<String, Value>, new: &Map<String, Value>, record_change: &mut impl FnMut(ChangeKind)) {
    let allowed = |schema: &Map<String, Value>| -> Option<BTreeSet<String>> {
        match (schema.get("enum"), schema.get("const")) {
            (Some(Value::Array(values)), _) => Some(values.iter().map(Value::to_string).collect()),
            (_, Some(value)) => Some(BTreeSet::from([value.to_string()])),
            _ => None,
        }
    };
    match (allowed(old), allowed(new)) {
        (before, after) if before == after => {}
        (Some(_), None) => record_change(ChangeKind::ValuesWidened),
        (Some(before), Some(after)) if before.is_subset(&after) => record_change(ChangeKind::ValuesWidened),
        _ => record_change(ChangeKind::ValuesNarrowed),
    }
}

fn bounds(old: &Map<String, Value>, new: &Map<String, Value>, record_change: &mut impl FnMut(ChangeKind)) {
    for (keywords, sign) in [(LOWER_BOUNDS, Decimal::ONE), (UPPER_BOUNDS, Decimal::NEGATIVE_ONE)] {
        for keyword in keywords {
            let bound = |schema: &Map<String, Value>| Some(schema.get(keyword)?.to_string().parse::<Decimal>().ok()? * sign);
            match (bound(old), bound(new)) {
                // A new bound that is no plain decimal is taken as a tightening.
                (_, None) if new.contains_key(keyword) && old.get(keyword) != new.get(keyword) => {
                    record_change(ChangeKind::BoundTightened)
                }
                // None is the loosest: it is less than any bound.
                (before, after) if after > before => record_change(ChangeKind::BoundTightened),
                (before, after) if after < before => record_change(ChangeKind::BoundLoosened),
                _ => {}
            }
        }
    }
}

fn closed(old: &Map<String, Value>, new: &Map<String, Value>, record_change: &mut impl FnMut(ChangeKind)) {
    let is_open = |value: Option<&Value>| value.is_none() || value == Some(&Value::Bool(true));
    for keyword in ["additionalProperties", "unevaluatedProperties"] {
        let (before, after) = (old.get(keyword), new.get(keyword));
        if before != after {
            match (is_open(before), is_open(after)) {
                (true, true) => {}
                (_, true) => record_change(ChangeKind::Opened),
                _ => record_change(ChangeKind::Closed),
            }
        }
    }
}

/// Converts a string or a list of strings to a set.
fn texts(value: Option<&Value>) -> BTreeSet<&str> {
    match value {
        Some(Value::Array(items)) => items.iter().filter_map(Value::as_str).collect(),
        Some(Value::String(one)) => BTreeSet::from([one.as_str()]),
        _ => BTreeSet::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn base() -> Value {
        json!({
            "type": "object", "title": "t", "additionalProperties": false, "required": ["a"],
            "properties": {
                "a": {"type": "string", "maxLength": 10, "pattern": "^a"},
                "b": {"type": "string", "enum": ["1", "2"]},
                "list": {"type": "array", "items": {"type": "object", "properties": {"c": {"type": "integer", "minimum": 0}}}}
            }
        })
    }

    /// Changes `base` at a pointer and asserts the changes that `diff` finds.
    #[track_caller]
    fn check(pointer: &str, value: Value, expected: &[(&str, ChangeKind, bool)]) {
        let mut new = base();
        *new.pointer_mut(pointer).unwrap() = value;
        let found = diff(&base(), &new);
        let found: Vec<_> = found.iter().map(|change| (change.pointer.as_str(), change.kind, change.compatible)).collect();
        assert_eq!(found, expected, "{pointer}");
    }

    #[test]
    fn change_that_rejects_a_valid_record_is_breaking() {
        for (old, new, record) in [
            (json!({"minimum": 0}), json!({"minimum": 0.5}), json!(0)),
            (json!({"maximum": 24}), json!({"maximum": 12.0}), json!(20)),
            (json!({}), json!({"items": {"type": "string"}}), json!([1])),
            (json!({}), json!({"unevaluatedItems": false}), json!([1])),
            (json!({}), json!({"required": ["a"]}), json!({})),
            (json!({"properties": {"a": {"type": "string"}}}), json!({"properties": {"a": false}}), json!({"a": ""})),
        ] {
            assert!(jsonschema::is_valid(&old, &record) && !jsonschema::is_valid(&new, &record));
            assert!(diff(&old, &new).iter().any(|change| !change.compatible), "{new}");
        }
    }

    #[test]
    fn classifies_changes_as_compatible_or_breaking() {
        use ChangeKind as K;
        check("/title", json!("u"), &[("", K::Renamed, true)]);
        check("/required", json!(["a", "b"]), &[("/b", K::RequiredAdded, false)]);
        check("/required", json!([]), &[("/a", K::RequiredRemoved, false)]);
        check("/additionalProperties", json!(true), &[("", K::Opened, true)]);
        check("/properties/a/maxLength", json!(20), &[("/a", K::BoundLoosened, true)]);
        check("/properties/a/maxLength", json!(5), &[("/a", K::BoundTightened, false)]);
        check("/properties/a/pattern", json!("^b"), &[("/a", K::PatternChanged, false)]);
        check("/properties/a/pattern", json!("^a|^b"), &[("/a", K::ValuesWidened, true)]);
        check("/properties/a/pattern", json!("^ab"), &[("/a", K::PatternChanged, false)]);
        check("/properties/a/pattern", json!(r"^a|^\d\.\d{2}$"), &[("/a", K::PatternChanged, false)]);
        check("/properties/a/type", json!(["string", "null"]), &[("/a", K::TypeWidened, true)]);
        check("/properties/a/type", json!("integer"), &[("/a", K::TypeChanged, false)]);
        check("/properties/a/type", json!(["string", "integer"]), &[("/a", K::TypeChanged, false)]);
        check("/properties/b/enum", json!(["1", "2", "3"]), &[("/b", K::ValuesWidened, true)]);
        check("/properties/b/enum", json!(["1", "3"]), &[("/b", K::ValuesNarrowed, false)]);
        check("/properties/list/items/properties/c/minimum", json!(1), &[("/list/*/c", K::BoundTightened, false)]);
        check("/properties/list/items/properties", json!({}), &[("/list/*/c", K::PropertyRemoved, false)]);
    }

    #[test]
    fn removing_not_from_a_scalar_is_compatible_and_adding_it_is_not() {
        let (with, without) = (json!({"type": "string", "not": {"pattern": "00$"}}), json!({"type": "string"}));
        let kinds = |old: &Value, new: &Value| diff(old, new).iter().map(|change| change.kind).collect::<Vec<_>>();
        assert_eq!(kinds(&with, &without), [ChangeKind::ValuesWidened]);
        assert_eq!(kinds(&without, &with), [ChangeKind::CombinationChanged]);
        let either = json!({"type": "object", "not": {"required": ["cash", "goods"]}});
        assert_eq!(kinds(&either, &json!({"type": "object"})), [ChangeKind::CombinationChanged]);
    }

    #[test]
    fn new_optional_field_and_removed_bound_are_compatible() {
        let mut new = base();
        new["properties"]["d"] = json!({"type": "string"});
        new["properties"]["a"].as_object_mut().unwrap().remove("maxLength");
        let found = diff(&base(), &new);
        assert!(found.iter().all(|change| change.compatible), "{found:?}");
        assert_eq!(found.len(), 2);
        assert!(diff(&base(), &base()).is_empty());
    }
}
