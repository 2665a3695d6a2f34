//! Searches text and bytes for personal data.

use std::{collections::HashSet, path::Path};

use crate::support::id_numbers;

/// The names and ID numbers of all simulated persons.
pub struct Scan {
    numbers: HashSet<String>,
    names: HashSet<String>,
}

impl Scan {
    pub fn of_truth(persons: &Path) -> Self {
        let (mut numbers, mut names) = (HashSet::new(), HashSet::new());
        for row in csv::Reader::from_path(persons).unwrap().records() {
            let row = row.unwrap();
            names.insert(row[1].to_owned());
            numbers.insert(row[2].to_owned());
        }
        // How many are born and named depends on the day.
        assert!(numbers.len() > 100 && names.len() > 100);
        Self { numbers, names }
    }

    /// A name and an ID number from the simulation.
    pub fn somebody(&self) -> (String, String) {
        (self.names.iter().min().unwrap().clone(), self.numbers.iter().min().unwrap().clone())
    }

    /// Describes each line that contains an ID number or a name, with its context.
    pub fn find(&self, what: &str, text: &str) -> Vec<String> {
        let mut found = Vec::new();
        for line in text.lines() {
            if let Some(at) = id_numbers::first(line) {
                found.push(format!("{what}: a number in `{}`", around(line, at)));
            }
            if let Some(name) = self.name_in(line) {
                found.push(format!("{what}: the name {name} in `{}`", around(line, line.find(&name).unwrap())));
            }
        }
        found
    }

    /// Counts the simulated numbers and names that appear in the bytes as UTF-8.
    pub fn count(&self, bytes: &[u8]) -> (usize, usize) {
        let known = |at: &usize| self.numbers.contains(&String::from_utf8_lossy(&bytes[*at..at + 18]).to_ascii_uppercase());
        let numbers = id_numbers::runs(bytes).filter(known).count();
        let text = String::from_utf8_lossy(bytes);
        (numbers, text.split(|c: char| !ideograph(c)).filter(|run| self.name_in(run).is_some()).count())
    }

    fn name_in(&self, text: &str) -> Option<String> {
        let runs = text.split(|c: char| !ideograph(c)).filter(|run| !run.is_empty());
        for run in runs {
            // The character boundaries of the run, including its end.
            let borders: Vec<usize> = run.char_indices().map(|(at, _)| at).chain([run.len()]).collect();
            for (index, from) in borders.iter().enumerate() {
                let ends = borders[index..].iter().skip(2).take(11);
                if let Some(name) = ends.map(|end| &run[*from..*end]).find(|part| self.names.contains(*part)) {
                    return Some(name.to_owned());
                }
            }
        }
        None
    }
}

/// Ideographs, including those beyond U+FFFF, and the middle dot of ethnic minority names.
fn ideograph(c: char) -> bool {
    matches!(c, '\u{3400}'..='\u{9fff}' | '\u{20000}'..='\u{3ffff}' | '·')
}

fn around(line: &str, at: usize) -> String {
    let characters: Vec<(usize, char)> = line.char_indices().collect();
    let position = characters.partition_point(|(index, _)| *index < at);
    characters[position.saturating_sub(60)..(position + 60).min(characters.len())].iter().map(|(_, c)| c).collect()
}
