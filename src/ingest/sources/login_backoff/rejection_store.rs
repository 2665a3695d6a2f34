//! [`RejectionStore`] persists login rejections in the database, so that a job or a crash-looping process does not reset the backoff on
//! each start.
//!
//! It is used only in a source's polling loop, where `adapter read-now` ends the backoff. The backoff of a bank login ends
//! only with a restart. A database failure never blocks a login: the backoff is then kept in memory only.

use std::time::{Duration, Instant};

use tokio::task::futures::TaskLocalFuture;

use super::LoginRejection;
use crate::repository::history::{self, RejectedLogin};
use db::Store;
use model::{china::keyed_hash::KeyedHash, clock};
use settings::keys::Keys;
use telemetry::log::redact_numbers;

tokio::task_local! {
    /// The rejection store of the system that this task polls.
    static CURRENT_STORE: RejectionStore;
}

/// Database storage for the login rejections of one system.
#[derive(Clone)]
pub struct RejectionStore {
    store: Store,
    /// Hashes account names before they are stored. A name is derived from the password, which could be guessed from a plain
    /// hash.
    hash: KeyedHash,
    system: String,
}

impl RejectionStore {
    pub fn new(store: &Store, keys: &Keys, system: &str) -> Self {
        Self { store: store.clone(), hash: KeyedHash::new(&keys.derive("refused logins")), system: system.to_owned() }
    }

    /// Wraps the future `work` so that its logins save and load their rejections through this store. A login backoff then
    /// survives a restart.
    pub fn scope<F: Future>(self, work: F) -> TaskLocalFuture<Self, F> {
        CURRENT_STORE.scope(self, work)
    }
}

/// Returns an error hint that says to end the login backoff with `civilhub adapter read-now`. Returns an empty string outside a
/// polling loop, where the backoff is not stored and a restart ends it.
pub(super) fn reset_hint() -> String {
    let hint = |rejections: &RejectionStore| {
        format!("`civilhub adapter read-now {}` ends the backoff, but a restart does not; ", rejections.system)
    };
    CURRENT_STORE.try_with(hint).unwrap_or_default()
}

/// Loads the last rejected login of the account `name`, with its remaining backoff. The backoff is zero if an operator has
/// since requested a poll of this source system. Returns `None` if no rejection is stored or readable.
///
/// Poll requests for other systems do not end the backoff. Otherwise a job that sends one before each start would get this
/// account locked.
pub(super) async fn load_rejection(name: &str) -> Option<Box<LoginRejection>> {
    let rejections = CURRENT_STORE.try_with(RejectionStore::clone).ok()?;
    let stored = history::rejected_login(&rejections.store, &rejections.hash.hex(name), &rejections.system).await;
    let (login, requested_at) =
        stored.inspect_err(|error| tracing::debug!(%error, "cannot load earlier login rejections")).ok()??;
    let (at, wait, now) = (login.at, login.wait_ms, clock::millis());
    // If the clock was set back, skip the backoff. Otherwise each start would wait in full, and no poll request would be
    // newer than the rejection.
    let remaining = if requested_at >= at || now < at { 0 } else { at + wait - now };
    Some(Box::new(LoginRejection {
        fault: serde_json::from_str(&login.fault).ok()?,
        earlier_rejections: usize::try_from(login.earlier_rejections).unwrap_or_default(),
        at: Instant::now(),
        wait: Duration::from_millis(u64::try_from(remaining).unwrap_or_default()),
    }))
}

/// Stores a login rejection that has just happened to the account `name`. Does nothing outside a polling loop, and only logs a
/// database error.
pub(super) async fn save_rejection(name: &str, rejection: &LoginRejection) {
    let Ok(rejections) = CURRENT_STORE.try_with(RejectionStore::clone) else { return };
    let mut fault = rejection.fault.clone();
    fault.message = redact_numbers(&fault.message);
    let login = RejectedLogin {
        fault: serde_json::to_string(&fault).unwrap_or_default(),
        earlier_rejections: i64::try_from(rejection.earlier_rejections).unwrap_or_default(),
        at: clock::millis(),
        wait_ms: i64::try_from(rejection.wait.as_millis()).unwrap_or_default(),
    };
    if let Err(error) = history::save_rejected_login(&rejections.store, &rejections.hash.hex(name), login).await {
        tracing::warn!(system = %rejections.system, %error, "cannot store a login rejection, so a restart will retry the login at once");
    }
}

/// Deletes the stored rejection after a successful login.
pub(super) async fn clear_rejection(name: &str) {
    let Ok(rejections) = CURRENT_STORE.try_with(RejectionStore::clone) else { return };
    if let Err(error) = history::delete_rejected_login(&rejections.store, &rejections.hash.hex(name)).await {
        tracing::debug!(%error, "cannot delete the stored login rejection, it will be cleared after the next start");
    }
}
