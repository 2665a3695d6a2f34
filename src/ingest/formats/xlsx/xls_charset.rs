//! The encoding of an `.xls` from before Excel 97, which stores its strings as bytes.
//!
//! Export libraries often declare no code page, or the Western one, and then write GBK.

use super::{
    xls::{has_byte_strings, u16_at},
    xls_formats::{all_records, records},
};
use crate::charset::{Charset, CharsetDetector};
use errors::Fault;

const CODE_PAGE: u16 = 0x0042;
/// The records of cells with their own string: Label and `RString`.
const LABELS: [u16; 2] = [0x0204, 0x00d6];

const UTF_16: u16 = 1200;
const WESTERN: u16 = 1252;
const GBK: u16 = 936;
const GB18030: u16 = 54936;
const UTF_8: u16 = 65001;

/// Returns the code page for decoding the strings of an `.xls` stream. Since Excel 97 it is always UTF-16. For older files it
/// is `configured` (the `encoding` option), else the file's declared code page if that is plausible, else GB18030.
pub fn code_page(stream: &[u8], configured: Option<Charset>) -> u16 {
    // Since Excel 97 strings are Unicode, whatever code page the file declares.
    if !has_byte_strings(stream) {
        return UTF_16;
    }
    let declared = records(stream).find(|(kind, _)| *kind == CODE_PAGE).and_then(|(_, content)| u16_at(content, 0));
    // A common Chinese character has two bytes beyond ASCII. Accented letters, as in "Müller", rarely come in pairs.
    let has_pair = |label: &[u8]| label.windows(2).any(|pair| pair.iter().all(|byte| !byte.is_ascii()));
    match (configured, declared) {
        (Some(Charset::Utf8), _) => UTF_8,
        (None, Some(page @ (874 | 932 | GBK | 949 | 950 | 1250 | 1251 | 1253..=1258 | UTF_8))) => page,
        (None, Some(WESTERN)) if !labels(stream).any(has_pair) && !labels(stream).all(<[u8]>::is_ascii) => WESTERN,
        _ => GB18030,
    }
}

/// Fails if the text of an `.xls` from before Excel 97 is in UTF-8 throughout but would be read as GB18030, or the reverse. The
/// check is needed because UTF-8 often decodes as GBK without an error.
///
/// # Errors
/// All Chinese text of the workbook is in another encoding.
pub fn check(stream: &[u8], configured: Option<Charset>) -> Result<(), Fault> {
    let charset = match code_page(stream, configured) {
        GBK | GB18030 => Charset::Gb18030,
        UTF_8 => Charset::Utf8,
        _ => return Ok(()),
    };
    let mut detector = CharsetDetector::default();
    labels(stream).for_each(|label| detector.observe_row(charset, 1, label));
    detector.mismatch_error(charset).map_or(Ok(()), |mut fault| {
        fault.place.row = None;
        Err(fault)
    })
}

/// Iterates over the undecoded text of the cells that store their own string (Label and `RString` records) in an `.xls` stream.
fn labels(stream: &[u8]) -> impl Iterator<Item = &[u8]> {
    let cells = all_records(stream).filter(|(kind, _)| LABELS.contains(kind));
    cells.filter_map(|(_, cell)| cell.get(8..8 + usize::from(u16_at(cell, 6)?)))
}
