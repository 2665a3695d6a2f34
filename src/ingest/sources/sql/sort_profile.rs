//! [`SortProfile`]: properties of a table's sort order that the catalog does not give and that must be probed with queries.

use std::time::Instant;

use super::dialect::Dialect;

/// The width to which counters of different lengths are zero-padded for comparison.
pub(super) const PADDED_WIDTH: usize = 40;

/// The probed sort behaviour of a table: counter padding, enum ordering and the position of NULL.
#[derive(Debug, Clone, Default)]
pub struct SortProfile {
    /// A text column whose counters differ in length, so that `1000` would sort before `999`. It is zero-padded for
    /// comparison. No index supports that, so counters of equal length are not padded.
    pub padded: Option<String>,
    /// An `ENUM` watermark column whose labels are times or numbers. It is ordered by label and not by declaration order.
    pub(super) enum_by_text: Option<String>,
    /// The earliest time at which the counter lengths are probed again.
    pub(super) measure_at: Option<Instant>,
    /// Whether the last length probe succeeded or timed out, so that repeating it early would not help.
    pub(super) is_measured: bool,
    /// Whether the last length probe failed.
    pub(super) is_unknown: bool,
    /// Whether NULL sorts first, for Dameng (where it is a setting) and generic databases. `None` while the table is empty.
    pub(super) is_null_first: Option<bool>,
}

impl SortProfile {
    pub fn is_padded(&self, column: &str) -> bool {
        self.padded.as_deref() == Some(column)
    }

    pub fn is_enum_by_text(&self, column: &str) -> bool {
        self.enum_by_text.as_deref() == Some(column)
    }

    /// Prepares `value` for an SQL comparison with `column`. If that column holds text counters that are compared zero-padded,
    /// the value is trimmed and padded to the same width. Otherwise it is unchanged.
    pub fn value(&self, column: &str, value: &str) -> String {
        if self.is_padded(column) { format!("{:0>PADDED_WIDTH$}", value.trim()) } else { value.to_owned() }
    }

    /// Returns whether the database sorts NULL last, which standard SQL leaves open. The generic dialect assumes so unless a
    /// probe showed otherwise, as for the PostgreSQL family behind ODBC.
    pub fn is_null_last(&self, dialect: Dialect) -> bool {
        match dialect {
            Dialect::Generic => self.is_null_first != Some(true),
            Dialect::Dameng => self.is_null_first == Some(false),
            _ => matches!(dialect, Dialect::Postgres | Dialect::Kingbase | Dialect::Oracle),
        }
    }
}
