//! The weight of evidence that two are one.

use rustc_hash::FxHashSet;

use super::{
    compare::{Level, compare, levels},
    guard::{LOOK_ALIKE, ONE_CHARACTER},
    model::Weights,
    profile::Holds,
    rules::{MOST_FIELDS, Rules, Speaks},
    terms::Terms,
    value::{Kind, Value},
};
use crate::identity::number::Class;

mod belief;
mod field;

pub use belief::Belief;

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
    /// No birthday, and only a collective address in common: that links nobody, but shows who else may be meant.
    pub housed_together: bool,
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
    /// The term of a valid number that ends in 000, if it may make the two one.
    pub uncut: Option<u64>,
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
    /// The rules say how relatives differ, and no file has shown that it holds none.
    pub has_families: bool,
}

impl Judge {
    pub fn new(rules: Rules, weights: Weights) -> Self {
        let has_families = rules.fields.iter().any(|field| !field.relatives.is_empty());
        Self {
            number: rules.of_kind(Kind::Number),
            terms: Terms::new(&rules),
            common: FxHashSet::default(),
            has_families,
            rules,
            weights,
        }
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
        score.uncut = self.uncut_of_both(&score, one, other);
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

    /// Field by field, for people who ask why.
    pub fn explain(&self, score: &Score) -> Vec<(String, &'static str, f32)> {
        let fields = self.rules.fields.iter().enumerate();
        let known = fields.filter_map(|(place, field)| Some((field, score.levels[place]?, score.by_field[place])));
        known.map(|(field, level, bits)| (field.name.clone(), levels(field.kind)[usize::from(level)], bits)).collect()
    }
}

pub(super) fn is_part(value: &Value) -> bool {
    matches!(value, Value::Name(name) if name.is_surname() || name.is_partial())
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
