//! Finds the struck-out cells, oversized cells and hidden rows in the XML parts of an `.xlsx` while they are scanned.

use std::ops::Range;

use quick_xml::events::BytesStart;
use rustc_hash::FxHashMap;

use super::{
    marks::{Mark, Marks, Position},
    scan::attribute,
};
use model::china::text::is_blank;

/// The file names of the parts that sheets refer to. They must be scanned before the sheets.
pub const STYLES: &str = "styles.xml";
pub const SHARED_STRINGS: &str = "sharedstrings.xml";

/// The styles and shared strings that the cells of all sheets refer to by index.
#[derive(Default)]
pub struct WorkbookTables {
    /// Whether each font and each cell style is struck out.
    fonts: Vec<bool>,
    styles: Vec<bool>,
    /// The marked shared strings by index, and the number of all shared strings.
    strings: FxHashMap<u64, Mark>,
    string_count: u64,
}

/// The cell or shared string that is being read.
#[derive(Default)]
struct Item {
    /// The offset of its content in the part.
    start: u64,
    /// The bytes of text in it.
    length: usize,
    mark: Option<Mark>,
    is_shared_string_cell: bool,
    in_value: bool,
    in_struck_run: bool,
}

/// The list of the styles part that is being read.
#[derive(PartialEq)]
enum Section {
    Other,
    Fonts,
    CellStyles,
}

/// Processes the XML events of one part and records the marks of its cells.
pub struct MarkCollector<'a> {
    shared: &'a mut WorkbookTables,
    file_name: &'a str,
    /// The most bytes of text that a cell or shared string may have.
    limit: usize,
    section: Section,
    is_row_struck: bool,
    is_row_hidden: bool,
    item: Option<Item>,
    marks: &'a mut Marks,
    /// The byte ranges of the part that `calamine` must not see, in ascending order.
    cuts: Vec<Range<u64>>,
}

impl<'a> MarkCollector<'a> {
    pub fn new(shared: &'a mut WorkbookTables, file_name: &'a str, limit: usize, marks: &'a mut Marks) -> Self {
        let (section, cuts) = (Section::Other, Vec::new());
        Self { shared, file_name, limit, section, is_row_struck: false, is_row_hidden: false, item: None, marks, cuts }
    }

    /// Handles an XML start tag that ends at byte `offset` of the part: begins a cell or shared string, or notes strikethrough
    /// fonts, styles and hidden rows.
    pub fn start(&mut self, element: &BytesStart<'_>, offset: u64) {
        let local = element.local_name();
        let name: &str = local.as_ref();
        if let Some(item) = &mut self.item {
            item.in_value = name == "v";
            item.in_struck_run |= name == "strike" && flag(element, "val").unwrap_or(true);
            return;
        }
        match name {
            _ if self.file_name == STYLES => self.start_style(name, element),
            "si" if self.file_name == SHARED_STRINGS => self.item = Some(Item { start: offset, ..Item::default() }),
            "row" => {
                self.is_row_struck = self.is_style_struck(element).unwrap_or(false);
                self.is_row_hidden = flag(element, "hidden").unwrap_or(false);
            }
            "c" => {
                let mark = self.is_style_struck(element).unwrap_or(self.is_row_struck).then_some(Mark::StruckOut);
                let is_shared_string_cell = !self.shared.strings.is_empty() && attribute(element, "t").is_some_and(|t| t == "s");
                self.item = Some(Item { start: offset, mark, is_shared_string_cell, ..Item::default() });
            }
            _ => {}
        }
    }

    fn start_style(&mut self, name: &str, element: &BytesStart<'_>) {
        let WorkbookTables { fonts, styles, .. } = &mut *self.shared;
        match (name, &self.section) {
            ("fonts", _) => self.section = Section::Fonts,
            ("cellXfs", _) => self.section = Section::CellStyles,
            ("font", Section::Fonts) => fonts.push(false),
            ("strike", Section::Fonts) => {
                if let Some(font) = fonts.last_mut() {
                    *font = flag(element, "val").unwrap_or(true);
                }
            }
            ("xf", Section::CellStyles) => styles.push(fonts.get(index(element, "fontId").unwrap_or(0)) == Some(&true)),
            _ => {}
        }
    }

    /// Returns whether the style of a row or cell is struck out, or `None` if it has the default style.
    fn is_style_struck(&self, element: &BytesStart<'_>) -> Option<bool> {
        index(element, "s").filter(|style| *style > 0).map(|style| self.shared.styles.get(style) == Some(&true))
    }

    /// Handles an XML end tag that starts at byte `offset` of the part, and stores the mark (struck out or too long) of the
    /// cell or shared string that it closes. `position` is the row and column of the latest cell.
    pub fn end(&mut self, name: &str, offset: u64, position: Position) {
        match (name, &mut self.item) {
            ("si", Some(_)) => {
                if let Some(mark) = self.close_item(offset) {
                    self.shared.strings.insert(self.shared.string_count, mark);
                }
                self.shared.string_count += 1;
            }
            ("c", Some(item)) => {
                if self.is_row_hidden && item.length > 0 {
                    self.marks.hide_row(position.0);
                }
                if let Some(mark) = self.close_item(offset) {
                    self.marks.set(position, mark);
                }
            }
            ("r", Some(item)) => item.in_struck_run = false,
            ("v", Some(item)) => item.in_value = false,
            ("fonts" | "cellXfs", _) => self.section = Section::Other,
            _ => {}
        }
    }

    /// Ends the current cell or shared string at byte `offset` and returns its mark (struck out or too long), if any. Content
    /// over the size limit is added to the ranges to cut from the workbook.
    fn close_item(&mut self, offset: u64) -> Option<Mark> {
        let item = self.item.take().filter(|item| item.length > 0)?;
        if item.length <= self.limit {
            return item.mark;
        }
        self.cuts.push(item.start..offset);
        Some(Mark::TooLong)
    }

    pub fn text(&mut self, text: &str) {
        let Some(item) = &mut self.item else { return };
        item.length = item.length.saturating_add(text.len());
        if item.in_struck_run && !is_blank(text) {
            item.mark = item.mark.max(Some(Mark::StruckOut));
        }
        if item.is_shared_string_cell
            && item.in_value
            && let Ok(index) = text.trim().parse::<u64>()
        {
            item.mark = item.mark.max(self.shared.strings.get(&index).copied());
        }
    }

    /// Handles a byte range of workbook XML that was too long to parse. Inside a cell or shared string, marks that item as too
    /// long. Elsewhere, schedules the range for removal before `calamine` reads the workbook.
    pub fn skipped(&mut self, range: Range<u64>) {
        match &mut self.item {
            Some(item) => item.length = usize::MAX,
            None => self.cuts.push(range),
        }
    }

    /// Returns the byte ranges to remove from the XML part before `calamine` reads it. An oversized cell or shared string
    /// without an end tag is cut to the end of the part.
    pub fn finish(mut self) -> Vec<Range<u64>> {
        self.close_item(u64::MAX);
        self.cuts
    }
}

fn flag(element: &BytesStart<'_>, name: &str) -> Option<bool> {
    attribute(element, name).map(|value| !matches!(value.trim(), "0" | "false"))
}

fn index(element: &BytesStart<'_>, name: &str) -> Option<usize> {
    attribute(element, name)?.parse().ok()
}
