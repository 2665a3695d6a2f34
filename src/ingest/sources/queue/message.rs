//! [`MessageFormat`]: turns the body of a message into rows.

use serde::Deserialize;
use serde_json::{Map, Value};

use super::{INVALID_MESSAGE, canal, debezium};
use errors::Fault;
use files::json::{self, Limits};
use mapping::row::DELETED_COLUMN;
use model::clock;

pub(super) type Columns = Map<String, Value>;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MessageFormat {
    /// One row as an object, or an array of rows.
    #[default]
    Json,
    Debezium,
    Canal,
}

impl MessageFormat {
    /// Returns the format in the options of an object. An invalid one is reported when the source is opened.
    pub fn of(options: &toml::Table) -> Self {
        options.get("format").and_then(|format| format.clone().try_into().ok()).unwrap_or_default()
    }

    /// Decodes a message. `key` is its Kafka key, and `key_columns` are the columns that identify a row.
    ///
    /// # Errors
    /// The message is not valid JSON, is not in this format, or describes a change that has no rows.
    pub fn rows(self, body: &[u8], key: &[u8], key_columns: &[String]) -> Result<Vec<Value>, Vec<Fault>> {
        let rows = match self {
            // Debezium sends a tombstone after the event that has already deleted the row.
            Self::Debezium | Self::Canal if body.is_empty() => Ok(Vec::new()),
            Self::Json if body.is_empty() => tombstone(key, key_columns).map(|row| vec![row]),
            Self::Json => plain_rows(parse(body)?),
            Self::Debezium => debezium::rows(parse(body)?),
            Self::Canal => canal::rows(parse(body)?, key_columns),
        };
        Ok(rows.map_err(|fault| vec![fault])?.into_iter().map(Value::Object).collect())
    }
}

fn parse(body: &[u8]) -> Result<Value, Vec<Fault>> {
    json::strict(formats::bom::strip_utf8_bom(body), &Limits::default())
}

fn plain_rows(document: Value) -> Result<Vec<Columns>, Fault> {
    let rows = if let Value::Array(rows) = document { rows } else { vec![document] };
    rows.into_iter().map(|row| columns(row, "a row")).collect()
}

/// Converts the key of a Kafka tombstone into a deleted row. The key is a JSON object, or the value of the only key column.
fn tombstone(key: &[u8], key_columns: &[String]) -> Result<Columns, Fault> {
    let mut row = match (parse(key), key_columns, std::str::from_utf8(key)) {
        (Ok(Value::Object(row)), ..) => row,
        (Ok(Value::String(text)), [column], _) => Columns::from_iter([(column.clone(), text.into())]),
        (_, [column], Ok(text)) if !text.is_empty() => Columns::from_iter([(column.clone(), text.into())]),
        _ => return Err(invalid("the message is empty, and its key does not identify a row")),
    };
    row.insert(DELETED_COLUMN.to_owned(), "true".into());
    Ok(row)
}

/// What a change data capture event says about its row.
#[derive(Clone, Copy)]
pub(super) struct Change<'a> {
    /// `c` (create), `u` (update), `d` (delete) or `r` (read by a snapshot).
    pub op: &'a str,
    pub table: &'a Value,
    /// The time of the change in the source database, in Unix milliseconds.
    pub at: Option<i64>,
}

impl Change<'_> {
    /// Adds the change to the row's columns. They are stored with a dead letter, so a replayed deletion is still a deletion.
    pub fn describe(self, mut row: Columns) -> Columns {
        row.insert("__op".to_owned(), self.op.into());
        row.insert("__table".to_owned(), self.table.clone());
        row.insert("__changed_at".to_owned(), self.at.map(clock::rfc3339_of).into());
        row.insert(DELETED_COLUMN.to_owned(), (self.op == "d").to_string().into());
        row
    }
}

pub(super) fn columns(value: Value, what: &str) -> Result<Columns, Fault> {
    let Value::Object(columns) = value else { return Err(invalid(&format!("{what} is not a JSON object"))) };
    Ok(columns)
}

pub(super) fn invalid(reason: &str) -> Fault {
    Fault::new(INVALID_MESSAGE, reason).hint("check the object's `format` and what the sender writes")
}

pub(super) fn truncated_table() -> Fault {
    Fault::new(INVALID_MESSAGE, "the source table was truncated, and the event does not say which rows are gone")
        .hint("have the source send a deletion for each row that it does not load again")
}
