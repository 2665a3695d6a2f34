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
const FEW: usize = 8;
/// Names of the URL parameters that control tables.
const NAMES: [&str; 6] = ["t", "by", "down", "at", "find", "as"];
/// The encryption context of search terms. The page displays the decrypted term, so no other ciphertext of the hub may be
/// accepted as one.
const SEARCH_TERM_CONTEXT: &[u8] = b"word of a table";

/// Encrypts a search term for use in a URL. An empty term stays empty.
pub(super) fn encrypt_search_term(keys: &Keys, word: &str) -> String {
    if word.is_empty() {
        String::new()
    } else {
        Cipher::new(&keys.aes).seal(SEARCH_TERM_CONTEXT, word.as_bytes()).unwrap_or_default()
    }
}

/// The table parameters of a URL, which apply to one table of the page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct TableParams {
    /// The index of the table on the page.
    table: usize,
    column: Option<usize>,
    down: bool,
    page: usize,
    find: String,
    /// The export format, `csv` or `xlsx`. Empty means no export.
    file: String,
}

impl TableParams {
    pub fn parse(query: &str, keys: &Keys) -> Self {
        let mut wish = Self::default();
        for (name, value) in url::form_urlencoded::parse(query.as_bytes()) {
            match name.as_ref() {
                "t" => wish.table = value.parse().unwrap_or_default(),
                "by" => wish.column = value.parse().ok(),
                "down" => wish.down = value == "1",
                "at" => wish.page = value.parse().unwrap_or_default(),
                "find" => {
                    let word = Cipher::new(&keys.aes).open(SEARCH_TERM_CONTEXT, &value);
                    wish.find = word.and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default();
                }
                "as" => wish.file = value.into_owned(),
                _ => {}
            }
        }
        wish
    }

    /// Returns the options for the table with this index, for tables that the database paginates. Other tables of the page
    /// get the defaults.
    pub fn of(&self, table: usize) -> TableQuery<'_> {
        let mine = self.table == table;
        TableQuery {
            column: self.column.filter(|_| mine),
            down: mine && self.down,
            find: if mine { &self.find } else { "" },
            page: if mine { self.page } else { 0 },
            file: mine && !self.file.is_empty(),
        }
    }
}

/// The sorting, search and paging that a database query for one table must apply.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct TableQuery<'a> {
    /// The sort column. `down` is true for descending order.
    pub column: Option<usize>,
    pub down: bool,
    pub find: &'a str,
    page: usize,
    /// Whether the table is being exported.
    pub file: bool,
}

impl TableQuery<'_> {
    /// Returns how many rows to count at most in an unbounded table: just over the export limit, plus the rows of earlier
    /// pages.
    pub fn horizon(&self) -> usize {
        self.page.saturating_mul(ROWS).saturating_add(MAX_EXPORT_ROWS + 1)
    }

    /// Returns the range of rows to load out of `rows` in total: the requested page, or the first rows for an export.
    pub fn row_range(&self, rows: usize) -> Range<usize> {
        if self.file {
            return 0..rows.min(MAX_EXPORT_ROWS);
        }
        let from = self.page.min(rows.div_ceil(ROWS).max(1) - 1) * ROWS;
        from..(from + ROWS).min(rows)
    }
}

/// Returns `path` with its table parameters replaced by `wishes`.
pub(super) fn with_table_params(path: &str, wishes: &[(&str, String)]) -> String {
    let (page, query) = path.split_once('?').unwrap_or((path, ""));
    let mut out = url::form_urlencoded::Serializer::new(String::new());
    for (name, value) in url::form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| !NAMES.contains(&name.as_ref())) {
        out.append_pair(&name, &value);
    }
    for (name, value) in wishes.iter().filter(|(_, value)| !value.is_empty()) {
        out.append_pair(name, value);
    }
    let query = out.finish();
    if query.is_empty() { page.to_owned() } else { format!("{page}?{query}") }
}

