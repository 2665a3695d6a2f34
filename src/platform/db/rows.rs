//! Batches for the `{rows}` placeholder ([`Rows`]), encoded in the cheapest form for each database.
//!
//! A row of eight short strings costs PostgreSQL 5 µs as JSON and 1 µs as columns, and a record needs about twenty-five rows.
//! SQLite gets its binary JSON, which needs no parsing. The SQL is the same for both and refers to fields as `value ->> 0`,
//! `value ->> 1` and so on.

use std::fmt::Write;

use model::event::{Dataset, DeliveryId, EventId, Occurrence, PartitionKey, PersonKey, System};

/// The separator between the values of a column.
const CELL_SEPARATOR: u8 = 31;
/// The marker for NULL in a column.
const NULL_MARKER: u8 = 30;
/// The prefix of a field reference in a statement.
const FIELD: &str = "value ->> ";

/// The element types of SQLite's JSONB (sqlite.org/jsonb.html). `Text` is a raw string without escapes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Null = 0,
    Int = 3,
    Text = 10,
    Array = 11,
}

/// A batch of rows with the same number of fields, passed as one statement parameter.
#[derive(Debug, Clone, Default)]
pub struct Rows {
    /// All cells, concatenated.
    text: String,
    /// Each cell's type and end offset.
    cells: Vec<(Kind, usize)>,
    width: usize,
}

/// A value or tuple that can be appended to [`Rows`] as one or more fields.
pub trait Cells {
    fn put(&self, rows: &mut Rows);
}

impl Rows {
    /// Appends a row to this batch for a `{rows}` SQL placeholder. A tuple gives one cell per element, and any other value
    /// gives a single cell.
    pub fn push(&mut self, row: impl Cells) {
        let before = self.cells.len();
        row.put(self);
        self.width = self.cells.len() - before;
    }

    pub fn is_empty(&self) -> bool {
        self.cells.is_empty()
    }

    fn end(&mut self, kind: Kind) {
        self.cells.push((kind, self.text.len()));
    }

    fn cell(&self, index: usize) -> (Kind, &str) {
        let (start, (kind, end)) = (index.checked_sub(1).map_or(0, |previous| self.cells[previous].1), self.cells[index]);
        (kind, &self.text[start..end])
    }

    fn each(&self) -> impl Iterator<Item = impl Iterator<Item = (Kind, &str)> + Clone> {
        let firsts = (0..self.cells.len()).step_by(self.width.max(1));
        firsts.map(move |first| (first..first + self.width).map(|index| self.cell(index)))
    }

    /// Encodes the rows for SQLite, as a JSONB array of arrays.
    pub(super) fn jsonb(&self) -> Vec<u8> {
        const HEAD: usize = 5;
        let head = |bytes: &mut Vec<u8>, kind: Kind, length: usize| {
            // The high nibble means that a four-byte length follows. SQLite accepts no longer parameter anyway.
            bytes.push(0xe0 | kind as u8);
            bytes.extend_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
        };
        let size = |(kind, text): (Kind, &str)| if kind == Kind::Null { 1 } else { HEAD + text.len() };
        let length = self.each().map(|row| HEAD + row.map(size).sum::<usize>()).sum();
        let mut bytes = Vec::with_capacity(HEAD + length);
        head(&mut bytes, Kind::Array, length);
        for row in self.each() {
            head(&mut bytes, Kind::Array, row.clone().map(size).sum());
            for (kind, text) in row {
                match kind {
                    Kind::Null => bytes.push(Kind::Null as u8),
                    _ => head(&mut bytes, kind, text.len()),
                }
                bytes.extend_from_slice(text.as_bytes());
            }
        }
        bytes
    }

    /// Encodes the rows for PostgreSQL, as one string per column. Returns `None` if that would be ambiguous: a cell contains
    /// a marker byte, or a column is an empty string, which would decode as no cells.
    pub(super) fn columns(&self) -> Option<Vec<String>> {
        if self.is_empty() || memchr::memchr2(CELL_SEPARATOR, NULL_MARKER, self.text.as_bytes()).is_some() {
            return None;
        }
        let column = |first: usize| {
            let cells = (first..self.cells.len()).step_by(self.width).map(|index| self.cell(index));
            let mut column = String::with_capacity(cells.clone().map(|(_, text)| text.len() + 2).sum());
            for (kind, text) in cells {
                column.push_str(text);
                column.extend((kind == Kind::Null).then_some(char::from(NULL_MARKER)));
                column.push(char::from(CELL_SEPARATOR));
            }
            column.pop();
            (!column.is_empty()).then_some(column)
        };
        (0..self.width).map(column).collect()
    }

    /// Encodes the rows as JSON, the PostgreSQL fallback for [`Self::columns`]. All fields become strings, including numbers.
    pub(super) fn json(&self) -> String {
        let row = |row| Iterator::map(row, |(kind, text)| (kind != Kind::Null).then_some(text)).collect::<serde_json::Value>();
        self.each().map(row).collect::<serde_json::Value>().to_string()
    }
}

