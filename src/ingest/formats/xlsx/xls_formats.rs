//! Recovers the cell information of an `.xls` that `calamine` discards: number formats and uncomputed formulas.
//!
//! Each cell refers to a style, and each style to a numbered format ([MS-XLS] 2.4.126, 2.4.353).

use std::{collections::HashMap, sync::Arc};

use encoding_rs::GB18030;

use super::{
    format::{CellFormats, SpecialFormat},
    xls::{has_byte_strings, record, u16_at},
};

const FORMAT: u16 = 0x041e;
const STYLE: u16 = 0x00e0;
const SHEET: u16 = 0x0085;
const END: u16 = 0x000a;
/// The record types of numeric cells: Number, RK, `MulRk` and Formula.
const NUMBER: u16 = 0x0203;
const SHORT: u16 = 0x027e;
const SHORTS: u16 = 0x00bd;
const FORMULA: u16 = 0x0006;
/// The record type of the index that follows a block of rows.
const BLOCK: u16 = 0x00d7;
/// The cached result of a formula that is an empty string.
const EMPTY: [u8; 8] = [3, 0, 0, 0, 0, 0, 0xff, 0xff];
/// The default cached result of a new formula, with its option flags and unused bytes. Apache POI writes 0, and `JExcelApi`
/// writes 4.
const POI: [u8; 14] = [0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0];
const JEXCEL: [u8; 14] = [0, 0, 0, 0, 0, 0, 0x10, 0x40, 2, 0, 0, 0, 0xe0, 0xfc];

/// Returns, by cell position, the number formats that need special handling (zero-padded codes, numbers mistaken for dates) in
/// the `.xls` sheet with this zero-based index.
pub fn sheet_formats(stream: &[u8], index: usize) -> CellFormats {
    let (mut formats, mut styles) = (HashMap::new(), Vec::new());
    for (kind, content) in records(stream) {
        match kind {
            FORMAT => {
                drop(format(content, has_byte_strings(stream)).map(|(number, format)| formats.insert(number, Arc::new(format))))
            }
            STYLE => styles.push(u16_at(content, 2).and_then(|format| formats.get(&format).cloned())),
            _ => {}
        }
    }
    if formats.is_empty() { CellFormats::new() } else { cells(sheet(stream, index), &styles) }
}

/// Returns the row and column of each formula in the `.xls` sheet `index` that was never computed. Its cached result is only a
/// placeholder from the library that wrote the file.
///
/// 0 and an empty string may also be real results. So 0 is a placeholder only if every formula in the workbook has it. The
/// empty string is one only if every formula in the sheet has it and the sheet has no row index, as with xlwt.
pub fn uncomputed_formulas(stream: &[u8], index: usize) -> Vec<(u32, u32)> {
    let sheet = sheet(stream, index);
    let formulas = || records(sheet).filter(|(kind, _)| *kind == FORMULA).map(|(_, content)| content);
    let has = |formula: &[u8], result: &[u8]| formula.get(6..).is_some_and(|rest| rest.starts_with(result));
    let is_uncalculated = all_records(stream).all(|(kind, content)| kind != FORMULA || has(content, &POI))
        || (formulas().all(|formula| has(formula, &EMPTY)) && records(sheet).all(|(kind, _)| kind != BLOCK));
    let unknown = formulas().filter(|formula| is_uncalculated || has(formula, &JEXCEL));
    unknown.filter_map(|formula| Some((u32::from(u16_at(formula, 0)?), u32::from(u16_at(formula, 2)?)))).collect()
}

/// Returns the rest of an `.xls` record stream from the first record of the sheet with this zero-based index. Returns an empty
/// slice if there is no such sheet.
pub fn sheet(stream: &[u8], index: usize) -> &[u8] {
    let entry = records(stream).filter(|(kind, _)| *kind == SHEET).nth(index);
    let offset = entry.and_then(|(_, content)| u16_at(content, 0).zip(u16_at(content, 2)));
    offset.and_then(|(low, high)| stream.get((usize::from(low) | usize::from(high) << 16)..)).unwrap_or_default()
}

/// Iterates over the type and content of each BIFF record in `part`, up to the first end-of-file record, which closes the
/// workbook globals or a sheet.
pub fn records(part: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    all_records(part).take_while(|(kind, _)| *kind != END)
}

pub fn all_records(mut rest: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let (kind, content, after) = record(rest)?;
        rest = after;
        Some((kind, content))
    })
}

fn cells(sheet: &[u8], styles: &[Option<Arc<SpecialFormat>>]) -> CellFormats {
    let mut found = CellFormats::new();
    for (kind, content) in records(sheet) {
        let (Some(row), Some(column)) = (u16_at(content, 0), u16_at(content, 2)) else { continue };
        let mut record_format = |column: u16, style: Option<u16>| {
            if let Some(Some(format)) = style.and_then(|style| styles.get(usize::from(style))) {
                found.insert((row.into(), column.into()), Arc::clone(format));
            }
        };
        match kind {
            NUMBER | SHORT | FORMULA => record_format(column, u16_at(content, 4)),
            // Each cell takes six bytes, followed at the end by the last column's index.
            SHORTS => (column..)
                .zip(content[4..].as_chunks::<6>().0.iter())
                .for_each(|(column, cell)| record_format(column, u16_at(cell, 0))),
            _ => {}
        }
    }
    found
}

/// Parses a BIFF Format record into the id that styles refer to and the format itself. Returns `None` unless the format is a
/// zero-padded code or a number that would be mistaken for a date. `has_byte_strings` means a workbook from before Excel 97.
fn format(content: &[u8], has_byte_strings: bool) -> Option<(u16, SpecialFormat)> {
    if has_byte_strings {
        let bytes = content.get(3..3 + usize::from(*content.get(2)?))?;
        return Some((u16_at(content, 0)?, SpecialFormat::of(&GB18030.decode_without_bom_handling(bytes).0)?));
    }
    let (length, wide) = (usize::from(u16_at(content, 2)?), content.get(4)? & 1 == 1);
    let text: String = if wide {
        let units = content.get(5..5 + 2 * length)?.as_chunks::<2>().0.iter().map(|pair| u16::from_le_bytes(*pair));
        char::decode_utf16(units).filter_map(Result::ok).collect()
    } else {
        content.get(5..5 + length)?.iter().map(|byte| char::from(*byte)).collect()
    };
    Some((u16_at(content, 0)?, SpecialFormat::of(&text)?))
}
