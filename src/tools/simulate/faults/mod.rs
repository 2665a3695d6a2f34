//! The data defects planted in the exports, their rates, and the outcome that the hub must produce for each.
//!
//! A row has at most one defect that causes rejection, so that rejections can be counted. A missing ID number or name is not
//! a defect: the record passes, and person matching must cope.

mod recorded;

use super::random::Random;

pub use recorded::{RecordedPerson, RecordingQuirks};

/// What the hub is expected to do with a defective row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpectedOutcome {
    /// Rejected with an error code.
    Rejected,
    /// Repaired by the mapping script and delivered.
    Fixed,
    /// Recognized as a duplicate and ignored.
    Duplicate,
    /// Dropped by the version check as stale.
    Superseded,
}

impl ExpectedOutcome {
    /// Returns this expected outcome's name in the ground truth file `truth/faults.csv`, such as `rejected` or `fixed`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Rejected => "rejected",
            Self::Fixed => "fixed",
            Self::Duplicate => "duplicate",
            Self::Superseded => "superseded",
        }
    }
}

/// A kind of data defect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefectKind {
    /// An ID number with a wrong check character.
    WrongCheckDigit,
    /// A wrong check character in a row that is valid without the ID number. The number is dropped with a quality remark.
    NumberLeftOut,
    /// A 15-digit ID number from before 1999.
    OldNumber,
    /// Lower-case `x` as check character.
    LowerCaseX,
    /// A date or month that does not exist.
    ImpossibleDate,
    /// A code that is not in its code list.
    UnknownCode,
    /// A division code that never existed.
    UnknownDivision,
    /// A duplicate record.
    Repeat,
    /// An older version of a record, sent after the newer one.
    Stale,
    /// A name truncated in the middle of a two-byte character.
    NameCut,
    /// A negative count of people.
    NegativeCount,
    /// A negative amount of money.
    NegativeAmount,
    /// An ID number in a numeric cell, whose last digits a spreadsheet has zeroed.
    NumberAsNumber,
    /// Text in a field that requires an integer.
    WordsForNumber,
    /// A bill whose parts do not add up to its total.
    WrongSum,
    /// Social credit code whose check character is wrong.
    WrongCreditCode,
    /// Areas in thousands of hectares instead of hectares.
    ThousandHectares,
    /// A file trailer with a wrong digest or count. The whole file is rejected.
    WrongTrailer,
    /// A header total that differs from the sum of the detail lines. The whole file is rejected.
    WrongControlSum,
}

impl DefectKind {
    /// Returns this defect's name in the ground truth file `truth/faults.csv`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::WrongCheckDigit => "wrong_check_digit",
            Self::NumberLeftOut => "number_left_out",
            Self::OldNumber => "old_number",
            Self::LowerCaseX => "lower_case_x",
            Self::ImpossibleDate => "impossible_date",
            Self::UnknownCode => "unknown_code",
            Self::UnknownDivision => "unknown_division",
            Self::Repeat => "repeat",
            Self::Stale => "stale",
            Self::NameCut => "name_cut",
            Self::NegativeCount => "negative_count",
            Self::NegativeAmount => "negative_amount",
            Self::NumberAsNumber => "number_as_number",
            Self::WordsForNumber => "words_for_number",
            Self::WrongSum => "wrong_sum",
            Self::WrongCreditCode => "wrong_credit_code",
            Self::ThousandHectares => "thousand_hectares",
            Self::WrongTrailer => "wrong_trailer",
            Self::WrongControlSum => "wrong_control_sum",
        }
    }

    /// Returns how many of 10,000 simulated rows get this defect, in source systems that can have it.
    fn rate(self) -> u64 {
        match self {
            Self::ImpossibleDate => IMPOSSIBLE_DATE,
            Self::UnknownDivision => UNKNOWN_DIVISION,
            Self::Repeat => REPEAT,
            Self::Stale => STALE,
            Self::WrongCheckDigit => WRONG_CHECK_DIGIT,
            Self::OldNumber => OLD_NUMBER,
            Self::WrongCreditCode => WRONG_CREDIT_CODE,
            Self::NumberAsNumber | Self::WordsForNumber => SPREADSHEET,
            _ => UNKNOWN_CODE,
        }
    }

    /// Returns what the hub must do with a row that has this defect: reject it, repair it, or drop it as a duplicate or stale
    /// version.
    pub fn outcome(self) -> ExpectedOutcome {
        match self {
            Self::OldNumber | Self::LowerCaseX | Self::NumberLeftOut | Self::NameCut | Self::ThousandHectares => {
                ExpectedOutcome::Fixed
            }
            Self::Repeat => ExpectedOutcome::Duplicate,
            Self::Stale => ExpectedOutcome::Superseded,
            Self::WrongCheckDigit | Self::ImpossibleDate | Self::UnknownCode | Self::UnknownDivision => ExpectedOutcome::Rejected,
            Self::NegativeCount | Self::NegativeAmount | Self::WrongSum | Self::WrongCreditCode => ExpectedOutcome::Rejected,
            Self::NumberAsNumber | Self::WordsForNumber => ExpectedOutcome::Rejected,
            Self::WrongTrailer | Self::WrongControlSum => ExpectedOutcome::Rejected,
        }
    }
}

/// Rate per 10,000 rows of a wrong ID check character.
pub const WRONG_CHECK_DIGIT: u64 = 100;
/// Rate per 10,000 organisations of a wrong credit code check character.
const WRONG_CREDIT_CODE: u64 = 100;
/// Rate per 10,000 rows of damage by a spreadsheet or its user.
const SPREADSHEET: u64 = 100;
/// Rate per 10,000 rows of an impossible date.
pub const IMPOSSIBLE_DATE: u64 = 30;
/// Rate per 10,000 rows of an unknown code.
pub const UNKNOWN_CODE: u64 = 20;
/// Rate per 10,000 rows of an unknown division.
pub const UNKNOWN_DIVISION: u64 = 10;
/// Rate per 10,000 rows of duplicates.
pub const REPEAT: u64 = 50;
/// Rate per 10,000 rows of a stale version sent afterwards.
pub const STALE: u64 = 30;
/// Rate per 10,000 elderly persons of a 15-digit ID number.
pub const OLD_NUMBER: u64 = 600;

/// Randomly picks at most one defect for a simulated row from `offers`, each at its own rate. If the row already has the ID
/// number defect `recorded`, returns that instead. `None` means a clean row.
pub fn plant(recorded: Option<DefectKind>, offers: &[DefectKind], random: &mut Random) -> Option<DefectKind> {
    recorded.or_else(|| offers.iter().copied().find(|kind| random.chance(kind.rate())))
}
