//! Workdays of China: weekends, public holidays and the weekend days worked in exchange for them.
//!
//! The State Council says in November how the next year is. Its notices are files, one a year: those that the program knows, and
//! in front of them those of the operator. A year without a notice has the statutory days of the law, and what was counted
//! by them is provisional.

mod law;
mod notice;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{LazyLock, PoisonError, RwLock},
};

use time::{Date, Month, Weekday};

use super::date;
use crate::error::{Code, Fault};

/// A file of workdays is not understood.
pub const BAD_YEAR: Code = Code::new(1041);

/// Days of a year that are not as their weekday says: true for one that is worked.
type Year = BTreeMap<Date, bool>;

/// The years for which there is a notice.
type Years = BTreeMap<i32, Year>;

static YEARS: LazyLock<RwLock<Years>> = LazyLock::new(|| RwLock::new(notice::built_in()));

/// Takes the files of a folder, `<year>.toml`, before those of the program. Nothing is taken if one of them is wrong; a folder
/// that is not there has none.
///
/// # Errors
/// Everything that is wrong with them.
pub fn load(folder: &Path) -> Result<(), Vec<Fault>> {
    let mut years = notice::built_in();
    years.extend(notice::read(folder)?);
    *YEARS.write().unwrap_or_else(PoisonError::into_inner) = years;
    Ok(())
}

/// Whether the hub knows the State Council's notice for a year.
pub fn is_noticed(year: i32) -> bool {
    YEARS.read().unwrap_or_else(PoisonError::into_inner).contains_key(&year)
}

/// Whether a last day that was counted from today on may yet be another: a year on the way to it has no notice.
pub fn is_provisional(today: Date, last: &str) -> bool {
    date::cn_date(last).is_ok_and(|last| (today.year()..=last.year()).any(|year| !is_noticed(year)))
}

/// Whether offices are open.
pub fn is_workday(day: Date) -> bool {
    let years = YEARS.read().unwrap_or_else(PoisonError::into_inner);
    match years.get(&day.year()) {
        Some(year) => year.get(&day).copied().unwrap_or_else(|| !is_weekend(day)),
        None => !is_weekend(day) && !law::days_off(day.year()).contains(&day),
    }
}

fn is_weekend(day: Date) -> bool {
    matches!(day.weekday(), Weekday::Saturday | Weekday::Sunday)
}

/// The day `count` workdays after `day`, which itself does not count: the rule of administrative deadlines.
pub fn add_workdays(day: Date, count: u32) -> Date {
    let mut at = day;
    let mut left = count;
    while left > 0 {
        let Some(next) = at.next_day() else { return at };
        at = next;
        if is_workday(at) {
            left -= 1;
        }
    }
    at
}

/// The notice comes at the beginning of November: the year for which it is missing on that day, if it is.
pub fn missing(today: Date) -> Option<i32> {
    let last = if today.month() >= Month::November { today.year() + 1 } else { today.year() };
    (today.year()..=last).find(|year| !is_noticed(*year))
}

/// Days until the last one of the years that have a notice, from this year on: 0 on that day, below in a year without one.
pub fn days_left(today: Date) -> i64 {
    let unknown = (today.year()..=Date::MAX.year()).find(|year| !is_noticed(*year));
    let first = unknown.and_then(|year| Date::from_calendar_date(year, Month::January, 1).ok());
    (first.unwrap_or(Date::MAX) - today).whole_days() - 1
}

