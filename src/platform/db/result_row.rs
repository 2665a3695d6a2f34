//! A row of a query result ([`Row`]).

use sqlx::{Any, Decode, Row as _, Type, any::AnyRow};

/// A row of a query result.
pub struct Row(pub(super) AnyRow);

/// The getters panic if a column is missing or has another type, because that is a bug. The task ends and its messages are
/// redelivered. Returning an empty value would corrupt data.
impl Row {
    /// Returns the text in the zero-based `column`, or an empty string for NULL.
    #[track_caller]
    pub fn text(&self, column: usize) -> String {
        self.optional_text(column).unwrap_or_default()
    }

    #[track_caller]
    pub fn optional_text(&self, column: usize) -> Option<String> {
        self.0.get(column)
    }

    /// Returns a column's text without copying. Empty for NULL.
    #[track_caller]
    pub fn str(&self, column: usize) -> &str {
        self.optional_str(column).unwrap_or_default()
    }

    #[track_caller]
    pub fn optional_str(&self, column: usize) -> Option<&str> {
        self.0.get(column)
    }

    /// Returns a column's value, or `None` if it is NULL or has another type. For callers that must survive damaged data.
    pub fn checked<'r, T: Decode<'r, Any> + Type<Any>>(&'r self, column: usize) -> Option<T> {
        self.0.try_get(column).ok()
    }

    /// Returns the BIGINT value in the zero-based `column`, or 0 for NULL.
    #[track_caller]
    pub fn int(&self, column: usize) -> i64 {
        self.0.get::<Option<i64>, _>(column).unwrap_or_default()
    }
}
