//! The web console for officers and operators, the partner portal, the public notices and the status page.
//!
//! Pages are rendered on the server and need no JavaScript. They call the same functions as the CLI, so no logic is
//! duplicated. Personal data is masked. Unmasking needs a role and a reason, and is written to the audit log before the
//! response is sent. An account with a division sees only that division's records.

mod access;
pub mod account;
mod assets;
mod assign_division;
mod dashboard;
mod error_text;
mod export;
mod fields;
mod form;
mod form_errors;
mod guard;
mod health;
mod help;
mod i18n;
mod login_log;
mod masked;
mod months;
mod names;
mod pages;
mod parts;
mod password;
mod pickup_status;
mod provisioning;
mod receivers;
mod record_fields;
mod repository;
mod search;
mod session;
mod site;
mod table_params;
mod tables;
mod totp;
mod typed_input;
mod unmask_grant;
mod verdict;
mod view;
mod viewer;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, OnceLock, Weak},
    time::Duration,
};

use governor::DefaultDirectRateLimiter;

pub use auth::role::{BAD_ACCOUNT, Role};
pub use pages::{Routes, routes};

use auth::oidc;
use errors::{Code, Fault};
use identity::stewardship::StewardshipService;
use runtime::{Hub, restart};

/// Error code: the name, password or TOTP code is wrong, or the account is locked. All cases deliberately look the same.
pub const LOGIN: Code = Code::new(8300);
/// The role does not allow this.
pub const FORBIDDEN: Code = Code::new(8302);
/// A form did not come from a page of this session.
pub const FOREIGN_FORM: Code = Code::new(8303);
/// Too many requests.
pub const TOO_MANY: Code = Code::new(8304);
/// Error code: the item does not exist in the divisions that the account may see.
pub const NOT_FOUND: Code = Code::new(8305);
/// Error code: the action needs a reason, and none was given.
pub const NO_REASON: Code = Code::new(8306);
/// Error code: the number of dead letters has changed since the page was shown.
pub const COUNT_CHANGED: Code = Code::new(8307);
/// Error code: the requester cannot approve their own request.
pub const FOUR_EYES: Code = Code::new(8308);
/// Error code: a search term looks like personal data.
pub const PERSONAL_SEARCH: Code = Code::new(8309);
/// Error code: the account does not exist, or its name is already taken.
pub const WRONG_ACCOUNT: Code = Code::new(8311);

/// Error code: a form lacks a choice, or the action does not apply to the chosen items.
pub const INVALID_CHOICE: Code = Code::new(8317);

/// The state shared by all console pages.
pub struct Console {
    pub(crate) hub: Arc<Hub>,
    has_manual: bool,
    stewardship_service: OnceLock<StewardshipService>,
    dashboard: Mutex<dashboard::DashboardCache>,
    /// Notified on each dashboard access, to wake the background refresh.
    dashboard_accessed: Arc<tokio::sync::Notify>,
    dashboard_refreshed: tokio::sync::Notify,
    provider: Option<oidc::Provider>,
    limits: moka::sync::Cache<String, Arc<DefaultDirectRateLimiter>>,
    logins: DefaultDirectRateLimiter,
    /// The portal has its own limit, so that partners cannot keep officers from logging in.
    portal_logins: DefaultDirectRateLimiter,
    /// Limits password verification to one at a time, because each hash takes 19 MiB.
    password_permits: tokio::sync::Semaphore,
    /// Lock that serializes writes to the console's ledger chain.
    ledger_lock: tokio::sync::Mutex<()>,
    findings: Mutex<Option<pages::DoctorRun>>,
    /// Lock held while the doctor checks run.
    doctor_lock: tokio::sync::Mutex<()>,
    adapter_docs: OnceLock<pages::AdapterDocs>,
    /// The result of the latest ledger verification.
    verified: Mutex<Option<pages::LedgerCheckState>>,
    /// Chinese and English names of the supervision rules, by rule ID.
    rules: OnceLock<BTreeMap<String, (String, String)>>,
}

impl Console {
    /// Creates the console's shared state and starts its background tasks: dashboard refresh, person name indexing, and
    /// assigning divisions to review tasks and disputes. The tasks run until the console is dropped.
    pub fn new(hub: Arc<Hub>) -> Arc<Self> {
        let console = Arc::new(Self {
            // This cannot fail here, because a hub with invalid settings does not start.
            provider: oidc::provider(&hub.config.oidc).unwrap_or_default(),
            has_manual: hub.config.paths.manual.is_dir(),
            hub,
            stewardship_service: OnceLock::new(),
            dashboard: Mutex::default(),
            dashboard_accessed: Arc::default(),
            dashboard_refreshed: tokio::sync::Notify::new(),
            limits: moka::sync::Cache::builder().max_capacity(10_000).time_to_idle(Duration::from_secs(600)).build(),
            logins: guard::limiter(guard::LOGINS_PER_SECOND, guard::LOGIN_BURST),
            portal_logins: guard::limiter(guard::LOGINS_PER_SECOND, guard::LOGIN_BURST),
            password_permits: tokio::sync::Semaphore::new(1),
            ledger_lock: tokio::sync::Mutex::default(),
            doctor_lock: tokio::sync::Mutex::default(),
            findings: Mutex::default(),
            adapter_docs: OnceLock::new(),
            rules: OnceLock::new(),
            verified: Mutex::default(),
        });
        let [for_dashboard, for_names, for_divisions] = [(); 3].map(|()| Arc::downgrade(&console));
        restart::spawn(move || dashboard::watch(Weak::clone(&for_dashboard)));
        restart::spawn(move || access::run_name_indexing(Weak::clone(&for_names)));
        restart::spawn(move || assign_division::run(Weak::clone(&for_divisions)));
        console
    }

    /// Returns the service with which officers review, merge and split persons in the person index, creating it on first use.
    fn stewardship(&self) -> Result<&StewardshipService, Fault> {
        if let Some(service) = self.stewardship_service.get() {
            return Ok(service);
        }
        let (store, keys) = (self.hub.store.clone(), &self.hub.keys);
        let service = StewardshipService { index: self.hub.policies.index(&store, keys)?, store, keys: keys.clone() };
        Ok(self.stewardship_service.get_or_init(|| service))
    }
}
