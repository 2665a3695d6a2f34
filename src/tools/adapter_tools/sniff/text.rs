//! Detects the encoding of text files and the tables in them.

use encoding_rs::{Encoding, GB18030, UTF_8, UTF_16LE};
use toml::Value as Toml;

use super::{FileFormat, MAX_LINES, dump, has_myriads, has_usual_name, is_header, persons::rows_before_persons};
use formats::{
    bom::{UTF8, detect_utf16},
    csv::{dialect::Dialect, report::is_counted},
};
use model::china::text::is_ideograph;

const DELIMITERS: [u8; 5] = [b',', b'\t', b';', b'|', dump::HIVE];
/// The minimum length at which equal-length lines are treated as fixed-width records.
const FIXED: usize = 16;

/// Guesses the charset of `bytes`, and returns its name as written in `adapter.toml`: `UTF-8`, `UTF-16`, `GBK` or `GB18030`.
pub fn encoding(bytes: &[u8]) -> &'static str {
    if utf16_encoding(bytes).is_some() {
        return "UTF-16";
    }
    // The examined bytes may end in the middle of a character.
    let is_utf8 = std::str::from_utf8(bytes).map_or_else(|error| error.error_len().is_none(), |_| true);
    if bytes.starts_with(UTF8) || is_utf8 || is_mostly_utf8(bytes) {
        return "UTF-8";
    }
    if four_bytes(bytes) { "GB18030" } else { "GBK" }
}

/// Returns whether the text is UTF-8 apart from some damage. Real GBK has far more invalid UTF-8 sequences than sequences
/// that decode as ideographs.
fn is_mostly_utf8(bytes: &[u8]) -> bool {
    let damaged = bytes.utf8_chunks().filter(|chunk| !chunk.invalid().is_empty()).count();
    bytes.utf8_chunks().flat_map(|chunk| chunk.valid().chars()).filter(|c| is_ideograph(*c)).count() > 4 * damaged
}

/// Detects UTF-16 from its byte order mark, or from the zero bytes in its first ASCII characters.
fn utf16_encoding(bytes: &[u8]) -> Option<&'static Encoding> {
    let pairs = || bytes.as_chunks::<2>().0.iter().take(64);
    let latin = pairs().filter(|pair| pair[0] != 0 && pair[1] == 0).count();
    detect_utf16(bytes).or_else(|| (latin > 3 && latin * 3 > pairs().count()).then_some(UTF_16LE))
}

/// Returns whether `bytes`, read as GB18030, contains a four-byte character. GBK has no such characters, so this tells the two
/// encodings apart.
fn four_bytes(bytes: &[u8]) -> bool {
    let mut at = 0;
    while at < bytes.len() {
        let second = bytes.get(at + 1).copied().unwrap_or_default();
        at += match bytes[at] {
            0x81..=0xfe if second.is_ascii_digit() => return true,
            0x81..=0xfe => 2,
            _ => 1,
        };
    }
    false
}

pub fn text(bytes: &[u8]) -> String {
    if let Some(wide) = utf16_encoding(bytes) {
        return wide.decode_with_bom_removal(bytes).0.into_owned();
    }
    let charset = if encoding(bytes) == "UTF-8" { UTF_8 } else { GB18030 };
    charset.decode_with_bom_removal(bytes).0.into_owned()
}

/// Returns the line length in bytes if the first `MAX_LINES` lines all have the same length of at least `FIXED`, as fixed-width
/// records do. Otherwise returns `None`.
pub fn line_length(bytes: &[u8]) -> Option<usize> {
    let lines = || bytes.split(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line)).take(MAX_LINES);
    let length = lines().next()?.len();
    let same = lines().filter(|line| !line.is_empty()).all(|line| line.len() == length);
    (length >= FIXED && same && lines().nth(1).is_some_and(|line| !line.is_empty())).then_some(length)
}

/// A text file split by one candidate delimiter.
struct Table {
    delimiter: u8,
    dialect: Dialect,
    /// The most common number of cells in a record.
    width: usize,
    /// How well the delimiter fits, based on the width and the number of records that have it.
    score: usize,
    records: Vec<Vec<String>>,
}

