//! Runs a compiled mapping script on one row or value, supplies its metadata, and enforces step and time limits.

use std::{
    ops::ControlFlow,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::{Duration, Instant},
};

use serde_json::Value as Json;
use time::OffsetDateTime;
use vrl::{
    compiler::{
        Target, TargetValue, TimeZone,
        runtime::{Runtime, Terminate},
        state::RuntimeState,
    },
    value::{ObjectMap, Secrets, Value},
};

use super::{
    ConditionInput, MapContext, Mapped, Mapper, PROGRAM_CRASHED, PROGRAM_RUNAWAY, ROW_TOO_DEEP, Row, convert, data::RowMetadata,
    functions, input, invisible_chars, locate_at_row, output, reference,
};
use errors::Fault;
use model::event::Op;
use model::{china::keyed_hash::KeyedHash, clock};

/// The base step budget of a row. Each value in the row adds [`STEPS_PER_VALUE`], so that long nested lists are allowed.
const BASE_STEPS: u64 = 20_000;
const STEPS_PER_VALUE: u64 = 100;
/// The timeout for one row. The step limit normally ends a loop first, so this only matters on a very slow machine.
const TIME_LIMIT: Duration = Duration::from_secs(2);
/// Number of steps between timeout checks.
const CLOCK_STRIDE: u64 = 256;

/// Gives the row's remarks to each output that does not set `quality` itself.
fn with_remarks(mut result: Value) -> Value {
    let remarks = functions::remarks::take();
    let outputs = match &mut result {
        _ if remarks.is_empty() => &mut [],
        Value::Array(outputs) => outputs.as_mut_slice(),
        output => std::slice::from_mut(output),
    };
    for output in outputs.iter_mut().filter_map(Value::as_object_mut).filter(|output| !output.contains_key("quality")) {
        output.insert("quality".into(), Value::Array(remarks.clone()));
    }
    result
}

/// The timeout of one row. It restarts once on expiry, so that a suspended machine does not cause the row to be rejected.
struct RowTimeout {
    since: Instant,
    is_renewed: bool,
}

impl RowTimeout {
    fn is_expired(&mut self, now: Instant) -> bool {
        if now.duration_since(self.since) <= TIME_LIMIT {
            return false;
        }
        self.since = now;
        std::mem::replace(&mut self.is_renewed, true)
    }
}

/// The VRL runtime of one mapping worker. It is reused for every row and can run any script.
pub struct MapRuntime {
    runtime: Runtime,
    secrets: Secrets,
    metadata_cache: Option<MetadataCache>,
    read_at: Value,
    today: Value,
    zone: TimeZone,
    steps: u64,
}

/// The cached `%` metadata object. Scripts cannot modify it, and rows of one file differ only in their row number.
struct MetadataCache {
    context: Arc<MapContext>,
    row_meta: RowMetadata,
    object: String,
    file: String,
    value: Value,
}

impl MetadataCache {
    fn is_valid_for(&self, context: &Arc<MapContext>, row: &Row) -> bool {
        let same = Arc::ptr_eq(&self.context, context) && Arc::ptr_eq(&self.row_meta, &row.meta);
        same && self.object == row.object && self.file == row.file
    }
}

impl MapRuntime {
    /// Creates a runtime whose `hmac` function uses `hash`. Its clock is fixed at `read_at` until [`MapRuntime::set_clock`]
    /// is called.
    pub fn new(hash: &KeyedHash, read_at: OffsetDateTime) -> Self {
        let mut secrets = Secrets::new();
        secrets.insert(functions::HMAC_SECRET, hash.key_hex());
        // Legacy timestamps are UTC+8 without daylight saving time. `Etc` zone names invert the sign.
        let zone = TimeZone::parse("Etc/GMT-8").unwrap_or_default();
        let engine = Runtime::new(RuntimeState::default());
        let mut runtime =
            Self { runtime: engine, secrets, metadata_cache: None, read_at: Value::Null, today: Value::Null, zone, steps: 0 };
        runtime.set_clock(read_at);
        runtime
    }

