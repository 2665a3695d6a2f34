//! [`Rank`]: the order that the names of a source's files imply.

use std::cmp::Ordering;

use crate::event::id::digest;

/// The widths of a rank's parts in bits, from the lowest. The date takes the rest.
const NUMBER_BITS: u32 = 18;
const SERIES_BITS: u32 = 10;
const DELTA_BITS: u32 = 1;
const LIST_BITS: u32 = 9;

/// The parts of a file name that order it.
#[derive(Debug, Clone, Copy)]
pub struct FileName<'a> {
    /// The date in the name as `yyyymmdd`, with day 0 for a month. 0 if there is none.
    pub date: u32,
    /// The source object or key set. Only files of one list are ordered by their names.
    pub list: &'a str,
    /// The deltas of a day follow its full file.
    pub is_delta: bool,
    /// The rest of the name. Only files of one series are ordered by their numbers.
    pub series: &'a str,
    /// The counter or time of day, below 240,000.
    pub number: u32,
}

/// A [`FileName`] packed into one number. A rank without a date orders nothing, and only identifies a file or a table row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Rank(pub i64);

impl Rank {
    /// The lowest rank that has a date.
    pub const FIRST_DATED: Self = Self(1 << (NUMBER_BITS + SERIES_BITS + DELTA_BITS + LIST_BITS));

    pub fn of_file(name: FileName<'_>) -> Self {
        let list = (i64::from(name.date) << LIST_BITS) | short_hash(name.list, LIST_BITS);
        let series = (((list << DELTA_BITS) | i64::from(name.is_delta)) << SERIES_BITS) | short_hash(name.series, SERIES_BITS);
        let number = if name.date == 0 { short_hash(name.series, 16) } else { name.number.into() };
        Self((series << NUMBER_BITS) | number)
    }

    /// Returns the rank that identifies a row of a table or an API. It is too short to reveal the row's key.
    pub fn of_row(identity: &str) -> Self {
        Self(short_hash(identity, 16) + 1)
    }

    /// Returns the date in the file name as `yyyymmdd`, with day 0 for a month, or `None` if there is none.
    pub fn date(self) -> Option<i64> {
        Some(self.0 / Self::FIRST_DATED.0).filter(|date| *date > 0)
    }

    /// Returns the empty rank if a record of the file has a `time` (RFC 3339) after its date. The number in the name is then
    /// no export date, but a counter, a typo or the first of two days.
    #[must_use]
    pub fn unless_contradicted_by(self, time: &str) -> Self {
        let Some(date) = self.date() else { return self };
        let digits = time.bytes().filter(u8::is_ascii_digit).take(8);
        let day = digits.fold(0, |day, digit| day * 10 + i64::from(digit - b'0'));
        if compare_dates(day, date).is_gt() { Self::default() } else { self }
    }

    /// Returns whether both ranks come from the same file name.
    pub fn is_same_name(self, other: Self) -> bool {
        self == other && self != Self::default()
    }

    /// Compares two files by their names. Returns `None` if the names do not show which is the later.
    pub fn order(self, other: Self) -> Option<Ordering> {
        let (date, other_date) = (self.date()?, other.date()?);
        let differ_in = |low: u32, bits: u32| ((self.0 ^ other.0) >> low) & ((1 << bits) - 1) != 0;
        let order = if differ_in(NUMBER_BITS + SERIES_BITS + DELTA_BITS, LIST_BITS) {
            Ordering::Equal
        } else if date != other_date {
            compare_dates(date, other_date)
        } else if differ_in(NUMBER_BITS + SERIES_BITS, DELTA_BITS) || !differ_in(NUMBER_BITS, SERIES_BITS) {
            self.0.cmp(&other.0)
        } else {
            Ordering::Equal
        };
        order.is_ne().then_some(order)
    }
}

/// Compares two `yyyymmdd` dates. A month, whose day is 0, equals all of its days.
fn compare_dates(date: i64, other: i64) -> Ordering {
    if date % 100 == 0 || other % 100 == 0 { (date / 100).cmp(&(other / 100)) } else { date.cmp(&other) }
}

fn short_hash(text: &str, bits: u32) -> i64 {
    let [high, low, ..] = digest([text]);
    i64::from(u16::from_be_bytes([high, low])) & ((1 << bits) - 1)
}
