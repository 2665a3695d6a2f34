//! Computes the similarity level and weight of one field from the best pair of its values.

use super::{Scorer, is_partial_name};
use crate::linkage::{
    compare::{self, Level, SWAPPED, TWO_EDITS},
    profile::HasFields,
    rules::Field,
    value::{Address, Kind, PartialDate, Value, date::MAX_LUNAR_OFFSET_DAYS},
    veto::{ANOTHER, CONFLICT, DISTRICT, HOMOPHONE, LETTERS, NEAR, SAME_STREET, VAGUE, YEAR},
};

/// Fraction of the term frequency adjustment that applies when two values are similar but not equal.
const SIMILAR: f32 = 0.5;

/// Minimum weight in bits that the term frequency adjustment leaves to a similar pair of frequent values.
const MIN_BITS: f32 = 0.5;
/// Extra weight in bits for an equal month in addition to the year. Slightly less than log2(12), because some dates are
/// lunar.
const MONTH: f32 = 3.0;

impl Scorer {
    /// Compares one field of two records or persons. Returns the similarity level and match weight in bits of the best pair of
    /// values, or `None` if nothing can be compared. `index` is the position of `field` in the rules.
    pub(super) fn field(
        &self,
        index: usize,
        field: &Field,
        one: &impl HasFields,
        other: &impl HasFields,
    ) -> Option<(Level, f32)> {
        if field.kind == Kind::Name && self.rules.of_kind(Kind::Name) == Some(index) && self.have_conflicting_marks(one, other) {
            let level = field.fold[usize::from(ANOTHER)];
            return Some((level, self.weights.bits[index][usize::from(level)]));
        }
        let mut best: Option<(Level, f32)> = None;
        // Ignore partial names if both sides have a full name. 刘 matches both father and son, and would hide that they
        // differ.
        let is_hiding = |name: &Value| {
            is_partial_name(name) && !one.each(index).all(is_partial_name) && !other.each(index).all(is_partial_name)
        };
        for left in informative_values(index, one).filter(|left| !is_hiding(left)) {
            for right in informative_values(index, other).filter(|right| !is_hiding(right)) {
                if !self.common.is_empty() && left == right && self.is_common(left, one, other) {
                    continue;
                }
                let Some(mut level) = self.compare(field.kind, left, right) else { continue };
                if hides_two_homes(index, level, [left, right], one, other)
                    || hides_two_numbers(index, level, [left, right], one, other)
                {
                    continue;
                }
                if let Some(partner) = field.swap_with.filter(|_| level > compare::SWAPPED && field.kind == Kind::Text)
                    && is_swapped(index, partner, one, other)
                {
                    level = SWAPPED;
                }
                // 1 January is a real birth date if an ID number confirms it.
                let is_born = || left == right && self.number_confirms_date(left, one, other);
                if field.kind == Kind::Date
                    && level > 0
                    && (is_born()
                        || self.number_overrides_date(one, other, right)
                        || self.number_overrides_date(other, one, left))
                {
                    level = 0;
                }
                if level == VAGUE {
                    level = self.against_midyear([left, right], one, other).unwrap_or(level);
                }
                let level = field.fold[usize::from(level)];
                let own_counts =
                    || if field.kind == Kind::Name { [one.givers(index, left), other.givers(index, right)] } else { [0; 2] };
                let bits = self.bits(index, field, level, [left, right], own_counts);
                best = Some(best.map_or((level, bits), |best| stronger_comparison(field.kind, best, (level, bits))));
            }
        }
        best
    }

    /// Returns whether an ID number of `one` or `other` encodes the birth date `day`.
    pub(in super::super) fn number_confirms_date(&self, day: &Value, one: &impl HasFields, other: &impl HasFields) -> bool {
        let gives = |value: &Value| match (value, day) {
            (Value::Number(number), Value::Date(day)) => number.birth.is_some() && number.birth == day.date(),
            _ => false,
        };
        self.number.is_some_and(|number| one.each(number).any(gives) || other.each(number).any(gives))
    }

    /// Compares two birth dates of the same year, one of which is 1 July. That date is usually a placeholder, but it is real if
    /// an ID number of `one` or `other` encodes it.
    ///
    /// For a real 1 July and another exact date, returns `NEAR` if they are at most 60 days apart, otherwise `YEAR`. Returns
    /// `None` in all other cases.
    fn against_midyear(&self, [left, right]: [&Value; 2], one: &impl HasFields, other: &impl HasFields) -> Option<Level> {
        let (Value::Date(first), Value::Date(second)) = (left, right) else { return None };
        let (given, vague, exact) = if first.is_vague() { (left, first, second) } else { (right, second, first) };
        let days = (vague.date()? - exact.date()?).whole_days().abs();
        let is_real = vague.month == 7 && !exact.is_vague() && self.number_confirms_date(given, one, other);
        is_real.then_some(if days <= MAX_LUNAR_OFFSET_DAYS { NEAR } else { YEAR })
    }

    /// Returns whether `other` has no ID number and their birth date `day` is the date encoded in a valid ID number of
    /// `holder`. The birth date field of `holder` is ignored, because it often holds the lunar date.
    fn number_overrides_date(&self, holder: &impl HasFields, other: &impl HasFields, day: &Value) -> bool {
        let (Some(field), Value::Date(day)) = (self.number, day) else { return false };
        let gives = |value: &Value| matches!(value, Value::Number(number) if number.class.is_evidence() && number.birth.is_some_and(|born| Some(born) == day.date()));
        other.each(field).next().is_none() && holder.each(field).any(gives)
    }

