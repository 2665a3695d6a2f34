//! The mapping step: an adapter's VRL script turns one raw row into canonical records.
//!
//! A script sees the row as `.` and read-only metadata as `%` (`system`, `object`, `file`, `row`, `read_at`, `today` and the
//! row's own metadata). It leaves its outputs in `.`: an array, one object, or nothing. [`functions`] defines the hub's own
//! functions, [`output`] validates the outputs, and [`diagnose`] converts errors without revealing values.
//!
//! A script cannot crash or hang the process: steps and time are limited, and panics are caught. Mapping is deterministic,
//! because functions that use randomness, read the clock or write logs are disabled.

use std::{
    collections::{BTreeMap, BTreeSet},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use vrl::{
    compiler::{CompileConfig, Program, state::ExternalEnv},
    path::{OwnedSegment, OwnedTargetPath},
};

use errors::{Code, Fault};
use model::{
    china::codes::CodeList,
    event::{Dataset, System},
    opaque::Opaque,
};

mod bounds;
mod cells;
pub mod convert;
pub mod data;
pub mod diagnose;
mod fields;
pub mod functions;
pub mod include;
mod input;
mod invisible_chars;
mod mapped;
pub mod names;
pub mod output;
mod reference;
pub mod required;
pub mod row;
mod run;
mod unlisted;

pub use input::ConditionInput;
pub use output::Mapped;
pub use row::Row;
pub use run::MapRuntime;

/// The mapping program does not compile.
pub const PROGRAM_INVALID: Code = Code::new(3001);
/// A function of the mapping program failed on a row and the program did not handle it.
pub const PROGRAM_FAILED: Code = Code::new(3002);
/// The mapping script rejected the row with `abort`.
pub const PROGRAM_ABORTED: Code = Code::new(3003);
/// The mapping program took too many steps or too long for one row.
pub const PROGRAM_RUNAWAY: Code = Code::new(3004);
/// The mapping program crashed inside the interpreter.
pub const PROGRAM_CRASHED: Code = Code::new(3005);
/// An output of the mapping script is invalid.
pub const OUTPUT_INVALID: Code = Code::new(3006);
/// The row is nested too deeply to be mapped.
pub const ROW_TOO_DEEP: Code = Code::new(3007);
/// A field that the mapping script reads is only a `$ref` to another part of its document.
pub const REFERENCE: Code = Code::new(3010);

/// The adapter settings with which a mapping script is compiled.
#[derive(Debug, Clone, Default)]
pub struct MapContext {
    /// Slug of the system.
    pub system: String,
    /// Datasets the object may produce; empty allows any.
    pub datasets: Vec<Dataset>,
    /// The schema version of each dataset that is not written in version 1.
    pub versions: BTreeMap<Dataset, u32>,
    /// The adapter's own code tables. They override the hub's lists of the same name.
    pub codes: BTreeMap<String, Arc<CodeList>>,
}

/// A compiled mapping program. Share it in an `Arc`; it has no state.
#[derive(Debug)]
pub struct Mapper {
    program: Opaque<Program>,
    source: diagnose::ScriptSource,
    context: Arc<MapContext>,
    warnings: Vec<Fault>,
}

impl Mapper {
    /// Compiles a mapping script. `file` is the path shown to users. Compile errors include their line and column.
    pub fn compile(text: &str, file: &str, context: &MapContext) -> Result<Self, Vec<Fault>> {
        let source = diagnose::ScriptSource::new(file, text);
        bounds::check(text).map_err(|message| vec![Fault::new(PROGRAM_INVALID, message).in_file(file)])?;
        let context = Arc::new(context.clone());
        let mut config = CompileConfig::default();
        config.set_custom(context.clone());
        config.set_custom(invisible_chars::ScriptText(text.to_owned()));
        config.set_read_only_path(OwnedTargetPath::metadata_root(), true);
        let compile = || vrl::compiler::compile_with_external(text, functions::all(), &ExternalEnv::default(), config);
        match catch_unwind(AssertUnwindSafe(compile)) {
            Ok(Ok(result)) => {
                let warnings = source.compile_faults(&result.warnings);
                Ok(Self { program: Opaque::new(result.program), source, context, warnings })
            }
            Ok(Err(diagnostics)) => Err(source.explain_compile_failure(&diagnostics)),
            Err(_) => Err(vec![Fault::new(PROGRAM_INVALID, "the compiler crashed on the program").in_file(file)]),
        }
    }

    /// Returns the compiler's warnings, such as unused results.
    pub fn warnings(&self) -> &[Fault] {
        &self.warnings
    }

    /// Returns the names of the members of the row field `field` that the script reads, such as `b` for `.field.b`. Returns
    /// `None` if it may read the whole field.
    pub fn members_read(&self, field: &str) -> Option<BTreeSet<String>> {
        let queries = self.program.info().target_queries.iter().filter(|path| path.prefix == vrl::path::PathPrefix::Event);
        let mut members = BTreeSet::new();
        for query in queries {
            match query.path.segments.as_slice() {
                [OwnedSegment::Field(first), ..] if first.as_str() != field => {}
                [_, OwnedSegment::Field(member), ..] => drop(members.insert(member.to_string())),
                _ => return None,
            }
        }
        Some(members)
    }

    /// Returns the names in `%header` (the values of a file or request outside its rows) that the script reads, or `None` if it
    /// may read the whole header.
    pub fn header_read(&self) -> Option<BTreeSet<String>> {
        let queries = self.program.info().target_queries.iter().filter(|path| path.prefix == vrl::path::PathPrefix::Metadata);
        let mut names = BTreeSet::new();
        for query in queries {
            match query.path.segments.as_slice() {
                [OwnedSegment::Field(first), ..] if first.as_str() != "header" => {}
                [_, OwnedSegment::Field(name), ..] => drop(names.insert(name.to_string())),
                _ => return None,
            }
        }
        Some(names)
    }

    /// The system whose rows this program maps.
    pub fn system(&self) -> System {
        System::from(self.context.system.as_str())
    }
}

/// Installs a panic hook that prints only the location, because a panic message may quote a row. Call it once at startup,
/// before any row is read.
pub fn hide_panic_payloads() {
    std::panic::set_hook(Box::new(|panic| {
        report_panic(&panic.location().map(ToString::to_string).unwrap_or_default(), &mut std::io::stderr());
    }));
}

/// Logs the source location of a panic. If logging is off, writes it to `terminal` instead, because most commands have no log
/// and would exit silently.
fn report_panic(location: &str, terminal: &mut impl std::io::Write) {
    if tracing::enabled!(tracing::Level::ERROR) {
        tracing::error!(place = %location, "a panic was caught");
    } else {
        let _ = writeln!(terminal, "civilhub: internal error at {location}, please report it");
    }
}

fn locate_at_row(fault: Fault, row: &Row) -> Fault {
    let fault = fault.in_file(row.file.as_str());
    if row.number == 0 { fault } else { fault.at_row(row.number) }
}

#[cfg(test)]
mod tests;
