//! [`End`]: what speaks for the end of numbered pages.

use std::collections::BTreeSet;

use super::client::is_denial;
use base::error::Fault;

/// What the pages of one pass were like.
#[derive(Default)]
pub struct End {
    /// The page before had fewer rows than asked for, or none.
    pub short: bool,
    pub empty: bool,
    rows: BTreeSet<u64>,
    /// Rows of the longest page: where the server caps its pages, all are short.
    longest: u64,
    /// The page before was as long as an earlier one.
    as_long: bool,
    /// The total says that there are more.
    unread: bool,
}

impl End {
    /// Notes the page with this number, from 1, and so many of the rows that were `asked` for.
    pub fn note(&mut self, number: u64, (rows, asked): (u64, u64), total: Option<u64>) {
        (self.short, self.empty, self.as_long) = (rows < asked, rows == 0, rows > 0 && rows == self.longest);
        self.longest = self.longest.max(rows);
        self.unread = rows > 0 && total.is_some_and(|total| number.saturating_mul(self.longest) < total);
    }

    /// Whether a page has rows, and none that a page before did not have.
    pub fn repeats(&mut self, prints: impl ExactSizeIterator<Item = u64>) -> bool {
        let (known, is_empty) = (self.rows.len(), prints.len() == 0);
        self.rows.extend(prints);
        !is_empty && self.rows.len() == known
    }

    /// Whether a refusal of the next page may say that there is none: some services take it for a mistake to ask on.
    pub fn may_be(&self, refusal: &Fault) -> bool {
        self.short && !is_denial(refusal) && !(self.as_long && self.unread)
    }

    /// Whether it may as well be a failure, behind which rows wait.
    pub fn is_in_doubt(&self) -> bool {
        self.as_long || self.unread
    }
}