/// A last day in words: `2028-01-05`, and that it is provisional where it is.
pub fn said(today: Date, last: &str) -> String {
    if is_provisional(today, last) {
        return format!("{last} (provisional, by the statutory holidays: the State Council's notice is not here yet)");
    }
    last.to_owned()
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    #[test]
    fn holidays_and_make_up_days() {
        assert!(!is_workday(date!(2015 - 01 - 01)) && is_workday(date!(2015 - 01 - 04)));
        assert!(is_workday(date!(2017 - 07 - 03)) && !is_workday(date!(2017 - 07 - 02)));
        // The National Day week of 2017: 1 to 8 October off, 30 September (a Saturday) worked.
        assert_eq!(add_workdays(date!(2017 - 09 - 29), 2), date!(2017 - 10 - 09));
        assert_eq!(add_workdays(date!(2017 - 09 - 29), 0), date!(2017 - 09 - 29));
        // Over the New Year of 2027, and its Spring Festival.
        assert_eq!(add_workdays(date!(2026 - 12 - 31), 1), date!(2027 - 01 - 04));
        assert_eq!(add_workdays(date!(2027 - 02 - 04), 1), date!(2027 - 02 - 14));
    }

    #[test]
    fn a_year_without_a_notice_has_the_days_of_the_law_and_says_so() {
        // 1 May 2028 is a Monday; Spring Festival is on 26 January, and its eve is off.
        assert_eq!(add_workdays(date!(2028 - 04 - 28), 1), date!(2028 - 05 - 03));
        assert_eq!(add_workdays(date!(2028 - 01 - 24), 1), date!(2028 - 01 - 31));
        assert!(said(date!(2027 - 12 - 30), "2028-01-05").contains("provisional"));
        assert_eq!(said(date!(2026 - 12 - 30), "2027-01-05"), "2027-01-05");
        assert_eq!(missing(date!(2027 - 10 - 31)), None);
        assert_eq!(missing(date!(2027 - 11 - 01)), Some(2028));
        assert_eq!([date!(2026 - 12 - 31), date!(2027 - 12 - 31), date!(2028 - 01 - 02)].map(days_left), [365, 0, -2]);
    }

    #[test]
    fn a_file_of_the_operator_goes_before() {
        let dir = tempfile::tempdir().unwrap();
        load(&dir.path().join("none")).unwrap();
        let text = "[[holidays]]\nname = \"元旦\"\nfrom = 2029-01-01\nto = 2029-01-03\nworked = [2029-01-06]\n";
        let rest =
            ["05", "10"].map(|month| format!("[[holidays]]\nname = \"x\"\nfrom = 2029-{month}-01\nto = 2029-{month}-03\n"));
        std::fs::write(dir.path().join("2029.toml"), [text, &rest.concat()].concat()).unwrap();
        load(dir.path()).unwrap();
        assert!(!is_workday(date!(2029 - 01 - 03)) && is_workday(date!(2029 - 01 - 06)) && is_noticed(2029));
        assert!(is_provisional(date!(2027 - 12 - 30), "2029-01-05"), "2028 lies between");
        assert!(!is_provisional(date!(2029 - 01 - 02), "2029-01-05"));
        for (name, text, part) in [
            ("2030.toml", "[[holidays]]\nname = \"x\"\nfrom = 2029-12-31\nto = 2030-01-03\n", "2030"),
            ("2030.toml", "[[holidays]]\nname = \"x\"\nfrom = 2030-01-03\nto = 2030-01-01\n", "from"),
            ("2030.toml", "[[holidays]]\nname = \"x\"\nfrom = 2030-01-01\nto = 2030-01-03\nworked = [2030-01-07]\n", "weekend"),
            // It was taken for the whole year, and the National Day was worked.
            ("2030.toml", "[[holidays]]\nname = \"x\"\nfrom = 2030-01-01\nto = 2030-01-03\n", "2030-05-01, 2030-10-01"),
            ("2030.toml", "", "holidays"),
            ("next.toml", "", "2027.toml"),
        ] {
            let file = dir.path().join(name);
            std::fs::write(&file, text).unwrap();
            let faults = load(dir.path()).unwrap_err();
            assert!(faults[0].code == BAD_YEAR && faults[0].to_string().contains(part), "{part}: {faults:?}");
            std::fs::remove_file(file).unwrap();
        }
        assert!(is_noticed(2029), "what held goes on");
        load(&dir.path().join("none")).unwrap();
    }
}