impl Table {
    fn read(text: &str, delimiter: u8) -> Option<Self> {
        let (dialect, text) = dump::read(text, delimiter);
        let mut reader = csv::ReaderBuilder::new();
        reader.has_headers(false).flexible(true).delimiter(delimiter).quoting(dialect.quotes);
        let value = |cell: &str| if dialect.null.as_deref() == Some(cell) { String::new() } else { cell.to_owned() };
        let cells = |record: csv::StringRecord| record.iter().map(|cell| value(cell.trim())).collect();
        let records = reader.from_reader(text.as_bytes()).into_records().take(MAX_LINES).filter_map(Result::ok);
        let records: Vec<Vec<String>> =
            records.map(cells).filter(|cells: &Vec<String>| cells.iter().any(|cell| !cell.is_empty())).collect();
        let of = |width: usize| records.iter().filter(|record| record.len() == width).count();
        let width = records.iter().map(Vec::len).max_by_key(|width| (of(*width), *width))?;
        // Titles and a few notes below the table may have other widths.
        let (alike, all) = (of(width), records.len());
        (width > 1 && alike * 2 > all).then(|| Self { delimiter, dialect, width, score: alike * (width - 1), records })
    }

    /// Reads `text` as a table with a single column. Returns `None` if it has fewer than two lines, its first line (the
    /// heading) contains a space, or its lines look like fixed-width records.
    fn of_one_column(bytes: &[u8], text: &str) -> Option<Self> {
        let records: Vec<Vec<String>> = text.lines().map(|line| vec![line.trim().to_owned()]).take(MAX_LINES).collect();
        let named = records.len() > 1 && !records[0][0].contains(' ') && line_length(bytes).is_none();
        named.then_some(Self { delimiter: b',', dialect: Dialect::PLAIN, width: 1, score: 0, records })
    }
}

/// Detects the encoding, delimiter, header and trailer of a CSV-like file, which may have titles above its header. Returns
/// `None` if `bytes` is not such a table.
pub fn table(bytes: &[u8]) -> Option<FileFormat> {
    let text = text(bytes);
    let trimmed = text.trim_end();
    // A NUL byte means binary data, unless it is alone in a field, as `bcp` writes it.
    let is_edge = |c: char| matches!(c, '\r' | '\n') || u8::try_from(c).is_ok_and(|byte| DELIMITERS.contains(&byte));
    if trimmed.split(is_edge).any(|piece| piece.len() > 1 && piece.contains('\0')) {
        return None;
    }
    let (body, last) = trimmed.rsplit_once('\n').unwrap_or((trimmed, ""));
    let trailer = last.starts_with("EOF");
    let body = if trailer { body } else { trimmed };
    // Skip absent delimiters, because each candidate costs several passes over the text.
    let delimiters = DELIMITERS.into_iter().filter(|delimiter| body.as_bytes().contains(delimiter));
    let tables = delimiters.filter_map(|delimiter| Table::read(body, delimiter));
    let best = tables.reduce(|best, other| if other.score > best.score { other } else { best });
    let table = best.or_else(|| Table::of_one_column(bytes, body))?;
    let form = FileFormat::new("csv", bytes).with("encoding", encoding(bytes));
    let mut form = dump::with(form.with("delimiter", char::from(table.delimiter).to_string()), &table.dialect);
    if trailer {
        form = form.with("trailer", "count-md5");
    } else if table.dialect.report && is_counted(body) {
        form = form.with("trailer", "count");
    }
    let is_table_header = |record: &Vec<String>| record.len() == table.width && is_header(record);
    let by_usual_name = || table.records.iter().position(|record| is_table_header(record) && has_usual_name(record));
    let header = rows_before_persons(&table.records).iter().position(is_table_header).or_else(by_usual_name);
    form.header = match header {
        Some(at) => table.records[at].clone(),
        None => (1..=table.width).map(|index| format!("F{index}")).collect(),
    };
    let has_values = |at: usize| table.records.iter().any(|record| record.get(at).is_some_and(|cell| !cell.is_empty()));
    form.unnamed = form.header.iter().enumerate().filter(|(at, name)| name.is_empty() && has_values(*at)).count();
    form.in_myriads = has_myriads(&table.records, &form.header);
    // The decoder uses the column names to find the header below titles and to report a missing column.
    let names = form.header.iter().filter(|name| !name.is_empty()).map(|name| Toml::from(name.as_str())).collect::<Vec<_>>();
    let form = form.with("columns", names);
    Some(if header.is_some() { form } else { form.with("header", false) })
}
