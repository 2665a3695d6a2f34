//! Exports tables as XLSX or CSV. Numeric cells are written as numbers, and everything else as literal text.

use axum::{
    http::{HeaderValue, header},
    response::{IntoResponse, Response},
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rust_xlsxwriter::{Format, FormatAlign, FormatBorder, Workbook, Worksheet, XlsxError};

use super::parts::{Cell, Page, Part, Table};
use model::china::text::is_misread;

const XLSX: &str = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet";
/// Excel's paper size code for A4.
const A4: u8 = 9;
/// Maximum column width in characters. Longer text wraps within its cell.
const MAX_COLUMN_WIDTH: usize = 40;

/// Parses a cell's text as a number. Returns `None` beyond 15 characters, which excludes 18-digit ID numbers and anything a
/// spreadsheet cannot store exactly.
pub(super) fn parse_number(text: &str) -> Option<f64> {
    let plain = text.replace(',', "");
    let short = plain.len() <= 15 && plain.chars().all(|c| c.is_ascii_digit() || matches!(c, '.' | '-'));
    plain.parse().ok().filter(|_| short)
}

fn number(cell: &Cell) -> Option<f64> {
    parse_number(&cell.text).filter(|_| cell.look.starts_with("number"))
}

/// Returns a table as a download: XLSX if `kind` is `xlsx`, otherwise CSV.
pub(super) fn table(table: &Table, kind: &str) -> Response {
    match kind {
        "xlsx" => download_response(&table.caption, "xlsx", XLSX, xlsx(table)),
        _ => download_response(&table.caption, "csv", "text/csv; charset=utf-8", Ok(csv(table).into_bytes())),
    }
}

/// Returns a whole page as an XLSX download, with its title, summary and all tables on one sheet.
pub(super) fn page(page: &Page) -> Response {
    download_response(&page.title, "xlsx", XLSX, page_workbook(page))
}

/// The characters that are percent-encoded in the file name of a download.
const FILE_NAME_ESCAPES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'*').remove(b'-').remove(b'.').remove(b'_');

fn download_response(name: &str, extension: &str, mime: &'static str, bytes: Result<Vec<u8>, XlsxError>) -> Response {
    let Ok(bytes) = bytes else { return server::cancel_safe::internal_error_response() };
    let name = utf8_percent_encode(name, FILE_NAME_ESCAPES);
    let name = format!("attachment; filename=\"table.{extension}\"; filename*=UTF-8''{name}.{extension}");
    let name = HeaderValue::from_str(&name).unwrap_or_else(|_| HeaderValue::from_static("attachment"));
    ([(header::CONTENT_TYPE, HeaderValue::from_static(mime)), (header::CONTENT_DISPOSITION, name)], bytes).into_response()
}

/// Returns a cell format that shows a number as the page does, with the same thousands separators and decimals.
fn number_format(text: &str, format: &Format) -> Format {
    let decimals = text.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    let whole = if text.contains(',') { "#,##0" } else { "0" };
    let point = if decimals == 0 { "" } else { "." };
    format.clone().set_num_format(format!("{whole}{point}{}", "0".repeat(decimals)))
}

fn write(sheet: &mut Worksheet, line: u32, column: u16, cell: &Cell, format: &Format) -> Result<(), XlsxError> {
    match number(cell) {
        Some(number) => sheet.write_number_with_format(line, column, number, &number_format(&cell.text, format))?,
        None => sheet.write_string_with_format(line, column, &cell.text, format)?,
    };
    Ok(())
}

/// Builds an XLSX workbook from a table. Text that starts with `=` stays text.
fn xlsx(table: &Table) -> Result<Vec<u8>, XlsxError> {
    let mut book = Workbook::new();
    let sheet = book.add_worksheet();
    let (bold, plain) = (Format::new().set_bold(), Format::new());
    for (column, head) in (0_u16..).zip(&table.heads) {
        sheet.write_string_with_format(0, column, head, &bold)?;
    }
    for (line, row) in (1_u32..).zip(table.rows_with_total()) {
        for (column, cell) in (0_u16..).zip(row) {
            write(sheet, line, column, cell, &plain)?;
        }
    }
    sheet.set_freeze_panes(1, 0)?;
    sheet.autofit();
    book.save_to_buffer()
}

