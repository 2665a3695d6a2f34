//! China's workday calendar: weekends, public holidays, and the weekend days worked in exchange.
//!
//! The State Council publishes each year's calendar in the preceding November. Each notice is one file, and the operator's
//! files override the built-in ones. A year without a notice uses the statutory holidays, and deadlines computed from them
//! are provisional.

mod law;
mod notice;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{LazyLock, PoisonError, RwLock},
};

use time::{Date, Month, Weekday};

use super::date;
use errors::{Code, Fault};

/// A workday file is invalid.
pub const BAD_YEAR: Code = Code::new(1041);

/// The exceptions to the normal week in one year: `true` for a worked day, `false` for a day off.
type Year = BTreeMap<Date, bool>;

/// The years for which there is a notice.
type Years = BTreeMap<i32, Year>;

static YEARS: LazyLock<RwLock<Years>> = LazyLock::new(|| RwLock::new(notice::built_in()));

/// Loads the `<year>.toml` files in `folder`, overriding the built-in years. Loads nothing if any file is invalid. A missing
/// folder counts as empty.
///
/// # Errors
/// All problems found in the files.
pub fn load(folder: &Path) -> Result<(), Vec<Fault>> {
    let mut years = notice::built_in();
    years.extend(notice::read(folder)?);
    *YEARS.write().unwrap_or_else(PoisonError::into_inner) = years;
    Ok(())
}

/// Returns whether the State Council's public holiday schedule for `year` is built in or loaded.
pub fn has_notice(year: i32) -> bool {
    YEARS.read().unwrap_or_else(PoisonError::into_inner).contains_key(&year)
}

/// Returns whether the deadline date `last` may still change, because the official holiday schedule is missing for a year
/// between today and the deadline.
pub fn is_provisional(today: Date, last: &str) -> bool {
    date::cn_date(last).is_ok_and(|last| (today.year()..=last.year()).any(|year| !has_notice(year)))
}

/// Returns whether government offices in China are open on `day`, allowing for public holidays and the weekend days worked in
/// exchange.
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
    let mut current = day;
    let mut remaining = count;
    while remaining > 0 {
        let Some(next) = current.next_day() else { return current };
        current = next;
        if is_workday(current) {
            remaining -= 1;
        }
    }
    current
}

/// Returns the first year whose official holiday schedule should be published by `today` but is not loaded. Next year's
/// schedule is expected from the start of November.
pub fn missing_notice_year(today: Date) -> Option<i32> {
    let last = if today.month() >= Month::November { today.year() + 1 } else { today.year() };
    (today.year()..=last).find(|year| !has_notice(*year))
}

/// Returns for how many days after `today` the official holiday schedule is known without a gap: 0 on the last such day, and
/// negative in a year without a schedule.
pub fn days_left(today: Date) -> i64 {
    let unknown = (today.year()..=Date::MAX.year()).find(|year| !has_notice(*year));
    let first = unknown.and_then(|year| Date::from_calendar_date(year, Month::January, 1).ok());
    (first.unwrap_or(Date::MAX) - today).whole_days() - 1
}

/// Returns the deadline date `last`, such as `2028-01-05`, with a remark if it is provisional because an official holiday
/// schedule is still missing.
pub fn describe_deadline(today: Date, last: &str) -> String {
    if is_provisional(today, last) {
        return format!(
            "{last} (provisional: based on statutory holidays, because the State Council's notice is not loaded yet)"
        );
    }
    last.to_owned()
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    #[test]
    fn knows_holidays_and_make_up_days() {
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
    fn year_without_a_notice_uses_statutory_holidays_provisionally() {
        // 1 May 2028 is a Monday; Spring Festival is on 26 January, and its eve is off.
        assert_eq!(add_workdays(date!(2028 - 04 - 28), 1), date!(2028 - 05 - 03));
        assert_eq!(add_workdays(date!(2028 - 01 - 24), 1), date!(2028 - 01 - 31));
        assert!(describe_deadline(date!(2027 - 12 - 30), "2028-01-05").contains("provisional"));
        assert_eq!(describe_deadline(date!(2026 - 12 - 30), "2027-01-05"), "2027-01-05");
        assert_eq!(missing_notice_year(date!(2027 - 10 - 31)), None);
        assert_eq!(missing_notice_year(date!(2027 - 11 - 01)), Some(2028));
        assert_eq!([date!(2026 - 12 - 31), date!(2027 - 12 - 31), date!(2028 - 01 - 02)].map(days_left), [365, 0, -2]);
    }

    #[test]
    fn operator_file_overrides_the_built_in_calendar() {
        let dir = tempfile::tempdir().unwrap();
        load(&dir.path().join("none")).unwrap();
        let text = "[[holidays]]\nname = \"元旦\"\nfrom = 2029-01-01\nto = 2029-01-03\nworked = [2029-01-06]\n";
        let rest =
            ["05", "10"].map(|month| format!("[[holidays]]\nname = \"x\"\nfrom = 2029-{month}-01\nto = 2029-{month}-03\n"));
        std::fs::write(dir.path().join("2029.toml"), [text, &rest.concat()].concat()).unwrap();
        load(dir.path()).unwrap();
        assert!(!is_workday(date!(2029 - 01 - 03)) && is_workday(date!(2029 - 01 - 06)) && has_notice(2029));
        assert!(is_provisional(date!(2027 - 12 - 30), "2029-01-05"), "2028 is in between and has no notice");
        assert!(!is_provisional(date!(2029 - 01 - 02), "2029-01-05"));
        for (name, text, part) in [
            ("2030.toml", "[[holidays]]\nname = \"x\"\nfrom = 2029-12-31\nto = 2030-01-03\n", "2030"),
            ("2030.toml", "[[holidays]]\nname = \"x\"\nfrom = 2030-01-03\nto = 2030-01-01\n", "from"),
            ("2030.toml", "[[holidays]]\nname = \"x\"\nfrom = 2030-01-01\nto = 2030-01-03\nworked = [2030-01-07]\n", "weekend"),
            // A partial file must not count as the whole year, or National Day would be a workday.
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
        assert!(has_notice(2029), "a failed load keeps the previous calendar");
        load(&dir.path().join("none")).unwrap();
    }
}
