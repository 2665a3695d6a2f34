//! What bits alone do not tell: who is a twin, a namesake, a relative or somebody else under one number.

use super::{
    compare::Level,
    profile::Holds,
    rules::Speaks,
    score::{Judge, Score, is_part, proven, two_numbers},
    value::{Kind, Value},
};

/// The level of two identity numbers of which one at least is damaged or not believed.
pub(super) const DIFFERS: Level = 3;
/// The level from which two identity numbers are two persons'.
const CONFLICT: Level = 4;
/// The level of two good numbers of one birthplace and birthday.
pub(super) const SIBLING: Level = 5;
/// The levels of a name that sounds the same, and of one that looks so.
pub(super) const HOMOPHONE: Level = 1;
pub(super) const LOOK_ALIKE: Level = 2;
/// The level of a name of the same syllables in another order.
const SWAPPED: Level = 3;
/// The level of a name that is known in part only.
pub(super) const WILD: Level = 4;
/// Up to this level all of a name sounds or looks the same.
pub(super) const LETTERS: Level = 5;
/// The level of a name that lacks a part of the other.
pub(super) const DROPPED: Level = 6;
/// The level of a name with one other character.
pub(super) const ONE_CHARACTER: Level = 7;
/// The level of a name of which the surname only is the same.
pub(super) const SURNAME: Level = 9;
/// The level of dates of which one has no day.
pub(super) const VAGUE: Level = 4;
/// The worst level at which two dates may be one day that was written down wrongly.
pub(super) const NEAR: Level = 5;
/// The level of dates that have the year in common.
pub(super) const YEAR: Level = 6;
/// The level of dates that have nothing in common.
pub(super) const FAR: Level = 7;
/// The level of addresses with one house number.
pub(super) const DOOR: Level = 1;
/// The level of addresses in one street or village.
pub(super) const PLACE: Level = 2;
/// The level of addresses in two counties.
pub(super) const ELSEWHERE: Level = 4;
/// Years between a mother and her child at least.
const GENERATION: u16 = 14;

impl Judge {
    /// Fills in what speaks against two being one, however much evidence there is.
    pub(super) fn guard(&self, score: &mut Score, one: &impl Holds, other: &impl Holds) {
        let number = self.number.and_then(|place| score.levels[place]);
        let is_hidden = matches!(number, Some(1..CONFLICT)) && self.good_numbers_contradict(one, other);
        let is_second = number == Some(DIFFERS) && (self.is_misdated(one, other) || self.is_misdated(other, one));
        score.conflict = is_hidden || is_second || number.is_some_and(|level| level >= CONFLICT);
        if let Some(place) = self.number {
            score.two_numbers = two_numbers(place, one, other);
        }
        self.weigh_home(score);
        score.alone = score.alone && !self.has_moved(score, one, other);
        let vetoes = |place: usize| score.levels[place].is_some_and(|level| self.rules.fields[place].veto.contains(&level));
        let clashes = |place: usize| score.levels[place].is_some_and(|level| self.rules.fields[place].clash.contains(&level));
        let name = self.rules.of_kind(Kind::Name);
        score.other_veto = name.is_some_and(vetoes) || self.are_two_names(one, other);
        let same_name = name.is_none_or(|name| score.levels[name] == Some(0));
        let unread = number == Some(0) && self.are_proven(one, other) && self.is_unread(one, other);
        // A damaged number that contradicts an equal name at one address or telephone is a slip. An old one is not: it would lead its
        // owner's new number here.
        let is_slip = || same_name && number == Some(SIBLING) && score.at_home && !score.two_numbers;
        let by_number = self.number.is_some_and(vetoes) && (!is_slip() || self.good_numbers_contradict(one, other));
        let clash = (0..self.rules.fields.len()).any(clashes);
        let by_name = (clash || (score.other_veto && number != Some(0))) && !self.is_vouched(score, one, other);
        let by_birthday =
            number != Some(0) && (self.are_two_birthdays(score, one, other) || self.may_be_namesakes(score, one, other));
        // A record with a number never leaves its person again, and one document says nothing of another kind.
        let by_documents = number.is_none() && !score.at_home && self.have_two_documents(one, other);
        let by_namesake = number == Some(DIFFERS) && !score.at_home && self.has_a_namesakes_number(score, one, other);
        let by_kin = self.may_be_kin(score) || self.has_a_character_more(score, one, other);
        let by_numbers = by_number || by_namesake || by_documents || is_hidden || is_second;
        score.vetoed = by_numbers || unread || by_name || by_birthday || by_kin;
        score.idle = self.is_idle(score, one, other);
        self.check_needs(score, one, other);
    }

