//! Server-side sorting, searching, paging and export of tables, driven by URL parameters.

use std::cmp::Ordering;

use axum::response::Response;

use super::{
    export::{self, parse_number},
    i18n::Lang,
    parts::{Cell, OFFICER, Part, Table, TableControls, thousands},
    table_params::{MAX_EXPORT_ROWS, ROWS, TableParams, with_table_params},
    typed_input::normalize_input,
    viewer::Viewer,
};

/// Row count up to which a table gets no search box.
const SEARCH_THRESHOLD: usize = 8;

/// Applies the sorting, search and paging in the viewer's URL to the tables among a page's `parts`. Returns the CSV or XLSX
/// download if an export was requested, and otherwise `None`. Does nothing for a POST request.
pub(super) fn arrange(viewer: &Viewer, parts: &mut [Part]) -> Option<Response> {
    name_officers(viewer, parts);
    // A POST response has no URL that table links could reload, and unmasked values are never exported.
    if !viewer.is_get || viewer.unmask_reason.is_some() {
        return None;
    }
    let tables = parts.iter_mut().filter_map(|part| if let Part::Table(table) = part { Some(table) } else { None });
    for (index, table) in tables.enumerate() {
        let none = TableParams { table: index, ..TableParams::default() };
        let params = if viewer.table_params.table == index { &viewer.table_params } else { &none };
        // Some tables were already searched, sorted and paginated by the database.
        let has_all_rows = table.of.is_none();
        if let Some(column) = params.column.filter(|column| *column < table.heads.len() && has_all_rows) {
            table.rows.sort_by(|one, other| {
                let order = compare(one.get(column), other.get(column));
                if params.descending { order.reverse() } else { order }
            });
        }
        let is_searchable = !table.is_filtered || !table.finds.is_empty();
        let has_search = is_searchable && (table.of.unwrap_or(table.rows.len()) > SEARCH_THRESHOLD || !params.find.is_empty());
        if !params.find.is_empty() && has_all_rows && !table.is_filtered {
            let words: Vec<String> = params.find.split_whitespace().map(|word| normalize_input(word).to_lowercase()).collect();
            let has = |row: &[Cell], word: &str| row.iter().any(|cell| normalize_input(&cell.text).to_lowercase().contains(word));
            table.rows.retain(|row| words.iter().all(|word| has(row, word)));
            table.total.clear();
        }
        if !params.export.is_empty() {
            return Some(export::table(table, &params.export));
        }
        tools(viewer, table, params, has_search);
    }
    None
}

/// Adds each officer's own name to the cells that hold a login name.
fn name_officers(viewer: &Viewer, parts: &mut [Part]) {
    for part in parts {
        let cells: Vec<&mut Cell> = match part {
            Part::Table(table) => table.rows.iter_mut().flatten().collect(),
            Part::Pairs { rows, .. } => rows.iter_mut().map(|(_, cell)| cell).collect(),
            _ => continue,
        };
        for cell in cells.into_iter().filter(|cell| cell.look == OFFICER) {
            *cell = viewer.officer(&cell.text).into();
        }
    }
}

