//! Rule files.

use std::{collections::BTreeSet, path::Path, sync::OnceLock};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    BAD_CONDITION, BAD_RULE, CONDITION_FAILED,
    misspelt::{self, LISTED},
    removed::OWN,
    view::Shared,
};
use base::{error::Fault, schema::SchemaRegistry};
use map::{Input, MapContext, MapRuntime, Mapper};
use store::facts::{FIELDS, fields_of};

/// The rules as they are delivered; a folder takes their place.
const BUILT_IN: [(&str, &str); 15] = [
    ("R1.toml", include_str!("../../../config/rules/R1.toml")),
    ("R2.toml", include_str!("../../../config/rules/R2.toml")),
    ("R3.toml", include_str!("../../../config/rules/R3.toml")),
    ("R3-living.toml", include_str!("../../../config/rules/R3-living.toml")),
    ("R4.toml", include_str!("../../../config/rules/R4.toml")),
    ("R5.toml", include_str!("../../../config/rules/R5.toml")),
    ("R6.toml", include_str!("../../../config/rules/R6.toml")),
    ("R7.toml", include_str!("../../../config/rules/R7.toml")),
    ("R7-unfiled.toml", include_str!("../../../config/rules/R7-unfiled.toml")),
    ("R8.toml", include_str!("../../../config/rules/R8.toml")),
    ("R9.toml", include_str!("../../../config/rules/R9.toml")),
    ("R10.toml", include_str!("../../../config/rules/R10.toml")),
    ("review-death.toml", include_str!("../../../config/rules/review-death.toml")),
    ("review-wage.toml", include_str!("../../../config/rules/review-wage.toml")),
    ("review-vehicle.toml", include_str!("../../../config/rules/review-vehicle.toml")),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Low,
    Medium,
    High,
}

/// Whose work a hit is: the office of this level in whose area the record is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Owner {
    Township,
    County,
    Prefecture,
    Province,
}

/// A rule file.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Form {
    pub id: String,
    pub name: String,
    /// For the console.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name_zh: String,
    /// What the rule cannot know, for the officer who reads an alert in the console.
    #[serde(default, skip_serializing)]
    pub note: String,
    /// The same in Chinese.
    #[serde(default, skip_serializing)]
    pub note_zh: String,
    pub severity: Severity,
    pub owner: Owner,
    /// The dataset whose records are hit.
    pub of: String,
    /// Datasets whose records are named as evidence where the condition is a plain yes.
    #[serde(default)]
    pub evidence: Vec<String>,
    /// The field with the money concerned.
    #[serde(default)]
    pub amount: Option<String>,
    /// Each fact of the evidence is a cause of its own: a new one opens an alert again that was closed.
    #[serde(default, skip_serializing)]
    pub reopens: bool,
    /// A hit beside some records of `of` is one beside all, so of very many a sample is tried first.
    #[serde(default, skip_serializing)]
    pub pairwise: bool,
    /// The condition sees only the facts that have one of these in common with the record.
    #[serde(default, skip_serializing)]
    pub sharing: Option<Shared>,
    /// Datasets of which it sees all facts nevertheless.
    #[serde(default, skip_serializing)]
    pub whole: Vec<String>,
    /// The condition, in VRL: `true`, or the list of facts that show it.
    #[serde(skip_serializing)]
    pub when: String,
}

/// A rule that can be held against facts.
#[derive(Debug)]
pub struct Rule {
    pub form: Form,
    file: String,
    condition: OnceLock<Result<Condition, Vec<Fault>>>,
}

#[derive(Debug)]
struct Condition {
    program: Mapper,
    /// Fields of `.fact` that the condition reads; none when it may read all.
    reads: Option<BTreeSet<String>>,
    /// Datasets of `.facts` that it reads; none when it may read all.
    reads_of: Option<BTreeSet<String>>,
}

impl Rule {
    /// Reads a rule and compiles its condition. That of a rule as it is delivered is known to be good, and waits for its first
    /// fact: compiling them all was a good part of every start, also for who only wants their names.
    ///
    /// # Errors
    /// Every fault of the file.
    pub fn parse(text: &str, file: &str) -> Result<Self, Vec<Fault>> {
        let form: Form = toml::from_str(text)
            .map_err(|error| vec![base::written::at_toml(Fault::new(BAD_RULE, error.message()).in_file(file), text, &error)])?;
        let unknown =
            std::iter::once(&form.of).chain(&form.evidence).chain(&form.whole).find(|dataset| fields_of(dataset).is_none());
        if let Some(dataset) = unknown {
            let fault = Fault::new(BAD_RULE, format!("no facts are kept of `{dataset}`")).in_file(file);
            return Err(vec![fault.meant(dataset, FIELDS.map(|(name, _)| name), LISTED)]);
        }
        let rule = Self { form, file: file.to_owned(), condition: OnceLock::new() };
        if BUILT_IN.iter().all(|(_, delivered)| *delivered != text) {
            rule.condition().map_err(Vec::clone)?;
        }
        Ok(rule)
    }

