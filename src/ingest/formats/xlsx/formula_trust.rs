//! [`FormulaTrust`] decides whether a formula's cached 0 is a real result, or a placeholder from a library that computes nothing.

use std::{collections::BTreeSet, io::Cursor};

use zip::ZipArchive;

use super::Limits;
use crate::inflate::{self, InflateBudget};

/// How far the cached formula results of a workbook can be trusted, judging by the cells read so far.
pub enum FormulaTrust {
    Computed,
    /// The writer requests a recalculation, or is Apache POI. Zeros are distrusted until a non-zero result shows that
    /// formulas were computed.
    Unverified,
    /// The writer is `XlsxWriter`, which stores only results that it is given. Holds the columns that have had a non-zero
    /// result.
    Given(BTreeSet<u32>),
}

impl FormulaTrust {
    pub fn of(bytes: &[u8], limits: &Limits) -> Self {
        let Ok(mut archive) = inflate::open(Cursor::new(bytes), &limits.container) else { return Self::Computed };
        // The scan has checked the ratio of the original. A copy without its oversized strings may compress better.
        let mut budget = InflateBudget::new(inflate::Limits { ratio: u64::MAX, ..limits.container });
        let mut part = |name: &str| budget.inflate(&mut archive.by_name(name).ok()?).ok();
        let book = part("xl/workbook.xml").unwrap_or_default();
        let book_contains = |text: &str| count(&book, text) > 0;
        let requests_recalculation = book_contains(r#"fullCalcOnLoad="1""#);
        // `XlsxWriter` identifies as Excel 2007, and does not request a recalculation in manual calculation mode.
        if book_contains(r#"calcId="124519" fullCalcOnLoad="1"/>"#)
            || book_contains(r#"calcId="124519" calcMode="manual" calcOnSave="0"/>"#)
        {
            return Self::Given(BTreeSet::new());
        }
        let is_from_poi = part("docProps/app.xml").is_some_and(|properties| count(&properties, ">Apache POI<") > 0);
        if requests_recalculation || is_from_poi && has_only_zeros(&mut archive, &mut budget) {
            Self::Unverified
        } else {
            Self::Computed
        }
    }

    /// Returns whether `number`, the cached result of a formula in `column`, was really computed and is not a placeholder 0.
    /// Call it in sheet order, because a non-zero result makes later zeros trusted.
    pub fn is_real_result(&mut self, column: u32, number: f64) -> bool {
        match self {
            Self::Computed => {}
            Self::Unverified if number == 0.0 => return false,
            Self::Unverified => *self = Self::Computed,
            Self::Given(columns) if number == 0.0 => return columns.contains(&column),
            Self::Given(columns) => {
                columns.insert(column);
            }
        }
        true
    }
}

fn has_only_zeros(archive: &mut ZipArchive<Cursor<&[u8]>>, budget: &mut InflateBudget) -> bool {
    let (mut results, mut zeros) = (0, 0);
    for index in 0..archive.len() {
        let Ok(mut entry) = archive.by_index(index) else { return false };
        if entry.name_raw().starts_with(b"xl/worksheets/") {
            let Ok(sheet) = budget.inflate(&mut entry) else { return false };
            results += count(&sheet, "</f><v>");
            // A spreadsheet that re-saved the file may keep POI's name, but writes `0` instead of `0.0`.
            zeros += count(&sheet, "</f><v>0.0<");
        }
    }
    zeros > 0 && zeros == results
}

fn count(part: &[u8], text: &str) -> usize {
    memchr::memmem::find_iter(part, text).count()
}
