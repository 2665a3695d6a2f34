//! Opening what the store keeps sealed, for whoever acts on it.
//!
//! While keys are changed, a process that was not started again yet cannot open what the others seal. Taken for empty, that would be a
//! batch without records, or a citizen without a claim: the work fails instead, and is done by a process that has the keys.

use serde::de::DeserializeOwned;

use crate::Error;
use base::{
    config::keys::Keys,
    error::{Code, Fault},
};

/// Something in the store cannot be opened with the keys of this process.
pub const SEALED: Code = Code::new(8007);

/// The plain bytes of a column; none where it is empty.
///
/// # Errors
/// [`SEALED`].
pub fn open(keys: &Keys, sealed: &str) -> Result<Vec<u8>, Error> {
    if sealed.is_empty() { Ok(Vec::new()) } else { keys.open(sealed).ok_or_else(shut) }
}

/// The same for a column of JSON; the default where it is empty.
///
/// # Errors
/// [`SEALED`].
pub fn json<T: DeserializeOwned + Default>(keys: &Keys, sealed: &str) -> Result<T, Error> {
    if sealed.is_empty() { Ok(T::default()) } else { serde_json::from_slice(&open(keys, sealed)?).map_err(|_| shut()) }
}

/// The error of [`open`].
pub fn shut() -> Error {
    let fault = Fault::new(SEALED, "a text of the store was sealed with other keys, or is damaged");
    Error::Unfit(Box::new(fault.hint("after `civilhub keys rotate` start every process again")))
}
