//! Guesses a file's encoding, format and delimiter, and what its columns contain. All results are heuristic.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Cursor,
    sync::Arc,
};

use serde_json::Value;
use toml::Value as Toml;

use errors::{Code, Fault};
use formats::Format;
use model::china::text::{is_ideograph, nfkc};
use sources::file::parse_file_options;

pub mod columns;
mod dump;
mod packed;
pub mod persons;
mod text;
mod tree;

pub use text::encoding;

/// The file's format is not recognized, or no row can be read in the guessed format.
pub const UNKNOWN_FORM: Code = Code::new(1021);

/// The maximum number of bytes examined.
pub const LIMIT: usize = 16 << 20;
/// The maximum number of rows examined.
const MAX_ROWS: usize = 500;
/// The maximum number of lines used to choose a delimiter.
const MAX_LINES: usize = 50;
/// A cell with this many consecutive digits is a value, not a column name.
const DIGITS: usize = 5;

/// A file's format, expressed as `adapter.toml` options.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct FileFormat {
    pub format: String,
    /// Options such as `encoding`, `delimiter` and `items`.
    pub options: toml::Table,
    /// The column names in order, if the format has an order.
    pub header: Vec<String>,
    /// The number of columns in a text file that have values but no name, as happens under a merged cell.
    pub unnamed: usize,
    /// Whether the file starts with a byte order mark.
    pub bom: bool,
    /// Whether lines end in CR LF.
    pub crlf: bool,
    /// For an archive, the extension of its files and the contents of one of them.
    pub member: Option<(String, Vec<u8>)>,
    /// Whether a cell outside the header says that amounts are in 万元 or a similar unit.
    pub in_myriads: bool,
    /// The group captions of a two-line header, by column name.
    pub captions: BTreeMap<String, String>,
    /// Whether a hidden sheet is read.
    pub is_hidden: bool,
    /// The columns in which a merged cell spans several rows.
    pub merged: BTreeSet<String>,
}

impl FileFormat {
    fn new(format: &str, bytes: &[u8]) -> Self {
        let crlf = text::text(&bytes[..bytes.len().min(1 << 16)]).contains("\r\n");
        Self { format: format.to_owned(), bom: bytes.starts_with(formats::bom::UTF8), crlf, ..Self::default() }
    }

    fn with(mut self, name: &str, value: impl Into<Toml>) -> Self {
        self.options.insert(name.to_owned(), value.into());
        self
    }

    /// Returns the format option `name`, such as `encoding`, or `None` if it is unset or not a string.
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).and_then(Toml::as_str)
    }

    /// Returns the decoder for this format.
    fn decoder(&self) -> Result<Arc<dyn Format>, Vec<Fault>> {
        let Some((extension, _)) = &self.member else { return formats::open(&self.format, &self.options).map(Arc::from) };
        let mut table = self.options.clone();
        table.insert("format".to_owned(), self.format.as_str().into());
        table.insert("files".to_owned(), format!("*.{extension}").into());
        table.insert("archive".to_owned(), "*".into());
        parse_file_options(&table).map(|files| files.format)
    }

    /// Decodes up to `MAX_ROWS` valid rows from the file `bytes` in this format, as JSON values.
    ///
    /// # Errors
    /// Fails if the format does not match or no row can be read.
    pub fn rows(&self, bytes: &[u8]) -> Result<Vec<Value>, Vec<Fault>> {
        if self.format == "xlsx" && self.header.is_empty() {
            let fault = Fault::new(UNKNOWN_FORM, "no sheet of the workbook has a header with rows below it");
            return Err(vec![fault.expected("a row with the names of the columns, among the first 40")]);
        }
        let mut reader = self.decoder()?.rows(Box::new(Cursor::new(bytes.to_vec())))?;
        let (mut rows, mut faults) = (Vec::new(), Vec::new());
        while let Some(row) = reader.next() {
            match row {
                Ok(row) => rows.push(row.data.into_json()),
                Err(bad) => faults.extend(bad.faults),
            }
            if rows.len() >= MAX_ROWS {
                break;
            }
        }
        if rows.is_empty() {
            faults.push(Fault::new(UNKNOWN_FORM, format!("no row can be read as `{}`", self.format)));
            return Err(faults);
        }
        if persons::has_column_per_person(&self.header, &rows) {
            let fault = Fault::new(UNKNOWN_FORM, "the header contains persons' names instead of column names");
            return Err(vec![fault.hint("transpose the table, so that each person has a row")]);
        }
        // The name of someone who signed above the table is not a column.
        let is_signer = |name: &String| !self.header.iter().any(|own| nfkc(own) == name.as_str()) && persons::is_person(name);
        for fields in rows.iter_mut().filter_map(Value::as_object_mut).filter(|_| self.format == "xlsx") {
            fields.retain(|name, value| !(value.is_null() && is_signer(name)));
        }
        Ok(rows)
    }

    /// Sets `self.merged` to the workbook columns in which a merged cell spans several rows. It rereads `bytes` without filling
    /// merged cells and compares the result with `rows`.
    pub(crate) fn note_merged(&mut self, bytes: &[u8], rows: &[Value]) {
        let bare = self.options.contains_key("merged").then(|| self.clone().with("merged", "first").rows(bytes).ok());
        let Some(bare) = bare.flatten() else { return };
        let count = |rows: &[Value], name: &str| rows.iter().filter(|row| !row[name].is_null()).count();
        let names = rows.first().and_then(Value::as_object).into_iter().flat_map(|fields| fields.keys());
        self.merged = names.filter(|name| count(&bare, name) < count(rows, name)).cloned().collect();
    }
}

