//! Errors about visit numbers, shared by registration and billing.

use crate::{ADMITTED, NOT_REGISTERED};
use errors::Fault;

/// Builds the error for a reused visit number. Hospitals often give a patient one number for all stays, so the hint warns
/// against reversing a correct settlement to free it.
pub(super) fn number_taken() -> Fault {
    let fault = Fault::new(ADMITTED, "the visit number belongs to another admission").at_pointer("/visit_no");
    fault.hint(
        "give each stay its own number, such as the patient number plus a stay counter. Do not reverse the earlier \
             settlement",
    )
}

pub(super) fn not_registered() -> Fault {
    let fault = Fault::new(NOT_REGISTERED, "the visit is not registered").at_pointer("/visit_no");
    fault.hint("register the admission first. An outpatient or pharmacy settlement may identify the patient directly instead")
}
