//! Loads, validates and compiles supervision rule files.

use std::{collections::BTreeSet, path::Path, sync::OnceLock};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    BAD_CONDITION, BAD_RULE, CONDITION_FAILED,
    resident::RESIDENT,
    rule_lint::{self, FIELDS_DOC_HINT},
};
use errors::Fault;
use mapping::{ConditionInput, MapContext, MapRuntime, Mapper};
use model::schema::SchemaRegistry;
use versions::facts::{
    FIELDS,
    alert::{KEY_REUSED, NUMBER_NOT_USED},
    fields_of,
};

/// A field by which a rule's `sharing` groups facts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SharingKey {
    Account,
    Household,
    Certificates,
}

/// The IDs of findings that the hub raises itself, without a rule file.
pub const BUILT_IN_FINDINGS: [&str; 7] =
    ["illegal-step", "step-skipped", "publicity-short", "unknown-state", NUMBER_NOT_USED, KEY_REUSED, "service-overdue"];

/// The rules embedded in the binary. A rules folder replaces all of them.
const BUILT_IN: [(&str, &str); 21] = [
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
    ("lead-senior.toml", include_str!("../../../config/rules/lead-senior.toml")),
    ("lead-living.toml", include_str!("../../../config/rules/lead-living.toml")),
    ("lead-care.toml", include_str!("../../../config/rules/lead-care.toml")),
    ("lead-orphan.toml", include_str!("../../../config/rules/lead-orphan.toml")),
    ("lead-medical.toml", include_str!("../../../config/rules/lead-medical.toml")),
    ("lead-temp-aid.toml", include_str!("../../../config/rules/lead-temp-aid.toml")),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// No violation: a person may be entitled to a benefit and does not get it.
    Lead,
    Low,
    Medium,
    High,
}

/// The administrative level responsible for an alert. The office of that level in the record's area gets it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Owner {
    Township,
    County,
    Prefecture,
    Province,
}

/// The content of a rule file.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuleDefinition {
    pub id: String,
    pub name: String,
    /// The Chinese name shown in the console.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name_zh: String,
    /// The rule's limitations, shown to the officer who reads an alert in the console.
    #[serde(default, skip_serializing)]
    pub note: String,
    /// `note` in Chinese.
    #[serde(default, skip_serializing)]
    pub note_zh: String,
    pub severity: Severity,
    pub owner: Owner,
    /// The dataset whose records the rule evaluates and raises alerts on, or `resident` to evaluate each person once.
    pub of: String,
    /// The datasets whose records serve as evidence when the condition returns just `true`.
    #[serde(default)]
    pub evidence: Vec<String>,
    /// The field that has the amount of money at stake.
    #[serde(default)]
    pub amount: Option<String>,
    /// If true, each fact in the evidence is a separate cause, and a new cause reopens a closed alert.
    #[serde(default, skip_serializing)]
    pub reopens: bool,
    /// Declares that a match against some records of `of` implies a match against all, so that large sets can be sampled
    /// first.
    #[serde(default, skip_serializing)]
    pub pairwise: bool,
    /// Restricts the condition to facts that share one of these values with the record.
    #[serde(default, skip_serializing)]
    pub sharing: Option<SharingKey>,
    /// Datasets exempt from `sharing`, whose facts the condition sees in full.
    #[serde(default, skip_serializing)]
    pub whole: Vec<String>,
    /// The condition in VRL. It matches by returning `true` or a list of the facts that are its evidence.
    #[serde(skip_serializing)]
    pub when: String,
}

/// A loaded supervision rule with its lazily compiled condition.
#[derive(Debug)]
pub struct Rule {
    pub definition: RuleDefinition,
    file: String,
    condition: OnceLock<Result<Condition, Vec<Fault>>>,
}

#[derive(Debug)]
struct Condition {
    program: Mapper,
    /// The fields of `.fact` that the condition reads, or `None` if it may read all.
    reads: Option<BTreeSet<String>>,
    /// The datasets of `.facts` that the condition reads, or `None` if it may read all.
    reads_of: Option<BTreeSet<String>>,
}

impl Rule {
    /// Parses a rule file and compiles its condition. Unmodified built-in rules are known to be valid and compile on first
    /// use, to keep startup fast.
    ///
    /// # Errors
    /// All errors in the file.
    pub fn parse(text: &str, file: &str) -> Result<Self, Vec<Fault>> {
        let definition: RuleDefinition = toml::from_str(text).map_err(|error| {
            vec![files::text_file::at_toml(Fault::new(BAD_RULE, error.message()).in_file(file), text, &error)]
        })?;
        let unknown = std::iter::once(&definition.of)
            .filter(|of| *of != RESIDENT)
            .chain(&definition.evidence)
            .chain(&definition.whole)
            .find(|dataset| fields_of(dataset).is_none());
        if let Some(dataset) = unknown {
            let fault = Fault::new(BAD_RULE, format!("the hub stores no facts for `{dataset}`")).in_file(file);
            return Err(vec![fault.suggest_closest(dataset, FIELDS.map(|(name, _)| name), FIELDS_DOC_HINT)]);
        }
        let rule = Self { definition, file: file.to_owned(), condition: OnceLock::new() };
        if BUILT_IN.iter().all(|(_, built_in)| *built_in != text) {
            rule.condition().map_err(Vec::clone)?;
        }
        Ok(rule)
    }

