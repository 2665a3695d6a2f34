//! Loads and compiles the JSON Schemas of the canonical datasets.
//!
//! A dataset is the folder `schemas/<dataset>/` with one file per major version (`v1.json`). Shared definitions are in
//! `schemas/common/`. [`SchemaRegistry::load`] validates every file against the meta-schema (JSON Schema 2020-12 plus custom
//! keywords), inlines all references and compiles the result. Nothing is fetched: a reference must be a relative path inside
//! the folder.
//!
//! Custom keywords:
//!
//! - `x-sensitivity`, on every leaf property: 0 public, 1 internal, 2 personal, 3 sensitive personal.
//! - `x-name`, on any property: its Chinese name.
//! - `x-codes`, on a string: the code list that its value must be in.
//! - `x-person`, on an object: the fields that identify a person, and the field for the person key.
//! - `x-filled-by`, on a property: the component that fills it in after the adapter. Required only in delivered records.
//!
//! [`DatasetSchema::validate`] reports all errors of a record without quoting its values.

pub mod codes;
pub mod dataset;
pub mod diff;
pub mod fault;
pub mod field;
pub mod formats;
pub mod inline;
mod layers;
pub mod meta;
pub mod person;
pub mod registry;

/// Reads a field of JSON Schema type `integer`. That includes `3.0`, which mapping scripts produce when they divide or round.
pub fn integer(value: &serde_json::Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_number()?.to_string().strip_suffix(".0")?.parse().ok())
}

#[cfg(test)]
mod tests;
pub mod walk;

pub use codes::CodeSource;
pub use dataset::DatasetSchema;
pub use diff::{Change, diff};
pub use fault::code_of_keyword;
pub use field::{Field, Kind};
pub use person::PersonSlot;
pub use registry::SchemaRegistry;
