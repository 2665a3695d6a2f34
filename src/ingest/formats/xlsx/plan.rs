//! The options of the workbook decoder: which sheets and columns to read, and the size limits.

use serde::Deserialize;

use crate::{charset::Charset, inflate, options, required::RequiredColumns};
use errors::Fault;
use model::china::text::nfkc;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Options {
    pub sheet: Option<toml::Value>,
    pub columns: Option<Vec<String>>,
    #[serde(default)]
    pub required_columns: RequiredColumns,
    /// The object's key columns.
    pub key: Option<Vec<String>>,
    /// The columns that the adapter ignores for this object.
    pub ignore: Option<Vec<String>>,
    pub text: Option<Vec<String>>,
    pub dates: Option<Vec<String>>,
    pub merged: Option<String>,
    pub encoding: Option<String>,
    pub row_limit: Option<usize>,
    pub file_limit: Option<u64>,
    pub inflated_limit: Option<u64>,
    pub ratio_limit: Option<u64>,
    pub entry_limit: Option<usize>,
    pub cell_limit: Option<u64>,
    pub last_row: Option<u64>,
    pub last_column: Option<u64>,
    pub string_limit: Option<u64>,
    pub attribute_limit: Option<usize>,
}

/// The size limits of a workbook.
#[derive(Debug, Clone)]
pub(super) struct Limits {
    pub file: u64,
    pub container: inflate::Limits,
    pub cells: u64,
    pub last_row: u64,
    pub last_column: u64,
    pub strings: u64,
    pub attributes: usize,
    /// Maximum bytes of text in one row.
    pub row: usize,
}

impl Limits {
    pub fn of(given: &Options) -> Self {
        let total = given.inflated_limit.unwrap_or(64 << 20);
        let container = inflate::Limits {
            entries: given.entry_limit.unwrap_or(1000),
            entry: total,
            total,
            ratio: given.ratio_limit.unwrap_or(100),
        };
        let cells = given.cell_limit.unwrap_or(1_000_000);
        Self {
            file: given.file_limit.unwrap_or(16 << 20),
            container,
            cells,
            last_row: given.last_row.unwrap_or(100_000),
            last_column: given.last_column.unwrap_or(256),
            // Each cell may have its own string.
            strings: given.string_limit.unwrap_or_else(|| cells.max(500_000)),
            attributes: given.attribute_limit.unwrap_or(64),
            row: given.row_limit.unwrap_or(64 * 1024),
        }
    }

    /// Returns the size in bytes above which a cell's text is discarded before the workbook is loaded: the row limit, but at
    /// least 64 KiB. The minimum is needed because at that stage the cell's formula and whitespace count too.
    pub fn cell_text(&self) -> usize {
        self.row.max(64 * 1024)
    }
}

/// The selection of the sheets to read.
#[derive(Debug, Clone)]
pub(super) enum SheetSelector {
    /// The sheet with this 1-based number, in workbook order.
    Number(usize),
    Named(String),
    /// All sheets whose names match this glob. They are read as one object.
    Like(String),
}

/// The declared content type of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ColumnKind {
    Any,
    /// Long numbers that must be stored as text, such as ID numbers.
    Text,
    /// Dates. Numbers are date serials even if the cell has no date format.
    Date,
}

/// The validated options for reading a workbook.
#[derive(Debug, Clone)]
pub(super) struct WorkbookOptions {
    pub sheet: SheetSelector,
    /// The required header names, normalized with [`nfkc`].
    pub columns: Vec<String>,
    pub required: RequiredColumns,
    /// The columns that identify a row, if known.
    pub key: Vec<String>,
    /// Ignored columns. Unreadable cells in them count as empty.
    pub ignored: Vec<String>,
    pub text: Vec<String>,
    pub dates: Vec<String>,
    pub fill_merged: bool,
    /// The configured encoding of an `.xls` from before Excel 97.
    pub charset: Option<Charset>,
    pub limits: Limits,
}

impl WorkbookOptions {
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        let given: Options = options::read(table)?;
        let mut faults = Vec::new();
        let limits = Limits::of(&given);
        let sheet = parse_sheet_selector(given.sheet).unwrap_or_else(|fault| {
            faults.push(fault);
            SheetSelector::Number(1)
        });
        let names = |list: Option<Vec<String>>| -> Vec<String> {
            list.unwrap_or_default().iter().map(|name| nfkc(name).into_owned()).collect()
        };
        let (columns, text, dates) = (names(given.columns), names(given.text), names(given.dates));
        let (key, mut ignored) = (names(given.key), names(given.ignore));
        ignored.retain(|name| [&columns, &key, &text, &dates].iter().all(|declared| !declared.contains(name)));
        if columns.is_empty() {
            faults.push(
                options::invalid_option("columns", "required, because the header row is found by its column names")
                    .expected("at least one name"),
            );
        }
        if !matches!(given.merged.as_deref(), None | Some("fill" | "first")) {
            faults.push(options::invalid_option("merged", "unknown value").expected("`fill` or `first`"));
        }
        let fill_merged = given.merged.as_deref() == Some("fill");
        let charset = given.encoding.and_then(|name| Charset::from_name(Some(&name)).map_err(|fault| faults.push(fault)).ok());
        if faults.is_empty() {
            Ok(Self { sheet, columns, required: given.required_columns, key, ignored, text, dates, fill_merged, charset, limits })
        } else {
            Err(faults)
        }
    }

    pub fn kind(&self, column: &str) -> ColumnKind {
        let has = |list: &[String]| list.iter().any(|name| name == column);
        match (has(&self.text), has(&self.dates)) {
            (true, _) => ColumnKind::Text,
            (_, true) => ColumnKind::Date,
            _ => ColumnKind::Any,
        }
    }
}

pub(super) fn parse_sheet_selector(sheet: Option<toml::Value>) -> Result<SheetSelector, Fault> {
    match sheet {
        None => Ok(SheetSelector::Number(1)),
        Some(toml::Value::String(name)) if name.contains(['*', '?']) => Ok(SheetSelector::Like(nfkc(&name).into_owned())),
        Some(toml::Value::String(name)) => Ok(SheetSelector::Named(nfkc(&name).into_owned())),
        Some(toml::Value::Integer(number)) if number > 0 => {
            Ok(SheetSelector::Number(usize::try_from(number).unwrap_or(usize::MAX)))
        }
        Some(_) => Err(options::invalid_option("sheet", "must be a sheet name or a number starting at 1")),
    }
}
