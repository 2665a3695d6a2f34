//! Finds the header of a sheet: the first row with all of the adapter's columns, possibly combined with the two rows above
//! it.

use calamine::{Cell, DataRef};

use super::{HEADER, WorkbookOptions};
use crate::{csv, options, required::is_name};
use errors::Fault;
use model::china::text::nfkc;

/// Number of rows searched for the header. Titles and the author's name may precede it.
const TITLE_ROWS: u32 = 30;

/// The indexes and names of a header's columns, from left to right.
pub type HeaderColumns = Vec<(u32, String)>;
type Line = [(u32, String)];

/// The state of the search for a sheet's header row.
#[derive(Default)]
pub struct HeaderSearch {
    /// The strings in the two previous rows, the upper one first.
    above: [HeaderColumns; 2],
    /// The names in the most header-like row so far, for the error message.
    closest: Vec<String>,
}

impl HeaderSearch {
    /// Returns the header's column indexes and names if the sheet row with the zero-based index `number` is the header, alone
    /// or combined with the rows above. Otherwise remembers the row and returns `None`.
    ///
    /// # Errors
    /// The header names a column twice.
    pub fn try_row(
        &mut self,
        plan: &WorkbookOptions,
        number: u32,
        cells: &[Cell<DataRef<'_>>],
    ) -> Result<Option<HeaderColumns>, Fault> {
        if number >= TITLE_ROWS {
            return Ok(None);
        }
        let current = candidate_names(plan, cells);
        let [upper, middle] = std::mem::take(&mut self.above);
        let both = fill_from_above(&middle, &current);
        let candidates = [
            has_all(plan, &current).then(|| both.clone()),
            Some(qualify_duplicates(&middle, &current)),
            combine_lines(&upper, &middle, &current),
        ];
        self.above = [middle, current];
        if let Some(names) =
            candidates.into_iter().flatten().find(|names| has_all(plan, names) && first_duplicate(names).is_none())
        {
            return Ok(Some(names));
        }
        if has_all(plan, &both) {
            return require_unique(plan, number, both).map(Some);
        }
        if count(plan, &both) > plan.columns.iter().filter(|wanted| self.closest.contains(wanted)).count() {
            self.closest = both.into_iter().map(|(_, name)| name).collect();
        }
        Ok(None)
    }

    /// Returns the errors for a sheet in which no header row was found. There is one error for each of the adapter's columns
    /// that the best-matching row lacks, up to 20.
    pub fn missing_column_errors(&self, plan: &WorkbookOptions) -> Vec<Fault> {
        let missing = plan.columns.iter().filter(|wanted| !self.closest.contains(wanted));
        let near: Vec<&str> = self.closest.iter().map(String::as_str).filter(|name| is_name(name)).collect();
        let fault = |wanted: &String| {
            let nearest = options::unknown_name(HEADER, "column", wanted, &near).hint;
            let fault = Fault::new(HEADER, format!("no header row with a column `{wanted}` was found")).at_column(wanted.clone());
            fault.hint(nearest.unwrap_or_else(|| "compare the sheet with the adapter's `columns`".to_owned()))
        };
        missing.take(20).map(fault).collect()
    }
}

/// Returns the column indexes and names if a row below the header is itself a header with all of the adapter's columns. Returns
/// `None` for a data row.
pub fn repeated_header(plan: &WorkbookOptions, cells: &[Cell<DataRef<'_>>]) -> Option<HeaderColumns> {
    // This runs for every row, so rule most out by a single character.
    let first = plan.columns.first()?.chars().next()?;
    let first = [first.to_ascii_lowercase(), first.to_ascii_uppercase()];
    let may_be = cells.iter().filter_map(|cell| string(cell.get_value())).any(|text| text.contains(first));
    may_be.then(|| candidate_names(plan, cells)).filter(|names| has_all(plan, names))
}

/// Returns the header `names` unchanged if no name appears twice. `number` is the header's zero-based row index, for the error.
///
/// # Errors
/// The header names a column twice.
pub fn require_unique(plan: &WorkbookOptions, number: u32, names: HeaderColumns) -> Result<HeaderColumns, Fault> {
    let Some(at) = first_duplicate(&names) else { return Ok(names) };
    let fault = Fault::new(csv::COLUMNS, "the header names a column twice").at_row(u64::from(number) + 1);
    let fault =
        fault.hint(format!("{}. Columns under two different captions are `<caption>/<name>`", csv::header::REPEATED_NAME_HINT));
    // In a form, values are next to their labels. Quote only names from the adapter, since others may be personal data.
    let (index, name) = &names[at];
    Err(fault.at_column(if plan.columns.contains(name) { name.clone() } else { (index + 1).to_string() }))
}

/// Combines a sheet header that spans two or three rows into column indexes and names. The arguments are consecutive rows, from
/// top to bottom. Returns `None` unless the header rows above name a column to the left of the first name in `current`.
pub fn combine_lines(upper: &Line, middle: &Line, current: &Line) -> Option<HeaderColumns> {
    let is_lower = |above: &Line, line: &Line| above.first().zip(line.first()).is_some_and(|(above, line)| above.0 < line.0);
    let above = if is_lower(upper, middle) { qualify_duplicates(upper, middle) } else { middle.to_vec() };
    is_lower(&above, current).then(|| qualify_duplicates(&above, current))
}

/// Fills the empty cells of a header's lower line with the names from the line above, as for merged cells.
fn fill_from_above(above: &Line, current: &Line) -> HeaderColumns {
    // A row with a single value is a title.
    let upper = above.iter().filter(|(_, name)| above.len() > 1 && is_name(name));
    let free = upper.filter(|(at, name)| !current.iter().any(|(taken, other)| taken == at || other == name));
    let mut both: HeaderColumns = current.iter().chain(free).cloned().collect();
    both.sort();
    both
}

/// Merges two header lines like [`fill_from_above`], but prefixes a duplicate name with its group's caption from the line
/// above: `户主/姓名`, `配偶/姓名`.
fn qualify_duplicates(above: &Line, current: &Line) -> HeaderColumns {
    let is_taken = |index: u32| current.iter().any(|(at, _)| *at == index);
    let all: Vec<&str> =
        current.iter().chain(above.iter().filter(|(at, _)| !is_taken(*at))).map(|(_, name)| name.as_str()).collect();
    let mut names = current.to_vec();
    for (at, name) in &mut names {
        if above.len() > 1
            && all.iter().filter(|other| **other == name.as_str()).count() > 1
            && let Some((from, caption)) = above.iter().rfind(|(from, _)| *from <= *at)
            && is_taken(*from)
            && is_name(caption)
        {
            *name = format!("{caption}/{name}");
        }
    }
    fill_from_above(above, &names)
}

fn first_duplicate(names: &Line) -> Option<usize> {
    (1..names.len()).find(|at| names[..*at].iter().any(|(_, name)| *name == names[*at].1))
}

fn has_all(plan: &WorkbookOptions, names: &Line) -> bool {
    count(plan, names) == plan.columns.len()
}

fn count(plan: &WorkbookOptions, names: &Line) -> usize {
    plan.columns.iter().filter(|wanted| names.iter().any(|(_, name)| name == *wanted)).count()
}

fn string<'v>(value: &'v DataRef<'_>) -> Option<&'v str> {
    match value {
        DataRef::String(text) => Some(text.as_str()),
        DataRef::SharedString(text) => Some(*text),
        _ => None,
    }
}

/// Returns the indexes and values of the cells that may be column names.
///
/// A number such as a year counts only if the adapter lists it. A name that differs only in case gets the adapter's spelling.
fn candidate_names(plan: &WorkbookOptions, cells: &[Cell<DataRef<'_>>]) -> HeaderColumns {
    let name = |value: &DataRef<'_>| match value {
        DataRef::Int(number) => Some(number.to_string()).filter(|text| plan.columns.contains(text)),
        DataRef::Float(number) => Some(number.to_string()).filter(|text| plan.columns.contains(text)),
        _ => string(value).map(|text| nfkc(text).into_owned()).filter(|text| !text.is_empty() && text.len() <= 256),
    };
    let mut names: HeaderColumns =
        cells.iter().filter_map(|cell| Some((cell.get_position().1, name(cell.get_value())?))).collect();
    for column in &plan.columns {
        if names.iter().all(|(_, name)| name != column)
            && let Some((_, name)) =
                names.iter_mut().find(|(_, name)| name.eq_ignore_ascii_case(column) && !plan.columns.contains(name))
        {
            name.clone_from(column);
        }
    }
    csv::header::number_repeated_names(names.iter_mut().map(|(_, name)| name), &plan.columns);
    names
}
