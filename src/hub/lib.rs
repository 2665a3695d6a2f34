//! A hub with everything that its configuration names: [`Hub`] opens it, the modules are the loops of its roles, and the
//! [`doctor`] says what is wrong with what it stands on.

pub mod agreed;
pub mod alive;
pub mod astray;
pub mod batches;
mod boxes;
pub mod bulk;
mod digest;
pub mod doctor;
pub mod exchange;
pub mod expiry;
pub mod flow;
pub mod folder;
pub mod held;
pub mod hours;
pub mod keyed;
pub mod lasting;
pub mod listen;
mod objects;
pub mod oidc;
mod open;
mod parts;
pub mod persons;
mod plans;
pub mod policies;
mod proven;
mod query_xml;
pub mod question;
pub mod registered;
pub mod renewal;
pub mod resend;
pub mod retention;
pub mod role;
pub mod sandbox;
pub mod statistics;
mod tables;
pub mod tls;
pub mod upkeep;
mod validity;
pub mod watch;
pub mod witness;

pub use digest::{KEYS, plans as digests};
pub use open::{Hub, own_keys, person_index};
pub use parts::depths;
pub use plans::{AT_START, Plans, Secrets, agreements, connected, good_agreements, govern_keys, registry};
pub use tables::lake_faults;
