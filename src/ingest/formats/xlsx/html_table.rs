//! Parses HTML tables and the sheets of Excel 2003 XML (SpreadsheetML). End tags of rows and cells may be missing, as HTML
//! allows.

use std::collections::HashMap;

use calamine::Dimensions;

use super::{
    BROKEN, Limits,
    html_styles::{self, STRIKE_ELEMENTS, Styles},
    marks::{Mark, Marks},
    markup::{self, MAX_REFERENCE_LEN, attribute, find_ignore_case, number, resolve_references},
};
use crate::inflate::limit_error;
use errors::Fault;
use model::china::text::is_blank;

/// Maximum nesting depth of tables.
const MAX_TABLE_DEPTH: usize = 64;
/// Maximum column span of a cell, because a title may declare any number. Row spans are not capped, since that would shift
/// the neighbouring cells.
const MAX_COLSPAN: u32 = 10_000;
/// Excel's error value for a formula that has not been computed yet.
pub const UNCOMPUTED: &str = "#GETTING_DATA";

/// A parsed table: its rows and cells with zero-based indexes, and the merged regions that span several rows.
#[derive(Debug, Default)]
pub struct Table {
    /// The sheet name. HTML tables have none.
    pub name: Option<String>,
    pub rows: Vec<(u32, Vec<(u32, String)>)>,
    pub merged: Vec<Dimensions>,
    /// For delimited text: the errors of rows whose cells may be misaligned, by row.
    pub faults: HashMap<u32, Fault>,
    pub marks: Marks,
}

impl Table {
    /// Returns whether this HTML table is only the header of `next`: it has a single row, as wide as the first row of `next`.
    /// Scrolling lists put their header in a separate table.
    fn is_header_of(&self, next: &Self) -> bool {
        let widths = [self, next].map(|table| table.rows.first().map(|(_, cells)| cells.len()));
        self.name.is_none() && self.rows.len() == 1 && widths[0] == widths[1] && widths[0] > Some(1)
    }

    fn append(&mut self, next: Self) {
        let below = |(row, column): (u32, u32)| (row.saturating_add(1), column);
        self.rows.extend(next.rows.into_iter().map(|(row, cells)| (row.saturating_add(1), cells)));
        self.merged.extend(next.merged.iter().map(|region| Dimensions::new(below(region.start), below(region.end))));
        self.marks.append(next.marks, 1);
    }
}

/// Parses the tables of an HTML or SpreadsheetML document, in the order in which they end. A table without rows is omitted,
/// unless it is a named sheet. Fails if the document is truncated or exceeds `limits`.
pub fn tables(text: &str, limits: &Limits) -> Result<Vec<Table>, Fault> {
    let mut page = TableParser {
        limits,
        cells_left: limits.cells,
        in_book: false,
        ends_rows: false,
        sheet: None,
        open: Vec::new(),
        ended: Vec::new(),
        styles: Styles::default(),
        strike: None,
    };
    // This much text exceeds the limit of a cell even if it consists of character references, so no more of it is copied.
    let longest = limits.cell_text().saturating_add(4).saturating_mul(MAX_REFERENCE_LEN + 2);
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('<') {
        page.text(&resolve_references(&before[..before.floor_char_boundary(longest)]));
        rest = page.markup(after)?;
    }
    if page.in_book || page.ends_rows && page.open.last().is_some_and(|open| open.cell.is_some() || open.column > 0) {
        let fault = Fault::new(BROKEN, "the file is HTML or XML with a workbook extension, and it is truncated");
        return Err(fault.hint("export it again"));
    }
    while !page.open.is_empty() {
        page.end_table()?;
    }
    Ok(page.ended)
}

/// The parser state of a table whose end has not been reached.
#[derive(Default)]
struct OpenTable {
    table: Table,
    /// The current row. `column` is the index of its next cell.
    row: u32,
    column: u32,
    /// Whether the current row has started and not ended.
    in_row: bool,
    /// The text, row span and column span of the current cell.
    cell: Option<(String, u32, u32)>,
    /// The exact number that Excel stores alongside the current cell's displayed text.
    stored: Option<f64>,
    /// For each column, the last row covered by a row span from above.
    spanned_until: HashMap<u32, u32>,
    /// The first row that no row span covers.
    first_free_row: u32,
    /// The mark of the cell being read.
    mark: Option<Mark>,
    /// Whether the enclosing table has a struck-out style. The next fields say the same of the row group, row and cell.
    is_table_struck: bool,
    is_row_group_struck: bool,
    is_row_struck: bool,
    is_cell_struck: bool,
    is_row_hidden: bool,
}

