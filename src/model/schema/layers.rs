//! Collects all subschemas that apply to one value, across `allOf`, `anyOf`, `oneOf` and conditional branches.

use serde_json::{Map, Value, json};

use super::inline::subschemas;

/// Keywords whose subschemas apply only conditionally.
const BRANCHES: [&str; 4] = ["if", "then", "else", "dependentSchemas"];

/// How certainly a subschema applies to its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Applicability {
    /// The first definition, under objects and arrays with an explicit `type`. Only an error here rejects a schema, because
    /// running hubs have schemas with errors elsewhere.
    Direct,
    /// Another subschema that always applies.
    Always,
    /// A subschema that applies only to some values.
    Conditional,
}

/// The subschemas that apply to one value, the most certain first.
pub(super) struct Layers<'a>(Vec<(Applicability, &'a Map<String, Value>)>);

impl<'a> Layers<'a> {
    pub(super) fn of(schemas: impl IntoIterator<Item = (Applicability, &'a Value)>) -> Self {
        let mut layers = Vec::new();
        for (applicability, schema) in schemas {
            collect(applicability, schema, &mut layers);
        }
        layers.sort_by_key(|(applicability, _)| *applicability);
        Self(layers)
    }

    /// Returns the value of the JSON Schema `keyword` from each subschema that has it, the most certain first. Each comes with
    /// whether its subschema is the value's primary definition (`Direct`), otherwise always applies, or is conditional. Only
    /// the first can be `Direct`.
    pub(super) fn all(&self, keyword: &str) -> Vec<(Applicability, &'a Value)> {
        let found = self.0.iter().filter_map(|&(applicability, layer)| Some((applicability, layer.get(keyword)?)));
        found.enumerate().map(|(n, (applicability, value))| (nth(n, applicability), value)).collect()
    }

    /// Returns the first value of a keyword in these subschemas, as a string. Conditional subschemas count only if there are no
    /// unconditional ones.
    pub(super) fn text(&self, keyword: &str) -> Option<&'a str> {
        self.first(keyword)?.as_str()
    }

