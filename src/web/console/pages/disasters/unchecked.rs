//! The disasters of which reports wait for the check of an office, for its desk.

use super::names::entry;
use crate::console::words::Lang;
use affairs::disaster::{level, stem};
use base::clock;
use store::{Error, Store};

/// The desk knows of disasters that began within so many days: no index has the state of a report.
const DAYS: i64 = 180;
/// More than there are kinds of hazard.
const HAZARDS: usize = 100;

/// A disaster, and how many of its reports lie with the office.
pub(in crate::console) struct Unchecked {
    pub event: String,
    pub hazard: String,
    pub reports: i64,
}

/// What lies with an office of twelve digits. The number of a disaster begins with its hazard and its day, so the recent ones of
/// each hazard stand together in the index.
pub(in crate::console) async fn unchecked(store: &Store, lang: Lang, office: &str) -> Result<Vec<Unchecked>, Error> {
    let status = match level(office) {
        1 => "PREF_CHECKED",
        2 => "COUNTY_CHECKED",
        3 => "ENTERED",
        _ => return Ok(Vec::new()),
    };
    let next = "SELECT event_no FROM disaster_report WHERE event_no > $1 ORDER BY event_no LIMIT 1";
    let sql = "SELECT event_no, MIN(hazard), COUNT(*) FROM disaster_report WHERE event_no BETWEEN $1 AND $2 \
               AND substr(division, 1, length($3)) = $3 AND status = $4 GROUP BY event_no ORDER BY event_no";
    let since = clock::day_of(clock::millis() - DAYS * clock::DAY_MS).replace('-', "");
    let (mut all, mut last) = (Vec::new(), String::new());
    for _ in 0..HAZARDS {
        let found = store.read(next, &[last.as_str().into()]).await?;
        let Some(hazard) = found.first().and_then(|row| row.str(0).get(..6)) else { break };
        last = format!("{hazard}99999999");
        let first = format!("{hazard}{since}");
        let rows = store.read(sql, &[first.into(), last.as_str().into(), stem(office).into(), status.into()]).await?;
        for row in rows {
            all.push(Unchecked { event: row.text(0), hazard: entry(lang, "hazard_codes", row.str(1)), reports: row.int(2) });
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use affairs::disaster::whole;

    /// The desk said that nothing waits while reports lay with this very office.
    #[tokio::test]
    async fn each_office_finds_the_reports_of_recent_disasters_that_lie_with_it() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "INSERT INTO disaster_report (report_key, event_no, division, seq, report_type, hazard, occurred_at, as_of, submitted_at, \
                   revision, status, indicators, event_id, stored_at, explained, county_at, pref_at, prov_at, reason) \
                   VALUES ($1, $2, '220221100000', 1, 'INITIAL', '010200', 0, 0, 0, 1, $3, '{}', '', 0, 0, 0, 0, 0, '')";
        let today = clock::today_in_digits();
        let [flood, hail] = ["010200", "010400"].map(|hazard| format!("{hazard}{today}22022101"));
        let (flood, hail, old) = (flood.as_str(), hail.as_str(), "0102002017071322022101");
        for (key, event, status) in [
            ("1", old, "ENTERED"),
            ("2", flood, "ENTERED"),
            ("3", flood, "ENTERED"),
            ("4", flood, "RETURNED"),
            ("5", flood, "COUNTY_CHECKED"),
            ("6", hail, "ENTERED"),
            ("7", hail, "PREF_CHECKED"),
        ] {
            store.write(sql, &[key.into(), event.into(), status.into()]).await.unwrap();
        }
        for (office, waits) in [
            ("220221", vec![(flood, 2_i64), (hail, 1)]),
            ("2202", vec![(flood, 1)]),
            ("22", vec![(hail, 1)]),
            ("220104", vec![]),
            ("220221100", vec![]),
        ] {
            let found = unchecked(&store, Lang::Zh, &whole(office)).await.unwrap();
            let found: Vec<(&str, i64)> = found.iter().map(|one| (one.event.as_str(), one.reports)).collect();
            assert_eq!(found, waits, "{office}");
        }
    }
}