fn page_workbook(page: &Page) -> Result<Vec<u8>, XlsxError> {
    let mut book = Workbook::new();
    let sheet = book.add_worksheet();
    let tables = || page.parts.iter().filter_map(|part| if let Part::Table(table) = part { Some(table) } else { None });
    let last = tables().map(|table| table.heads.len()).max().unwrap_or(2).max(2) - 1;
    let last = u16::try_from(last).unwrap_or(u16::MAX);
    let (bold, plain) = (Format::new().set_bold(), Format::new());
    let title = Format::new().set_bold().set_font_size(16).set_align(FormatAlign::Center);
    let cell = Format::new().set_border(FormatBorder::Thin).set_text_wrap().set_align(FormatAlign::VerticalCenter);
    let head = cell.clone().set_bold().set_align(FormatAlign::Center);
    sheet.merge_range(0, 0, 0, last, &page.title, &title)?;
    let mut line = 1;
    for part in &page.parts {
        match part {
            Part::Pairs { rows, .. } => {
                for (name, value) in rows {
                    sheet.write_string_with_format(line, 0, name, &bold)?;
                    sheet.write_string_with_format(line, 1, &value.text, &plain)?;
                    line += 1;
                }
            }
            Part::Table(table) => {
                sheet.write_string_with_format(line + 1, 0, &table.caption, &bold)?;
                line += 2;
                for (column, name) in (0_u16..).zip(&table.heads) {
                    sheet.write_string_with_format(line, column, name, &head)?;
                }
                for row in table.rows_with_total() {
                    line += 1;
                    for (column, one) in (0_u16..).zip(row) {
                        write(sheet, line, column, one, &cell)?;
                    }
                }
                line += 1;
            }
            Part::Signs(signs) => {
                for sign in signs {
                    line += 1;
                    sheet.write_string_with_format(line, 0, sign, &plain)?;
                }
                line += 1;
            }
            _ => {}
        }
    }
    for column in 0..=last {
        let texts = tables().flat_map(|table| table.rows.iter().filter_map(move |row| row.get(usize::from(column))));
        let widest = texts.map(|cell| display_width(&cell.text)).max().unwrap_or_default().clamp(12, MAX_COLUMN_WIDTH);
        sheet.set_column_width(column, u32::try_from(widest).unwrap_or(12) + 2)?;
    }
    sheet.set_paper_size(A4).set_print_fit_to_pages(1, 0).set_landscape();
    book.save_to_buffer()
}

/// Returns the display width of a string in character cells: one for each ASCII character, and two for any other, such as
/// Chinese.
fn display_width(text: &str) -> usize {
    text.chars().map(|c| if c.is_ascii() { 1 } else { 2 }).sum()
}

/// Builds a CSV file for spreadsheets, with a byte order mark and an apostrophe before any value that would be misread.
fn csv(table: &Table) -> String {
    let mut out = String::from('\u{feff}');
    let mut line = |cells: &mut dyn Iterator<Item = (String, bool)>| {
        let quoted = cells.map(|(text, number)| {
            let mark = if !number && is_misread(&text) { "'" } else { "" };
            format!("\"{mark}{}\"", text.replace('"', "\"\""))
        });
        out.push_str(&quoted.collect::<Vec<_>>().join(","));
        out.push_str("\r\n");
    };
    line(&mut table.heads.iter().map(|head| (head.clone(), false)));
    for row in table.rows_with_total() {
        line(&mut row.iter().map(|cell| {
            let number = number(cell).is_some();
            (if number { cell.text.replace(',', "") } else { cell.text.clone() }, number)
        }));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Table {
        let row = |name: &str, amount: &str| vec![Cell::from(name), Cell::number(amount)];
        Table {
            caption: "资金".to_owned(),
            heads: vec!["姓名".to_owned(), "金额".to_owned()],
            rows: vec![row("=1+1", "2,675.86"), row("王\"芳", "-100.00")],
            ..Table::default()
        }
    }

    #[tokio::test]
    async fn failed_export_returns_an_error_message() {
        let failed = download_response("资金", "xlsx", XLSX, Err(XlsxError::RowColumnLimitError));
        assert_eq!(failed.status().as_u16(), 500);
        let body = axum::body::to_bytes(failed.into_body(), 4096).await.unwrap();
        assert!(String::from_utf8_lossy(&body).contains("CH-6647"));
    }

    #[test]
    fn a_name_that_looks_like_a_formula_stays_text() {
        let text = csv(&sample());
        assert_eq!(text, "\u{feff}\"姓名\",\"金额\"\r\n\"'=1+1\",\"2675.86\"\r\n\"王\"\"芳\",\"-100.00\"\r\n");
        assert!(xlsx(&sample()).unwrap().starts_with(b"PK"));
    }

    #[test]
    fn detects_case_numbers_and_codes_that_excel_would_misread() {
        for text in
            ["0102002017071322022101", "220171197001010053", "222404001000", "007", "3 / 4", "1E5", "@x", "-", "2017-07-14 24:00"]
        {
            assert!(is_misread(text), "{text}");
        }
        for text in ["", "220221", "12", "0.5", "2017-07-01", "2017-07-01 08:30", "王芳", "CH-7512", "E", "10 秒"] {
            assert!(!is_misread(text), "{text}");
        }
    }

    #[test]
    fn exports_a_page_without_tables_as_a_workbook() {
        assert!(page_workbook(&Page::new("=标题")).unwrap().starts_with(b"PK"));
        assert!(page_workbook(&Page::new("标题").with(Part::Table(sample()))).unwrap().starts_with(b"PK"));
    }
}