/// The outermost open element that strikes out text and is not part of the table structure, such as `del` or a styled `span`.
struct Strike {
    name: String,
    /// The nesting depth of elements of that name, including this one.
    depth: usize,
    /// How many tables were open, if it started in a cell. It then ends with that cell at the latest.
    tables: Option<usize>,
}

struct TableParser<'a> {
    limits: &'a Limits,
    /// The number of cells that the limit still allows.
    cells_left: u64,
    /// Whether a SpreadsheetML workbook has started and not ended.
    in_book: bool,
    /// Whether the current table closes its rows, so that a last row without an end tag is truncated.
    ends_rows: bool,
    /// The sheet name for the next table.
    sheet: Option<String>,
    /// The stack of open tables, innermost last.
    open: Vec<OpenTable>,
    ended: Vec<Table>,
    styles: Styles,
    strike: Option<Strike>,
}

impl TableParser<'_> {
    /// Applies the tag, comment or CDATA section at the start of `after`, the text that follows a `<`, to the tables being
    /// built. Returns the text after it.
    fn markup<'t>(&mut self, after: &'t str) -> Result<&'t str, Fault> {
        if let Some(comment) = after.strip_prefix("!--") {
            return Ok(comment.split_once("-->").map_or("", |(_, rest)| rest));
        }
        let section = after.strip_prefix("![CDATA[").map(|section| section.split_once("]]>").unwrap_or((section, "")));
        let is_tag = after.starts_with(|c: char| c.is_ascii_alphabetic() || "/!?".contains(c));
        if let Some((text, rest)) = section.or_else(|| (!is_tag).then_some(("<", after))) {
            self.text(text);
            return Ok(rest);
        }
        let (tag, rest) = markup::split_tag(after);
        let name = tag.split(|c: char| c.is_whitespace() || c == '/').find(|part| !part.is_empty()).unwrap_or_default();
        let has_content = !tag.starts_with('/') && !tag.ends_with('/');
        let local = name.rsplit(':').next().unwrap_or_default().to_ascii_lowercase();
        match local.as_str() {
            "comment" if self.open.last().is_none_or(|open| open.table.name.is_none()) => {}
            "style" | "script" | "comment" if has_content => {
                let (content, rest) = rest.split_at(find_ignore_case(rest, &format!("</{name}")).unwrap_or(rest.len()));
                if local == "style" {
                    self.styles.define(tag, content);
                }
                return Ok(rest);
            }
            "style" if !tag.starts_with('/') => self.styles.define(tag, ""),
            "worksheet" => self.on_sheet_tag(attribute(tag, "name").map(resolve_references))?,
            "workbook" => self.in_book = has_content,
            "body" | "html" => self.ends_rows = false,
            "table" if tag.starts_with('/') => self.end_table()?,
            "table" => self.begin_table(tag)?,
            "tbody" | "thead" | "tfoot" => {
                if let Some(open) = self.open.last_mut() {
                    open.is_row_group_struck = self.styles.is_struck(tag);
                }
            }
            "tr" | "row" => self.on_row_tag(tag)?,
            "td" | "th" | "cell" => self.cell(tag)?,
            "data" => self.mark_computed(),
            _ => {
                self.track_strike(&local, tag);
                match local.as_str() {
                    "input" => self.text(&input_value(tag)),
                    "br" | "p" | "div" => self.text(" "),
                    _ => {}
                }
            }
        }
        Ok(rest)
    }

    /// Tracks the start and end tags of the elements that strike out text.
    fn track_strike(&mut self, name: &str, tag: &str) {
        let in_cell = self.open.last().is_some_and(|open| open.cell.is_some());
        match &mut self.strike {
            _ if tag.ends_with('/') && name != "input" => {}
            Some(strike) if strike.name != name => {}
            Some(strike) if !tag.starts_with('/') => strike.depth += 1,
            Some(strike) if strike.depth > 1 => strike.depth -= 1,
            Some(_) => self.strike = None,
            None if tag.starts_with('/') => {}
            None if STRIKE_ELEMENTS.contains(&name) || in_cell && self.styles.is_struck(tag) => {
                self.strike = Some(Strike { name: name.to_owned(), depth: 1, tables: in_cell.then_some(self.open.len()) });
            }
            None => {}
        }
    }

    fn text(&mut self, text: &str) {
        let Some(OpenTable { cell: Some((cell, ..)), mark, .. }) = self.open.last_mut() else { return };
        if *mark == Some(Mark::TooLong) || cell.len() + text.len() > self.limits.cell_text() {
            (*cell, *mark) = (String::new(), Some(Mark::TooLong));
            return;
        }
        if self.strike.is_some() && !is_blank(text) {
            *mark = Some(Mark::StruckOut);
        }
        cell.push_str(text);
    }

    /// Removes the "not computed" placeholder from the current cell, because a `Data` element shows that its formula has a
    /// result, even an empty one.
    fn mark_computed(&mut self) {
        if let Some(OpenTable { cell: Some((cell, ..)), .. }) = self.open.last_mut()
            && cell.starts_with(UNCOMPUTED)
        {
            cell.clear();
        }
    }

    /// Handles a `Worksheet` tag by closing the open table. `next` is the name of the sheet that starts, or `None` for an end
    /// tag. A sheet without a table is kept as an empty table, so that sheet numbers stay right.
    fn on_sheet_tag(&mut self, next: Option<String>) -> Result<(), Fault> {
        self.end_table()?;
        let empty = std::mem::replace(&mut self.sheet, next);
        self.ended.extend(empty.map(|name| Table { name: Some(name), ..Table::default() }));
        Ok(())
    }

    fn begin_table(&mut self, tag: &str) -> Result<(), Fault> {
        if self.open.len() == MAX_TABLE_DEPTH || self.open.last().is_some_and(|outer| outer.cell.is_none()) {
            self.end_table()?;
        }
        let is_table_struck = self.styles.is_struck(tag) || self.open.last().is_some_and(|outer| outer.is_cell_struck);
        self.open.push(OpenTable {
            table: Table { name: self.sheet.take(), ..Table::default() },
            is_table_struck,
            ..OpenTable::default()
        });
        Ok(())
    }

    fn end_table(&mut self) -> Result<(), Fault> {
        self.end_cell()?;
        self.ends_rows = false;
        let table = self.open.pop().map(|open| open.table).filter(|table| table.name.is_some() || !table.rows.is_empty());
        let Some(table) = table else { return Ok(()) };
        // A single-row table is only layout for the text of the enclosing cell.
        if let [(_, cells)] = table.rows.as_slice() {
            self.text(&cells.iter().map(|(_, text)| text.as_str()).collect::<Vec<_>>().join(" "));
            if let Some(outer) = self.open.last_mut() {
                outer.mark = outer.mark.max(table.marks.strongest());
            }
        }
        match self.ended.last_mut() {
            Some(head) if head.is_header_of(&table) => head.append(table),
            _ => self.ended.push(table),
        }
        Ok(())
    }

    /// Handles the start or end tag of a row: closes the open cell, moves to the next row if needed, and notes whether the row
    /// is struck out or hidden.
    fn on_row_tag(&mut self, tag: &str) -> Result<(), Fault> {
        self.end_cell()?;
        self.ends_rows |= tag.starts_with('/');
        let Some(open) = self.open.last_mut() else { return Ok(()) };
        // A row that is fully merged with the one above has no cells. It must still be counted, or the next row's cells would
        // be shifted.
        let is_filled = open.column > 0 || open.in_row && open.row < open.first_free_row;
        let next = open.row.saturating_add(is_filled.into());
        open.in_row = !tag.starts_with('/');
        (open.is_row_struck, open.is_row_hidden) = (self.styles.is_struck(tag), html_styles::is_hidden(tag));
        (open.row, open.column) = (next.max(number(tag, "ss:index").unwrap_or_default().saturating_sub(1)), 0);
        Ok(())
    }

    /// Handles the start or end tag of a cell: closes the previous cell and, for a start tag, opens a new cell with its
    /// position, spans and strikethrough state.
    fn cell(&mut self, tag: &str) -> Result<(), Fault> {
        self.end_cell()?;
        if tag.starts_with('/') {
            return Ok(());
        }
        // Cells after a premature end tag continue the previous table.
        if self.open.is_empty()
            && let Some(table) = self.ended.pop()
        {
            let row = table.rows.last().map_or(0, |(row, _)| row.saturating_add(1));
            self.open.push(OpenTable { table, row, ..OpenTable::default() });
        }
        let Some(open) = self.open.last_mut() else { return Ok(()) };
        open.column = number(tag, "ss:index").map_or(open.column, |index| index.saturating_sub(1));
        let span = |html, excel| number(tag, html).or_else(|| number(tag, excel)?.checked_add(1)).unwrap_or(1).max(1);
        let text = if attribute(tag, "ss:formula").is_some() { UNCOMPUTED } else { "" };
        // In SpreadsheetML the style of a cell replaces that of its row. In CSS it cannot undo a strikethrough.
        let inherits = open.is_table_struck || open.is_row_group_struck || open.is_row_struck;
        open.is_cell_struck = self.styles.is_struck(tag) || inherits && attribute(tag, "styleid").is_none();
        open.mark = open.is_cell_struck.then_some(Mark::StruckOut);
        open.stored = attribute(tag, "x:num").and_then(|number| number.parse().ok());
        open.cell = Some((text.to_owned(), span("rowspan", "ss:mergedown"), span("colspan", "ss:mergeacross").min(MAX_COLSPAN)));
        if tag.ends_with('/') { self.end_cell() } else { Ok(()) }
    }

    fn end_cell(&mut self) -> Result<(), Fault> {
        self.strike.take_if(|strike| strike.tables == Some(self.open.len()));
        let Some(OpenTable {
            table,
            row,
            column,
            cell,
            stored,
            spanned_until: reached,
            first_free_row: free,
            mark,
            is_row_hidden,
            ..
        }) = self.open.last_mut()
        else {
            return Ok(());
        };
        let Some((text, rows, columns)) = cell.take() else { return Ok(()) };
        self.cells_left =
            self.cells_left.checked_sub(1).ok_or_else(|| limit_error("there are too many cells", self.limits.cells, "cells"))?;
        while reached.get(column).is_some_and(|last| last >= row) {
            *column += 1;
        }
        let max_columns = u32::try_from(self.limits.last_column).unwrap_or(u32::MAX);
        let end = column.checked_add(columns).filter(|end| *end <= max_columns);
        let end = end.ok_or_else(|| limit_error("a cell is beyond the column limit", max_columns.into(), "columns"))?;
        let value = (*column, stored.and_then(|number| unrounded(number, &text)).unwrap_or_else(|| text.trim().to_owned()));
        match table.rows.last_mut().filter(|(last, _)| last == row) {
            Some((_, cells)) => cells.push(value),
            None => table.rows.push((*row, vec![value])),
        }
        if let Some(mark) = mark.take() {
            table.marks.set((*row, *column), mark);
        }
        if *is_row_hidden {
            table.marks.hide_row(*row);
        }
        if rows > 1 {
            let last = row.saturating_add(rows - 1);
            reached.extend((*column..end).map(|column| (column, last)));
            *free = last.saturating_add(1).max(*free);
            table.merged.push(Dimensions::new((*row, *column), (last, end - 1)));
        }
        *column = end;
        Ok(())
    }
}