/// A function that recognizes one format from its bytes. To support another format, add one to the list.
type Sniffer = fn(&[u8]) -> Option<FileFormat>;
const SNIFFERS: &[Sniffer] = &[packed::zip, dbf, tree::xml, tree::json, tree::ndjson, text::table];

/// Guesses a file's format. Field widths cannot be guessed, so for a fixed-width file pass a layout such as `XH:8,HM:30` in
/// `fixed`.
///
/// # Errors
/// Fails if the layout is invalid or no format matches.
pub fn sniff(bytes: &[u8], fixed: Option<&str>) -> Result<FileFormat, Fault> {
    if let Some(layout) = fixed {
        return fixed_width(bytes, layout);
    }
    if bytes.is_empty() {
        return Err(Fault::new(UNKNOWN_FORM, "the file is empty").expected("a file with some rows"));
    }
    SNIFFERS.iter().find_map(|sniffer| sniffer(bytes)).ok_or_else(|| unknown(bytes))
}

/// Guesses the format of every table in a file, such as each sheet of a workbook.
///
/// # Errors
/// Fails in the same cases as [`sniff`].
pub fn tables(bytes: &[u8], fixed: Option<&str>) -> Result<Vec<FileFormat>, Fault> {
    let form = sniff(bytes, fixed)?;
    let sheets = if form.format == "xlsx" && form.member.is_none() { packed::sheets(bytes) } else { Vec::new() };
    Ok(if sheets.is_empty() { vec![form] } else { sheets })
}

fn unknown(bytes: &[u8]) -> Fault {
    let fault = Fault::new(UNKNOWN_FORM, "the file's format is not recognized")
        .expected(format!("one of {}", formats::FORMATS.join(", ")));
    match text::line_length(bytes) {
        Some(length) => fault.hint(format!(
            "all lines have {length} bytes: give the field widths with --fixed NAME:BYTES,NAME:BYTES, adding up to \
             {length} bytes"
        )),
        None => fault.hint("for a fixed-width file, give the field widths with --fixed NAME:BYTES,NAME:BYTES"),
    }
}

fn dbf(bytes: &[u8]) -> Option<FileFormat> {
    let version = matches!(bytes.first()?, 0x02 | 0x03 | 0x30 | 0x31 | 0x32 | 0x43 | 0x83 | 0x8b | 0xcb | 0xf5 | 0xfb);
    let header = usize::from(u16::from_le_bytes([*bytes.get(8)?, *bytes.get(9)?]));
    // Some version bytes are `0`, `1`, `2` and `C`, which can also start a text file. Text never has the zeros of the
    // reserved bytes.
    let has_zeros = bytes.get(..32)?.windows(2).any(|pair| pair == [0, 0]);
    let records = bytes.get(header..).filter(|_| version && has_zeros && header >= 33)?;
    let utf8 = !records.is_ascii() && encoding(records) == "UTF-8";
    let mut form = FileFormat::new("dbf", bytes).with("encoding", if utf8 { "UTF-8" } else { "GBK" });
    if bytes[32..header].as_chunks::<32>().0.iter().take_while(|field| field[0] != 0x0d).any(|field| field[11] == b'M') {
        // dBase stores memos in a .DBT file, which is not supported.
        form = form.with("memo", if matches!(bytes[0], 0x83 | 0x8b | 0xcb) { "none" } else { "fpt" });
    }
    // Software from outside China writes its own Windows code page here.
    let known = matches!(bytes.get(29)?, 0x00 | 0x4d | 0x7a);
    Some(if known { form } else { form.with("code_page", "ignore") })
}

