//! Finds the CSV header: the first record with all of the adapter's columns. It may follow title lines and span two lines.

use crate::required::{MAX_HEADER_ERRORS, is_name};
use std::collections::{HashMap, HashSet};

use super::{
    COLUMNS, Csv,
    record::{self, Records},
};
use crate::{EMPTY, charset::CharsetDetector, options, read_failed_error};
use errors::Fault;
use model::china::text::nfkc;

/// Maximum number of lines above the header, such as titles and the author's name.
const MAX_TITLE_LINES: usize = 30;
/// Delimiters to try if the configured one does not yield the header.
const DELIMITERS: [u8; 4] = *b",\t;|";

/// Normalizes a column name for comparison (NFKC, then lowercase).
pub(super) fn normalize_name(name: &str) -> String {
    nfkc(name).to_lowercase()
}

impl Csv {
    /// Reads up to and including the header, which is the first CSV record that has all of the configured `columns`, and
    /// returns the file's column names. For a file without a header, reads nothing and returns `columns`.
    pub(super) fn read_header(&self, records: &mut Records) -> Result<Vec<String>, Vec<Fault>> {
        if !self.header {
            records.width = self.columns.len();
            return Ok(self.columns.clone());
        }
        let (mut nearest, mut above, mut detector) = (None, Vec::new(), CharsetDetector::default());
        for _ in 0..=MAX_TITLE_LINES {
            let Some(record) = records.next().map_err(|error| vec![read_failed_error(&error)])? else { break };
            detector.observe_row(records.charset, record.number, &record.bytes);
            let text = records.charset.decode(&record.bytes).map_err(|fault| vec![fault.at_row(record.number)])?.into_owned();
            let names = record::fields(text.clone(), self.delimiter, 16);
            let names =
                self.apply_declared_spelling(names.iter().map(|name| name.unwrap_or_default().trim().to_owned()).collect());
            let columns = merge_header_lines(&above, &names);
            let faults = self.header_faults(&columns, record.number);
            if faults.is_empty() {
                records.width = columns.len();
                return Ok(columns);
            }
            if let Some((delimiter, columns)) = self.try_other_delimiters(&text) {
                (records.delimiter, records.width) = (delimiter, columns.len());
                return Ok(columns);
            }
            let matched = self.columns.iter().filter(|needed| columns.contains(needed)).count();
            if nearest.as_ref().is_none_or(|(best, _)| matched > *best) {
                nearest = Some((matched, faults));
            }
            if self.columns.is_empty() {
                break;
            }
            above = names;
        }
        // UTF-8 often decodes as valid GB18030, and then no Chinese column name matches.
        if let Some(fault) = detector.mismatch_error(records.charset).filter(|_| self.columns.iter().any(|name| !name.is_ascii()))
        {
            return Err(vec![fault]);
        }
        let empty = || vec![Fault::new(EMPTY, "the file is empty").expected("a header line")];
        Err(nearest.map_or_else(empty, |(_, faults)| faults))
    }

    /// Replaces header names with their spelling in the adapter's `columns` option if they differ only in case or character
    /// width.
    fn apply_declared_spelling(&self, mut names: Vec<String>) -> Vec<String> {
        for column in &self.columns {
            if !names.contains(column)
                && let Some(name) = names.iter_mut().find(|name| normalize_name(name) == normalize_name(column))
            {
                name.clone_from(column);
            }
        }
        number_repeated_names(names.iter_mut(), &self.columns);
        names
    }

    /// Tries the other common delimiters on a line, and returns the delimiter and names if that gives a valid header. Users
    /// sometimes save the same rows with another delimiter.
    fn try_other_delimiters(&self, text: &str) -> Option<(u8, Vec<String>)> {
        let names = |delimiter: u8| {
            let names = record::fields(text.to_owned(), delimiter, 16);
            self.apply_declared_spelling(names.iter().map(|name| name.unwrap_or_default().trim().to_owned()).collect())
        };
        let others = DELIMITERS.into_iter().filter(|other| *other != self.delimiter && !self.columns.is_empty());
        others.map(|other| (other, names(other))).find(|(_, names)| names.len() > 1 && self.header_faults(names, 0).is_empty())
    }

    fn header_faults(&self, columns: &[String], row: u64) -> Vec<Fault> {
        // If the header is missing, this line holds personal data. Never quote a line that has none of the expected columns.
        let is_header = self.columns.iter().any(|needed| columns.contains(needed));
        if is_header && columns.iter().any(|name| name.replace("\r\n", "").contains('\r')) {
            let fault = Fault::new(COLUMNS, "the header ends with CR, but the following lines end with LF").at_row(row);
            return vec![fault.hint("save the file again with consistent line endings")];
        }
        let known: Vec<&str> = columns.iter().map(String::as_str).filter(|name| is_header && is_name(name)).collect();
        let mut faults = Vec::new();
        for needed in self.columns.iter().filter(|needed| !columns.contains(needed)) {
            let fault = Fault::new(COLUMNS, format!("the header has no column `{needed}`")).at_row(row).at_column(needed.clone());
            let nearest = options::unknown_name(COLUMNS, "column", needed, &known).hint;
            faults.push(fault.hint(nearest.unwrap_or_else(|| "compare the first line of the file with `columns`".to_owned())));
        }
        let mut seen = HashSet::new();
        // Spreadsheets write empty trailing columns. Unnamed columns are never used, so they may repeat.
        for (at, name) in columns.iter().enumerate().filter(|(_, name)| !name.is_empty() && !seen.insert(name.as_str())) {
            let shown = if self.columns.contains(name) { format!("column `{name}`") } else { "a column".to_owned() };
            let fault = Fault::new(COLUMNS, format!("the header names {shown} twice")).hint(REPEATED_NAME_HINT);
            faults.push(fault.at_row(row).at_column((at + 1).to_string()));
        }
        faults.truncate(MAX_HEADER_ERRORS);
        faults
    }
}

/// Merges a two-line header with merged cells: an empty name in `names` is taken from the line above.
pub fn merge_header_lines(above: &[String], names: &[String]) -> Vec<String> {
    // A line with a single value is a title, not part of the header.
    let header = above.iter().filter(|name| !name.is_empty()).count() > 1;
    let name = |(at, name): (usize, &String)| match above.get(at) {
        Some(upper) if header && name.is_empty() && is_name(upper) && !names.contains(upper) => upper.clone(),
        _ => name.clone(),
    };
    names.iter().enumerate().map(name).collect()
}

/// Renames the second, third and later column of a name to `name#2`, `name#3` and so on, where `declared` lists that name.
pub(crate) fn number_repeated_names<'a>(names: impl Iterator<Item = &'a mut String>, declared: &[String]) {
    let mut counts = HashMap::<String, usize>::new();
    for name in names.take_while(|_| declared.iter().any(|column| column.contains('#'))) {
        let count = counts.entry(name.clone()).or_default();
        *count += 1;
        let numbered = format!("{name}#{count}");
        if *count > 1 && declared.contains(&numbered) {
            *name = numbered;
        }
    }
}

/// The hint for a header that names a column twice.
pub(crate) const REPEATED_NAME_HINT: &str = "list the second column as `<name>#2` in `columns`. If two lists stand side by side, \
    the script must make a record of each half";
