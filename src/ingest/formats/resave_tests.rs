//! Tests that one table, re-saved in each format the way users, Windows and spreadsheets do, either gives the same rows or is
//! rejected with the cause. Nothing may be misread silently.

use std::io::Cursor;

use encoding_rs::GB18030;
use serde_json::{Value, json};
use simulate::write::{
    dbf::{self, CodePage},
    xlsx::{self, Cell, Sheet},
};
use time::macros::date;

use super::{ENCODING, csv, fixed, open, xml};
use errors::{Code, Fault};
use files::json::{SYNTAX, UTF8};

/// Decodes `bytes` in the named format, with `options` as TOML. Returns the rows, or the error code of the file or of its first
/// bad row.
fn read(format: &str, options: &str, bytes: &[u8]) -> Result<Vec<Value>, Code> {
    let code = |faults: Vec<Fault>| faults[0].code;
    let format = open(format, &options.parse().unwrap()).unwrap();
    format.verify(&mut Cursor::new(bytes.to_vec())).map_err(code)?;
    let mut rows = format.rows(Box::new(Cursor::new(bytes.to_vec()))).map_err(code)?;
    std::iter::from_fn(|| rows.next())
        .map(|row| row.map(|row| plain(row.data.into_json())).map_err(|bad| bad.faults[0].code))
        .collect()
}

/// Trims values and drops unnamed columns, as mapping scripts effectively do.
fn plain(row: Value) -> Value {
    let Value::Object(fields) = row else { return row };
    let fields = fields.into_iter().filter(|(name, _)| !name.is_empty());
    fields.map(|(name, value)| (name, value.as_str().map_or(Value::Null, |text| text.trim().into()))).collect()
}

/// Decodes each re-saved variant of the sample table and panics with the names of the variants that gave an unexpected result.
/// Each form is a name, the file's bytes, and `Ok` for the original rows or the expected error code.
fn check(format: &str, options: &str, forms: &[(&str, Vec<u8>, Result<(), Code>)]) {
    let days = if format == "dbf" { ["20170703", "20170704"] } else { ["2017-07-03", "2017-07-04"] };
    let clean = json!([
        { "BH": "001", "XM": "张伟", "JE": "12.50", "RQ": days[0] },
        { "BH": "002", "XM": "欧阳芳", "JE": "3.00", "RQ": days[1] },
    ]);
    let wrong: Vec<String> = forms
        .iter()
        .filter_map(|(name, bytes, expected)| {
            let found = read(format, options, bytes).map(Value::from);
            let expected = expected.map(|()| clean.clone());
            (found != expected).then(|| format!("{name}: {found:?}"))
        })
        .collect();
    assert!(wrong.is_empty(), "{format}\n{}", wrong.join("\n"));
}

fn gbk(text: &str) -> Vec<u8> {
    GB18030.encode(text).0.into_owned()
}

fn utf16(text: &str) -> Vec<u8> {
    std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect()
}

const SAME: Result<(), Code> = Ok(());
const TABLE: &str = "BH,XM,JE,RQ\r\n001,张伟,12.50,2017-07-03\r\n002,欧阳芳,3.00,2017-07-04\r\n";