    /// Whether another person fits nearly as well as the best. A twin does not, where the name is read in full and is not the twin's; nor does
    /// the relative whose number was given, where name and home are another's.
    pub(super) fn is_rival(&self, best: &Score, other: &Score) -> bool {
        let is_named = self.level(best, Kind::Name).is_some_and(|level| level <= 1);
        let is_other = !self.has_number_for_it(other) || (best.at_home && self.level(other, Kind::Name) >= Some(SURNAME));
        best.bits - other.bits < self.rules.decide.rival && !(is_named && other.other_veto && is_other)
    }

    /// Whether those who look like this are two as good as always, so that nobody needs to be asked.
    fn is_idle(&self, score: &Score, one: &impl Holds, other: &impl Holds) -> bool {
        if score.other_veto && self.are_counted_otherwise(one, other) {
            return true;
        }
        // Of two relatives it is the mother's number.
        if self.has_number_for_it(score) && !(score.other_veto && self.are_relatives(one, other)) {
            return false;
        }
        // A slip is in one record.
        let are_known = self.rules.of_kind(Kind::Name).is_some_and(|name| one.times(name).min(other.times(name)) > 1);
        let is_other = |kind: Kind| self.level(score, kind).is_some_and(|level| level > 0);
        let has_other_name = score.other_veto && (are_known || is_other(Kind::Category));
        has_other_name || (score.alone && (score.other_veto || is_other(Kind::Category) || is_other(Kind::Date)))
    }

    /// Whether anything that must speak for it does, and whether it could.
    fn check_needs(&self, score: &mut Score, one: &impl Holds, other: &impl Holds) {
        let needed = &self.rules.decide.needed;
        score.lacks_need = !needed.is_empty() && needed.iter().all(|place| score.by_field[*place] <= 0.0);
        // One mother may have several sons; by their birthdays they are told apart. Where one has none, her number is enough.
        let is_born_otherwise = || match self.level(score, Kind::Date) {
            Some(_) => !self.have_one_birthday(score),
            None => self.level(score, Kind::Number) != Some(1),
        };
        score.lacks_need |= self.level(score, Kind::Number) != Some(0) && self.are_relatives(one, other) && is_born_otherwise();
        let is_known = |place: &usize| one.each(*place).next().is_some() && other.each(*place).next().is_some();
        score.nameless = score.lacks_need && needed.iter().all(|place| score.levels[*place].is_none() && !is_known(place));
    }

    pub(super) fn level(&self, score: &Score, kind: Kind) -> Option<Level> {
        self.rules.of_kind(kind).and_then(|place| score.levels[place])
    }

    /// Whether the field of that kind was compared, and is at that level or a better one.
    pub(super) fn is_within(&self, score: &Score, kind: Kind, worst: Level) -> bool {
        self.level(score, kind).is_some_and(|level| level <= worst)
    }

    fn has_number_for_it(&self, score: &Score) -> bool {
        self.number.is_some_and(|place| score.by_field[place] > 0.0)
    }

    /// A damaged number beside them is compared more kindly, and would hide it.
    fn good_numbers_contradict(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(place) = self.number else { return false };
        let is_good = |value: &&Value| matches!(value, Value::Number(number) if number.class.is_evidence());
        let levels = |left| other.each(place).filter(is_good).filter_map(move |right| self.compare(Kind::Number, left, right));
        one.each(place).filter(is_good).flat_map(levels).min() >= Some(CONFLICT)
    }

    /// Whether two numbers have one birthday in them, and another county or home goes with it. A damaged number, or one that somebody
    /// else holds, says little as a rule; but a slip changes less, a relative has another birthday, and a twin the same county and home.
    fn has_a_namesakes_number(&self, score: &Score, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(place) = self.number else { return false };
        let has_other_home = self.level(score, Kind::Address).is_some_and(|level| level > PLACE);
        let mut pairs = one.each(place).flat_map(|left| other.each(place).map(move |right| (left, right)));
        pairs.any(|pair| match pair {
            (Value::Number(left), Value::Number(right)) if left.birth.is_some() && left.birth == right.birth => {
                has_other_home || left.chars().get(..6) != right.chars().get(..6)
            }
            _ => false,
        })
    }

