//! The trained matching model, stored as a versioned file. It has the probability of each similarity level among matching
//! pairs (m) and non-matching pairs (u).

use std::{collections::BTreeMap, io::ErrorKind, path::Path};

use rustc_hash::FxHashSet;
use serde::{Deserialize, Serialize};

use super::{
    compare::{MAX_LEVELS, levels},
    rules::Rules,
};
use errors::{Code, Fault};

/// Error code: the model cannot be read, or belongs to other rules.
pub const BAD_MODEL: Code = Code::new(5401);

const BUILT_IN: &str = include_str!("../../../config/identity-model.toml");
/// Maximum absolute weight of a single comparison, in bits.
const MAX_WEIGHT_BITS: f32 = 40.0;

/// The probabilities of a similarity level: `m` for records of the same person, `u` for records of different persons.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct LevelProbabilities {
    pub m: f64,
    pub u: f64,
}

/// A trained model.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Model {
    /// The model version, stored with every decision that is based on it.
    pub version: String,
    /// Version of the rules it was trained with.
    pub rules: String,
    /// Number of training records.
    pub records: u64,
    /// How the m probabilities were estimated: `anchored` on strong ID numbers, `em` (expectation-maximisation) alone, or
    /// `supposed` (assumed).
    pub method: String,
    /// Pairs of characters that the training records confuse, in addition to the built-in look-alikes.
    #[serde(default, rename = "look-alikes", skip_serializing_if = "Vec::is_empty")]
    pub look_alikes: Vec<String>,
    pub fields: BTreeMap<String, BTreeMap<String, LevelProbabilities>>,
}

impl Model {
    /// Returns the built-in model for persons in China.
    ///
    /// # Errors
    /// The built-in model is invalid, which a test rules out.
    pub fn built_in() -> Result<Self, Fault> {
        Self::parse(BUILT_IN)
    }

    /// Parses a model from TOML.
    ///
    /// # Errors
    /// The text is not a valid model.
    pub fn parse(text: &str) -> Result<Self, Fault> {
        toml::from_str(text).map_err(|error| {
            let fault = Fault::new(BAD_MODEL, format!("invalid model: {}", error.message()));
            files::text_file::at_toml(fault, text, &error)
        })
    }

    /// Loads `identity-model.toml` from the hub's policies folder, or returns the built-in model if there is no such file.
    ///
    /// # Errors
    /// The file cannot be read, or is not a model of the fields that the hub compares.
    pub fn of_hub(policies: &Path) -> Result<Self, Fault> {
        let path = policies.join("identity-model.toml");
        let read = match files::text_file::read(&path) {
            Ok(text) => Self::parse(&text).and_then(|model| Weights::new(&Rules::built_in()?, &model).map(|_| model)),
            Err(error) if error.kind() == ErrorKind::NotFound => return Self::built_in(),
            Err(error) => Err(Fault::new(BAD_MODEL, format!("cannot read the model: {error}"))),
        };
        read.map_err(|fault| fault.in_file(path.display().to_string()))
    }

    /// Serialises the model as TOML.
    pub fn text(&self) -> String {
        // Serialising strings and finite numbers cannot fail.
        toml::to_string(self).unwrap_or_default()
    }
}

/// A model's match weights, indexed by the field order of the rules.
#[derive(Debug, Clone)]
pub struct Weights {
    pub version: String,
    /// Match weight in bits, by field and similarity level.
    pub bits: Vec<[f32; MAX_LEVELS]>,
    /// Probability that two different persons have equal values, by field.
    pub equal: Vec<f32>,
    /// Learned pairs of look-alike characters, each in ascending order.
    pub look_alikes: FxHashSet<[char; 2]>,
}

impl Weights {
    /// Computes the match weights of `model` for the fields and levels of `rules`.
    ///
    /// # Errors
    /// The model lacks a field or a level of the rules, or a look-alike entry is not a pair.
    pub fn new(rules: &Rules, model: &Model) -> Result<Self, Fault> {
        let look_alikes = model.look_alikes.iter().map(|text| pair(text)).collect::<Result<_, _>>()?;
        let mut weights = Self { version: model.version.clone(), bits: Vec::new(), equal: Vec::new(), look_alikes };
        for field in &rules.fields {
            let chances = model.fields.get(&field.name).ok_or_else(|| lacks(&field.name))?;
            let mut bits = [0.0; MAX_LEVELS];
            for (level, name) in levels(field.kind).iter().enumerate() {
                if usize::from(field.fold[level]) != level {
                    continue;
                }
                let chance = chances.get(*name).ok_or_else(|| lacks(&format!("{}.{name}", field.name)))?;
                bits[level] = weight(*chance);
            }
            #[allow(clippy::cast_possible_truncation, reason = "a chance loses nothing that matters")]
            weights.equal.push(chances.get("equal").map_or(0.0, |chance| chance.u as f32));
            weights.bits.push(bits);
        }
        Ok(weights)
    }
}

#[allow(clippy::cast_possible_truncation, reason = "tenths of a bit are enough")]
fn weight(chance: LevelProbabilities) -> f32 {
    let floor = f64::MIN_POSITIVE;
    ((chance.m.max(floor) / chance.u.max(floor)).log2() as f32).clamp(-MAX_WEIGHT_BITS, MAX_WEIGHT_BITS)
}

fn pair(text: &str) -> Result<[char; 2], Fault> {
    match text.chars().collect::<Vec<_>>()[..] {
        [one, other] => Ok([one.min(other), one.max(other)]),
        _ => Err(Fault::new(BAD_MODEL, "an entry of `look-alikes` in the model is not a pair")
            .expected("two characters, such as \"未末\"")),
    }
}

fn lacks(what: &str) -> Fault {
    Fault::new(BAD_MODEL, format!("the model has no entry for `{what}`")).hint("train one with `civilhub identity train`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_built_in_model_fits_the_built_in_rules() {
        let (rules, model) = (Rules::built_in().unwrap(), Model::built_in().unwrap());
        assert_eq!(Model::parse(&model.text()).unwrap(), model);
        let weights = Weights::new(&rules, &model).unwrap();
        assert!(weights.bits[0][0] > 0.0);
        assert_eq!(model.rules, rules.version);
        let refused = Weights::new(&rules, &Model { look_alikes: vec!["己已巳".to_owned()], ..model }).unwrap_err();
        assert_eq!(refused.code, BAD_MODEL);
    }
}
