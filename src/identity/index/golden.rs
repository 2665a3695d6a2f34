//! Golden records: survivorship rules choose the best value of each field from all records of a person.

use std::{cmp::Reverse, collections::BTreeMap};

use serde::{Deserialize, Serialize};

use super::{IdentityKeys, number::Class, standard::RawAttributes};
use crate::linkage::{
    Record, Rules,
    value::{Value, name::WILD},
};
use db::Error;

/// Encryption purpose of golden records.
pub(super) const PROFILE: &str = "profile";

/// The surviving value of one field, with the system that supplied it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SurvivingValue {
    pub value: String,
    pub system: String,
    /// When the hub received the value, in Unix milliseconds.
    pub at: i64,
}

/// A person's golden record: the best known value of each field.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoldenRecord(pub BTreeMap<String, SurvivingValue>);

/// One source record's candidate values for the golden record.
pub(super) struct CandidateValues<'a> {
    pub(super) attributes: &'a RawAttributes,
    /// The parsed form of `attributes`.
    pub(super) record: &'a Record,
    pub(super) system: &'a str,
    pub(super) at: i64,
    /// Another person holds the record's ID number.
    pub(super) doubted: bool,
}

/// Builds a person's golden record, the best value of each field among the person's source records (`candidates`). It prefers
/// the most reliable value, then the source system with the best rank for that field, then the latest value.
pub(super) fn golden(rules: &Rules, candidates: &[CandidateValues<'_>]) -> GoldenRecord {
    let mut golden = GoldenRecord::default();
    for field in RawAttributes::FIELDS {
        let ranks = rules.survivorship.get(field).or_else(|| rules.survivorship.get("any"));
        let index = rules.fields.iter().position(|known| known.name == field);
        let rank = |candidate: &CandidateValues<'_>| {
            let index = ranks.and_then(|ranks| ranks.iter().position(|system| system == candidate.system));
            index.unwrap_or(usize::MAX)
        };
        let eligible = candidates.iter().filter(|candidate| !(field == "id_number" && candidate.doubted));
        let eligible = eligible.filter_map(|candidate| Some((candidate.attributes.get(field)?, candidate)));
        let best = eligible.min_by_key(|(value, candidate)| {
            let read =
                index.filter(|index| candidate.record.states(*index)).and_then(|index| candidate.record.values[index].as_ref());
            (unreliability(read), rank(candidate), Reverse(candidate.at), *value, candidate.system)
        });
        if let Some((value, candidate)) = best {
            let surviving = SurvivingValue { value: value.to_owned(), system: candidate.system.to_owned(), at: candidate.at };
            golden.0.insert(field.to_owned(), surviving);
        }
    }
    golden
}

/// Rates how unreliable a person attribute's parsed value is, regardless of its source: from 0, the most reliable, to 6 for
/// `None`, which stands for a placeholder value.
fn unreliability(value: Option<&Value>) -> u8 {
    match value {
        Some(Value::Name(name)) if !name.kin.is_own() || name.is_surname() => 2,
        Some(Value::Name(name)) => u8::from(name.chars.contains(&WILD)),
        Some(Value::Number(number)) => match number.class {
            Class::Strong => 0,
            Class::Old => 1,
            Class::Bad if number.with_genuine_zeros().is_some() => 2,
            Class::Document => 3,
            Class::Odd => 4,
            Class::Bad => 5,
        },
        Some(Value::Date(day)) => u8::from(day.is_vague()),
        Some(_) => 0,
        // A placeholder such as 不详, 1900-01-01 or 13800000000.
        None => 6,
    }
}

pub(super) fn seal(keys: &IdentityKeys, golden: &GoldenRecord) -> Result<String, Error> {
    keys.seal(PROFILE, &serde_json::to_string(golden).unwrap_or_default())
}

/// Decrypts a person's golden record (the best known value of each field). One stored in data format 1 may have another shape,
/// and reads as empty until the person's next update.
pub(super) fn open(keys: &IdentityKeys, sealed: &str) -> Result<GoldenRecord, Error> {
    Ok(serde_json::from_str(&keys.open(PROFILE, sealed)?).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attributes(name: &str, number: &str) -> RawAttributes {
        let filled = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        RawAttributes { name: filled(name), number: filled(number), ..RawAttributes::default() }
    }

    fn chosen(candidates: &[(&str, i64, &RawAttributes, bool)], field: &str) -> String {
        let rules = Rules::built_in().unwrap();
        let read =
            |raw: &RawAttributes| Record::of(&rules, &RawAttributes::FIELDS.map(|field| raw.get(field).map(str::to_owned)));
        let records: Vec<Record> = candidates.iter().map(|(_, _, raw, _)| read(raw)).collect();
        let candidates = candidates.iter().zip(&records).map(|(&(system, at, raw, doubted), record)| CandidateValues {
            attributes: raw,
            record,
            system,
            at,
            doubted,
        });
        let candidates: Vec<CandidateValues<'_>> = candidates.collect();
        golden(&rules, &candidates).0.get(field).map_or(String::new(), |surviving| surviving.value.clone())
    }

    /// A placeholder such as 不详 from the best-ranked system must lose to a real name from another.
    #[test]
    fn placeholders_and_partial_values_rank_last() {
        for partial in ["不详", "王先生", "王*英", "王xiu英", "李丽之女"] {
            let candidates = [("marriage", 2, &attributes(partial, ""), false), ("x", 1, &attributes("王秀英", ""), false)];
            assert_eq!(
                (chosen(&candidates, "name"), chosen(&candidates[..1], "name")),
                ("王秀英".to_owned(), partial.to_owned())
            );
        }
        let of = |birth: &str, phone: &str| RawAttributes {
            birth_date: Some(birth.into()),
            phone: Some(phone.into()),
            ..RawAttributes::default()
        };
        let candidates =
            [("urban-dibao", 2, &of("1950-01-01", "13800000000"), false), ("x", 1, &of("1950-03-12", "14005802577"), false)];
        assert_eq!([chosen(&candidates, "birth_date"), chosen(&candidates, "phone")], ["1950-03-12", "14005802577"]);
    }

    #[test]
    fn values_rank_by_quality_then_source_then_recency() {
        let (wild, old, new) = (attributes("王?", ""), attributes("王喆", ""), attributes("王哲", ""));
        assert_eq!(chosen(&[("marriage", 3, &wild, false), ("x", 1, &old, false), ("y", 2, &new, false)], "name"), "王哲");
        assert_eq!(chosen(&[("urban-dibao", 1, &old, false), ("y", 2, &new, false)], "name"), "王喆");
        let (strong, bad) = (attributes("", "220171197001010053"), attributes("", "220171197001010054"));
        assert_eq!(chosen(&[("urban-dibao", 2, &bad, false), ("x", 1, &strong, false)], "id_number"), "220171197001010053");
        assert_eq!(chosen(&[("x", 1, &strong, true)], "id_number"), "", "somebody else's number is not used");
    }

    #[test]
    fn the_order_of_candidates_does_not_matter() {
        let (one, two) = (attributes("王喆", ""), attributes("王哲", ""));
        let forward = chosen(&[("x", 1, &one, false), ("x", 1, &two, false)], "name");
        assert_eq!(forward, chosen(&[("x", 1, &two, false), ("x", 1, &one, false)], "name"));
    }
}
