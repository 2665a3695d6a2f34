//! The weight of evidence that two are one.

use rustc_hash::FxHashSet;

use super::{
    compare::{self, Level, SWAPPED, compare, levels},
    guard::{DROPPED, HOMOPHONE, LETTERS, LOOK_ALIKE, NEAR, ONE_CHARACTER, VAGUE, YEAR},
    model::Weights,
    profile::Holds,
    rules::{Field, MOST_FIELDS, Rules, Speaks},
    terms::Terms,
    value::{Day, Kind, Value, date::FAR_DAYS},
};
use crate::identity::number::Class;

/// How much of a term's rarity counts when the two are only similar.
const SIMILAR: f32 = 0.5;

/// What is left of a similarity of frequent terms.
const LEAST: f32 = 0.5;
/// What a month adds to a year: one in twelve, and a little less since some are by the lunar calendar.
const MONTH: f32 = 3.0;

/// The evidence of one pair, field by field.
#[derive(Debug, Clone, Copy, Default)]
pub struct Score {
    /// All of it, correlated fields counted in part.
    pub bits: f32,
    /// What speaks of the person and not only of the household.
    pub person: f32,
    /// By field; no level where nothing can be compared.
    pub levels: [Option<Level>; MOST_FIELDS],
    pub by_field: [f32; MOST_FIELDS],
    /// A level at which only an equal number links.
    pub vetoed: bool,
    /// The same, of fields other than the number.
    pub other_veto: bool,
    /// The two have different strong numbers.
    pub two_numbers: bool,
    /// Their numbers contradict one another, strong or not.
    pub conflict: bool,
    /// Home or telephone speak for it.
    pub at_home: bool,
    /// Name and birthday only speak for it, and the name is another or the household's fields are against: so namesakes
    /// look.
    pub alone: bool,
    /// The same, and name or sex say that they are two: as good as always they are.
    pub idle: bool,
    /// None of the fields that must speak for it does.
    pub lacks_need: bool,
    /// One of the two has neither a name nor a number that could be compared: nobody can say who that is.
    pub nameless: bool,
}

/// Whether an equal number is believed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Belief {
    /// Nothing contradicts.
    Sure,
    /// The name is a little different: a slip, or a brother's number.
    Slip,
    /// The name can be read in part only, and nothing vouches for the number: it may be a twin's.
    Unread,
    /// The number is somebody else's.
    Clash,
}

/// Compares by rules and weights.
#[derive(Debug)]
pub struct Judge {
    pub rules: Rules,
    pub weights: Weights,
    pub terms: Terms,
    /// The field of identity numbers.
    pub number: Option<usize>,
    /// Terms of numbers that many surnames give, where records come one by one.
    pub common: FxHashSet<u64>,
}

impl Judge {
    pub fn new(rules: Rules, weights: Weights) -> Self {
        Self { number: rules.of_kind(Kind::Number), terms: Terms::new(&rules), common: FxHashSet::default(), rules, weights }
    }

    /// The evidence for one person. `with_number` says whether the identity number is evidence at all.
    pub fn score(&self, one: &impl Holds, other: &impl Holds, with_number: bool) -> Score {
        let mut score = Score::default();
        for (place, field) in self.rules.fields.iter().enumerate() {
            if Some(place) == self.number && !with_number {
                continue;
            }
            if let Some((level, bits)) = self.field(place, field, one, other) {
                (score.levels[place], score.by_field[place]) = (Some(level), bits);
            }
        }
        if let Some(date) = self.mistyped_birthday(&score, one, other).or_else(|| self.reckoned_birthday(&score, one, other)) {
            (score.levels[date], score.by_field[date]) = (None, 0.0);
        }
        self.sum(&mut score);
        self.guard(&mut score, one, other);
        score
    }

