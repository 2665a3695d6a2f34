//! The fields of a form or a query string.

use std::{borrow::Cow, collections::BTreeMap};

use super::{INVALID_CHOICE, NO_REASON, typed_input::normalize_input};
use errors::Fault;

/// A submitted form that failed, for the page that shows it again.
#[derive(Debug)]
pub(super) struct RejectedForm {
    /// The path to which the form was posted.
    pub action: String,
    pub fields: Fields,
    pub message: String,
}

/// The parsed fields of a form or a query string.
#[derive(Debug, Default)]
pub(super) struct Fields(BTreeMap<String, String>);

impl Fields {
    pub fn parse(bytes: &[u8]) -> Self {
        let field = |(name, value): (Cow<'_, str>, Cow<'_, str>)| {
            // Passwords are not trimmed.
            let value =
                if ["password", "old", "new", "again"].contains(&&*name) { value.into_owned() } else { value.trim().to_owned() };
            (name.into_owned(), value)
        };
        Self(url::form_urlencoded::parse(bytes).map(field).collect())
    }

    /// Returns a field's value, or an empty string if it is missing.
    pub fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Returns a field's value if it is not empty.
    pub fn non_empty(&self, name: &str) -> Option<String> {
        Some(self.get(name)).filter(|text| !text.is_empty()).map(str::to_owned)
    }

    /// Returns the IDs of the table rows that the user selected.
    pub fn selected_rows(&self) -> impl Iterator<Item = &str> {
        self.0.keys().filter_map(|name| name.strip_prefix("row."))
    }

    /// Returns the IDs of the selected table rows, and fails if there are none.
    pub fn required_rows(&self) -> Result<Vec<&str>, Fault> {
        let rows: Vec<&str> = self.selected_rows().collect();
        if rows.is_empty() { Err(Fault::new(INVALID_CHOICE, "no row was selected")) } else { Ok(rows) }
    }

    /// Returns the justification that the user typed in the `reason` field for the audit log. Fails if it has fewer than four
    /// visible characters.
    pub fn reason(&self) -> Result<&str, Fault> {
        let reason = self.get("reason");
        if normalize_input(reason).chars().count() < 4 {
            return Err(
                Fault::new(NO_REASON, "this action needs a reason").expected("at least four characters, for the audit log")
            );
        }
        Ok(reason)
    }
}
