//! Parses a year's workday file. Like the State Council's notice, it lists each holiday's first and last day and the weekend
//! days worked in exchange.

use std::path::Path;

use serde::Deserialize;
use time::{Date, Month};
use toml::value::Datetime;

use super::{BAD_YEAR, Year, Years, is_weekend};
use crate::{china::date::cn_date, clock::iso_date};
use errors::Fault;

macro_rules! years {
    ($($year:literal)*) => {
        [$(($year, include_str!(concat!("../../../../config/workdays/", $year, ".toml")))),*]
    };
}

/// The embedded notices, by year.
const BUILT_IN: [(i32, &str); 13] = years!(2015 2016 2017 2018 2019 2020 2021 2022 2023 2024 2025 2026 2027);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    /// The title or number of the notice. For documentation only.
    #[serde(default, rename = "notice")]
    _notice: String,
    holidays: Vec<Holiday>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Holiday {
    name: String,
    from: Datetime,
    to: Datetime,
    #[serde(default)]
    worked: Vec<Datetime>,
}

/// Parses the official holiday schedules that are embedded in the binary.
pub(super) fn built_in() -> Years {
    BUILT_IN.into_iter().filter_map(|(year, text)| Some((year, parse(year, text).ok()?))).collect()
}

/// Reads the holiday schedules in all `<year>.toml` files of a folder. A missing folder counts as empty.
pub(super) fn read(folder: &Path) -> Result<Years, Vec<Fault>> {
    let files = match files::text_file::tomls(folder) {
        Ok(files) => files,
        Err(_) if files::text_file::is_missing(folder) => Vec::new(),
        Err(error) => {
            return Err(vec![fault(format!("the folder cannot be read: {error}")).in_file(folder.display().to_string())]);
        }
    };
    let (mut years, mut faults) = (Years::new(), Vec::new());
    for path in files {
        let file = path.display().to_string();
        let year = path.file_stem().and_then(|name| name.to_str()?.parse().ok()).filter(|year| (2015..2200).contains(year));
        let parsed = match (year, files::text_file::read(&path)) {
            (None, _) => Err(vec![fault("the file name is not a year").expected("`2027.toml`")]),
            (_, Err(error)) => Err(vec![fault(format!("the file cannot be read: {error}"))]),
            (Some(year), Ok(text)) => parse(year, &text).map(|days| drop(years.insert(year, days))),
        };
        faults.extend(parsed.err().into_iter().flatten().map(|fault| fault.in_file(&file)));
    }
    if faults.is_empty() { Ok(years) } else { Err(faults) }
}

fn fault(message: impl Into<String>) -> Fault {
    Fault::new(BAD_YEAR, message).hint("use config/workdays/2027.toml as a template, and copy each holiday from the notice")
}

fn parse(year: i32, text: &str) -> Result<Year, Vec<Fault>> {
    let file: File = toml::from_str(text).map_err(|error| {
        vec![files::text_file::at_toml(fault(format!("cannot parse the file: {}", error.message())), text, &error)]
    })?;
    if file.holidays.is_empty() {
        return Err(vec![fault("`holidays` is empty")]);
    }
    let (mut days, mut faults) = (Year::new(), Vec::new());
    for holiday in &file.holidays {
        if let Err(fault) = add_holiday(holiday, year, &mut days) {
            faults.push(fault);
        }
    }
    if faults.is_empty() { check_complete(year, days) } else { Err(faults) }
}

/// Returns `days` if that holiday schedule includes 1 January, 1 May and 1 October, as every official one does, and fails
/// otherwise. A file replaces its whole year, so a partial file would turn the other holidays into workdays.
fn check_complete(year: i32, days: Year) -> Result<Year, Vec<Fault>> {
    let fixed = [Month::January, Month::May, Month::October].map(|month| Date::from_calendar_date(year, month, 1));
    let missing: Vec<String> = fixed.iter().flatten().filter(|day| !days.contains_key(*day)).map(|day| iso_date(*day)).collect();
    if missing.is_empty() {
        return Ok(days);
    }
    let error = fault(format!("no holiday includes {}", missing.join(", ")));
    Err(vec![error.expected("all holidays of the year, including the built-in ones")])
}

/// Adds a holiday's days off and exchanged workdays to `days`.
fn add_holiday(holiday: &Holiday, year: i32, days: &mut Year) -> Result<(), Fault> {
    let invalid = |field: &str, expected: String| fault(format!("invalid {field} in `{}`", holiday.name)).expected(expected);
    let day = |value: &Datetime, field: &str| {
        let day = cn_date(&value.to_string()).ok().filter(|day| day.year() == year);
        day.ok_or_else(|| invalid(field, format!("a date in {year}, like {year}-01-31")))
    };
    let (from, to) = (day(&holiday.from, "`from`")?, day(&holiday.to, "`to`")?);
    if to < from || (to - from).whole_days() > 20 {
        return Err(invalid("`from` and `to`", "the first and the last day off".to_owned()));
    }
    let off = std::iter::successors(Some(from), |day: &Date| day.next_day()).take_while(|day| *day <= to);
    days.extend(off.map(|day| (day, false)));
    for worked in &holiday.worked {
        let worked = day(worked, "`worked`")?;
        if !is_weekend(worked) {
            return Err(invalid("`worked`", "weekend days on which offices are open".to_owned()));
        }
        days.insert(worked, true);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_built_in_year_parses() {
        for (year, text) in BUILT_IN {
            let days = parse(year, text).unwrap();
            assert!(days.len() > 15, "{year}");
        }
        let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../config/workdays")).unwrap();
        let files = files.filter(|file| file.as_ref().unwrap().path().extension().is_some_and(|ending| ending == "toml"));
        assert_eq!(files.count(), BUILT_IN.len(), "a year is not built in");
    }

    #[test]
    fn syntax_error_reports_its_line() {
        let faults = parse(2027, "[[holidays]]\nname = “元旦”\n").unwrap_err();
        assert_eq!((faults[0].place.row, faults[0].hint.as_deref()), (Some(2), Some(files::text_file::FULL_WIDTH_HINT)));
    }
}
