//! Field comparison: rates the similarity of two values as one of a short list of levels, best first.

mod name;
mod number;
mod simple;
mod text;

pub use name::NAME;
pub use number::{GROUP, NUMBER, TWO_EDITS};
pub use simple::{ADDRESS, CATEGORY, DATE, PHONE};
pub use text::{CODE, TEXT};

use super::value::{Kind, Value};

/// A similarity level: an index into the level list of a field kind. 0 means equal.
pub type Level = u8;
/// Maximum number of levels of a field kind.
pub const MAX_LEVELS: usize = 12;

/// Returns the names of the similarity levels for a field kind, such as a name or a date, from equal to completely different.
pub fn levels(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Name => &NAME,
        Kind::Number => &NUMBER,
        Kind::Date => &DATE,
        Kind::Address => &ADDRESS,
        Kind::Phone => &PHONE,
        Kind::Text => &TEXT,
        Kind::Code => &CODE,
        Kind::Category => &CATEGORY,
    }
}

/// Returns the similarity level of two values of one kind, or `None` if they cannot be compared.
pub fn compare(kind: Kind, one: &Value, other: &Value) -> Option<Level> {
    match (one, other) {
        (Value::Name(one), Value::Name(other)) => name::compare(one, other),
        (Value::Number(one), Value::Number(other)) => number::compare(one, other),
        (Value::Date(one), Value::Date(other)) => simple::dates(*one, *other),
        (Value::Address(one), Value::Address(other)) => simple::addresses(one, other),
        (Value::Phone(one), Value::Phone(other)) => Some(simple::phones(*one, *other)),
        (Value::Text(one), Value::Text(other)) if kind == Kind::Code => Some(text::codes(one, other)),
        (Value::Text(one), Value::Text(other)) => Some(text::texts(one, other)),
        (Value::Category(one), Value::Category(other)) => Some(Level::from(one != other)),
        _ => None,
    }
}

/// Returns whether two values are both text and are equal or closely similar. It is used to recognise values that were swapped
/// between two fields.
pub fn is_near(one: &Value, other: &Value) -> bool {
    matches!((one, other), (Value::Text(one), Value::Text(other)) if text::texts(one, other) <= text::CLOSE)
}

/// The similarity level of a text that was entered in the other field.
pub const SWAPPED: Level = text::SWAPPED;
