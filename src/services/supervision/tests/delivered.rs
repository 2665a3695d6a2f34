//! The rules as they are delivered. To compile their conditions is most of a look at the alerts, and a test may take dozens.

use std::sync::{Arc, LazyLock};

use super::rule;
use crate::rule::Rule;

/// All, compiled once for the process, or `only` one of them.
pub(super) fn rules(only: Option<&str>) -> Arc<[Rule]> {
    static ALL: LazyLock<Arc<[Rule]>> = LazyLock::new(|| load().into());
    match only {
        None => Arc::clone(&ALL),
        Some(id) => load().into_iter().filter(|rule| rule.form.id == id).collect(),
    }
}

fn load() -> Vec<Rule> {
    rule::load("no such folder".as_ref()).unwrap()
}
