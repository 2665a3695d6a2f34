//! Detects typos in rule conditions: fields that no fact has, and comparisons with codes that no record can have.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{
    BAD_RULE,
    resident::{self, RESIDENT},
};
use errors::Fault;
use mapping::names::{ANY, InputUse, mentions};
use model::{china::codes::CodeLists, event::Dataset, schema::SchemaRegistry};
use versions::facts::fields_of;

/// The hint for an unknown name that resembles no known name.
pub(super) const FIELDS_DOC_HINT: &str = "docs/rules.md lists the datasets and their fields";

/// The fields that the hub adds to every fact.
const ADDED: [&str; 11] =
    ["id", "system", "division", "deleted", "deleted_on", "own", "member", "covered", "account", "household", "certificates"];
/// The fields that the hub adds to the facts of one dataset.
const ADDED_TO: [(&str, &str); 12] = [
    ("person", "disability_grade"),
    ("welfare-entitlement", "disability_grade"),
    ("assistance-case", "cared_from"),
    ("assistance-case", "gave_until"),
    ("assistance-case", "granted"),
    ("assistance-case", "known_from"),
    ("assistance-payment", "former_holders"),
    ("assistance-payment", "quarter"),
    ("assistance-payment", "sound"),
    ("welfare-entitlement", "ended_on"),
    ("welfare-entitlement", "sound"),
    ("medical-settlement", "reversals"),
];

/// The target of a path in a condition.
enum PathTarget<'a> {
    /// A value of unknown structure, which cannot be checked.
    Any,
    /// A field of a dataset, or a path inside that field.
    Field(&'a str, Vec<&'a str>),
    /// A field that does not exist: its parent, its name and the valid names.
    Unknown(&'a str, &'a str, Vec<&'static str>),
}

/// Returns deduplicated warnings about unknown fields and impossible code values in `when`, the VRL condition of a rule on the
/// dataset `of`.
pub(super) fn warnings(when: &str, of: &str, registry: &SchemaRegistry) -> Vec<Fault> {
    let found = mentions(when).into_iter().filter_map(|mention| warning(&mention, of, registry));
    found.map(|fault| (fault.message.clone(), fault)).collect::<BTreeMap<_, _>>().into_values().collect()
}

/// Returns a warning if one field reference in a rule condition names an unknown field or is compared with an impossible value.
/// If the reference has several possible paths, as in a loop over two datasets, one valid path is enough.
fn warning(mention: &InputUse, of: &str, registry: &SchemaRegistry) -> Option<Fault> {
    let (mut unknown, mut field) = (None, None);
    let (mut names, mut codes): (Vec<&str>, Vec<&str>) = (Vec::new(), Vec::new());
    for path in &mention.paths {
        match resolve_path(&path.iter().map(String::as_str).collect::<Vec<_>>(), of) {
            PathTarget::Any => return None,
            PathTarget::Field(dataset, path) => {
                codes.extend(codes_of(registry, dataset, &path)?);
                field = path.into_iter().rfind(|name| *name != ANY).map(|name| (dataset, name));
            }
            PathTarget::Unknown(parent, name, known) => {
                unknown = Some((parent, name));
                names.extend(known);
            }
        }
    }
    let Some((dataset, name)) = field else {
        let (parent, name) = unknown?;
        let message = format!("`{parent}` has no field `{name}` for rules, so the condition reads `null`");
        return Some(Fault::new(BAD_RULE, message).suggest_closest(name, names, FIELDS_DOC_HINT));
    };
    let text = mention.text.as_deref().filter(|text| !codes.contains(text))?;
    let message = format!("the condition compares `{name}` of `{dataset}` with `{text}`, a value that it never has");
    Some(Fault::new(BAD_RULE, message).suggest_closest(text, &codes, &format!("the valid values are {}", codes.join(", "))))
}

fn resolve_path<'a>(path: &[&'a str], of: &'a str) -> PathTarget<'a> {
    match *path {
        ["fact", name, ..] if of == RESIDENT && name != ANY && !resident::FIELDS.contains(&name) => {
            PathTarget::Unknown(of, name, resident::FIELDS.to_vec())
        }
        ["fact", ref rest @ ..] => within(of, rest),
        ["facts", dataset, ANY, ref rest @ ..] => within(dataset, rest),
        [] | ["facts" | "person" | "today" | ANY, ..] => PathTarget::Any,
        [name, ..] => PathTarget::Unknown(".", name, vec!["fact", "facts", "person", "today"]),
    }
}

