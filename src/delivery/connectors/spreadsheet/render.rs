//! Builds a CSV file or a workbook with Chinese headers. Numbers that identify something stay text, and no text becomes a formula.

use rust_xlsxwriter::{Format, Workbook, XlsxError};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    Change, RECORD_REJECTED,
    change::china_time,
    layout::{Column, Layout},
};
use errors::Fault;
use model::{
    agreements::connector::SpreadsheetFormat,
    china::{codes::CodeLists, text::is_misread},
    schema::Kind,
};

const OPERATION: &str = "操作";
/// The headers of [`Row::origin`].
const ORIGIN: [&str; 5] = ["来源系统", "来源记录编号", "记录所属区划", "变更时间", "版本号"];
/// The limits of a column's width in characters.
const WIDTHS: (usize, usize) = (8, 40);
/// The number of rows that determine the width of the columns.
const SAMPLE_ROWS: usize = 100;

/// One change, as it is stored until its file is complete.
#[derive(Serialize, Deserialize)]
pub(super) struct Row {
    pub delivery: String,
    operation: String,
    record: Value,
    origin: [String; 5],
}

enum Cell {
    Text(String),
    Number(String),
    Money(String),
}

impl Row {
    pub fn of(change: &Change) -> Self {
        let operation = match change.operation() {
            "delete" => "删除",
            "merged" => "合并",
            "split" => "拆分",
            _ => "新增或更新",
        };
        let event = &change.event;
        let origin = [
            event.system_name().to_owned(),
            event.subject.clone(),
            event.division.clone(),
            change.time(),
            event.sequence.to_string(),
        ];
        Self { delivery: change.delivery.to_string(), operation: operation.to_owned(), record: change.record().clone(), origin }
    }

    fn cells(&self, layout: &Layout) -> Vec<Cell> {
        let fields = layout.columns.iter().map(|column| Cell::of(column, &self.record));
        [Cell::Text(self.operation.clone())].into_iter().chain(fields).chain(self.origin.clone().map(Cell::Text)).collect()
    }
}

impl Cell {
    fn of(column: &Column, record: &Value) -> Self {
        match (column.of(record), &column.kind) {
            (None, _) => Self::Text(String::new()),
            (Some(Value::String(amount)), Kind::Money) if amount.parse::<f64>().is_ok() => Self::Money(amount.clone()),
            (Some(Value::String(time)), Kind::DateTime) => Self::Text(china_time(time).unwrap_or_else(|| time.clone())),
            (Some(Value::String(code)), Kind::Code(list)) => {
                let entry = CodeLists::embedded().get(list).and_then(|list| list.find(code));
                Self::Text(entry.map(|entry| &entry.zh).filter(|name| !name.is_empty()).unwrap_or(code).clone())
            }
            (Some(Value::String(text)), _) => Self::Text(text.clone()),
            (Some(Value::Bool(flag)), _) => Self::Text(if *flag { "是" } else { "否" }.to_owned()),
            (Some(Value::Number(number)), _) => Self::Number(number.to_string()),
            (Some(list), _) => Self::Text(list.to_string()),
        }
    }

    fn text(&self) -> &str {
        let (Self::Text(text) | Self::Number(text) | Self::Money(text)) = self;
        text
    }
}

pub(super) fn extension(format: SpreadsheetFormat) -> &'static str {
    if format == SpreadsheetFormat::Xlsx { "xlsx" } else { "csv" }
}

pub(super) fn file(format: SpreadsheetFormat, layout: &Layout, rows: &[Row]) -> Result<Vec<u8>, Fault> {
    let labels = layout.columns.iter().map(|column| column.label.as_str());
    let header = [OPERATION].into_iter().chain(labels).chain(ORIGIN).map(|label| Cell::Text(label.to_owned())).collect();
    let lines = [header].into_iter().chain(rows.iter().map(|row| row.cells(layout)));
    let rejected = || Fault::new(RECORD_REJECTED, "a value does not fit into a spreadsheet's cell");
    match format {
        SpreadsheetFormat::Xlsx => workbook(lines).map_err(|_| rejected()),
        SpreadsheetFormat::Csv => Ok(format!("\u{feff}{}", csv(lines).ok_or_else(rejected)?).into_bytes()),
        SpreadsheetFormat::GbkCsv => Ok(encoding_rs::GB18030.encode(&csv(lines).ok_or_else(rejected)?).0.into_owned()),
    }
}

/// CSV has no types, so an apostrophe marks the text that a spreadsheet would misread.
fn csv(lines: impl Iterator<Item = Vec<Cell>>) -> Option<String> {
    let mut writer = csv::WriterBuilder::new().terminator(csv::Terminator::CRLF).from_writer(Vec::new());
    let field = |cell: Cell| match cell {
        Cell::Text(text) if is_misread(&text) => format!("'{text}"),
        Cell::Text(text) | Cell::Number(text) | Cell::Money(text) => text,
    };
    for line in lines {
        writer.write_record(line.into_iter().map(field)).ok()?;
    }
    String::from_utf8(writer.into_inner().ok()?).ok()
}

fn workbook(lines: impl Iterator<Item = Vec<Cell>>) -> Result<Vec<u8>, XlsxError> {
    let (bold, text, money) = (Format::new().set_bold(), Format::new().set_num_format("@"), Format::new().set_num_format("0.00"));
    let (mut book, mut widths) = (Workbook::new(), Vec::new());
    let sheet = book.add_worksheet();
    for (row, cells) in (0..).zip(lines) {
        widths.resize(cells.len(), WIDTHS.0);
        for ((column, cell), width) in (0..).zip(&cells).zip(&mut widths).filter(|((_, cell), _)| !cell.text().is_empty()) {
            match (cell, cell.text().parse::<f64>()) {
                (Cell::Money(_), Ok(amount)) => sheet.write_number_with_format(row, column, amount, &money)?,
                (Cell::Number(_), Ok(number)) => sheet.write_number(row, column, number)?,
                _ => sheet.write_string_with_format(row, column, cell.text(), if row == 0 { &bold } else { &text })?,
            };
            if (row as usize) < SAMPLE_ROWS {
                *width = (*width).max(cell.text().chars().map(|c| if c.is_ascii() { 1 } else { 2 }).sum::<usize>() + 2);
            }
        }
    }
    for (column, width) in (0..).zip(widths) {
        sheet.set_column_width(column, width.min(WIDTHS.1) as u32)?;
    }
    sheet.set_freeze_panes(1, 0)?;
    book.save_to_buffer()
}
