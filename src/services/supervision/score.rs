//! Measures each rule's precision and recall against the violations planted in a simulated province.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use serde::Serialize;

use super::BAD_TRUTH;
use errors::Fault;
use identity::index::StoreIndex;
use model::china::{keyed_hash::KeyedHash, resident_id::has_identity_number, text};
use versions::facts::alert::Alert;

/// The minimum precision and recall required of every rule.
pub const MIN_SCORE: f64 = 0.99;

/// The precision and recall of one rule.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct RuleScore {
    pub rule: String,
    pub planted: usize,
    pub found: usize,
    /// Number of true positives.
    pub right: usize,
    /// The share of found cases that were planted, or 1 if none was found.
    pub precision: f64,
    /// The share of planted cases that were found, or 1 if none was planted.
    pub recall: f64,
    /// The first few false positives.
    pub too_many: Vec<String>,
    /// The first few false negatives.
    pub missing: Vec<String>,
}

impl RuleScore {
    pub fn is_good(&self) -> bool {
        self.precision >= MIN_SCORE && self.recall >= MIN_SCORE
    }
}

/// Measures the precision and recall of the rules R1, R2 and so on, by comparing `alerts` with the planted violations in
/// `truth/alerts.csv` of the simulation folder `province`.
///
/// `hash` must be the hub's keyed hash, because the hub hashes keys that look like ID numbers, which a few do by chance.
///
/// # Errors
/// The ground truth cannot be read.
pub fn score(alerts: &[Alert], province: &Path, hash: &KeyedHash) -> Result<Vec<RuleScore>, Fault> {
    let rows = read(&province.join("truth/alerts.csv"), [0, 1, 2, 4])?;
    let persons: BTreeSet<&str> = rows.iter().filter(|row| row[0] == "R6").map(|row| row[1].as_str()).collect();
    // Only public notices are identified by a name.
    let named = if persons.is_empty() { Vec::new() } else { read(&province.join("truth/persons.csv"), [0, 1, 4, 6])? };
    let named = named.iter().filter(|row| row[2] == "disclosure" && persons.contains(row[0].as_str()));
    let names: BTreeMap<&str, &str> = named.map(|row| (row[3].as_str(), row[1].as_str())).collect();
    let key = |row: &[String; 4]| planted_key(&row[0], &row[2], &row[3], names.get(row[3].as_str()).copied(), hash);
    let planted: Vec<(String, String)> = rows.iter().map(|row| (row[0].clone(), key(row))).collect();
    let found: Vec<(&str, String)> = alerts.iter().map(|alert| (alert.rule.as_str(), found_key(alert))).collect();
    let mut rules: Vec<&str> = found.iter().map(|(rule, _)| *rule).chain(planted.iter().map(|(rule, _)| rule.as_str())).collect();
    rules.retain(|rule| rule.strip_prefix('R').is_some_and(|number| number.parse::<u8>().is_ok()));
    rules.sort_by_key(|rule| (rule.len(), *rule));
    rules.dedup();
    let of = |rule: &str| {
        let truth = planted.iter().filter(|(of, _)| of == rule).map(|(_, key)| key.as_str()).collect();
        measure(rule, &truth, &found.iter().filter(|(of, _)| *of == rule).map(|(_, key)| key.as_str()).collect())
    };
    Ok(rules.into_iter().map(of).collect())
}

/// Measures the precision and recall of the lead rules, by comparing `leads` with the persons in `truth/leads.csv` of the
/// simulation folder `province`. Returns no scores for a province without that file.
///
/// # Errors
/// The ground truth cannot be read, or the database failed.
pub async fn score_leads(leads: &[Alert], province: &Path, index: &StoreIndex) -> Result<Vec<RuleScore>, Fault> {
    let path = province.join("truth/leads.csv");
    if !path.exists() {
        return Ok(Vec::new());
    }
    let mut planted: BTreeMap<String, Vec<String>> = leads.iter().map(|lead| (lead.rule.clone(), Vec::new())).collect();
    for [rule, person, number] in read(&path, [0, 1, 2])? {
        let key = index.by_number(&number).await.map_err(|error| error.fault())?;
        planted.entry(rule).or_default().push(key.map_or_else(|| format!("person {person}"), |key| key.as_str().to_owned()));
    }
    let score = |(rule, persons): (&String, &Vec<String>)| {
        let found = leads.iter().filter(|lead| lead.rule == *rule).map(|lead| lead.person_key.as_str());
        measure(rule, &persons.iter().map(String::as_str).collect(), &found.collect())
    };
    Ok(planted.iter().map(score).collect())
}

/// Reads the zero-based `columns` of every row in a ground truth CSV file that the simulator wrote.
fn read<const N: usize>(path: &Path, columns: [usize; N]) -> Result<Vec<[String; N]>, Fault> {
    let unreadable = |reason: String| {
        let fault =
            Fault::new(BAD_TRUTH, format!("the ground truth cannot be read: {reason}")).in_file(path.display().to_string());
        fault.hint("name the folder that `civilhub simulate` wrote")
    };
    let mut reader = csv::Reader::from_path(path).map_err(|error| unreadable(error.to_string()))?;
    let mut rows = Vec::new();
    for row in reader.records() {
        let row = row.map_err(|error| unreadable(error.to_string()))?;
        if columns.iter().any(|column| row.get(*column).is_none()) {
            return Err(unreadable("a row has too few columns".to_owned()));
        }
        rows.push(columns.map(|column| row.get(column).unwrap_or_default().to_owned()));
    }
    Ok(rows)
}

