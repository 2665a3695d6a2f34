//! Finds the struck-out cells and hidden rows of an `.xls` ([MS-XLS] 2.4.122 Font, 2.4.221 Row, 2.4.353 XF, 2.5.132 FormatRun).

use std::collections::HashSet;

use super::{
    marks::{Mark, Marks},
    xls::{has_byte_strings, u16_at},
    xls_formats::{records, sheet},
    xls_strings::{self, RichText},
};
use errors::Fault;
use model::china::text::is_blank;

const FONT: u16 = 0x0031;
const XF: u16 = 0x00e0;
const SST: u16 = 0x00fc;
const CONTINUE: u16 = 0x003c;
const ROW: u16 = 0x0208;
const LABEL_SST: u16 = 0x00fd;
const RSTRING: u16 = 0x00d6;
const MUL_RK: u16 = 0x00bd;
/// The other records of a single cell: Formula, Number, Label, `BoolErr` and RK.
const PLAIN_CELLS: [u16; 5] = [0x0006, 0x0203, 0x0204, 0x0205, 0x027e];

const FONT_STRIKEOUT: u16 = 0x0008;
const ROW_HIDDEN: u16 = 0x0020;
const ROW_HAS_XF: u16 = 0x0080;
/// The XF of a cell without a format of its own.
const DEFAULT_XF: u16 = 15;

/// The fonts, cell formats (XF) and shared strings of a workbook that are struck out.
pub struct StruckOutStyles {
    fonts: Vec<bool>,
    formats: Vec<bool>,
    strings: HashSet<usize>,
}

impl StruckOutStyles {
    /// Collects the struck-out fonts, formats and shared strings of a workbook stream.
    ///
    /// # Errors
    /// The shared strings are damaged.
    pub fn of(stream: &[u8]) -> Result<Self, Fault> {
        let all = |wanted: u16| records(stream).filter(move |(kind, _)| *kind == wanted).map(|(_, content)| content);
        let mut fonts: Vec<bool> =
            all(FONT).map(|font| u16_at(font, 2).is_some_and(|flags| flags & FONT_STRIKEOUT != 0)).collect();
        // Font indexes skip the number 4.
        if fonts.len() >= 4 {
            fonts.insert(4, false);
        }
        let formats = all(XF).map(|xf| u16_at(xf, 0).is_some_and(|font| is_set(&fonts, font))).collect();
        let mut strings = HashSet::new();
        if fonts.contains(&true) {
            let table = records(stream).skip_while(|(kind, _)| *kind != SST);
            let parts: Vec<&[u8]> = table.take_while(|(kind, _)| [SST, CONTINUE].contains(kind)).map(|(_, part)| part).collect();
            strings = xls_strings::matching(&parts, |text| has_struck_run(text, &fonts))?;
        }
        Ok(Self { fonts, formats, strings })
    }

    /// Returns the struck-out cells and hidden rows of the sheet with this index.
    pub fn marks(&self, stream: &[u8], index: usize) -> Marks {
        let (mut marks, mut struck_rows) = (Marks::default(), HashSet::new());
        for (kind, content) in records(sheet(stream, index)) {
            let (Some(row), Some(column), Some(xf)) = (u16_at(content, 0), u16_at(content, 2), u16_at(content, 4)) else {
                continue;
            };
            let is_struck = |xf: u16| is_set(&self.formats, xf) || xf <= DEFAULT_XF && struck_rows.contains(&row);
            let is_cell_struck = match kind {
                ROW => {
                    let flags = u16_at(content, 12).unwrap_or_default();
                    if flags & ROW_HIDDEN != 0 {
                        marks.hide_row(row.into());
                    }
                    if flags & ROW_HAS_XF != 0 && u16_at(content, 14).is_some_and(|xf| is_set(&self.formats, xf & 0x0fff)) {
                        struck_rows.insert(row);
                    }
                    false
                }
                MUL_RK => {
                    let cells = (u32::from(column)..).zip(content[4..].as_chunks::<6>().0);
                    let struck = cells.filter(|(_, cell)| u16_at(&cell[..], 0).is_some_and(is_struck));
                    struck.for_each(|(column, _)| marks.set((row.into(), column), Mark::StruckOut));
                    false
                }
                LABEL_SST => is_struck(xf) || string_index(content).is_some_and(|index| self.strings.contains(&index)),
                RSTRING => {
                    is_struck(xf)
                        || rich_label(content, has_byte_strings(stream)).is_some_and(|text| has_struck_run(&text, &self.fonts))
                }
                _ => PLAIN_CELLS.contains(&kind) && is_struck(xf),
            };
            if is_cell_struck {
                marks.set((row.into(), column.into()), Mark::StruckOut);
            }
        }
        marks
    }
}

fn is_set(flags: &[bool], index: u16) -> bool {
    flags.get(usize::from(index)) == Some(&true)
}

fn string_index(cell: &[u8]) -> Option<usize> {
    Some(usize::from(u16_at(cell, 6)?) | usize::from(u16_at(cell, 8)?) << 16)
}

/// Returns whether any visible part of a rich text has a struck-out font. `fonts` says, by font index, which fonts are struck
/// out. The text before the first run has the cell's font and is not checked.
fn has_struck_run(text: &RichText, fonts: &[bool]) -> bool {
    let ends = text.runs.iter().skip(1).map(|(start, _)| usize::from(*start)).chain([text.units.len()]);
    text.runs.iter().zip(ends).any(|((start, font), end)| {
        let run = text.units.get(usize::from(*start)..end.min(text.units.len())).unwrap_or_default();
        is_set(fonts, *font) && !is_blank(&String::from_utf16_lossy(run))
    })
}

/// Parses the text and font runs of an RSTRING cell, or returns `None` if it is truncated. Before Excel 97 (`has_byte_strings`)
/// it has no flags, and the numbers of its runs take one byte instead of two.
fn rich_label(cell: &[u8], has_byte_strings: bool) -> Option<RichText> {
    let numbers = |bytes: &[u8], width: usize| -> Vec<u16> {
        bytes.chunks_exact(width).map(|number| u16_at(number, 0).unwrap_or_else(|| number[0].into())).collect()
    };
    let (start, unit, number) = if has_byte_strings { (8, 1, 1) } else { (9, 1 + usize::from(cell.get(8)? & 1), 2) };
    let (text, rest) = cell.get(start..)?.split_at_checked(usize::from(u16_at(cell, 6)?) * unit)?;
    let runs = numbers(rest.get(number..)?, number).as_chunks::<2>().0.iter().map(|[start, font]| (*start, *font)).collect();
    Some(RichText { units: numbers(text, unit), runs })
}
