//! A hub that knows only some datasets. The lake has a table for every schema, and to make and open all of them is the dearest part
//! of a start; the demos do that.

use std::path::Path;

use super::folders::copy;

/// Copies the schemas of these datasets from one folder of schemas into another, which is made.
pub fn schemas(datasets: &[&str], from: &Path, to: &Path) {
    for name in datasets.iter().chain(&["common"]) {
        copy(&from.join(name), &to.join(name));
    }
}

/// A partner file without its agreements about other datasets, which such a hub would refuse.
pub fn agreements(datasets: &[&str], partner: &str) -> String {
    const BEGINS: &str = "[[agreement]]";
    let is_known = |part: &&str| datasets.iter().any(|name| part.contains(&format!("\ndataset = \"{name}\"")));
    let mut parts = partner.split(BEGINS);
    let head = parts.next();
    head.into_iter().chain(parts.filter(is_known)).collect::<Vec<_>>().join(BEGINS)
}
