//! `civilhub schema new`: drafts the JSON Schema of a new dataset from the first table of a sample.
//!
//! A sample cannot show that a column is harmless, so every field except divisions and months is marked as personal data.

use std::{fmt::Write, path::PathBuf};

use serde_json::{Map, Value, json};

use super::{FILE, ScaffoldRequest, new_folder, part, program::is_outside_arrays, read_sample, write_error};
use crate::sniff::columns::{ADDRESS, BIRTH, Column, ColumnType};
use errors::Fault;
use model::schema::SchemaRegistry;

/// The name and the schema of each field.
pub type Fields = Vec<(String, Value)>;

/// Writes `<schemas>/<slug>/v1.json`. Returns its path and its fields.
///
/// # Errors
/// The dataset exists, or the sample is not recognized.
pub fn make(
    schemas: &std::path::Path,
    registry: &SchemaRegistry,
    request: &ScaffoldRequest<'_>,
) -> Result<(PathBuf, Fields), Vec<Fault>> {
    let folder = new_folder(schemas, request.slug).map_err(|fault| vec![fault])?;
    let found = read_sample(request)?.0.into_iter().next().ok_or_else(|| vec![Fault::new(FILE, "the sample has no table")])?;
    let table = part(registry, request, found).map_err(|fault| vec![fault])?;
    let (mut fields, mut person) = (Fields::new(), Map::new());
    for column in table.columns.iter().filter(|column| is_outside_arrays(column) && !column.surely_counts_lines()) {
        let is_free = |name: &String| name != "person_key" && fields.iter().all(|(taken, _)| taken != name);
        let name = names(column, registry).into_iter().find(is_free).unwrap_or_else(|| format!("field_{}", fields.len() + 1));
        if let Some(role) = person_role(column) {
            person.entry(role).or_insert_with(|| name.as_str().into());
        }
        fields.push((name, field(column)));
    }
    let title = request.name.unwrap_or(request.slug);
    let mut head = vec![
        ("$schema", json!("https://json-schema.org/draft/2020-12/schema")),
        ("$id", json!(format!("{}/v1", request.slug))),
        ("title", json!(title)),
        ("x-name", json!(title)),
    ];
    if person.contains_key("name") && person.contains_key("number") {
        person.insert("key".to_owned(), "person_key".into());
        head.push(("x-person", person.into()));
        fields.push((
            "person_key".to_owned(),
            json!({ "x-name": "人员主键", "x-sensitivity": 1, "$ref": shared("uuid"), "x-filled-by": "router" }),
        ));
    }
    // One line for each field, in the order of the sample.
    let mut text = String::from("{\n");
    head.iter().for_each(|(name, value)| _ = writeln!(text, "  \"{name}\": {value},"));
    let lines: Vec<String> = fields.iter().map(|(name, field)| format!("    \"{name}\": {field}")).collect();
    let _ = writeln!(text, "  \"type\": \"object\",\n  \"properties\": {{\n{}\n  }},", lines.join(",\n"));
    text.push_str("  \"required\": [],\n  \"additionalProperties\": false\n}\n");
    let file = folder.join("v1.json");
    std::fs::create_dir_all(&folder)
        .and_then(|()| std::fs::write(&file, text))
        .map_err(|error| vec![write_error(&file, &error)])?;
    Ok((file, fields))
}

/// Returns the possible field names for a column, best first: its own name if that is in Latin letters, the usual name for
/// its type, and the name that other datasets use for its heading.
fn names(column: &Column, registry: &SchemaRegistry) -> Vec<String> {
    let own = column.path.parts.join("_").to_lowercase().replace(['-', ' '], "_");
    let is_usable =
        own.starts_with(|c: char| c.is_ascii_lowercase()) && own.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let heading = column.heading();
    let known = registry.newest().flat_map(|schema| &schema.fields).find(|field| field.leaf && field.name_zh == heading);
    let usual = match column.kind {
        ColumnType::Identity => Some("id_number"),
        ColumnType::Name => Some("name"),
        ColumnType::Mobile => Some("mobile"),
        ColumnType::Division => Some("division_code"),
        ColumnType::Money => Some("amount"),
        ColumnType::Code(list) => Some(list),
        _ => None,
    };
    [is_usable.then_some(own.as_str()), usual, known.map(|field| field.name())].into_iter().flatten().map(str::to_owned).collect()
}

fn person_role(column: &Column) -> Option<&'static str> {
    match column.kind {
        ColumnType::Name => Some("name"),
        ColumnType::Identity => Some("number"),
        ColumnType::Code("sex") => Some("sex"),
        ColumnType::Date if column.hints(BIRTH) => Some("birth_date"),
        _ => None,
    }
}

fn shared(definition: &str) -> String {
    format!("../common/v1.json#/$defs/{definition}")
}

fn field(column: &Column) -> Value {
    let defined = |definition: &str| json!({ "$ref": shared(definition) });
    let (mut field, sensitivity) = match column.kind {
        ColumnType::Identity => (defined("residentId"), 3),
        ColumnType::BankCard => (defined("account"), 3),
        ColumnType::Name => (defined("personName"), 2),
        ColumnType::Mobile => (defined("mobile"), 2),
        ColumnType::Date => (defined("date"), 2),
        ColumnType::Time => (defined("dateTime"), 2),
        ColumnType::Money => (defined("money"), 2),
        ColumnType::Month => (defined("month"), 1),
        ColumnType::Division => (defined("division"), 1),
        ColumnType::Uscc => (json!({ "type": "string", "format": "uscc" }), 2),
        ColumnType::Integer => (json!({ "type": "integer" }), 2),
        ColumnType::Code(list) => (json!({ "type": "string", "x-codes": list }), 2),
        ColumnType::Key if !column.hints(ADDRESS) => (json!({ "type": "string", "maxLength": 200 }), 2),
        ColumnType::Key | ColumnType::Text | ColumnType::Blank => (json!({ "type": "string", "maxLength": 2000 }), 3),
    };
    field["x-name"] = column.heading().into();
    field["x-sensitivity"] = sensitivity.into();
    field
}