/// Rewrites a batch query for SQLite: `{rows}` becomes `jsonb_each($1)`, and `value ->> 0` becomes `value ->> '$[0]'`. The
/// batch is bound as [`Rows::jsonb`] or JSON text. With a bare index, SQLite would build that path for every cell, a third of
/// the cell's cost.
pub(super) fn over_jsonb(sql: &str) -> String {
    replace_numbered(&sql.replace("{rows}", "jsonb_each($1)"), FIELD, |index| format!("{FIELD}'$[{index}]'"))
}

/// Replaces each `mark` that is followed by a number with `with(number)`.
pub(super) fn replace_numbered(sql: &str, mark: &str, with: fn(&str) -> String) -> String {
    let mut parts = sql.split(mark);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |sql, part| match part.split_at(part.bytes().take_while(u8::is_ascii_digit).count()) {
        ("", rest) => sql + mark + rest,
        (number, rest) => sql + with(number).as_str() + rest,
    })
}

/// Rewrites `{rows}` and `value ->> n` in SQL for PostgreSQL, where the batch is bound as `width` column strings
/// ([`Rows::columns`]). The first column is `$1`. The others are numbered after `parameters`, the count of the statement's own
/// parameters.
pub(super) fn over_columns(sql: &str, width: usize, parameters: usize) -> String {
    let mut rows = String::from("(SELECT ");
    for column in 0..width {
        let parameter = if column == 0 { 1 } else { parameters + column };
        let _ = write!(
            rows,
            "unnest((SELECT string_to_array(${parameter}, chr({CELL_SEPARATOR}), chr({NULL_MARKER})))) AS cell_{column}, "
        );
    }
    // The planner estimates 100 rows for this function, as for a JSON batch, and so picks the same plans. For the columns
    // alone it estimates ten and would choose nested loops.
    rows.push_str("jsonb_array_elements('[]') AS nothing) AS t");
    sql.replace(FIELD, "cell_").replace("{rows}", &rows)
}

impl<R: Cells> FromIterator<R> for Rows {
    fn from_iter<I: IntoIterator<Item = R>>(all: I) -> Self {
        let mut rows = Self::default();
        all.into_iter().for_each(|row| rows.push(row));
        rows
    }
}

impl Cells for str {
    fn put(&self, rows: &mut Rows) {
        rows.text.push_str(&super::nul::without_nul(self));
        rows.end(Kind::Text);
    }
}

impl<C: Cells + ?Sized> Cells for &C {
    fn put(&self, rows: &mut Rows) {
        C::put(self, rows);
    }
}

impl<C: Cells> Cells for Option<C> {
    fn put(&self, rows: &mut Rows) {
        match self {
            Some(cell) => cell.put(rows),
            None => rows.end(Kind::Null),
        }
    }
}

macro_rules! cells {
    (texts $($text:ty)*) => {$(impl Cells for $text {
        fn put(&self, rows: &mut Rows) {
            self.as_str().put(rows);
        }
    })*};
    (numbers $($number:ty)*) => {$(impl Cells for $number {
        fn put(&self, rows: &mut Rows) {
            let _ = write!(rows.text, "{self}");
            rows.end(Kind::Int);
        }
    })*};
    (tuples $(($($name:ident $place:tt)*))*) => {$(impl<$($name: Cells),*> Cells for ($($name,)*) {
        fn put(&self, rows: &mut Rows) {
            $(self.$place.put(rows);)*
        }
    })*};
}
cells!(texts String Dataset DeliveryId EventId Occurrence PartitionKey PersonKey System);
cells!(numbers i64 u32 usize);
// A longer row is a tuple of tuples.
cells!(tuples (A 0 B 1) (A 0 B 1 C 2) (A 0 B 1 C 2 D 3) (A 0 B 1 C 2 D 3 E 4) (A 0 B 1 C 2 D 3 E 4 F 5));

/// Transposes per-record lists of versions into rounds: every record's first version, then every second version, and so on.
/// Callers write one round per SQL statement, because a statement can change each row only once.
pub fn rounds<T>(objects: impl IntoIterator<Item = Vec<T>>) -> Vec<Vec<T>> {
    let mut rounds = Vec::<Vec<T>>::new();
    for versions in objects {
        rounds.resize_with(rounds.len().max(versions.len()), Vec::new);
        rounds.iter_mut().zip(versions).for_each(|(round, version)| round.push(version));
    }
    rounds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sqlite_rewrites_indexes_to_paths_and_keeps_names() {
        assert_eq!(
            over_jsonb("SELECT value ->> 0, value ->> 'id' FROM {rows} ORDER BY value ->> 17"),
            "SELECT value ->> '$[0]', value ->> 'id' FROM jsonb_each($1) ORDER BY value ->> '$[17]'"
        );
    }
}
