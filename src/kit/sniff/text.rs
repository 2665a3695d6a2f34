//! Texts: their encoding, and tables in them.

use encoding_rs::{Encoding, GB18030, UTF_8, UTF_16LE};
use toml::Value as Toml;

use super::{Form, MAX_LINES, dump, has_myriads, has_usual_name, is_header, persons::above_persons};
use adapter::decode::{
    csv::{dialect::Dialect, report::is_counted},
    mark::{UTF8, wide},
};
use base::domain::text::is_ideograph;

const DELIMITERS: [u8; 5] = [b',', b'\t', b';', b'|', dump::HIVE];
/// Lines of one length, from this length on, are taken for records of fixed width.
const FIXED: usize = 16;

/// The name of the charset as `adapter.toml` has it.
pub fn encoding(bytes: &[u8]) -> &'static str {
    if wide_of(bytes).is_some() {
        return "UTF-16";
    }
    // The end of the look may lie inside a character.
    let whole = std::str::from_utf8(bytes).map_or_else(|error| error.error_len().is_none(), |_| true);
    if bytes.starts_with(UTF8) || whole || is_mostly_utf8(bytes) {
        return "UTF-8";
    }
    if four_bytes(bytes) { "GB18030" } else { "GBK" }
}

/// A damaged row makes no GBK of a file. GBK has far more sequences that are no UTF-8 than such as pass for an ideograph.
fn is_mostly_utf8(bytes: &[u8]) -> bool {
    let damaged = bytes.utf8_chunks().filter(|chunk| !chunk.invalid().is_empty()).count();
    bytes.utf8_chunks().flat_map(|chunk| chunk.valid().chars()).filter(|c| is_ideograph(*c)).count() > 4 * damaged
}

/// UTF-16 by its mark, or by the zeros of its first letters and digits.
fn wide_of(bytes: &[u8]) -> Option<&'static Encoding> {
    let pairs = || bytes.as_chunks::<2>().0.iter().take(64);
    let latin = pairs().filter(|pair| pair[0] != 0 && pair[1] == 0).count();
    wide(bytes).or_else(|| (latin > 3 && latin * 3 > pairs().count()).then_some(UTF_16LE))
}

/// Whether the text has a character of four bytes, which GBK does not know.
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
    if let Some(wide) = wide_of(bytes) {
        return wide.decode_with_bom_removal(bytes).0.into_owned();
    }
    let charset = if encoding(bytes) == "UTF-8" { UTF_8 } else { GB18030 };
    charset.decode_with_bom_removal(bytes).0.into_owned()
}

/// The length of the lines, if all have the same, as records of fixed width do.
pub fn line_length(bytes: &[u8]) -> Option<usize> {
    let lines = || bytes.split(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line)).take(MAX_LINES);
    let length = lines().next()?.len();
    let same = lines().filter(|line| !line.is_empty()).all(|line| line.len() == length);
    (length >= FIXED && same && lines().nth(1).is_some_and(|line| !line.is_empty())).then_some(length)
}

/// A text cut by one delimiter.
struct Table {
    delimiter: u8,
    dialect: Dialect,
    /// Cells that most records have.
    width: usize,
    /// How well it fits: the records of this width, and how wide they are.
    worth: usize,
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
        // Titles, and a line or two that somebody wrote below, have other widths.
        let (alike, all) = (of(width), records.len());
        (width > 1 && alike * 2 > all).then(|| Self { delimiter, dialect, width, worth: alike * (width - 1), records })
    }

    /// One column is a table too, as long as it has a name and its lines are no records of fixed width.
    fn of_one_column(bytes: &[u8], text: &str) -> Option<Self> {
        let records: Vec<Vec<String>> = text.lines().map(|line| vec![line.trim().to_owned()]).take(MAX_LINES).collect();
        let named = records.len() > 1 && !records[0][0].contains(' ') && line_length(bytes).is_none();
        named.then_some(Self { delimiter: b',', dialect: Dialect::PLAIN, width: 1, worth: 0, records })
    }
}

/// A table with a delimiter, and perhaps with titles above its header.
pub fn table(bytes: &[u8]) -> Option<Form> {
    let text = text(bytes);
    let whole = text.trim_end();
    // `bcp` writes it alone in a field.
    let is_edge = |c: char| matches!(c, '\r' | '\n') || u8::try_from(c).is_ok_and(|byte| DELIMITERS.contains(&byte));
    if whole.split(is_edge).any(|piece| piece.len() > 1 && piece.contains('\0')) {
        return None;
    }
    let (body, last) = whole.rsplit_once('\n').unwrap_or((whole, ""));
    let trailer = last.starts_with("EOF");
    let body = if trailer { body } else { whole };
    // Each costs several passes over the whole text.
    let delimiters = DELIMITERS.into_iter().filter(|delimiter| body.as_bytes().contains(delimiter));
    let tables = delimiters.filter_map(|delimiter| Table::read(body, delimiter));
    let best = tables.reduce(|best, other| if other.worth > best.worth { other } else { best });
    let table = best.or_else(|| Table::of_one_column(bytes, body))?;
    let form = Form::new("csv", bytes).with("encoding", encoding(bytes));
    let mut form = dump::with(form.with("delimiter", char::from(table.delimiter).to_string()), &table.dialect);
    if trailer {
        form = form.with("trailer", "count-md5");
    } else if table.dialect.report && is_counted(body) {
        form = form.with("trailer", "count");
    }
    let is_it = |record: &Vec<String>| record.len() == table.width && is_header(record);
    let plainly = || table.records.iter().position(|record| is_it(record) && has_usual_name(record));
    let header = above_persons(&table.records).iter().position(is_it).or_else(plainly);
    form.header = match header {
        Some(at) => table.records[at].clone(),
        None => (1..=table.width).map(|place| format!("F{place}")).collect(),
    };
    let has_values = |at: usize| table.records.iter().any(|record| record.get(at).is_some_and(|cell| !cell.is_empty()));
    form.unnamed = form.header.iter().enumerate().filter(|(at, name)| name.is_empty() && has_values(*at)).count();
    form.in_myriads = has_myriads(&table.records, &form.header);
    // By its columns the decoder finds a header below titles, and tells when one is missing.
    let names = form.header.iter().filter(|name| !name.is_empty()).map(|name| Toml::from(name.as_str())).collect::<Vec<_>>();
    let form = form.with("columns", names);
    Some(if header.is_some() { form } else { form.with("header", false) })
}
