use std::io::{Cursor, Write};

use serde_json::json;
use time::macros::date;
use zip::{CompressionMethod, ZipWriter, write::SimpleFileOptions};

use super::*;
use crate::{ROW_TOO_LONG, csv};
use simulate::write::xlsx::{Cell, Sheet, bytes};

mod damaged;
mod office_layouts;
mod writers;

const OPTIONS: &str = "columns = ['姓名', '身份证号', '日期']\ntext = ['身份证号']\ndates = ['日期']\nmerged = 'fill'\n";

type Read = Result<serde_json::Value, (u64, Vec<Code>)>;

fn xlsx(options: &str) -> Xlsx {
    Xlsx::new(&options.parse().unwrap()).unwrap()
}

fn read(options: &str, book: &[u8]) -> Vec<Read> {
    let mut rows = xlsx(options).rows(Box::new(Cursor::new(book.to_vec()))).unwrap();
    std::iter::from_fn(|| rows.next())
        .map(|row| {
            row.map(|row| row.data.into_json()).map_err(|bad| (bad.number, bad.faults.iter().map(|fault| fault.code).collect()))
        })
        .collect()
}

fn verify(options: &str, book: &[u8]) -> Result<u64, Code> {
    xlsx(options).verify(&mut Cursor::new(book)).map_err(|faults| faults[0].code)
}

fn ledger() -> Sheet {
    Sheet::new("近亲属", &["某县 2017 年备案台账", "填报单位：民政局"], &["姓 名", "身份证号", "日期", "金额"])
}

fn row(name: &str, id: Cell, day: Cell, amount: Cell) -> Vec<Cell> {
    vec![Cell::text(name), id, day, amount]
}

