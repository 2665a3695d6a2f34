//! Community services. A citizen's application may appear as requests on several platforms. The hub combines them into one
//! service request, called a matter, for one of eleven departments.
//!
//! Platform requests are stored in the router's batch transaction ([`store_events`]). [`worker`] links each request to a matter
//! (`link`), dispatches the matter to the department for its service item, and notifies platforms of progress (`publish`).
//! Departments respond with steps ([`actions`]). `config/transitions.csv` defines the allowed steps, and
//! `config/service_cases.csv` maps case statuses to matter states. Deadlines count working days ([`deadlines`]).
//!
//! A change to a matter commits together with its outbox notifications. Matters use optimistic locking, so the loser of a race
//! retries. IDs are deterministic, so a crash between publishing and recording a notification has no duplicate effect.

use std::sync::Arc;

use db::{Error, Store};
use errors::{Code, Fault};
use model::agreements::Agreements;
use settings::keys::Keys;

pub mod actions;
mod applicant;
pub mod deadlines;
pub mod intake;
pub mod items;
pub mod link;
pub mod list;
pub mod matter;
mod outbox;
mod page;
pub mod partner_view;
pub mod partners;
pub mod persons;
mod placeholder_applicants;
mod projection;
mod publish;
mod repository;
mod request;
mod state_sync;
mod unit_of_work;
pub mod worker;

pub use projection::{follows, store_events};
pub use repository::requests::{MatterRecord, records_of_matter};

#[cfg(test)]
mod tests;

/// The service request does not exist, or belongs to another department.
pub const NO_MATTER: Code = Code::new(7701);
/// The step is not allowed in the current state.
pub const ILLEGAL_STEP: Code = Code::new(7702);
/// A reason, a decision or an office is missing or too long.
pub const INVALID_TEXT: Code = Code::new(7703);
/// A newer step of the department is already recorded.
pub const STALE_STEP: Code = Code::new(7704);
/// There is no such department.
pub const NO_DEPARTMENT: Code = Code::new(7705);
/// There is no such platform request, or several platforms have its number.
pub const NO_REQUEST: Code = Code::new(7706);
/// The platform request cannot be moved to this service request or separated from its own.
pub const NO_LINK: Code = Code::new(7707);
/// The score is not between 1 and 5.
pub const NO_SCORE: Code = Code::new(7708);

/// The source system name used for service requests in events, reconciliation and the ledger.
pub const SYSTEM: &str = "community-services";

/// The service request has ended, and can only be rated.
pub const MATTER_ENDED: Code = Code::new(7709);

/// Maximum attempts to change a service request that is being changed concurrently.
const MAX_ATTEMPTS: u32 = 5;

/// The database, keys and agreements that community services need.
#[derive(Clone)]
pub struct CommunityServices {
    pub store: Store,
    pub keys: Keys,
    pub agreements: Arc<Agreements>,
    /// The CLI user whom the ledger names for manual actions. `None` in a running hub.
    pub officer: Option<String>,
}

/// Returns the conflict error for a change to a service request that failed `MAX_ATTEMPTS` times because of concurrent changes.
fn busy() -> Fault {
    Error::Conflict("the service request keeps being changed concurrently".to_owned()).fault()
}