/// Returns the number of distinct non-empty cells in a row.
fn distinct(cells: &[String]) -> usize {
    cells.iter().filter(|cell| !cell.is_empty()).collect::<BTreeSet<_>>().len()
}

/// Returns whether a cell ends in 姓名, 名称, 编号 or 序号 (name or number), words that are common in headers and never occur in
/// values.
fn has_usual_name(cells: &[String]) -> bool {
    cells.iter().any(|cell| ["姓名", "名称", "编号", "序号"].iter().any(|word| cell.ends_with(word)))
}

/// Parses a cell as a year from 1900 to 2099, or returns `None`.
fn year(cell: &str) -> Option<u16> {
    cell.parse().ok().filter(|year| (1900..2100).contains(year))
}

/// Returns whether a row looks like a header:
///
/// - Most columns have a name.
/// - Names contain letters and no long numbers, or are consecutive years.
/// - Names are unique, unless the row is obviously a header. The decoder then reports the duplicates.
/// - It is not a line above the table, such as `填报单位：…`.
fn is_header(cells: &[String]) -> bool {
    let names: Vec<&String> = cells.iter().filter(|cell| !cell.is_empty()).collect();
    let named = |cell: &String| {
        let long = cell.split(|c: char| !c.is_ascii_digit()).any(|digits| digits.len() >= DIGITS);
        !long && cell.len() <= 256 && cell.chars().any(|c| c.is_ascii_alphabetic() || is_ideograph(c))
    };
    let years: Vec<u16> = names.iter().filter_map(|cell| year(cell)).collect();
    let in_order = years.len() > 1 && years.windows(2).all(|pair| pair[0].abs_diff(pair[1]) == 1);
    let by_years = years.len() < names.len() && (in_order || has_usual_name(cells));
    names.len() * 2 > cells.len()
        && (distinct(cells) == names.len() || has_usual_name(cells))
        && names.iter().all(|cell| named(cell) || by_years && year(cell).is_some())
        && names.iter().filter(|cell| cell.trim_end_matches('：').contains('：')).count() * 2 <= names.len()
}

/// Returns whether a cell outside the header says that amounts are in 万元 (10,000 yuan) or a similar multiple, as `单位：万元` or a
/// row of units does. A remark such as `捐款5万元` does not count.
fn has_myriads(rows: &[Vec<String>], header: &[String]) -> bool {
    let is_unit = |word: &str| matches!(word.trim_start_matches("单位").trim_start_matches("人民币"), "万元" | "亿元" | "千元");
    let mut cells = rows.iter().flatten().map(|cell| nfkc(cell));
    cells.any(|cell| cell.split(|c: char| !c.is_alphanumeric()).any(is_unit) && header.iter().all(|name| nfkc(name) != cell))
}

/// Builds a fixed-width format from a layout such as `XH:8,HM:30`. Widths are in bytes.
fn fixed_width(bytes: &[u8], layout: &str) -> Result<FileFormat, Fault> {
    let wrong = || Fault::new(UNKNOWN_FORM, "the layout is invalid").expected("--fixed NAME:BYTES,NAME:BYTES");
    let (mut offset, mut fields, mut names) = (1_i64, Vec::new(), BTreeSet::new());
    for part in layout.split(',') {
        let (name, length) = part.split_once(':').ok_or_else(wrong)?;
        let length: i64 = length.trim().parse().ok().filter(|length| *length > 0).ok_or_else(wrong)?;
        if !names.insert(name.trim()) {
            let fault = Fault::new(UNKNOWN_FORM, format!("the layout names `{}` twice", name.trim()));
            return Err(
                fault.hint("give each field of --fixed a unique name, including fillers: a row keeps only one value per name")
            );
        }
        let mut field = toml::Table::new();
        field.insert("name".to_owned(), name.trim().into());
        field.insert("offset".to_owned(), offset.into());
        field.insert("length".to_owned(), length.into());
        fields.push(Toml::Table(field));
        offset += length;
    }
    let mut record = toml::Table::new();
    record.insert("role".to_owned(), "detail".into());
    record.insert("fields".to_owned(), Toml::Array(fields));
    let form = FileFormat::new("fixed", bytes).with("encoding", encoding(bytes)).with("record_length", offset - 1);
    Ok(form.with("record", vec![Toml::Table(record)]))
}