fn measure(rule: &str, planted: &BTreeSet<&str>, found: &BTreeSet<&str>) -> RuleScore {
    let right = found.intersection(planted).count();
    #[allow(clippy::cast_precision_loss, reason = "counts of alerts are far below 2^52")]
    let part = |of: usize| if of == 0 { 1.0 } else { right as f64 / of as f64 };
    let first =
        |one: &BTreeSet<&str>, other: &BTreeSet<&str>| one.difference(other).take(5).map(|key| (*key).to_owned()).collect();
    RuleScore {
        rule: rule.to_owned(),
        planted: planted.len(),
        found: found.len(),
        right,
        precision: part(found.len()),
        recall: part(planted.len()),
        too_many: first(found, planted),
        missing: first(planted, found),
    }
}

/// Returns `<system> <record key>` for a violation that the simulator planted, normalized so that it equals the [`found_key`]
/// of the matching alert. Only rule R6 (public notice too short) uses `name`, because the hub stores a separate notice per
/// household.
fn planted_key(rule: &str, system: &str, key: &str, name: Option<&str>, hash: &KeyedHash) -> String {
    let hidden = |key: String| if has_identity_number(&key) { hash.hex(&key) } else { key.to_lowercase() };
    match rule {
        // The key combines hospital, visit and serial number.
        "R5" => format!("{system} {}", key.replace('-', "")),
        "R7" => match key.strip_prefix("ND").and_then(|number| number.get(6..)) {
            Some(number) => format!("rural-dibao {}", number.trim_start_matches('0')),
            None => format!("urban-dibao {key}"),
        },
        // The hub stores each household of a notice as a separate notice.
        "R6" => {
            let name = hash.hex(&text::nfkc(name.unwrap_or_default()));
            format!("{system} {}", hidden(format!("{key}-{}", &name[..12])))
        }
        _ => format!("{system} {}", hidden(key.to_owned())),
    }
}

/// Returns `<system> <record key>` for the alert's record, for comparison with the simulator's ground truth. For rule R7 (near
/// relative without a spot check), the record has a hub-generated number, so the key of the assistance case in the alert's
/// evidence is used instead.
fn found_key(alert: &Alert) -> String {
    let (system, subject) = (alert.system.as_str(), alert.subject.as_str());
    match alert.rule.as_str() {
        "R5" => format!("{system} {}", subject.replace('-', "")),
        "R7" => {
            let case = &alert.evidence[0];
            format!("{} {}", case["system"].as_str().unwrap_or_default(), case["subject"].as_str().unwrap_or_default())
        }
        _ => format!("{system} {}", subject.to_lowercase()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn alert(rule: &str, system: &str, subject: &str) -> Alert {
        Alert {
            id: String::new(),
            rule: rule.to_owned(),
            severity: String::new(),
            owner: String::new(),
            state: "open".to_owned(),
            person_key: String::new(),
            dataset: String::new(),
            system: system.to_owned(),
            subject: subject.to_owned(),
            division: String::new(),
            object_id: String::new(),
            event_id: String::new(),
            evidence: json!([{ "system": "rural-dibao", "subject": "17" }]),
            amount: 0,
            at: 0,
            reason: String::new(),
        }
    }

    #[test]
    fn reports_false_positives_and_false_negatives() {
        let dir = tempfile::tempdir().unwrap();
        let hash = KeyedHash::new(b"test");
        assert_eq!(score(&[], dir.path(), &hash).unwrap_err().code, BAD_TRUTH);
        std::fs::create_dir(dir.path().join("truth")).unwrap();
        let truth = "rule,person,system,object,key\nR1,1,urban-dibao,DB_PAY,A1\nR1,1,urban-dibao,DB_PAY,A2\n\
                     R5,2,med-aid,SETTLE,H1-V2-3\nR7,3,assist-oversight,BA,ND22010500000017\n\
                     R6,4,disclosure,GS,GS2201052017071000000017\nR6,4,disclosure,GS,GS2201052017071100000017\n";
        std::fs::write(dir.path().join("truth/alerts.csv"), truth).unwrap();
        let persons = "person,name,number,birth_date,system,object,key,as_recorded\n\
                       4,王丽,,,disclosure,GS,GS2201052017071000000017,\n4,王丽,,,disclosure,GS,GS2201052017071100000017,\n";
        std::fs::write(dir.path().join("truth/persons.csv"), persons).unwrap();
        // One in eleven such keys looks like an ID number, and the hub hashes those.
        let notices = ["GS2201052017071000000017", "GS2201052017071100000017"].map(|key| {
            let key = format!("{key}-{}", &hash.hex("王丽")[..12]);
            if has_identity_number(&key) { hash.hex(&key) } else { key }
        });
        let alerts = [
            alert("R6", "disclosure", &notices[0]),
            alert("R6", "disclosure", &notices[1]),
            alert("R1", "urban-dibao", "a1"),
            alert("R1", "urban-dibao", "a3"),
            alert("R5", "med-aid", "H1V23"),
            alert("R7", "assist-oversight", "220105-NR-0a"),
            alert("R3-living", "disability-subsidy", "x"),
        ];
        let scores = score(&alerts, dir.path(), &hash).unwrap();
        assert_eq!(scores.iter().map(|score| score.rule.as_str()).collect::<Vec<_>>(), ["R1", "R5", "R6", "R7"]);
        let (first, rest) = scores.split_first().unwrap();
        assert!((first.precision - 0.5).abs() < 1e-9 && (first.recall - 0.5).abs() < 1e-9 && !first.is_good());
        assert_eq!(
            (&first.too_many[..], &first.missing[..]),
            (&["urban-dibao a3".to_owned()][..], &["urban-dibao a2".to_owned()][..])
        );
        assert!(rest.iter().all(RuleScore::is_good));
    }
}
