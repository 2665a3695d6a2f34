//! The time within which an alert must be handled.

use model::{china::workday, clock};

/// Returns the number of workdays allowed for handling an alert of this severity.
pub fn workdays(severity: &str) -> u32 {
    match severity {
        "high" => 3,
        "medium" => 5,
        _ => 10,
    }
}

/// Returns the ISO date by which an alert of this severity must be handled, counted in workdays from `at` (Unix milliseconds),
/// when it was raised.
pub fn due_date(severity: &str, at: i64) -> String {
    let found = clock::second_of(at);
    clock::iso_date(workday::add_workdays(found.date(), workdays(severity)))
}
