//! [`ConditionInput`]: the data against which a VRL condition is evaluated.
//!
//! A person may have thousands of facts, and many conditions run over them. They are converted to VRL values once, and are
//! copied only for a script that modifies them.

use std::{borrow::Cow, collections::BTreeMap};

use serde_json::Value as Json;
use vrl::{
    compiler::{SecretTarget, Target},
    path::{OwnedSegment, OwnedTargetPath, OwnedValuePath, PathPrefix},
    value::{ObjectMap, Secrets, Value},
};

use crate::{ROW_TOO_DEEP, convert};
use errors::Fault;

/// The JSON input on which the VRL conditions of supervision rules are evaluated, assembled from parts at different paths.
#[derive(Debug)]
pub struct ConditionInput {
    value: Value,
    /// The number of values in each part, by path.
    parts: BTreeMap<Vec<String>, u64>,
}

impl Default for ConditionInput {
    fn default() -> Self {
        Self { value: Value::Object(ObjectMap::new()), parts: BTreeMap::new() }
    }
}

impl ConditionInput {
    /// Stores a JSON value at `path`, replacing any previous value. An empty path replaces the whole input.
    ///
    /// # Errors
    /// The value is nested too deeply.
    pub fn put(&mut self, path: &[&str], part: &Json) -> Result<(), Fault> {
        let mut values = 0;
        let part = convert::to_vrl(part, &mut values).ok_or_else(too_deep)?;
        self.store_part(path, part, values);
        Ok(())
    }

    /// Stores the JSON values in `parts` as one list at `path`, replacing any previous value. Unlike [`Self::put`], it needs no
    /// JSON array to be built first.
    ///
    /// # Errors
    /// The same as [`Self::put`].
    pub fn put_all(&mut self, path: &[&str], parts: &[&Json]) -> Result<(), Fault> {
        let mut values = 1;
        let list: Option<Vec<Value>> = parts.iter().map(|part| convert::to_vrl(part, &mut values)).collect();
        self.store_part(path, Value::Array(list.ok_or_else(too_deep)?), values);
        Ok(())
    }

    fn store_part(&mut self, path: &[&str], part: Value, values: u64) {
        let segments = path.iter().map(|name| OwnedSegment::field(name)).collect();
        self.value.insert(&OwnedValuePath { segments }, part);
        self.parts.insert(path.iter().map(|name| (*name).to_owned()).collect(), values);
    }

    /// Returns whether `put` or `put_all` stored a value at exactly this path.
    pub fn has(&self, path: &[&str]) -> bool {
        self.parts.keys().any(|known| known == path)
    }

    pub(super) fn values(&self) -> u64 {
        self.parts.values().sum()
    }

    pub(super) fn as_target(&self, metadata: Value, secrets: Secrets) -> BorrowedInput<'_> {
        BorrowedInput { value: Cow::Borrowed(&self.value), metadata, secrets }
    }
}

pub(super) fn too_deep() -> Fault {
    Fault::new(ROW_TOO_DEEP, "the facts are nested too deeply")
}

/// A copy-on-write view of an [`ConditionInput`] for one run of a script.
#[derive(Debug)]
pub(super) struct BorrowedInput<'a> {
    value: Cow<'a, Value>,
    metadata: Value,
    secrets: Secrets,
}

impl BorrowedInput<'_> {
    fn root_mut(&mut self, path: &OwnedTargetPath) -> &mut Value {
        match path.prefix {
            PathPrefix::Event => self.value.to_mut(),
            PathPrefix::Metadata => &mut self.metadata,
        }
    }
}

impl Target for BorrowedInput<'_> {
    fn target_insert(&mut self, path: &OwnedTargetPath, value: Value) -> Result<(), String> {
        self.root_mut(path).insert(&path.path, value);
        Ok(())
    }

    fn target_get(&self, path: &OwnedTargetPath) -> Result<Option<&Value>, String> {
        Ok(match path.prefix {
            PathPrefix::Event => self.value.get(&path.path),
            PathPrefix::Metadata => self.metadata.get(&path.path),
        })
    }

    fn target_get_mut(&mut self, path: &OwnedTargetPath) -> Result<Option<&mut Value>, String> {
        Ok(self.root_mut(path).get_mut(&path.path))
    }

    fn target_remove(&mut self, path: &OwnedTargetPath, compact: bool) -> Result<Option<Value>, String> {
        Ok(self.root_mut(path).remove(&path.path, compact))
    }
}

impl SecretTarget for BorrowedInput<'_> {
    fn get_secret(&self, key: &str) -> Option<&str> {
        self.secrets.get_secret(key)
    }

    fn insert_secret(&mut self, key: &str, value: &str) {
        self.secrets.insert_secret(key, value);
    }

    fn remove_secret(&mut self, key: &str) {
        self.secrets.remove_secret(key);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{MapContext, MapRuntime, Mapper};
    use model::{china::keyed_hash::KeyedHash, clock};

    fn evaluate(text: &str, input: &ConditionInput) -> Json {
        let mapper = Mapper::compile(text, "rule", &MapContext::default()).unwrap();
        mapper.evaluate(&mut MapRuntime::new(&KeyedHash::new(b"key"), clock::now()), input).unwrap()
    }

    /// Without the key, every hash would be empty and a rule would find any two values equal.
    #[test]
    fn a_condition_hashes_with_the_key() {
        let mut input = ConditionInput::default();
        input.put(&["fact"], &json!("a")).unwrap();
        assert_eq!(evaluate("hmac(.fact)", &input), json!(KeyedHash::new(b"key").hex("a")));
    }

    #[test]
    fn a_part_replaces_the_previous_one_at_its_path() {
        let mut input = ConditionInput::default();
        input.put(&["facts", "a-b"], &json!([1, 2])).unwrap();
        input.put(&["fact"], &json!({ "old": 1 })).unwrap();
        input.put(&["fact"], &json!({ "new": 2 })).unwrap();
        assert_eq!(evaluate(".", &input), json!({ "facts": { "a-b": [1, 2] }, "fact": { "new": 2 } }));
        assert_eq!((input.values(), input.has(&["facts", "a-b"]), input.has(&["facts", "a"])), (5, true, false));
    }

    #[test]
    fn writes_of_one_script_are_not_visible_to_the_next() {
        let mut input = ConditionInput::default();
        input.put(&[], &json!({ "a": 1, "b": 2 })).unwrap();
        assert_eq!(evaluate(".a = 5\ndel(.b)\n.", &input), json!({ "a": 5 }));
        assert_eq!(evaluate(".", &input), json!({ "a": 1, "b": 2 }));
    }
}
