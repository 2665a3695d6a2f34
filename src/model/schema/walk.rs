//! Walks an inlined schema to collect its fields and person references.

use serde_json::Value;

use super::{
    codes::CodeSource,
    field::{Field, Kind, NO_SENSITIVITY, NO_SUCH_LIST},
    layers::{Applicability, Layers},
    person::{NO_SUCH_FIELD, PersonSlot},
};
use errors::{Code, Fault};

/// A person reference or field is declared where the hub cannot use it, and is ignored.
pub const IGNORED_DECLARATION: Code = Code::new(4010);

/// Keywords about members that have no name in the schema.
const UNNAMED: [&str; 4] = ["additionalProperties", "patternProperties", "unevaluatedProperties", "propertyNames"];
/// Keywords about the items of a list.
const ITEMS: [&str; 4] = ["items", "prefixItems", "contains", "unevaluatedItems"];
/// The sensitivity assumed for a field that declares none.
const MOST_SENSITIVE: u8 = 3;

/// The fields, person references, errors and warnings collected from a schema.
pub(super) struct SchemaWalk<'a> {
    codes: &'a dyn CodeSource,
    pub(super) fields: Vec<Field>,
    pub(super) structures: Vec<String>,
    pub(super) objects: Vec<String>,
    pub(super) persons: Vec<PersonSlot>,
    pub(super) faults: Vec<Fault>,
    pub(super) warnings: Vec<Fault>,
}

impl<'a> SchemaWalk<'a> {
    pub(super) fn through(schema: &Value, codes: &'a dyn CodeSource) -> Self {
        let (fields, structures, persons) = (Vec::new(), Vec::new(), Vec::new());
        let mut walk = Self { codes, fields, structures, objects: Vec::new(), persons, faults: Vec::new(), warnings: Vec::new() };
        let layers = Layers::of([(Applicability::Direct, schema)]);
        walk.object("", &layers);
        walk.unnamed("", layers.below(&UNNAMED));
        for (_, name) in layers.names().into_iter().filter(|(_, name)| schema["properties"].get(*name).is_none()) {
            let hint = "also declare it in the top-level `properties`, with its `type`";
            walk.warn_ignored(&inner("", name), "the field gets no column in the lake", hint);
        }
        walk
    }

    fn report_problem(&mut self, applicability: Applicability, fault: Fault) {
        let list = if applicability == Applicability::Direct { &mut self.faults } else { &mut self.warnings };
        if !list.contains(&fault) {
            list.push(fault);
        }
    }

    fn warn_ignored(&mut self, pointer: &str, message: &str, hint: &str) {
        self.report_problem(Applicability::Conditional, Fault::new(IGNORED_DECLARATION, message).at_pointer(pointer).hint(hint));
    }

    /// Collects the person references and properties that the schema declares for the JSON object at `pointer`. Returns the
    /// highest `x-sensitivity` of those properties.
    fn object(&mut self, pointer: &str, layers: &Layers<'_>) -> u8 {
        for (applicability, stated) in layers.all("x-person") {
            for slot in PersonSlot::of(pointer, stated) {
                self.person(applicability, slot, layers);
            }
        }
        let mut highest = 0;
        for (applicability, name) in layers.names() {
            let pointer = inner(pointer, name);
            if self.fields.iter().all(|field| field.pointer != pointer) {
                highest = highest.max(self.property(&pointer, applicability, &layers.property(name), layers.requires(name)));
            }
        }
        highest
    }

    fn person(&mut self, applicability: Applicability, slot: PersonSlot, layers: &Layers<'_>) {
        let missing: Vec<&String> = slot.names().filter(|name| !layers.has_property(name)).collect();
        for name in &missing {
            let message = format!("`x-person` names the field `{name}`, which the object does not have");
            let fault = Fault::new(NO_SUCH_FIELD, message).at_pointer(&slot.object);
            self.report_problem(applicability, fault.hint("add the property or correct its name"));
        }
        if !missing.is_empty() || applicability != Applicability::Direct && self.persons.contains(&slot) {
            return;
        }
        let key = &slot.fields.key;
        let is_taken = self.persons.iter().any(|other| other.object == slot.object && other.fields.key == *key);
        match applicability {
            // In another branch, `name` may be a company's name.
            Applicability::Conditional => {
                let message = format!("the person of `{key}` is not matched: `x-person` applies to some values only");
                let hint =
                    "move `x-person` out of the branch, and give the person fields that have no other meaning in any branch";
                self.warn_ignored(&slot.object, &message, hint);
            }
            Applicability::Always if is_taken => {
                let message = format!("a second `x-person` with the key `{key}` is ignored");
                self.warn_ignored(
                    &slot.object,
                    &message,
                    "name all fields of a person in one `x-person`, and give each person a key",
                );
            }
            _ => self.persons.push(slot),
        }
    }

