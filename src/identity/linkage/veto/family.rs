//! Vetoes for relatives when names are plain text. A surname and an address in five columns outweigh everything that
//! distinguishes family members. A fitted model does not help, because it treats them as one person with many typos.

use crate::linkage::{
    profile::HasFields,
    record::Record,
    rules::{Field, FieldScope, Rules},
    score::{Score, Scorer},
    value::{Kind, Value, hash},
};

/// Pairs with the same home that are needed per clearly different pair to assume that a file has no families. A file of families
/// has dozens among this many pairs, while typos produce fewer than one.
const PAIRS_PER_FAMILY: usize = 50;
/// Up to this many namesakes sharing a home may be fathers and sons, so they are no evidence of typos.
const MAX_NAMESAKES: usize = 3;
/// Bits from the household fields that indicate the same home. The same city is not enough, and does not outweigh the
/// differences.
const SAME_HOME_BITS: f32 = 8.0;

/// How well one field agrees between two records.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Agreement {
    Equal,
    Alike,
    /// Differs at a level that is typical of relatives.
    Different,
}

/// Counts of agreement over the fields that distinguish relatives.
#[derive(Default)]
struct Tally {
    different: usize,
    /// Personal fields that are equal or similar.
    same: usize,
    /// The part of `same` that is only similar.
    alike: usize,
    /// The worst agreement among the name fields. They count once, because a typo in the given name also appears in the full
    /// name.
    name: Option<Agreement>,
    has_one_number: bool,
}

impl Tally {
    fn of(rules: &Rules, score: &Score, one: &impl HasFields, other: &impl HasFields) -> Self {
        let mut tally = Self::default();
        for (index, field) in rules.fields.iter().enumerate().filter(|(_, field)| !field.relatives.is_empty()) {
            let agreement = match score.levels[index] {
                Some(level) if field.relatives.contains(&level) => Agreement::Different,
                Some(0) if field.scope == FieldScope::Person => Agreement::Equal,
                Some(_) if field.scope == FieldScope::Person => Agreement::Alike,
                _ => continue,
            };
            if matches!(field.kind, Kind::Text | Kind::Name) {
                tally.name = tally.name.max(Some(agreement));
            } else if agreement != Agreement::Different || !may_be_same_day(index, one, other) {
                tally.count(agreement);
                tally.has_one_number |= agreement == Agreement::Equal && matches!(field.kind, Kind::Code | Kind::Number);
            }
        }
        if let Some(agreement) = tally.name {
            tally.count(agreement);
        }
        tally
    }

    fn count(&mut self, agreement: Agreement) {
        self.different += usize::from(agreement == Agreement::Different);
        self.same += usize::from(agreement != Agreement::Different);
        self.alike += usize::from(agreement == Agreement::Alike);
    }
}

/// Returns whether `one` and `other` have birth dates in the same year, and one of the dates has no exact day. `field` is the
/// index of the birth date field. The check is needed because matching rules without the similarity level `vague` score such
/// dates as different.
fn may_be_same_day(field: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
    let fit = |left: &Value, right: &Value| match (left, right) {
        (Value::Date(left), Value::Date(right)) => left.year == right.year && (left.is_vague() || right.is_vague()),
        _ => false,
    };
    one.each(field).any(|left| other.each(field).any(|right| fit(left, right)))
}

impl Scorer {
    /// Returns whether two records or persons share a home but differ in personal fields as family members would.
    pub(super) fn may_be_household_members(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        self.tally_at_home(score, one, other).is_some_and(|tally| match tally.has_one_number {
            // A child may be listed under a parent's number.
            true => tally.different > 1,
            // Two typos at once more likely mean twins with similar names and consecutive numbers.
            false => tally.different > 0 || tally.same == 0 || tally.alike > 1,
        })
    }

    /// Returns whether two records or persons that share a home differ so much that no review is needed.
    pub(super) fn are_clearly_household_members(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        self.tally_at_home(score, one, other).is_some_and(|tally| !tally.has_one_number && tally.different > tally.same.min(1))
    }

    /// Compares the personal fields. Returns `None` if the homes differ or the veto for relatives is disabled.
    fn tally_at_home(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> Option<Tally> {
        (self.has_families && self.bits_of_home(score) >= SAME_HOME_BITS).then(|| Tally::of(&self.rules, score, one, other))
    }

    fn bits_of_home(&self, score: &Score) -> f32 {
        let fields = self.rules.fields.iter().zip(score.by_field);
        fields.filter(|(field, _)| field.scope == FieldScope::Household).map(|(_, bits)| bits.max(0.0)).sum()
    }

    /// Returns whether the rule against linking similar members of one household should be disabled for the file `records`.
    /// That is so if the file has almost no families, but has typos that the rule would mistake for relatives.
    ///
    /// A file without such typos gains nothing from disabling the rule, and its few families would be merged.
    pub(in super::super) fn shows_no_families(&self, records: &[Record]) -> bool {
        // Sort by content, so that the order of the file does not matter and duplicates count once.
        let contents = |record: &Record| hash(&record.values.iter().map(|it| it.as_ref().map(Value::term)).collect::<Vec<_>>());
        let mut housed: Vec<((u64, u64), &Record)> =
            records.iter().filter_map(|record| Some(((self.home_hash(record)?, contents(record)), record))).collect();
        housed.sort_unstable_by_key(|(key, _)| *key);
        housed.dedup_by_key(|(key, _)| *key);
        let (mut pairs, mut families, mut doubtful, mut typos) = (0_usize, 0_usize, 0_usize, 0_usize);
        for pair in housed.windows(2).filter(|pair| pair[0].0.0 == pair[1].0.0) {
            let (one, other) = (pair[0].1, pair[1].1);
            let tally = Tally::of(&self.rules, &self.score(one, other, true), one, other);
            // A name or a birth date alone cannot indicate a family.
            pairs += usize::from(tally.different + tally.same > 1);
            families += usize::from(tally.different > 1 && tally.same == 0);
            // A family may share one number, or have consecutive numbers.
            doubtful += usize::from(tally.different > 1);
            // A different name alone is no evidence of a typo, because twins look the same way.
            typos += usize::from(tally.different == 1 && matches!(tally.name, Some(Agreement::Equal | Agreement::Alike)));
        }
        (families + 1) * PAIRS_PER_FAMILY <= pairs && typos > doubtful.max(MAX_NAMESAKES)
    }

    /// Returns a hash of the household fields, if any is set. The phone is left out, because each family member may have their
    /// own.
    fn home_hash(&self, record: &Record) -> Option<u64> {
        let is_of_home = |field: &Field| field.scope == FieldScope::Household && field.kind != Kind::Phone;
        let values = self.rules.fields.iter().zip(&record.values).filter(|(field, _)| is_of_home(field));
        let terms: Vec<Option<u64>> = values.map(|(_, value)| value.as_ref().map(Value::term)).collect();
        terms.iter().any(Option::is_some).then(|| hash(&terms))
    }
}

#[cfg(test)]
mod tests {
    use crate::linkage::{
        RawRecord, Rules, Weights, batch,
        engine::{Engine, Verdict},
        train::fit,
    };

