//! `.xls` files without a compound file around their records: the worksheets of Excel 2 to 4 (BIFF2 to BIFF4), which FoxPro
//! still writes, and the output of hand-written PHP and Delphi exporters.
//!
//! `calamine` reads neither, so the worksheet is converted to an Excel 95 (BIFF5) workbook.

use super::{
    BROKEN,
    xls::{damaged_workbook_error, password_error, record, u16_at},
};
use errors::Fault;

const BOF_2: u16 = 0x0009;
const BOF: u16 = 0x0809;
const BOFS: [u16; 4] = [BOF_2, 0x0209, 0x0409, BOF];
const EOF: u16 = 0x000a;
/// The types of a stream in its BOF record.
const WORKBOOK: u16 = 0x0005;
const WORKSHEET: u16 = 0x0010;
const BIFF_8: u16 = 0x0600;

const FONT: u16 = 0x0031;
const FORMAT: u16 = 0x041e;
const XF: u16 = 0x00e0;
const SHEET: u16 = 0x0085;
const FORMULA: u16 = 0x0006;
const NUMBER: u16 = 0x0203;
const LABEL: u16 = 0x0204;
const BOOL_ERR: u16 = 0x0205;
const STRING: u16 = 0x0207;
/// The index of the first number format that is not built in.
const FIRST_CUSTOM_FORMAT: u16 = 164;
/// A worksheet on its own has no name.
const SHEET_NAME: &[u8] = b"\x06Sheet1";

/// Returns whether the file starts directly with an Excel BOF (beginning of file) record, and so is an `.xls` without a
/// compound file around it.
pub fn is_bare(bytes: &[u8]) -> bool {
    record(bytes).is_some_and(|(kind, content, _)| BOFS.contains(&kind) && (4..=20).contains(&content.len()) && content[3] <= 1)
}

/// Converts an `.xls` without a compound file (see [`is_bare`]) to a workbook stream that `calamine` can read. A single early
/// worksheet is wrapped in an Excel 95 workbook.
///
/// # Errors
/// The file is truncated, has a password, or is not a worksheet.
pub fn stream(bytes: &[u8]) -> Result<Vec<u8>, Fault> {
    let (version, bof, mut rest) = record(bytes).ok_or_else(damaged_workbook_error)?;
    match (version, u16_at(bof, 0), u16_at(bof, 2)) {
        (BOF, _, Some(WORKBOOK)) => return Ok(bytes.to_vec()),
        (_, biff, Some(WORKSHEET)) if version != BOF || biff != Some(BIFF_8) => {}
        _ => {
            let fault = Fault::new(BROKEN, "the file is from an early Excel version and is not a plain worksheet");
            return Err(fault.hint("open it in Excel and save it as .xlsx"));
        }
    }
    let (mut book, mut depth) = (Converter { version, ..Converter::default() }, 1_usize);
    while depth > 0 {
        let cut_off =
            || Fault::new(BROKEN, "the worksheet is from an early Excel version and is truncated").hint("export it again");
        let (kind, content, after) = record(rest).ok_or_else(cut_off)?;
        rest = after;
        match kind {
            EOF => depth -= 1,
            0x002f => return Err(password_error()),
            _ if BOFS.contains(&kind) => depth += 1,
            // An embedded chart has cell records of its own.
            _ if depth > 1 => {}
            _ => book.convert(kind, content).ok_or_else(damaged_workbook_error)?,
        }
    }
    book.finish().ok_or_else(damaged_workbook_error)
}

/// Collects BIFF5 records. Its methods return `None` for a record of an impossible length.
#[derive(Default)]
struct Converter {
    /// The kind of the BOF record.
    version: u16,
    globals: Vec<u8>,
    cells: Vec<u8>,
    /// The number of FORMAT records so far. Before BIFF5 their order is their index.
    formats: u16,
    /// The font and the number format of each XF record from before BIFF5.
    styles: Vec<(u8, u8)>,
}

