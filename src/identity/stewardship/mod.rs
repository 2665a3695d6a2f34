//! Data stewardship for the person index: reviews, merges and splits with their ledger entries, citizen access reports, and
//! notifications of changed person keys.

pub mod citizen;
pub mod decide;
pub mod notify;

pub use decide::StewardshipService;

/// The system name under which changes of person keys appear in events, reconciliation and the ledger.
pub const SYSTEM: &str = "person-index";