#[cfg(test)]
mod tests {
    use encoding_rs::GB18030;

    use super::*;

    #[test]
    fn formats_are_detected_from_their_bytes() {
        let gbk = GB18030.encode("编号,姓名\n1,李明\n2,王芳\n").0.into_owned();
        type Case<'a> = (&'a [u8], &'a str, Option<&'a str>, Option<&'a str>);
        let cases: [Case<'_>; 6] = [
            (b"BH\tXM\n1\tA\n", "csv", Some("UTF-8"), Some("\t")),
            (&gbk, "csv", Some("GBK"), Some(",")),
            ("\u{feff}BH;XM\n1;李明\n".as_bytes(), "csv", Some("UTF-8"), Some(";")),
            (b"[{\"a\":1}]", "json", None, None),
            (b"{\"a\":1}\n{\"a\":2}\n", "ndjson", None, None),
            (b"<?xml version='1.0'?><a><b c='1'/></a>", "xml", None, None),
        ];
        for (bytes, format, encoding, delimiter) in cases {
            let form = sniff(bytes, None).unwrap();
            assert_eq!((form.format.as_str(), form.option("encoding"), form.option("delimiter")), (format, encoding, delimiter));
        }
        assert_eq!(sniff(b"{\"data\":[{\"a\":1}]}", None).unwrap().option("items"), Some("/data"));
        assert!(sniff("\u{feff}BH;XM\n".as_bytes(), None).unwrap().bom);
        assert_eq!(encoding(&GB18030.encode("㐀张").0), "GB18030");
    }

    #[test]
    fn reads_headerless_and_fixed_width_rows() {
        let form = sniff(b"1,20170703\n2,20170704\n", None).unwrap();
        assert_eq!(form.rows(b"1,20170703\n2,20170704\n").unwrap()[1]["F2"], "20170704");
        assert_eq!(form.header, ["F1", "F2"]);
        let form = sniff(b"01AB\n02CD\n", Some("XH:2,HM:2")).unwrap();
        assert_eq!(form.rows(b"01AB\n02CD\n").unwrap()[1]["HM"], "CD");
        assert!(sniff(b"01AB", Some("XH")).is_err() && sniff(b"", None).is_err());
    }

    #[test]
    fn detects_the_formats_that_offices_save() {
        let titled = "2017年名册,,,\n编号,姓名,金额,\n1,李明,\"1,200.00\",\n2,王芳,3.00,\n3,张伟,4.00,\n";
        let form = sniff(titled.as_bytes(), None).unwrap();
        assert_eq!((form.option("delimiter"), form.rows(titled.as_bytes()).unwrap().len()), (Some(","), 3));
        assert_eq!(form.options["columns"].as_array().unwrap().len(), 3);
        let commas = "BH;XM;JE\r\n1;李明;12,50\r\n2;王芳;13,50\r\n";
        assert_eq!(sniff(commas.as_bytes(), None).unwrap().option("delimiter"), Some(";"));
        let wide: Vec<u8> = "BH\tXM\r\n1\t李明\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let form = sniff(&wide, None).unwrap();
        assert_eq!((form.option("encoding"), form.option("delimiter"), form.crlf), (Some("UTF-16"), Some("\t"), true));
        assert_eq!(form.rows(&wide).unwrap()[0]["XM"], "李明");
        let nested = br#"{"code":0,"data":{"page":{"n":1},"list":[{"a":1},{"a":2}]}}"#;
        assert_eq!(sniff(nested, None).unwrap().option("items"), Some("/data/list"));
        let tree = b"<q><head><n>2</n></head><body><r no='1'><a>1</a></r><r no='2'><a>2</a></r></body></q>";
        let form = sniff(tree, None).unwrap();
        assert_eq!(form.option("rows"), Some("q/body/r"));
        let records = "00000001LI MING   20170703\r\n00000002WANG FANG 20170704\r\n";
        assert!(sniff(records.as_bytes(), None).unwrap_err().hint.unwrap().contains("26 bytes"));
    }