    /// Whether the names alone say that two are not one, as they do for most who live together: the number would have to be equal.
    pub fn have_other_names(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Name) else { return false };
        let field = &self.rules.fields[place];
        self.field(place, field, one, other).is_some_and(|(level, _)| field.veto.contains(&level))
            && !self.have_one_number(one, other)
    }

    /// Whether both give one number, believed or not. An old number equals the new one that was made of it, though one of them proves less.
    pub(super) fn have_one_number(&self, one: &impl Holds, other: &impl Holds) -> bool {
        self.number.is_some_and(|number| one.each(number).any(|left| other.each(number).any(|right| left.term() == right.term())))
    }

    /// The level of two values, with the look-alikes that the model knows.
    pub(super) fn compare(&self, kind: Kind, one: &Value, other: &Value) -> Option<Level> {
        let level = compare(kind, one, other)?;
        let (Value::Name(one), Value::Name(other), ONE_CHARACTER) = (one, other, level) else { return Some(level) };
        let is_known = one.other_character(other).is_some_and(|pair| self.weights.look_alikes.contains(&pair));
        Some(if is_known { LOOK_ALIKE } else { level })
    }

    /// The best pair of values.
    fn field(&self, place: usize, field: &Field, one: &impl Holds, other: &impl Holds) -> Option<(Level, f32)> {
        let mut best: Option<(Level, f32)> = None;
        // Where both have a whole name a part says nothing: 刘 is as like the son's as the father's, and would hide that they differ.
        let is_hiding = |name: &Value| is_part(name) && !one.each(place).all(is_part) && !other.each(place).all(is_part);
        for left in telling(place, one).filter(|left| !is_hiding(left)) {
            for right in telling(place, other).filter(|right| !is_hiding(right)) {
                if !self.common.is_empty() && left == right && self.is_common(left, one, other) {
                    continue;
                }
                let Some(mut level) = self.compare(field.kind, left, right) else { continue };
                if let Some(partner) = field.swap_with.filter(|_| level > compare::SWAPPED && field.kind == Kind::Text)
                    && is_swapped(place, partner, one, other)
                {
                    level = SWAPPED;
                }
                // The first day of a year is a birthday when a number says so.
                let is_born = || left == right && self.is_born(left, one, other);
                if field.kind == Kind::Date
                    && level > 0
                    && (is_born() || self.knows_better(one, other, right) || self.knows_better(other, one, left))
                {
                    level = 0;
                }
                if level == VAGUE {
                    level = self.against_midyear([left, right], one, other).unwrap_or(level);
                }
                let level = field.fold[usize::from(level)];
                let own =
                    || if field.kind == Kind::Name { [one.givers(place, left), other.givers(place, right)] } else { [0; 2] };
                let bits = self.bits(place, field, level, [left, right], own);
                best = Some(best.map_or((level, bits), |best| telling_more(field.kind, best, (level, bits))));
            }
        }
        best
    }

    /// Whether a number of either gives that birthday.
    pub(super) fn is_born(&self, day: &Value, one: &impl Holds, other: &impl Holds) -> bool {
        let gives = |value: &Value| match (value, day) {
            (Value::Number(number), Value::Date(day)) => number.birth.is_some() && number.birth == day.date(),
            _ => false,
        };
        self.number.is_some_and(|number| one.each(number).any(gives) || other.each(number).any(gives))
    }

    /// The level of two days of one year, if one is a 1 July that a number gives: that is no filling, and the other is another day.
    fn against_midyear(&self, [left, right]: [&Value; 2], one: &impl Holds, other: &impl Holds) -> Option<Level> {
        let (Value::Date(first), Value::Date(second)) = (left, right) else { return None };
        let (given, vague, exact) = if first.is_vague() { (left, first, second) } else { (right, second, first) };
        let days = (vague.date()? - exact.date()?).whole_days().abs();
        let is_real = vague.month == 7 && !exact.is_vague() && self.is_born(given, one, other);
        is_real.then_some(if days <= FAR_DAYS { NEAR } else { YEAR })
    }

    /// Whether a good number has the birthday that somebody without a number gives, whatever stands beside it: often the lunar day.
    fn knows_better(&self, holder: &impl Holds, other: &impl Holds, day: &Value) -> bool {
        let (Some(place), Value::Date(day)) = (self.number, day) else { return false };
        let gives = |value: &Value| matches!(value, Value::Number(number) if number.class.is_evidence() && number.birth.is_some_and(|born| Some(born) == day.date()));
        other.each(place).next().is_none() && holder.each(place).any(gives)
    }

    /// What two values weigh, each given by so many `own` records of its side.
    fn bits(&self, place: usize, field: &Field, level: Level, [left, right]: [&Value; 2], own: impl Fn() -> [u32; 2]) -> f32 {
        let weights = &self.weights.bits[place];
        let bits = match (left, right, level) {
            (Value::Date(left), Value::Date(right), VAGUE) if left.shares_month(*right) => {
                (weights[usize::from(VAGUE)] + MONTH).min(weights[0])
            }
            // Letters tell the sound, also to a model that was fitted to records without any.
            (Value::Name(_), _, LETTERS) => weights[usize::from(LETTERS)].max(weights[usize::from(HOMOPHONE)]),
            _ => weights[usize::from(level)],
        };
        let average = self.weights.equal[place];
        if !field.terms || bits <= 0.0 || average <= 0.0 {
            return bits;
        }
        let own = own();
        let frequency = |value: &Value, own: u32| self.terms.frequency(place, value.term(), own, average);
        match level {
            0 => bits + (average / frequency(left, own[0] + own[1])).log2(),
            // However frequent the names, to be similar speaks for it.
            _ => (bits + SIMILAR * (average / frequency(left, own[0]).max(frequency(right, own[1]))).log2()).max(bits.min(LEAST)),
        }
    }

    fn sum(&self, score: &mut Score) {
        score.bits = score.by_field.iter().sum();
        for (one, other, rest) in &self.rules.correlated {
            let (left, right) = (score.by_field[*one], score.by_field[*other]);
            if left * right > 0.0 {
                let weaker = if left.abs() < right.abs() { left } else { right };
                score.bits -= (1.0 - rest) * weaker;
            }
        }
        for (field, bits) in self.rules.fields.iter().zip(score.by_field) {
            if field.speaks_of == Speaks::Person {
                score.person += bits.max(0.0);
            }
        }
    }

    /// Whether a name under somebody's reference is another person's. An equal number outweighs any name, a birthday a small difference.
    pub fn is_anothers(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Name) else { return false };
        let (field, score) = (&self.rules.fields[place], self.score(one, other, true));
        let is = |levels: &[Level]| score.levels[place].is_some_and(|level| levels.contains(&level));
        let has_number = self.number.is_some_and(|number| score.levels[number] == Some(0));
        !has_number && (is(&field.clash) || (is(&field.veto) && !self.have_one_birthday(&score)))
    }

    /// What an equal number is worth beside the other fields.
    pub fn belief(&self, one: &impl Holds, other: &impl Holds) -> Belief {
        let mut belief = Belief::Sure;
        let (mut against, mut is_silent) = (false, false);
        for (place, field) in self.rules.fields.iter().enumerate().filter(|(place, _)| Some(*place) != self.number) {
            if field.speaks_of == Speaks::Household && field.kind != Kind::Name && field.clash.is_empty() {
                continue;
            }
            if field.kind == Kind::Name && self.are_of_two_kinds(place, one, other) {
                is_silent = true;
                continue;
            }
            match self.field(place, field, one, other) {
                Some((level, _)) if field.clash.contains(&level) && self.are_spellings(place, one, other) => {
                    belief = Belief::Slip
                }
                Some((level, _)) if field.clash.contains(&level) => return Belief::Clash,
                Some((level, _)) if field.kind == Kind::Name && field.veto.contains(&level) => belief = Belief::Slip,
                Some((level, _)) if field.kind == Kind::Name => is_silent |= level == DROPPED,
                Some((_, bits)) => against |= bits < 0.0 && field.speaks_of != Speaks::Household,
                None => is_silent |= field.kind == Kind::Name,
            }
        }
        // Another birthday or sex beside another name, or one that says little: it is the number that is wrong.
        match belief {
            Belief::Slip if against || self.share_a_made_up_number(one, other) => Belief::Clash,
            Belief::Sure if is_silent && against => Belief::Clash,
            Belief::Sure if self.is_unread(one, other) => Belief::Unread,
            belief => belief,
        }
    }

    fn share_a_made_up_number(&self, one: &impl Holds, other: &impl Holds) -> bool {
        let is_it = |value: &&Value| matches!(value, Value::Number(number) if number.may_be_made_up());
        self.number.is_some_and(|place| {
            one.each(place).filter(is_it).any(|left| other.each(place).any(|right| left.term() == right.term()))
        })
    }

    /// Whether two names in letters may be one, as offices write it (LEE MINJUN, YI MIN-JOON): beside a passport, which has no birthday in
    /// it, both give the same.
    fn are_spellings(&self, name: usize, one: &impl Holds, other: &impl Holds) -> bool {
        let (Some(number), Some(date)) = (self.number, self.rules.of_kind(Kind::Date)) else { return false };
        let is_in_letters = |value: &Value| matches!(value, Value::Name(name) if name.is_in_letters() && name.kin.is_own());
        let is_document = |value: &&Value| matches!(value, Value::Number(number) if number.class == Class::Document);
        one.each(name).any(is_in_letters)
            && other.each(name).any(is_in_letters)
            && one.each(number).filter(is_document).any(|left| other.each(number).any(|right| left == right))
            && one.stated(date).any(|left| other.stated(date).any(|right| left == right))
    }

    /// Whether the names cannot contradict an equal number: one only describes its bearer, or a foreigner's is in letters here and in
    /// characters there.
    fn are_of_two_kinds(&self, place: usize, one: &impl Holds, other: &impl Holds) -> bool {
        let is_foreign = || {
            let is_it = |value: &Value| matches!(value, Value::Number(number) if number.is_foreign());
            self.number.is_some_and(|number| one.each(number).any(is_it) && other.each(number).any(is_it))
        };
        let mut pairs = one.each(place).flat_map(|left| other.each(place).map(move |right| (left, right))).peekable();
        pairs.peek().is_some()
            && pairs.all(|pair| match pair {
                (Value::Name(left), Value::Name(right)) => {
                    left.kin.is_own() != right.kin.is_own() || (left.is_in_letters() != right.is_in_letters() && is_foreign())
                }
                _ => false,
            })
    }

    /// Field by field, for people who ask why.
    pub fn explain(&self, score: &Score) -> Vec<(String, &'static str, f32)> {
        let fields = self.rules.fields.iter().enumerate();
        let known = fields.filter_map(|(place, field)| Some((field, score.levels[place]?, score.by_field[place])));
        known.map(|(field, level, bits)| (field.name.clone(), levels(field.kind)[usize::from(level)], bits)).collect()
    }
}

