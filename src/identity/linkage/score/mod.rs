//! Match scoring: the weight of evidence that two records or persons are the same.

use rustc_hash::FxHashSet;

use super::{
    compare::{Level, compare, levels},
    model::Weights,
    profile::HasFields,
    rules::{FieldScope, MAX_FIELDS, Rules},
    terms::TermFrequencies,
    value::{Kind, Value},
    veto::{LOOK_ALIKE, ONE_CHARACTER},
};
use crate::linkage::value::class::Class;

mod field;
mod number_trust;

pub use number_trust::NumberTrust;

/// The result of comparing two records or persons: weights, levels and veto flags.
#[derive(Debug, Clone, Copy, Default)]
pub struct Score {
    /// Total match weight in bits, with correlated fields discounted.
    pub bits: f32,
    /// The positive weight of the person-level fields, excluding household fields.
    pub person: f32,
    /// Similarity level by field. `None` where nothing can be compared.
    pub levels: [Option<Level>; MAX_FIELDS],
    pub by_field: [f32; MAX_FIELDS],
    /// The name of the first veto that applies. Only an equal ID number can then link the pair.
    pub veto: Option<&'static str>,
    /// A veto applies that comes from a field other than the ID number.
    pub other_veto: bool,
    /// The pair has no birth date to compare and shares only a collective address. That never links, but it marks a possible
    /// rival.
    pub housed_together: bool,
    /// The two have different strong ID numbers.
    pub two_numbers: bool,
    /// Their ID numbers contradict each other, whether strong or not.
    pub conflict: bool,
    /// The address or phone number supports the match.
    pub same_home: bool,
    /// Only name and birth date support the match, and the name is inexact or the household fields disagree. This is typical
    /// of namesakes.
    pub weak_evidence: bool,
    /// As `weak_evidence`, and the name or sex also contradicts the match. Such pairs are almost always different persons.
    pub skip_review: bool,
    /// None of the required fields supports the match.
    pub lacks_required: bool,
    /// One side has neither a name nor a comparable ID number, so it cannot be identified.
    pub nameless: bool,
    /// The term of a shared valid ID number that ends in 000, if it may link the pair.
    pub zero_number: Option<u64>,
}

/// The scorer, which compares records and persons using the matching rules and weights.
#[derive(Debug)]
pub struct Scorer {
    pub rules: Rules,
    pub weights: Weights,
    pub terms: TermFrequencies,
    /// Index of the ID number field.
    pub number: Option<usize>,
    /// Terms of the ID numbers that appear with many surnames. Used only in incremental linking.
    pub common: FxHashSet<u64>,
    /// Whether to apply the vetoes for relatives. True if the rules define them, unless the file has shown that it contains
    /// no families.
    pub has_families: bool,
}

impl Scorer {
    pub fn new(rules: Rules, weights: Weights) -> Self {
        let has_families = rules.fields.iter().any(|field| !field.relatives.is_empty());
        Self {
            number: rules.of_kind(Kind::Number),
            terms: TermFrequencies::new(&rules),
            common: FxHashSet::default(),
            has_families,
            rules,
            weights,
        }
    }

    /// Scores the evidence that two records or persons are the same person. The ID number is ignored unless `with_number` is
    /// set.
    pub fn score(&self, one: &impl HasFields, other: &impl HasFields, with_number: bool) -> Score {
        let mut score = Score::default();
        for (index, field) in self.rules.fields.iter().enumerate() {
            if Some(index) == self.number && !with_number {
                continue;
            }
            if let Some((level, bits)) = self.field(index, field, one, other) {
                (score.levels[index], score.by_field[index]) = (Some(level), bits);
            }
        }
        if let Some(date) = self.mistyped_birthday(&score, one, other).or_else(|| self.tolerated_birth_date(&score, one, other)) {
            (score.levels[date], score.by_field[date]) = (None, 0.0);
        }
        self.sum(&mut score);
        self.apply_vetoes(&mut score, one, other);
        score.zero_number = self.shared_zero_number(&score, one, other);
        score
    }

    /// Returns whether the names of two records or persons differ enough to veto a match, and no equal ID number overrides
    /// that. This is so for most persons who live together.
    pub fn have_other_names(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(index) = self.rules.of_kind(Kind::Name) else { return false };
        let field = &self.rules.fields[index];
        self.field(index, field, one, other).is_some_and(|(level, _)| field.veto.contains(&level))
            && !self.have_one_number(one, other)
    }

    /// Returns whether two records or persons have the same ID number, trusted or not. A 15-digit number equals its 18-digit
    /// form, although it is weaker evidence.
    pub(super) fn have_one_number(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        self.number.is_some_and(|number| one.each(number).any(|left| other.each(number).any(|right| left.term() == right.term())))
    }

    /// Returns the similarity level of two values, taking the model's learned look-alike characters into account.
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
            if field.scope == FieldScope::Person {
                score.person += bits.max(0.0);
            }
        }
    }

    /// Returns the field name, level name and weight of each compared field, for explaining a score to users.
    pub fn explain(&self, score: &Score) -> Vec<(String, &'static str, f32)> {
        let fields = self.rules.fields.iter().enumerate();
        let compared = fields.filter_map(|(index, field)| Some((field, score.levels[index]?, score.by_field[index])));
        compared.map(|(field, level, bits)| (field.name.clone(), levels(field.kind)[usize::from(level)], bits)).collect()
    }
}

pub(super) fn is_partial_name(value: &Value) -> bool {
    matches!(value, Value::Name(name) if name.is_surname() || name.is_partial())
}

/// Returns the hashes of the valid resident ID numbers and other document numbers of a record or person. `field` is the index
/// of the ID number field.
pub fn strong(field: usize, one: &impl HasFields) -> impl Iterator<Item = u64> {
    proven(field, one).map(Value::term)
}

/// Returns the strong numbers of a record or person: valid resident ID numbers and numbers of other documents.
pub(super) fn proven(field: usize, one: &impl HasFields) -> impl Iterator<Item = &Value> + Clone {
    one.each(field).filter(|value| form(value).is_some())
}

/// Returns the document type code of a valid resident ID number (0) or of another document's number. Returns `None` for any
/// other value.
fn form(value: &Value) -> Option<u16> {
    match value {
        Value::Number(number) if matches!(number.class, Class::Strong | Class::Document) => Some(number.form),
        _ => None,
    }
}

/// Returns whether two records or persons both have valid numbers of the same document type, but none of that type in common.
/// `field` is the index of the ID number field.
pub fn two_numbers(field: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
    let is_other = |left: &Value| {
        let of_form = |value: &&Value| form(value) == form(left);
        let mut theirs = proven(field, other).filter(of_form).peekable();
        theirs.peek().is_some() && !theirs.any(|right| proven(field, one).filter(of_form).any(|mine| mine == right))
    };
    // Fast path: usually both have a single number and it is the same.
    let differ = |left: &Value| proven(field, other).any(|right| left != right && form(left) == form(right));
    proven(field, one).any(differ) && proven(field, one).any(is_other)
}
