//! Errors about visit numbers, shared by registration and billing.

use crate::{ADMITTED, NOT_REGISTERED};
use errors::Fault;

/// Builds the error for a reused visit number. Hospitals often give a patient one number for all stays, so the hint warns
/// against reversing a correct settlement to free it.
pub(super) fn number_taken() -> Fault {
    let fault = Fault::new(ADMITTED, "the number belongs to another admission").at_pointer("/visit_no");
    fault
        .hint("give each stay a number of its own, such as the patient's with the count of stays; do not reverse the earlier one")
}

pub(super) fn not_registered() -> Fault {
    let fault = Fault::new(NOT_REGISTERED, "the visit is not registered").at_pointer("/visit_no");
    fault.hint("register the admission first; for outpatients and pharmacies the settlement may name the patient itself")
}
