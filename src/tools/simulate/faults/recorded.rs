//! Simulates how a source system records a person: its formatting quirks and its typos in names and ID numbers.

use super::{DefectKind, ExpectedOutcome, OLD_NUMBER, WRONG_CHECK_DIGIT};
use crate::{names, numbers, population::TrueIdentity, random::Random};

/// Rate per 10,000 names of a character replaced by a homophone.
const HOMOPHONE: u64 = 150;

/// A person's name and ID number as they appear in one row of a system.
#[derive(Debug, Clone)]
pub struct RecordedPerson {
    /// The name as recorded, possibly misspelt.
    pub name: String,
    /// The ID number as recorded, or empty if it is missing.
    pub number: String,
    /// The defect in the ID number, if any.
    pub kind: Option<DefectKind>,
    /// True if the recorded name differs from the true name.
    pub other_name: bool,
}

/// A system's quirks in recording ID numbers and names.
#[derive(Debug, Clone, Copy)]
pub struct RecordingQuirks {
    /// Rate per 10,000 rows of a missing ID number.
    pub missing: u64,
    /// Some rows have a lower-case `x` as check character.
    pub lower_case_x: bool,
    /// The system uses GBK, which lacks rare characters and variant middle dots.
    pub gbk: bool,
    /// Some two-character names are padded with a full-width space in the middle.
    pub padded_names: bool,
}

impl RecordedPerson {
    /// Returns the name and ID number of `who` as a source system with these `quirks` would store them, with random typos and
    /// omissions.
    pub fn draw(who: &TrueIdentity, quirks: RecordingQuirks, random: &mut Random) -> Self {
        let (name, other_name) = name(&who.name, quirks, random);
        let (number, kind) = number(who, quirks, random);
        Self { name, number, kind, other_name }
    }

    /// Returns the correct ID number and GBK name of `who` without random defects, as needed for persons on whom a rule
    /// violation is planted.
    pub fn exact(who: &TrueIdentity) -> Self {
        Self { name: names::in_gbk(&who.name), number: who.number.clone(), kind: None, other_name: false }
    }

    /// Changes a planted wrong check digit to the defect `NumberLeftOut`, for source systems in which the ID number is
    /// optional. The hub is then expected to accept the row without the number, instead of rejecting the row.
    pub fn number_optional(mut self) -> Self {
        if self.kind == Some(DefectKind::WrongCheckDigit) {
            self.kind = Some(DefectKind::NumberLeftOut);
        }
        self
    }

    /// Returns whether the defect planted in this person's ID number should make the hub reject the row.
    pub fn is_rejected(&self) -> bool {
        self.kind.is_some_and(|kind| kind.outcome() == ExpectedOutcome::Rejected)
    }

    /// Describes how the recorded name and ID number differ from the true ones, for the ground truth column `as_recorded`:
    /// `exact`, or labels such as `no_number;name_variant`.
    pub fn truth_labels(&self) -> String {
        let mut labels = Vec::new();
        if self.number.is_empty() {
            labels.push("no_number");
        }
        if self.number.contains('*') {
            labels.push("masked_number");
        }
        labels.extend(self.kind.map(DefectKind::as_str));
        if self.other_name {
            labels.push("name_variant");
        }
        if labels.is_empty() { "exact".to_owned() } else { labels.join(";") }
    }
}

fn number(who: &TrueIdentity, quirks: RecordingQuirks, random: &mut Random) -> (String, Option<DefectKind>) {
    let elder = (1900..1960).contains(&who.birth.year());
    if random.chance(quirks.missing) {
        (String::new(), None)
    } else if random.chance(WRONG_CHECK_DIGIT) {
        (numbers::wrong_check(&who.number, random), Some(DefectKind::WrongCheckDigit))
    } else if elder && random.chance(OLD_NUMBER) {
        (numbers::old_form(&who.number), Some(DefectKind::OldNumber))
    } else if quirks.lower_case_x && who.number.ends_with('X') && random.chance(3_000) {
        (who.number.to_lowercase(), Some(DefectKind::LowerCaseX))
    } else {
        (who.number.clone(), None)
    }
}

fn name(truth: &str, quirks: RecordingQuirks, random: &mut Random) -> (String, bool) {
    let misspelt = if random.chance(HOMOPHONE) { names::homophone(truth) } else { None };
    let mut name = misspelt.unwrap_or_else(|| truth.to_owned());
    if quirks.gbk {
        name = names::in_gbk(&name);
    } else if name.contains('·') {
        name = name.replace('·', random.pick(&["·", "•", "・", "."]));
    }
    let other = name != truth;
    if quirks.padded_names && name.chars().count() == 2 && random.chance(3_000) {
        let mut characters = name.chars();
        let (first, last) = (characters.next().unwrap_or('　'), characters.next().unwrap_or('　'));
        name = format!("{first}　{last}");
    }
    (name, other)
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    const QUIRKS: RecordingQuirks = RecordingQuirks { missing: 600, lower_case_x: true, gbk: true, padded_names: true };

    fn elder() -> TrueIdentity {
        let birth = date!(1935 - 03 - 04);
        TrueIdentity { no: 1, name: "李丽".to_owned(), number: numbers::resident_id("220171", birth, 4), birth, man: false }
    }

    #[test]
    fn defects_occur_near_their_configured_rates() {
        let mut random = Random::new(9, "faults", 0);
        let rows: Vec<RecordedPerson> = (0..20_000).map(|_| RecordedPerson::draw(&elder(), QUIRKS, &mut random)).collect();
        let wrong = rows.iter().filter(|row| row.kind == Some(DefectKind::WrongCheckDigit)).count();
        let missing = rows.iter().filter(|row| row.number.is_empty()).count();
        assert!((150..240).contains(&wrong), "{wrong}");
        assert!((1_050..1_350).contains(&missing), "{missing}");
        assert!(rows.iter().any(|row| row.kind == Some(DefectKind::OldNumber) && row.number.len() == 15));
        assert!(rows.iter().any(|row| row.name == "李莉" && row.other_name));
        assert!(rows.iter().any(|row| row.name == "李　丽" && !row.other_name));
    }

    #[test]
    fn only_a_wrong_check_digit_rejects_the_row() {
        let mut row =
            RecordedPerson { name: String::new(), number: String::new(), kind: Some(DefectKind::OldNumber), other_name: true };
        assert!(!row.is_rejected());
        assert_eq!(row.truth_labels(), "no_number;old_number;name_variant");
        row.kind = Some(DefectKind::WrongCheckDigit);
        assert!(row.is_rejected());
    }
}
