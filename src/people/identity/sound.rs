//! [`Sound`]: how the names of a statement or a person sound, in two bytes. It tells of a cold person that it is no namesake.

use super::link::{Record, value::Value};

/// Equal for names of the same syllables, and by chance for one in 65,000 others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Sound(u16);

impl Sound {
    const NAMELESS: Self = Self(0);
    /// Of a name that is known in part, and of several names.
    const ANY: Self = Self(1);

    pub(super) fn of(record: &Record) -> Self {
        let sorted = |value: &Value| if let Value::Name(name) = value { Some(name.sorted) } else { None };
        match record.values.iter().flatten().find_map(sorted) {
            None => Self::NAMELESS,
            Some(0) => Self::ANY,
            Some(sorted) => Self(((sorted >> 48) as u16).max(2)),
        }
    }

    /// Of somebody who is called both.
    pub(super) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::NAMELESS, one) | (one, Self::NAMELESS) => one,
            _ if self == other => self,
            _ => Self::ANY,
        }
    }

    /// Whether both are known, and are not the same.
    pub(super) fn differs(self, other: Self) -> bool {
        self != other && self.0.min(other.0) > Self::ANY.0
    }
}
