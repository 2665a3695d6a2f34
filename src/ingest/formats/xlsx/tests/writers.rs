//! Workbooks as programs write them.

use rust_xlsxwriter::{Formula, Workbook};

use super::{damaged::changed, *};

/// The numbers of the rows had their results, and so every amount was 0.
#[test]
fn a_result_that_was_given_vouches_for_its_column_alone() {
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
    let asks = r#"fullCalcOnLoad="1""#;
    assert_eq!(first(asks, asks), Err((2, vec![CELL_ERROR])));
    assert_eq!(first(asks, r#"calcMode="manual" calcOnSave="0""#), Err((2, vec![CELL_ERROR])));
    for other in [r#"999999""#, r#"124519" calcMode="auto""#] {
        assert_eq!(first(r#"124519""#, other), Ok(json!({"A": "1", "B": "0"})), "another program has computed");
    }
}

/// A ledger of 13,400 rows was refused, with the advice to raise a limit that no option had.
#[test]
fn merged_regions_may_be_as_many_as_the_cells_allow() {
    let regions: String = (2..20_003).map(|row| format!(r#"<mergeCell ref="A{row}:B{row}"/>"#)).collect();
    let book = raw(&sheet("").replace("</sheetData>", &format!("</sheetData><mergeCells>{regions}</mergeCells>")), &[]);
    assert_eq!(verify("columns = ['A']\nmerged = 'fill'", &book), Ok(0));
    assert_eq!(verify("columns = ['A']\ncell_limit = 100000", &book), Err(inflate::LIMIT));
}

/// As programs end an archive that write it as a stream. It was refused for its 65,535 entries.
#[test]
fn a_small_workbook_may_end_in_the_form_for_large_ones() {
    let book = raw(&sheet(r#"<row r="2"><c r="A2"><v>1</v></c></row>"#), &[]);
    let (body, end) = book.split_at(book.len() - 22);
    let field = |at: usize| u64::from(u32::from_le_bytes(end[at..at + 4].try_into().unwrap())).to_le_bytes();
    let large = |entries: u64, place: usize| {
        let (count, place) = (entries.to_le_bytes(), (place as u64).to_le_bytes());
        let record = [b"PK\x06\x06", &44_u64.to_le_bytes()[..], &[45, 0, 45, 0], &[0; 8], &count, &count, &field(12), &field(16)];
        let rest = [b"PK\x06\x07", &[0; 4][..], &place, &[1, 0, 0, 0], b"PK\x05\x06", &[0; 4], &[0xff; 12], &[0; 2]];
        verify("columns = ['A']", &[body, &record.concat(), &rest.concat()].concat())
    };
    assert_eq!(large(4, body.len()), Ok(1));
    assert_eq!(large(1 << 40, body.len()), Err(inflate::LIMIT));
    assert_eq!(large(4, 0), Err(inflate::BROKEN), "the library would look for another record");
}

/// 480 was 24 April 1901.
#[test]
fn numbers_of_the_chinese_general_format_are_numbers() {
    let styles = r#"<styleSheet><numFmts><numFmt numFmtId="165" formatCode="G/通用格式"/></numFmts>
        <cellXfs><xf numFmtId="0"/><xf numFmtId="165"/></cellXfs></styleSheet>"#;
    let book = raw_styled(&sheet(r#"<row r="2"><c r="A2" s="1"><v>480</v></c></row>"#), styles);
    assert_eq!(read("columns = ['A']", &book), [Ok(json!({"A": "480"}))]);
    assert_eq!(preview::first_rows(&book, 5).unwrap()[0][1], ["480"]);
}
