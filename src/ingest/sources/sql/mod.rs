//! The SQL source: polls database tables by watermark and key, with an overlap window.
//!
//! Timestamps alone are a poor cursor: rows share a second, clocks differ, and a long transaction commits rows older than
//! those already read. Pages are therefore ordered by (watermark, key), and each new poll goes back by `overlap`. Rows
//! already emitted with the same content are deduplicated by a window stored in the position.
//!
//! Rows with a null or future watermark would be read never or on every poll. They are excluded and reported once a day.

use std::time::Instant;

use serde::Deserialize;

use super::{
    ObjectOptions, Source, Sources, build_per_object, row_fingerprints::RowFingerprints, source_options,
    watermark::WatermarkFormat,
};
use crate::load::LoadConfig;
use errors::{Code, Fault};
use formats::options;
use mapping::data::RowData;
use model::event::System;

mod catalogue;
mod children;
mod connection;
mod cursor;
mod dialect;
mod driver;
mod emit;
mod join;
mod list;
pub mod live;
mod native;
mod odbc;
mod order;
mod page_boundary;
mod poll;
mod query;
mod rescan_ranges;
mod sort_profile;
mod table;
#[cfg(test)]
mod tests;
mod touch;

use children::ChildTable;
use connection::Connection;
use dialect::Dialect;
pub use odbc::{ODBC_DRIVER, ODBC_HANGS, ODBC_MISSING};
use table::Table;
use touch::ChildWatermark;

/// A table or column name contains invalid characters.
pub const IDENTIFIER: Code = Code::new(2070);
/// A table or column is not in the database.
pub const TABLE: Code = Code::new(2071);
/// Rows are not read because their watermark is null or in the future, or such rows could not be counted.
pub const UNREADABLE_WATERMARK: Code = Code::new(2072);
/// A page of rows does not advance the cursor.
pub const STUCK: Code = Code::new(2073);
/// The rows of a page have more child rows than the memory limit allows.
pub const TOO_MANY_CHILDREN: Code = Code::new(2074);

/// Maximum rows per page. Their keys become the parameters of one child query, and SQL Server allows 2,100 parameters.
const MAX_PAGE_ROWS: usize = 1024;
/// Maximum size of a row in bytes, including its children.
const ROW_BYTES: usize = 1 << 20;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    url: String,
    dialect: Option<Dialect>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TableOptions {
    table: String,
    columns: Option<Vec<String>>,
    #[serde(default)]
    required_columns: Vec<String>,
    watermark: String,
    watermark_format: Option<WatermarkFormat>,
    overlap: Option<toml::Value>,
    upper: Option<UpperBound>,
    gbk_in_latin1: Option<Vec<String>>,
    children: Option<Vec<toml::Table>>,
    touch: Option<String>,
}

/// The highest watermark that one poll reads, for watermarks that are change counters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum UpperBound {
    /// The greatest watermark at the start of the poll, so that the poll ends even under continuous writes.
    Max,
    /// Just below the oldest uncommitted change, so that everything up to the bound is complete.
    Settled,
}

/// Creates the SQL sources of one system. Defaults are in parentheses.
///
/// The source options are `url`, and `dialect` if neither the URL nor the driver implies it.
///
/// The object options are `table`, `columns` (all), `watermark`, `watermark_format` (`timestamp`), `overlap` (`"5m"`),
/// `upper`, `gbk_in_latin1 = ["column"]`, `children = [{ name, table, on }]` and `touch = "<table>.<column>"`. `overlap` may
/// also be a number of seconds or counter units.
///
/// # Errors
/// Returns an error for each unknown or invalid option.
pub fn open(system: &System, source: &toml::Table, objects: &[ObjectOptions]) -> Result<Sources, Vec<Fault>> {
    let given: Options = source_options(source)?;
    let connection = Connection::new(&given.url, given.dialect).map_err(|fault| vec![fault])?;
    let made = build_per_object(objects, |object| SqlSource::new(system, &connection, object))?;
    Ok(made.into_iter().map(|(name, source)| (name, Box::new(source) as Box<dyn Source>)).collect())
}

/// The source that polls one table together with its child tables.
struct SqlSource {
    system: System,
    object: String,
    key: Vec<String>,
    name: String,
    columns: Vec<String>,
    /// The columns that the mapping program reads.
    required: Vec<String>,
    watermark: String,
    kind: WatermarkFormat,
    overlap: i64,
    upper: Option<UpperBound>,
    gbk: Vec<String>,
    children: Vec<ChildTable>,
    touch: Option<ChildWatermark>,
    loads: Option<LoadConfig>,
    /// Whether the table is being listed once for a full load instead of polled.
    is_list: bool,
    connection: Connection,
    /// The table's definition from the catalog. It is reloaded at the start of each poll and after a failure.
    table: Option<Table>,
    /// The previous definition, kept so that its known sort order can be reused.
    previous_table: Option<Table>,
    /// Whether the last read left more rows, so that a poll is in progress.
    is_mid_poll: bool,
    /// The earliest time at which a text watermark column is checked again for unorderable timestamps.
    check_at: Option<Instant>,
    /// The current page size. It is halved when a page has too many children, and then grows again.
    page_rows: usize,
    fingerprints: RowFingerprints,
}

