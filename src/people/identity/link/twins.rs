//! A name that hides what tells twins apart. Home and telephone are those of both, whichever of them is known by them so far.

use super::{
    compare::Level,
    engine::Engine,
    guard::{HOMOPHONE, PLACE, SIBLING, WILD},
    people::PersonNo,
    score::Score,
    value::Kind,
};

impl Engine {
    /// Whether somebody who fits `chosen` by the first score may as well be the `rival` of the second, however few its bits are.
    pub(super) fn may_be_either_twin(&self, [best, other]: [&Score; 2], [chosen, rival]: [PersonNo; 2]) -> bool {
        let judge = &self.judge;
        let is_told = judge.number.is_some_and(|number| best.by_field[number] > other.by_field[number]);
        if is_told || self.masked_level(best) < self.masked_level(other) || !self.may_be_masked_twin(other) {
            return false;
        }
        let both = judge.score(self.people.profile(chosen), self.people.profile(rival), true);
        // A county has many of one surname and birthday: who live apart share no telephone. Nor does a mask hide anything of namesakes.
        let may_live_together = judge.level(&both, Kind::Address).is_none_or(|level| level <= PLACE);
        let has_twins_number = judge.level(&both, Kind::Number) == Some(SIBLING) || judge.is_within(other, Kind::Number, 0);
        (both.two_numbers || both.other_veto)
            && !judge.is_within(&both, Kind::Name, 0)
            && (both.at_home || (may_live_together && has_twins_number))
    }

    /// Whether the birthday is the same, and what is shown of name, sex and home says nothing against it.
    pub(super) fn may_be_masked_twin(&self, score: &Score) -> bool {
        let allows = |kind: Kind, worst| self.judge.level(score, kind).is_none_or(|level| level <= worst);
        self.masked_level(score).is_some()
            && self.judge.is_within(score, Kind::Date, 0)
            && allows(Kind::Category, 0)
            && allows(Kind::Address, PLACE)
    }

    /// How well a name fits that may hide a character. A gap fits any rare one as a homophone does: it tells twins apart only where one
    /// of them has none.
    fn masked_level(&self, score: &Score) -> Option<Level> {
        let level = score.levels[self.judge.rules.of_kind(Kind::Name)?].unwrap_or(WILD);
        matches!(level, HOMOPHONE | WILD).then_some(level)
    }
}