    /// Returns the total steps executed by this runtime, a machine-independent measure of work.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// Sets the time that mapping scripts see as `%read_at`, and its date in China as `%today`. Calling it once per batch is
    /// enough.
    pub fn set_clock(&mut self, read_at: OffsetDateTime) {
        self.metadata_cache = None;
        self.read_at = clock::rfc3339(read_at).into();
        self.today = clock::iso_date(clock::in_china(read_at).date()).into();
    }
}

impl Mapper {
    /// Runs the mapping script on one source row and returns the canonical records that it produces. Returns the errors instead
    /// if the script fails or any record is invalid.
    pub fn run(&self, runtime: &mut MapRuntime, row: &Row) -> Result<Vec<Mapped>, Vec<Fault>> {
        let mut outputs =
            self.run_once(runtime, row).or_else(|faults| self.retry_without_invisible_chars(runtime, row, faults))?;
        // A script that does not check for deletions must not store a deleted row again.
        if row.is_deleted() {
            outputs.iter_mut().filter(|output| output.op == Op::Upsert).for_each(|output| output.op = Op::Delete);
        }
        Ok(outputs)
    }

    /// Maps a rejected row again after removing invisible characters from the cells that caused the rejection. Returns the
    /// original `rejection` if there are none to remove, or if removing them changes the records' keys.
    fn retry_without_invisible_chars(
        &self,
        runtime: &mut MapRuntime,
        row: &Row,
        rejection: Vec<Fault>,
    ) -> Result<Vec<Mapped>, Vec<Fault>> {
        let Some(mut clean) = invisible_chars::without_invisible_chars(row, &rejection) else { return Err(rejection) };
        let outputs = loop {
            match self.run_once(runtime, &clean) {
                Ok(outputs) => break outputs,
                Err(faults) => clean = invisible_chars::without_invisible_chars(&clean, &faults).ok_or(faults)?,
            }
        };
        // Other rows may have been accepted with their invisible characters and stored under the uncleaned keys. Check that
        // cleaning keeps the keys.
        runtime.secrets.insert(invisible_chars::LENIENT, "");
        let lenient = self.run_once(runtime, row);
        runtime.secrets.remove(invisible_chars::LENIENT);
        let same = lenient.is_ok_and(|lenient| lenient.iter().map(|one| &one.key).eq(outputs.iter().map(|one| &one.key)));
        if same { Ok(outputs) } else { Err(rejection) }
    }

    fn run_once(&self, runtime: &mut MapRuntime, row: &Row) -> Result<Vec<Mapped>, Vec<Fault>> {
        let mut values = 0;
        let value = convert::row_to_vrl(&row.data, &mut values).ok_or_else(|| too_deep_error(row))?;
        if row.data.cells().is_none()
            && let Some(fault) = reference::unresolved_ref_error(&row.data, &self.program.info().target_queries)
        {
            return Err(vec![locate_at_row(fault, row)]);
        }
        let mut cache = self.metadata_for(runtime, row).ok_or_else(|| too_deep_error(row))?;
        let metadata = std::mem::replace(&mut cache.value, Value::Null);
        let mut target = TargetValue { value, metadata, secrets: std::mem::take(&mut runtime.secrets) };
        let result = self.resolve(runtime, &mut target, BASE_STEPS + STEPS_PER_VALUE * values);
        runtime.secrets = target.secrets;
        cache.value = target.metadata;
        runtime.metadata_cache = Some(cache);
        match result {
            Ok(_) => output::read(with_remarks(target.value), row, &self.context, &self.source),
            Err(fault) => Err(vec![locate_at_row(invisible_chars::add_invisible_char_hint(*fault, row), row)]),
        }
    }

    /// Evaluates the script on `input` instead of a source row, and returns the value of its last expression. Used for the
    /// conditions of supervision (fraud detection) rules.
    ///
    /// # Errors
    /// The script failed or exceeded its limits, or the value is nested too deeply.
    pub fn evaluate(&self, runtime: &mut MapRuntime, input: &ConditionInput) -> Result<Json, Fault> {
        let metadata = Value::Object(ObjectMap::from([("today".into(), runtime.today.clone())]));
        let mut target = input.as_target(metadata, runtime.secrets.clone());
        let result = self.resolve(runtime, &mut target, BASE_STEPS + STEPS_PER_VALUE * input.values()).map_err(|fault| *fault)?;
        convert::to_json(result).map_err(|_| input::too_deep())
    }

