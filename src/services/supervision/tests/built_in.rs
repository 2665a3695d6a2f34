//! The built-in rules, cached because compiling them takes most of a test's time.

use std::sync::{Arc, LazyLock};

use super::rule;
use crate::rule::Rule;

/// Returns all rules, compiled once per process, or just the rule `only`.
pub(super) fn rules(only: Option<&str>) -> Arc<[Rule]> {
    static ALL: LazyLock<Arc<[Rule]>> = LazyLock::new(|| load().into());
    match only {
        None => Arc::clone(&ALL),
        Some(id) => load().into_iter().filter(|rule| rule.definition.id == id).collect(),
    }
}

fn load() -> Vec<Rule> {
    rule::load("no such folder".as_ref()).unwrap()
}