impl Converter {
    fn convert(&mut self, kind: u16, content: &[u8]) -> Option<()> {
        match kind {
            // The code page, the date system, and styles that have the BIFF5 layout.
            0x0042 | 0x0022 | FONT | XF => push(&mut self.globals, kind, &[content]),
            FORMAT if self.version == BOF => push(&mut self.globals, kind, &[content]),
            0x0231 => push(&mut self.globals, FONT, &[content]),
            0x001e => self.format(content),
            FORMAT => self.format(content.get(2..)?),
            0x0243 | 0x0443 => {
                self.styles.push((*content.first()?, *content.get(1)?));
                Some(())
            }
            // The cells of BIFF2: an integer, a number, a string, a boolean or error, a formula and its string result.
            0x0002 => self.cell_2(NUMBER, content, &[&f64::from(u16_at(content, 7)?).to_le_bytes()]),
            0x0003 => self.cell_2(NUMBER, content, &[content.get(7..)?]),
            0x0004 => self.cell_2(LABEL, content, &[&[*content.get(7)?, 0], content.get(8..)?]),
            0x0005 => self.cell_2(BOOL_ERR, content, &[content.get(7..)?]),
            FORMULA if self.version == BOF_2 => self.cell_2(FORMULA, content, &[content.get(7..15)?, &[0; 9]]),
            0x0007 => push(&mut self.cells, STRING, &[&[*content.first()?, 0], content.get(1..)?]),
            // Of a formula only the result is needed.
            0x0206 | 0x0406 => push(&mut self.cells, FORMULA, &[content.get(..14)?, &[0; 9]]),
            // Also Row, RK, `MulRk`, `RString` and `MergeCells`.
            FORMULA | NUMBER | LABEL | BOOL_ERR | STRING | 0x0208 | 0x027e | 0x00bd | 0x00d6 | 0x00e5 => {
                push(&mut self.cells, kind, &[content])
            }
            _ => Some(()),
        }
    }

    fn format(&mut self, text: &[u8]) -> Option<()> {
        let index = FIRST_CUSTOM_FORMAT.checked_add(self.formats)?;
        self.formats += 1;
        push(&mut self.globals, FORMAT, &[&index.to_le_bytes(), text])
    }

    /// Converts a BIFF2 cell to a BIFF5 record of type `kind` that holds `value`, and appends it to the sheet. The cell's font
    /// and number format share one byte, which becomes the index of its XF record. Returns `None` for an impossible length.
    fn cell_2(&mut self, kind: u16, cell: &[u8], value: &[&[u8]]) -> Option<()> {
        let xf = if self.version == BOF_2 { *cell.get(5)? } else { 0 };
        push(&mut self.cells, kind, &[cell.get(..4)?, &[xf, 0], &value.concat()])
    }

    fn finish(mut self) -> Option<Vec<u8>> {
        if self.version == BOF_2 {
            self.styles = (0..=u8::MAX).map(|xf| (xf >> 6, xf & 0x3f)).collect();
        }
        let mut stream = Vec::new();
        push(&mut stream, BOF, &[&[0, 5], &WORKBOOK.to_le_bytes()])?;
        stream.append(&mut self.globals);
        for (font, format) in self.styles {
            let format = u16::from(format);
            let format = if format < self.formats { FIRST_CUSTOM_FORMAT + format } else { format };
            push(&mut stream, XF, &[&[font, 0], &format.to_le_bytes()])?;
        }
        // The sheet starts after its own entry and the EOF record.
        let start = u32::try_from(stream.len() + 10 + SHEET_NAME.len() + 4).ok()?;
        push(&mut stream, SHEET, &[&start.to_le_bytes(), &[0, 0], SHEET_NAME])?;
        push(&mut stream, EOF, &[])?;
        push(&mut stream, BOF, &[&[0, 5], &WORKSHEET.to_le_bytes()])?;
        stream.append(&mut self.cells);
        push(&mut stream, EOF, &[])?;
        Some(stream)
    }
}

/// Appends a BIFF record of type `kind` whose content is the concatenation of `parts`. Returns `None` if the content exceeds
/// 65,535 bytes.
fn push(stream: &mut Vec<u8>, kind: u16, parts: &[&[u8]]) -> Option<()> {
    let length = u16::try_from(parts.iter().map(|part| part.len()).sum::<usize>()).ok()?;
    stream.extend(kind.to_le_bytes().into_iter().chain(length.to_le_bytes()));
    parts.iter().for_each(|part| stream.extend_from_slice(part));
    Some(())
}
