//! Login backoff: [`Account`] delays the next attempt after a rejected login. Servers lock an account after a few failures,
//! and the legacy system may use the same account.
//!
//! The backoff guards the login itself and not the polling loop. It therefore applies to every user of the account, and files
//! placed in the drop folder by hand are still read meanwhile.

mod rejection_store;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use sha2::{Digest, Sha256};
use tokio::{sync::Mutex, task::futures::TaskLocalFuture};

pub use self::rejection_store::RejectionStore;
use super::{Error, ObjectOptions};
use errors::Fault;

/// Backoff in minutes after each consecutive rejection of a password. The last value repeats.
///
/// The first retry is early because a server that is starting or has lost its directory service briefly rejects a correct
/// password. There are only four attempts in a directory's 30-minute lockout window. The tenth, at which Oracle locks the
/// account regardless of timing, comes only after a night.
const PASSWORD_BACKOFF_MINUTES: &[u64] = &[1, 5, 15, 60, 240];
/// Backoff in minutes for key authentication. It is short because few servers count key rejections and bank queries have
/// deadlines.
const KEY_BACKOFF_MINUTES: &[u64] = &[1, 5];
/// Backoff in minutes for credentials sent with each request. It stays short because the rejection may come from a failing
/// gateway or have another cause. There are still at most four attempts in 30 minutes.
const REQUEST_BACKOFF_MINUTES: &[u64] = &[1, 5, 15];

/// A predicate that returns whether an error means a rejected login.
type IsLoginRejection = fn(&Fault) -> bool;

/// The process-wide state of all accounts. It must outlive sources, which are recreated for each reread attempt and each
/// adapter change.
static ACCOUNTS: std::sync::Mutex<BTreeMap<String, Arc<AccountState>>> = std::sync::Mutex::new(BTreeMap::new());

tokio::task_local! {
    /// The time at which an operator requested the current poll, if one did.
    static POLL_REQUESTED_AT: Option<Instant>;
}

/// Runs `poll`, one poll of a source system. If an operator requested it at `requested_at`, each account whose login was
/// rejected before that time gets one attempt without backoff.
pub fn in_poll_scope<F: Future>(requested_at: Option<Instant>, poll: F) -> TaskLocalFuture<Option<Instant>, F> {
    POLL_REQUESTED_AT.scope(requested_at, poll)
}

/// Returns whether an operator requested the current poll after `moment`.
pub(super) fn is_poll_requested_after(moment: Instant) -> bool {
    POLL_REQUESTED_AT.try_with(|requested_at| *requested_at > Some(moment)).unwrap_or_default()
}

/// The in-memory login state of an account, shared by all sources that use it.
#[derive(Default)]
struct AccountState {
    name: String,
    last: Mutex<LastLogin>,
    has_worked: AtomicBool,
}

/// The result of the last login attempt.
#[derive(Default)]
enum LastLogin {
    #[default]
    Untried,
    Succeeded,
    Rejected(Box<LoginRejection>),
}

struct LoginRejection {
    fault: Fault,
    /// The number of consecutive rejections before this one.
    earlier_rejections: usize,
    at: Instant,
    wait: Duration,
}

impl LoginRejection {
    fn is_in_backoff(&self) -> bool {
        self.at.elapsed() < self.wait && !is_poll_requested_after(self.at)
    }
}

/// A login (server, user, and password or key) with backoff after rejections.
#[derive(Clone)]
pub(super) struct Account {
    state: Arc<AccountState>,
    user: Arc<str>,
    is_rejection: IsLoginRejection,
    backoff_minutes: &'static [u64],
}

impl Account {
    /// Returns the account for these credentials, whose login backoff is shared across the process. `login` holds the server
    /// and the secret, so corrected credentials are a new account and are tried at once. `user` is shown in errors unless it is
    /// empty. `is_rejection` recognizes errors that mean a rejected login.
    pub(super) fn new(user: &str, login: &[&str], is_rejection: IsLoginRejection) -> Self {
        let name = hex::encode(Sha256::digest(format!("{user:?} {login:?}")));
        let new = |name: &String| Arc::new(AccountState { name: name.clone(), ..AccountState::default() });
        let state = Arc::clone(ACCOUNTS.lock().unwrap_or_else(PoisonError::into_inner).entry(name).or_insert_with_key(new));
        Self { state, user: user.into(), is_rejection, backoff_minutes: PASSWORD_BACKOFF_MINUTES }
    }

