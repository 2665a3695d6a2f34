//! Derives the schema of a delivered record from the schema of its dataset.
//!
//! Only constraints on a single value are kept. `required` and rules across fields are dropped, because any field may be withheld.
//! The hub's own keywords and formats are dropped too, because strict validators reject what they do not know.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use model::{agreements::masking::Form, schema::DatasetSchema};

/// Keywords that constrain a scalar and contain no subschema.
const SCALAR_KEYWORDS: [&str; 10] =
    ["type", "enum", "const", "pattern", "minLength", "maxLength", "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"];

/// The fields that agreements list, as a tree.
#[derive(Default)]
pub(super) struct Fields {
    /// The forms in which this field itself is delivered.
    forms: Vec<Form>,
    children: BTreeMap<String, Fields>,
}

impl Fields {
    /// Adds the field at the dotted `path` to the tree, with one `form` (such as plain, masked or hashed) in which an agreement
    /// delivers it.
    pub(super) fn insert(&mut self, path: &str, form: Form) {
        let field = path.split('.').fold(self, |parent, name| parent.children.entry(name.to_owned()).or_default());
        if !field.forms.contains(&form) {
            field.forms.push(form);
        }
    }

    /// Builds the JSON Schema of delivered records that have only the fields in this tree, in their delivered forms. `dataset`
    /// is the dataset's schema with its references inlined.
    pub(super) fn schema(&self, dataset: &Value) -> Value {
        self.structure(&Source { schemas: unconditional([dataset]), is_validated: true })
    }

    fn describe(&self, source: &Source<'_>) -> Value {
        let mut schema = if source.declared_type() == Some("array") {
            json!({ "type": "array", "items": self.describe(&source.items()) })
        } else if self.children.is_empty() {
            any_of(self.forms.iter().map(|form| source.in_form(*form)).collect())
        } else {
            self.structure(source)
        };
        for (keyword, annotation) in [("title", "x-name"), ("description", "description")] {
            if let Some(text) = source.keyword(annotation) {
                schema[keyword] = text.clone();
            }
        }
        schema
    }

    fn structure(&self, source: &Source<'_>) -> Value {
        let properties: Value =
            self.children.iter().map(|(name, child)| (name.as_str(), child.describe(&source.property(name)))).collect();
        let mut schema = json!({ "properties": properties, "additionalProperties": false });
        if source.declared_type() == Some("object") {
            schema["type"] = "object".into();
        }
        schema
    }
}

/// The constraints that the dataset's schema puts on one value.
struct Source<'a> {
    /// The subschemas that apply to the value in every record.
    schemas: Vec<&'a Value>,
    /// False for values that the router fills in after it has validated the record.
    is_validated: bool,
}

impl<'a> Source<'a> {
    fn keyword(&self, name: &str) -> Option<&'a Value> {
        self.schemas.iter().find_map(|schema| schema.get(name))
    }

    /// Returns the value's JSON Schema `type`, or `None` if it declares no type or a list of types.
    fn declared_type(&self) -> Option<&'a str> {
        self.keyword("type")?.as_str()
    }

    fn property(&self, name: &str) -> Self {
        self.nested(self.schemas.iter().filter_map(|schema| schema.get("properties")?.get(name)))
    }

    /// Returns the constraints that apply to every element of this array value. A subschema with `prefixItems` is ignored,
    /// because its `items` applies to some elements only.
    fn items(&self) -> Self {
        self.nested(self.schemas.iter().filter(|one| one.get("prefixItems").is_none()).filter_map(|one| one.get("items")))
    }

    fn nested(&self, schemas: impl IntoIterator<Item = &'a Value>) -> Self {
        let schemas = unconditional(schemas);
        let is_validated = self.is_validated && schemas.iter().all(|schema| schema.get("x-filled-by").is_none());
        Self { schemas, is_validated }
    }

    /// Builds the JSON Schema of this value as it is delivered in `form`, such as plain, masked or hashed.
    fn in_form(&self, form: Form) -> Value {
        // Every other form turns a scalar into a string, keeps null, and converts the elements of a list one by one.
        let text = if self.declared_type().is_some() { json!("string") } else { json!(["string", "null", "array"]) };
        match form {
            Form::Plain => self.plain(),
            // A screened value may be unchanged, a hash or a pseudonym.
            Form::Screened => any_of(vec![self.plain(), json!({ "type": text })]),
            Form::Hashed => json!({ "type": text, "pattern": "^[0-9a-f]{64}$" }),
            Form::Encrypted => json!({ "type": text, "contentEncoding": "base64" }),
            Form::Masked | Form::Coarse => json!({ "type": text }),
        }
    }

    fn plain(&self) -> Value {
        let keywords: &[&str] = if self.is_validated { &SCALAR_KEYWORDS } else { &["type"] };
        let mut plain: Map<String, Value> =
            keywords.iter().filter_map(|name| Some(((*name).to_owned(), self.keyword(name)?.clone()))).collect();
        if let Some(format) = self.keyword("format").filter(|format| matches!(format.as_str(), Some("date" | "date-time"))) {
            plain.insert("format".to_owned(), format.clone());
        }
        Value::Object(plain)
    }
}

/// Returns the JSON Schemas that always apply to a value: `schemas` themselves, and the members of their `allOf` at any depth.
fn unconditional<'a>(schemas: impl IntoIterator<Item = &'a Value>) -> Vec<&'a Value> {
    let mut all: Vec<&Value> = schemas.into_iter().collect();
    let mut next = 0;
    while let Some(&schema) = all.get(next) {
        all.extend(schema["allOf"].as_array().into_iter().flatten());
        next += 1;
    }
    all
}

fn any_of(mut alternatives: Vec<Value>) -> Value {
    if alternatives.len() == 1 { alternatives.remove(0) } else { json!({ "anyOf": alternatives }) }
}

/// Builds a JSON Schema that gives each top-level field of a dataset its Chinese title but no constraints, so that it fits the
/// records delivered under any agreement.
pub(super) fn unconstrained(dataset: &DatasetSchema) -> Value {
    let top_level = dataset.fields.iter().filter(|field| field.pointer.matches('/').count() == 1);
    let properties: Value = top_level.map(|field| (field.name(), json!({ "title": field.name_zh }))).collect();
    json!({ "type": "object", "properties": properties })
}