    pub(super) fn resolve(&self, runtime: &mut MapRuntime, target: &mut dyn Target, steps: u64) -> Result<Value, Box<Fault>> {
        runtime.runtime.clear();
        functions::remarks::take();
        let zone = runtime.zone;
        let mut timeout = RowTimeout { since: Instant::now(), is_renewed: false };
        let mut remaining = steps;
        let mut control = || {
            remaining = remaining.saturating_sub(1);
            let timed_out = remaining.is_multiple_of(CLOCK_STRIDE) && timeout.is_expired(Instant::now());
            if remaining == 0 || timed_out { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let engine = &mut runtime.runtime;
        let run = AssertUnwindSafe(|| engine.resolve_with_control(target, &self.program, &zone, &mut control));
        let result = catch_unwind(run);
        runtime.steps += steps - remaining;
        match result {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(Terminate::Interrupted)) => Err(Box::new(self.limit_exceeded_error(steps))),
            Ok(Err(Terminate::Abort(error) | Terminate::Error(error))) => Err(Box::new(self.source.run_fault(&error))),
            Err(_) => {
                // The interpreter's state cannot be trusted after a panic.
                runtime.runtime = Runtime::new(RuntimeState::default());
                let fault = Fault::new(PROGRAM_CRASHED, format!("the program `{}` crashed on the row", self.source.file()));
                Err(Box::new(fault.hint("report this bug with the program and a made-up row that reproduces it")))
            }
        }
    }

    fn limit_exceeded_error(&self, steps: u64) -> Fault {
        Fault::new(PROGRAM_RUNAWAY, format!("the program `{}` did not finish", self.source.file()))
            .expected(format!("completion within {steps} steps and {} seconds for this row", TIME_LIMIT.as_secs()))
            .hint("look for nested loops, and iterate only over the row's own lists")
    }

    fn metadata_for(&self, runtime: &mut MapRuntime, row: &Row) -> Option<MetadataCache> {
        let number = Value::Integer(i64::try_from(row.number).unwrap_or(i64::MAX));
        if let Some(mut cache) = runtime.metadata_cache.take().filter(|cache| cache.is_valid_for(&self.context, row)) {
            if let Some(row) = cache.value.as_object_mut().and_then(|metadata| metadata.get_mut("row")) {
                *row = number;
            }
            return Some(cache);
        }
        let mut metadata = ObjectMap::new();
        if let Json::Object(meta) = &*row.meta {
            let mut values = 0;
            for (name, value) in meta {
                metadata.insert(name.as_str().into(), convert::to_vrl(value, &mut values)?);
            }
        }
        metadata.insert("system".into(), self.context.system.as_str().into());
        metadata.insert("object".into(), row.object.as_str().into());
        metadata.insert("file".into(), row.file.as_str().into());
        metadata.insert("row".into(), number);
        // A row replayed from its dead letter carries the clock of its first read.
        metadata.entry("read_at".into()).or_insert_with(|| runtime.read_at.clone());
        metadata.entry("today".into()).or_insert_with(|| runtime.today.clone());
        Some(MetadataCache {
            context: Arc::clone(&self.context),
            row_meta: Arc::clone(&row.meta),
            object: row.object.clone(),
            file: row.file.clone(),
            value: Value::Object(metadata),
        })
    }
}

fn too_deep_error(row: &Row) -> Vec<Fault> {
    let fault =
        Fault::new(ROW_TOO_DEEP, "the row is nested too deeply").expected(format!("at most {} levels", convert::MAX_DEPTH));
    vec![locate_at_row(fault, row)]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A suspended machine must not cause the current row to be rejected.
    #[test]
    fn a_single_stall_does_not_time_out_a_row() {
        let since = Instant::now();
        let mut timeout = RowTimeout { since, is_renewed: false };
        let expired = [1, 600, 601, 603].map(|seconds| timeout.is_expired(since + Duration::from_secs(seconds)));
        assert_eq!(expired, [false, false, false, true]);
    }
}
