//! Reads opening balances from CSV files as spreadsheets save them.

use std::collections::{BTreeMap, btree_map::Entry};

use csv::StringRecord;
use serde_json::Value;

use crate::{
    BAD_BALANCE_FILE, BAD_BALANCE_ROW, amount_value::amount, eligibility::normalize_id_number, policy::resolve_code,
    processing::fen, repository::usage::YearUsage,
};
use errors::Fault;
use model::china::text;

/// The English and the Chinese name of a column.
type Column = [&'static str; 2];

const ID_NUMBER: Column = ["id_number", "身份证号"];
const SERVICE: Column = ["service", "医疗类别"];
const AID_PAID: Column = ["aid_paid", "已救助金额"];
const DEDUCTIBLE_USED: Column = ["deductible_used", "已用起付线"];
/// Optional. It guards against importing a file into the wrong year.
const YEAR: Column = ["year", "年度"];
const REQUIRED: [Column; 4] = [ID_NUMBER, SERVICE, AID_PAID, DEDUCTIBLE_USED];

/// How many invalid rows of one file are reported: a spreadsheet can damage a whole column at once.
const MAX_FAULTS: usize = 100;
/// How many rows may precede the header, such as a title.
const MAX_TITLE_ROWS: usize = 10;

/// The opening balances of one year.
pub struct Balances {
    pub(super) year: i32,
    /// By ID number and service.
    rows: BTreeMap<(String, String), Balance>,
    files: Vec<String>,
}

struct Balance {
    used: YearUsage,
    /// The index into `files` and the line number, for reporting duplicates.
    origin: (usize, u64),
}

impl Balances {
    /// Creates an empty set of opening balances (aid that patients used in `year` before the hub took over). Importing it
    /// unchanged declares that no aid was paid outside the hub in that year.
    pub fn new(year: i32) -> Self {
        Self { year, rows: BTreeMap::new(), files: Vec::new() }
    }

    /// Parses the CSV `text` of the file `name`, adds its rows to these opening balances, and returns its errors. After any
    /// error the balances must not be imported.
    #[must_use]
    pub fn add_file(&mut self, name: &str, text: &str) -> Vec<Fault> {
        self.files.push(name.to_owned());
        let faults = self.add_rows(&text.replace("\r\n", "\n").replace('\r', "\n")).unwrap_or_else(|fault| vec![fault]);
        faults.into_iter().map(|fault| fault.in_file(name)).collect()
    }

    /// Iterates over the opening balances (usage before the hub took over) as resident ID number, medical service, and the aid
    /// and deductible already used.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str, YearUsage)> {
        self.rows.iter().map(|((number, service), balance)| (number.as_str(), service.as_str(), balance.used))
    }

    fn add_rows(&mut self, text: &str) -> Result<Vec<Fault>, Fault> {
        let (header, rows) = b",\t;"
            .iter()
            .find_map(|separator| split_header(text, *separator))
            .ok_or_else(|| bad_file("no header row was found"))?;
        check_header(&header)?;
        let (mut faults, mut is_empty) = (Vec::new(), true);
        for (line, cells) in rows {
            is_empty = false;
            if let Err(fault) = self.add_row(&header, &cells, line) {
                faults.push(fault.at_row(line));
            }
            if faults.len() == MAX_FAULTS {
                break;
            }
        }
        if is_empty { Err(bad_file("the file has no rows")) } else { Ok(faults) }
    }

    fn add_row(&mut self, header: &StringRecord, cells: &StringRecord, line: u64) -> Result<(), Fault> {
        // An unquoted `1,200.00` would otherwise be read as two amounts.
        if cells.len() != header.len() {
            let fault = Fault::new(BAD_BALANCE_ROW, format!("the row has {} cells", cells.len()));
            return Err(fault.expected(format!("{} cells, like the header", header.len())));
        }
        let cell = |column: Column| positions(header, column).next().and_then(|at| cells.get(at));
        let required = |column: Column| cell(column).unwrap_or_default();
        if cell(YEAR).is_some_and(|year| text::nfkc(year).trim_end_matches('年') != self.year.to_string()) {
            return Err(Fault::new(BAD_BALANCE_ROW, "the row is for another year")
                .at_column(YEAR[0])
                .expected(self.year.to_string()));
        }
        let number = normalize_id_number(required(ID_NUMBER)).map_err(|fault| in_column(fault, ID_NUMBER))?;
        let service = resolve_code("med_service", required(SERVICE), "").map_err(|fault| in_column(fault, SERVICE))?;
        let aid = amount_in_fen(required(AID_PAID), AID_PAID)?;
        let deductible = match required(DEDUCTIBLE_USED) {
            "" => 0,
            given => amount_in_fen(given, DEDUCTIBLE_USED)?,
        };
        match self.rows.entry((number, service)) {
            Entry::Vacant(entry) => {
                entry.insert(Balance { used: YearUsage { aid, deductible }, origin: (self.files.len() - 1, line) });
                Ok(())
            }
            Entry::Occupied(first) => {
                let (file, line) = first.get().origin;
                let message = format!("the same person and service appear at {}:{line}", self.files[file]);
                Err(Fault::new(BAD_BALANCE_ROW, message).hint("give one row with the total of the year"))
            }
        }
    }
}

