//! The filters above the alert list: kind, rule, area, month and state.

use crate::{
    Console,
    access::not_found,
    form::Fields,
    i18n::localized_term,
    months,
    view::{Form, Input, Part, division_name},
    viewer::Viewer,
};
use errors::Fault;
use model::china::division;
use versions::repository::alert_list::AlertFilter;

/// The names of the filters in URLs and forms.
pub(super) const FIELDS: [&str; 5] = ["kind", "rule", "division", "month", "state"];

/// Reads the filters. By default they select the open alerts of the viewer's division.
pub(super) fn read(viewer: &Viewer, fields: &Fields) -> Result<AlertFilter, Fault> {
    let division = fields.non_empty("division").unwrap_or_else(|| viewer.division.clone());
    if !viewer.sees(&division) {
        return Err(not_found());
    }
    let state = match fields.get("state") {
        "" => "open",
        "all" => "",
        state => state,
    };
    Ok(AlertFilter {
        state: state.to_owned(),
        rule: fields.get("rule").to_owned(),
        division,
        leads: fields.get("kind") == "leads",
        raised: months::range(fields.get("month")),
        ..AlertFilter::default()
    })
}

/// Returns the areas that the viewer can choose: prefectures and counties, and the townships of the chosen county.
fn areas(viewer: &Viewer, chosen: &str) -> Vec<(String, String)> {
    let county = chosen.get(.."220101".len());
    let area = |one: &division::Division| {
        let digits = division::stem(&format!("{:012}", one.code)).to_owned();
        let is_near = matches!(one.level, 2 | 3) || one.level == 4 && county.is_some_and(|county| digits.starts_with(county));
        let is_offered = is_near && one.until.is_none() && viewer.sees(&digits) && digits != viewer.division;
        is_offered.then(|| (digits, format!("{}{}", "\u{3000}".repeat(usize::from(one.level) - 2), one.name)))
    };
    let mut areas: Vec<(String, String)> = division::all().into_iter().filter(|one| one.level <= 4).filter_map(area).collect();
    if chosen != viewer.division && areas.iter().all(|(digits, _)| digits != chosen) {
        areas.push((chosen.to_owned(), division_name(chosen)));
    }
    areas.sort();
    areas
}

pub(super) fn form(console: &Console, viewer: &Viewer, filter: &AlertFilter, fields: &Fields) -> Part {
    let lang = viewer.lang;
    let all = |value: &str| std::iter::once((value.to_owned(), lang.t("全部", "all").to_owned()));
    let states = ["open", "closed", "suppressed", "gone"].map(|state| (state.to_owned(), localized_term(lang, state)));
    let (month, state) = (fields.get("month"), if filter.state.is_empty() { "all" } else { &filter.state });
    let inputs = vec![
        Input::hidden("kind", fields.get("kind")),
        Input::choice("rule", lang.t("类型", "Rule"), all("").chain(console.rule_choices(lang, filter.leads)), &filter.rule),
        Input::choice(
            "division",
            lang.t("地区", "Area"),
            all(&viewer.division).chain(areas(viewer, &filter.division)),
            &filter.division,
        ),
        Input::choice("month", lang.t("发现月份", "Month raised"), all("").chain(months::choices(month)), month),
        Input::choice("state", lang.t("状态", "State"), states.into_iter().chain(all("all")), state),
    ];
    Form::get(lang.t("筛选", "Filter"), "/console/alerts", inputs, lang.t("查看", "Show"))
}
