//! Fuzz targets for every file format, configured as the adapters configure it.

use std::{
    io::{self, Cursor, Read, Seek, SeekFrom},
    sync::Once,
};

use serde_json::Value;

use super::{
    check,
    fixtures::{choose, reader_configs, split},
    write,
};
use errors::Fault;
use formats::{DecodedRow, Input, dbf::memo};

/// Separator between a DBF table and its memo file in a fuzz input.
const MEMOS: &[u8] = b"--fpt--";
/// Maximum number of rows in a round-trip check.
const MAX_ROUND_TRIP_ROWS: usize = 50;

/// Fuzzes the CSV reader, with a write and read round trip.
pub fn csv(bytes: &[u8]) {
    let rows = read("csv", bytes, true);
    assert_round_trip("csv", "encoding = 'UTF-8'\nrow_limit = 10000000", &rows, write::csv);
}

/// Fuzzes the fixed-width reader.
pub fn fixed(bytes: &[u8]) {
    read("fixed", bytes, false);
}

/// Fuzzes the DBF reader. A memo file may follow the separator `--fpt--`.
pub fn dbf(bytes: &[u8]) {
    read("dbf", bytes, true);
}

/// Fuzzes the XLSX reader. The library panics on some corrupt files, which is contained in the reader thread and reported as
/// a file error.
pub fn xlsx(bytes: &[u8]) {
    static QUIET: Once = Once::new();
    QUIET.call_once(|| {
        let others = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if std::thread::current().name() != Some("workbook") {
                others(panic);
            }
        }));
    });
    read("xlsx", bytes, true);
}

/// Fuzzes the XML reader, with a write and read round trip.
pub fn xml(bytes: &[u8]) {
    let rows = read("xml", bytes, true);
    assert_round_trip("xml", "rows = 'list/item'", &rows, write::xml);
}

/// Fuzzes the JSON document reader, with a round trip through NDJSON.
pub fn json(bytes: &[u8]) {
    let rows = read("json", bytes, true);
    assert_round_trip("ndjson", "limit = 10000000", &rows, |rows| Some(write::lines(rows)));
}

/// Fuzzes the NDJSON reader, with a write and read round trip.
pub fn ndjson(bytes: &[u8]) {
    let rows = read("ndjson", bytes, true);
    assert_round_trip("ndjson", "limit = 10000000", &rows, |rows| Some(write::lines(rows)));
}

/// Fuzzes the reader for archives of tables.
pub fn archive(bytes: &[u8]) {
    // The count is not exact, because a member may turn out to be invalid while its rows are read.
    read("archive", bytes, false);
}

/// Returns how many valid rows the fuzz target for a file format, named by `target`, reads from `bytes`. Seeds that are simply
/// rejected give little coverage.
pub fn good_rows(target: &str, bytes: &[u8]) -> usize {
    read(target, bytes, false).len()
}

fn read(target: &str, bytes: &[u8], exact: bool) -> Vec<DecodedRow> {
    let (label, rest) = split(bytes);
    let Some(config) = choose(reader_configs(target), bytes, label, |config| &config.label) else { return Vec::new() };
    let (file, sidecar) = split_memo(rest);
    let open = || -> Box<dyn Input> {
        Box::new(FileWithSidecar { file: Cursor::new(file.to_vec()), sidecar: sidecar.map(<[u8]>::to_vec) })
    };
    check::good(check::format(&*config.format, exact, &open))
}

fn split_memo(bytes: &[u8]) -> (&[u8], Option<&[u8]>) {
    match bytes.windows(MEMOS.len()).position(|window| window == MEMOS) {
        Some(at) => (&bytes[..at], Some(&bytes[at + MEMOS.len()..])),
        None => (bytes, None),
    }
}

/// Writes up to `MAX_ROUND_TRIP_ROWS` of `rows` with `write`, and asserts that the reader for `format`, with the TOML
/// `options`, reads them back unchanged. Does nothing if there are no rows or `write` returns `None`.
fn assert_round_trip(format: &str, options: &str, rows: &[DecodedRow], write: impl Fn(&[DecodedRow]) -> Option<Vec<u8>>) {
    let rows = &rows[..rows.len().min(MAX_ROUND_TRIP_ROWS)];
    let Some(bytes) = write(rows).filter(|_| !rows.is_empty()) else { return };
    let table: toml::Table = options.parse().unwrap_or_default();
    let format = formats::open(format, &table).unwrap_or_else(|faults| panic!("cannot open the round-trip reader: {faults:?}"));
    let read = check::format(&*format, true, &|| Box::new(Cursor::new(bytes.clone())));
    let data = |row: &DecodedRow| Value::clone(&row.data);
    let read: Vec<Result<Value, Vec<Fault>>> =
        read.iter().map(|row| row.as_ref().map(data).map_err(|bad| bad.faults.clone())).collect();
    let expected: Vec<Result<Value, Vec<Fault>>> = rows.iter().map(|row| Ok(data(row))).collect();
    assert_eq!(read, expected, "rows changed in a write and read round trip");
}

/// An in-memory file with an optional sidecar (memo) file.
struct FileWithSidecar {
    file: Cursor<Vec<u8>>,
    sidecar: Option<Vec<u8>>,
}

impl Read for FileWithSidecar {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl Seek for FileWithSidecar {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}

impl Input for FileWithSidecar {
    fn beside(&self, extension: &str) -> io::Result<Option<Box<dyn Input>>> {
        let sidecar = self.sidecar.as_ref().filter(|_| extension == memo::EXTENSION);
        Ok(sidecar.map(|bytes| Box::new(Cursor::new(bytes.clone())) as Box<dyn Input>))
    }
}