/// Returns the `value` attribute of the HTML `input` tag, if its type shows text, as `text`, `number` and `date` do. Returns an
/// empty string for other types, such as a checkbox, or if there is no value.
fn input_value(tag: &str) -> String {
    let kind = attribute(tag, "type").unwrap_or_default().to_ascii_lowercase();
    let is_text = matches!(kind.as_str(), "" | "text" | "number" | "tel" | "email" | "date" | "month" | "time");
    attribute(tag, "value").filter(|_| is_text).map(resolve_references).unwrap_or_default()
}

/// Returns a cell's stored `number` as a string, if the displayed text `shown` is only a formatted form of it: rounded, a
/// percentage, in 万元 or `####`. Returns `None` if `shown` should be used as the value, as for dates and codes such as `000123`.
fn unrounded(number: f64, shown: &str) -> Option<String> {
    // In scientific notation it is later recognized as a number with lost digits.
    if number.abs() >= 1e15 {
        return Some(format!("{number:.14e}"));
    }
    let digits = shown.trim_matches(|c: char| !c.is_ascii_digit());
    let is_rounded = |figure: f64| {
        let is_near = [1.0, 100.0, 1e-3, 1e-4].into_iter().any(|scale: f64| (number.abs() * scale - figure).abs() < 0.51);
        is_near && (figure != number || digits.contains(','))
    };
    let is_number = digits.is_empty() || digits.contains("E+") || digits.replace(',', "").parse::<f64>().is_ok_and(is_rounded);
    is_number.then(|| number.to_string())
}
