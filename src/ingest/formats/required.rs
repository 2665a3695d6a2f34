//! Checks the header of a file against the columns that its mapping program reads.

use serde::Deserialize;

use errors::{Code, Fault, nearest};

/// Maximum number of header errors reported. A badly formed header could otherwise give one error per field.
pub(crate) const MAX_HEADER_ERRORS: usize = 20;

/// The hint for a column that the mapping script reads and the source lacks.
pub const MISSING_COLUMN_HINT: &str =
    "restore the column or correct the mapping script. Test for an optional column with `exists(.NAME)`";

/// Returns whether a string could be a column name. Dates, numbers and filled-in `label: value` cells cannot.
pub(crate) fn is_name(text: &str) -> bool {
    let letters = text.chars().filter(|c| c.is_alphabetic()).count();
    letters > 0 && letters >= text.chars().filter(char::is_ascii_digit).count() && !text.contains([':', '：'])
}

/// The columns that a file must have. Each item lists alternatives, of which one is enough.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct RequiredColumns(Vec<Vec<String>>);

impl RequiredColumns {
    /// Checks that `header` has every column that the mapping script reads, or an alternative for it. Otherwise returns one
    /// error with `code` per missing column, up to `MAX_HEADER_ERRORS`.
    ///
    /// # Errors
    /// Returns an error with this `code` for each missing column.
    pub fn check<'a>(&self, code: Code, header: impl IntoIterator<Item = &'a str>) -> Result<(), Vec<Fault>> {
        let header: Vec<&str> = header.into_iter().collect();
        let is_present = |alternatives: &&Vec<String>| alternatives.iter().any(|name| header.contains(&name.as_str()));
        // A first line with none of the columns may be a person's row, and must not be quoted.
        let may_quote = self.0.iter().any(|alternatives| is_present(&alternatives));
        let fault = |alternatives: &Vec<String>| {
            let message = format!("the file has no column `{}`, which the mapping script reads", alternatives.join("` or `"));
            let column = alternatives.first().cloned().unwrap_or_default();
            let similar = nearest(&column, header.iter().filter(|name| may_quote && is_name(name)));
            let hint = similar.map_or_else(
                || MISSING_COLUMN_HINT.to_owned(),
                |similar| format!("did you mean `{similar}`? {MISSING_COLUMN_HINT}"),
            );
            Fault::new(code, message).at_column(column).hint(hint)
        };
        let faults: Vec<Fault> = self.0.iter().filter(|names| !is_present(names)).take(MAX_HEADER_ERRORS).map(fault).collect();
        if faults.is_empty() { Ok(()) } else { Err(faults) }
    }
}
