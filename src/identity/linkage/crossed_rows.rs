//! Detects crossed rows: a record with the ID number of one person and the exact name of another in the same household.
//!
//! A household list has one member per row, and nothing shows which of the two values came from the wrong row. Strong numbers
//! are handled before scoring. This module handles the others.

use super::{engine::Engine, people::PersonNo, record::Record, score::Score, value::Kind, veto::NEAR};

impl Engine {
    /// Returns whether a record may mix two rows of a household list: it matches `chosen` only thanks to its ID number, while
    /// it has the name and home of `rival`. The record's scores are in the same order as the persons.
    pub(super) fn may_be_crossed_row(&self, [best, other]: [&Score; 2], [chosen, rival]: [PersonNo; 2]) -> bool {
        if !self.is_excused_by_number(best) || !self.matches_name_and_home(other) {
            return false;
        }
        // The two must be provably different. Otherwise the rival may come from the same typo.
        let both = self.scorer.score(self.people.profile(chosen), self.people.profile(rival), true);
        both.two_numbers || both.conflict || self.scorer.level(&both, Kind::Date) > Some(NEAR)
    }

    pub(super) fn matches_name_and_home(&self, score: &Score) -> bool {
        score.same_home && self.scorer.is_within(score, Kind::Name, 0)
    }

    /// Returns whether a match between two persons may come from mixing two rows of a household list. That holds if `score`
    /// relies on their shared ID number and one of them also fits a third person. Replaces the candidates in `self.ranking`.
    ///
    /// The passes over the whole file miss that third person, whose ID number is different.
    pub(super) fn has_crossed_row_rival(&mut self, [one, other]: [PersonNo; 2], score: &Score) -> bool {
        self.is_excused_by_number(score)
            && [(one, other), (other, one)].into_iter().any(|(person, chosen)| {
                self.candidates(&Record::from_single_profile(&self.scorer.rules, self.people.profile(person)));
                self.has_rival(person, chosen, score)
            })
    }

    fn is_excused_by_number(&self, score: &Score) -> bool {
        score.other_veto && self.scorer.number_supports_link(score) && !self.scorer.is_within(score, Kind::Name, 0)
    }
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check, ids_of};

    const HIS: &str = "220171197807116551";
    const OLD: &str = "220171780711655";
    const BROTHERS: &str = "220171198102241314";

    fn of(name: &'static str, number: &'static str, born: &'static str) -> [&'static str; 6] {
        [name, number, born, "男", HOME, "14005802577"]
    }

    /// Covers every form of the number, with and without a birth date. Most sources derive the birth date from the number.
    #[test]
    fn brothers_name_is_not_a_typo_under_any_number_form() {
        for (number, born) in [(OLD, ""), (OLD, "1978-07-11"), (HIS, "1978-07-11")] {
            for his_number in [BROTHERS, ""] {
                let family =
                    [of("徐福长", HIS, "1978-07-11"), of("徐福海", his_number, "1981-02-24"), of("徐福海", number, born)];
                let ids = ids_of(&family);
                assert!(ids[0] != ids[1] && ids[0] != ids[2], "{number} {born} {his_number}: {ids:?}");
            }
        }
        let family = [of("徐福长", HIS, "1978-07-11"), of("徐福海", BROTHERS, "1981-02-24"), of("徐福海", OLD, "")];
        assert!(!check(&family, &["0", "1", "2"]).engine.questions.is_empty());
    }

    #[test]
    fn name_unknown_in_the_household_is_a_typo() {
        for number in [OLD, HIS] {
            let (he, typo) = (of("徐福长", HIS, "1978-07-11"), of("徐福常", number, "1978-07-11"));
            check(&[he, of("徐福海", BROTHERS, "1981-02-24"), typo], &["0", "1", "0"]);
            let stranger = ["徐福海", BROTHERS, "1981-02-24", "男", "梨树县郭家店镇青堆子村2组9号", ""];
            check(&[he, stranger, of("徐福海", number, "1978-07-11")], &["0", "1", "0"]);
        }
    }
}
