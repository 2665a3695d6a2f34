//! The columns of a dataset's table, made from its JSON Schema.
//!
//! | JSON Schema | column |
//! |---|---|
//! | string | string |
//! | string with the money pattern (two decimals) | decimal(12,2) |
//! | string, `format: date` | date |
//! | string, `format: date-time` | timestamp (UTC, microseconds) |
//! | integer | long |
//! | boolean | boolean |
//! | array, object, number, anything else | string holding the JSON text |
//!
//! A JSON `number` stays text because the hub has no binary floating point: what needs arithmetic is an
//! integer or money. All columns may be null: a field outside the agreement is absent. A field that collides with
//! an event column, or differs from an earlier field in case alone, gets the prefix `record_`.

use std::{collections::HashSet, sync::Arc};

use deltalake_core::{
    arrow::datatypes::{DataType as ArrowType, Field, Schema, SchemaRef, TimeUnit},
    kernel::{DataType, PrimitiveType, StructField},
};
use serde_json::Value;

use super::{
    LakeSchema,
    error::{INCOMPATIBLE, SCHEMA},
};
use errors::Fault;

/// The name of the partition column: the day, in China, on which the lake ingested the record.
pub const INGEST_DATE: &str = "ingest_date";
/// Digits and decimals of money: the canonical pattern has at most ten digits before the point.
pub const MONEY: (u8, u8) = (12, 2);

/// The data type of a lake column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Text,
    Long,
    Money,
    Date,
    Time,
    Bool,
    /// The JSON text of whatever the field holds.
    Json,
}

impl Kind {
    pub(super) fn arrow(self) -> ArrowType {
        match self {
            Self::Text | Self::Json => ArrowType::Utf8,
            Self::Long => ArrowType::Int64,
            Self::Money => ArrowType::Decimal128(MONEY.0, MONEY.1 as i8),
            Self::Date => ArrowType::Date32,
            Self::Time => ArrowType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
            Self::Bool => ArrowType::Boolean,
        }
    }

    fn delta(self) -> DataType {
        match self {
            Self::Text | Self::Json => DataType::STRING,
            Self::Long => DataType::LONG,
            // Delta allows decimal(12,2). If that ever changed, readers could still use a string.
            Self::Money => PrimitiveType::decimal(MONEY.0, MONEY.1).map_or(DataType::STRING, DataType::Primitive),
            Self::Date => DataType::DATE,
            Self::Time => DataType::TIMESTAMP,
            Self::Bool => DataType::BOOLEAN,
        }
    }

    /// Returns the expected format of a value, for error messages.
    pub(super) fn expected(self) -> &'static str {
        match self {
            Self::Text => "a string",
            Self::Long => "a whole number of at most 64 bits",
            Self::Money => "an amount like \"480.00\" with at most ten digits before the point",
            Self::Date => "a date yyyy-mm-dd",
            Self::Time => "a time like 2017-07-03T09:00:00+08:00",
            Self::Bool => "true or false",
            Self::Json => "any JSON value",
        }
    }
}

/// The columns that every table has, before those of the record; `ingest_date` follows them.
pub(super) const EVENT_COLUMNS: [(&str, Kind); 11] = [
    ("event_id", Kind::Text),
    ("delivery_id", Kind::Text),
    ("system", Kind::Text),
    ("subject", Kind::Text),
    ("op", Kind::Text),
    ("occurred_at", Kind::Time),
    ("sequence", Kind::Long),
    ("division", Kind::Text),
    ("quality", Kind::Json),
    // Orders two versions with the same sequence, which a source with monthly timestamps produces for every correction.
    ("row_taken_at", Kind::Time),
    // Preserves fields that this process's schema does not know, such as those of a newer adapter.
    ("extra", Kind::Json),
];

/// One column of the record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Column {
    /// Name in the table.
    pub name: String,
    /// Name in the canonical record.
    pub field: String,
    pub kind: Kind,
}

