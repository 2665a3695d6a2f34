//! The schema keyword `x-codes`, which validates a value against a code list.

use std::sync::Arc;

use jsonschema::{Keyword, ValidationError};
use serde_json::Value;

/// Checks whether a code is in a list. Returns `None` if the list does not exist.
///
/// The lists live in the domain module. Any `Fn(list, code) -> Option<bool>` implements this trait.
pub trait CodeSource: Send + Sync {
    fn has(&self, list: &str, code: &str) -> Option<bool>;
}

impl<F: Fn(&str, &str) -> Option<bool> + Send + Sync> CodeSource for F {
    fn has(&self, list: &str, code: &str) -> Option<bool> {
        self(list, code)
    }
}

/// The validator of one `x-codes`.
pub(super) struct CodeList {
    pub(super) list: String,
    pub(super) codes: Arc<dyn CodeSource>,
}

impl<'i> Keyword<'i> for CodeList {
    fn validate(&self, instance: &'i Value) -> Result<(), ValidationError<'i>> {
        if Keyword::is_valid(self, instance) {
            return Ok(());
        }
        // The message becomes the error's `expected` text. It names the list, never the value.
        Err(ValidationError::custom(format!("a code of the list `{}`", self.list)))
    }

    /// Returns whether a string is a code of this list. Values of other types pass, because the `type` keyword checks them.
    fn is_valid(&self, instance: &'i Value) -> bool {
        match instance {
            Value::String(code) => self.codes.has(&self.list, code).unwrap_or(false),
            _ => true,
        }
    }
}
