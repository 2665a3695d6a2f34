//! What a roll-up says of its places: who is silent or late, whose report is refused or asked back.

use std::collections::BTreeMap;

use rust_decimal::Decimal;
use serde::Serialize;

use base::error::Fault;

/// Who reported, and who did not.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Places {
    /// Townships of the division.
    pub townships: usize,
    /// Places whose figures count.
    pub counted: usize,
    /// Townships of counties concerned of which nothing counts.
    pub silent: Vec<String>,
    /// Places whose daily report is missing: their last figures are carried forward.
    pub stale: Vec<String>,
    /// Reports that count and came after their clock.
    pub late: Vec<Late>,
    /// Reports that wait for the place to enter them again.
    pub returned: Vec<String>,
    /// Reports that do not count, and why.
    pub refused: Vec<Refused>,
    /// Reports that count while a question about them is open.
    pub asked: Vec<Asked>,
    /// Counties and prefectures whose own report counts no more, and has more dead and missing than the places below. For officers.
    #[serde(skip)]
    pub higher: Vec<Higher>,
    /// Townships that both count, and have the same digits under two codes of one county: they may be one. For officers.
    #[serde(skip)]
    pub twice: Vec<[String; 2]>,
    /// When the report was due that is missing of each silent or stale place.
    #[serde(skip)]
    pub due: BTreeMap<String, i64>,
}

/// Dead and missing as a county or prefecture typed them, and as they count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Higher {
    pub division: String,
    pub typed: Decimal,
    pub counted: Decimal,
}

/// Questions about a report that the office above its place has not answered yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Asked {
    pub report: String,
    pub questions: Vec<Fault>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Late {
    pub report: String,
    pub minutes: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Refused {
    pub report: String,
    pub why: &'static str,
}
