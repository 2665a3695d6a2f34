//! Finds fields that an agreement lists but that are not delivered, because a JSON object is never delivered under its own
//! name. For an object with fixed fields this is an error in the partner file. For a map or a union it is only a warning,
//! because the field is still delivered when it holds a plain value.

use errors::Fault;
use model::{
    agreements::{file::agreement::STRUCTURE, partner::Partner},
    schema::SchemaRegistry,
};

/// Returns a warning for each field in the partner's agreements that may hold a JSON object in some version of its dataset, and
/// is then not delivered.
pub fn withheld(partner: &Partner, registry: &SchemaRegistry) -> Vec<Fault> {
    let hint =
        "list its inner fields. A map has none, so change it in the schema to a list of objects, with the map key as a field";
    let mut found = Vec::new();
    for agreement in &partner.agreements {
        let versions = registry.versions(&agreement.dataset.as_str().into());
        let objects: Vec<String> = versions.iter().flat_map(|schema| &schema.objects).map(|pointer| dotted(pointer)).collect();
        for field in agreement.fields.keys().filter(|field| objects.contains(field)) {
            let message = format!("agreement `{}` lists `{field}`, which is not delivered when it holds an object", agreement.id);
            found.push(Fault::new(STRUCTURE, message).in_file(format!("{}.toml", partner.slug)).at_column(field).hint(hint));
        }
    }
    found
}

/// Converts a JSON pointer into the dotted field name that agreements use.
pub(super) fn dotted(pointer: &str) -> String {
    pointer.trim_start_matches('/').replace("/*/", ".").replace('/', ".")
}

#[cfg(test)]
mod tests {
    use std::{fs, sync::Arc};

    use serde_json::{Value, json};

    use super::*;
    use model::agreements::{Agreements, keys::AgreementKeys};

    /// Returns whether listing `field` in an agreement causes a warning, if the dataset's only field `a` has this schema.
    fn is_warned_of(field: &str, mut schema: Value) -> bool {
        let dir = tempfile::tempdir().unwrap();
        let (schemas, partners) = (dir.path().join("schemas"), dir.path().join("partners"));
        fs::create_dir_all(schemas.join("gift")).unwrap();
        fs::create_dir(&partners).unwrap();
        schema["x-sensitivity"] = json!(1);
        fs::write(schemas.join("gift/v1.json"), json!({"type": "object", "properties": {"a": schema}}).to_string()).unwrap();
        let file = format!(
            "slug = 'bank'\nname = '银行'\n[transport]\nkind = 'mailbox'\n[[agreement]]\nid = 'a1'\ndataset = 'gift'\n\
             purpose = 'payroll'\nlegal_basis = '…'\nvalid_from = '2017-01-01'\nvalid_to = '2027-12-31'\ndivisions = ['22']\n\
             fields = {{ '{field}' = 'plain' }}\n"
        );
        fs::write(partners.join("bank.toml"), file).unwrap();
        let registry = SchemaRegistry::load(&schemas, Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let agreements = Agreements::load(&partners, &AgreementKeys::new([7; 32])).unwrap();
        !withheld(&agreements.partners()[0], &registry).is_empty()
    }

    #[test]
    fn warns_about_a_listed_map_or_union_of_objects() {
        let text = json!({"type": "string", "x-sensitivity": 1});
        let map = json!({"type": "object", "additionalProperties": text});
        let one = |name: &str| json!({"type": "object", "properties": {name: text}});
        let union = json!({"anyOf": [one("card"), one("desk")]});
        for (field, schema, is_warned) in [
            ("a", map.clone(), true),
            ("a", json!({"anyOf": [text, map]}), true),
            ("a", json!({"type": ["object", "null"]}), true),
            ("a", json!({"type": "array", "items": map}), true),
            ("a", union.clone(), true),
            ("a.card", union, false),
            ("a", json!({"type": "array", "items": text}), false),
            ("a", json!({"anyOf": [text, {"type": "number"}]}), false),
        ] {
            assert_eq!(is_warned_of(field, schema.clone()), is_warned, "{field} of {schema}");
        }
    }
}