    /// Whether a number is odd by the birthday beside it, and has that of the other's good number in it. If the two are one person, the
    /// number has the right day and is a second valid one: no home outweighs that.
    fn is_misdated(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let (Some(place), Some(date)) = (self.number, self.rules.of_kind(Kind::Date)) else { return false };
        one.each(place).any(|value| {
            let Value::Number(odd) = value else { return false };
            let is_far = |day: &Value| matches!(day, Value::Date(day) if odd.is_far_from(*day));
            let is_second = |good: &Value| matches!(good, Value::Number(it) if it.class.is_evidence() && it.birth == odd.birth);
            one.stated(date).any(is_far) && other.each(place).any(is_second)
        })
    }

    fn have_two_documents(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let are_of_one_kind =
            |place| one.each(place).any(|left| other.each(place).any(|right| self.compare(Kind::Number, left, right).is_some()));
        self.are_proven(one, other) && !self.number.is_some_and(are_of_one_kind)
    }

    fn are_proven(&self, one: &impl Holds, other: &impl Holds) -> bool {
        self.number.is_some_and(|place| proven(place, one).next().is_some() && proven(place, other).next().is_some())
    }

    /// Whether name and birthday are the same, and the other home lies in the county where the number was given out: people move, and
    /// registers keep where they come from. A namesake lives anywhere.
    fn has_moved(&self, score: &Score, one: &impl Holds, other: &impl Holds) -> bool {
        let is = |kind: Kind, level: Option<Level>| self.level(score, kind) == level;
        is(Kind::Name, Some(0))
            && is(Kind::Date, Some(0))
            && is(Kind::Number, None)
            && !is(Kind::Category, Some(1))
            && is(Kind::Address, Some(ELSEWHERE))
            && (self.comes_from(one, other) || self.comes_from(other, one))
    }

    fn comes_from(&self, holder: &impl Holds, dweller: &impl Holds) -> bool {
        let (Some(number), Some(home)) = (self.number, self.rules.of_kind(Kind::Address)) else { return false };
        let mut pairs = holder.each(number).flat_map(|number| dweller.each(home).map(move |home| (number, home)));
        pairs.any(|pair| matches!(pair, (Value::Number(number), Value::Address(home)) if home.is_origin_of(number)))
    }

    /// Whether the household speaks for it; if not, whether name and birthday stand alone.
    fn weigh_home(&self, score: &mut Score) {
        let least = self.rules.decide.against;
        let mut against = 0.0;
        for (field, bits) in self.rules.fields.iter().zip(score.by_field).filter(|(field, _)| field.speaks_of != Speaks::Person) {
            // To live in one district is nothing in common.
            score.at_home |= field.speaks_of == Speaks::Household && bits >= least;
            against += bits_against(field.kind, bits, least);
        }
        // Who lives together does not bear one name, however frequent it is; nor do two sisters answer to one sound.
        let is = |kind: Kind, worst: Level| self.is_within(score, kind, worst);
        let is_called_so = is(Kind::Name, 0) || (is(Kind::Name, HOMOPHONE) && is(Kind::Category, 0));
        if is_called_so && (is(Kind::Address, DOOR) || is(Kind::Address, PLACE) && is(Kind::Phone, 0)) {
            score.person = score.person.max(self.rules.decide.person);
        }
        let is_whole = self.level(score, Kind::Name).is_some_and(|level| level <= LETTERS && level != WILD);
        let has_name = self.rules.of_kind(Kind::Name).is_some();
        score.alone = !score.at_home && !self.has_number_for_it(score) && (against >= least || (has_name && !is_whole));
    }

    /// Whether another name beside the same number is a slip or a new name of the same person, as birthday, sex and home say. What was
    /// taken from the number says nothing: a son under his father's has no other. A new name asks for more than one record of the old
    /// or of the new one.
    fn is_vouched(&self, score: &Score, one: &impl Holds, other: &impl Holds) -> bool {
        let is = |kind: Kind, worst: Level| self.is_within(score, kind, worst);
        let is_same_sex = self.level(score, Kind::Category).is_none_or(|level| level == 0);
        let is_same = is(Kind::Number, 1) && is_same_sex && (is(Kind::Phone, 0) || is(Kind::Address, PLACE));
        let (Some(name), Some(date)) = (self.rules.of_kind(Kind::Name), self.rules.of_kind(Kind::Date)) else { return false };
        let is_known = is(Kind::Name, ONE_CHARACTER) || (is(Kind::Name, SURNAME) && named(name, one).max(named(name, other)) > 1);
        is_same && is_known && one.stated(date).any(|left| other.stated(date).any(|right| left == right))
    }

