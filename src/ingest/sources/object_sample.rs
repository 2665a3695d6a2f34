//! The rows and settings sampled from one table or endpoint of a live source.

use std::collections::BTreeMap;

use serde_json::Value;

/// A sample of one table or one API response.
#[derive(Debug)]
pub struct ObjectSample {
    pub name: String,
    /// The object options that could be inferred.
    pub options: toml::Table,
    /// The primary key columns, if the database reports them.
    pub key: Vec<String>,
    /// A column that the database itself increments on every change of a row.
    pub version: Option<String>,
    /// The comments of a table's columns, by column name.
    pub comments: BTreeMap<String, String>,
    pub rows: SampleRows,
}

/// The sampled rows.
#[derive(Debug)]
pub enum SampleRows {
    /// The column names in order, and the rows as the mapping script would get them.
    Table(Vec<String>, Vec<Value>),
    /// A raw response that contains the rows.
    Document(Vec<u8>),
}
