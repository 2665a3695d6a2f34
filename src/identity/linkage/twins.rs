//! Handles names that hide the character which distinguishes twins. Twins share home and phone, even if only one of them is
//! known by those so far.

use super::{
    compare::Level,
    engine::Engine,
    people::PersonNo,
    score::Score,
    value::Kind,
    veto::{HOMOPHONE, SAME_STREET, SIBLING, WILD},
};

impl Engine {
    /// Returns whether a record that matches person `chosen` could equally belong to their twin `rival`, because a masked
    /// character in the name hides the difference. The rival's total score does not matter. `best` and `other` are the record's
    /// scores against `chosen` and `rival`.
    pub(super) fn may_be_either_twin(&self, [best, other]: [&Score; 2], [chosen, rival]: [PersonNo; 2]) -> bool {
        let scorer = &self.scorer;
        let number_decides = scorer.number.is_some_and(|number| best.by_field[number] > other.by_field[number]);
        if number_decides || self.masked_level(best) < self.masked_level(other) || !self.may_be_masked_twin(other) {
            return false;
        }
        let both = scorer.score(self.people.profile(chosen), self.people.profile(rival), true);
        // A county has many persons with one surname and birth date, and those who live apart share no phone. A mask also
        // hides no difference between namesakes.
        let may_live_together = scorer.level(&both, Kind::Address).is_none_or(|level| level <= SAME_STREET);
        let has_twins_number = scorer.level(&both, Kind::Number) == Some(SIBLING) || scorer.is_within(other, Kind::Number, 0);
        (both.two_numbers || both.other_veto)
            && !scorer.is_within(&both, Kind::Name, 0)
            && (both.same_home || (may_live_together && has_twins_number))
    }

    /// Returns whether the record and the person compared in `score` could be the same if a name has a masked character. The
    /// birth dates must be equal, and the visible part of the name, the sex and the address must not contradict a match.
    pub(super) fn may_be_masked_twin(&self, score: &Score) -> bool {
        let allows = |kind: Kind, worst| self.scorer.level(score, kind).is_none_or(|level| level <= worst);
        self.masked_level(score).is_some()
            && self.scorer.is_within(score, Kind::Date, 0)
            && allows(Kind::Category, 0)
            && allows(Kind::Address, SAME_STREET)
    }

    /// Returns the similarity level of the two names in `score` if a masked character could explain it (`WILD` or `HOMOPHONE`),
    /// otherwise `None`. A missing name counts as `WILD`.
    ///
    /// A missing character matches any rare character as a homophone. So it tells twins apart only if one of their names has no
    /// rare character.
    fn masked_level(&self, score: &Score) -> Option<Level> {
        let level = score.levels[self.scorer.rules.of_kind(Kind::Name)?].unwrap_or(WILD);
        matches!(level, HOMOPHONE | WILD).then_some(level)
    }
}
