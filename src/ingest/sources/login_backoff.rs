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

/// Runs one poll of a system. If an operator requested it (`asked`), each account that was rejected before that time gets one
/// attempt without backoff.
pub fn in_poll_scope<F: Future>(asked: Option<Instant>, turn: F) -> TaskLocalFuture<Option<Instant>, F> {
    POLL_REQUESTED_AT.scope(asked, turn)
}

/// Returns whether an operator requested the current poll after `moment`.
pub(super) fn is_poll_requested_after(moment: Instant) -> bool {
    POLL_REQUESTED_AT.try_with(|asked| *asked > Some(moment)).unwrap_or_default()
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
    LetIn,
    Refused(Box<LoginRejection>),
}

struct LoginRejection {
    fault: Fault,
    /// The number of consecutive rejections before this one.
    before: usize,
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
    known: Arc<AccountState>,
    user: Arc<str>,
    is_refusal: IsLoginRejection,
    waits: &'static [u64],
}

impl Account {
    /// Returns the account for these credentials. `user` is shown in errors unless it is empty. `login` holds the server and
    /// the secret, so corrected credentials are a new account and are tried at once.
    pub(super) fn new(user: &str, login: &[&str], is_refusal: IsLoginRejection) -> Self {
        let name = hex::encode(Sha256::digest(format!("{user:?} {login:?}")));
        let new = |name: &String| Arc::new(AccountState { name: name.clone(), ..AccountState::default() });
        let known = Arc::clone(ACCOUNTS.lock().unwrap_or_else(PoisonError::into_inner).entry(name).or_insert_with_key(new));
        Self { known, user: user.into(), is_refusal, waits: PASSWORD_BACKOFF_MINUTES }
    }

    /// Returns the account of an object that sends its password or token with each request. Any change of the options resets
    /// the backoff. Each object has its own backoff, so that one forbidden path does not block the others.
    pub(super) fn for_request_auth(source: &toml::Table, object: &ObjectOptions, is_refusal: IsLoginRejection) -> Self {
        Self { waits: REQUEST_BACKOFF_MINUTES, ..Self::new("", &[format!("{source:?} {object:?}").as_str()], is_refusal) }
    }

    /// Switches to the backoff schedule for key authentication.
    pub(super) fn with_key(self) -> Self {
        Self { waits: KEY_BACKOFF_MINUTES, ..self }
    }

    /// Records that the server has answered a request made with this login.
    pub(super) fn record_success(&self) {
        self.known.has_worked.store(true, Ordering::Relaxed);
    }

    /// Returns whether this login has ever worked in this process. If so it is not mistyped, but may have been changed on the
    /// server since.
    pub(super) fn has_worked(&self) -> bool {
        self.known.has_worked.load(Ordering::Relaxed)
    }

    /// Runs `login` unless the account is still in backoff, and records a rejection. `login` must have its own timeout.
    pub(super) async fn log_in<T>(&self, login: BoxFuture<'_, Result<T, Error>>) -> Result<T, Error> {
        let mut last = self.known.last.lock().await;
        if matches!(*last, LastLogin::Untried)
            && let Some(refused) = Box::pin(rejection_store::load_rejection(&self.known.name)).await
        {
            *last = LastLogin::Refused(refused);
        }
        if let LastLogin::Refused(refused) = &*last
            && refused.is_in_backoff()
        {
            return Err(self.backoff_error(refused));
        }
        // Serialize logins until one has succeeded. Many systems sharing an account would otherwise use up its attempts in a
        // second.
        let turn = (!matches!(*last, LastLogin::LetIn)).then_some(last);
        let has_turn = turn.is_some();
        let fault = match login.await {
            Err(Error::Refused(fault)) if (self.is_refusal)(&fault) => fault,
            done => {
                if let (Some(mut last), true) = (turn, done.is_ok()) {
                    let was_refused = matches!(*last, LastLogin::Refused(_));
                    *last = LastLogin::LetIn;
                    if was_refused {
                        Box::pin(rejection_store::clear_rejection(&self.known.name)).await;
                    }
                }
                return done;
            }
        };
        let mut last = match turn {
            Some(last) => last,
            None => self.known.last.lock().await,
        };
        let before = match &*last {
            // Concurrent logins count as one attempt.
            LastLogin::Refused(refused) if !has_turn => return Err(self.backoff_error(refused)),
            LastLogin::Refused(refused) => refused.before + 1,
            LastLogin::Untried | LastLogin::LetIn => 0,
        };
        let wait = Duration::from_secs(60 * self.waits[before.min(self.waits.len() - 1)]);
        let refused = Box::new(LoginRejection { fault, before, at: Instant::now(), wait });
        let error = self.backoff_error(&refused);
        // Update memory first, because the caller may be cancelled during the database write.
        *last = LastLogin::Refused(refused);
        if let LastLogin::Refused(refused) = &*last {
            Box::pin(rejection_store::save_rejection(&self.known.name, refused)).await;
        }
        Err(error)
    }