#[test]
fn resaved_csv_is_read_identically_or_rejected() {
    let with = |from: &str, to: &str| gbk(&TABLE.replace(from, to));
    let rows = |change: &dyn Fn(&str) -> String| gbk(&TABLE.lines().map(|line| change(line) + "\r\n").collect::<String>());
    let forms = [
        ("as it was", gbk(TABLE), SAME),
        ("with line feeds", with("\r\n", "\n"), SAME),
        ("from a Macintosh", with("\r\n", "\r"), SAME),
        ("without a last line end", gbk(TABLE.trim_end()), SAME),
        ("UTF-8 of Excel", format!("\u{feff}{TABLE}").into_bytes(), SAME),
        ("UTF-8 without a mark", TABLE.as_bytes().to_vec(), Err(ENCODING)),
        ("Unicode text of Excel", utf16(&TABLE.replace(',', "\t")), SAME),
        ("with semicolons", with(",", ";"), SAME),
        ("with tabs", with(",", "\t"), SAME),
        ("with a line for Excel", gbk(&format!("sep=,\r\n{TABLE}")), SAME),
        ("with titles", gbk(&format!("2017年名册,,,\r\n填报单位：民政局,,,\r\n{TABLE}")), SAME),
        ("with empty lines", with("\r\n", "\r\n\r\n"), SAME),
        ("with lines of commas", gbk(&format!("{TABLE},,,\r\n,,,\r\n")), SAME),
        ("with empty rows in quotes", gbk(&format!("{TABLE}\"\",\"\",\"\",\"\"\r\n")), SAME),
        ("with empty columns", rows(&|line| format!("{line},,")), SAME),
        ("in quotes", rows(&|line| format!("\"{}\"", line.replace(',', "\",\""))), SAME),
        ("with spaces", rows(&|line| line.replace(',', " , ")), SAME),
        ("with wide names", with("BH,XM,JE,RQ", "ＢＨ,ＸＭ,ＪＥ,ＲＱ"), SAME),
        ("with small names", with("BH,XM,JE,RQ", "bh,xm,je,rq"), SAME),
        ("in another order", gbk("RQ,XM,BH,JE\r\n2017-07-03,张伟,001,12.50\r\n2017-07-04,欧阳芳,002,3.00\r\n"), SAME),
        ("with a renamed column", with("JE", "金额"), Err(csv::COLUMNS)),
        ("without its header", gbk(TABLE.split_once('\n').unwrap().1), Err(csv::COLUMNS)),
    ];
    check("csv", "columns = ['BH', 'XM', 'JE', 'RQ']", &forms);
}

#[test]
fn resaved_json_is_read_identically_or_rejected() {
    let rows = json!([
        { "BH": "001", "XM": "张伟", "JE": "12.50", "RQ": "2017-07-03" },
        { "BH": "002", "XM": "欧阳芳", "JE": "3.00", "RQ": "2017-07-04" },
    ]);
    let (plain, pretty) = (rows.to_string(), format!("{rows:#}\n"));
    let escaped: String =
        plain.chars().map(|c| if c.is_ascii() { c.to_string() } else { format!("\\u{:04x}", u32::from(c)) }).collect();
    let forms = [
        ("as it was", plain.clone().into_bytes(), SAME),
        ("for people", pretty.clone().into_bytes(), SAME),
        ("from Windows", format!("\u{feff}{}", pretty.replace('\n', "\r\n")).into_bytes(), SAME),
        ("with escapes", escaped.into_bytes(), SAME),
        ("as Unicode of Notepad", utf16(&pretty), SAME),
        ("in GBK", gbk(&plain), Err(UTF8)),
        ("with a comma too many", plain.replace("}]", "},]").into_bytes(), Err(SYNTAX)),
    ];
    check("json", "", &forms);
    let lines: String = rows.as_array().unwrap().iter().map(|row| format!("{row}\n")).collect();
    let forms = [
        ("as it was", lines.clone().into_bytes(), SAME),
        ("from Windows", format!("\u{feff}{}", lines.replace('\n', "\r\n")).into_bytes(), SAME),
        ("with empty lines", lines.replace('\n', "\n\n  \n").into_bytes(), SAME),
        ("without a last line end", lines.trim_end().as_bytes().to_vec(), SAME),
        ("as Unicode of Notepad", utf16(&lines), SAME),
        ("in GBK", gbk(&lines), Err(UTF8)),
    ];
    check("ndjson", "", &forms);
}

