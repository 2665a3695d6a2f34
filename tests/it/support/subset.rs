//! Limits a hub to some datasets. The lake has a table per schema, and creating and opening all of them is the slowest part of
//! startup. The demo tests cover the full set.

use std::path::Path;

use super::folders::copy;

/// Copies the schemas of these datasets into `to`, which is created.
pub fn schemas(datasets: &[&str], from: &Path, to: &Path) {
    for name in datasets.iter().chain(&["common"]) {
        copy(&from.join(name), &to.join(name));
    }
}

/// Removes the agreements about other datasets from a partner file, because such a hub would reject them.
pub fn agreements(datasets: &[&str], partner: &str) -> String {
    const HEADER: &str = "[[agreement]]";
    let is_known = |part: &&str| datasets.iter().any(|name| part.contains(&format!("\ndataset = \"{name}\"")));
    let mut parts = partner.split(HEADER);
    let head = parts.next();
    head.into_iter().chain(parts.filter(is_known)).collect::<Vec<_>>().join(HEADER)
}
