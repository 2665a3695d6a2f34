//! The name labels and age words in `words.toml`.

use std::{collections::BTreeMap, sync::LazyLock};

use serde::Deserialize;

#[allow(clippy::expect_used, reason = "the file is embedded, and every test that parses a name reads it")]
pub(super) static WORDS: LazyLock<Words> =
    LazyLock::new(|| toml::from_str(include_str!("words.toml")).expect("words.toml is valid"));

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Words {
    pub labels: Labels,
    pub ages: Ages,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Labels {
    pub subject: Vec<String>,
    pub before_name: Vec<String>,
    pub after_other_name: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Ages {
    years: Vec<String>,
    months: Vec<String>,
    pub nominal_years: Vec<String>,
    pub infants: Vec<String>,
    other_units: BTreeMap<String, u32>,
}

impl Ages {
    /// Returns the units that cannot be part of a date, each with its number in a year.
    pub fn unambiguous_units(&self) -> impl Iterator<Item = (&str, u32)> {
        let years = self.years.iter().chain(&self.nominal_years).map(|unit| (unit.as_str(), 1));
        years.chain(self.months.iter().map(|unit| (unit.as_str(), 12)))
    }

    /// Returns the longest unit with which `text` starts, with its number in a year.
    pub fn unit_at(&self, text: &str) -> Option<(&str, u32)> {
        let units = self.unambiguous_units().chain(self.other_units.iter().map(|(unit, in_year)| (unit.as_str(), *in_year)));
        units.filter(|(unit, _)| text.starts_with(unit)).max_by_key(|(unit, _)| unit.len())
    }
}
