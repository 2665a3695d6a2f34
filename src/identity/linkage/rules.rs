//! Matching rules: the compared fields, blocking keys and thresholds, parsed from `config/identity.toml` and validated.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{
    compare::{Level, MAX_LEVELS, levels},
    keys::Key,
    value::{Kind, Value, is_unknown_sex},
};
use errors::{Code, Fault};

/// Error code: the matching rules are invalid.
pub const BAD_RULES: Code = Code::new(5400);

/// Maximum number of fields in a record.
pub const MAX_FIELDS: usize = 16;
/// The built-in rules for persons in China.
const BUILT_IN: &str = include_str!("../../../config/identity.toml");
/// The built-in rules for names in an alphabetic script.
const BUILT_IN_LATIN: &str = include_str!("../../../config/identity-letters.toml");
/// Field names that identify a categorical field as the sex.
const SEX: [&str; 4] = ["sex", "gender", "xb", "性别"];

/// Validated matching rules.
#[derive(Debug, Clone)]
pub struct Rules {
    pub version: String,
    pub decide: Thresholds,
    pub fields: Vec<Field>,
    pub keys: Vec<Key>,
    /// Pairs of correlated fields, each with the fraction of the weaker field's weight that counts.
    pub correlated: Vec<(usize, usize, f32)>,
    /// Survivorship order for the golden record: the source systems of each field, most trusted first. The key `any` applies
    /// to all other fields.
    pub survivorship: BTreeMap<String, Vec<String>>,
    /// Index of the first field of each kind.
    by_kind: [Option<usize>; Kind::COUNT],
}

/// Decision thresholds and search limits. Scores are in bits.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Thresholds {
    /// Minimum score for an automatic link.
    pub link: f32,
    /// Minimum score for a review.
    pub review: f32,
    /// If two different persons score within this margin of each other, the match goes to review.
    pub rival: f32,
    /// Minimum score for a link when only name and birth date agree, and the name is inexact or the household fields
    /// disagree. That pattern is typical of namesakes.
    pub alone: f32,
    /// The weight from which the household fields count as disagreeing.
    pub against: f32,
    /// Minimum part of a link's score that must come from person-level fields.
    pub person: f32,
    /// The population that the thresholds are set for. Each doubling beyond it requires one more bit.
    pub population: u32,
    /// Maximum number of persons kept under one blocking key.
    pub block: usize,
    /// Maximum number of candidates compared with one record.
    pub compare: usize,
    /// At least one of these fields must support a link. If empty, any field may.
    #[serde(default)]
    pub needs: Vec<String>,
    /// The fields of `needs`, as indexes.
    #[serde(skip)]
    pub needed: Vec<usize>,
    /// With a partly unreadable name, an equal ID number is trusted only if one of these fields is equal too, because it may
    /// be a twin's. If empty, it is always trusted.
    #[serde(default)]
    pub vouch: Vec<String>,
    /// The fields of `vouch`, as indexes.
    #[serde(skip)]
    pub vouching: Vec<usize>,
}

/// The group of persons that a field's value identifies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FieldScope {
    /// A single person.
    Person,
    /// A household. Such a field alone never links two records.
    Household,
    /// A large part of the population, as sex does.
    Many,
}

/// The matching configuration of one field.
#[derive(Debug, Clone)]
pub struct Field {
    pub name: String,
    /// Aliases of the field name in input files.
    pub aliases: Vec<String>,
    pub kind: Kind,
    pub scope: FieldScope,
    /// Whether to adjust weights by term frequency, so that rare values count more.
    pub terms: bool,
    /// Index of the field that is often swapped with this one.
    pub swap_with: Option<usize>,
    /// Index of the ID number field from which a missing value is derived.
    pub from_number: Option<usize>,
    /// Similarity levels that veto a link unless the ID numbers are equal.
    pub veto: Vec<Level>,
    /// Similarity levels at which an equal ID number is taken to be someone else's, entered by mistake.
    pub clash: Vec<Level>,
    /// Similarity levels at which two persons with the same home may be relatives.
    pub relatives: Vec<Level>,
    /// Maps each similarity level to itself if it is enabled, or else to the next worse enabled level.
    pub fold: [Level; MAX_LEVELS],
}

