//! Two things at once: who entered a report, what became of it, and who looks at it.

use serde_json::json;

use super::{COUNTY, at, report};

/// It comes as checked by the county, so nobody was ever asked.
#[test]
fn what_a_county_or_prefecture_typed_is_asked_back_by_the_office_above() {
    for (place, entered, passed) in [(COUNTY, "COUNTY_CHECKED", "PREF_CHECKED"), ("220200000000", "PREF_CHECKED", "PROV_CHECKED")]
    {
        for (status, asked) in [(entered, 1), (passed, 0)] {
            let mut typed = report(place, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100, "A03": 500 }));
            typed.status = status.to_owned();
            assert_eq!(at(&[typed], "220000000000", "13T20:00:00").places.asked.len(), asked, "{place} {status}");
        }
    }
}
