//! The alert list page, with totals by rule.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{RawQuery, State},
    http::StatusCode,
    response::Response,
};

use super::{search::select_alerts, severity_cell};
use crate::{
    Console,
    access::not_found,
    form::Fields,
    i18n::{Lang, localized_term},
    pages::audit_log::yuan,
    tables,
    view::{self, Cell, Form, Input, Page, Part, division_name},
    viewer::Viewer,
};
use errors::Fault;
use supervision::actions::AlertTask;
use versions::repository::alert_list::{AlertFilter, MAX_RESULTS};

/// Index of the name column. Names are encrypted, so the column cannot be sorted or searched.
const UNSORTABLE_COLUMNS: &[usize] = &[2];
/// The style marker of a cell that still holds a person key instead of a name.
const PERSON: &str = "person";

/// Handles `GET /console/alerts?kind=…&rule=…&division=…&state=…`: lists or exports alerts, or leads.
pub(in super::super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let mut page = match build_page(&console, &viewer, &fields).await {
        Ok(page) => page,
        Err(fault) => return view::fault(&viewer, &fault),
    };
    // An export needs the names of all rows. A page needs only those left after pagination.
    let file = viewer.table_params.of(0).is_export;
    if file && let Err(fault) = fill_masked_names(&console, &mut page).await {
        return view::fault(&viewer, &fault);
    }
    if let Some(file) = tables::arrange(&viewer, &mut page.parts) {
        return file;
    }
    match fill_masked_names(&console, &mut page).await {
        Ok(()) => view::render(&viewer, &page, StatusCode::OK),
        Err(fault) => view::fault(&viewer, &fault),
    }
}

/// Replaces the person index keys in the page's table cells with those persons' masked names. Names are encrypted individually,
/// so only the displayed ones are decrypted.
async fn fill_masked_names(console: &Console, page: &mut Page) -> Result<(), Fault> {
    let tables = page.parts.iter_mut().filter_map(|part| if let Part::Table(table) = part { Some(table) } else { None });
    let mut cells: Vec<&mut Cell> =
        tables.flat_map(|table| table.rows.iter_mut().flatten()).filter(|cell| cell.look == PERSON).collect();
    let index = &console.stewardship()?.index;
    let names = index.masked_names(cells.iter().map(|cell| cell.text.as_str())).await.map_err(|error| error.fault())?;
    for cell in &mut cells {
        **cell = names.get(&cell.text).cloned().unwrap_or_default().into();
    }
    Ok(())
}

async fn build_page(console: &Console, viewer: &Viewer, fields: &Fields) -> Result<Page, Fault> {
    let (lang, failed) = (viewer.lang, |error: db::Error| error.fault());
    let division = fields.non_empty("division").unwrap_or_else(|| viewer.division.clone());
    if !viewer.sees(&division) {
        return Err(not_found());
    }
    let (rule, state) = (fields.get("rule"), fields.non_empty("state").unwrap_or_else(|| "open".to_owned()));
    let leads = fields.get("kind") == "leads";
    let filter =
        AlertFilter { state: state.clone(), rule: rule.to_owned(), division: division.clone(), is_own_work: false, leads };
    let kinds = [("alerts", lang.t("监管预警", "Alerts"), !leads), ("leads", lang.t("政策找人线索", "Leads"), leads)];
    let heading = kinds[usize::from(leads)].1;
    let kinds = kinds.map(|(value, label, is_chosen)| (value.to_owned(), label.to_owned(), is_chosen)).to_vec();
    let (tasks, count) = select_alerts(console, viewer, &filter).await.map_err(failed)?;
    let option = |value: &str| (value.to_owned(), localized_term(lang, value), value == state);
    let states = ["open", "closed", "suppressed", "gone"].map(option).to_vec();
    let inputs = vec![
        Input::Choice { name: "kind", label: lang.t("类别", "Kind").to_owned(), options: kinds },
        Input::Choice { name: "state", label: lang.t("状态", "State").to_owned(), options: states },
        Input::hidden("rule", rule),
        Input::hidden("division", division.as_str()),
    ];
    let row = |task: &AlertTask| {
        vec![
            severity_cell(lang, &task.severity),
            Cell::link(console.rule(lang, &task.rule), format!("/console/alerts/{}", task.id)),
            Cell::from(task.person_key.as_str()).with_style(PERSON),
            division_name(&task.division).into(),
            Cell::number(yuan(task.amount)),
            task.due_on.as_str().into(),
            task.officer.as_str().into(),
        ]
    };
    let heads = lang.t("级别|预警|对象|行政区划|涉及金额（元）|期限|经办人", "grave|what|person|division|yuan|until|officer");
    let title = if division.is_empty() { heading.to_owned() } else { format!("{heading} {}", division_name(&division)) };
    let (caption, none) = if leads {
        (
            lang.t("政策找人线索（按期限）", "Leads by due date"),
            lang.t("没有这种状态的线索。", "There are no leads in this state."),
        )
    } else {
        (lang.t("监管预警（按期限）", "Alerts by due date"), lang.t("没有这种状态的预警。", "There are no alerts in this state."))
    };
    let mut page = Page::new(&title)
        .with(Form::get(lang.t("筛选", "Choose"), "/console/alerts", inputs, lang.t("查看", "Show")))
        .table_or(caption, &heads.split('|').collect::<Vec<_>>(), tasks.iter().map(row).collect(), none);
    let search_hint = lang.t("可按级别、预警、行政区划、金额、期限、经办人筛选", "filter by any column except the person");
    page = page.queried_in_database(count, UNSORTABLE_COLUMNS, search_hint);
    if !viewer.table_params.of(0).find.is_empty() && count.unwrap_or(tasks.len()) == MAX_RESULTS {
        page = page.note(
            "",
            lang.t(
                "结果较多，仅列出 1,000 条，请输入更具体的词。",
                "Only the first 1,000 results are listed. Use a more specific search term.",
            ),
        );
    }
    // The totals are province-wide, so omit them when a division is selected.
    if !division.is_empty() {
        return Ok(page);
    }
    let heads = [lang.t("预警", "rule"), lang.t("状态", "state"), lang.t("数量", "alerts"), lang.t("金额（元）", "yuan")];
    Ok(page.table(lang.t("按预警类型", "By rule"), &heads, rule_total_rows(console, lang, leads).await.map_err(failed)?))
}

/// Builds the table rows with the alert count and amount per rule and state.
async fn rule_total_rows(console: &Console, lang: Lang, leads: bool) -> Result<Vec<Vec<Cell>>, db::Error> {
    let mut counts: BTreeMap<(String, String), (i64, i64)> = BTreeMap::new();
    for sum in console.sums(&AlertFilter { leads, ..AlertFilter::default() }).await? {
        let count = counts.entry((sum.rule, sum.state)).or_default();
        *count = (count.0 + sum.alerts, count.1 + sum.amount);
    }
    let row = |((rule, state), (count, fen)): ((String, String), (i64, i64))| {
        let href = format!("/console/alerts?rule={rule}&state={state}{}", if leads { "&kind=leads" } else { "" });
        vec![
            Cell::link(console.rule(lang, &rule), href),
            localized_term(lang, &state).into(),
            Cell::count(count),
            Cell::number(yuan(fen)),
        ]
    };
    Ok(counts.into_iter().map(row).collect())
}
