//! The request and response bodies of the partner API. The OpenAPI components are derived from these types with `schemars`.
//!
//! - A type's name is its component name, and its doc comments are the descriptions that partners read.
//! - A plain `Option` in a response is always sent, and may be null.
//! - A field with `#[serde(default)]` may be absent. `#[schemars(with = "T")]` on its `Option` says that it is never null.
//!   `Option<Option<T>>` can be absent or null.
//! - `extend` adds JSON Schema keywords. They only describe: handlers and services validate, with their own error codes.
//! - `"x-int64"` marks an integer that needs 64 bits in generated clients.
//!
//! Types that derive neither `Serialize` nor `Deserialize` only describe. They are either stored JSON that is sent as
//! [`Prebuilt`], or requests that a service parses with the same rules for REST, SOAP and files.

mod access;
mod aid;
mod clearing;
mod common;
mod conversion;
mod deliveries;
mod disasters;
mod disclosures;
mod disputes;
mod events;
mod matters;
mod meta;
mod queries;
mod reports;
mod requests;
mod service_requests;
mod till;

pub use access::*;
pub use aid::*;
pub use clearing::*;
pub use common::*;
pub use conversion::*;
pub use deliveries::*;
pub use disasters::*;
pub use disclosures::*;
pub use disputes::*;
pub use events::*;
pub use matters::*;
pub use meta::*;
pub use queries::*;
pub use reports::*;
pub use requests::*;
pub use service_requests::*;
pub use till::*;
