//! Checks the settlement eligibility lookup for the simulator's persons, including those whose ID number ends in 000.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use db::Store;
use identity::index::{IdentityKeys, StoreIndex};
use model::{china::text::mask, clock};
use serde_json::{Value, json};
use settings::keys::Keys;

use crate::support::program::expect;

/// The defects that the simulator plants in ID numbers. Any other row identifies its person unless it is rejected.
const SPOILED: [&str; 4] = ["no_number", "masked_number", "wrong_check_digit", "number_left_out"];

type Line = BTreeMap<String, String>;

/// Asserts that every person with a valid row is found by ID number, under the right name, as a distinct person.
pub async fn assert_finds_every_person(data: &Path) {
    let persons = table(data, "persons.csv");
    let names = numbered(&persons, &table(data, "faults.csv"));
    assert!(names.len() > 500, "a poor sample of persons: {}", names.len());
    let misspelt = persons.iter().filter(|line| line["as_recorded"].contains("name_variant"));
    let misspelt: BTreeSet<&String> = misspelt.map(|line| &line["number"]).collect();

    let answers = check_eligibility(data, &names);
    assert_eq!(answers.len(), names.len());
    let store = Store::open(&format!("sqlite://{}", data.join("hub.db").display())).await.unwrap();
    let keys = Keys::load_or_create(&data.join("keys.toml"), settings::Suite::Aes).unwrap();
    let index = StoreIndex::new(store.clone(), IdentityKeys::of(&keys)).unwrap();
    let mut found = BTreeMap::new();
    for ((number, name), answer) in names.iter().zip(&answers) {
        assert!(answer["snapshot"].as_str().is_some_and(|snapshot| snapshot != "none"), "{number} {name}: {answer}");
        // Some systems give a number and no name.
        if let Some(shown) = answer["name"].as_str().filter(|_| !misspelt.contains(number)) {
            assert_eq!(shown, mask(name), "{number} {name}");
        }
        let key = index.by_number(number).await.unwrap().unwrap_or_else(|| panic!("the index does not find {number} {name}"));
        let key = index.current(&key).await.unwrap();
        assert_eq!(found.insert(key, number), None, "{number} {name} was merged with another person");
    }
    store.close().await;
}

/// Maps ID numbers to true names, for persons whose number is intact in an accepted row.
fn numbered(persons: &[Line], faults: &[Line]) -> BTreeMap<String, String> {
    let row = |line: &Line| (line["system"].clone(), line["key"].clone());
    let refused: BTreeSet<_> = faults.iter().filter(|line| line["outcome"] == "rejected").map(row).collect();
    let is_spoiled = |line: &Line| line["as_recorded"].split(';').any(|defect| SPOILED.contains(&defect));
    let good = persons.iter().filter(|line| !is_spoiled(line) && !refused.contains(&row(line)));
    good.map(|line| (line["number"].clone(), line["name"].clone())).collect()
}

/// Today's eligibility answer for each ID number, in order.
fn check_eligibility(data: &Path, names: &BTreeMap<String, String>) -> Vec<Value> {
    let today = clock::iso_date(clock::today());
    let requests: Vec<Value> =
        names.keys().map(|number| json!({ "op": "checkEligibility", "id_number": number, "date": today })).collect();
    let folder = tempfile::tempdir().unwrap();
    let input = folder.path().join("asked.json");
    std::fs::write(&input, Value::Array(requests).to_string()).unwrap();
    let done = expect(0, &["settle", "run", "--input", input.to_str().unwrap(), "--data", data.to_str().unwrap()]);
    done.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["answer"].clone()).collect()
}

fn table(data: &Path, name: &str) -> Vec<Line> {
    let mut reader = csv::Reader::from_path(data.join("province/truth").join(name)).unwrap();
    reader.deserialize().map(Result::unwrap).collect()
}
