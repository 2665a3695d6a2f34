//! [`Class`]: the strength of an ID number as evidence of identity.

/// The strength of an ID number as evidence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// 18 digits with a real date and a correct check digit.
    Strong,
    /// An old 15-digit number, upgraded to 18. The computed check digit proves nothing, but the number is equally unique.
    Old,
    /// The number of another document, such as a passport, permit or military card. It is unique within its type but has no
    /// check digit.
    Document,
    /// Well formed but unreliable: its birth date is far from the stated one, or it belongs to someone born before 1900 or to
    /// someone else.
    Odd,
    /// Not a valid ID number.
    Bad,
}

impl Class {
    /// Returns whether a number of this class may identify a person and be stored as theirs.
    pub fn is_evidence(self) -> bool {
        matches!(self, Self::Strong | Self::Old | Self::Document)
    }

    /// Returns the name of the class as stored in the database.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Strong => "strong",
            Self::Old => "old",
            Self::Document => "document",
            Self::Odd => "odd",
            Self::Bad => "bad",
        }
    }
}