    /// Names in the rule that no fact has (datasets, fields, codes), or that the hub uses itself. It runs all the same.
    pub fn warnings(&self, registry: &SchemaRegistry) -> Vec<Fault> {
        // A rule as it is delivered is good, and is not compiled for this.
        let Some(Ok(condition)) = self.condition.get() else { return Vec::new() };
        let unknown = condition.reads_of.iter().flatten().filter(|dataset| fields_of(dataset).is_none()).map(|dataset| {
            let message = format!("no facts are kept of `{dataset}`: the condition never sees any");
            Fault::new(BAD_RULE, message).meant(dataset, FIELDS.map(|(name, _)| name), LISTED)
        });
        let misspelt = misspelt::warnings(&self.form.when, &self.form.of, registry);
        let all = self.unknown_amount().into_iter().chain(unknown).chain(misspelt).chain(self.taken_id());
        all.map(|fault| fault.in_file(self.file.as_str())).collect()
    }

    /// A rule ends every open alert of its id that it does not find, so also those that the hub has filed under it.
    fn taken_id(&self) -> Option<Fault> {
        let id = OWN.iter().find(|own| **own == self.form.id)?;
        let message = format!("the hub has a finding `{id}` itself: this rule ends the alerts about it");
        Some(Fault::new(BAD_RULE, message).hint("give the rule another `id`"))
    }

    /// Why its alerts would have no amount.
    fn unknown_amount(&self) -> Option<Fault> {
        let fields = fields_of(&self.form.of)?;
        let name = self.form.amount.as_deref().filter(|name| !name.is_empty() && !fields.contains(name))?;
        let message = format!("`amount` names `{name}`, which is not kept of `{}`: the alerts count no money", self.form.of);
        Some(Fault::new(BAD_RULE, message).expected(format!("one of {}", fields.join(", "))).meant(name, fields, LISTED))
    }

    /// Compiles the condition now, for who measures what comes after.
    pub fn prepare(&self) {
        let _ = self.condition();
    }

    fn condition(&self) -> Result<&Condition, &Vec<Fault>> {
        let compile = || -> Result<Condition, Vec<Fault>> {
            let program = Mapper::compile(&self.form.when, &self.file, &MapContext::default())
                .map_err(|faults| faults.into_iter().map(|fault| Fault { code: BAD_CONDITION, ..fault }).collect::<Vec<_>>())?;
            let (reads, reads_of) = (program.members_read("fact"), program.members_read("facts"));
            Ok(Condition { program, reads, reads_of })
        };
        self.condition.get_or_init(compile).as_ref()
    }

    /// Whether the condition may look at other records of a dataset.
    pub fn looks_at(&self, dataset: &str) -> bool {
        self.condition().ok().and_then(|condition| condition.reads_of.as_ref()).is_none_or(|datasets| datasets.contains(dataset))
    }

    /// What the condition sees of a record: those of which this is the same have the same answer.
    pub fn seen_of(&self, fact: &Value) -> String {
        match self.condition().ok().and_then(|condition| condition.reads.as_ref()) {
            Some(fields) => {
                serde_json::to_string(&fields.iter().map(|field| &fact[field]).collect::<Vec<_>>()).unwrap_or_default()
            }
            None => fact.to_string(),
        }
    }

    /// Whether the condition holds, and the facts it gives as evidence.
    ///
    /// # Errors
    /// The condition failed on these facts.
    pub fn hits(&self, runtime: &mut MapRuntime, input: &Input) -> Result<Option<Vec<Value>>, Fault> {
        let failed = |fault: Fault| Fault { code: CONDITION_FAILED, ..fault };
        let Ok(condition) = self.condition() else {
            return Err(Fault::new(BAD_CONDITION, "the condition does not compile").in_file(self.file.as_str()));
        };
        Ok(match condition.program.value_of(runtime, input).map_err(failed)? {
            Value::Bool(true) => Some(Vec::new()),
            Value::Array(shown) if !shown.is_empty() => Some(shown),
            _ => None,
        })
    }