    /// Returns warnings about unknown datasets, fields and code values in this rule, and about a rule ID that a built-in
    /// finding already uses. The rule still runs.
    pub fn warnings(&self, registry: &SchemaRegistry) -> Vec<Fault> {
        // Built-in rules are known to be valid, so do not compile them just for this.
        let Some(Ok(condition)) = self.condition.get() else { return Vec::new() };
        let unknown = condition.reads_of.iter().flatten().filter(|dataset| fields_of(dataset).is_none()).map(|dataset| {
            let message = format!("the hub stores no facts for `{dataset}`, so the condition never sees any");
            Fault::new(BAD_RULE, message).suggest_closest(dataset, FIELDS.map(|(name, _)| name), FIELDS_DOC_HINT)
        });
        let misspelt = rule_lint::warnings(&self.definition.when, &self.definition.of, registry);
        let all = self.unknown_amount().into_iter().chain(unknown).chain(misspelt).chain(self.taken_id());
        all.map(|fault| fault.in_file(self.file.as_str())).collect()
    }

    /// Returns a warning if the rule's ID is also the ID of an alert that the hub raises without a rule file. A rule ends every
    /// open alert with its ID that it does not raise itself, so it would end those built-in alerts.
    fn taken_id(&self) -> Option<Fault> {
        let id = BUILT_IN_FINDINGS.iter().find(|own| **own == self.definition.id)?;
        let message = format!("`{id}` is a built-in finding, and this rule would end its alerts");
        Some(Fault::new(BAD_RULE, message).hint("give the rule another `id`"))
    }

    /// Warns if `amount` names an unknown field, so that alerts would have no amount.
    fn unknown_amount(&self) -> Option<Fault> {
        let fields = fields_of(&self.definition.of)?;
        let name = self.definition.amount.as_deref().filter(|name| !name.is_empty() && !fields.contains(name))?;
        let message = format!(
            "`amount` names `{name}`, which is not a stored field of `{}`, so the alerts will have no amount",
            self.definition.of
        );
        Some(Fault::new(BAD_RULE, message).expected(format!("one of {}", fields.join(", "))).suggest_closest(
            name,
            fields,
            FIELDS_DOC_HINT,
        ))
    }

    /// Returns whether the rule evaluates persons instead of records.
    pub fn is_about_residents(&self) -> bool {
        self.definition.of == RESIDENT
    }

    /// Compiles the condition now, so that benchmarks exclude the compile time.
    pub fn prepare(&self) {
        let _ = self.condition();
    }

    fn condition(&self) -> Result<&Condition, &Vec<Fault>> {
        let compile = || -> Result<Condition, Vec<Fault>> {
            let program = Mapper::compile(&self.definition.when, &self.file, &MapContext::default())
                .map_err(|faults| faults.into_iter().map(|fault| Fault { code: BAD_CONDITION, ..fault }).collect::<Vec<_>>())?;
            let (reads, reads_of) = (program.members_read("fact"), program.members_read("facts"));
            Ok(Condition { program, reads, reads_of })
        };
        self.condition.get_or_init(compile).as_ref()
    }

    /// Returns whether the rule's condition may read the person's records of `dataset` through `.facts`. Returns true if that
    /// cannot be determined.
    pub fn reads_dataset(&self, dataset: &str) -> bool {
        self.condition().ok().and_then(|condition| condition.reads_of.as_ref()).is_none_or(|datasets| datasets.contains(dataset))
    }

    /// Returns a cache key made of the fields of the record `fact` that the rule's condition reads. Records with the same key
    /// get the same result.
    pub fn result_cache_key(&self, fact: &Value) -> String {
        match self.condition().ok().and_then(|condition| condition.reads.as_ref()) {
            Some(fields) => {
                serde_json::to_string(&fields.iter().map(|field| &fact[field]).collect::<Vec<_>>()).unwrap_or_default()
            }
            None => fact.to_string(),
        }
    }

