//! The alert list page, with totals by rule.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{RawQuery, State},
    http::StatusCode,
    response::Response,
};

use super::{actions::bulk_form, filter, search::select_alerts, severity_cell, state_cell, township_name};
use crate::{
    Console,
    access::shown_key,
    form::Fields,
    i18n::{Lang, localized_term},
    pages::audit_log::yuan,
    tables,
    view::{self, Cell, Page, Part, division_name, format_timestamp},
    viewer::Viewer,
};
use auth::role::Permission;
use errors::Fault;
use supervision::actions::AlertTask;
use versions::repository::alert_list::{AlertFilter, MAX_RESULTS};

/// The columns that cannot be sorted. Names are encrypted, and the township and the state have no index.
const UNSORTABLE_COLUMNS: &[usize] = &[2, 7, 8];
/// The style marker of a cell that still holds a person key instead of a name.
const PERSON: &str = "person";

/// Handles `GET /console/alerts?kind=…&rule=…&division=…&month=…&state=…`: lists or exports alerts, or leads.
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
        Ok(()) => view::render(&viewer, page, StatusCode::OK),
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
    let filter = filter::read(viewer, fields)?;
    let (division, leads) = (filter.division.as_str(), filter.leads);
    let (tasks, count) = select_alerts(console, viewer, &filter).await.map_err(failed)?;
    let kinds = [(lang.t("监管预警", "Alerts"), ""), (lang.t("政策找人线索", "Leads"), "?kind=leads")];
    let heading = kinds[usize::from(leads)].0;
    let title = if division.is_empty() { heading.to_owned() } else { format!("{heading} {}", division_name(division)) };
    let (caption, none) = if leads {
        (lang.t("政策找人线索（按期限）", "Leads by due date"), lang.t("没有符合条件的线索。", "No lead matches."))
    } else {
        (lang.t("监管预警（按期限）", "Alerts by due date"), lang.t("没有符合条件的预警。", "No alert matches."))
    };
    let mut heads = lang
        .t(
            "级别|预警|对象|行政区划|涉及金额（元）|期限|经办人|转办至|状态",
            "severity|rule|person|division|yuan|due on|officer|delegated to|state",
        )
        .to_owned();
    if viewer.table_params.of(0).is_export {
        heads += lang.t("|预警编号|业务编号|发现时间|办结时间|办理意见", "|alert|case number|raised at|ended at|result");
    }
    let mut page = Page::new(&title)
        .with(Part::Tabs(kinds.map(|(label, query)| (label.to_owned(), format!("/console/alerts{query}"))).to_vec()))
        .with(filter::form(console, viewer, &filter, fields))
        .list(caption, &heads, tasks.iter().map(|task| row(console, viewer, task)), none);
    let search_hint = lang.t("可输入多个词；不能按姓名筛选", "several words are allowed, but no names of persons");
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
    if viewer.may(Permission::Decide) && tasks.iter().any(|task| task.state == "open") {
        let is_whole_filter = filter.state == "open" && viewer.table_params.of(0).find.is_empty();
        page = page.with_selection_form(bulk_form(viewer, fields, division, count.filter(|_| is_whole_filter)));
    }
    let heads = [lang.t("预警", "rule"), lang.t("状态", "state"), lang.t("数量", "alerts"), lang.t("金额（元）", "yuan")];
    Ok(page.table(
        lang.t("按预警类型", "By rule"),
        &heads,
        rule_total_rows(console, lang, &filter, fields).await.map_err(failed)?,
    ))
}

fn row(console: &Console, viewer: &Viewer, task: &AlertTask) -> Vec<Cell> {
    let (lang, is_open) = (viewer.lang, task.state == "open");
    let severity = severity_cell(lang, &task.severity);
    let mut cells = vec![
        if is_open && viewer.may(Permission::Decide) { severity.selectable(&task.id) } else { severity },
        Cell::link(console.rule(lang, &task.rule), format!("/console/alerts/{}", task.id)),
        Cell::from(task.person_key.as_str()).with_style(PERSON),
        division_name(&task.division).into(),
        Cell::number(yuan(task.amount)),
        task.due_on.as_str().into(),
        Cell::officer(&task.officer),
        township_name(&task.delegated_to).into(),
        state_cell(lang, &task.state),
    ];
    if viewer.table_params.of(0).is_export {
        let (ended_at, result) =
            if is_open { Default::default() } else { (format_timestamp(task.changed_at), task.reason.clone()) };
        cells.extend([task.id.clone(), shown_key(&task.subject), format_timestamp(task.at), ended_at, result].map(Cell::from));
    }
    cells
}

/// Builds the table rows with the alert count and amount per rule and state, in the chosen area and month.
async fn rule_total_rows(
    console: &Console,
    lang: Lang,
    filter: &AlertFilter,
    fields: &Fields,
) -> Result<Vec<Vec<Cell>>, db::Error> {
    let mut counts: BTreeMap<(String, String), (i64, i64)> = BTreeMap::new();
    for sum in console.sums(&AlertFilter { state: String::new(), ..filter.clone() }).await? {
        let count = counts.entry((sum.rule, sum.state)).or_default();
        *count = (count.0 + sum.alerts, count.1 + sum.amount);
    }
    let row = |((rule, state), (count, fen)): ((String, String), (i64, i64))| {
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        query.append_pair("rule", &rule).append_pair("state", &state);
        query.extend_pairs(["kind", "division", "month"].into_iter().filter_map(|name| Some((name, fields.non_empty(name)?))));
        let href = format!("/console/alerts?{}", query.finish());
        vec![
            Cell::link(console.rule(lang, &rule), href),
            localized_term(lang, &state).into(),
            Cell::count(count),
            Cell::number(yuan(fen)),
        ]
    };
    Ok(counts.into_iter().map(row).collect())
}
