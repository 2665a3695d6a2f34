//! The flat list of a dataset's fields, used by agreements, lake columns and documentation.

use serde::Serialize;

use super::layers::Layers;
use errors::Code;

/// A leaf property has no `x-sensitivity`, so its access level is undefined.
pub const NO_SENSITIVITY: Code = Code::new(4006);
/// `x-codes` names a code list that does not exist.
pub const NO_SUCH_LIST: Code = Code::new(4007);

/// What kind of value a field holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    String,
    Integer,
    Number,
    /// Yuan as text with two decimals.
    Money,
    Date,
    DateTime,
    Boolean,
    /// Text out of the named code list.
    Code(String),
    Object,
    Array,
}

/// One property of a dataset, nested ones included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Field {
    /// JSON pointer with `*` for list items: `/members/*/name`.
    pub pointer: String,
    /// Chinese name; empty when the schema gives none.
    pub name_zh: String,
    /// 0 public, 1 internal, 2 personal, 3 sensitive personal. An object has the highest level of its fields.
    pub sensitivity: u8,
    pub kind: Kind,
    /// Whether the field is required when its parent is present.
    pub required: bool,
    /// The component that fills in the field after the adapter (`x-filled-by`).
    pub filled_by: Option<String>,
    /// False for objects and lists whose own fields follow in the list.
    pub leaf: bool,
}

impl Field {
    /// Returns the field's own name: the last segment of its JSON pointer that is not `*`.
    pub fn name(&self) -> &str {
        self.pointer.rsplit('/').find(|segment| *segment != "*").unwrap_or_default()
    }
}

impl Kind {
    pub(super) fn of(layers: &Layers<'_>) -> Self {
        match layers.type_name() {
            Some("object") => Self::Object,
            Some("array") => Self::Array,
            Some("integer") => Self::Integer,
            Some("number") => Self::Number,
            Some("boolean") => Self::Boolean,
            _ => Self::of_text(layers),
        }
    }

    fn of_text(layers: &Layers<'_>) -> Self {
        if let Some(list) = layers.text("x-codes") {
            return Self::Code(list.to_owned());
        }
        match (layers.text("format"), layers.text("pattern")) {
            (Some("date"), _) => Self::Date,
            (Some("date-time"), _) => Self::DateTime,
            (Some("money"), _) => Self::Money,
            (_, Some(pattern)) if is_money(pattern) => Self::Money,
            _ => Self::String,
        }
    }
}

/// Returns whether a schema's regular expression ends with two decimal places, which marks a money field.
pub(super) fn is_money(pattern: &str) -> bool {
    pattern.ends_with(r"\.\d{2}$") || pattern.ends_with(r"\.[0-9]{2}$")
}