    fn first(&self, keyword: &str) -> Option<&'a Value> {
        let loosest = self.0.first()?.0.max(Applicability::Always);
        self.all(keyword).first().filter(|(applicability, _)| *applicability <= loosest).map(|(_, value)| *value)
    }

    /// Returns the first non-null `type` of these subschemas, or else the type implied by `properties` or `items`.
    pub(super) fn type_name(&self) -> Option<&'a str> {
        let implied = [("properties", "object"), ("items", "array"), ("prefixItems", "array")];
        let implied = implied.into_iter().find(|(keyword, _)| !self.all(keyword).is_empty()).map(|(_, name)| name);
        self.first("type").and_then(not_null).or(implied)
    }

    /// Returns whether any of these subschemas lists `name` in its `type`.
    pub(super) fn may_be(&self, name: &str) -> bool {
        let is_named_type = |declared: &Value| declared.as_str() == Some(name);
        self.all("type")
            .into_iter()
            .any(|(_, declared)| is_named_type(declared) || declared.as_array().is_some_and(|all| all.iter().any(is_named_type)))
    }

    /// Returns these subschemas for use as the JSON type `name`, such as `object`. Unless the primary (`Direct`) definition
    /// declares that `type`, `Direct` is downgraded to `Always`. Errors found below it then do not reject the schema.
    pub(super) fn as_type(&self, name: &str) -> Self {
        let is_declared = matches!(self.all("type").first(), Some((Applicability::Direct, said)) if not_null(said) == Some(name));
        let strongest = if is_declared { Applicability::Direct } else { Applicability::Always };
        Self(self.0.iter().map(|&(applicability, layer)| (applicability.max(strongest), layer)).collect())
    }

    /// Returns the property names that these subschemas define, once per definition, each with how certainly it applies. A
    /// subschema that only forbids a property does not define it.
    pub(super) fn names(&self) -> Vec<(Applicability, &'a str)> {
        let mut names = Vec::new();
        for &(applicability, layer) in &self.0 {
            let properties = layer.get("properties").and_then(Value::as_object).into_iter().flatten();
            let defined =
                properties.filter(|(_, schema)| applicability == Applicability::Direct || schema.as_bool() != Some(false));
            names.extend(defined.map(|(name, _)| (applicability, name.as_str())));
        }
        names
    }

    pub(super) fn has_property(&self, name: &str) -> bool {
        self.names().iter().any(|(_, known)| *known == name)
    }

    pub(super) fn requires(&self, name: &str) -> bool {
        let lists = self.all("required").into_iter().filter(|(applicability, _)| *applicability < Applicability::Conditional);
        lists.filter_map(|(_, list)| list.as_array()).flatten().any(|required| required.as_str() == Some(name))
    }

    /// Returns the subschemas that apply to the property `name`, from `properties`, `patternProperties` and
    /// `additionalProperties`.
    pub(super) fn property(&self, name: &str) -> Self {
        let (mut named, mut unnamed) = (Vec::new(), Vec::new());
        for &(applicability, layer) in &self.0 {
            let patterns = layer.get("patternProperties").and_then(Value::as_object).into_iter().flatten();
            let mut more: Vec<&Value> =
                patterns.filter(|(pattern, _)| matches_pattern(pattern, name)).map(|(_, schema)| schema).collect();
            match layer.get("properties").and_then(|properties| properties.get(name)) {
                Some(schema) => named.push((nth(named.len(), applicability), schema)),
                None if more.is_empty() => more.extend(layer.get("additionalProperties")),
                None => {}
            }
            unnamed.extend(more.into_iter().map(|schema| (applicability.max(Applicability::Always), schema)));
        }
        Self::of(named.into_iter().chain(unnamed))
    }

    /// Returns the subschemas that apply to the items of this array.
    pub(super) fn items(&self) -> Self {
        let some = self.below(&["prefixItems", "contains", "unevaluatedItems"]);
        Self::of(self.all("items").into_iter().chain(some.into_iter().map(|schema| (Applicability::Conditional, schema))))
    }

    /// Returns the schemas nested directly under any of `keywords` in these subschemas.
    pub(super) fn below(&self, keywords: &[&str]) -> Vec<&'a Value> {
        let mut schemas = Vec::new();
        for keyword in keywords {
            schemas.extend(self.all(keyword).into_iter().flat_map(|(_, value)| subschemas(keyword, value)));
        }
        schemas
    }

    /// Collects the schemas in `pending` and all their subschemas at any depth, except those under `not`. Each is marked
    /// `Conditional`: it may apply to only some values.
    pub(super) fn deep(mut pending: Vec<&'a Value>) -> Self {
        let mut layers = Vec::new();
        while let Some(schema) = pending.pop() {
            let Value::Object(layer) = schema else { continue };
            layers.push((Applicability::Conditional, layer));
            pending.extend(
                layer.iter().filter(|(keyword, _)| *keyword != "not").flat_map(|(keyword, value)| subschemas(keyword, value)),
            );
        }
        Self(layers)
    }

    /// Returns the highest `x-sensitivity` of these subschemas, from 0 (public) to 3 (sensitive personal data), or `None` if
    /// none states it.
    pub(super) fn sensitivity(&self) -> Option<u8> {
        // To JSON Schema `3.0` is an integer too.
        self.all("x-sensitivity")
            .into_iter()
            .filter_map(|(_, stated)| stated.to_string().trim_end_matches(".0").parse().ok())
            .max()
    }
}

fn nth(index: usize, applicability: Applicability) -> Applicability {
    if index == 0 { applicability } else { applicability.max(Applicability::Always) }
}

fn not_null(types: &Value) -> Option<&str> {
    match types {
        Value::Array(names) => names.iter().filter_map(Value::as_str).find(|name| *name != "null"),
        name => name.as_str(),
    }
}

/// Returns whether `name` matches `pattern`, using the validator's regex engine.
fn matches_pattern(pattern: &str, name: &str) -> bool {
    let validator = jsonschema::options().offline().build(&json!({ "pattern": pattern }));
    validator.is_ok_and(|validator| validator.is_valid(&Value::from(name)))
}

fn collect<'a>(applicability: Applicability, schema: &'a Value, layers: &mut Vec<(Applicability, &'a Map<String, Value>)>) {
    let Value::Object(keywords) = schema else { return };
    layers.push((applicability, keywords));
    let members = |keyword: &str| keywords.get(keyword).map(|value| subschemas(keyword, value)).unwrap_or_default();
    for member in members("allOf") {
        collect(applicability, member, layers);
    }
    for keyword in ["anyOf", "oneOf"] {
        let mut others = members(keyword);
        others.retain(|member| member.get("type").and_then(Value::as_str) != Some("null"));
        // In "null or X", X is not conditional.
        let applicability = if others.len() == 1 { applicability } else { Applicability::Conditional };
        for member in others {
            collect(applicability, member, layers);
        }
    }
    for member in BRANCHES.into_iter().flat_map(members) {
        collect(Applicability::Conditional, member, layers);
    }
}
