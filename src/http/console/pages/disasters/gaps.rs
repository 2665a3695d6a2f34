//! Tables of missing, late and uncounted disaster reports.

use super::{
    super::super::{
        i18n::Lang,
        view::{Cell, Health, Page, format_duration, format_timestamp},
    },
    names::{place_in, place_of},
};
use disaster::view::{CasualtyShortfall, View};

/// Maximum number of places named per category. Beyond that, only the count is shown.
const MAX_NAMED: usize = 12;

/// Adds the table of townships that owe a disaster report, longest overdue first. `at` is the current time in Unix
/// milliseconds.
pub(super) fn missing(lang: Lang, page: Page, summary: &View, at: i64) -> Page {
    let places = &summary.places;
    let silent = places.silent.iter().map(|place| (place, lang.t("未上报，或报告未计入", "no report, or none that counts")));
    let stale = places.stale.iter().map(|place| (place, lang.t("续报未报", "the daily report is missing")));
    let mut all: Vec<(i64, &String, &str)> =
        silent.chain(stale).map(|(place, what)| (places.due.get(place).copied().unwrap_or(at), place, what)).collect();
    all.sort_unstable();
    let row = |(due, place, what): (i64, &String, &str)| {
        let late = (at - due) / 1000;
        let (health, text) = match late {
            1.. => (Health::Bad, format_duration(lang, late)),
            _ => (Health::Idle, lang.t("未到期", "not due yet").to_owned()),
        };
        vec![
            Cell::from(place_in(&summary.division, place)),
            what.into(),
            format_timestamp(due).get(..16).unwrap_or_default().into(),
            Cell { text, ..Cell::health(lang, health) }.rank(-late),
        ]
    };
    let heads = lang.t("乡镇（街道）|情况|应报时间|已逾期", "township|what|was due|late by");
    let none = lang.t("没有应报未报的乡镇（街道）。", "No township report is missing.");
    let caption = lang.t("未报乡镇（街道）", "Townships that have not reported");
    page.table_or(caption, &heads.split('|').collect::<Vec<_>>(), all.into_iter().map(row).collect(), none)
}

/// Adds the table of disaster reports that were late, returned for correction, not counted or possibly duplicated. Adds nothing
/// if there are none.
pub(super) fn irregular_reports(lang: Lang, page: Page, summary: &View) -> Page {
    let places = &summary.places;
    let named = |codes: &[String]| {
        let more = codes.len().saturating_sub(MAX_NAMED);
        let names: Vec<String> = codes.iter().take(MAX_NAMED).map(|code| place_of(code)).collect();
        let rest = match lang {
            _ if more == 0 => String::new(),
            Lang::Zh => format!("等 {} 处", codes.len()),
            Lang::En => format!(" and {more} more"),
        };
        names.join(lang.t("、", ", ")) + &rest
    };
    let late: Vec<String> = places.late.iter().map(|late| late.report.clone()).collect();
    let refused: Vec<String> = places.refused.iter().map(|refused| refused.report.clone()).collect();
    let rows = [
        (Health::Warn, lang.t("迟报", "late"), &late),
        (Health::Warn, lang.t("已退回，待重报", "returned, to be entered again"), &places.returned),
        (
            Health::Bad,
            lang.t("序号不连续或数据时点有误，未计入", "not counted: a sequence number is missing or the figures are older"),
            &refused,
        ),
    ];
    let rows = rows.into_iter().filter(|(.., codes)| !codes.is_empty());
    let mut rows: Vec<Vec<Cell>> =
        rows.map(|(health, what, codes)| vec![Cell::tag(what, health), Cell::number(codes.len()), named(codes).into()]).collect();
    for one in &places.higher {
        let [place, what] = excess_casualty_cells(lang, summary, one);
        rows.push(vec![what.with_style("bad"), Cell::number(1_usize), place]);
    }
    for codes in &places.twice {
        let what =
            lang.t("可能是同一乡镇以新旧代码重复上报，均已计入", "both are counted, but may be one township under two codes");
        let both = codes.join(lang.t("、", ", "));
        rows.push(vec![Cell::from(what).with_style("bad"), Cell::number(codes.len()), both.into()]);
    }
    if rows.is_empty() {
        return page;
    }
    let heads = [lang.t("情况", "what"), lang.t("份数", "reports"), lang.t("地点", "where")];
    page.table(lang.t("迟报和未计入的报告", "Late and uncounted reports"), &heads, rows)
}

/// Adds the table of divisions that reported more dead and missing than the total of their subdivisions, if there are any. This
/// information appears in the official disaster report. It is a table because notes are not exported to workbooks.
pub(super) fn higher(lang: Lang, page: Page, summary: &View) -> Page {
    let rows: Vec<Vec<Cell>> = summary.places.higher.iter().map(|one| excess_casualty_cells(lang, summary, one).into()).collect();
    if rows.is_empty() {
        return page;
    }
    let caption = lang.t("本级填报的死亡失踪多于下级合计", "More dead and missing than the subdivisions have reported");
    page.table(caption, &[lang.t("地点", "where"), lang.t("情况", "what")], rows)
}

/// Builds the location and description cells for a division that reported more dead and missing than its subdivisions.
fn excess_casualty_cells(
    lang: Lang,
    summary: &View,
    CasualtyShortfall { division, typed, counted }: &CasualtyShortfall,
) -> [Cell; 2] {
    let what = match lang {
        Lang::Zh => format!("本级填报死亡失踪 {typed} 人，未计入；按下级已报的 {counted} 人汇总"),
        Lang::En => format!("reported {typed} dead and missing itself, but the {counted} of its subdivisions are counted"),
    };
    [place_in(&summary.division, division).into(), what.into()]
}
