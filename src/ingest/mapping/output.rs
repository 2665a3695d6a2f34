//! Validates all outputs of a mapping script before any of them becomes an event. Errors carry a JSON pointer.

use serde_json::Value as Json;
use vrl::value::Value;

use super::{MapContext, OUTPUT_INVALID, convert, diagnose::ScriptSource, fields::OutputValidator, locate_at_row};
use crate::Row;
use errors::Fault;

pub use super::mapped::Mapped;

/// Maximum number of outputs per row.
const MAX_OUTPUTS: usize = 1000;

/// Converts `value`, which a mapping script left in `.` for `row`, into validated records. It may be an array of outputs, one
/// output or null. If any output is invalid, returns all errors instead.
pub(super) fn read(value: Value, row: &Row, context: &MapContext, source: &ScriptSource) -> Result<Vec<Mapped>, Vec<Fault>> {
    let reject = |pointer: String, message: String, hint: &str| {
        vec![locate_at_row(
            Fault::new(OUTPUT_INVALID, message)
                .at_pointer(pointer)
                .hint(format!("correct the program `{}`{hint}", source.file())),
            row,
        )]
    };
    let outputs = match convert::to_json(value) {
        Ok(Json::Array(outputs)) => outputs,
        Ok(Json::Null) => vec![],
        Ok(output @ Json::Object(_)) => vec![output],
        Ok(_) => {
            return Err(reject(
                String::new(),
                "the program's result is not an array of outputs, an object or null".into(),
                ": end with `. = [...]`",
            ));
        }
        Err(error) => return Err(reject(error.pointer, format!("a value {}", error.reason), "")),
    };
    if outputs.len() > MAX_OUTPUTS {
        return Err(reject(String::new(), format!("the program produced more than {MAX_OUTPUTS} outputs for one row"), ""));
    }
    let mut mapped = Vec::with_capacity(outputs.len());
    let mut faults = Vec::new();
    for (index, output) in outputs.into_iter().enumerate() {
        match OutputValidator::new(output, index).read(context) {
            Ok(output) => mapped.push(output),
            Err(found) => faults.extend(
                found.into_iter().map(|fault| locate_at_row(fault.hint(format!("correct the program `{}`", source.file())), row)),
            ),
        }
    }
    if faults.is_empty() { Ok(mapped) } else { Err(faults) }
}

/// Validates one mapping output given as JSON, as in the expected output of golden samples. `index` is its position among the
/// row's outputs.
pub fn from_json(output: Json, index: usize, context: &MapContext) -> Result<Mapped, Vec<Fault>> {
    OutputValidator::new(output, index).read(context)
}