    /// Runs the rule's condition on `input`. Returns `None` if it does not match, and otherwise the records that it gives as
    /// evidence, which are empty if it returned just `true`.
    ///
    /// # Errors
    /// The condition failed on these facts.
    pub fn evaluate(&self, runtime: &mut MapRuntime, input: &ConditionInput) -> Result<Option<Vec<Value>>, Fault> {
        let failed = |fault: Fault| Fault { code: CONDITION_FAILED, ..fault };
        let Ok(condition) = self.condition() else {
            return Err(Fault::new(BAD_CONDITION, "the condition does not compile").in_file(self.file.as_str()));
        };
        Ok(match condition.program.evaluate(runtime, input).map_err(failed)? {
            Value::Bool(true) => Some(Vec::new()),
            Value::Array(evidence) if !evidence.is_empty() => Some(evidence),
            _ => None,
        })
    }

    /// Returns the 12-digit code of the division that must handle this rule's alert on a record in `division`: its township,
    /// county, prefecture or province, as the rule's `owner` sets.
    pub fn owner_of(&self, division: &str) -> String {
        let length = match self.definition.owner {
            Owner::Township => 9,
            Owner::County => 6,
            Owner::Prefecture => 4,
            Owner::Province => 2,
        };
        format!("{:0<12}", division.get(..length).unwrap_or(division))
    }
}

/// Loads all supervision rule files in `folder`, ordered by the length of the rule ID and then by ID, so that R2 precedes R10.
/// Uses the built-in rules if the folder does not exist.
///
/// # Errors
/// All errors in all files.
pub fn load(folder: &Path) -> Result<Vec<Rule>, Vec<Fault>> {
    let unreadable = |path: &Path, error: std::io::Error| {
        vec![Fault::new(BAD_RULE, format!("cannot be read: {error}")).in_file(path.display().to_string())]
    };
    let read = |path: &Path| {
        Rule::parse(&files::text_file::read(path).map_err(|error| unreadable(path, error))?, &path.display().to_string())
    };
    let parsed: Vec<_> = match files::text_file::tomls(folder) {
        Ok(paths) => paths.iter().map(|path| read(path)).collect(),
        Err(error) if !files::text_file::is_missing(folder) => return Err(unreadable(folder, error)),
        Err(_) => BUILT_IN.iter().map(|(file, text)| Rule::parse(text, &format!("config/rules/{file}"))).collect(),
    };
    let (mut rules, mut faults) = (Vec::new(), Vec::new());
    for rule in parsed {
        match rule {
            Ok(rule) => rules.push(rule),
            Err(found) => faults.extend(found),
        }
    }
    rules.sort_by_key(|rule| (rule.definition.id.len(), rule.definition.id.clone()));
    let duplicate = rules.windows(2).find(|pair| pair[0].definition.id == pair[1].definition.id);
    faults.extend(duplicate.map(|pair| Fault::new(BAD_RULE, format!("two files define the rule `{}`", pair[0].definition.id))));
    if faults.is_empty() { Ok(rules) } else { Err(faults) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::schemas;

    #[test]
    fn built_in_rules_compile_lazily_and_modified_rules_eagerly() {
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
    fn an_unreadable_rules_folder_does_not_fall_back_to_built_in_rules() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("config", dir.path().join("config")).unwrap();
        assert!(load(&dir.path().join("config/rules")).is_err());
        assert!(load(&dir.path().join("rules")).is_ok());
    }

    #[test]
    fn a_condition_that_uses_get_receives_every_dataset() {
        let of = |when: &str| {
            let text = format!("id = 'own'\nname = ''\nseverity = 'low'\nowner = 'county'\nof = 'household'\nwhen = '{when}'");
            Rule::parse(&text, "own.toml").unwrap().reads_dataset("funeral-record")
        };
        assert!(of(r#"get!(., ["facts", "funeral-record"]) != null"#));
        assert!(!of(r#"get!({ "a": 1 }, [.fact.hukou_type]) != null"#));
    }

    #[test]
    fn warns_of_a_misspelt_amount_field() {
        let rule = Rule::parse(&BUILT_IN[0].1.replace(r#"amount = "amount""#, r#"amount = "amont""#), "R1.toml").unwrap();
        assert!(rule.warnings(&schemas())[0].message.contains("`amont`"));
    }

    /// Such a rule would end the hub's own alerts with that ID.
    #[test]
    fn warns_of_an_id_that_a_built_in_finding_uses() {
        let rule = Rule::parse(&BUILT_IN[0].1.replace(r#"id = "R1""#, r#"id = "publicity-short""#), "own.toml").unwrap();
        assert!(rule.warnings(&schemas())[0].message.contains("`publicity-short`"));
    }

    /// Such a rule would silently match nothing.
    #[test]
    fn warns_of_a_misspelt_dataset() {
        let rule = Rule::parse(&BUILT_IN[0].1.replace(r#".facts."funeral-record""#, ".facts.funeral_record"), "R1.toml").unwrap();
        let warnings = rule.warnings(&schemas());
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].message.contains("`funeral_record`"));
        assert_eq!(warnings[0].hint.as_deref(), Some("did you mean `funeral-record`?"));
    }
}