impl Field {
    /// Parses a source string as a value of this field. Returns `None` for an empty, placeholder or unparsable value. Codes for
    /// "unknown", such as `U`, give `None` only in a sex field, because they may be real values in another category.
    pub fn read(&self, text: &str) -> Option<Value> {
        let is_sex_name = |name: &String| SEX.iter().any(|sex| name.eq_ignore_ascii_case(sex));
        let is_sex = || self.from_number.is_some() || is_sex_name(&self.name) || self.aliases.iter().any(is_sex_name);
        let is_unknown = self.kind == Kind::Category && is_unknown_sex(text) && is_sex();
        if is_unknown { None } else { Value::read(self.kind, text) }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    version: String,
    decide: Thresholds,
    field: Vec<FieldEntry>,
    keys: Vec<Vec<String>>,
    #[serde(default)]
    correlated: Vec<CorrelatedEntry>,
    #[serde(default)]
    survivorship: BTreeMap<String, Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct FieldEntry {
    name: String,
    #[serde(default)]
    called: Vec<String>,
    kind: Kind,
    speaks_of: FieldScope,
    #[serde(default)]
    terms: bool,
    swap_with: Option<String>,
    from_number: Option<String>,
    #[serde(default)]
    veto: Vec<String>,
    #[serde(default)]
    clash: Vec<String>,
    #[serde(default)]
    relatives: Vec<String>,
    levels: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CorrelatedEntry {
    fields: [String; 2],
    rest: f32,
}

impl Rules {
    /// Returns the built-in rules for persons in China.
    ///
    /// # Errors
    /// The built-in rules are invalid, which a test rules out.
    pub fn built_in() -> Result<Self, Fault> {
        Self::parse(BUILT_IN)
    }

    /// Returns the built-in rules for names in an alphabetic script.
    ///
    /// # Errors
    /// The built-in rules are invalid, which a test rules out.
    pub fn built_in_latin() -> Result<Self, Fault> {
        Self::parse(BUILT_IN_LATIN)
    }

    /// Parses and validates rules from TOML.
    ///
    /// # Errors
    /// The text is not TOML, or has an unknown key, field, level or blocking key part.
    pub fn parse(text: &str) -> Result<Self, Fault> {
        let file: File = toml::from_str(text).map_err(|error| files::text_file::at_toml(bad(error.message()), text, &error))?;
        let names: Vec<String> = file.field.iter().map(|field| field.name.clone()).collect();
        if names.is_empty() || names.len() > MAX_FIELDS {
            return Err(bad(&format!("there are {} fields", names.len())).expected("1 to 16"));
        }
        let fields: Vec<Field> = file.field.into_iter().map(|entry| field(entry, &names)).collect::<Result<_, _>>()?;
        let keys = file.keys.iter().map(|parts| Key::parse(parts, &fields)).collect::<Result<_, _>>()?;
        let mut decide = file.decide;
        decide.needed = decide.needs.iter().map(|name| find(name, &names)).collect::<Result<_, _>>()?;
        decide.vouching = decide.vouch.iter().map(|name| find(name, &names)).collect::<Result<_, _>>()?;
        let correlated = file
            .correlated
            .iter()
            .map(|entry| Ok((find(&entry.fields[0], &names)?, find(&entry.fields[1], &names)?, entry.rest.clamp(0.0, 1.0))));
        let correlated = correlated.collect::<Result<_, Fault>>()?;
        if let Some(unknown) = file.survivorship.keys().find(|name| *name != "any" && !names.contains(name)) {
            return Err(bad(&format!("survivorship is set for the unknown field `{unknown}`")).expected(names.join(", ")));
        }
        let by_kind = std::array::from_fn(|kind| fields.iter().position(|field| field.kind as usize == kind));
        Ok(Self { version: file.version, decide, keys, correlated, survivorship: file.survivorship, fields, by_kind })
    }

    /// Returns the index of the first field of this kind.
    pub fn of_kind(&self, kind: Kind) -> Option<usize> {
        self.by_kind[kind as usize]
    }

    /// Names of the fields, in order.
    pub fn names(&self) -> Vec<String> {
        self.fields.iter().map(|field| field.name.clone()).collect()
    }
}

fn field(entry: FieldEntry, names: &[String]) -> Result<Field, Fault> {
    let level_names = levels(entry.kind);
    let level_of = |name: &String| {
        let found = level_names.iter().position(|level| level == name).and_then(|level_of| Level::try_from(level_of).ok());
        found.ok_or_else(|| bad(&format!("field `{}` has no level `{name}`", entry.name)).expected(level_names.join(", ")))
    };
    let used: Vec<Level> = match &entry.levels {
        Some(levels) => levels.iter().map(level_of).collect::<Result<_, _>>()?,
        None => Vec::new(),
    };
    let last = Level::try_from(level_names.len() - 1).unwrap_or_default();
    let mut fold = [last; MAX_LEVELS];
    for (level, slot) in (0..=last).zip(&mut fold) {
        let next = used.iter().copied().filter(|used| *used >= level).min();
        *slot = if entry.levels.is_none() { level } else { next.unwrap_or(last) };
    }
    let other = |name: &Option<String>| name.as_ref().map(|name| find(name, names)).transpose();
    Ok(Field {
        swap_with: other(&entry.swap_with)?,
        from_number: other(&entry.from_number)?,
        veto: entry.veto.iter().map(level_of).collect::<Result<_, _>>()?,
        clash: entry.clash.iter().map(level_of).collect::<Result<_, _>>()?,
        relatives: entry.relatives.iter().map(level_of).collect::<Result<_, _>>()?,
        fold,
        name: entry.name,
        aliases: entry.called,
        kind: entry.kind,
        scope: entry.speaks_of,
        terms: entry.terms,
    })
}

fn find(name: &str, names: &[String]) -> Result<usize, Fault> {
    let index = names.iter().position(|known| known == name);
    index.ok_or_else(|| bad(&format!("unknown field `{name}`")).expected(names.join(", ")))
}

/// Builds the error for invalid rules.
pub(super) fn bad(message: &str) -> Fault {
    Fault::new(BAD_RULES, format!("invalid linking rules: {message}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_rules_are_valid() {
        let rules = Rules::built_in().unwrap();
        assert!(rules.of_kind(Kind::Number).is_some() && !rules.keys.is_empty());
        assert!(Rules::built_in_latin().unwrap().of_kind(Kind::Text).is_some());
    }

    #[test]
    fn errors_name_the_unknown_level_or_field() {
        let text = BUILT_IN.replacen("\"one-character\"", "\"one-letter\"", 1);
        let fault = Rules::parse(&text).unwrap_err();
        assert!(fault.to_string().contains("`one-letter`"), "{fault}");
        let fault = Rules::parse(&BUILT_IN.replacen("phone\"", "telephone\"", 1)).unwrap_err();
        assert_eq!(fault.code, BAD_RULES);
    }
}
