//! Relatives, where names are plain texts: a surname and a home in five columns outweigh all that tells a family's members apart. A fitted
//! model does not help, since it takes them for one person with many slips.

use crate::linkage::{
    profile::HasFields,
    record::Record,
    rules::{Field, FieldScope, Rules},
    score::{Score, Scorer},
    value::{Kind, Value, hash},
};

/// Among so many pairs of one home a file of families has dozens that are plainly two persons; slips make less than one.
const FOR_A_FAMILY: usize = 50;
/// So many namesakes in one home may be fathers and sons, and show no slips.
const NAMESAKES: usize = 3;
/// Bits of the household's fields that show one home. A city shows none: there nothing outweighs what tells two apart.
const A_HOME: f32 = 8.0;

/// What a field says of two.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Says {
    Equal,
    Alike,
    /// At a level that relatives have.
    Other,
}

/// How many of the fields that tell relatives apart say what.
#[derive(Default)]
struct Told {
    other: usize,
    /// The person's own, and equal or alike.
    same: usize,
    /// Of those, only alike.
    alike: usize,
    /// The worst of the names. They count as one: a slip in the given name stands in the full name too.
    name: Option<Says>,
    has_one_number: bool,
}

impl Told {
    fn of(rules: &Rules, score: &Score, one: &impl HasFields, other: &impl HasFields) -> Self {
        let mut told = Self::default();
        for (place, field) in rules.fields.iter().enumerate().filter(|(_, field)| !field.relatives.is_empty()) {
            let says = match score.levels[place] {
                Some(level) if field.relatives.contains(&level) => Says::Other,
                Some(0) if field.speaks_of == FieldScope::Person => Says::Equal,
                Some(_) if field.speaks_of == FieldScope::Person => Says::Alike,
                _ => continue,
            };
            if matches!(field.kind, Kind::Text | Kind::Name) {
                told.name = told.name.max(Some(says));
            } else if says != Says::Other || !may_be_one_day(place, one, other) {
                told.count(says);
                told.has_one_number |= says == Says::Equal && matches!(field.kind, Kind::Code | Kind::Number);
            }
        }
        if let Some(says) = told.name {
            told.count(says);
        }
        told
    }

    fn count(&mut self, says: Says) {
        self.other += usize::from(says == Says::Other);
        self.same += usize::from(says != Says::Other);
        self.alike += usize::from(says == Says::Alike);
    }
}

/// Whether both give one year, and one of them no day. Rules without the level `vague` call that another birthday.
fn may_be_one_day(place: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
    let fit = |left: &Value, right: &Value| match (left, right) {
        (Value::Date(left), Value::Date(right)) => left.year == right.year && (left.is_vague() || right.is_vague()),
        _ => false,
    };
    one.each(place).any(|left| other.each(place).any(|right| fit(left, right)))
}

impl Scorer {
    /// Keeps apart who may be two of one family. A human is asked where that is in doubt.
    pub(super) fn guard_family(&self, score: &mut Score, one: &impl HasFields, other: &impl HasFields) {
        if !self.has_families || self.bits_of_home(score) < A_HOME {
            return;
        }
        let told = Told::of(&self.rules, score, one, other);
        if told.has_one_number {
            // A child may stand under a parent's number.
            score.vetoed |= told.other > 1;
        } else {
            // Two slips at once are rather twins with like names, and numbers that follow one another.
            score.vetoed |= told.other > 0 || told.same == 0 || told.alike > 1;
            score.idle |= told.other > told.same.min(1);
        }
    }

    fn bits_of_home(&self, score: &Score) -> f32 {
        let fields = self.rules.fields.iter().zip(score.by_field);
        fields.filter(|(field, _)| field.speaks_of == FieldScope::Household).map(|(_, bits)| bits.max(0.0)).sum()
    }

