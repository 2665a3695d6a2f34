//! The values outside the rows of a document, which a mapping reads as `%header`.
//!
//! A value is scoped to the parent element it appears in. With `rows = "list/family/item"`, the `card` of one family is not
//! visible to the rows of the next family.

use std::{mem, sync::Arc};

use serde_json::{Map, Value, json};

use super::super::text::INVALID_CHAR;
use mapping::data::{RowMetadata, empty_metadata};

/// Maximum number of names kept. The columns of other lists in the document count too.
const NAMES: usize = 512;
/// A value of this length is always kept. A longer one is kept while all values together fit [`HEADER_BYTES`].
const VALUE_BYTES: usize = 4096;
pub const HEADER_BYTES: usize = 65_536;

type Values = Map<String, Value>;

/// Where a value appears.
#[derive(Clone, Copy)]
pub enum Scope {
    /// It applies until the innermost open element of the row path ends.
    Path,
    /// It is in a branch beside the row path, which may turn out to be another parent of rows.
    Branch,
}

#[derive(Default)]
pub struct Header {
    /// The values that apply to the next row.
    current: Values,
    /// `current` as it was before each open element of the row path.
    saved: Vec<Values>,
    /// The values of the open branch, and whether the branch has rows of its own.
    branch: Values,
    branch_has_rows: bool,
    /// The last value of each name regardless of scope, if the caller needs them.
    all: Option<Values>,
    /// `current` in the form that rows share, until it changes.
    shared: Option<RowMetadata>,
}

impl Header {
    /// Creates an empty set of header values (values outside the rows) that also keeps the last value of each name in the whole
    /// document, for [`Self::into_all`].
    pub fn collecting_all() -> Self {
        Self { all: Some(Values::new()), ..Self::default() }
    }

    /// Returns the last value of each name in the whole document, such as the return code of a response.
    pub fn into_all(self) -> Values {
        self.all.unwrap_or_default()
    }

    pub fn set(&mut self, scope: Scope, name: String, text: String) {
        let value = if text.contains(INVALID_CHAR) { json!({ "damaged": true }) } else { Value::String(text) };
        if let Some(all) = &mut self.all {
            insert(all, name.clone(), value.clone());
        }
        match scope {
            Scope::Path => {
                self.shared = None;
                insert(&mut self.current, name, value);
            }
            Scope::Branch => insert(&mut self.branch, name, value),
        }
    }

    /// Saves the current header values when an ancestor element of the rows starts, so that values set inside it can be
    /// discarded at its end.
    pub fn enter_parent(&mut self) {
        self.saved.push(self.current.clone());
    }

    /// Restores the header values from before the ancestor element of the rows that now ends.
    pub fn leave_parent(&mut self) {
        if let Some(saved) = self.saved.pop() {
            (self.current, self.shared) = (saved, None);
        }
    }

    /// Notes that the open XML element outside the path to the rows contains rows of its own, like `all/removed/item` when the
    /// rows are `all/added/item`. Its values then do not become header values of later rows.
    pub fn record_rows_in_branch(&mut self) {
        self.branch_has_rows = true;
    }

    /// Handles the end of an XML element that is not on the path to the rows. Its values become header values, which mapping
    /// scripts see with each following row. They are discarded instead if the element contained rows of its own.
    pub fn leave_branch(&mut self) {
        let values = mem::take(&mut self.branch);
        if !mem::take(&mut self.branch_has_rows) {
            self.shared = None;
            values.into_iter().for_each(|(name, value)| insert(&mut self.current, name, value));
        }
    }

    /// Returns the metadata for the next XML row, as `{"header": {…}}`. The header holds the values found outside the row
    /// elements that apply to this row. The metadata is an empty object if there are none.
    pub fn metadata(&mut self) -> RowMetadata {
        let current = &self.current;
        let build = || if current.is_empty() { empty_metadata() } else { json!({ "header": current }).into() };
        Arc::clone(self.shared.get_or_insert_with(build))
    }
}

/// Stores a header value (one found outside the rows) under `name`. A new name is ignored once there are `NAMES` of them.
///
/// A value that is too long is stored as `{"too_long": true}`. It is usually a signature or an attachment that no mapping
/// reads, so it must not fail the document. A mapping would take null for an empty string.
fn insert(values: &mut Values, name: String, value: Value) {
    if values.len() >= NAMES && !values.contains_key(&name) {
        return;
    }
    let length = value.as_str().map_or(0, str::len);
    let others = values.iter().filter(|(other, _)| **other != name).filter_map(|(_, other)| other.as_str());
    let fits = length <= VALUE_BYTES || length + others.map(str::len).sum::<usize>() <= HEADER_BYTES;
    values.insert(name, if fits { value } else { json!({ "too_long": true }) });
}
