//! The invariants that fuzz targets assert for every input.

use std::fmt::Debug;

use errors::Fault;
use formats::{BadRow, DecodedRow, Format, Input};
use model::china::resident_id::ResidentId;

/// Maximum number of errors for one input. A row may have one per field, and the widest record has about 2,000 fields.
const MAX_ERRORS: usize = 2_100;
/// Maximum number of bytes kept from a rejected record.
const MAX_RAW_BYTES: usize = 4096;
/// Personal names from samples and tests, which must never appear in an error.
const NAMES: [&str; 4] = ["王建国", "孙玉兰", "金哲洙", "李秀英"];

type Row = Result<DecodedRow, BadRow>;

/// Asserts that two parses of the same bytes gave the same result.
pub fn assert_same<T: PartialEq + Debug>(one: &T, other: &T) {
    assert_eq!(one, other, "two parses of the same bytes differ");
}

/// Asserts that `faults`, the errors for a rejected fuzz input, are a non-empty list of at most `MAX_ERRORS`, each with a code
/// and a message and without personal data.
pub fn faults(faults: &[Fault]) {
    assert!(!faults.is_empty(), "rejected without an error");
    assert!(faults.len() <= MAX_ERRORS, "{} errors for one input", faults.len());
    faults.iter().for_each(fault);
}

pub fn fault(fault: &Fault) {
    let code: u16 = fault.code.to_string().trim_start_matches("CH-").parse().unwrap_or_default();
    assert!((1000..10_000).contains(&code), "an error has no code: {fault}");
    assert!(!fault.message.is_empty(), "{} has an empty message", fault.code);
    let location = &fault.place;
    let texts =
        [Some(&fault.message), fault.expected.as_ref(), fault.hint.as_ref(), location.column.as_ref(), location.pointer.as_ref()];
    for text in texts.into_iter().flatten() {
        assert!(!has_personal_data(text), "{} contains personal data", fault.code);
    }
}

fn has_personal_data(text: &str) -> bool {
    let number = |run: &str| run.len() == 18 && ResidentId::parse(run).is_ok();
    NAMES.iter().any(|name| text.contains(name)) || text.split(|c: char| !c.is_ascii_alphanumeric()).any(number)
}

/// Checks a file reader on one fuzz input, and returns the rows read. It runs `format`'s verification twice and reads the rows
/// twice, each time from a fresh `open()`. Panics if the two runs differ, rows are out of order, or an error is malformed.
///
/// With `exact`, the number of rows must equal the verified count. Pass false for fixed-width files, whose header and trailer
/// records are not counted but may be invalid.
pub fn format(format: &dyn Format, exact: bool, open: &dyn Fn() -> Box<dyn Input>) -> Vec<Row> {
    let verified = format.verify(&mut *open());
    assert_same(&verified, &format.verify(&mut *open()));
    let rows = read(format, open);
    assert_same(&rows, &read(format, open));
    if let Err(errors) = &verified {
        faults(errors);
    }
    match rows {
        Err(errors) => {
            faults(&errors);
            assert!(verified.is_err(), "the file was verified and cannot be opened");
            Vec::new()
        }
        Ok(rows) => {
            if let Ok(counted) = verified {
                let (good, all) = (rows.iter().filter(|row| row.is_ok()).count() as u64, rows.len() as u64);
                let fits = if exact { all == counted } else { good <= counted && counted <= all };
                assert!(fits, "verification counted {counted} rows, but {all} were read, of which {good} are valid");
            }
            rows
        }
    }
}

fn read(format: &dyn Format, open: &dyn Fn() -> Box<dyn Input>) -> Result<Vec<Row>, Vec<Fault>> {
    let mut reader = format.rows(open())?;
    let (mut rows, mut last) = (Vec::new(), (0, 0));
    while let Some(row) = reader.next() {
        let member = reader.member().map_or(0, |(member, _)| member);
        last = assert_row_order(&row, member, last);
        rows.push(row);
    }
    assert!(reader.next().is_none(), "the reader returned a row after the end");
    Ok(rows)
}

/// Asserts that a row is well formed and that its position (archive member index and row number) is after `last`, because a
/// reader resumes from that position. Returns the row's position.
fn assert_row_order(row: &Row, member: u32, last: (u32, u64)) -> (u32, u64) {
    let number = match row {
        Ok(row) => {
            assert!(row.data.is_object(), "a row is not an object");
            row.number
        }
        Err(bad) => {
            faults(&bad.faults);
            assert!(bad.raw.len() <= MAX_RAW_BYTES, "{} bytes were kept from a rejected row", bad.raw.len());
            // An archive member that is rejected as a whole has no row number.
            assert!(
                bad.number == 0 || bad.faults.iter().all(|fault| fault.place.row.is_some()),
                "an error of a rejected row has no row number"
            );
            bad.number
        }
    };
    assert!((member, number) > last || (member > 0 && number == 0), "row {number} comes after {}", last.1);
    (member, number)
}

/// Returns the rows that were decoded successfully.
pub fn good(rows: Vec<Row>) -> Vec<DecodedRow> {
    rows.into_iter().filter_map(Result::ok).collect()
}
