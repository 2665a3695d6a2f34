//! The console: what officers and operators see of the hub in a browser, and what they may do there.
//!
//! Pages are made on the server and work without a line of script. They use the functions that the command line uses; nothing
//! is looked up or decided twice. Personal values are masked; seeing them needs a role and a reason, and stands in the ledger
//! before the answer is sent. Who has a division sees the records of that division only.

pub mod account;
mod charts;
mod desk;
mod faults;
mod fetch;
mod files;
mod form;
mod glance;
mod guard;
mod health;
mod help;
mod logins;
mod masked;
mod names;
mod pages;
mod parts;
mod password;
mod placing;
mod search;
mod session;
mod tables;
mod totp;
mod verdict;
mod view;
mod welcome;
mod words;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, OnceLock, Weak},
    time::Duration,
};

use governor::DefaultDirectRateLimiter;

pub use hub::role::{BAD_ACCOUNT, Role};
pub use pages::routes;

use base::error::{Code, Fault};
use hub::{Hub, lasting, oidc};
use people::desk::Desk;

/// Name, password or code are wrong, or the account is locked: one answer for all.
pub const LOGIN: Code = Code::new(8300);
/// The role does not allow this.
pub const FORBIDDEN: Code = Code::new(8302);
/// A form did not come from a page of this session.
pub const FOREIGN_FORM: Code = Code::new(8303);
/// Too many requests.
pub const TOO_MANY: Code = Code::new(8304);
/// There is nothing of that name in the divisions that the account may see.
pub const NOT_THERE: Code = Code::new(8305);
/// A reason is missing.
pub const NO_REASON: Code = Code::new(8306);
/// The number of letters is not the one that was shown.
pub const COUNT_CHANGED: Code = Code::new(8307);
/// The one who asked cannot be the one who approves.
pub const FOUR_EYES: Code = Code::new(8308);
/// A search word looks like a personal value.
pub const PERSONAL_WORD: Code = Code::new(8309);
/// There is no such account, or there is one already.
pub const WRONG_ACCOUNT: Code = Code::new(8311);

/// What all pages share.
pub struct Console {
    pub(crate) hub: Arc<Hub>,
    desk: OnceLock<Desk>,
    looks: Mutex<glance::Looks>,
    /// Told when somebody looks.
    watched: Arc<tokio::sync::Notify>,
    provider: Option<oidc::Provider>,
    limits: moka::sync::Cache<String, Arc<DefaultDirectRateLimiter>>,
    logins: DefaultDirectRateLimiter,
    /// Passwords are tried one by one: each takes 19 MiB while it is.
    trying: tokio::sync::Semaphore,
    /// One writer of the console's chain at a time.
    writing: tokio::sync::Mutex<()>,
    findings: Mutex<Option<pages::Examined>>,
    /// Held while the doctor looks.
    examining: tokio::sync::Mutex<()>,
    texts: OnceLock<pages::Texts>,
    /// How the last verification of the ledger went.
    verified: Mutex<Option<pages::Verified>>,
    /// Rules of supervision by their ids: what they find, in Chinese and in English.
    rules: OnceLock<BTreeMap<String, (String, String)>>,
}

impl Console {
    /// The console of a hub; counters are looked at from now on until it is dropped.
    pub fn new(hub: Arc<Hub>) -> Arc<Self> {
        let console = Arc::new(Self {
            // A hub with faults in its settings has not been opened.
            provider: oidc::provider(&hub.config.oidc).unwrap_or_default(),
            hub,
            desk: OnceLock::new(),
            looks: Mutex::default(),
            watched: Arc::default(),
            limits: moka::sync::Cache::builder().max_capacity(10_000).time_to_idle(Duration::from_secs(600)).build(),
            logins: guard::limiter(guard::LOGINS_PER_SECOND, guard::LOGINS_AT_ONCE),
            trying: tokio::sync::Semaphore::new(1),
            writing: tokio::sync::Mutex::default(),
            examining: tokio::sync::Mutex::default(),
            findings: Mutex::default(),
            texts: OnceLock::new(),
            rules: OnceLock::new(),
            verified: Mutex::default(),
        });
        let [watched, filed, placed] = [(); 3].map(|()| Arc::downgrade(&console));
        lasting::spawn(move || glance::watch(Weak::clone(&watched)));
        lasting::spawn(move || desk::file_names(Weak::clone(&filed)));
        lasting::spawn(move || placing::run(Weak::clone(&placed)));
        console
    }

    /// Where decisions about persons are made.
    fn desk(&self) -> Result<&Desk, Fault> {
        if let Some(desk) = self.desk.get() {
            return Ok(desk);
        }
        let (store, keys) = (self.hub.store.clone(), &self.hub.keys);
        let desk = Desk { index: self.hub.policies.index(&store, keys)?, store, keys: keys.clone() };
        Ok(self.desk.get_or_init(|| desk))
    }
}