    /// Whether names that are only alike may be those of relatives in one home: of the other sex, as a twin's is; or with no birthday
    /// to tell by, and with their parts swapped as a father's and a son's are, or masked where sisters differ.
    fn may_be_kin(&self, score: &Score) -> bool {
        let Some(name @ (HOMOPHONE | LOOK_ALIKE | SWAPPED | WILD | LETTERS | DROPPED)) = self.level(score, Kind::Name) else {
            return false;
        };
        let is_other_sex = self.level(score, Kind::Category) == Some(1) && self.level(score, Kind::Number) != Some(0);
        let has_no_birthday = self.level(score, Kind::Date).is_none() && !self.has_number_for_it(score);
        is_other_sex || (has_no_birthday && matches!(name, SWAPPED | WILD))
    }

    /// Whether a name has a rare character more than several records give, with neither birthday nor number to tell by: 王雨婷 may be
    /// the sister of 王雨. A former name has any length.
    pub(super) fn has_a_character_more(&self, score: &Score, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name).filter(|name| score.levels[*name] == Some(HOMOPHONE)) else {
            return false;
        };
        let has_changed = |value: &Value| matches!(value, Value::Name(it) if it.former != 0);
        self.level(score, Kind::Date).is_none()
            && !self.has_number_for_it(score)
            && (is_longer(name, one, other) || is_longer(name, other, one))
            && !one.each(name).chain(other.each(name)).any(has_changed)
    }

    /// Whether the birthdays are two, and no number speaks for it: in a care home, or a village with one telephone, two do bear one name.
    /// Within a year one may be a slip, for who lives in the very house.
    fn may_be_namesakes(&self, score: &Score, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Date).filter(|_| self.level(score, Kind::Name).is_some()) else {
            return false;
        };
        match score.levels[place] {
            _ if self.has_number_for_it(score) => false,
            Some(YEAR) => !self.is_within(score, Kind::Address, DOOR),
            Some(FAR) => are_years_apart(place, one, other, 2),
            _ => false,
        }
    }

    /// Whether each has a birthday that several records give, and the other's is far from it. A single one may be a slip, unless a
    /// generation lies between them and both give one number, whole or damaged: so newborns stand under their mothers' names and numbers.
    fn are_two_birthdays(&self, score: &Score, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Date).filter(|place| score.levels[*place] == Some(FAR)) else { return false };
        (one.times(place) > 1 && other.times(place) > 1)
            || ((self.have_one_number(one, other) || self.has_number_for_it(score))
                && are_years_apart(place, one, other, GENERATION))
    }

    /// The field of birthdays, if one is wrong beside the very name and number, and says nothing then. The holder's child would be a
    /// generation younger.
    pub(super) fn mistyped_birthday(&self, score: &Score, one: &impl Holds, other: &impl Holds) -> Option<usize> {
        let number = self.number.filter(|_| self.has_number_for_it(score) && self.level(score, Kind::Name) == Some(0))?;
        let date = self.rules.of_kind(Kind::Date).filter(|date| score.levels[*date] >= Some(YEAR))?;
        let is_given = |held: &Value| {
            one.each(number).any(|left| left.term() == held.term()) && other.each(number).any(|right| right.term() == held.term())
        };
        let is_held = proven(number, one).chain(proven(number, other)).any(is_given);
        (is_held && !are_years_apart(date, one, other, GENERATION)).then_some(date)
    }

    /// Whether both are known as the same relative of somebody only.
    pub(super) fn are_relatives(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Name) else { return false };
        let is_relative = |value: &Value| matches!(value, Value::Name(name) if !name.kin.is_own());
        one.each(place).next().is_some_and(is_relative) && other.each(place).any(is_relative)
    }

    fn are_counted_otherwise(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let names = self.rules.of_kind(Kind::Name).and_then(|place| one.each(place).next().zip(other.each(place).next()));
        matches!(names, Some((Value::Name(one), Value::Name(other))) if one.kin.is_counted_otherwise(other.kin))
    }

    /// Whether name, birthday and a telephone or house are the very same: no doubt is worth weighing.
    pub(super) fn is_plainly(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let is_same = |kind: Kind| {
            self.rules.of_kind(kind).is_some_and(|place| one.each(place).any(|left| other.each(place).any(|right| left == right)))
        };
        is_same(Kind::Name) && is_same(Kind::Date) && (is_same(Kind::Phone) || is_same(Kind::Address))
    }

    pub(super) fn have_one_birthday(&self, score: &Score) -> bool {
        self.rules.of_kind(Kind::Date).is_some_and(|place| score.by_field[place] > 0.0)
    }

    /// Whether the two have whole names, of one length or both with a dot, that are two persons', even if a shortened one is the same: that of
    /// brothers may be.
    fn are_two_names(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Name) else { return false };
        let field = &self.rules.fields[place];
        let differ = |is_whole: &dyn Fn(&&Value) -> bool| {
            let mut pairs = one
                .each(place)
                .filter(is_whole)
                .flat_map(|left| other.each(place).filter(is_whole).map(move |right| (left, right)))
                .peekable();
            pairs.peek().is_some()
                && pairs
                    .all(|(left, right)| self.compare(field.kind, left, right).is_some_and(|level| field.veto.contains(&level)))
        };
        let longest = one.each(place).chain(other.each(place)).map(length).max().unwrap_or(0);
        (longest > 1 && differ(&|name| length(name) == longest))
            || differ(&|name| matches!(name, Value::Name(name) if name.has_parts()))
    }

    /// Whether the names are known in part only, and nothing vouches for the number beside them.
    pub(super) fn is_unread(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let vouching = &self.rules.decide.vouching;
        let Some(name) = self.rules.of_kind(Kind::Name).filter(|_| !vouching.is_empty()) else { return false };
        // Of several names one that is read in full is enough.
        let least = |place: usize| {
            let kind = self.rules.fields[place].kind;
            let pairs =
                one.each(place).flat_map(|left| other.each(place).filter_map(move |right| self.compare(kind, left, right)));
            pairs.min()
        };
        // Sources with one gap in their characters write one person's name in one way.
        let is_same = || one.each(name).any(|left| other.each(name).any(|right| left == right));
        least(name) == Some(WILD) && !is_same() && vouching.iter().all(|place| least(*place) != Some(0))
    }
}