/// Splits CSV `text` into its header and the non-blank rows below it, each with its line number. The header is the first row
/// with an ID number column, after at most `MAX_TITLE_ROWS` title rows. Returns `None` if this `separator` yields no such row.
fn split_header(text: &str, separator: u8) -> Option<(StringRecord, impl Iterator<Item = (u64, StringRecord)>)> {
    let mut builder = csv::ReaderBuilder::new();
    builder.delimiter(separator).has_headers(false).flexible(true).trim(csv::Trim::All);
    // A flexible reader cannot fail on valid UTF-8 in memory.
    let records = builder.from_reader(text.as_bytes()).into_records().map_while(Result::ok);
    let mut rows =
        records.filter(|cells| cells.iter().any(|cell| !cell.is_empty())).map(move |cells| (line_of(text, &cells), cells));
    let (_, header) = rows.by_ref().take(MAX_TITLE_ROWS + 1).find(|(_, cells)| positions(cells, ID_NUMBER).next().is_some())?;
    Some((header, rows))
}

/// Returns the line number of the CSV record `cells` in `text`, as an editor shows it. The CSV reader's own position is before
/// any empty lines that it skipped.
fn line_of(text: &str, cells: &StringRecord) -> u64 {
    let Some(position) = cells.position() else { return 0 };
    let rest = usize::try_from(position.byte()).ok().and_then(|start| text.get(start..)).unwrap_or_default();
    position.line() + rest.bytes().take_while(|byte| *byte == b'\n').map(|_| 1_u64).sum::<u64>()
}

/// Returns the indexes of the header cells that name this column, with or without the unit `(元)`.
fn positions(header: &StringRecord, column: Column) -> impl Iterator<Item = usize> {
    let names_column = move |cell: &str| {
        let cell = text::nfkc(cell);
        column.iter().any(|name| cell.trim_end_matches("(元)").eq_ignore_ascii_case(name))
    };
    header.iter().enumerate().filter(move |(_, cell)| names_column(cell)).map(|(at, _)| at)
}

fn check_header(header: &StringRecord) -> Result<(), Fault> {
    for column in REQUIRED {
        match positions(header, column).count() {
            0 => return Err(bad_file("a column is missing").at_column(column[0])),
            1 => {}
            _ => return Err(bad_file("a column appears twice").at_column(column[0])),
        }
    }
    Ok(())
}

fn amount_in_fen(cell: &str, column: Column) -> Result<i64, Fault> {
    let fen = fen(amount(&Value::from(cell), "", false).map_err(|fault| in_column(fault, column))?);
    if fen < 0 {
        return Err(Fault::new(BAD_BALANCE_ROW, "the amount is negative").at_column(column[0]).expected("0 or more"));
    }
    Ok(fen)
}

/// Converts the error of one value into a row error that names the column.
fn in_column(fault: Fault, column: Column) -> Fault {
    Fault { expected: fault.expected, ..Fault::new(BAD_BALANCE_ROW, fault.message).at_column(column[0]) }
}

fn bad_file(message: &str) -> Fault {
    let [english, chinese] = [0, 1].map(|language| REQUIRED.map(|column| column[language]).join(","));
    Fault::new(BAD_BALANCE_FILE, message).expected(format!("the header `{english}` or `{chinese}`, and rows below it"))
}