/// Attaches the sorting, paging and export links to a table, and keeps only the rows of the requested page. `has_search` says
/// whether to show the search box.
fn tools(viewer: &Viewer, table: &mut Table, params: &TableParams, has_search: bool) {
    let (lang, rows) = (viewer.lang, table.of.unwrap_or(table.rows.len()));
    if rows == 0 && params.find.is_empty() {
        return;
    }
    let raw = url::form_urlencoded::parse(viewer.path.split_once('?').map_or("", |(_, query)| query).as_bytes())
        .find(|(name, _)| name == "find")
        .map(|(_, value)| value.into_owned())
        .filter(|_| !params.find.is_empty())
        .unwrap_or_default();
    let table_param = ("t", params.table.to_string());
    let number = |number: usize| if number == 0 { String::new() } else { number.to_string() };
    let sorted = params.column.map_or_else(String::new, |column| column.to_string());
    let down = if params.descending { "1".to_owned() } else { String::new() };
    let link = |by: &str, down: &str, at: usize, file: &str| {
        let pairs = [
            table_param.clone(),
            ("by", by.to_owned()),
            ("down", down.to_owned()),
            ("at", number(at)),
            ("find", raw.clone()),
            ("as", file.to_owned()),
        ];
        with_table_params(&viewer.path, &pairs)
    };
    let head = |column: usize| {
        if table.unsortable.contains(&column) {
            return String::new();
        }
        let reverses = params.column == Some(column) && !params.descending;
        link(&column.to_string(), if reverses { "1" } else { "" }, 0, "")
    };
    let pages = rows.div_ceil(ROWS).max(1);
    let page = params.page.min(pages - 1);
    let page_link = |to: Option<usize>| to.map(|to| link(&sorted, &down, to, "")).unwrap_or_default();
    table.tools = Some(Box::new(TableControls {
        sorts: (0..table.heads.len()).map(head).collect(),
        sorted: params.column.map(|column| (column, params.descending)),
        before: page_link(page.checked_sub(1)),
        after: page_link(Some(page + 1).filter(|next| *next < pages)),
        count: if table.has_more { uncounted(lang, page) } else { count(lang, rows, page, pages) },
        csv: link(&sorted, &down, 0, "csv"),
        xlsx: link(&sorted, &down, 0, "xlsx"),
        search: has_search,
        table: params.table,
        find: params.find.clone(),
    }));
    if pages > 1 && table.of.is_none() {
        table.rows = table.rows.drain(..).skip(page * ROWS).take(ROWS).collect();
    }
}

/// Formats a table's total row count and its page number (`page` counts from 0), and mentions the export limit if the table
/// exceeds it.
fn count(lang: Lang, rows: usize, page: usize, pages: usize) -> String {
    let (all, limit, page) = (thousands_of(rows), thousands_of(MAX_EXPORT_ROWS), page + 1);
    match lang {
        Lang::Zh if rows > MAX_EXPORT_ROWS => format!("共 {all} 条，第 {page} / {pages} 页，导出限前 {limit} 条"),
        Lang::Zh if pages > 1 => format!("共 {all} 条，第 {page} / {pages} 页"),
        Lang::Zh => format!("共 {all} 条"),
        Lang::En if rows > MAX_EXPORT_ROWS => format!("{all} rows, page {page} of {pages} (an export has the first {limit})"),
        Lang::En if pages > 1 => format!("{all} rows, page {page} of {pages}"),
        Lang::En => format!("{all} rows"),
    }
}

/// Formats the page number for a table with more rows than its [count limit](super::table_params::TableQuery::count_limit).
fn uncounted(lang: Lang, page: usize) -> String {
    let (limit, page) = (thousands_of(MAX_EXPORT_ROWS), page + 1);
    match lang {
        Lang::Zh => format!("超过 {limit} 条，第 {page} 页，导出限前 {limit} 条"),
        Lang::En => format!("More than {limit} rows, page {page} (an export has the first {limit})"),
    }
}

fn thousands_of(number: usize) -> String {
    thousands(i64::try_from(number).unwrap_or(i64::MAX))
}

/// Orders two cells: by explicit rank (as for durations), else as numbers, else as strings.
fn compare(one: Option<&Cell>, other: Option<&Cell>) -> Ordering {
    let (Some(one), Some(other)) = (one, other) else { return Ordering::Equal };
    if let (Some(one), Some(other)) = (one.rank, other.rank) {
        return one.cmp(&other);
    }
    match (parse_number(&one.text), parse_number(&other.text)) {
        (Some(a), Some(b)) => a.total_cmp(&b),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (None, None) => one.text.cmp(&other.text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::duration_cell;

    #[test]
    fn numbers_and_durations_sort_by_value() {
        let order = |one: Cell, other: Cell| compare(Some(&one), Some(&other));
        assert_eq!(order(Cell::number("1,200"), Cell::number("900")), Ordering::Greater);
        assert_eq!(order(duration_cell(Lang::Zh, 172_800), duration_cell(Lang::Zh, 1_800)), Ordering::Greater);
        assert_eq!(order(Cell::from("乙"), Cell::from("甲")), "乙".cmp("甲"));
        assert_eq!(parse_number("220171197001010053"), None, "an identity number is not a number");
    }

    #[test]
    fn row_count_mentions_the_export_limit() {
        assert_eq!(count(Lang::Zh, 50_000, 0, 1_000), "共 50,000 条，第 1 / 1000 页");
        assert!(count(Lang::Zh, 50_001, 0, 1_001).ends_with("导出限前 50,000 条"));
    }
}
