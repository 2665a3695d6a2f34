//! Server-side sorting, searching, paging and export of tables, driven by URL parameters. A search term is encrypted in the
//! URL.

use std::{cmp::Ordering, ops::Range};

use axum::response::Response;

use super::{
    export::{self, parse_number},
    form::normalize_input,
    i18n::Lang,
    parts::{Cell, Part, Table, TableControls, thousands},
    session::Viewer,
};
use crypto::cipher::Cipher;
use settings::keys::Keys;

/// Number of rows per page.
const ROWS: usize = 50;
/// Maximum number of rows in an export. To get more, the user must first filter by state, rule or time.
pub(super) const MAX_EXPORT_ROWS: usize = 50_000;
/// Row count up to which a table gets no search box.
const SEARCH_THRESHOLD: usize = 8;
/// Names of the URL parameters that control tables.
const NAMES: [&str; 6] = ["t", "by", "down", "at", "find", "as"];
/// The encryption context of search terms. The page displays the decrypted term, so no other ciphertext of the hub may be
/// accepted as one.
const SEARCH_TERM_CONTEXT: &[u8] = b"word of a table";

/// Encrypts a search term for use in a URL. An empty term stays empty.
pub(super) fn encrypt_search_term(keys: &Keys, term: &str) -> String {
    if term.is_empty() {
        String::new()
    } else {
        Cipher::new(&keys.aes).seal(SEARCH_TERM_CONTEXT, term.as_bytes()).unwrap_or_default()
    }
}

/// The table parameters of a URL, which apply to one table of the page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct TableParams {
    /// The index of the table on the page.
    table: usize,
    column: Option<usize>,
    descending: bool,
    page: usize,
    find: String,
    /// The export format, `csv` or `xlsx`. Empty means no export.
    export: String,
}

impl TableParams {
    pub fn parse(query: &str, keys: &Keys) -> Self {
        let mut params = Self::default();
        for (name, value) in url::form_urlencoded::parse(query.as_bytes()) {
            match name.as_ref() {
                "t" => params.table = value.parse().unwrap_or_default(),
                "by" => params.column = value.parse().ok(),
                "down" => params.descending = value == "1",
                "at" => params.page = value.parse().unwrap_or_default(),
                "find" => {
                    let term = Cipher::new(&keys.aes).open(SEARCH_TERM_CONTEXT, &value);
                    params.find = term.and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default();
                }
                "as" => params.export = value.into_owned(),
                _ => {}
            }
        }
        params
    }

    /// Returns the sorting, search, paging and export options that a database query must apply for the page's table number
    /// `table`. Returns the defaults unless the URL's parameters address that table.
    pub fn of(&self, table: usize) -> TableQuery<'_> {
        let is_selected = self.table == table;
        TableQuery {
            column: self.column.filter(|_| is_selected),
            descending: is_selected && self.descending,
            find: if is_selected { &self.find } else { "" },
            page: if is_selected { self.page } else { 0 },
            is_export: is_selected && !self.export.is_empty(),
        }
    }
}

/// The sorting, search and paging that a database query for one table must apply.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct TableQuery<'a> {
    /// The sort column. `descending` gives the direction.
    pub column: Option<usize>,
    pub descending: bool,
    pub find: &'a str,
    page: usize,
    /// Whether the table is being exported.
    pub is_export: bool,
}

impl TableQuery<'_> {
    /// Returns the number at which to stop counting the rows of a very large table: one more than the export limit, plus the
    /// rows of the pages before the requested page.
    pub fn count_limit(&self) -> usize {
        self.page.saturating_mul(ROWS).saturating_add(MAX_EXPORT_ROWS + 1)
    }

    /// Returns the range of rows to load out of `rows` in total: the requested page, or the first rows for an export.
    pub fn row_range(&self, rows: usize) -> Range<usize> {
        if self.is_export {
            return 0..rows.min(MAX_EXPORT_ROWS);
        }
        let from = self.page.min(rows.div_ceil(ROWS).max(1) - 1) * ROWS;
        from..(from + ROWS).min(rows)
    }
}