    /// Whether a file shows that its homes have one person each, and that it has slips which look like relatives. A clean file gains
    /// nothing without the guard, and would lose its few families.
    pub(in super::super) fn shows_no_families(&self, records: &[Record]) -> bool {
        // By contents, so that the order of the file changes nothing, and what is said again counts once.
        let contents = |record: &Record| hash(&record.values.iter().map(|it| it.as_ref().map(Value::term)).collect::<Vec<_>>());
        let mut housed: Vec<((u64, u64), &Record)> =
            records.iter().filter_map(|record| Some(((self.home(record)?, contents(record)), record))).collect();
        housed.sort_unstable_by_key(|(place, _)| *place);
        housed.dedup_by_key(|(place, _)| *place);
        let (mut pairs, mut families, mut doubtful, mut slips) = (0_usize, 0_usize, 0_usize, 0_usize);
        for pair in housed.windows(2).filter(|pair| pair[0].0.0 == pair[1].0.0) {
            let (one, other) = (pair[0].1, pair[1].1);
            let told = Told::of(&self.rules, &self.score(one, other, true), one, other);
            // A name alone, or a birthday alone, would not show a family.
            pairs += usize::from(told.other + told.same > 1);
            families += usize::from(told.other > 1 && told.same == 0);
            // A family may have one number, or numbers that follow one another.
            doubtful += usize::from(told.other > 1);
            // Another name alone shows no slip: twins look so.
            slips += usize::from(told.other == 1 && matches!(told.name, Some(Says::Equal | Says::Alike)));
        }
        (families + 1) * FOR_A_FAMILY <= pairs && slips > doubtful.max(NAMESAKES)
    }

    /// Equal for records that say the same of their household, if anything. Each of a family may have a telephone of their own.
    fn home(&self, record: &Record) -> Option<u64> {
        let is_of_home = |field: &Field| field.speaks_of == FieldScope::Household && field.kind != Kind::Phone;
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

    /// A surname and a home made every family one person.
    #[test]
    fn no_weight_of_a_home_makes_relatives_one() {
        let rules = Rules::in_letters().unwrap();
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
            let mut score = engine.judge.score(&records[0], &records[1], true);
            assert!(!score.vetoed, "{other}: of no home");
            let postcode = rules.fields.iter().position(|field| field.name == "postcode").unwrap();
            (score.bits, score.by_field[postcode]) = (60.0, 11.0);
            engine.judge.guard_family(&mut score, &records[0], &records[1]);
            assert_eq!(engine.verdict(&score), expected, "{other}");
        }
    }

    #[test]
    fn a_file_shows_whether_it_has_families() {
        let rules = Rules::in_letters().unwrap();
        // In each home Paula, and a second record: so many of each kind.
        let has_families = |seconds: &[(usize, &str)]| {
            let seconds = seconds.iter().flat_map(|(homes, second)| vec![*second; *homes]);
            let home = |(home, second): (usize, &str)| {
                ["paula,19800312,5304218,,@", second].map(|who| who.replace('@', &(2000 + home).to_string()))
            };
            let raws = raws(&rules, &seconds.enumerate().flat_map(home).collect::<Vec<_>>());
            let model = fit(&rules, &batch::stated(&rules, &raws)).unwrap();
            batch::cluster(&rules, &model, &raws).unwrap().engine.judge.has_families
        };
        let (she, slip, father) = ((100, "paola,19800312,,,@"), (6, "paula,19470825,,,@"), "peter,19551130,,,@");
        assert!(!has_families(&[she, slip, (1, father)]));
        assert!(has_families(&[she, slip, (4, father)]));
        assert!(has_families(&[slip]), "too few to tell");
        assert!(has_families(&[she, (1, father)]), "a clean file");
        assert!(has_families(&[she, (10, "lucy,19800312,,,@")]), "twins");
        assert!(has_families(&[she, slip, (10, "peter,19551130,5304219,,@")]), "numbers in a row");
        assert!(has_families(&[she, slip, (10, "peter,19551130,,,@,14005802577")]), "a telephone of his own");
    }
}