    const FIELDS: [&str; 7] = ["given_name", "date_of_birth", "soc_sec_id", "sex", "postcode", "phone_number", "full_name"];

    fn raws(rules: &Rules, lines: &[String]) -> Vec<RawRecord> {
        let raw = |(id, line): (usize, &String)| {
            let text = |name: &String| line.split(',').nth(FIELDS.iter().position(|it| *it == name.as_str())?).map(str::to_owned);
            RawRecord { id: id.to_string(), texts: rules.names().iter().map(text).collect(), ..RawRecord::default() }
        };
        lines.iter().enumerate().map(raw).collect()
    }

    #[test]
    fn shared_home_never_links_relatives() {
        let rules = Rules::built_in_latin().unwrap();
        let records = |other: &str| {
            batch::stated(&rules, &raws(&rules, &["paula,19800312,5304218,f,,,paula miller", other].map(str::to_owned)))
        };
        let engine = Engine::new(rules.clone(), Weights::new(&rules, &fit(&rules, &records("lucy")).unwrap()).unwrap());
        for (other, expected) in [
            ("peter,19781130,,m", Verdict::Apart),
            ("lucy", Verdict::Apart),
            ("lucy,19800312,5304219,f", Verdict::Ask),
            ("paula,20051130", Verdict::Ask),
            ("paul,19800312,,m", Verdict::Ask),
            ("paola,19800312,5304219", Verdict::Ask),
            ("lucy,20051130,5304218", Verdict::Ask),
            (",,,f", Verdict::Ask),
            ("paola,19800312", Verdict::Link),
            ("polly,19800312,5304218", Verdict::Link),
            ("paula,1980", Verdict::Link),
            ("paula,19800101", Verdict::Link),
            ("paula,2005", Verdict::Ask),
            ("paola,19800312,,,,,paola miller", Verdict::Link),
            ("lucy,19800312,5304218,,,,lucy miller", Verdict::Link),
        ] {
            let records = records(other);
            let mut score = engine.scorer.score(&records[0], &records[1], true);
            assert!(score.veto.is_none(), "{other}: must not be vetoed without a shared home");
            let postcode = rules.fields.iter().position(|field| field.name == "postcode").unwrap();
            (score.bits, score.by_field[postcode]) = (60.0, 11.0);
            let (scorer, [one, two]) = (&engine.scorer, [&records[0], &records[1]]);
            score.veto = scorer.may_be_household_members(&score, one, two).then_some("household-members");
            score.skip_review |= scorer.are_clearly_household_members(&score, one, two);
            assert_eq!(engine.verdict(&score), expected, "{other}");
        }
    }

    #[test]
    fn detects_whether_a_file_has_families() {
        let rules = Rules::built_in_latin().unwrap();
        // Each home has Paula and a second record. `seconds` gives the number of homes for each kind of second record.
        let has_families = |seconds: &[(usize, &str)]| {
            let seconds = seconds.iter().flat_map(|(homes, second)| vec![*second; *homes]);
            let home = |(home, second): (usize, &str)| {
                ["paula,19800312,5304218,,@", second].map(|who| who.replace('@', &(2000 + home).to_string()))
            };
            let raws = raws(&rules, &seconds.enumerate().flat_map(home).collect::<Vec<_>>());
            let model = fit(&rules, &batch::stated(&rules, &raws)).unwrap();
            batch::cluster(&rules, &model, &raws).unwrap().engine.scorer.has_families
        };
        let (she, typo, father) = ((100, "paola,19800312,,,@"), (6, "paula,19470825,,,@"), "peter,19551130,,,@");
        assert!(!has_families(&[she, typo, (1, father)]));
        assert!(has_families(&[she, typo, (4, father)]));
        assert!(has_families(&[typo]), "too few to tell");
        assert!(has_families(&[she, (1, father)]), "a clean file");
        assert!(has_families(&[she, (10, "lucy,19800312,,,@")]), "twins");
        assert!(has_families(&[she, typo, (10, "peter,19551130,5304219,,@")]), "consecutive numbers");
        assert!(has_families(&[she, typo, (10, "peter,19551130,,,@,14005802577")]), "a separate phone");
    }
}