impl SqlSource {
    fn new(system: &System, connection: &Connection, object: &ObjectOptions) -> Result<Self, Vec<Fault>> {
        let mut table = object.source_specific();
        let loads = LoadConfig::of_table(&object.name, &mut table)?;
        let given: TableOptions = options::read(&table)?;
        let mut faults = Vec::new();
        let kind = given.watermark_format.unwrap_or(WatermarkFormat::Timestamp);
        let overlap = overlap(kind, given.overlap.as_ref()).unwrap_or_else(|fault| {
            faults.push(fault);
            0
        });
        let mut children = Vec::new();
        for child in given.children.iter().flatten() {
            match ChildTable::new(child) {
                Ok(child) => children.push(child),
                Err(more) => faults.extend(more),
            }
        }
        let touch = given.touch.as_deref().map(|touch| ChildWatermark::new(touch, &children)).transpose();
        let touch = touch.unwrap_or_else(|fault| {
            faults.push(fault);
            None
        });
        let columns = given.columns.unwrap_or_default();
        let gbk = given.gbk_in_latin1.unwrap_or_default();
        faults.extend(check_gbk(&gbk, object.key.iter().chain([&given.watermark])));
        if given.upper == Some(UpperBound::Settled) {
            faults.extend(check_settled(connection, kind));
        }
        faults.extend(check_name("table", &given.table, true));
        for name in columns.iter().chain([&given.watermark]).chain(&object.key).chain(&gbk) {
            faults.extend(check_name("column", name, false));
        }
        faults.extend(check_key(&object.key));
        if !faults.is_empty() {
            return Err(faults);
        }
        Ok(Self {
            system: system.clone(),
            object: object.name.clone(),
            key: object.key.clone(),
            name: given.table,
            columns,
            required: given.required_columns,
            watermark: given.watermark,
            kind,
            overlap,
            upper: given.upper,
            gbk,
            children,
            touch,
            loads,
            is_list: false,
            connection: connection.clone(),
            table: None,
            previous_table: None,
            is_mid_poll: false,
            page_rows: MAX_PAGE_ROWS,
            check_at: None,
            fingerprints: RowFingerprints::default(),
        })
    }
}

/// Returns an error if no key columns are configured. Paging needs them to order rows with equal watermarks.
fn check_key(key: &[String]) -> Option<Fault> {
    let message = "must list the columns that identify a row, which paging needs for rows with equal watermarks";
    key.is_empty().then(|| options::invalid_option("key", message))
}

/// Checks that the option `upper = "settled"`, which reads only up to the last committed counter value, can be used. Returns an
/// error if the database cannot report that value, or if the watermark is a time. Read as a time, the value would lie in 1970
/// and no row would be read.
fn check_settled(connection: &Connection, kind: WatermarkFormat) -> Option<Fault> {
    if !connection.detects_dialect && connection.dialect.committed_counter_sql().is_none() {
        return Some(settled_unsupported_error());
    }
    (!kind.is_counter()).then(|| {
        options::invalid_option("upper", "`settled` requires a watermark that is a change counter")
            .expected("`integer` or `rowversion` as `watermark_format`")
            .hint("with any other watermark, omit `upper` and use `overlap` to catch late commits")
    })
}

fn settled_unsupported_error() -> Fault {
    let fault = options::invalid_option("upper", "this database does not report which changes are still uncommitted");
    fault
        .expected("`max`, or no `upper` and an `overlap`")
        .hint("PostgreSQL and compatible databases do. When using ODBC, set `dialect` for them")
}

/// Returns whether a polled table's `options` declare its watermark column a change counter instead of a time.
pub fn has_counter(options: &toml::Table) -> bool {
    options
        .get("watermark_format")
        .and_then(|format| WatermarkFormat::deserialize(format.clone()).ok())
        .is_some_and(WatermarkFormat::is_counter)
}

/// Parses the `overlap` option into watermark units: milliseconds or counts.
fn overlap(kind: WatermarkFormat, given: Option<&toml::Value>) -> Result<i64, Fault> {
    let invalid = || {
        options::invalid_option("overlap", "is not a valid length for this watermark")
            .expected("for example `\"5m\"`, or a number of units")
    };
    match (kind, given) {
        (WatermarkFormat::Text, None) => Ok(0),
        (WatermarkFormat::Text, Some(_)) => {
            Err(options::invalid_option("overlap", "does not apply to a watermark of format `text`, so omit it"))
        }
        (_, None) if kind.is_counter() => Ok(1000),
        (_, Some(toml::Value::Integer(count))) if kind.is_counter() && *count >= 0 => Ok(*count),
        (_, Some(_)) if kind.is_counter() => Err(invalid()),
        (_, None) => Ok(300_000),
        (_, Some(toml::Value::Integer(seconds))) if (0..=86_400 * 31).contains(seconds) => Ok(seconds * 1000),
        (_, Some(toml::Value::String(text))) => options::parse_duration_millis(text).ok_or_else(invalid),
        (_, Some(_)) => Err(invalid()),
    }
}

fn check_name(kind: &str, name: &str, schema: bool) -> Option<Fault> {
    let fault = || Fault::new(IDENTIFIER, format!("`{}` is not a valid {kind} name", name.escape_debug()));
    (!dialect::valid_identifier(name, schema))
        .then(|| fault().expected("a name without quotes, square or curly brackets, `;`, `?` and `\\`"))
}

/// Returns an error if `gbk`, the `gbk_in_latin1` option, names a key, watermark or join column in `compared`. These are
/// compared in the database, which sees only their bytes.
fn check_gbk<'a>(gbk: &[String], compared: impl IntoIterator<Item = &'a String>) -> Option<Fault> {
    let wrong = compared.into_iter().find(|name| gbk.contains(name))?;
    Some(options::invalid_option("gbk_in_latin1", format!("`{wrong}` is compared in the database and cannot be recoded")))
}

fn text(row: &RowData, column: &str) -> String {
    row.text(column).unwrap_or_default().to_owned()
}
