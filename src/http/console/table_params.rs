//! The URL parameters that sort, search, page and export a table. A search term is encrypted in the URL.

use std::ops::Range;

use crypto::cipher::Cipher;
use settings::keys::Keys;

/// Number of rows per page.
pub(super) const ROWS: usize = 50;
/// Maximum number of rows in an export. To get more, the user must first filter by state, rule or time.
pub(super) const MAX_EXPORT_ROWS: usize = 50_000;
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
        Cipher::new(&keys.encryption).seal(SEARCH_TERM_CONTEXT, term.as_bytes()).unwrap_or_default()
    }
}

/// Decrypts a search term from a URL. Any other text gives an empty term.
pub(super) fn decrypt_search_term(keys: &Keys, text: &str) -> String {
    Cipher::new(&keys.encryption)
        .open(SEARCH_TERM_CONTEXT, text)
        .and_then(|bytes| String::from_utf8(bytes).ok())
        .unwrap_or_default()
}

/// The table parameters of a URL, which apply to one table of the page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct TableParams {
    /// The index of the table on the page.
    pub table: usize,
    pub column: Option<usize>,
    pub descending: bool,
    pub page: usize,
    pub find: String,
    /// The export format, `csv` or `xlsx`. Empty means no export.
    pub export: String,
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
                "find" => params.find = decrypt_search_term(keys, &value),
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

/// Returns the URL `path` with its table sorting, search, paging and export parameters replaced by the non-empty `params`.
/// Other query parameters are kept.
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

#[cfg(test)]
mod tests {
    use super::*;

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
}
