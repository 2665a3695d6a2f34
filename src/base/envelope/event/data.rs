//! What an event carries: the record, and remarks on its quality.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};

/// How bad a data-quality remark is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum QualityLevel {
    Warn,
    Fix,
}

/// A repair or doubt noted while mapping; travels beside the record. Holds no value, only the field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quality {
    pub rule: String,
    pub level: QualityLevel,
    pub field: String,
}

/// The `data` of an event: the canonical record and what was noted about its quality.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Data<R = Value> {
    pub record: R,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quality: Vec<Quality>,
}

/// A record as the text that it was written as: who only hands it on need not take it apart.
pub type Written = Arc<RawValue>;
