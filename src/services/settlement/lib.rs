//! Medical assistance: computes the aid due and settles it directly at hospitals and pharmacies (one-stop settlement).
//!
//! [`policy`] computes the aid, [`case`] parses its input, [`processing`] stores settlements, and [`institution_api`] is the API for
//! hospitals and pharmacies.

mod amount_value;
mod amounts;
pub mod case;
pub mod eligibility;
mod error;
pub mod institution_api;
pub mod policy;
pub mod processing;
mod repository;
pub mod site;
mod snapshot;
mod status;
pub use repository::overview;

use errors::Code;

/// The policy file cannot be read, or its rules contradict one another.
pub const BAD_POLICY: Code = Code::new(7201);
/// A case is malformed: it is not an object, or a value has the wrong type.
pub const BAD_CASE: Code = Code::new(7202);
/// A field that the computation needs is missing.
pub const MISSING: Code = Code::new(7203);
/// An amount has the wrong format or sign, or the amounts are inconsistent.
pub const BAD_AMOUNT: Code = Code::new(7204);
/// A category or service is not in its code list.
pub const UNKNOWN_CODE: Code = Code::new(7205);
/// No rule of the policy covers the category and service on the admission day.
pub const NO_RULE: Code = Code::new(7206);
/// The division is unknown, or not of this province.
pub const BAD_DIVISION: Code = Code::new(7207);
/// The admission date is invalid, after the discharge, or too long ago.
pub const BAD_DAY: Code = Code::new(7208);
/// The institution is not known, or not under contract on the day.
pub const NO_CONTRACT: Code = Code::new(7220);
/// The person is not entitled on the day of admission.
pub const NOT_ELIGIBLE: Code = Code::new(7221);
/// The patient is already admitted, or the visit number is in use.
pub const ADMITTED: Code = Code::new(7222);
/// The visit is not registered.
pub const NOT_REGISTERED: Code = Code::new(7223);
/// The expense lines do not match the settlement.
pub const LINES: Code = Code::new(7224);
/// The institution has reached the daily limit of person lookups in its partner file.
pub const TOO_MANY: Code = Code::new(7230);
/// The operator has supplied no usable policy, and the example is not used for real money.
pub const NO_POLICY: Code = Code::new(7232);
/// The opening balances of this year have not been imported, so the hub does not know what patients received before it took
/// over.
pub const NO_OPENING_BALANCES: Code = Code::new(7233);
/// A file of opening balances cannot be read, or lacks a column.
pub const BAD_BALANCE_FILE: Code = Code::new(7234);
/// A row of a file of opening balances is invalid.
pub const BAD_BALANCE_ROW: Code = Code::new(7235);