    /// Returns the match weight, in bits, of two values of `field` that compare at similarity `level`. Rare values weigh more
    /// than common ones. `own` returns how many records of the two persons have `left` and `right` respectively, so that their
    /// own records do not make a value look common.
    fn bits(&self, index: usize, field: &Field, level: Level, [left, right]: [&Value; 2], own: impl Fn() -> [u32; 2]) -> f32 {
        let weights = &self.weights.bits[index];
        let bits = match (left, right, level) {
            (Value::Date(left), Value::Date(right), VAGUE) if left.shares_month(*right) => {
                (weights[usize::from(VAGUE)] + MONTH).min(weights[0])
            }
            // Latin letters reveal the sound, even if the model was trained on records without any.
            (Value::Name(_), _, LETTERS) => weights[usize::from(LETTERS)].max(weights[usize::from(HOMOPHONE)]),
            _ => weights[usize::from(level)],
        };
        let average = self.weights.equal[index];
        if !field.terms || bits <= 0.0 || average <= 0.0 {
            return bits;
        }
        let own = own();
        let frequency = |value: &Value, own: u32| self.terms.frequency(index, value.term(), own, average);
        match level {
            0 => bits + (average / frequency(left, own[0] + own[1])).log2(),
            // Similarity is always positive evidence, however frequent the names are.
            _ => (bits + SIMILAR * (average / frequency(left, own[0]).max(frequency(right, own[1]))).log2())
                .max(bits.min(MIN_BITS)),
        }
    }
}

/// Combines two (similarity level, match weight) results for one field. The greater weight wins, but for a name the best level
/// and the greatest weight are taken separately.
fn stronger_comparison(kind: Kind, one: (Level, f32), other: (Level, f32)) -> (Level, f32) {
    match kind {
        // Keep the best level too, so that a heavier spelling does not hide a closer name match from the vetoes.
        Kind::Name => (one.0.min(other.0), one.1.max(other.1)),
        _ if other.1 > one.1 => other,
        _ => one,
    }
}

/// Returns whether two addresses agree at similarity `level` only because one of them is incomplete. That is so if one in
/// `pair` lacks the house number or county, although both persons have addresses that give it. Those complete addresses may
/// show two different homes.
fn hides_two_homes(field: usize, level: Level, pair: [&Value; 2], one: &impl HasFields, other: &impl HasFields) -> bool {
    let [Value::Address(left), Value::Address(right)] = pair else { return false };
    let both_have = |predicate: &dyn Fn(&Address) -> bool| {
        let predicate = |value: &Value| matches!(value, Value::Address(home) if predicate(home));
        one.each(field).any(predicate) && other.each(field).any(predicate)
    };
    [left, right].into_iter().any(|vague| match level {
        SAME_STREET => vague.site.door == 0 && both_have(&|home| home.site.place == vague.site.place && home.site.door != 0),
        DISTRICT => vague.district == 0 && both_have(&|home| home.district != 0),
        _ => false,
    })
}

/// Returns whether a near match (`level`) between the ID numbers `left` and `right` hides a conflict between the two persons'
/// other numbers. For example, a truncated number fits both of two twins, while their masked numbers show different last
/// digits.
fn hides_two_numbers(
    field: usize,
    level: Level,
    [left, right]: [&Value; 2],
    one: &impl HasFields,
    other: &impl HasFields,
) -> bool {
    let level_of = |one, other| compare::compare(Kind::Number, one, other);
    let fits = |given, part| level_of(given, part).is_none_or(|level| level <= TWO_EDITS);
    let differ = |hers, theirs| fits(hers, left) && fits(theirs, right) && level_of(hers, theirs) >= Some(CONFLICT);
    matches!(left, Value::Number(_))
        && level == TWO_EDITS
        && one.each(field).any(|hers| other.each(field).any(|theirs| differ(hers, theirs)))
}

/// Returns a person's values for `field`, except weak values that could hide a mismatch. A vague birth date (a placeholder, or
/// only a year or month) is skipped if the real date is known. A sex given by one record is skipped if three or more records
/// give another.
fn informative_values(field: usize, one: &impl HasFields) -> impl Iterator<Item = &Value> {
    let is_placeholder = move |day: &PartialDate| {
        let is_real = |other: &PartialDate| match () {
            () if day.is_epoch() => other.year != day.year,
            () if day.is_year() && !other.is_vague() => other.year == day.year,
            () => other.day != 0 && day.shares_month(*other),
        };
        day.is_vague() && one.each(field).any(|other| matches!(other, Value::Date(other) if is_real(other)))
    };
    let is_outvoted = move |value: &Value| {
        let is_usual = |other: &Value| one.givers(field, other) > 2;
        matches!(value, Value::Category(_)) && one.givers(field, value) == 1 && one.each(field).any(is_usual)
    };
    one.each(field).filter(move |value| !matches!(value, Value::Date(day) if is_placeholder(day)) && !is_outvoted(value))
}

fn is_swapped(field: usize, partner: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
    let near = |left: usize, right: usize| one.each(left).any(|l| other.each(right).any(|r| compare::is_near(l, r)));
    near(field, partner) && near(partner, field)
}