/// Applies the requested sorting, search and paging to a page's tables. Returns a download response if an export was
/// requested.
pub(super) fn arrange(viewer: &Viewer, parts: &mut [Part]) -> Option<Response> {
    // A POST response has no URL that table links could reload.
    if !viewer.is_get {
        return None;
    }
    let tables = parts.iter_mut().filter_map(|part| if let Part::Table(table) = part { Some(table) } else { None });
    for (place, table) in tables.enumerate() {
        let none = TableParams { table: place, ..TableParams::default() };
        let wish = if viewer.wish.table == place { &viewer.wish } else { &none };
        // Some tables were already searched, sorted and paginated by the database.
        let whole = table.of.is_none();
        if let Some(column) = wish.column.filter(|column| *column < table.heads.len() && whole) {
            table.rows.sort_by(|one, other| {
                let order = compare(one.get(column), other.get(column));
                if wish.down { order.reverse() } else { order }
            });
        }
        let many = table.of.unwrap_or(table.rows.len()) > FEW || !wish.find.is_empty();
        if !wish.find.is_empty() && whole && !table.found {
            let find = normalize_input(&wish.find).to_lowercase();
            table.rows.retain(|row| row.iter().any(|cell| normalize_input(&cell.text).to_lowercase().contains(&find)));
        }
        if !wish.file.is_empty() {
            return Some(export::table(table, &wish.file));
        }
        tools(viewer, table, wish, many);
    }
    None
}

/// Attaches the control links to a table, and keeps only the rows of the requested page.
fn tools(viewer: &Viewer, table: &mut Table, wish: &TableParams, many: bool) {
    let (lang, rows) = (viewer.lang, table.of.unwrap_or(table.rows.len()));
    if rows == 0 && wish.find.is_empty() {
        return;
    }
    let raw = url::form_urlencoded::parse(viewer.path.split_once('?').map_or("", |(_, query)| query).as_bytes())
        .find(|(name, _)| name == "find")
        .map(|(_, value)| value.into_owned())
        .filter(|_| !wish.find.is_empty())
        .unwrap_or_default();
    let place = ("t", wish.table.to_string());
    let number = |number: usize| if number == 0 { String::new() } else { number.to_string() };
    let sorted = wish.column.map_or_else(String::new, |column| column.to_string());
    let down = if wish.down { "1".to_owned() } else { String::new() };
    let link = |by: &str, down: &str, at: usize, file: &str| {
        let wishes = [
            place.clone(),
            ("by", by.to_owned()),
            ("down", down.to_owned()),
            ("at", number(at)),
            ("find", raw.clone()),
            ("as", file.to_owned()),
        ];
        with_table_params(&viewer.path, &wishes)
    };
    let head = |column: usize| {
        if table.still.contains(&column) {
            return String::new();
        }
        let again = wish.column == Some(column) && !wish.down;
        link(&column.to_string(), if again { "1" } else { "" }, 0, "")
    };
    let pages = rows.div_ceil(ROWS).max(1);
    let page = wish.page.min(pages - 1);
    let turn = |to: Option<usize>| to.map(|to| link(&sorted, &down, to, "")).unwrap_or_default();
    table.tools = Some(Box::new(TableControls {
        sorts: (0..table.heads.len()).map(head).collect(),
        sorted: wish.column.map(|column| (column, wish.down)),
        before: turn(page.checked_sub(1)),
        after: turn(Some(page + 1).filter(|next| *next < pages)),
        count: if table.has_more { uncounted(lang, page) } else { count(lang, rows, page, pages) },
        csv: link(&sorted, &down, 0, "csv"),
        xlsx: link(&sorted, &down, 0, "xlsx"),
        search: many,
        table: wish.table,
        find: wish.find.clone(),
    }));
    if pages > 1 && table.of.is_none() {
        table.rows = table.rows.drain(..).skip(page * ROWS).take(ROWS).collect();
    }
}

