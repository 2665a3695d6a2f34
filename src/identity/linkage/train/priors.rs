//! Prior u probabilities for small files.
//!
//! A handful of records cannot show how often strangers agree. If two of three share a name, so do a third of all pairs, and
//! the name would weigh nothing. So u is assumed, and the file's own estimate gains weight as its number of pairs grows.

use rustc_hash::FxHashSet;

use super::{
    super::{
        Record,
        compare::levels,
        model::Model,
        rules::{Field, FieldScope, Rules},
        value::{Kind, Value},
    },
    em::Probabilities,
};

/// Minimum number of distinct records for training a model.
pub(super) const MIN_TRAINING_RECORDS: usize = 15;
/// Number of distinct records from which the learned u is fully trusted. With fewer, a single pair is more than strangers
/// have in common.
const ENOUGH: usize = 200;
/// From this size on, all records of a file count, including duplicates.
const LARGE: usize = 1_000;

/// Assumed probability that strangers share a birth date or number (`SAME_CODE`) or a name (`SAME_TEXT`). Both are high, so
/// that agreement weighs less than in a large file.
const SAME_CODE: f64 = 1e-4;
const SAME_TEXT: f64 = 4e-3;
/// Factor by which each worse level is assumed to be more frequent.
const WORSE: f64 = 3.0;
/// Assumed ratio u/m for household fields: half a bit for agreement, three bits against for disagreement. A small trial file
/// often comes from one family, and a shared home must not merge its members.
const SAME_HOME: f64 = 0.7;
const OTHER_HOME: f64 = 8.0;

/// Returns the number of records that count when deciding whether a file is large enough for training. In a small file,
/// duplicate records count once.
pub(super) fn effective_size(records: &[Record]) -> usize {
    if records.len() >= LARGE {
        return records.len();
    }
    let terms = |record: &Record| record.values.iter().map(|value| value.as_ref().map(Value::term)).collect::<Vec<_>>();
    records.iter().map(terms).collect::<FxHashSet<_>>().len()
}

/// Blends the u probabilities (how records of different persons compare) learned from `cases` records with a prior, which
/// weighs more in a smaller file. The prior comes from the same field in `built_in`, or else is assumed.
pub(super) fn blend_with_prior(chances: &mut Probabilities, rules: &Rules, built_in: &Model, cases: usize) {
    #[allow(clippy::cast_precision_loss, reason = "a count of pairs, for a share")]
    let pairs = |count: usize| (count * count.saturating_sub(1)) as f64;
    let share = pairs(cases.min(ENOUGH)) / pairs(ENOUGH);
    for (index, field) in rules.fields.iter().enumerate() {
        let (names, elsewhere) = (levels(field.kind), built_in.fields.get(&field.name));
        let usual: Option<Vec<f64>> = names.iter().map(|level| Some(elsewhere?.get(*level)?.u)).collect();
        let usual = usual.unwrap_or_else(|| assumed_u(field, &chances.m[index][..names.len()]));
        for (learned, usual) in chances.u[index].iter_mut().zip(usual) {
            *learned = share * *learned + (1.0 - share) * usual;
        }
    }
}

/// Returns whether a field's value is nearly unique to a person.
fn is_personal(field: &Field) -> bool {
    field.scope == FieldScope::Person && field.kind != Kind::Category
}

/// Guesses, for each similarity level of a field, the probability u that records of different persons compare at that level.
/// `m` holds the probabilities for records of the same person.
fn assumed_u(field: &Field, m: &[f64]) -> Vec<f64> {
    let equal = if matches!(field.kind, Kind::Date | Kind::Code | Kind::Number) { SAME_CODE } else { SAME_TEXT };
    let u = |(level, chance): (usize, &f64)| match (is_personal(field), level + 1 == m.len()) {
        (true, true) => 1.0,
        (true, false) => (0..level).fold(equal, |better, _| better * WORSE),
        (false, true) => chance * OTHER_HOME,
        (false, false) => chance * SAME_HOME,
    };
    m.iter().enumerate().map(|level| u(level).min(1.0)).collect()
}

#[cfg(test)]
mod tests {
    use super::{super::fit, *};
    use crate::linkage::{RawRecord, batch};

    const FIELDS: [&str; 7] = ["given_name", "surname", "date_of_birth", "street_number", "address_1", "suburb", "postcode"];
    const ANNA: &str = "anna,miller,19800312";
    const PETER: &str = "peter,okafor,19551130";

    /// Returns the number of persons and of review questions.
    fn linked(lines: &[&str]) -> (usize, usize) {
        let rules = Rules::built_in_latin().unwrap();
        let raw = |(id, line): (usize, &&str)| {
            let text =
                |field: &Field| line.split(',').nth(FIELDS.iter().position(|name| field.name == *name)?).map(str::to_owned);
            RawRecord { id: id.to_string(), texts: rules.fields.iter().map(text).collect(), ..RawRecord::default() }
        };
        let raws: Vec<RawRecord> = lines.iter().enumerate().map(raw).collect();
        let model = fit(&rules, &batch::stated(&rules, &raws)).unwrap();
        let clusters = batch::cluster(&rules, &model, &raws).unwrap();
        (clusters.members().len(), clusters.engine.questions.len())
    }

    #[test]
    fn equal_records_in_a_tiny_file_are_linked() {
        assert_eq!(linked(&[ANNA, ANNA, PETER]), (2, 0));
        assert_eq!(linked(&[ANNA; 10]), (1, 0), "enough pairs to train on, but all identical");
        assert_eq!(linked(&["anna,miller", "anna,miller"]), (2, 1), "a name alone needs a review");
    }

    #[test]
    fn family_in_a_tiny_file_is_not_merged() {
        let at_home = |who: &str| format!("{who},12,wattle street,dapto,2530");
        for relative in ["peter,miller,19800312", "anna,miller,20051130", "peter,miller,19551130"] {
            assert_eq!(linked(&[&at_home(ANNA), &at_home(relative)]).0, 2, "{relative}");
        }
    }

    /// With a dozen strangers in the file, a shared home must not outweigh the given names.
    #[test]
    fn twins_among_strangers_are_not_merged() {
        let lines = [
            "tom,miller,20051130,12,wattle street,dapto,2530",
            "lucy,miller,20051130,12,wattle street,dapto,2530",
            "john,okafor,19551130,77,kent road,ryde,4118",
            "ivan,petrov,19660606,5,oak lane,bega,3550",
            "sam,lee,19710101,9,hill st,orange,2800",
            "eve,stone,19440523,31,bay road,perth,6000",
            "max,braun,19991217,140,elm grove,hobart,7000",
            "ida,fox,19610203,8,mill lane,yass,2582",
            "leo,hart,19880417,61,park ave,colac,3250",
            "rosa,diaz,19730819,203,ocean drive,cairns,4870",
            "hugh,quinn,19380925,46,station place,moree,2400",
            "zara,nasser,19920714,358,victoria parade,albany,6330",
            "carl,jensen,19831008,94,quarry close,whyalla,5600",
            "beth,wong,19570322,27,acacia court,darwin,0800",
        ];
        assert_eq!(linked(&lines).0, lines.len());
    }
}
