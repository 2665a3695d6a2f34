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

/// Returns the due date of an alert of this severity that was raised at `at`.
pub fn due_date(severity: &str, at: i64) -> String {
    let found = clock::second_of(at);
    clock::iso_date(workday::add_workdays(found.date(), workdays(severity)))
}