#[test]
fn resaved_xml_is_read_identically_or_rejected() {
    let row = |id, name, amount, day| format!("<row><BH>{id}</BH><XM>{name}</XM><JE>{amount}</JE><RQ>{day}</RQ></row>");
    let list =
        format!("<list>{}{}</list>", row("001", "张伟", "12.50", "2017-07-03"), row("002", "欧阳芳", "3.00", "2017-07-04"));
    let declared = |encoding: &str| format!("<?xml version=\"1.0\" encoding=\"{encoding}\"?>\r\n{list}");
    let forms = [
        ("as it was", list.clone().into_bytes(), SAME),
        ("declared", declared("utf-8").into_bytes(), SAME),
        ("from Windows", format!("\u{feff}{}", declared("UTF-8").replace("><", ">\r\n  <")).into_bytes(), SAME),
        ("as Unicode", utf16(&declared("UTF-16")), SAME),
        ("with sections", list.replace("张伟", "<![CDATA[张伟]]>").into_bytes(), SAME),
        ("with references", list.replace("张伟", "&#24352;&#x4f1f;").into_bytes(), SAME),
        ("with remarks", list.replace("<row>", "<!-- row --><row>").into_bytes(), SAME),
        (
            "with prefixes",
            list.replace("</", "<\0")
                .replace('<', "<a:")
                .replace("<a:\0", "</a:")
                .replace("<a:list>", "<a:list xmlns:a='urn:a'>")
                .into_bytes(),
            SAME,
        ),
        ("in GBK, and declared so", gbk(&declared("GBK")), Err(xml::DECLARED)),
        ("in GBK, and not declared", gbk(&list), Err(ENCODING)),
    ];
    check("xml", "rows = 'list/row'", &forms);
}

#[test]
fn resaved_dbf_is_read_identically_or_rejected() {
    const FIELDS: [dbf::Field; 4] = [
        dbf::Field { name: "BH", kind: b'C', length: 6, decimals: 0 },
        dbf::Field { name: "XM", kind: b'C', length: 20, decimals: 0 },
        dbf::Field { name: "JE", kind: b'N', length: 10, decimals: 2 },
        dbf::Field { name: "RQ", kind: b'D', length: 8, decimals: 0 },
    ];
    let mut table = dbf::Table::new(&FIELDS);
    table.push(&["001", "张伟", "12.50", "20170703"].map(str::to_owned), false);
    table.push(&["002", "欧阳芳", "3.00", "20170704"].map(str::to_owned), false);
    let bytes = |page| table.bytes(date!(2017 - 07 - 03), page);
    let whole = bytes(CodePage::Gbk);
    let header = usize::from(u16::from_le_bytes([whole[8], whole[9]]));
    let change = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = whole.clone();
        change(&mut bytes);
        bytes
    };
    // Visual FoxPro stores a database path after the field descriptors.
    let visual = change(&|bytes| {
        bytes[0] = 0x30;
        bytes.splice(header..header, vec![0; 263]);
        let length = u16::try_from(header + 263).unwrap().to_le_bytes();
        bytes[8..10].copy_from_slice(&length);
    });
    let forms = [
        ("as it was", whole.clone(), SAME),
        ("without a code page", bytes(CodePage::Unmarked), SAME),
        ("by Visual FoxPro", visual, SAME),
        (
            "with names in small letters",
            change(&|bytes| (32..header - 1).step_by(32).for_each(|field| bytes[field..field + 2].make_ascii_lowercase())),
            SAME,
        ),
        ("without its end mark", change(&|bytes| bytes.truncate(bytes.len() - 1)), SAME),
        ("with two end marks", change(&|bytes| bytes.push(0x1a)), SAME),
        (
            "padded with zeros",
            // Zero the padding after the two characters of the first name.
            change(&|bytes| bytes[header + 1 + 6 + 4..][..16].fill(0)),
            SAME,
        ),
        ("with the code page of Western Windows", change(&|bytes| bytes[29] = 0x03), Err(super::dbf::CODE_PAGE)),
        ("cut", change(&|bytes| bytes.truncate(bytes.len() - 20)), Err(super::dbf::COUNT)),
    ];
    check("dbf", "columns = ['BH', 'XM', 'JE']", &forms);
}

