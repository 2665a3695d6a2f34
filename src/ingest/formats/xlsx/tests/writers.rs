//! Workbooks as programs write them.

use rust_xlsxwriter::{Formula, Workbook};

use super::{damaged::changed, *};

/// Row numbers may have cached results while every amount is still the placeholder 0.
#[test]
fn cached_result_makes_only_its_own_column_trusted() {
    let mut book = Workbook::new();
    let sheet = book.add_worksheet().write_row(0, 0, ["A", "B"]).unwrap();
    sheet.write_formula(1, 0, Formula::new("=ROW()-1").set_result("1")).unwrap().write_formula(1, 1, "=30+10").unwrap();
    sheet.write_formula(2, 0, Formula::new("=1-1").set_result("0")).unwrap().write(2, 1, 7).unwrap();
    let book = book.save_to_buffer().unwrap();
    let first = |from: &str, to: &str| {
        let rows = read("columns = ['A']", &changed(&book, "xl/workbook.xml", from, to));
        assert_eq!(rows[1], Ok(json!({"A": "0", "B": "7"})));
        rows[0].clone()
    };
    let recalculate = r#"fullCalcOnLoad="1""#;
    assert_eq!(first(recalculate, recalculate), Err((2, vec![CELL_ERROR])));
    assert_eq!(first(recalculate, r#"calcMode="manual" calcOnSave="0""#), Err((2, vec![CELL_ERROR])));
    for other in [r#"999999""#, r#"124519" calcMode="auto""#] {
        assert_eq!(first(r#"124519""#, other), Ok(json!({"A": "1", "B": "0"})), "another program has calculated the formulas");
    }
}

#[test]
fn merged_region_limit_scales_with_the_cell_limit() {
    let regions: String = (2..20_003).map(|row| format!(r#"<mergeCell ref="A{row}:B{row}"/>"#)).collect();
    let book = raw(&sheet("").replace("</sheetData>", &format!("</sheetData><mergeCells>{regions}</mergeCells>")), &[]);
    assert_eq!(verify("columns = ['A']\nmerged = 'fill'", &book), Ok(0));
    assert_eq!(verify("columns = ['A']\ncell_limit = 100000", &book), Err(inflate::LIMIT));
}

/// Streaming ZIP writers use Zip64 end records, with 65,535 as a placeholder entry count.
#[test]
fn small_workbook_may_have_a_zip64_end_record() {
    let book = raw(&sheet(r#"<row r="2"><c r="A2"><v>1</v></c></row>"#), &[]);
    let (body, end) = book.split_at(book.len() - 22);
    let field = |at: usize| u64::from(u32::from_le_bytes(end[at..at + 4].try_into().unwrap())).to_le_bytes();
    let large = |entries: u64, offset: usize| {
        let (count, offset) = (entries.to_le_bytes(), (offset as u64).to_le_bytes());
        let record = [b"PK\x06\x06", &44_u64.to_le_bytes()[..], &[45, 0, 45, 0], &[0; 8], &count, &count, &field(12), &field(16)];
        let rest = [b"PK\x06\x07", &[0; 4][..], &offset, &[1, 0, 0, 0], b"PK\x05\x06", &[0; 4], &[0xff; 12], &[0; 2]];
        verify("columns = ['A']", &[body, &record.concat(), &rest.concat()].concat())
    };
    assert_eq!(large(4, body.len()), Ok(1));
    assert_eq!(large(1 << 40, body.len()), Err(inflate::LIMIT));
    assert_eq!(large(4, 0), Err(inflate::BROKEN), "the library would look for another record");
}

/// 480 must not be read as 24 April 1901.
#[test]
fn chinese_general_format_is_not_a_date_format() {
    let styles = r#"<styleSheet><numFmts><numFmt numFmtId="165" formatCode="G/通用格式"/></numFmts>
        <cellXfs><xf numFmtId="0"/><xf numFmtId="165"/></cellXfs></styleSheet>"#;
    let book = raw_styled(&sheet(r#"<row r="2"><c r="A2" s="1"><v>480</v></c></row>"#), styles);
    assert_eq!(read("columns = ['A']", &book), [Ok(json!({"A": "480"}))]);
    assert_eq!(preview::first_rows(&book, 5).unwrap()[0][1], ["480"]);
}
