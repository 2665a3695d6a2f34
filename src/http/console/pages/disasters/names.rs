//! Display formatting of the names, units and figures in disaster reports.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::super::super::{
    i18n::Lang,
    view::{Cell, format_timestamp, thousands},
};
pub(super) use crate::names::code as entry;
use disaster::{Report, level, pad_division_code, stem};
use model::china::{codes::CodeLists, division};

/// The main indicators, which come first in every report to the ministry.
pub(super) const MAIN_INDICATORS: [&str; 8] = ["A02", "A03", "A04", "A06", "A09", "B02", "C01", "D01"];

/// Converts a disaster figure into a table cell with thousands separators. `value` is a JSON number, or a string for figures
/// with decimals.
pub(super) fn figure(value: &Value) -> Cell {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let (whole, decimals) = text.split_once('.').unwrap_or((&text, ""));
    let Ok(number) = whole.parse() else { return Cell::from(text) };
    let point = if decimals.is_empty() { "" } else { "." };
    Cell::number(format!("{}{point}{decimals}", thousands(number)))
}

/// Returns the table cell for the figure of the disaster indicator `code`, such as `A02`. An unreported figure is shown as a
/// dash, not as zero.
pub(super) fn figure_cell(figures: &BTreeMap<String, Value>, code: &str) -> Cell {
    figures.get(code).map_or_else(|| Cell::from("–").with_style("number none"), figure)
}

pub(super) fn indicator(lang: Lang, code: &str) -> String {
    let name = entry(lang, "disaster_indicators", code);
    // This indicator is the sum of what the reports state, which need not equal the number of townships that have reported.
    if code == "A01" {
        lang.pick(format!("{name}（各报告填报数之和）"), format!("{name} (as stated in the reports)"))
    } else {
        name
    }
}

/// Returns the localized unit of measure, such as persons or hectares, of the disaster indicator `code`.
pub(super) fn unit(lang: Lang, code: &str) -> String {
    let found = CodeLists::embedded().get("disaster_indicators").and_then(|list| list.find(code));
    let zh = found.and_then(|entry| entry.more.get("unit")).map_or("", String::as_str);
    let en = match zh {
        "个" => "townships",
        "人" => "persons",
        "户" => "households",
        "间" => "rooms",
        "公顷" => "hectares",
        "万元" => "10,000 yuan",
        "头只" | "只" => "head",
        _ => "pieces",
    };
    lang.t(zh, en).to_owned()
}

/// Returns the column heading of the disaster indicator `code`: its localized name and unit.
pub(super) fn head(lang: Lang, code: &str) -> String {
    match lang {
        Lang::Zh => format!("{}（{}）", indicator(lang, code), unit(lang, code)),
        Lang::En => format!("{}, {}", indicator(lang, code), unit(lang, code)),
    }
}

/// Returns the name of an administrative division, given its code or a disaster report key that contains the code. An unknown
/// code is returned as it is.
pub(super) fn place_of(code: &str) -> String {
    let digits = code.split('-').find(|part| part.len() == 12).unwrap_or(code);
    division::find(digits).map_or_else(|| digits.to_owned(), |one| one.name.to_owned())
}

/// Returns the name of the administrative division in `code`, which is a division code or a disaster report key. On a
/// prefecture's or the province's page, a township or village name is prefixed with its county's name. `of` is the code of the
/// page's division.
pub(super) fn place_in(of: &str, code: &str) -> String {
    let digits = code.split('-').find(|part| part.len() == 12).unwrap_or(code);
    let county = division::find(digits.get(..6).unwrap_or_default()).filter(|_| level(of) < 3 && level(digits) > 3);
    county.map_or_else(String::new, |county| county.name.to_owned()) + &place_of(code)
}

/// Names a disaster by its hazard and the first counties that reported it.
pub(super) fn disaster_name(lang: Lang, reports: &[Report], hazard: &str) -> String {
    let counties: BTreeSet<&str> = reports.iter().filter_map(|report| report.division.get(..6)).collect();
    let named: Vec<String> = counties.iter().take(2).map(|county| place_of(&pad_division_code(county))).collect();
    let (places, count, hazard) = (named.join(lang.t("、", ", ")), counties.len(), entry(lang, "hazard_codes", hazard));
    match count {
        0..=2 => lang.pick(format!("{places}{hazard}"), format!("{hazard} in {places}")),
        _ => lang.pick(format!("{places}等 {count} 个县区{hazard}"), format!("{hazard} in {count} counties, including {places}")),
    }
}

/// Returns the Chinese name of the office that submits and stamps disaster reports for the administrative division `of`, such
/// as its civil affairs bureau or township government.
pub(super) fn bureau(of: &str) -> String {
    let name = place_of(&pad_division_code(stem(of)));
    let office = match level(of) {
        1 => "民政厅",
        2 | 3 => "民政局",
        _ if name.ends_with(['镇', '乡']) => "人民政府",
        _ => "",
    };
    name + office
}

/// Formats the time up to which disaster figures were counted, given in Unix milliseconds, to the minute. By the convention of
/// disaster reporting, midnight is 24:00 of the previous day.
pub(super) fn format_cutoff(at: i64) -> String {
    let text = format_timestamp(at);
    match text.get(11..16) {
        Some("00:00") if at % 60_000 == 0 => format!("{} 24:00", day(at)),
        _ => text.get(..16).unwrap_or_default().to_owned(),
    }
}

/// Formats the RFC 3339 cut-off time of disaster figures like [`format_cutoff`], with midnight as 24:00 of the previous day.
/// Text that cannot be parsed is returned unchanged.
pub(super) fn time_of(text: &str) -> String {
    OffsetDateTime::parse(text, &Rfc3339).map_or_else(|_| text.to_owned(), |at| format_cutoff(at.unix_timestamp() * 1000))
}

/// Returns the date, as `YYYY-MM-DD`, of the day that ends at `end`, a midnight in Unix milliseconds. For example, 00:00 on 2
/// July gives 1 July.
pub(super) fn day(end: i64) -> String {
    format_timestamp(end - 1).get(..10).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn figures_have_commas_and_keep_their_decimals() {
        for (value, text) in [(json!(12_345), "12,345"), (json!("1234.50"), "1,234.50"), (json!("0.0"), "0.0")] {
            assert_eq!(figure(&value).text, text);
        }
    }

    #[test]
    fn every_indicator_has_a_unit_in_both_languages() {
        let list = CodeLists::embedded().get("disaster_indicators").unwrap();
        for entry in &list.entries {
            assert!(!unit(Lang::Zh, &entry.code).is_empty() && unit(Lang::En, &entry.code).is_ascii(), "{}", entry.code);
        }
        assert_eq!(head(Lang::Zh, "C01"), "农作物受灾面积（公顷）");
    }

    #[test]
    fn midnight_is_the_end_of_the_day_before() {
        // 2017-07-15 00:00 in China.
        assert_eq!(format_cutoff(1_500_048_000_000), "2017-07-14 24:00");
        assert_eq!(format_cutoff(1_500_048_060_000), "2017-07-15 00:01");
        assert_eq!(format_cutoff(1_500_048_030_000), "2017-07-15 00:00", "half a minute later is not a day later");
        assert_eq!(format_cutoff(0), "");
        assert_eq!(time_of("2017-07-15T00:00:00+08:00"), "2017-07-14 24:00");
    }

    #[test]
    fn names_the_bureau_of_each_division_level() {
        assert_eq!(bureau("220221000000"), "永吉县民政局");
        assert_eq!(bureau("220000000000"), "吉林省民政厅");
        assert_eq!(bureau("222404001000"), "靖和街道办事处");
    }
}