/// The columns of one dataset.
#[derive(Debug, Clone)]
pub struct Columns {
    /// Sorted by field name, like `serde_json` maps, so that a record is read in one pass over both.
    pub(super) record: Vec<Column>,
}

impl Columns {
    /// Derives the columns of a dataset's lake table from the top-level properties of its JSON Schema.
    ///
    /// # Errors
    /// All [`SCHEMA`] errors: not an object schema, a dangling reference, or an invalid column name.
    pub fn of(schema: &LakeSchema) -> Result<Self, Vec<Fault>> {
        let root = schema.resolve(&schema.schema).unwrap_or(&schema.schema);
        let Some(properties) = root.get("properties").and_then(Value::as_object) else {
            let fault = Fault::new(SCHEMA, format!("the schema of `{}` has no properties", schema.dataset));
            return Err(vec![fault.at_pointer("/properties").expected("an object schema with `properties`")]);
        };
        let mut faults = Vec::new();
        let mut record = Vec::with_capacity(properties.len());
        let mut taken: HashSet<String> = EVENT_COLUMNS.iter().map(|(name, _)| (*name).to_owned()).collect();
        taken.insert(INGEST_DATE.to_owned());
        for (field, property) in properties {
            let name = if taken.contains(&field.to_lowercase()) { format!("record_{field}") } else { field.clone() };
            let pointer = format!("/properties/{field}");
            if !taken.insert(name.to_lowercase()) || name.contains(|c: char| " ,;{}()\n\t=".contains(c)) {
                let fault = Fault::new(SCHEMA, format!("field `{field}` of `{}` is not a valid column name", schema.dataset));
                faults
                    .push(fault.at_pointer(pointer).expected("names that differ in more than case, without space , ; { } ( ) ="));
                continue;
            }
            match schema.kind(property) {
                Some(kind) => record.push(Column { name, field: field.clone(), kind }),
                None => {
                    let message = format!("field `{field}` of `{}` has a dangling reference", schema.dataset);
                    faults
                        .push(Fault::new(SCHEMA, message).at_pointer(pointer).hint("refer to a definition that the schema has"));
                }
            }
        }
        if faults.is_empty() { Ok(Self { record }) } else { Err(faults) }
    }

    /// Returns an [`INCOMPATIBLE`] error for each column that a later schema version would rename, remove or retype.
    pub fn changed_by(&self, later: &Self) -> Vec<Fault> {
        self.record.iter().filter(|column| !later.record.contains(column)).map(changed).collect()
    }

    /// Returns an error for each column that the `later` schema version would retype, or rename only in case. Such a change
    /// prevents the table from opening, even if no record of that version is written.
    pub fn clashing_with(&self, later: &Self) -> Vec<Fault> {
        let clash = |old: &Column, new: &Column| {
            old.name.to_lowercase() == new.name.to_lowercase() && (old.name != new.name || old.kind.delta() != new.kind.delta())
        };
        self.record.iter().filter(|old| later.record.iter().any(|new| clash(old, new))).map(changed).collect()
    }

    /// Returns whether the lake column for the record field `field` cannot hold arbitrary text, because its type is date, time,
    /// money, integer or boolean. Returns `false` for a field without a column, such as a nested field.
    pub fn rejects_text(&self, field: &str) -> bool {
        self.record.iter().any(|column| column.field == field && !matches!(column.kind, Kind::Text | Kind::Json))
    }

    /// Returns the name and type of every column except the partition column `ingest_date`, in table order.
    pub(super) fn all(&self) -> impl Iterator<Item = (&str, Kind)> {
        EVENT_COLUMNS.into_iter().chain(self.record.iter().map(|column| (column.name.as_str(), column.kind)))
    }

    /// The fields of the Delta table, partition column included.
    pub(super) fn delta(&self) -> Vec<StructField> {
        let mut fields: Vec<_> = self.all().map(|(name, kind)| StructField::nullable(name, kind.delta())).collect();
        fields.insert(EVENT_COLUMNS.len(), StructField::nullable(INGEST_DATE, DataType::DATE));
        fields
    }

