//! The error codes of a ledger that fails verification.

use errors::Code;

/// A row of the ledger was changed, removed or inserted.
pub const BROKEN: Code = Code::new(8101);
/// Rows at the end of a chain are missing: its signed end, a checkpoint or a root lies beyond what is there.
pub const TRUNCATED: Code = Code::new(8102);
/// The signature of a chain's head, a checkpoint or a root is not the hub's.
pub const FORGED: Code = Code::new(8103);