/// Formats the row count and page number, and mentions the export limit if it applies.
fn count(lang: Lang, rows: usize, page: usize, pages: usize) -> String {
    let (all, most, page) = (thousands_of(rows), thousands_of(MAX_EXPORT_ROWS), page + 1);
    match lang {
        Lang::Zh if rows > MAX_EXPORT_ROWS => format!("共 {all} 条，第 {page} / {pages} 页，导出限前 {most} 条"),
        Lang::Zh if pages > 1 => format!("共 {all} 条，第 {page} / {pages} 页"),
        Lang::Zh => format!("共 {all} 条"),
        Lang::En if rows > MAX_EXPORT_ROWS => format!("{all} rows, page {page} of {pages}; a file has the first {most}"),
        Lang::En if pages > 1 => format!("{all} rows, page {page} of {pages}"),
        Lang::En => format!("{all} rows"),
    }
}

/// Formats the page number for a table with more rows than its [horizon](Asked::horizon).
fn uncounted(lang: Lang, page: usize) -> String {
    let (most, page) = (thousands_of(MAX_EXPORT_ROWS), page + 1);
    match lang {
        Lang::Zh => format!("超过 {most} 条，第 {page} 页，导出限前 {most} 条"),
        Lang::En => format!("More than {most} rows, page {page}; a file has the first {most}"),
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
    fn numbers_and_ages_are_sorted_by_what_they_mean() {
        let order = |one: Cell, other: Cell| compare(Some(&one), Some(&other));
        assert_eq!(order(Cell::number("1,200"), Cell::number("900")), Ordering::Greater);
        assert_eq!(order(duration_cell(Lang::Zh, 172_800), duration_cell(Lang::Zh, 1_800)), Ordering::Greater);
        assert_eq!(order(Cell::from("乙"), Cell::from("甲")), "乙".cmp("甲"));
        assert_eq!(parse_number("220171197001010053"), None, "an identity number is a text");
    }

    #[test]
    fn only_the_rows_of_the_page_are_made() {
        let wish =
            |page| TableParams { table: 1, column: Some(4), down: true, page, find: "王".to_owned(), ..TableParams::default() };
        assert_eq!(wish(2).of(1).row_range(120), 100..120);
        assert_eq!(wish(9).of(1).row_range(120), 100..120, "the last page stands for those behind it");
        assert_eq!(wish(0).of(1).row_range(0), 0..0);
        assert_eq!((wish(9).of(1).column, wish(9).of(1).find), (Some(4), "王"));
        assert_eq!((wish(9).of(0), wish(9).of(0).row_range(120)), (TableQuery::default(), 0..50), "another table of the page");
        let far = wish(7_000);
        assert_eq!(far.of(1).row_range(far.of(1).horizon()), 350_000..350_050, "every page is within its horizon");
        let file = TableParams { file: "csv".to_owned(), ..wish(2) };
        assert_eq!(
            (file.of(1).row_range(120), file.of(1).row_range(60_000), file.of(0).row_range(120)),
            (0..120, 0..50_000, 0..50)
        );
    }

    /// A sealed record from the store or a backup, put into the address, stood in plain in the field of the filter.
    #[test]
    fn an_address_opens_nothing_but_a_word_that_was_looked_for() {
        let keys = Keys::dry_run();
        let found =
            |text: String| TableParams::parse(with_table_params("", &[("find", text)]).trim_start_matches('?'), &keys).find;
        assert_eq!(found(encrypt_search_term(&keys, "王芳")), "王芳");
        assert_eq!(found(keys.seal("王芳".as_bytes())), "");
        assert_eq!(encrypt_search_term(&keys, ""), "");
    }

    #[test]
    fn an_address_keeps_what_the_page_was_asked() {
        let wish = |name, value: &str| (name, value.to_owned());
        let address = with_table_params("/console/alerts?rule=R1&t=0&by=3", &[wish("t", "1"), wish("by", ""), wish("at", "2")]);
        assert_eq!(address, "/console/alerts?rule=R1&t=1&at=2");
        assert_eq!(with_table_params("/console/alerts?t=0", &[]), "/console/alerts");
    }

    #[test]
    fn a_table_that_is_longer_than_its_file_says_so() {
        assert_eq!(count(Lang::Zh, 50_000, 0, 1_000), "共 50,000 条，第 1 / 1000 页");
        assert!(count(Lang::Zh, 50_001, 0, 1_001).ends_with("导出限前 50,000 条"));
    }
}
