//! The payload of an event: the record and its data-quality remarks.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};

/// The severity of a data-quality remark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum QualityLevel {
    Warn,
    Fix,
}

/// A repair or warning recorded during mapping and sent with the record. Names the field but never its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quality {
    pub rule: String,
    pub level: QualityLevel,
    pub field: String,
}

/// The `data` of an event: the canonical record and its data-quality remarks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Data<R = Value> {
    pub record: R,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quality: Vec<Quality>,
}

/// A record as serialized JSON, so that code which only forwards it need not parse it.
pub type RawRecord = Arc<RawValue>;
