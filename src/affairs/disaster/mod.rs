//! Disaster reporting over four levels: what the townships reported, rolled up for any division and any time.
//!
//! A report is stored with the router's batch ([`note`]), so the view has it as soon as it has passed. Roll-up is a pure
//! function over the reports of an event ([`view`]): nothing is summed in the store, so a report that comes late, again,
//! or in the wrong order changes exactly what it should. Figures that do not fit are asked back ([`check`]). Offices check,
//! return and report ([`act`], [`upward`]); [`course`] tells how sums went from day to day; the clocks of the statistics rules are in
//! [`due`]; figures of other agencies stand beside the hub's own ([`figures`]); lists of persons stand sealed beside verified
//! reports ([`ledger`]).

pub mod act;
pub mod check;
mod counted;
pub mod course;
pub mod due;
pub mod figures;
mod intake;
pub mod ledger;
mod places;
mod population;
mod reason;
mod report;
mod steps;
mod sums;
pub mod upward;
pub mod view;

pub use base::domain::division::stem;
pub use intake::note;
pub use report::{Report, counts_for, events, events_below, load};

use base::error::Code;

/// There is no disaster report of this key.
pub const NO_REPORT: Code = Code::new(7510);
/// The report is not in a state from which this step is legal.
pub const ILLEGAL_ACT: Code = Code::new(7511);
/// Only the level above may do this.
pub const NOT_ABOVE: Code = Code::new(7512);
/// A return or a merge needs a reason.
pub const NO_REASON: Code = Code::new(7513);
/// A county reports directly from ten dead and missing on.
pub const BELOW_THRESHOLD: Code = Code::new(7514);
/// A file of published figures cannot be read.
pub const BAD_FIGURES: Code = Code::new(7515);
/// There are no reports of this event, or its number is none.
pub const NO_EVENT: Code = Code::new(7516);

/// A county passes a report about which questions are open without saying why its figures are right.
pub const OPEN_QUESTIONS: Code = Code::new(7550);

/// Dead and missing of a county from which on it reports to province and ministry at once.
pub const DIRECT: i64 = 10;

/// 1 province, 2 prefecture, 3 county, 4 township, 5 village.
pub fn level(division: &str) -> u8 {
    let at = |from: usize, to: usize| division.get(from..to).is_some_and(|part| part.bytes().any(|digit| digit != b'0'));
    match (at(2, 4), at(4, 6), at(6, 9), at(9, 12)) {
        (.., true) => 5,
        (_, _, true, _) => 4,
        (_, true, ..) => 3,
        (true, ..) => 2,
        _ => 1,
    }
}

/// What the old and the new code of one place have in common.
fn identity(code: &str) -> &str {
    base::domain::division::stem_in(code, i32::MAX)
}

/// The [`identity`] of the county in which a place lies.
fn county_of(place: &str) -> &str {
    identity(place.get(..6).unwrap_or(place))
}

/// Whether a place lies in a division; in a county under either of its codes.
fn lies_in(place: &str, division: &str) -> bool {
    place.starts_with(stem(division)) || (level(division) == 3 && county_of(place) == identity(division))
}

/// Twelve digits of a code that may have fewer.
pub fn whole(code: &str) -> String {
    format!("{code:0<12}")
}

#[cfg(test)]
mod tests;
