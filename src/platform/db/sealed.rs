//! Decrypts encrypted database columns, failing if that is not possible.
//!
//! During a key rotation, a process that has not been restarted cannot decrypt what others encrypt. Treating such a value as
//! empty would mean a batch without records or a citizen without a claim. The work fails instead, and a process with the keys
//! takes it over.

use serde::de::DeserializeOwned;

use crate::Error;
use errors::{Code, Fault};
use settings::keys::Keys;

/// A value in the database cannot be decrypted with this process's keys.
pub const UNDECRYPTABLE: Code = Code::new(8007);

/// Decrypts a column. An empty column gives empty bytes.
///
/// # Errors
/// [`UNDECRYPTABLE`].
pub fn open(keys: &Keys, sealed: &str) -> Result<Vec<u8>, Error> {
    if sealed.is_empty() { Ok(Vec::new()) } else { keys.open(sealed).ok_or_else(decryption_error) }
}

/// Decrypts and parses a JSON column. An empty column gives the default value.
///
/// # Errors
/// [`UNDECRYPTABLE`].
pub fn json<T: DeserializeOwned + Default>(keys: &Keys, sealed: &str) -> Result<T, Error> {
    if sealed.is_empty() {
        Ok(T::default())
    } else {
        serde_json::from_slice(&open(keys, sealed)?).map_err(|_| decryption_error())
    }
}

/// Builds the error for a value that cannot be decrypted.
pub fn decryption_error() -> Error {
    let fault = Fault::new(UNDECRYPTABLE, "a value in the database was encrypted with other keys, or is damaged");
    Error::Incompatible(Box::new(fault.hint("after `civilhub keys rotate`, restart every process")))
}