    #[test]
    fn neither_a_person_nor_a_line_above_the_table_is_the_header() {
        let rows = "R1,郭建军,220171197001010053,,\nR2,何秀兰,无,聋哑,低保\n";
        let header = |above: &str| sniff(format!("{above}{rows}").as_bytes(), None).unwrap().header.join(",");
        assert_eq!(header(""), "F1,F2,F3,F4,F5");
        assert_eq!(header("填报单位：永春镇,,填报人：王德福,日期：2017年7月,\n编号,姓名,号码,男,女\n"), "编号,姓名,号码,男,女");
        assert_eq!(header("基本,基本,证件,甲,乙\n编号：,姓名：,号码：,甲：,女\n"), "编号：,姓名：,号码：,甲：,女");
        assert_eq!(header("乡镇,总人数,户数,男,女\n单位,人,户,人,人\n"), "乡镇,总人数,户数,男,女");
        assert_eq!(header("填报人,王德福,号码,220171197211050029,\n编号,姓名,号码,甲,乙\n"), "编号,姓名,号码,甲,乙");
        let twice = format!("编号,姓名,号码,备注,备注\n{rows}");
        let faults = sniff(twice.as_bytes(), None).unwrap().rows(twice.as_bytes()).unwrap_err();
        assert!(faults[0].message.contains("`备注` twice"), "{faults:?}");
    }

    /// Its first bytes must not be mistaken for a DBF version and header length.
    #[test]
    fn a_long_text_may_begin_with_a_digit() {
        let text = "1,20170703,480.00\n".repeat(2000);
        assert_eq!(sniff(text.as_bytes(), None).unwrap().format, "csv");
    }

    #[test]
    fn years_may_name_columns() {
        let header = |text: &str| sniff(text.as_bytes(), None).unwrap().header.join(",");
        assert_eq!(header("乡镇,2016,2017\n甲乡,1200,1300\n乙乡,3400,3500\n"), "乡镇,2016,2017");
        assert_eq!(header("甲乡,2016,2017\n乙乡,2011,2015\n丙乡,2012,2014\n"), "F1,F2,F3");
    }

    #[test]
    fn rejects_a_layout_with_a_duplicate_field_name() {
        let fault = sniff(b"01AB\n02CD\n", Some("XH:2, XH:2")).unwrap_err();
        assert!(fault.message.contains("`XH` twice"), "{fault:?}");
    }

    /// One row ends in half a character.
    #[test]
    fn a_damaged_row_changes_neither_header_nor_encoding() {
        for (charset, name) in [(GB18030, "GBK"), (encoding_rs::UTF_8, "UTF-8")] {
            let mut bytes = charset.encode("编号,姓名,住址\n1,李明,永春镇\n2,王芳,永春镇").0.into_owned();
            bytes.pop();
            bytes.extend_from_slice(&charset.encode("\n3,张伟,永春镇\n").0);
            let form = sniff(&bytes, None).unwrap();
            assert_eq!((form.option("encoding"), form.header.join(",").as_str()), (Some(name), "编号,姓名,住址"));
            assert_eq!(form.rows(&bytes).unwrap()[0]["姓名"], "李明");
        }
    }

    #[test]
    fn xml_rows_may_contain_deeply_nested_lists() {
        let row = "<r><no>1</no><family><members><member><name>A</name></member></members></family></r>\n";
        let tree = format!("<?xml version='1.0'?>\n<q><body>\n{row}{row}</body></q>");
        let form = sniff(tree.as_bytes(), None).unwrap();
        assert_eq!((form.option("rows"), form.rows(tree.as_bytes()).unwrap().len()), (Some("q/body/r"), 2));
    }

    #[test]
    fn a_wrong_xml_declaration_is_detected_after_empty_lines() {
        let row = "<r><name>李明</name></r>";
        let tree = format!("\r\n\r\n<?xml version='1.0' encoding='UTF-8'?>\n<q>{row}{row}</q>");
        let bytes = GB18030.encode(&tree).0;
        let form = sniff(&bytes, None).unwrap();
        assert_eq!((form.option("declared"), form.rows(&bytes).unwrap().len()), (Some("ignore"), 2));
    }
}
