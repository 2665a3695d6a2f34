//! What commands write to the audit log.

use super::output;
use base::{
    config::{Config, keys::Keys},
    error::Fault,
};
use people::identity::IdentityKeys;
use store::Store;

/// The keys of the store, for a command that needs them for its row of the ledger alone. The released version asks for none there.
pub(super) async fn keys(config: &Config, store: &Store) -> Result<Option<Keys>, Fault> {
    let Ok(keys) = Keys::load(&config.key_file()) else { return Ok(None) };
    let fits = IdentityKeys::of(&keys).fit(store).await;
    match fits {
        Ok(()) => Ok(Some(keys)),
        Err(store::Error::Unfit(_)) => Ok(None),
        Err(error) => Err(error.fault()),
    }
}

/// After a change that was made without [`keys`].
pub(super) fn warn_without(keys: Option<&Keys>) {
    if keys.is_none() {
        output::remark(format_args!("warning: the key file cannot be read or is another hub's, so the ledger does not say who did it"));
    }
}
