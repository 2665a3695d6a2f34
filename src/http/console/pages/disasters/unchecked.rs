//! Finds the disasters with reports awaiting an office's review, for its work list.

use super::names::entry;
use crate::i18n::Lang;
use db::{Error, Store};
use disaster::{level, stem};
use model::clock;

/// Maximum age of a report in the work list, in days. Older unreviewed reports, such as those of an initial load, are not
/// current work.
const DAYS: i64 = 180;

/// A disaster with the number of its reports awaiting the office's review.
pub(crate) struct Unchecked {
    pub event: String,
    pub hazard: String,
    pub reports: i64,
}

/// Lists the disasters with reports of the last `DAYS` days that await review by `office`, a 12-digit division code, each with
/// the number of such reports. The list is empty for an office below county level.
pub(crate) async fn unchecked(store: &Store, lang: Lang, office: &str) -> Result<Vec<Unchecked>, Error> {
    let status = match level(office) {
        1 => "PREF_CHECKED",
        2 => "COUNTY_CHECKED",
        3 => "ENTERED",
        _ => return Ok(Vec::new()),
    };
    let since = clock::millis() - DAYS * clock::DAY_MS;
    let counts = disaster::unchecked_report_counts(store, status, since, stem(office)).await?;
    let one = |count: disaster::UncheckedReports| Unchecked {
        event: count.event_no,
        hazard: entry(lang, "hazard_codes", &count.hazard),
        reports: count.reports,
    };
    Ok(counts.into_iter().map(one).collect())
}

#[cfg(test)]
mod tests {
    use super::{super::tests::ReportRow, *};
    use disaster::pad_division_code;

    #[tokio::test]
    async fn each_office_finds_the_recent_reports_awaiting_its_review() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let (flood, hail, old) = ("0102002017071322022101", "0104002017071322022101", "0102002016071322022101");
        for (key, event, status) in [
            ("1", old, "ENTERED"),
            ("2", flood, "ENTERED"),
            ("3", flood, "ENTERED"),
            ("4", flood, "RETURNED"),
            ("5", flood, "COUNTY_CHECKED"),
            ("6", hail, "ENTERED"),
            ("7", hail, "PREF_CHECKED"),
        ] {
            let as_of = clock::millis() - if event == old { DAYS + 1 } else { DAYS - 1 } * clock::DAY_MS;
            ReportRow { key, status, as_of, ..ReportRow::first(event) }.put(&store).await;
        }
        for (office, expected) in [
            ("220221", vec![(flood, 2_i64), (hail, 1)]),
            ("2202", vec![(flood, 1)]),
            ("22", vec![(hail, 1)]),
            ("220104", vec![]),
            ("220221100", vec![]),
        ] {
            let found = unchecked(&store, Lang::Zh, &pad_division_code(office)).await.unwrap();
            let found: Vec<(&str, i64)> = found.iter().map(|one| (one.event.as_str(), one.reports)).collect();
            assert_eq!(found, expected, "{office}");
        }
    }
}