    fn backoff_error(&self, refused: &LoginRejection) -> Error {
        let mut fault = refused.fault.clone();
        if !self.user.is_empty() {
            fault.message = format!("{} (login `{}`)", fault.message, self.user);
        }
        let minutes = refused.wait.saturating_sub(refused.at.elapsed()).as_secs().div_ceil(60).max(1);
        let cure = fault.hint.take().unwrap_or_default();
        let wait = format!("so as not to have the account locked, it is not tried for {minutes} min");
        Error::Refused(fault.hint(format!("{cure}; {}{wait}", rejection_store::reset_hint())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{REFUSED, UNREACHABLE};
    use db::Store;
    use errors::Code;
    use settings::keys::Keys;

    fn is_refusal(fault: &Fault) -> bool {
        fault.code == REFUSED
    }

    /// What is said of a login that fails with this code, or succeeds; it lets others begin before it ends.
    async fn said(account: &Account, code: Option<Code>) -> String {
        let login = async move {
            tokio::task::yield_now().await;
            code.map_or(Ok(()), |code| Err(Error::Refused(Fault::new(code, "no"))))
        };
        account.log_in(Box::pin(login)).await.err().map(|error| error.to_string()).unwrap_or_default()
    }

    async fn let_the_wait_pass(account: &Account) {
        if let LastLogin::Refused(refused) = &mut *account.known.last.lock().await {
            refused.wait = Duration::ZERO;
        }
    }

    #[tokio::test]
    async fn waits_grow_until_a_login_succeeds() {
        let (password, key) =
            (Account::new("hub", &["password"], is_refusal), Account::new("hub", &["key"], is_refusal).with_key());
        let requests = Account {
            user: "hub".into(),
            ..Account::for_request_auth(&toml::Table::new(), &ObjectOptions::default(), is_refusal)
        };
        for (account, waits) in
            [(password, [1, 5, 15, 60, 240, 240]), (key, [1, 5, 5, 5, 5, 5]), (requests, [1, 5, 15, 15, 15, 15])]
        {
            for minutes in waits {
                assert!(said(&account, Some(UNREACHABLE)).await.ends_with(": no"), "only a refusal counts");
                let refusal = said(&account, Some(REFUSED)).await;
                assert!(refusal.contains("(login `hub`)") && refusal.ends_with(&format!("for {minutes} min")), "{refusal}");
                assert_eq!(said(&account, None).await, refusal, "it is not tried");
                let_the_wait_pass(&account).await;
            }
            assert_eq!(said(&account, None).await, "");
            assert!(said(&account, Some(REFUSED)).await.ends_with("for 1 min"));
        }
    }

    /// A job, or a hub that died at each start, tried a wrong password every time.
    #[tokio::test]
    async fn a_restart_ends_no_wait_of_a_source() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let book = RejectionStore::new(&store, &Keys::dry_run(), "toy");
        let account = Account::new("hub", &["restarted"], is_refusal);
        let started = async |code: Option<Code>| {
            *account.known.last.lock().await = LastLogin::Untried;
            book.clone().scope(Box::pin(said(&account, code))).await
        };
        let refusal = started(Some(REFUSED)).await;
        assert!(refusal.ends_with("for 1 min") && refusal.contains("`civilhub adapter read-now toy`"), "{refusal}");
        assert_eq!(started(None).await, refusal, "it is not tried");
        store.write("UPDATE login_refused SET at = at - 60000", &[]).await.unwrap();
        assert!(started(Some(REFUSED)).await.ends_with("for 5 min"));
        let corrected = Account::new("hub", &["corrected"], is_refusal);
        assert_eq!(book.clone().scope(Box::pin(said(&corrected, None))).await, "");
        assert!(started(None).await.ends_with("for 5 min"));
        store.write("UPDATE login_refused SET at = at + 86400000", &[]).await.unwrap();
        assert!(started(Some(REFUSED)).await.ends_with("for 15 min"), "after the clock was set back it is tried once");
        control::read_now(&store, "another").await.unwrap();
        assert!(started(None).await.ends_with("for 15 min"), "another system was asked for");
        control::read_now(&store, "toy").await.unwrap();
        assert_eq!(started(None).await, "");
        assert!(store.read("SELECT at FROM login_refused", &[]).await.unwrap().is_empty());
    }

    /// A file was put while the folder was listed, and one bad moment of the server cost the second wait.
    #[tokio::test]
    async fn logins_that_are_refused_together_count_as_one() {
        let account = Account::new("hub", &["together"], is_refusal);
        assert_eq!(said(&account, None).await, "");
        let (first, second, third) =
            tokio::join!(biased; said(&account, Some(REFUSED)), said(&account, Some(REFUSED)), said(&account, None));
        assert!(first.ends_with("for 1 min") && second == first && third.is_empty(), "{first} {second} {third}");
        assert_eq!(said(&account, None).await, first, "one that began before the refusal does not end the wait");
    }
}