    /// Returns the Arrow schema of a Parquet file. It omits the partition column, which is in the log and the path.
    pub(super) fn arrow(&self) -> SchemaRef {
        Arc::new(Schema::new(self.all().map(|(name, kind)| Field::new(name, kind.arrow(), true)).collect::<Vec<_>>()))
    }
}

fn changed(column: &Column) -> Fault {
    Fault::new(INCOMPATIBLE, format!("column `{}` of the lake would change its name or type", column.name))
        .at_pointer(format!("/properties/{}", column.field))
        .hint("keep the field's type, and do not add a name that differs from it only in case")
}

impl LakeSchema {
    /// Returns the lake column type for a JSON Schema property, or `None` if the property has a dangling `$ref`.
    fn kind(&self, property: &Value) -> Option<Kind> {
        let property = self.resolve(property)?;
        for choice in ["anyOf", "oneOf", "allOf"] {
            // `anyOf: [X, null]` is an optional X; `allOf: [X, constraints]` is an X.
            let parts = property.get(choice).and_then(Value::as_array);
            let typed = parts.into_iter().flatten().filter(|part| part.get("type").and_then(Value::as_str) != Some("null"));
            let kinds: Option<Vec<Kind>> = typed
                .filter(|part| part.get("type").is_some() || part.get("$ref").is_some())
                .map(|part| self.kind(part))
                .collect();
            match kinds?.as_slice() {
                [] => {}
                [first, rest @ ..] if choice == "allOf" || rest.iter().all(|kind| kind == first) => return Some(*first),
                _ => return Some(Kind::Json),
            }
        }
        Some(scalar_kind(property))
    }

    /// Follows `$ref` from `node` to its definition within this schema, into which shared definitions were copied when it was
    /// loaded. Returns `None` for a dangling, external or circular reference.
    fn resolve<'a>(&'a self, mut node: &'a Value) -> Option<&'a Value> {
        // A chain longer than this is a loop.
        for _ in 0..16 {
            let Some(reference) = node.get("$ref").and_then(Value::as_str) else { return Some(node) };
            node = self.schema.pointer(reference.strip_prefix('#')?)?;
        }
        None
    }
}

fn scalar_kind(property: &Value) -> Kind {
    let kind = match property.get("type") {
        Some(Value::String(kind)) => kind.as_str(),
        // `["string", "null"]` is an optional string. Other unions are stored as JSON.
        Some(Value::Array(kinds)) => {
            let mut kinds = kinds.iter().filter_map(Value::as_str).filter(|kind| *kind != "null");
            match (kinds.next(), kinds.next()) {
                (Some(kind), None) => kind,
                _ => return Kind::Json,
            }
        }
        _ => "",
    };
    let text = |key: &str| property.get(key).and_then(Value::as_str).unwrap_or_default();
    match kind {
        "integer" => Kind::Long,
        "boolean" => Kind::Bool,
        "string" if text("format") == "date" => Kind::Date,
        "string" if text("format") == "date-time" => Kind::Time,
        "string" if is_money(text("pattern")) => Kind::Money,
        "string" => Kind::Text,
        "" if property.get("const").is_some_and(Value::is_string) => Kind::Text,
        "" if property.get("enum").and_then(Value::as_array).is_some_and(|values| values.iter().all(Value::is_string)) => {
            Kind::Text
        }
        _ => Kind::Json,
    }
}

/// Returns whether a JSON Schema `pattern` is the regular expression for money amounts: a bounded number of digits, a point and
/// exactly two decimals.
fn is_money(pattern: &str) -> bool {
    let pattern = pattern.replace("[0-9]", r"\d").replace("-?", "");
    pattern.starts_with(r"^\d{1,") && pattern.ends_with(r"\.\d{2}$") || pattern == r"^(0|[1-9]\d{0,9})\.\d{2}$"
}