    fn property(&mut self, pointer: &str, applicability: Applicability, layers: &Layers<'_>, required: bool) -> u8 {
        let index = self.fields.len();
        self.fields.push(Field {
            pointer: pointer.to_owned(),
            name_zh: layers.text("x-name").unwrap_or_default().to_owned(),
            sensitivity: 0,
            kind: Kind::of(layers),
            required,
            filled_by: layers.text("x-filled-by").map(str::to_owned),
            leaf: false,
        });
        let (object, items) = (layers.as_type("object"), layers.as_type("array").items());
        self.lists_exist(pointer, layers);
        self.lists_exist(pointer, &items);
        let below = self.object(pointer, &object).max(self.object(&format!("{pointer}/*"), &items));
        if object.names().into_iter().chain(items.names()).any(|(applicability, _)| applicability == Applicability::Direct) {
            self.structures.push(pointer.to_owned());
        }
        let unnamed = self.unnamed(pointer, [layers.below(&UNNAMED), items.below(&UNNAMED), items.below(&ITEMS)].concat());
        let mut stated = layers.sensitivity().max(items.sensitivity()).max(unnamed);
        let leaf = self.fields.len() == index + 1;
        if !leaf || layers.may_be("object") || Layers::deep(layers.below(&ITEMS)).may_be("object") {
            self.objects.push(pointer.to_owned());
        }
        if leaf && stated.is_none() {
            let fault = Fault::new(NO_SENSITIVITY, format!("the property `{pointer}` has no `x-sensitivity`"));
            self.report_problem(
                applicability,
                fault.at_pointer(pointer).expected("0 public, 1 internal, 2 personal or 3 sensitive personal"),
            );
            stated = Some(MOST_SENSITIVE);
        }
        let sensitivity = below.max(stated.unwrap_or_default());
        self.fields[index].leaf = leaf;
        self.fields[index].sensitivity = sensitivity;
        sensitivity
    }

    /// Checks the subschemas that sharing agreements cannot name (map values and nested lists), and warns about fields or
    /// persons declared in them. Returns their highest `x-sensitivity`, if any.
    fn unnamed(&mut self, pointer: &str, schemas: Vec<&Value>) -> Option<u8> {
        let layers = Layers::deep(schemas);
        self.lists_exist(pointer, &layers);
        if !layers.names().is_empty() || !layers.all("x-person").is_empty() {
            let message = "fields in a map or in a list of lists are not delivered, and their persons are not matched";
            self.warn_ignored(pointer, message, "make it one list of objects, with the map key as a field of each");
        }
        layers.sensitivity()
    }

    fn lists_exist(&mut self, pointer: &str, layers: &Layers<'_>) {
        for (applicability, list) in layers.all("x-codes") {
            let list = list.as_str().unwrap_or_default();
            if self.codes.has(list, "").is_none() {
                let fault = Fault::new(NO_SUCH_LIST, format!("there is no code list `{list}`"));
                self.report_problem(
                    applicability,
                    fault.at_pointer(pointer).hint("add the list to `config/codes/` or correct its name"),
                );
            }
        }
    }
}