fn within<'a>(dataset: &'a str, path: &[&'a str]) -> PathTarget<'a> {
    let Some(stored) = fields_of(dataset) else { return PathTarget::Any };
    let added = ADDED_TO.into_iter().filter(|(to, _)| *to == dataset).map(|(_, name)| name);
    let known: Vec<&'static str> = stored.iter().copied().chain(ADDED).chain(added).collect();
    match *path {
        [] | [ANY, ..] => PathTarget::Any,
        [name, ..] if !known.contains(&name) => PathTarget::Unknown(dataset, name, known),
        ["reversals", ANY, ref rest @ ..] => within(dataset, rest),
        ["former_holders", ANY, ref rest @ ..] => within("welfare-entitlement", rest),
        ["history", ANY, name, ..] if !matches!(name, "step" | "at" | ANY) => {
            PathTarget::Unknown("history", name, vec!["step", "at"])
        }
        ["target", name, ..] if !matches!(name, "division_code" | "official" | ANY) => {
            PathTarget::Unknown("target", name, vec!["division_code", "official"])
        }
        _ => PathTarget::Field(dataset, path.to_vec()),
    }
}

/// Returns the allowed values of a field, if its schema lists them.
fn codes_of<'r>(registry: &'r SchemaRegistry, dataset: &str, path: &[&str]) -> Option<Vec<&'r str>> {
    let mut schema = &registry.latest(&Dataset::from(dataset))?.inlined;
    for name in path {
        schema = if *name == ANY { &schema["items"] } else { &schema["properties"][*name] };
    }
    match schema["x-codes"].as_str() {
        Some(list) => Some(CodeLists::embedded().get(list)?.entries.iter().map(|entry| entry.code.as_str()).collect()),
        None => Some(schema["enum"].as_array()?.iter().filter_map(Value::as_str).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::schemas;

    /// Such a rule would silently match nothing.
    #[test]
    fn warns_of_a_misspelt_field_or_code_with_a_suggestion() {
        let registry = schemas();
        let of_cases = |test: &str| format!("filter(array(.facts.\"assistance-case\") ?? []) -> |_i, case| {{ {test} }}");
        for (when, wrong, meant) in [
            (r#".fact.staus == "active""#.to_owned(), "staus", "status"),
            (r#".fcat.status == "active""#.to_owned(), "fcat", "fact"),
            (r#".fact.status != "activ""#.to_owned(), "activ", "active"),
            ("kind = string(.fact.kind) ?? \"\"\nincludes([\"SENIOR\", \"DIS_CAER\"], kind)".to_owned(), "DIS_CAER", "DIS_CARE"),
            (of_cases("exists(case.selfcare)"), "selfcare", "self_care"),
            (of_cases(r#"case.history[0].setp == "APPROVED""#), "setp", "step"),
            (of_cases(r#"case.history[-1].step == "approved""#), "approved", "APPROVED"),
        ] {
            let found = warnings(&when, "welfare-entitlement", &registry);
            assert_eq!(found.len(), 1, "{when}: {found:?}");
            assert!(found[0].message.contains(&format!("`{wrong}`")), "{found:?}");
            assert_eq!(found[0].hint, Some(format!("did you mean `{meant}`?")));
        }
    }

    #[test]
    fn does_not_warn_of_references_that_may_be_valid() {
        let registry = schemas();
        for when in [
            r#"(string(.fact.status) ?? "none") == "none""#,
            r#".fact.person_name == "王丽" && downcase(string!(.fact.kind)) == "senior""#,
            "mine = .fact\nmine.seen = true\nmine.seen",
            ".seen = true\n.seen",
            "for_each(object!(.facts)) -> |_name, list| { list[0].died_on }",
            "last = \"none\"\nfor_each(array!(.facts.complaint)) -> |_i, one| { if one.status != last { last = one.status } }",
        ] {
            assert_eq!(warnings(when, "welfare-entitlement", &registry), [], "{when}");
        }
    }
}
