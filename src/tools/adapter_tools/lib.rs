//! The adapter kit: tools for connecting another system without writing Rust.
//!
//! [`flow`] analyzes mapping scripts and [`fields`] finds the fields of a source. The other tools build on them:
//!
//! - [`coverage`] checks that every field is mapped.
//! - [`lint`] reports problems with their location and a suggested fix.
//! - [`conformance`] has the tests that every adapter must pass.
//! - [`infer`] compares an adapter with a sample, and [`scaffold`] generates a first adapter from one.
//! - [`docs`] documents field lineage.
//! - [`play`] serves a local playground page.
//!
//! These are development tools, but they use the production decoders, mapping scripts and schemas.

use adapter::spec::{AdapterSpec, ObjectSpec};
use errors::Code;

pub mod conformance;
pub mod coverage;
pub mod docs;
pub mod fields;
pub mod flow;
pub mod infer;
pub mod lint;
pub mod play;
pub mod scaffold;
pub mod shared_keys;
pub mod sniff;

use flow::DataFlow;

/// The share of a source's fields that are mapped is below the required minimum.
pub const COVERAGE: Code = Code::new(1020);

/// A source object (one table or file pattern of an adapter) with the analysis of its mapping script.
pub struct AnalyzedObject<'a> {
    pub object: &'a ObjectSpec,
    /// The source code of the script, with its includes expanded.
    pub text: String,
    pub flow: DataFlow,
}

/// Runs data flow analysis on the mapping script of each source object (table or file pattern) of an adapter, in the order of
/// `spec.objects`. An unreadable or invalid script gives an empty analysis.
pub fn analyze_scripts(spec: &AdapterSpec) -> Vec<AnalyzedObject<'_>> {
    let mut analyzed = Vec::with_capacity(spec.objects.len());
    for object in &spec.objects {
        // The script existed when the spec was loaded. If it has since been deleted, treat it as having no fields.
        let text = files::text_file::read(&object.program).unwrap_or_default();
        let text = mapping::include::expand(&text, &object.program).unwrap_or(text);
        analyzed.push(AnalyzedObject { object, flow: DataFlow::of(&text).unwrap_or_default(), text });
    }
    analyzed
}