/// How many records give a name, but for those that give a part of one: they may be the other's.
fn named(place: usize, one: &impl Holds) -> u32 {
    one.each(place).filter(|name| is_part(name)).fold(one.times(place), |times, _| times.saturating_sub(1))
}

/// Whether so many years lie between any birthday of the one and any of the other.
fn are_years_apart(place: usize, one: &impl Holds, other: &impl Holds, years: u16) -> bool {
    let are_far = |left: &Value, right: &Value| match (left, right) {
        (Value::Date(left), Value::Date(right)) => left.year.abs_diff(right.year) >= years,
        _ => false,
    };
    one.each(place).all(|left| other.each(place).all(|right| are_far(left, right)))
}

/// Whether a name has more characters than any that several records give of the `known` person.
pub(super) fn is_longer(name: usize, one: &impl Holds, known: &impl Holds) -> bool {
    let longest = known.each(name).map(length).max().unwrap_or_default();
    let is_it = |value: &Value| length(value) > longest && !matches!(value, Value::Name(it) if it.has_parts());
    longest > 0 && known.times(name) > 1 && one.each(name).any(is_it)
}

/// Characters of a name, if they are all known.
pub(super) fn length(value: &Value) -> usize {
    match value {
        Value::Name(name) if !name.is_partial() && !name.is_in_letters() => name.chars.len(),
        _ => 0,
    }
}

/// What a field of the household says against a link, of the `least` that makes a namesake. Rules may give any number for that.
fn bits_against(kind: Kind, bits: f32, least: f32) -> f32 {
    // People have several telephones: another one does not make a namesake by itself.
    let most = if kind == Kind::Phone { least * 0.9 } else { f32::MAX };
    (-bits).min(most).max(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A negative `against` of the rules ended the program at the first comparison.
    #[test]
    fn a_telephone_says_less_than_makes_a_namesake_whatever_the_rules_ask() {
        for (kind, bits, least, expected) in [
            (Kind::Address, -20.0, 10.0, 20.0),
            (Kind::Phone, -20.0, 10.0, 9.0),
            (Kind::Phone, 5.0, 10.0, 0.0),
            (Kind::Phone, -20.0, -3.0, 0.0),
            (Kind::Phone, -20.0, f32::NAN, 20.0),
        ] {
            assert!((bits_against(kind, bits, least) - expected).abs() < 0.001, "{bits} of {least}");
        }
    }
}