#[test]
fn resaved_fixed_width_is_read_identically_or_rejected() {
    let record = |id: &str, name: &str, amount: &str, day: &str| {
        let pad = |text: &str, width: usize| [gbk(text), vec![b' '; width - gbk(text).len()]].concat();
        [pad(id, 4), pad(name, 12), pad(amount, 8), pad(day, 12)].concat()
    };
    let records = [record("001", "张伟", "12.50", "2017-07-03"), record("002", "欧阳芳", "3.00", "2017-07-04")];
    let lines = |change: &dyn Fn(&[u8]) -> Vec<u8>, end: &[u8]| -> Vec<u8> {
        records.iter().flat_map(|line| [change(line), end.to_vec()].concat()).collect()
    };
    let whole = lines(&<[u8]>::to_vec, b"\r\n");
    let forms = [
        ("as it was", whole.clone(), SAME),
        ("with line feeds", lines(&<[u8]>::to_vec, b"\n"), SAME),
        ("without a last line end", whole[..whole.len() - 2].to_vec(), SAME),
        ("without blanks at line ends", lines(&|line| line.trim_ascii_end().to_vec(), b"\r\n"), SAME),
        ("with more of them", lines(&|line| [line, b"   "].concat(), b"\r\n"), SAME),
        ("with lines of blanks", [&whole[..], b"      \r\n\r\n"].concat(), SAME),
        ("with the end mark of DOS", [&whole[..], b"\x1a"].concat(), SAME),
        ("in UTF-8", GB18030.decode(&whole).0.as_bytes().to_vec(), Err(ENCODING)),
        ("with a mark of UTF-8", [b"\xef\xbb\xbf", GB18030.decode(&whole).0.as_bytes()].concat(), Err(ENCODING)),
        (
            "with tabs for blanks",
            lines(&|line| gbk(&GB18030.decode(line).0.replace("    ", "\t")), b"\r\n"),
            Err(fixed::RECORD_LENGTH),
        ),
    ];
    let fields = "record = [{ fields = [{ name = 'BH', offset = 1, length = 4 }, { name = 'XM', offset = 5, length = 12 }, \
                  { name = 'JE', offset = 17, length = 8 }, { name = 'RQ', offset = 25, length = 12 }] }]";
    check("fixed", fields, &forms);
}

#[test]
fn resaved_workbook_is_read_identically_or_rejected() {
    const COLUMNS: [&str; 4] = ["BH", "XM", "JE", "RQ"];
    let text = |text: &str| Cell::text(text);
    let sheet = |titles: &[&str], columns: &[&str], rows: [[Cell; 4]; 2], below: Vec<Vec<Cell>>| {
        let mut sheet = Sheet::new("名册", titles, columns);
        rows.into_iter().map(|row| row.into_iter().collect()).chain(below).for_each(|row| {
            sheet.push(row);
        });
        xlsx::bytes(&[sheet]).unwrap()
    };
    let rows = || {
        [
            [text("001"), text("张伟"), text("12.50"), text("2017-07-03")],
            [text("002"), text("欧阳芳"), text("3.00"), text("2017-07-04")],
        ]
    };
    let dated = || {
        let [[a, b, c, _], [d, e, f, _]] = rows();
        [[a, b, c, Cell::Date(date!(2017 - 07 - 03))], [d, e, f, Cell::Date(date!(2017 - 07 - 04))]]
    };
    let blank = || vec![Cell::Blank, Cell::Blank, Cell::Blank, Cell::Blank];
    let forms = [
        ("as it was", sheet(&[], &COLUMNS, rows(), vec![]), SAME),
        ("with titles", sheet(&["2017年名册", "填报单位：民政局"], &COLUMNS, rows(), vec![]), SAME),
        ("with real dates", sheet(&[], &COLUMNS, dated(), vec![]), SAME),
        ("with empty rows", sheet(&[], &COLUMNS, rows(), vec![blank(), blank()]), SAME),
        ("with wide names", sheet(&[], &["ＢＨ", "Ｘ Ｍ", "JE ", "RQ"], rows(), vec![]), SAME),
        ("with a total", sheet(&[], &COLUMNS, rows(), vec![vec![text("合计"), Cell::Blank, text("15.50"), Cell::Blank]]), SAME),
        ("with a remark below", sheet(&[], &COLUMNS, rows(), vec![vec![text("联系人：王某")]]), SAME),
        ("with a renamed column", sheet(&[], &["BH", "姓名", "JE", "RQ"], rows(), vec![]), Err(super::xlsx::HEADER)),
        ("as a web page", web_page().into_bytes(), SAME),
        ("as text with tabs", gbk(&TABLE.replace(',', "\t")), SAME),
    ];
    check("xlsx", "columns = ['BH', 'XM', 'JE', 'RQ']\nkey = ['BH']", &forms);
}

fn web_page() -> String {
    let row = |line: &str| format!("<tr><td>{}</td></tr>", line.replace(',', "</td><td>"));
    format!("<html><body><table>{}</table></body></html>", TABLE.lines().map(row).collect::<String>())
}
