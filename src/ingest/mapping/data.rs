//! The data of a row: either a JSON object, or a flat list of strings with column names shared by all rows of a file.
//!
//! Building a map for each row costs more than reading the row. Decoders of flat formats therefore produce [`Cells`], which
//! mapping scripts read directly. [`RowData`] builds the JSON lazily, on the first dereference.

use std::{
    fmt,
    ops::{Deref, DerefMut},
    sync::{Arc, LazyLock, OnceLock},
};

use serde::{Serialize, Serializer, ser::SerializeMap};
use serde_json::Value;

pub use super::cells::{Cells, ColumnNames, PackedStrings};

/// Metadata of a row, as a JSON object. Most rows of a file share one instance.
pub type RowMetadata = Arc<Value>;

/// Returns the shared empty metadata object.
pub fn empty_metadata() -> RowMetadata {
    static NONE: LazyLock<RowMetadata> = LazyLock::new(|| Arc::new(Value::Object(serde_json::Map::new())));
    Arc::clone(&NONE)
}

/// The data of a row. It dereferences to the equivalent JSON object.
#[derive(Clone)]
pub struct RowData {
    cells: Option<FlatRow>,
    /// The JSON of a row that is not flat. It is boxed to keep rows small, because they are moved between steps.
    json: Option<Box<Value>>,
}

/// The cells of a flat row, and their lazily built JSON.
#[derive(Clone)]
struct FlatRow(Cells, OnceLock<Box<Value>>);

static NULL: Value = Value::Null;

impl RowData {
    /// Returns the cells of a flat row, or `None` if the row is JSON or was modified as JSON.
    pub fn cells(&self) -> Option<&Cells> {
        self.cells.as_ref().map(|flat| &flat.0)
    }

    /// Returns the value of a field if it is a string.
    pub fn text(&self, name: &str) -> Option<&str> {
        match self.cells() {
            Some(cells) => cells.texts.get(cells.names.iter().rposition(|known| known == name)?),
            None => self.get(name)?.as_str(),
        }
    }

    pub fn into_json(self) -> Value {
        match self.cells {
            Some(FlatRow(cells, json)) => json.into_inner().map_or_else(|| cells.json(), |json| *json),
            None => self.json.map(|json| *json).unwrap_or_default(),
        }
    }

    /// Estimates the row's size in memory, in bytes.
    pub fn weight(&self) -> usize {
        self.cells().map_or_else(|| weight(self), |cells| cells.texts.all().len() + cells.texts.len() * 32 + 64)
    }
}

/// Estimates the size in memory of a JSON value in bytes, including strings, names and map nodes.
pub fn weight(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Array(values) => values.iter().map(weight).sum::<usize>() + values.len() * 32,
        Value::Object(members) => members.iter().map(|(name, value)| name.len() + weight(value) + 64).sum::<usize>() + 64,
        _ => 8,
    }
}

impl Deref for RowData {
    type Target = Value;

    fn deref(&self) -> &Value {
        match &self.cells {
            Some(FlatRow(cells, json)) => json.get_or_init(|| Box::new(cells.json())),
            None => self.json.as_deref().unwrap_or(&NULL),
        }
    }
}

impl DerefMut for RowData {
    fn deref_mut(&mut self) -> &mut Value {
        if self.cells.is_some() {
            *self = std::mem::replace(self, Value::Null.into()).into_json().into();
        }
        self.json.get_or_insert_default()
    }
}

impl From<Value> for RowData {
    fn from(json: Value) -> Self {
        Self { cells: None, json: Some(Box::new(json)) }
    }
}

impl From<Cells> for RowData {
    fn from(cells: Cells) -> Self {
        Self { cells: Some(FlatRow(cells, OnceLock::new())), json: None }
    }
}

/// Serializes exactly like the equivalent JSON object.
impl Serialize for RowData {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Some(cells) = self.cells() else { return Value::serialize(self, serializer) };
        let mut map = serializer.serialize_map(None)?;
        cells.iter().try_for_each(|(name, text)| map.serialize_entry(name, &text))?;
        map.end()
    }
}

impl PartialEq for RowData {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl PartialEq<Value> for RowData {
    fn eq(&self, other: &Value) -> bool {
        **self == *other
    }
}

impl fmt::Debug for RowData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn flat() -> RowData {
        let names: ColumnNames = ["XM", "DH", "BZ", "DH"].map(str::to_owned).into_iter().collect();
        let mut texts = PackedStrings::default();
        [Some("张三"), Some("1"), Some(""), None].into_iter().for_each(|text| texts.push(text));
        Cells::new(&names, texts).into()
    }

    #[test]
    fn cells_behave_like_the_equivalent_json_object() {
        let expected = json!({"XM": "张三", "DH": null, "BZ": ""});
        let data = flat();
        assert_eq!(serde_json::to_string(&data).unwrap(), expected.to_string());
        assert_eq!((data.text("XM"), data.text("DH"), data.text("X")), (Some("张三"), None, None));
        assert_eq!(data, expected);
        assert_eq!(data["XM"], "张三");
        assert_eq!(data.into_json(), expected);
    }

    #[test]
    fn a_modified_flat_row_keeps_the_modification() {
        let mut data = flat();
        data["XM"] = json!("李四");
        assert!(data.cells().is_none());
        assert_eq!((data.text("XM"), &data["BZ"]), (Some("李四"), &json!("")));
    }
}