/// Which of two comparisons in a field counts: as a rule the one that weighs more.
fn telling_more(kind: Kind, one: (Level, f32), other: (Level, f32)) -> (Level, f32) {
    match kind {
        // A spelling that weighs more does not hide from the guards that the name is known better.
        Kind::Name => (one.0.min(other.0), one.1.max(other.1)),
        _ if other.1 > one.1 => other,
        _ => one,
    }
}

/// The values of a field, but for a filling or a month where the real birthday is known: strangers have the same, and it would hide that
/// their birthdays differ. So would a sex that one record gives against three.
fn telling(place: usize, one: &impl Holds) -> impl Iterator<Item = &Value> {
    let is_filling = move |day: &Day| {
        let is_real =
            |other: &Day| if day.is_epoch() { other.year != day.year } else { other.day != 0 && day.shares_month(*other) };
        day.is_vague() && one.each(place).any(|other| matches!(other, Value::Date(other) if is_real(other)))
    };
    let is_outvoted = move |value: &Value| {
        let is_usual = |other: &Value| one.givers(place, other) > 2;
        matches!(value, Value::Category(_)) && one.givers(place, value) == 1 && one.each(place).any(is_usual)
    };
    one.each(place).filter(move |value| !matches!(value, Value::Date(day) if is_filling(day)) && !is_outvoted(value))
}