    /// Returns the account of a source object (such as an API endpoint) that sends its password or token with each request. Any
    /// change of the options resets the backoff. Each object has its own backoff, so that one forbidden path does not block the
    /// others.
    pub(super) fn for_request_auth(source: &toml::Table, object: &ObjectOptions, is_rejection: IsLoginRejection) -> Self {
        Self {
            backoff_minutes: REQUEST_BACKOFF_MINUTES,
            ..Self::new("", &[format!("{source:?} {object:?}").as_str()], is_rejection)
        }
    }

    /// Returns this account with the backoff delays for rejected key logins (`KEY_BACKOFF_MINUTES`), instead of those for
    /// passwords.
    pub(super) fn with_key(self) -> Self {
        Self { backoff_minutes: KEY_BACKOFF_MINUTES, ..self }
    }

    /// Records that the server has answered a request made with this login.
    pub(super) fn record_success(&self) {
        self.state.has_worked.store(true, Ordering::Relaxed);
    }

    /// Returns whether this login has ever worked in this process. If so it is not mistyped, but may have been changed on the
    /// server since.
    pub(super) fn has_worked(&self) -> bool {
        self.state.has_worked.load(Ordering::Relaxed)
    }

    /// Runs `login`, and starts or extends the backoff if the server rejects it. During the backoff, returns the last rejection
    /// as an error without trying. `login` must have its own timeout.
    pub(super) async fn log_in<T>(&self, login: BoxFuture<'_, Result<T, Error>>) -> Result<T, Error> {
        let mut last = self.state.last.lock().await;
        if matches!(*last, LastLogin::Untried)
            && let Some(rejection) = Box::pin(rejection_store::load_rejection(&self.state.name)).await
        {
            *last = LastLogin::Rejected(rejection);
        }
        if let LastLogin::Rejected(rejection) = &*last
            && rejection.is_in_backoff()
        {
            return Err(self.backoff_error(rejection));
        }
        // Serialize logins until one has succeeded. Many systems sharing an account would otherwise use up its attempts in a
        // second.
        let lock = (!matches!(*last, LastLogin::Succeeded)).then_some(last);
        let has_lock = lock.is_some();
        let fault = match login.await {
            Err(Error::Refused(fault)) if (self.is_rejection)(&fault) => fault,
            result => {
                if let (Some(mut last), true) = (lock, result.is_ok()) {
                    let was_rejected = matches!(*last, LastLogin::Rejected(_));
                    *last = LastLogin::Succeeded;
                    if was_rejected {
                        Box::pin(rejection_store::clear_rejection(&self.state.name)).await;
                    }
                }
                return result;
            }
        };
        let mut last = match lock {
            Some(last) => last,
            None => self.state.last.lock().await,
        };
        let earlier_rejections = match &*last {
            // Concurrent logins count as one attempt.
            LastLogin::Rejected(rejection) if !has_lock => return Err(self.backoff_error(rejection)),
            LastLogin::Rejected(rejection) => rejection.earlier_rejections + 1,
            LastLogin::Untried | LastLogin::Succeeded => 0,
        };
        let wait = Duration::from_secs(60 * self.backoff_minutes[earlier_rejections.min(self.backoff_minutes.len() - 1)]);
        let rejection = Box::new(LoginRejection { fault, earlier_rejections, at: Instant::now(), wait });
        let error = self.backoff_error(&rejection);
        // Update memory first, because the caller may be cancelled during the database write.
        *last = LastLogin::Rejected(rejection);
        if let LastLogin::Rejected(rejection) = &*last {
            Box::pin(rejection_store::save_rejection(&self.state.name, rejection)).await;
        }
        Err(error)
    }

