//! Static data flow analysis: works out what a mapping script does with a row's fields without running it.
//!
//! The parsed script is interpreted with a [`Shape`] in place of each value. Both branches of an `if` are taken, and loops
//! run twice to catch values carried between iterations. The result is an upper bound: it includes every field that could
//! reach an output for any row. A field counts as read where its value is used, not where it is only passed along.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use vrl::parser::ast::RootExpr;

pub mod shape;
mod walk;

pub use shape::{ANY, FieldPath, Shape, ShapeField};

/// A name in the script, with its location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameSpan {
    pub name: String,
    /// The byte range in the script.
    pub span: Range<usize>,
}

/// An output that the script may produce.
#[derive(Debug, Clone, Default)]
pub struct Output {
    pub datasets: BTreeSet<String>,
    /// The shape of the output, including its `record`.
    pub shape: Shape,
}

/// The result of analyzing a mapping script.
#[derive(Debug, Clone, Default)]
pub struct DataFlow {
    /// The fields whose values are used, each with the location of its first use.
    pub reads: BTreeMap<FieldPath, Range<usize>>,
    /// The hub or VRL functions that each field is passed to directly.
    pub calls: BTreeMap<FieldPath, BTreeSet<String>>,
    /// The code lists used to translate each field.
    pub lists: BTreeMap<FieldPath, BTreeSet<String>>,
    /// Every reference to a code list.
    pub lists_named: Vec<NameSpan>,
    pub outputs: Vec<Output>,
}

impl DataFlow {
    /// Analyzes the mapping script `text` without running it, to find which source fields it reads and which outputs they
    /// reach. Returns `None` on a syntax error, since the compiler gives a better message.
    pub fn of(text: &str) -> Option<Self> {
        let program = vrl::parser::parse(text).ok()?;
        // The parser recovers from errors so that it can report several, so check for error nodes too.
        if program.0.iter().any(|part| matches!(part.inner(), RootExpr::Error(_))) {
            return None;
        }
        Some(walk::walk(program))
    }

    /// Returns whether the script uses this field, a field nested in it, or a field that contains it.
    pub fn reads(&self, field: &FieldPath) -> bool {
        self.reads.keys().any(|read| read.overlaps(field))
    }

    /// Returns the names of the code lists with which the mapping script translates the source field `field`, a field nested in
    /// it, or a field that contains it.
    pub fn lists_of(&self, field: &FieldPath) -> BTreeSet<&str> {
        let overlapping = self.lists.iter().filter(|(path, _)| path.overlaps(field));
        overlapping.flat_map(|(_, lists)| lists.iter().map(String::as_str)).collect()
    }

    /// Returns the source fields behind each canonical output field, keyed by `(dataset, pointer)`.
    pub fn lineage(&self) -> BTreeMap<(String, String), BTreeSet<FieldPath>> {
        let mut found: BTreeMap<(String, String), BTreeSet<FieldPath>> = BTreeMap::new();
        for output in &self.outputs {
            let mut leaves = Vec::new();
            leaves_of(&output.shape.field("record"), String::new(), &mut leaves);
            for dataset in &output.datasets {
                for (pointer, from) in &leaves {
                    found.entry((dataset.clone(), pointer.clone())).or_default().extend(from.iter().cloned());
                }
            }
        }
        found
    }
}

/// Appends to `leaves` the JSON pointer of every leaf field in an output record's `shape`, with the source fields that it is
/// derived from. `pointer` is the location of `shape` itself.
fn leaves_of(shape: &Shape, pointer: String, leaves: &mut Vec<(String, BTreeSet<FieldPath>)>) {
    for (name, member) in &shape.fields {
        leaves_of(&member.shape, format!("{pointer}/{name}"), leaves);
    }
    for item in &shape.items {
        leaves_of(item, format!("{pointer}/*"), leaves);
    }
    let inside = !shape.fields.is_empty() || !shape.items.is_empty();
    if !pointer.is_empty() && (!inside || !shape.from.is_empty()) {
        leaves.push((pointer, if shape.from.is_empty() { shape.chosen_by.clone() } else { shape.from.clone() }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(flow: &DataFlow, dataset: &str, pointer: &str) -> Vec<String> {
        let lineage = flow.lineage();
        let key = (dataset.to_owned(), pointer.to_owned());
        lineage.get(&key).unwrap_or_else(|| panic!("{pointer}: {lineage:?}")).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn lineage_goes_through_variables_branches_and_loops() {
        let flow = DataFlow::of(
            r#"
            quality = []
            members = []
            for_each(array(.M) ?? []) -> |_i, row| {
              member = { "name": nfkc(row.NAME) }
              number, err = resident_id(row.ID)
              if err == null { member.id_number = number } else { quality = push(quality, {"rule": "r"}) }
              members = push(members, member)
            }
            status = code!("state", .ZT)
            household = { "members": members, "ref": "f:" + to_string!(.FID), "kind": "A" }
            if status == "x" { household.reason = "dead" }
            outputs = [{ "dataset": "household", "op": "upsert", "record": household, "quality": quality }]
            outputs[0].quality = push(array!(outputs[0].quality), { "rule": "s" })
            if .P == true { outputs = push(outputs, { "dataset": "person", "record": { "sum": yuan!(%header.JE) } }) }
            . = outputs
            "#,
        )
        .unwrap();
        assert_eq!(from(&flow, "household", "/members/*/name"), ["M[].NAME"]);
        assert_eq!(from(&flow, "household", "/members/*/id_number"), ["M[].ID"]);
        assert_eq!(from(&flow, "household", "/ref"), ["FID"]);
        // A value that no field flows into is attributed to the condition that chose it.
        assert_eq!(from(&flow, "household", "/reason"), ["ZT"]);
        assert_eq!(from(&flow, "household", "/kind"), Vec::<String>::new());
        assert_eq!(from(&flow, "person", "/sum"), ["%header.JE"]);
        assert!(flow.outputs.iter().all(|output| output.datasets.len() == 1));
        assert_eq!(flow.lists_of(&FieldPath::parse("ZT")), ["state"].into());
        assert!(
            flow.reads(&FieldPath::parse("P"))
                && flow.reads(&FieldPath::parse("M[].ID"))
                && !flow.reads(&FieldPath::parse("M[].X"))
        );
    }

    #[test]
    fn passing_a_field_along_does_not_count_as_reading_it() {
        let flow = DataFlow::of("a = .A\nb = .B.C\nx = to_string!(b)\nlist = array!(.L)\n. = []").unwrap();
        let reads: Vec<_> = flow.reads.keys().map(ToString::to_string).collect();
        assert_eq!(reads, ["B.C"]);
        assert!(DataFlow::of(". = {").is_none());
    }

    #[test]
    fn copying_the_row_counts_as_reading_every_field() {
        let flow = DataFlow::of(". = [{ \"dataset\": \"d\", \"record\": . }]").unwrap();
        assert!(flow.reads(&FieldPath::parse("ANY.THING")));
    }
}
