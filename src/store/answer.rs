//! [`Row`]: what a statement answers.

use sqlx::{Any, Decode, Row as _, Type, any::AnyRow};

/// One row of an answer.
pub struct Row(pub(super) AnyRow);

/// A column that the statement does not have, or has as another type, is a fault of this program: as with an index beyond a
/// slice, its task ends and what it held comes again. Read as empty it would become somebody's data.
impl Row {
    /// Text of a column; empty when NULL.
    #[track_caller]
    pub fn text(&self, column: usize) -> String {
        self.optional_text(column).unwrap_or_default()
    }

    #[track_caller]
    pub fn optional_text(&self, column: usize) -> Option<String> {
        self.0.get(column)
    }

    /// The text without a copy.
    #[track_caller]
    pub fn str(&self, column: usize) -> &str {
        self.optional_str(column).unwrap_or_default()
    }

    #[track_caller]
    pub fn optional_str(&self, column: usize) -> Option<&str> {
        self.0.get(column)
    }

    /// For who must outlive damaged data: none when NULL or of another type.
    pub(crate) fn checked<'r, T: Decode<'r, Any> + Type<Any>>(&'r self, column: usize) -> Option<T> {
        self.0.try_get(column).ok()
    }

    /// Number of a BIGINT column; 0 when NULL.
    #[track_caller]
    pub fn int(&self, column: usize) -> i64 {
        self.0.get::<Option<i64>, _>(column).unwrap_or_default()
    }
}