    fn backoff_error(&self, rejection: &LoginRejection) -> Error {
        let mut fault = rejection.fault.clone();
        if !self.user.is_empty() {
            fault.message = format!("{} (login `{}`)", fault.message, self.user);
        }
        let minutes = rejection.wait.saturating_sub(rejection.at.elapsed()).as_secs().div_ceil(60).max(1);
        let hint = fault.hint.take().unwrap_or_default();
        let wait = format!("to avoid locking the account, the login is not retried for {minutes} min");
        Error::Refused(fault.hint(format!("{hint}; {}{wait}", rejection_store::reset_hint())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{REFUSED, UNREACHABLE};
    use db::Store;
    use errors::Code;
    use settings::keys::Keys;

    fn is_rejection(fault: &Fault) -> bool {
        fault.code == REFUSED
    }

    /// Returns the error message of a login that fails with `code`, or an empty string on success. It yields once, so that other
    /// logins can start meanwhile.
    async fn login_error(account: &Account, code: Option<Code>) -> String {
        let login = async move {
            tokio::task::yield_now().await;
            code.map_or(Ok(()), |code| Err(Error::Refused(Fault::new(code, "no"))))
        };
        account.log_in(Box::pin(login)).await.err().map(|error| error.to_string()).unwrap_or_default()
    }

    async fn expire_backoff(account: &Account) {
        if let LastLogin::Rejected(rejection) = &mut *account.state.last.lock().await {
            rejection.wait = Duration::ZERO;
        }
    }

    #[tokio::test]
    async fn backoff_grows_until_a_login_succeeds() {
        let (password, key) =
            (Account::new("hub", &["password"], is_rejection), Account::new("hub", &["key"], is_rejection).with_key());
        let requests = Account {
            user: "hub".into(),
            ..Account::for_request_auth(&toml::Table::new(), &ObjectOptions::default(), is_rejection)
        };
        for (account, waits) in
            [(password, [1, 5, 15, 60, 240, 240]), (key, [1, 5, 5, 5, 5, 5]), (requests, [1, 5, 15, 15, 15, 15])]
        {
            for minutes in waits {
                assert!(login_error(&account, Some(UNREACHABLE)).await.ends_with(": no"), "only a rejection starts a backoff");
                let rejection = login_error(&account, Some(REFUSED)).await;
                assert!(rejection.contains("(login `hub`)") && rejection.ends_with(&format!("for {minutes} min")), "{rejection}");
                assert_eq!(login_error(&account, None).await, rejection, "the login is not attempted");
                expire_backoff(&account).await;
            }
            assert_eq!(login_error(&account, None).await, "");
            assert!(login_error(&account, Some(REFUSED)).await.ends_with("for 1 min"));
        }
    }

    /// A job, or a hub in a crash loop, must not try a wrong password on every start.
    #[tokio::test]
    async fn backoff_survives_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let rejections = RejectionStore::new(&store, &Keys::dry_run(), "toy");
        let account = Account::new("hub", &["restarted"], is_rejection);
        let started = async |code: Option<Code>| {
            *account.state.last.lock().await = LastLogin::Untried;
            rejections.clone().scope(Box::pin(login_error(&account, code))).await
        };
        let rejection = started(Some(REFUSED)).await;
        assert!(rejection.ends_with("for 1 min") && rejection.contains("`civilhub adapter read-now toy`"), "{rejection}");
        assert_eq!(started(None).await, rejection, "the login is not attempted");
        store.write("UPDATE login_refused SET at = at - 60000", &[]).await.unwrap();
        assert!(started(Some(REFUSED)).await.ends_with("for 5 min"));
        let corrected = Account::new("hub", &["corrected"], is_rejection);
        assert_eq!(rejections.clone().scope(Box::pin(login_error(&corrected, None))).await, "");
        assert!(started(None).await.ends_with("for 5 min"));
        store.write("UPDATE login_refused SET at = at + 86400000", &[]).await.unwrap();
        assert!(started(Some(REFUSED)).await.ends_with("for 15 min"), "after the clock was set back it is tried once");
        control::read_now(&store, "another").await.unwrap();
        assert!(started(None).await.ends_with("for 15 min"), "the poll was requested for another system");
        control::read_now(&store, "toy").await.unwrap();
        assert_eq!(started(None).await, "");
        assert!(store.read("SELECT at FROM login_refused", &[]).await.unwrap().is_empty());
    }

    /// One brief server failure during two concurrent logins must not escalate to the second backoff step.
    #[tokio::test]
    async fn concurrent_rejections_count_as_one() {
        let account = Account::new("hub", &["together"], is_rejection);
        assert_eq!(login_error(&account, None).await, "");
        let (first, second, third) = tokio::join!(biased; login_error(&account, Some(REFUSED)), login_error(&account, Some(REFUSED)), login_error(&account, None));
        assert!(first.ends_with("for 1 min") && second == first && third.is_empty(), "{first} {second} {third}");
        assert_eq!(
            login_error(&account, None).await,
            first,
            "a login that started before the rejection does not end the backoff"
        );
    }
}
