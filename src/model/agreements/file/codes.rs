//! The error codes for the keys and values of a partner file.

use crate::toml_reader::Dialect;
use errors::Code;

/// A partner file has an unknown key.
pub const UNKNOWN_KEY: Code = Code::new(5102);
/// A required key is missing.
pub const MISSING: Code = Code::new(5103);
/// A value has the wrong type, form or range.
pub const INVALID: Code = Code::new(5104);

/// How a partner file is read.
pub(super) const DIALECT: Dialect = Dialect { unknown_key: UNKNOWN_KEY, missing: MISSING, invalid: INVALID, trims_strings: true };
