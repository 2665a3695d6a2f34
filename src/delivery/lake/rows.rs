//! Converts deliveries to Arrow columns in one pass.
//!
//! A row is fully converted before any cell is appended, so a row with an invalid value is rejected without affecting the
//! columns.

use std::collections::HashMap;

use deltalake_core::arrow::{array::RecordBatch, error::ArrowError};
use serde_json::{Map, Value};

use super::{
    cell::{Builder, Cell, micros, read},
    columns::{Columns, EVENT_COLUMNS, Kind},
    error::TYPE_MISMATCH,
};
use errors::Fault;
use model::{clock, event::Delivery};

/// One millisecond in microseconds: the minimum time between two rows of a subject. Trino reads no finer precision and drops
/// it when merging files.
const MILLISECOND: i64 = 1_000;

/// The column builders of one data file.
pub(super) struct Rows<'c> {
    columns: &'c Columns,
    builders: Vec<Builder>,
    rows: usize,
    /// The `row_taken_at` of the first row, in Unix microseconds.
    began: i64,
    /// The `row_taken_at` of each subject's last row, in Unix microseconds.
    taken: HashMap<String, i64>,
}

impl<'c> Rows<'c> {
    pub(super) fn new(columns: &'c Columns, capacity: usize) -> Self {
        let builders = columns.all().map(|(_, kind)| Builder::new(kind, capacity)).collect();
        let began = i64::try_from(clock::now().unix_timestamp_nanos() / 1_000).unwrap_or_default();
        Self { columns, builders, rows: 0, began, taken: HashMap::with_capacity(capacity) }
    }

    /// Makes the `row_taken_at` timestamp of every row at least `millis` (Unix milliseconds), even if the clock is behind,
    /// because readers order a record's versions by it. Call it before adding the first row.
    pub(super) fn not_before(self, millis: i64) -> Self {
        Self { began: self.began.max(millis.saturating_mul(1_000)), ..self }
    }

    /// Returns a time, in Unix milliseconds, that is later than the write timestamp (`row_taken_at`) of every row added so far.
    /// That holds even for readers that round timestamps up to milliseconds.
    pub(super) fn taken_by(&self) -> i64 {
        self.taken.values().copied().max().unwrap_or(self.began) / MILLISECOND + 2
    }

    pub(super) fn len(&self) -> usize {
        self.rows
    }

    /// Converts one delivery to a lake table row and adds it to the batch being built. Fails without adding anything if the
    /// record cannot be parsed or a value does not fit its column's type.
    ///
    /// # Errors
    /// [`TYPE_MISMATCH`], pointing at the first field that does not fit and listing the others. Nothing is appended then.
    pub(super) fn push(&mut self, delivery: &Delivery) -> Result<(), Box<Fault>> {
        // Parse one record at a time, because a whole batch of JSON trees would take ten times its text size.
        let record: Value = serde_json::from_str(delivery.event.data.record.get()).map_err(|_| {
            Box::new(
                Fault::new(TYPE_MISMATCH, "the record is nested too deeply, or has a number or an escape that cannot be read")
                    .at_pointer("/data/record"),
            )
        })?;
        let mut invalid = InvalidFields::default();
        let mut cells = Vec::with_capacity(self.builders.len());
        let subject = &delivery.event.subject;
        let taken = self.taken.get(subject).map_or(0, |last| last + MILLISECOND).max(self.began + self.rows as i64);
        event_cells(delivery, taken, &mut cells, &mut invalid);
        let extra = record_cells(self.columns, &record, &mut cells, &mut invalid);
        // `extra` is the last event column, and its content is known only after the record is read.
        if let (Some(extra), Some(cell)) = (extra, cells.get_mut(EVENT_COLUMNS.len() - 1)) {
            *cell = Cell::Json(extra);
        }
        if let Some(fault) = invalid.into_fault() {
            return Err(Box::new(fault));
        }
        for (builder, cell) in self.builders.iter_mut().zip(cells) {
            builder.append(cell);
        }
        self.taken.insert(subject.clone(), taken);
        self.rows += 1;
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<RecordBatch, ArrowError> {
        let arrays = self.builders.iter_mut().map(Builder::finish).collect::<Result<Vec<_>, _>>()?;
        RecordBatch::try_new(self.columns.arrow(), arrays)
    }
}

/// The fields of one row that do not fit.
#[derive(Default)]
struct InvalidFields(Vec<(String, Kind)>);

impl InvalidFields {
    fn take<'a>(&mut self, pointer: impl FnOnce() -> String, kind: Kind, value: &'a Value) -> Cell<'a> {
        read(kind, value).unwrap_or_else(|| {
            self.0.push((pointer(), kind));
            Cell::Null
        })
    }

    fn into_fault(self) -> Option<Fault> {
        let (pointer, kind) = self.0.first()?;
        let mut message = "the value does not fit its column in the lake".to_owned();
        if self.0.len() > 1 {
            let others: Vec<_> = self.0[1..].iter().map(|(pointer, kind)| format!("`{pointer}` ({})", kind.expected())).collect();
            message = format!("{message}; nor do {}", others.join(", "));
        }
        let hint = "correct the record at its source, or deliver the field to the lake in plain form (or not at all) and run a \
             backfill. Then discard this delivery";
        Some(Fault::new(TYPE_MISMATCH, message).at_pointer(pointer).expected(kind.expected()).hint(hint))
    }
}