/// Returns `path` with its table parameters replaced by `params`.
pub(super) fn with_table_params(path: &str, params: &[(&str, String)]) -> String {
    let (page, query) = path.split_once('?').unwrap_or((path, ""));
    let mut out = url::form_urlencoded::Serializer::new(String::new());
    for (name, value) in url::form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| !NAMES.contains(&name.as_ref())) {
        out.append_pair(&name, &value);
    }
    for (name, value) in params.iter().filter(|(_, value)| !value.is_empty()) {
        out.append_pair(name, value);
    }
    let query = out.finish();
    if query.is_empty() { page.to_owned() } else { format!("{page}?{query}") }
}

/// Applies the sorting, search and paging in the viewer's URL to the tables among a page's `parts`. Returns the CSV or XLSX
/// download if an export was requested, and otherwise `None`. Does nothing for a POST request.
pub(super) fn arrange(viewer: &Viewer, parts: &mut [Part]) -> Option<Response> {
    // A POST response has no URL that table links could reload.
    if !viewer.is_get {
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
        let has_search = table.of.unwrap_or(table.rows.len()) > SEARCH_THRESHOLD || !params.find.is_empty();
        if !params.find.is_empty() && has_all_rows && !table.is_filtered {
            let find = normalize_input(&params.find).to_lowercase();
            table.rows.retain(|row| row.iter().any(|cell| normalize_input(&cell.text).to_lowercase().contains(&find)));
        }
        if !params.export.is_empty() {
            return Some(export::table(table, &params.export));
        }
        tools(viewer, table, params, has_search);
    }
    None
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

/// Formats the page number for a table with more rows than its [count limit](TableQuery::count_limit).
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
    fn row_range_covers_only_the_requested_page() {
        let params = |page| TableParams {
            table: 1,
            column: Some(4),
            descending: true,
            page,
            find: "王".to_owned(),
            ..TableParams::default()
        };
        assert_eq!(params(2).of(1).row_range(120), 100..120);
        assert_eq!(params(9).of(1).row_range(120), 100..120, "a page beyond the end gives the last page");
        assert_eq!(params(0).of(1).row_range(0), 0..0);
        assert_eq!((params(9).of(1).column, params(9).of(1).find), (Some(4), "王"));
        assert_eq!(
            (params(9).of(0), params(9).of(0).row_range(120)),
            (TableQuery::default(), 0..50),
            "another table of the page"
        );
        let far = params(7_000);
        assert_eq!(far.of(1).row_range(far.of(1).count_limit()), 350_000..350_050, "every page is within the count limit");
        let file = TableParams { export: "csv".to_owned(), ..params(2) };
        assert_eq!(
            (file.of(1).row_range(120), file.of(1).row_range(60_000), file.of(0).row_range(120)),
            (0..120, 0..50_000, 0..50)
        );
    }

    /// An encrypted record from the database or a backup, put into the URL, must not be shown decrypted in the search box.
    #[test]
    fn url_decrypts_only_search_terms() {
        let keys = Keys::dry_run();
        let found =
            |text: String| TableParams::parse(with_table_params("", &[("find", text)]).trim_start_matches('?'), &keys).find;
        assert_eq!(found(encrypt_search_term(&keys, "王芳")), "王芳");
        assert_eq!(found(keys.seal("王芳".as_bytes())), "");
        assert_eq!(encrypt_search_term(&keys, ""), "");
    }

    #[test]
    fn table_url_keeps_the_pages_other_parameters() {
        let param = |name, value: &str| (name, value.to_owned());
        let url = with_table_params("/console/alerts?rule=R1&t=0&by=3", &[param("t", "1"), param("by", ""), param("at", "2")]);
        assert_eq!(url, "/console/alerts?rule=R1&t=1&at=2");
        assert_eq!(with_table_params("/console/alerts?t=0", &[]), "/console/alerts");
    }

    #[test]
    fn row_count_mentions_the_export_limit() {
        assert_eq!(count(Lang::Zh, 50_000, 0, 1_000), "共 50,000 条，第 1 / 1000 页");
        assert!(count(Lang::Zh, 50_001, 0, 1_001).ends_with("导出限前 50,000 条"));
    }
}
