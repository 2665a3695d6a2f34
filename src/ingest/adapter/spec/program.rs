//! [`MappingScript`]: the lazily compiled mapping script of an object. Compiling the scripts of all systems takes seconds, so
//! callers can defer it until the first row.

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
};

use serde_json::{Map, Value};

use errors::Fault;
use mapping::{MapContext, MapRuntime, Mapped, Mapper, Row, required};

/// When the programs of an adapter are compiled.
#[derive(Debug, Clone, Copy)]
pub enum CompileMode {
    /// At load time, so that a script error fails the adapter.
    Eager,
    /// At load time, unless the callback knows that the script compiles in this context. It is then compiled on first use.
    Unless(fn(&str, &MapContext) -> bool),
    /// On first use.
    Lazy,
}

/// A mapping script that is compiled at most once and shared by all its clones.
#[derive(Debug, Clone)]
pub struct MappingScript(Arc<ScriptState>);

#[derive(Debug)]
struct ScriptState {
    text: String,
    file: String,
    context: MapContext,
    mapper: OnceLock<Result<Mapper, Vec<Fault>>>,
}

impl MappingScript {
    /// Creates the script and compiles it if `mode` requires that. `file` is the path shown to users.
    pub(super) fn new(text: String, file: String, context: MapContext, mode: CompileMode) -> Result<Self, Vec<Fault>> {
        let is_deferred = match mode {
            CompileMode::Eager => false,
            CompileMode::Unless(is_verified) => is_verified(&text, &context),
            CompileMode::Lazy => true,
        };
        let program = Self(Arc::new(ScriptState { text, file, context, mapper: OnceLock::new() }));
        if !is_deferred {
            program.mapper()?;
        }
        Ok(program)
    }

    fn mapper(&self) -> Result<&Mapper, Vec<Fault>> {
        let ScriptState { text, file, context, mapper } = &*self.0;
        mapper.get_or_init(|| Mapper::compile(text, file, context)).as_ref().map_err(Vec::clone)
    }

    /// Compiles the script if it is not compiled yet.
    ///
    /// # Errors
    /// All compile errors of the script.
    pub(crate) fn ensure_compiled(&self) -> Result<(), Vec<Fault>> {
        self.mapper().map(drop)
    }

    /// Maps one row, compiling the script first if needed.
    ///
    /// # Errors
    /// All errors of the row, or the compile errors of the script.
    pub fn run(&self, runtime: &mut MapRuntime, row: &Row) -> Result<Vec<Mapped>, Vec<Fault>> {
        self.mapper()?.run(runtime, row)
    }

    /// Iterates over the quoted field names in the script. Chinese names must always be quoted.
    pub(super) fn quoted_fields(&self) -> impl Iterator<Item = &str> {
        self.0.text.split(".\"").skip(1).filter_map(|rest| rest.split_once('"')).map(|(name, _)| name)
    }

    /// Returns the columns that the script reads from rows of the named source object. Each inner set holds alternatives, as in
    /// `.A || .B`. See [`required::columns`].
    pub(super) fn required_columns(&self, object: &str) -> BTreeSet<BTreeSet<required::Column>> {
        required::columns(&self.0.text, object)
    }

    /// Returns whether the script's text mentions `%file`, so that its output may depend on the file name.
    pub(super) fn reads_file_name(&self) -> bool {
        self.0.text.contains("%file")
    }

    /// Returns whether the script's text mentions `%today` or `%read_at`, so that its output may depend on the hub's clock.
    pub(crate) fn reads_clock(&self) -> bool {
        self.0.text.contains("%today") || self.0.text.contains("%read_at")
    }

    /// Returns those values of the header of a row's file or request that the script reads. The other header values may include
    /// the sender's credentials or other people's data.
    pub(crate) fn used_header_values(&self, row: &Row) -> Map<String, Value> {
        let Some(header) = row.meta.get("header").and_then(Value::as_object) else { return Map::new() };
        let read = self.mapper().ok().and_then(Mapper::header_read);
        let is_named = |name: &str| read.as_ref().map_or_else(|| self.0.text.contains(name), |read| read.contains(name));
        header.iter().filter(|(name, _)| is_named(name.as_str())).map(|(name, text)| (name.clone(), text.clone())).collect()
    }

    /// Returns the compiler's warnings, such as unused results.
    pub fn warnings(&self) -> &[Fault] {
        self.mapper().map_or(&[], Mapper::warnings)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Otherwise a WS-Security password would be stored in every dead letter, visible to anyone who may unmask.
    #[test]
    fn keeps_only_the_header_values_that_the_script_reads() {
        let row = Row {
            object: "PAY".to_owned(),
            origin: String::new(),
            file: String::new(),
            number: 0,
            data: json!({}).into(),
            meta: json!({ "header": { "Password": "secret", "op": "delete" } }).into(),
        };
        for (text, expected) in [
            ("# Password\n. = [%header.op]", json!({ "op": "delete" })),
            ("head = %header\n. = [head.op]", json!({ "op": "delete" })),
            (". = [%today, .op]", json!({})),
        ] {
            let program =
                MappingScript::new(text.to_owned(), "pay.vrl".to_owned(), MapContext::default(), CompileMode::Eager).unwrap();
            assert_eq!(Value::Object(program.used_header_values(&row)), expected, "{text}");
        }
    }
}
