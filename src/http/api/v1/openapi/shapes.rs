//! The JSON Schemas of request and response bodies, embedded from the files in `shapes/`.

use serde_json::{Map, Value};

macro_rules! files {
    ($($name:literal),* $(,)?) => { [$(include_str!(concat!("../shapes/", $name, ".json"))),*] };
}

/// Contents of the schema files, in the order of the operations table.
const FILES: [&str; 16] = files![
    "common",
    "meta",
    "access",
    "events",
    "deliveries",
    "requests",
    "reports",
    "queries",
    "disclosures",
    "disasters",
    "disputes",
    "aid",
    "clearing",
    "till",
    "matters",
    "service_requests",
];

/// Returns all schemas as one JSON object, keyed by component name.
pub fn components() -> Value {
    let mut all = Map::new();
    for file in FILES {
        // A test ensures that every file parses.
        all.extend(serde_json::from_str::<Map<String, Value>>(file).unwrap_or_default());
    }
    Value::Object(all)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::v1::openapi::document;

    #[test]
    fn schema_names_are_unique_and_every_schema_is_used() {
        let mut names = BTreeSet::new();
        for file in FILES {
            for (name, shape) in serde_json::from_str::<Map<String, Value>>(file).unwrap() {
                assert!(shape.get("example").is_some(), "{name} has no example");
                assert!(names.insert(name.clone()), "{name} is defined twice");
            }
        }
        let text = document().to_string();
        let used = text.split("\"#/components/schemas/").skip(1).map(|rest| rest.split('"').next().unwrap().to_owned());
        assert_eq!(names, used.collect());
    }
}
