//! The SQL of the settlement service. Amounts are in fen, and `person` is the keyed hash of an ID number.

pub(crate) mod clearing;
pub mod overview;
pub(crate) mod records;
pub(crate) mod settlements;
pub(crate) mod usage;
pub(crate) mod visits;
