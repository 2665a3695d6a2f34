//! Decodes Excel workbooks, both `.xlsx` and the pre-2007 `.xls`. One sheet is one object.
//!
//! County registers are written by hand: titles above the header, merged cells, dates as text or serials, and ID numbers that
//! Excel turned into numbers. The header is the first row with all `columns`. Every value becomes a string.
//!
//! Workbooks are untrusted and can make `calamine` allocate without bound (calamine#684), so [`scan`] checks the limits
//! before it opens one. Reading runs on a separate [`thread`], because the library's reader borrows its workbook and its
//! panics must be contained.

use std::{
    io::Cursor,
    sync::{Mutex, PoisonError},
};

use sha2::{Digest, Sha256};

use super::{Format, Input, RowReader, inflate};
use errors::{Code, Fault};

mod cell;
mod delimited_text;
mod format;
mod formula_trust;
mod header;
mod html_styles;
mod html_table;
mod marker;
mod marks;
mod markup;
mod parts;
mod plan;
pub mod preview;
mod read;
mod repack;
mod scan;
mod table;
#[cfg(test)]
mod tests;
mod text_formats;
mod thread;
mod tokens;
mod totals;
mod wording;
mod xls;
mod xls_bare;
mod xls_charset;
mod xls_formats;
mod xls_marks;
mod xls_scan;
mod xls_strings;
mod zeros;

use plan::{ColumnKind, Limits, Options, SheetSelector, WorkbookOptions};

/// The file is not a workbook, or is damaged.
pub const BROKEN: Code = Code::new(3400);
/// A part of the workbook has a document type with entities, which no genuine workbook has.
pub const SCRIPT: Code = Code::new(3401);
/// The workbook has no such sheet.
pub const SHEET: Code = Code::new(3402);
/// No row of the sheet has all the columns of a header.
pub const HEADER: Code = Code::new(3403);
/// A long number was stored as a number: Excel has lost its last digits.
pub const DIGITS: Code = Code::new(3404);
/// A cell holds a formula error, or a formula that was never computed.
pub const CELL_ERROR: Code = Code::new(3405);
/// A row is not a record: it has no key and lacks values that the other rows have.
pub const NO_RECORD: Code = Code::new(3406);
/// A cell has struck-out text, or a whole row is struck out.
pub const STRUCK_OUT: Code = Code::new(3422);

/// The decoder for the format `xlsx`. Besides `row_limit` and the workbook limits, its options are:
///
/// - `sheet`: a name, a glob or a number. The default is the first sheet.
/// - `columns`: the names that the header must contain.
/// - `text`: columns of long numbers, which must not be stored as numbers.
/// - `dates`: columns whose numbers are date serials even without a date format.
/// - `merged`: how merged cells are read, `"fill"` or `"first"`.
/// - `encoding`: the charset of an `.xls` from before Excel 97.
pub struct Xlsx {
    plan: WorkbookOptions,
    last: Mutex<Option<CachedWorkbook>>,
}

/// The rows of the most recently verified workbook. They are cached so that reading it next does not decode it again.
struct CachedWorkbook {
    digest: [u8; 32],
    rows: thread::Rows,
}

impl Xlsx {
    /// Creates the decoder from the adapter's options.
    ///
    /// # Errors
    /// Returns an error for each unknown or invalid option.
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        Ok(Self { plan: WorkbookOptions::new(table)?, last: Mutex::new(None) })
    }

    /// Returns the SHA-256 digest of a workbook and a reader for its rows. Reuses the cached rows if the most recently verified
    /// workbook has the same digest.
    fn open(&self, input: &mut dyn Input) -> Result<([u8; 32], thread::Rows), Vec<Fault>> {
        let last = self.swap_cache(None);
        let bytes = inflate::read_to_memory(input, self.plan.limits.file).map_err(|fault| vec![fault])?;
        let bytes = Cursor::into_inner(bytes);
        let digest: [u8; 32] = Sha256::digest(&bytes).into();
        let rows = match last.filter(|last| last.digest == digest) {
            Some(last) => last.rows,
            None => thread::Rows::start(bytes, self.plan.clone())?,
        };
        Ok((digest, rows))
    }

    /// Replaces the cached workbook and returns the previous one.
    fn swap_cache(&self, last: Option<CachedWorkbook>) -> Option<CachedWorkbook> {
        std::mem::replace(&mut *self.last.lock().unwrap_or_else(PoisonError::into_inner), last)
    }
}

/// Gives each workbook size-limit error in `faults` a hint that lists all related limit options. A large sheet exceeds several
/// limits, which its sender would otherwise discover one by one.
fn with_limits_hint(faults: Vec<Fault>) -> Vec<Fault> {
    let hint = "ask for it in parts or as CSV, or raise the limits in adapter.toml: `file_limit`, `inflated_limit`, `cell_limit` \
         and `last_row` for a long list, and `ratio_limit` for a highly repetitive one";
    faults.into_iter().map(|fault| if fault.code == inflate::LIMIT { fault.hint(hint) } else { fault }).collect()
}

impl Format for Xlsx {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        let (digest, rows) = self.open(input).map_err(with_limits_hint)?;
        let (count, rows) = rows.count()?;
        self.swap_cache(rows.map(|rows| CachedWorkbook { digest, rows }));
        Ok(count)
    }

    fn rows(&self, mut input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        Ok(Box::new(self.open(&mut *input).map_err(with_limits_hint)?.1))
    }

    fn memory(&self, size: u64) -> u64 {
        let file = size.min(self.plan.limits.file);
        file.saturating_add(file.saturating_mul(inflate::DEFLATE_RATIO).min(self.plan.limits.container.total))
    }
}