fn inner(pointer: &str, name: &str) -> String {
    format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn only_sex_list(list: &str, _: &str) -> Option<bool> {
        (list == "sex").then_some(true)
    }

    fn text(sensitivity: u8) -> Value {
        json!({"type": "string", "x-sensitivity": sensitivity})
    }

    /// Walks a record with the single field `a`, and asserts that there is no error.
    fn of_field(schema: &Value) -> SchemaWalk<'static> {
        let walk = SchemaWalk::through(&json!({"properties": {"a": schema}}), &only_sex_list);
        assert_eq!(walk.faults, [], "{schema}");
        walk
    }

    fn warned(walk: &SchemaWalk<'_>) -> Vec<(Code, String)> {
        walk.warnings.iter().map(|fault| (fault.code, fault.place.pointer.clone().unwrap())).collect()
    }

    fn person() -> Value {
        json!({"type": "object", "x-person": {"name": "name", "key": "key"}, "properties": {"name": text(3), "key": text(1)}})
    }

    #[test]
    fn highest_sensitivity_of_any_subschema_applies() {
        let (low, high) = (text(1), text(3));
        for (mut schema, pointer) in [
            (json!({"allOf": [low, high]}), "/a"),
            (json!({"anyOf": [high, {"type": "null"}], "default": null}), "/a"),
            (json!({"oneOf": [low, high]}), "/a"),
            (json!({"allOf": [{"type": "string", "x-sensitivity": 3.0}]}), "/a"),
            (json!({"if": {"minLength": 9}, "else": high}), "/a"),
            (json!({"type": "array", "items": high}), "/a"),
            (json!({"type": "array", "prefixItems": [low, high]}), "/a"),
            (json!({"type": "array", "items": {"type": "array", "items": high}}), "/a"),
            (json!({"type": "object", "additionalProperties": high}), "/a"),
            (json!({"type": "object", "allOf": [{"properties": {"b": low}}, {"properties": {"b": high}}]}), "/a/b"),
            (json!({"type": "object", "properties": {"b": low}, "patternProperties": {"^b": high}}), "/a/b"),
            (json!({"type": "object", "properties": {"b": low}, "allOf": [{"additionalProperties": high}]}), "/a/b"),
            (json!({"type": "object", "properties": {"b": low}, "dependentSchemas": {"c": {"properties": {"b": high}}}}), "/a/b"),
        ] {
            schema["x-sensitivity"] = json!(1);
            let walk = of_field(&schema);
            assert_eq!(walk.fields.iter().find(|field| field.pointer == pointer).unwrap().sensitivity, 3, "{schema}");
            assert_eq!(walk.warnings, [], "{schema}");
        }
        let with_siblings = json!({"properties": {"b": low}, "patternProperties": {"^c": high}, "additionalProperties": high});
        assert_eq!(of_field(&with_siblings).fields[1].sensitivity, 1);
    }

    #[test]
    fn person_is_collected_or_causes_a_warning() {
        let (person, mut untyped) = (person(), person());
        untyped.as_object_mut().unwrap().remove("type");
        for (schema, object) in [
            (untyped, Some("/a")),
            (json!({"items": person}), Some("/a/*")),
            (json!({"anyOf": [person, {"type": "null"}]}), Some("/a")),
            (json!({"allOf": [person, person]}), Some("/a")),
            (json!({"anyOf": [person, {"type": "string"}, {"type": "null"}]}), None),
            (json!({"type": "object", "if": {"required": ["name"]}, "then": person}), None),
            (json!({"type": "array", "prefixItems": [person]}), None),
            (json!({"type": "object", "additionalProperties": person}), None),
            (json!({"type": "array", "items": {"type": "array", "items": person}}), None),
        ] {
            let walk = of_field(&schema);
            assert_eq!(
                walk.persons.iter().map(|slot| slot.object.as_str()).collect::<Vec<_>>(),
                Vec::from_iter(object),
                "{schema}"
            );
            let codes: Vec<Code> = walk.warnings.iter().map(|fault| fault.code).collect();
            assert_eq!(codes, Vec::from_iter(object.is_none().then_some(IGNORED_DECLARATION)), "{schema}");
            assert_eq!(walk.fields[0].sensitivity, 3, "{schema}");
        }
    }

    #[test]
    fn collects_the_person_of_every_all_of_member() {
        let member = |name: &str, key: &str| json!({"x-person": {"name": name, "key": key}});
        let members =
            [member("a", "k"), member("b", "l"), member("b", "k"), member("gone", "b"), json!({"properties": {"c": text(1)}})];
        let schema = json!({"properties": {"a": text(2), "b": text(2), "k": text(1), "l": text(1)}, "allOf": members});
        let walk = SchemaWalk::through(&schema, &only_sex_list);
        assert_eq!(walk.persons.iter().map(|slot| slot.fields.key.as_str()).collect::<Vec<_>>(), ["k", "l"]);
        assert_eq!(
            warned(&walk),
            [(IGNORED_DECLARATION, String::new()), (NO_SUCH_FIELD, String::new()), (IGNORED_DECLARATION, "/c".to_owned())]
        );
        assert_eq!(walk.faults, []);
    }

    #[test]
    fn error_in_a_branch_is_only_a_warning() {
        let (card, cash) =
            (json!({"no": {"type": "integer"}}), json!({"no": false, "desk": {"x-codes": "gone", "x-sensitivity": 1}}));
        let branches = json!([{"properties": card, "required": ["no"]}, {"properties": cash}]);
        let walk = of_field(&json!({"oneOf": branches, "x-sensitivity": 0}));
        assert_eq!(warned(&walk), [(NO_SENSITIVITY, "/a/no".to_owned()), (NO_SUCH_LIST, "/a/desk".to_owned())]);
        assert_eq!((&walk.fields[0].kind, walk.fields[0].leaf), (&Kind::Object, false));
        assert!(walk.structures.is_empty() && of_field(&person()).structures == ["/a"], "an agreement may still name the field");
        let number = &walk.fields[1];
        assert_eq!((&number.kind, number.sensitivity, number.required), (&Kind::Integer, 3, false));
    }
}