    /// The division that has to work on a hit in this one.
    pub fn owner_of(&self, division: &str) -> String {
        let length = match self.form.owner {
            Owner::Township => 9,
            Owner::County => 6,
            Owner::Prefecture => 4,
            Owner::Province => 2,
        };
        format!("{:0<12}", division.get(..length).unwrap_or(division))
    }
}

/// All rules of a folder, in the order of their numbers; the built-in ones where there is no such folder.
///
/// # Errors
/// Every fault of every file.
pub fn load(folder: &Path) -> Result<Vec<Rule>, Vec<Fault>> {
    let unread = |path: &Path, error: std::io::Error| {
        vec![Fault::new(BAD_RULE, format!("it cannot be read: {error}")).in_file(path.display().to_string())]
    };
    let read =
        |path: &Path| Rule::parse(&base::written::read(path).map_err(|error| unread(path, error))?, &path.display().to_string());
    let parsed: Vec<_> = match base::written::tomls(folder) {
        Ok(paths) => paths.iter().map(|path| read(path)).collect(),
        Err(error) if !base::written::is_missing(folder) => return Err(unread(folder, error)),
        Err(_) => BUILT_IN.iter().map(|(file, text)| Rule::parse(text, &format!("config/rules/{file}"))).collect(),
    };
    let (mut rules, mut faults) = (Vec::new(), Vec::new());
    for rule in parsed {
        match rule {
            Ok(rule) => rules.push(rule),
            Err(found) => faults.extend(found),
        }
    }
    rules.sort_by_key(|rule| (rule.form.id.len(), rule.form.id.clone()));
    let twice = rules.windows(2).find(|pair| pair[0].form.id == pair[1].form.id);
    faults.extend(twice.map(|pair| Fault::new(BAD_RULE, format!("two files are of rule `{}`", pair[0].form.id))));
    if faults.is_empty() { Ok(rules) } else { Err(faults) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::tests::schemas;

    #[test]
    fn a_delivered_rule_compiles_when_it_is_needed_and_a_changed_one_at_once() {
        let registry = schemas();
        for (file, text) in BUILT_IN {
            let rule = Rule::parse(text, file).unwrap();
            assert!(rule.condition.get().is_none(), "{file}");
            rule.condition().unwrap();
            assert_eq!(rule.warnings(&registry), [], "{file}");
        }
        let changed = Rule::parse(&format!("{}\n", BUILT_IN[0].1), "R1.toml").unwrap();
        assert!(changed.condition.get().is_some());
    }

    #[test]
    fn rules_that_cannot_be_reached_are_not_replaced_by_the_built_in_ones() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("config", dir.path().join("config")).unwrap();
        assert!(load(&dir.path().join("config/rules")).is_err());
        assert!(load(&dir.path().join("rules")).is_ok());
    }

    #[test]
    fn a_condition_that_reads_by_get_is_given_what_it_may_read() {
        let of = |when: &str| {
            let text = format!("id = 'own'\nname = ''\nseverity = 'low'\nowner = 'county'\nof = 'household'\nwhen = '{when}'");
            Rule::parse(&text, "own.toml").unwrap().looks_at("funeral-record")
        };
        assert!(of(r#"get!(., ["facts", "funeral-record"]) != null"#));
        assert!(!of(r#"get!({ "a": 1 }, [.fact.hukou_type]) != null"#));
    }

    #[test]
    fn a_misspelt_amount_loads_and_is_named() {
        let rule = Rule::parse(&BUILT_IN[0].1.replace(r#"amount = "amount""#, r#"amount = "amont""#), "R1.toml").unwrap();
        assert!(rule.warnings(&schemas())[0].message.contains("`amont`"));
    }

    /// It ended the hub's own alerts of that name without a word.
    #[test]
    fn the_id_of_a_finding_of_the_hub_loads_and_is_named() {
        let rule = Rule::parse(&BUILT_IN[0].1.replace(r#"id = "R1""#, r#"id = "publicity-short""#), "own.toml").unwrap();
        assert!(rule.warnings(&schemas())[0].message.contains("`publicity-short`"));
    }

    /// The rule found nobody, and a backtest said no more than that.
    #[test]
    fn a_misspelt_dataset_loads_and_is_named() {
        let rule = Rule::parse(&BUILT_IN[0].1.replace(r#".facts."funeral-record""#, ".facts.funeral_record"), "R1.toml").unwrap();
        let warnings = rule.warnings(&schemas());
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].message.contains("`funeral_record`"));
        assert_eq!(warnings[0].hint.as_deref(), Some("did you mean `funeral-record`?"));
    }
}
