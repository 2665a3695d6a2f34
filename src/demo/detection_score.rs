//! Compares the rows that the hub rejected with the errors that the simulator planted, giving precision and recall per
//! system.

use std::{collections::HashMap, io, path::Path};

use serde_json::Value;

use crate::repository::{self, RejectedRecord};
use runtime::Hub;

/// The counts of planted and rejected rows for one system.
#[derive(Debug, Clone, Default)]
pub struct DetectionScore {
    /// The system's slug.
    pub system: String,
    /// The number of rows and files that should be rejected.
    pub planted: usize,
    /// The number of dead letters for rejected rows and files.
    pub rejected: usize,
    /// The number of planted errors that were rejected.
    pub found: usize,
    /// The number of dead letters that match a planted error.
    pub true_positives: usize,
}

/// A line of `truth/faults.csv`.
#[derive(Debug, serde::Deserialize)]
struct Planted {
    system: String,
    object: String,
    file: String,
    row: Option<u64>,
    key: String,
    outcome: String,
}

/// One system's planted errors, indexed for matching against dead letters.
#[derive(Debug, Default)]
struct PlantedErrors {
    lines: Vec<Planted>,
    /// The planted errors by file and row. There can be several, because the sheets of a workbook share row numbers.
    by_location: HashMap<(String, u64), Vec<usize>>,
    by_key: HashMap<String, Vec<usize>>,
    found: Vec<bool>,
    rejected: usize,
    true_positives: usize,
}

/// Measures error detection for each source system that has an adapter, by matching its dead letters with the errors that the
/// simulator planted in the province under `dir`.
///
/// # Errors
/// The ground truth file or the database cannot be read.
pub async fn score_detection(hub: &Hub, dir: &Path) -> io::Result<Vec<DetectionScore>> {
    let mut systems = planted(&dir.join("truth/faults.csv"))?;
    let dead_letters =
        repository::rejected_records(&hub.store).await.map_err(|error| io::Error::other(error.fault().to_string()))?;
    for dead_letter in &dead_letters {
        let body =
            hub.keys.open(&dead_letter.encrypted_body).and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        systems.entry(dead_letter.system.clone()).or_default().match_dead_letter(dead_letter, &body);
    }
    let has_adapter = |system: &str| hub.adapters.iter().any(|adapter| adapter.slug.as_str() == system);
    let mut scores: Vec<DetectionScore> =
        systems.into_iter().filter(|(system, _)| has_adapter(system)).map(PlantedErrors::into_score).collect();
    scores.sort_by(|left, right| left.system.cmp(&right.system));
    Ok(scores)
}

fn planted(path: &Path) -> io::Result<HashMap<String, PlantedErrors>> {
    let mut systems: HashMap<String, PlantedErrors> = HashMap::new();
    for line in csv::Reader::from_path(path)?.deserialize() {
        let line: Planted = line?;
        if line.outcome == "rejected" {
            systems.entry(line.system.clone()).or_default().plant(line);
        }
    }
    Ok(systems)
}

impl PlantedErrors {
    fn plant(&mut self, line: Planted) {
        let index = self.lines.len();
        // A file that is rejected as a whole has no row and no key.
        let row = if line.key.is_empty() { Some(0) } else { line.row };
        if let Some(row) = row {
            self.by_location.entry((line.file.clone(), row)).or_default().push(index);
        }
        self.by_key.entry(line.key.clone()).or_default().push(index);
        self.lines.push(line);
        self.found.push(false);
    }

    fn match_dead_letter(&mut self, dead_letter: &RejectedRecord, body: &Value) {
        self.rejected += 1;
        let fault: Value = serde_json::from_str::<Value>(&dead_letter.faults).map_or(Value::Null, |faults| faults[0].clone());
        let located = fault["file"].as_str().and_then(|file| {
            // There is no body for a file rejected as a whole, or for an unreadable row.
            let rows = [fault["row"].as_u64(), body.is_null().then_some(0)];
            let candidates = rows.into_iter().flatten().find_map(|row| self.by_location.get(&(file.to_owned(), row)))?;
            candidates
                .iter()
                .find(|index| self.lines[**index].object.eq_ignore_ascii_case(&dead_letter.dataset))
                .or_else(|| candidates.first())
                .copied()
        });
        if let Some(index) = located.or_else(|| self.by_body(&dead_letter.dataset, body)) {
            self.found[index] = true;
            self.true_positives += 1;
        }
    }

    /// Finds the error, among those that the demo's simulator planted, whose row key appears in a dead letter's `body`. Returns
    /// its index, preferring an error not yet matched to a dead letter. If the body is a raw source row, only errors planted in
    /// `object` (a source table or file pattern) count.
    fn by_body(&self, object: &str, body: &Value) -> Option<usize> {
        let record = body.pointer("/data/record");
        let candidates: Vec<usize> = keys(record.unwrap_or(body))
            .iter()
            .filter_map(|key| self.by_key.get(key))
            .flatten()
            .copied()
            .filter(|index| record.is_some() || self.lines[*index].object.eq_ignore_ascii_case(object))
            .collect();
        candidates.iter().find(|index| !self.found[**index]).or_else(|| candidates.first()).copied()
    }

    fn into_score((system, faults): (String, Self)) -> DetectionScore {
        let found = faults.found.iter().filter(|found| **found).count();
        DetectionScore {
            system,
            planted: faults.lines.len(),
            rejected: faults.rejected,
            found,
            true_positives: faults.true_positives,
        }
    }
}

/// Returns the strings that could be the key of a source row or mapped record: its top-level strings and numbers, and the two
/// composite keys that the simulated systems use.
fn keys(row: &Value) -> Vec<String> {
    let text = |name: &str| row[name].as_str().map_or_else(|| row[name].to_string(), str::to_owned);
    let values = row.as_object().into_iter().flatten().filter_map(|(_, value)| match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    });
    let mut keys: Vec<String> = values.filter(|key| !key.is_empty()).collect();
    keys.push(format!("{}-{}-{}", text("eventNo"), text("divisionCode"), text("seq")));
    keys.push(format!("{}{}{}", text("hospitalId"), text("visitNo"), text("seq")));
    keys
}
