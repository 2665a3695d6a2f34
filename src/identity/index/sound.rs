//! [`PhoneticDigest`]: a two-byte phonetic digest of the names of a statement or person. It rules out a namesake without loading the
//! person.

use crate::linkage::{Record, value::Value};

/// A 16-bit digest that is equal for names with the same syllables. One in 65,000 other names collides.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct PhoneticDigest(u16);

impl PhoneticDigest {
    const NAMELESS: Self = Self(0);
    /// The digest of a partly known name or of several different names. It matches any name.
    const ANY: Self = Self(1);

    pub(super) fn of(record: &Record) -> Self {
        let sorted = |value: &Value| if let Value::Name(name) = value { Some(name.sorted) } else { None };
        match record.values.iter().flatten().find_map(sorted) {
            None => Self::NAMELESS,
            Some(0) => Self::ANY,
            Some(sorted) => Self(((sorted >> 48) as u16).max(2)),
        }
    }

    pub(super) fn to_bytes(self) -> [u8; 2] {
        self.0.to_le_bytes()
    }

    pub(super) fn from_bytes(bytes: [u8; 2]) -> Self {
        Self(u16::from_le_bytes(bytes))
    }

    /// Combines the phonetic digests of two names of one person. A missing name is ignored, and two different digests give
    /// `ANY`, which matches every name.
    pub(super) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::NAMELESS, one) | (one, Self::NAMELESS) => one,
            _ if self == other => self,
            _ => Self::ANY,
        }
    }

    /// Returns whether two names certainly sound different: each phonetic digest stands for exactly one fully known name, and
    /// the digests are unequal.
    pub(super) fn differs(self, other: Self) -> bool {
        self != other && self.0.min(other.0) > Self::ANY.0
    }
}