pub(super) fn is_part(value: &Value) -> bool {
    matches!(value, Value::Name(name) if name.is_surname() || name.is_partial())
}

fn is_swapped(place: usize, partner: usize, one: &impl Holds, other: &impl Holds) -> bool {
    let near = |left: usize, right: usize| one.each(left).any(|l| other.each(right).any(|r| compare::is_near(l, r)));
    near(place, partner) && near(partner, place)
}

/// The strong numbers of a record or person, as hashes.
pub fn strong(place: usize, one: &impl Holds) -> impl Iterator<Item = u64> {
    proven(place, one).map(Value::term)
}

/// The strong numbers of a record or person: good ones of residents, and those of other documents.
pub(super) fn proven(place: usize, one: &impl Holds) -> impl Iterator<Item = &Value> + Clone {
    one.each(place).filter(|value| form(value).is_some())
}

/// Numbers of which form the value is one, if it is strong.
fn form(value: &Value) -> Option<u16> {
    match value {
        Value::Number(number) if matches!(number.class, Class::Strong | Class::Document) => Some(number.form),
        _ => None,
    }
}

/// Whether both have strong numbers of one kind and none of that kind in common.
pub fn two_numbers(place: usize, one: &impl Holds, other: &impl Holds) -> bool {
    let is_other = |left: &Value| {
        let of_form = |value: &&Value| form(value) == form(left);
        let mut theirs = proven(place, other).filter(of_form).peekable();
        theirs.peek().is_some() && !theirs.any(|right| proven(place, one).filter(of_form).any(|mine| mine == right))
    };
    // Mostly both have one number, and it is the same.
    let differ = |left: &Value| proven(place, other).any(|right| left != right && form(left) == form(right));
    proven(place, one).any(differ) && proven(place, one).any(is_other)
}