/// Appends the delivery's values for [`EVENT_COLUMNS`] to `cells`, in order. `taken` is the row's `row_taken_at` in Unix
/// microseconds. An unparsable event time is added to `invalid`.
fn event_cells<'a>(delivery: &'a Delivery, taken: i64, cells: &mut Vec<Cell<'a>>, invalid: &mut InvalidFields) {
    let event = &delivery.event;
    // Use the raw suffix of the type, because `merged` and `split` are not record operations but must appear in the row.
    let op = event.kind.rsplit_once('.').map_or("", |(_, op)| op);
    let occurred_at = micros(&event.time).map_or_else(
        || {
            invalid.0.push(("/time".to_owned(), Kind::Time));
            Cell::Null
        },
        Cell::Time,
    );
    let quality = &event.data.quality;
    cells.extend([
        Cell::Text(event.id.as_str()),
        Cell::Text(delivery.id.as_str()),
        Cell::Text(event.system_name()),
        Cell::Text(&event.subject),
        Cell::Text(op),
        occurred_at,
        Cell::Long(event.sequence),
        Cell::Text(&event.division),
        if quality.is_empty() { Cell::Null } else { serde_json::to_string(quality).map_or(Cell::Null, Cell::Json) },
        Cell::Time(taken),
        Cell::Null,
    ]);
}

/// Appends one cell per record column to `cells`, and adds fields that do not fit their column to `invalid`. Returns the fields
/// without a column as JSON text, or `None` if there are none.
fn record_cells<'a>(
    columns: &Columns,
    record: &'a Value,
    cells: &mut Vec<Cell<'a>>,
    invalid: &mut InvalidFields,
) -> Option<String> {
    let Some(record) = record.as_object() else {
        // A record that is not an object has no fields. A delete may carry null, and any other value is kept in `extra`.
        cells.extend(columns.record.iter().map(|_| Cell::Null));
        return (!record.is_null()).then(|| record.to_string());
    };
    let mut extra = Map::new();
    let mut fields = record.iter().peekable();
    for column in &columns.record {
        // Both sides are sorted by name, so a field that comes before this column has no column.
        while let Some((name, value)) = fields.next_if(|(name, _)| **name < column.field) {
            keep(&mut extra, name, value);
        }
        match fields.next_if(|(name, _)| **name == column.field) {
            Some((name, value)) => cells.push(invalid.take(|| format!("/data/record/{name}"), column.kind, value)),
            None => cells.push(Cell::Null),
        }
    }
    fields.for_each(|(name, value)| keep(&mut extra, name, value));
    (!extra.is_empty()).then(|| Value::Object(extra).to_string())
}

fn keep(extra: &mut Map<String, Value>, name: &str, value: &Value) {
    if !value.is_null() {
        extra.insert(name.to_owned(), value.clone());
    }
}
