//! Accumulates applicant and application data across the versions of a request. A platform sends each field only once, with
//! the step at which it learned it.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::repository::requests;
use db::{Error, Tx};
use model::event::Event;
use settings::keys::Keys;

/// Fields that carry over until a later version replaces them.
const CARRIED_OVER_FIELDS: [&str; 6] =
    ["applicant_name", "applicant_id_number", "applicant_mobile", "agent", "form", "materials"];

/// The accumulated applicant data of each platform request, kept for its department, with the version number of its latest
/// version.
pub(super) struct Applicants(BTreeMap<String, (i64, Map<String, Value>)>);

impl Applicants {
    /// Loads the stored applicant data of the platform requests with these record ids. Data that cannot be decrypted is treated
    /// as empty, so that it does not fail the router's batch.
    pub async fn read<'a>(tx: &mut Tx, keys: &Keys, objects: impl Iterator<Item = &'a String>) -> Result<Self, Error> {
        let stored = requests::applicant_records(tx, objects).await?;
        let record = |sealed: &str| db::sealed::json(keys, sealed).unwrap_or_default();
        Ok(Self(stored.into_iter().map(|one| (one.object_id, (one.sequence, record(&one.encrypted_record)))).collect()))
    }

    /// Merges a new version of the platform request with record id `object` into its accumulated applicant data, and returns
    /// the data to store. A stale version leaves the data unchanged.
    pub fn apply_version(&mut self, object: &str, event: &Event) -> Value {
        let (sequence, stored) = self.0.entry(object.to_owned()).or_insert_with(|| (i64::MIN, Map::new()));
        if event.sequence >= *sequence {
            let incoming = event.data.record.as_object().cloned().unwrap_or_default();
            (*sequence, *stored) = (event.sequence, merge_applicant_fields(std::mem::take(stored), incoming));
        }
        Value::Object(stored.clone())
    }
}

/// Merges two versions of a platform request so that applicant and form fields are not lost. Normally returns `current`, with
/// missing fields filled from `previous`. If only `previous` has the applicant's name, returns `previous`, updated with those
/// fields from `current`. No fields are copied if the versions are about different citizens.
fn merge_applicant_fields(mut previous: Map<String, Value>, mut current: Map<String, Value>) -> Map<String, Value> {
    let agrees = |field: &str| previous.get(field).zip(current.get(field)).map(|(one, other)| one == other);
    let [key, number, name] = ["applicant_key", "applicant_id_number", "applicant_name"].map(agrees);
    let is_another = ![key, number].contains(&Some(true)) && [key, number, name].contains(&Some(false));
    if previous.contains_key("applicant_name") && !current.contains_key("applicant_name") {
        previous.extend(CARRIED_OVER_FIELDS.iter().filter(|_| !is_another).filter_map(|field| current.remove_entry(*field)));
        return previous;
    }
    for (field, value) in CARRIED_OVER_FIELDS.iter().filter(|_| !is_another).filter_map(|field| previous.remove_entry(*field)) {
        current.entry(field).or_insert(value);
    }
    current
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn merged(previous: &Value, current: &Value) -> Value {
        Value::Object(merge_applicant_fields(previous.as_object().cloned().unwrap(), current.as_object().cloned().unwrap()))
    }

    /// The department needs the applicant's full details and the latest list of documents.
    #[test]
    fn fields_carry_over_between_versions_for_the_same_citizen() {
        let first = json!({ "applicant_key": "p1", "applicant_name": "王建国", "applicant_id_number": "1", "materials": ["a"] });
        let more = merged(&first, &json!({ "applicant_key": "p1", "materials": ["a", "b"] }));
        assert_eq!((&more["applicant_name"], &more["materials"]), (&json!("王建国"), &json!(["a", "b"])));
        assert_eq!(merged(&first, &json!({ "applicant_key": "p1", "applicant_name": "王建国" })), first);
        assert_eq!(merged(&first, &json!({ "applicant_key": "p1", "applicant_name": "王建囯" }))["materials"], json!(["a"]));
        for other in [json!({ "applicant_name": "李桂芝" }), json!({ "applicant_key": "p2", "applicant_name": "王建国" })] {
            assert_eq!(merged(&first, &other), other);
        }
        assert_eq!(merged(&first, &json!({ "applicant_key": "p2", "materials": ["c"] })), first);
    }
}