/// Builds a workbook from the raw XML of one sheet and extra parts.
fn raw(sheet: &str, more: &[(&str, &[u8])]) -> Vec<u8> {
    const TYPE: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
    const MAIN: &str = "http://schemas.openxmlformats.org/spreadsheetml/2006/main";
    let relations = |kind: &str, target: &str| {
        format!(
            r#"<Relationships xmlns="http://schemas.openxmlformats.org/package/2006/relationships"><Relationship Id="rId1" Type="{TYPE}/{kind}" Target="{target}"/></Relationships>"#
        )
    };
    let book = format!(
        r#"<workbook xmlns="{MAIN}" xmlns:r="{TYPE}"><sheets><sheet name="S" sheetId="1" r:id="rId1"/></sheets></workbook>"#
    );
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    let parts = [
        ("_rels/.rels", relations("officeDocument", "xl/workbook.xml").into_bytes()),
        ("xl/workbook.xml", book.into_bytes()),
        ("xl/_rels/workbook.xml.rels", relations("worksheet", "worksheets/sheet1.xml").into_bytes()),
        ("xl/worksheets/sheet1.xml", sheet.as_bytes().to_vec()),
    ];
    let more = more.iter().map(|(name, bytes)| (*name, bytes.to_vec()));
    for (name, bytes) in parts.into_iter().chain(more) {
        zip.start_file(name, SimpleFileOptions::default().compression_method(CompressionMethod::Deflated)).unwrap();
        zip.write_all(&bytes).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// Like `raw`, with a styles part.
fn raw_styled(sheet: &str, styles: &str) -> Vec<u8> {
    raw(sheet, &[("xl/styles.xml", styles.as_bytes())])
}

fn sheet(cells: &str) -> String {
    format!(
        r#"<worksheet><sheetData><row r="1"><c r="A1" t="inlineStr"><is><t>A</t></is></c></row>{cells}</sheetData></worksheet>"#
    )
}

#[test]
fn titles_are_skipped_and_every_value_is_a_string() {
    let mut book = ledger();
    book.push(row("张三", Cell::text("220171197001010053"), Cell::Date(date!(2017 - 07 - 03)), Cell::Number(480.1)));
    book.push(row("李四", Cell::text("220171197001010053"), Cell::Serial(date!(2016 - 02 - 29)), Cell::Number(0.1 + 0.2)));
    book.push(row(" ", Cell::Blank, Cell::Blank, Cell::Blank));
    book.push(row("王五", Cell::Blank, Cell::text("2017年7月3日"), Cell::Formula("1+1".into(), "2".into())));
    let book = bytes(&[Sheet::new("说明", &["空"], &["x"]), book]).unwrap();
    let options = format!("{OPTIONS}sheet = 2");
    let rows = read(&options, &book);
    let expected = [
        Ok(json!({"姓名": "张三", "身份证号": "220171197001010053", "日期": "2017-07-03", "金额": "480.1"})),
        Ok(json!({"姓名": "李四", "身份证号": "220171197001010053", "日期": "2016-02-29", "金额": "0.3"})),
        Ok(json!({"姓名": "王五", "身份证号": null, "日期": "2017年7月3日", "金额": "2"})),
    ];
    assert_eq!(rows, expected);
    assert_eq!(verify(&options, &book), Ok(3));
    assert_eq!(read(&format!("{OPTIONS}sheet = '近 亲属'"), &book), expected);
}

#[test]
fn rows_have_the_numbers_excel_shows() {
    let mut book = ledger();
    assert_eq!(book.push(row("张三", Cell::Blank, Cell::Blank, Cell::Blank)), 4);
    let book = bytes(&[book]).unwrap();
    let decoded = xlsx(OPTIONS).rows(Box::new(Cursor::new(book))).unwrap().next().unwrap().unwrap();
    assert_eq!((decoded.number, &decoded.meta["sheet"]), (4, &json!("近亲属")));
}

#[test]
fn number_with_lost_digits_rejects_its_row() {
    let mut book = ledger();
    book.push(row("张三", Cell::Number(220_171_197_001_010_053.0), Cell::Blank, Cell::Blank));
    book.push(row("李四", Cell::text("220171197001010053"), Cell::Blank, Cell::Number(6_217_990_220_171_234_560.0)));
    book.push(row("王五", Cell::Number(220_171_700_101_005.0), Cell::Blank, Cell::Number(220_171_700_101_005.0)));
    book.push(row("赵六", Cell::Number(22_017_170_010_100.0), Cell::Blank, Cell::Number(220_171_001_001.0)));
    book.push(row("钱七", Cell::Blank, Cell::Formula("1/0".into(), "#DIV/0!".into()), Cell::Blank));
    let rows = read(OPTIONS, &bytes(&[book]).unwrap());
    assert_eq!(rows[0], Err((4, vec![DIGITS])));
    assert_eq!(rows[1], Err((5, vec![DIGITS])));
    assert_eq!(rows[2], Err((6, vec![DIGITS])));
    assert_eq!(rows[3].as_ref().unwrap()["金额"], "220171001001");
    assert_eq!(rows[4], Err((8, vec![CELL_ERROR])));
}

#[test]
fn merged_cells_are_filled_down_when_configured() {
    let mut book = ledger();
    for (name, amount) in [("张三", 1.0), ("", 2.0), ("李四", 3.0)] {
        book.push(row(name, Cell::Blank, Cell::Blank, Cell::Number(amount)));
    }
    book.rows[1][0] = Cell::Blank;
    book.merged.push((0, 1, 0));
    let book = bytes(&[book]).unwrap();
    let names = |options: &str| -> Vec<serde_json::Value> {
        read(options, &book).into_iter().map(|row| row.unwrap()["姓名"].clone()).collect()
    };
    assert_eq!(names(OPTIONS), [json!("张三"), json!("张三"), json!("李四")]);
    assert_eq!(names(&OPTIONS.replace("fill", "first")), [json!("张三"), json!(null), json!("李四")]);
}

#[test]
fn header_errors_do_not_quote_filled_in_values() {
    let twice = bytes(&[Sheet::new("S", &[], &["户主", "王芳", "填报人", "王芳"])]).unwrap();
    let near = bytes(&[Sheet::new("S", &[], &["户主", "填报人：王芳"])]).unwrap();
    for book in [twice, near] {
        let faults = xlsx("columns = ['户主', '填报人']").verify(&mut Cursor::new(book.as_slice())).unwrap_err();
        assert!(faults.iter().all(|fault| !fault.to_string().contains("王芳")), "{faults:?}");
    }
}

#[test]
fn missing_sheets_and_headers_have_error_codes() {
    let book = bytes(&[ledger()]).unwrap();
    assert_eq!(verify(OPTIONS, &book), Ok(0));
    assert_eq!(verify(&format!("{OPTIONS}sheet = 2"), &book), Err(SHEET));
    assert_eq!(verify("columns = ['姓名', '性别']", &book), Err(HEADER));
    let twice = bytes(&[Sheet::new("S", &[], &["姓名", "身份证号", "日期", "日 期"])]).unwrap();
    assert_eq!(verify(OPTIONS, &twice), Err(csv::COLUMNS));
    for (bytes, code) in [(&b"PK"[..], inflate::BROKEN), (b"", inflate::BROKEN), (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", BROKEN)] {
        assert_eq!(verify(OPTIONS, bytes), Err(code));
    }
    assert_eq!(Xlsx::new(&"sheet = 0".parse().unwrap()).err().unwrap().len(), 2);
}

#[test]
fn malicious_workbooks_are_rejected_before_opening() {
    let options = "columns = ['A']";
    assert_eq!(verify(options, &raw(&sheet(r#"<row r="2"><c r="A2"><v>1</v></c></row>"#), &[])), Ok(1));
    let lone = sheet(r#"<row r="1048576"><c r="XFD1048576"><v>1</v></c></row>"#);
    let formatted = sheet(r#"<row r="1048576"><c r="XFD1048576" s="0"/></row>"#);
    let false_dimension = sheet("").replace("<sheetData>", r#"<dimension ref="A1:XFD1048576"/><sheetData>"#);
    let attributes: String = (0..80_000).map(|number| format!(" a{number}=\"\"")).collect();
    let laughs = format!(
        "<!DOCTYPE x [<!ENTITY a \"ha\"><!ENTITY b \"&a;&a;\">]>{}",
        sheet("<row r=\"2\"><c r=\"A2\" t=\"inlineStr\"><is><t>&b;</t></is></c></row>")
    );
    let many = "<si><t/></si>".repeat(1_000_001);
    let styles = format!("<styleSheet><cellXfs>{}</cellXfs></styleSheet>", "<xf/>".repeat(200_001));
    let cells = "<c><v>1</v></c>".repeat(1_000_001);
    let cases: Vec<(&str, Vec<u8>, Result<u64, Code>)> = vec![
        ("lone cell", raw(&lone, &[]), Err(inflate::LIMIT)),
        ("formatted cell", raw(&formatted, &[]), Ok(0)),
        ("dimension", raw(&false_dimension, &[]), Ok(0)),
        ("attributes", raw(&sheet(&format!("<row{attributes}></row>")), &[]), Err(inflate::LIMIT)),
        ("laughs", raw(&laughs, &[]), Err(SCRIPT)),
        ("strings", raw(&sheet(""), &[("xl/sharedStrings.xml", many.as_bytes())]), Err(inflate::LIMIT)),
        ("styles", raw(&sheet(""), &[("xl/styles.xml", styles.as_bytes())]), Err(inflate::LIMIT)),
        ("cells", raw(&sheet(&format!("<row>{cells}</row>")), &[]), Err(inflate::LIMIT)),
        ("zeros", raw(&sheet(""), &[("xl/media/image1.png", &vec![0; 80 << 20])]), Err(inflate::LIMIT)),
        ("depth", raw(&sheet(&"<row>".repeat(10_000)), &[]), Err(inflate::LIMIT)),
        ("not a sheet", raw("<x/>", &[]), Err(BROKEN)),
        ("cut", raw(&sheet("")[..80], &[]), Err(BROKEN)),
    ];
    for (name, book, expected) in cases {
        let started = std::time::Instant::now();
        assert_eq!(verify(options, &book), expected, "{name}");
        assert!(started.elapsed().as_secs() < 5, "{name}");
    }
}

#[test]
fn repeated_long_shared_string_rejects_only_its_row() {
    let text = "张".repeat(10_000);
    let columns = ["A", "B", "C", "D"];
    let mut book = Sheet::new("S", &[], &columns);
    book.push(columns.map(|_| Cell::text(text.as_str())).to_vec());
    book.push(vec![Cell::text("x")]);
    let rows = read("columns = ['A']", &bytes(&[book]).unwrap());
    assert_eq!(rows, [Err((2, vec![ROW_TOO_LONG])), Ok(json!({"A": "x", "B": null, "C": null, "D": null}))]);
}

/// Written by Python's xlwt: a title, a header, a date over two rows.
const OLD: &[u8] = include_bytes!("old.xls");

#[test]
fn xls_workbook_is_read_like_xlsx() {
    let rows = read(OPTIONS, OLD);
    let first = json!({"姓名": "王建国", "身份证号": "220171197001010053", "日期": "2004-07-03", "金额": "480.1"});
    let second = json!({"姓名": "金哲洙", "身份证号": "220171197211050029", "日期": "2004-07-03", "金额": "12"});
    assert_eq!(rows, [Ok(first), Ok(second)]);
    assert_eq!(verify(OPTIONS, OLD), Ok(2));
    assert_eq!(verify("columns = ['X']", OLD), Err(HEADER));
    assert_eq!(verify(&format!("{OPTIONS}last_column = 3"), OLD), Err(inflate::LIMIT));
    assert_eq!(verify(&format!("{OPTIONS}cell_limit = 5"), OLD), Err(inflate::LIMIT));
    for cut in [8, 600, OLD.len() / 2, OLD.len() - 1000] {
        assert_eq!(verify(OPTIONS, &OLD[..cut]), Err(BROKEN), "{cut}");
    }
}

/// Cells that are empty in the lower line of a header take their name from the upper line.
#[test]
fn a_header_may_have_two_lines() {
    let mut sheet = Sheet::new("S", &["某县台账"], &["姓名", "身份", "", "金额"]);
    let texts = |cells: [&str; 4]| cells.map(|cell| if cell.is_empty() { Cell::Blank } else { Cell::text(cell) }).to_vec();
    sheet.push(texts(["", "身份证号", "日期", ""]));
    sheet.push(texts(["张三", "220171197001010053", "2017-07-03", "5"]));
    let expected = json!({"姓名": "张三", "身份证号": "220171197001010053", "日期": "2017-07-03", "金额": "5"});
    assert_eq!(read("columns = ['姓名', '身份证号', '日期']", &bytes(&[sheet]).unwrap()), [Ok(expected)]);
}

proptest::proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig::with_cases(64))]
    #[test]
    fn damaged_workbook_is_rejected_or_yields_its_verified_row_count(at in 0usize..10_000, byte in proptest::num::u8::ANY, cut in 0usize..20_000) {
        let mut book = ledger();
        book.push(row("张三", Cell::text("1"), Cell::Date(date!(2017 - 07 - 03)), Cell::Number(1.0)));
        let mut book = bytes(&[book]).unwrap();
        let at = at % book.len();
        book[at] = byte;
        book.truncate(cut.max(at));
        if let Ok(records) = verify(OPTIONS, &book) {
            proptest::prop_assert_eq!(read(OPTIONS, &book).len() as u64, records);
        }
    }
}

/// Codes that lose their leading zeros no longer match those of other systems.
#[test]
fn zero_padded_number_format_keeps_leading_zeros() {
    let styles = r#"<styleSheet><numFmts><numFmt numFmtId="165" formatCode="000000"/><numFmt numFmtId="166" formatCode="0.00"/></numFmts>
        <cellXfs><xf numFmtId="0"/><xf numFmtId="165"/><xf numFmtId="166"/></cellXfs></styleSheet>"#;
    let rows = r#"<row r="2"><c r="A2" s="1"><v>1</v></c></row><row r="3"><c r="A3" s="2"><v>480.5</v></c></row>
        <row r="4"><c r="A4" s="1" t="str"><v>x</v></c></row><row r="5"><c r="A5" s="1"><v>2201711970010100</v></c></row>"#;
    let book = raw_styled(&sheet(rows), styles);
    let expected = [Ok(json!({"A": "000001"})), Ok(json!({"A": "480.5"})), Ok(json!({"A": "x"})), Err((5, vec![DIGITS]))];
    assert_eq!(read("columns = ['A']", &book), expected);
}

/// An uncalculated formula must not be read as an empty cell.
#[test]
fn formula_without_a_cached_result_rejects_its_row() {
    let rows = r#"<row r="2"><c r="A2"><f>30+10</f><v/></c></row><row r="3"><c r="A3"><f>30+10</f><v>40</v></c></row>
        <row r="4"><c r="A4"><f>SUM(1)</f></c></row><row r="5"><c r="A5" t="str"><f>""</f><v></v></c></row><row r="6"><c r="A6"><v>7</v></c></row>"#;
    let expected = [Err((2, vec![CELL_ERROR])), Ok(json!({"A": "40"})), Err((4, vec![CELL_ERROR])), Ok(json!({"A": "7"}))];
    assert_eq!(read("columns = ['A']", &raw(&sheet(rows), &[])), expected);
}

/// XlsxWriter and its Rust port store 0 as the result of every formula.
#[test]
fn cached_zero_is_trusted_only_from_a_writer_that_calculates() {
    let mut book = rust_xlsxwriter::Workbook::new();
    book.add_worksheet().write(0, 0, "A").unwrap().write_formula(1, 0, "=50+8").unwrap().write(2, 0, 0).unwrap();
    assert_eq!(read("columns = ['A']", &book.save_to_buffer().unwrap()), [Err((2, vec![CELL_ERROR])), Ok(json!({"A": "0"}))]);
    let (mut days, day) = (rust_xlsxwriter::Workbook::new(), rust_xlsxwriter::Format::new().set_num_format("yyyy-mm-dd"));
    days.add_worksheet().write(0, 0, "A").unwrap().write_formula_with_format(1, 0, "=DATE(2017,7,3)", &day).unwrap();
    assert_eq!(
        read("columns = ['A']", &days.save_to_buffer().unwrap()),
        [Err((2, vec![CELL_ERROR]))],
        "an uncalculated date must not be read as 00:00:00"
    );
    let computed = sheet(r#"<row r="2"><c r="A2"><f>8-8</f><v>0</v></c></row>"#);
    assert_eq!(read("columns = ['A']", &raw(&computed, &[])), [Ok(json!({"A": "0"}))]);
}

#[test]
fn year_or_day_count_is_not_a_date_serial() {
    let rows = r#"<row r="2"><c r="A2"><v>2017.7</v></c></row><row r="3"><c r="A3"><v>30</v></c></row><row r="4"><c r="A4"><v>9000</v></c></row>"#;
    let expected = ["2017.7", "30", "1924-08-21"].map(|text| Ok(json!({"A": text})));
    assert_eq!(read("columns = ['A']\ndates = ['A']", &raw(&sheet(rows), &[])), expected);
}

/// The number 2017.1 may be January or October.
#[test]
fn ambiguous_numeric_month_is_rejected() {
    let rows = r#"<row r="2"><c r="A2"><v>2017.1</v></c></row><row r="3"><c r="A3" t="str"><v>2017.1</v></c></row>"#;
    let expected = [Err((2, vec![DIGITS])), Ok(json!({"A": "2017.1"}))];
    assert_eq!(read("columns = ['A']\ndates = ['A']", &raw(&sheet(rows), &[])), expected);
}

/// The sheets are read in order, and each sheet's row numbers get their own offset.
#[test]
fn a_pattern_reads_many_sheets_as_one() {
    let month = |name: &str, amount: f64| {
        let mut month = Sheet::new(name, &[], &["姓名", "身份证号", "日期", "金额"]);
        month.push(row(name, Cell::Blank, Cell::Blank, Cell::Number(amount)));
        month
    };
    let book = bytes(&[month("1月", 1.0), Sheet::new("说明", &["空"], &["x"]), month("2月", 2.0)]).unwrap();
    for pattern in ["*", "*月", "?月"] {
        let format = xlsx(&format!("{OPTIONS}sheet = '{pattern}'"));
        let mut rows = format.rows(Box::new(Cursor::new(book.clone()))).unwrap();
        let rows: Vec<_> = std::iter::from_fn(|| rows.next()).map(|row| row.unwrap()).collect();
        let sheets: Vec<&str> = rows.iter().map(|row| row.meta["sheet"].as_str().unwrap()).collect();
        assert_eq!((sheets, rows[0].number, rows.len()), (vec!["1月", "2月"], 2, 2), "{pattern}");
        assert!(rows[1].number > 10_000_000 && rows[1].number % 10_000_000 == 2);
    }
    assert_eq!(verify(&format!("{OPTIONS}sheet = '3*'"), &book), Err(SHEET));
    // A sheet with a renamed column is rejected, not skipped as unrelated.
    let changed = Sheet::new("3月", &[], &["姓名", "身份证", "日期"]);
    assert_eq!(verify(&format!("{OPTIONS}sheet = '*'"), &bytes(&[month("1月", 1.0), changed]).unwrap()), Err(HEADER));
}

/// Decodes a county's list of welfare centres. Returns each row's name or rejected row number, and the number of skipped rows.
fn centres(below: &[[&str; 5]]) -> (Vec<Result<String, u64>>, u64) {
    let mut sheet = Sheet::new("S", &["某县台账"], &["乡镇", "名称", "床位", "入住", "负责人"]);
    let cells = |texts: &[&str; 5]| -> Vec<Cell> {
        let cell =
            |text: &str| text.parse().map_or_else(|_| if text.is_empty() { Cell::Blank } else { Cell::text(text) }, Cell::Number);
        texts.iter().map(|text| cell(text)).collect()
    };
    for row in below {
        sheet.push(cells(row));
    }
    let mut rows = xlsx("columns = ['乡镇', '名称', '床位']\nkey = ['乡镇', '名称']")
        .rows(Box::new(Cursor::new(bytes(&[sheet]).unwrap())))
        .unwrap();
    let found = std::iter::from_fn(|| rows.next())
        .map(|row| {
            row.map(|row| row.data.text("名称").unwrap_or_default().to_owned()).map_err(|bad| {
                assert_eq!(bad.faults[0].code, NO_RECORD);
                bad.number
            })
        })
        .collect();
    (found, rows.skipped_rows())
}

/// Neither `全县合计` nor the form author's phone number may become a welfare centre.
#[test]
fn totals_and_remarks_are_skipped() {
    let (a, b) = (["甲乡", "A", "60", "41", "张三"], ["乙乡", "B", "30", "20", "李四"]);
    let record = |name: &str| Ok(name.to_owned());
    for total in [
        ["", "全县合计", "90", "61", ""],
        ["以上汇总", "", "90", "61", ""],
        ["全县", "", "90", "61", ""],
        ["", "平均", "45", "30.5", ""],
        ["累计", "", "1234", "", ""],
        ["", "共计", "2", "", ""],
        ["乙乡", "小 计", "90", "61", ""],
        ["合计", "全县", "90", "61", ""],
        ["联系人：李明 电话：0431-1234567", "", "", "", ""],
        ["单位负责人：王芳", "", "", "填表人：李明", ""],
        ["乡镇", "名称", "床位", "入住", "负责人"],
    ] {
        assert_eq!(centres(&[a, b, total]), (vec![record("A"), record("B")], 1), "{total:?}");
    }
    // Subtotals between the rows, and a grand total followed by a note.
    let (small, note) = (["甲乡小计", "", "60", "41", ""], ["注：含临时床位", "", "", "", ""]);
    let sub = ["乙乡小计", "", "30", "20", ""];
    assert_eq!(centres(&[a, small, b, sub, ["全县合计", "", "90", "61", ""], note]), (vec![record("A"), record("B")], 4));
    assert_eq!(centres(&[["合计", "", "90", "61", ""], a, b]).0, [record("A"), record("B")], "a total above the rows");
    let beside_its_township = ["乙乡", "小计", "30", "20", ""];
    assert_eq!(centres(&[a, beside_its_township, b]), (vec![record("A"), record("B")], 1), "above its group");
}

/// A record is kept whatever its numbers are. A row that is neither a record nor a total becomes a dead letter.
#[test]
fn a_record_that_looks_like_a_total_is_kept() {
    let (a, b) = (["甲乡", "A", "60", "41", "张三"], ["乙乡", "B", "30", "20", "李四"]);
    for last in [
        ["丙乡", "C", "90", "61", ""],
        ["丙乡", "C", "90", "61", "王五"],
        ["", "C", "60", "41", "王五"],
        ["丙乡", "C", "", "", ""],
        ["丙乡", "C", "", "注：新建", ""],
        ["县统计局", "C", "45", "7", "王五"],
        ["王平均", "C", "45", "7", "王五"],
    ] {
        assert_eq!(centres(&[a, b, last]).0.last(), Some(&Ok("C".to_owned())), "{last:?}");
    }
    for lost in [["", "", "12", "", ""], ["", "0431-1234567", "", "", ""]] {
        assert_eq!(centres(&[a, lost, b]).0, [Ok("A".into()), Err(4), Ok("B".into())], "{lost:?}");
    }
    // A person without a key whose amount equals the sum of two others is not skipped as a total.
    assert_eq!(centres(&[a, b, ["", "", "90", "", "王五"]]), (vec![Ok("A".into()), Ok("B".into()), Err(5)], 0));
}

/// Web systems export HTML, text and XML with a workbook extension.
#[test]
fn html_text_and_xml_with_a_workbook_extension_are_read() {
    let expected = [
        Ok(json!({"编号": "0001", "姓名": "张三", "身份证号": "220171197001010053", "金额": "480.00"})),
        Ok(json!({"编号": "0002", "姓名": "李&四", "身份证号": "22017119900303009X", "金额": null})),
    ];
    let options = "columns = ['编号', '身份证号']\ntext = ['身份证号']\nmerged = 'fill'\nsheet = '名册'";
    let page = "<html><head><style>td{a:b}</style></head><body><table><tr><td>x</td></tr></table><!-- <td> --><TABLE border=1>\
        <tr><th colspan=4>名册<tr><th>编号<th>姓名</th><th>身份证号</th><th>金额</th></tr>\
        <tr><td style='a'>0001</td><td>张三</td><td>220171197001010053</td><td>480.00</td></tr>\
        <tr><td>0002<td>李&amp;&#22235;<td>22017119900303009X<td>&nbsp;</table></body></html>";
    let text =
        "编号\t姓名\t身份证号\t金额\r\n0001\t张三\t=\"220171197001010053\"\t480.00\r\n0002\t李&四\t22017119900303009X\t\r\n";
    let excel = "<?xml version='1.0'?><Workbook xmlns:ss='urn:schemas-microsoft-com:office:spreadsheet'><Worksheet ss:Name='S'><Table>\
        <Row><Cell><Data ss:Type='String'>编号</Data></Cell><Cell><Data>姓名</Data></Cell><Cell ss:Index='3'><Data>身份证号</Data></Cell><Cell><Data>金额</Data></Cell></Row>\
        <Row ss:Index='4'><Cell><Data>0001</Data></Cell><Cell><Data>张三</Data></Cell><Cell><Data>220171197001010053</Data></Cell><Cell><Data>480.00</Data></Cell></Row>\
        <Row><Cell><Data>0002</Data></Cell><Cell><Data>李&amp;四</Data></Cell><Cell><Data>22017119900303009X</Data></Cell></Row></Table></Worksheet></Workbook>";
    for text in [page, text, excel] {
        let gbk = encoding_rs::GBK.encode(text).0.into_owned();
        let wide: Vec<u8> = std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes().to_vec(), gbk, wide] {
            assert_eq!(read(options, &bytes), expected, "{text}");
        }
    }
    let lost = text.replace("=\"220171197001010053\"", "2.20171E+17");
    assert_eq!(read(options, lost.as_bytes())[0], Err((2, vec![DIGITS])));
    assert_eq!(verify(options, "编号,名称\n1,2\n".as_bytes()), Err(HEADER));
    for text in ["MIME-Version: 1.0\nX: y", "Dear Sir", "<html><p>no table</html>"] {
        let fault = xlsx(options).verify(&mut Cursor::new(text)).unwrap_err().remove(0);
        assert!(fault.code == BROKEN && fault.message.contains("with a workbook extension"), "{fault}");
    }
}

/// Returns the key and amount of each row as one string.
fn amounts(options: &str, text: &str) -> String {
    let rows = read(&format!("columns = ['NO', 'JE']\n{options}"), text.as_bytes()).into_iter().map(Result::unwrap);
    rows.map(|row| format!("{}={} ", row["NO"].as_str().unwrap(), row["JE"].as_str().unwrap_or_default())).collect()
}

#[test]
fn all_rows_of_html_tables_are_read() {
    let (head, a, b) = ("<table><tr><th>NO<th>JE</th>", "<tr><td>A<td>1</td>", "<tr><td>B<td><2</td>");
    for page in [
        format!("{head}{a}</table><p>2</p>{head}{b}</table>"),
        format!("{head}{a}{head}{b}"),
        format!("{head}</table><table>{a}{b}</table>"),
        format!("{head}<tr><td>A<td><table><tr><td><td>1</table>{b}</table>"),
        format!("<table><tr><td>menu<td>{head}{a}{b}</table><tr><td>x<td>y</table>"),
        format!("{head}{a}</table>{b}"),
        format!("{head}{a}{b}</table><table><tr><td>x<td>y</table>"),
    ] {
        assert_eq!(amounts("", &page), "A=1 B=<2 ", "{page}");
    }
}

#[test]
fn spreadsheetml_sheets_cdata_and_comments_are_handled() {
    let sheet = |name: &str| {
        format!(
            "<Worksheet ss:Name='{name}'><Table><Row><Cell><Data>NO</Data></Cell><Cell><Data>JE</Data></Cell></Row><Row>\
             <Cell><Data><![CDATA[{name}]]></Data></Cell><Cell><Data>48</Data><Comment><ss:Data>2</ss:Data></Comment></Cell></Row></Table></Worksheet>"
        )
    };
    let book = format!(
        "<Workbook><Styles><Style ss:ID='a'/></Styles><Worksheet ss:Name='空'></Worksheet>{}{}</Workbook>",
        sheet("甲"),
        sheet("乙")
    );
    for (wanted, rows) in [("1", "甲=48 "), ("2", "甲=48 "), ("3", "乙=48 "), ("'乙'", "乙=48 "), ("'*'", "甲=48 乙=48 ")]
    {
        assert_eq!(amounts(&format!("sheet = {wanted}"), &book), rows);
    }
}

/// Deleting a row often leaves `#REF!` in the numbering below it.
#[test]
fn errors_in_ignored_columns_do_not_reject_rows() {
    let mut sheet = ledger();
    for amount in [Cell::Formula("A1+1".into(), "#REF!".into()), Cell::Number(6.2e18)] {
        sheet.rows.push(row("张三", Cell::text("220171197001010053"), Cell::text("2017-07-03"), amount));
    }
    let book = bytes(&[sheet]).unwrap();
    let amounts = |more: &str| -> Vec<_> {
        let rows = read(&format!("{OPTIONS}{more}"), &book).into_iter();
        rows.map(|row| row.map(|row| row["金额"].clone()).map_err(|(_, codes)| codes)).collect()
    };
    assert_eq!(amounts("ignore = ['金额']"), [Ok(json!(null)), Ok(json!(null))]);
    for strict in ["", "ignore = ['金额']\nkey = ['金额']"] {
        assert_eq!(amounts(strict), [Err(vec![CELL_ERROR]), Err(vec![DIGITS])], "{strict}");
    }
}
