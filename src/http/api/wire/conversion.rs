//! Helpers for JSON that other crates build or store.

use std::{borrow::Cow, marker::PhantomData};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// JSON that is described as `T` and sent unchanged. It is for values that were stored earlier, or whose form depends on an
/// agreement: parsing them into `T` could drop or reject parts of them.
#[derive(Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub struct Prebuilt<T> {
    value: Value,
    #[serde(skip)]
    described_as: PhantomData<fn() -> T>,
}

impl<T> From<Value> for Prebuilt<T> {
    fn from(value: Value) -> Self {
        Self { value, described_as: PhantomData }
    }
}

impl<T: JsonSchema> JsonSchema for Prebuilt<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        format!("Prebuilt{}", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        generator.subschema_for::<T>()
    }
}

/// Deserializes a field that is present. An explicit null becomes `Some(None)`, and so stays distinct from an absent field.
pub(super) fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// Converts a count to `i64`, the integer type of the API. Returns `i64::MAX` if it does not fit.
pub fn count(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}
