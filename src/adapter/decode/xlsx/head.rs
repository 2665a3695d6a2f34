//! The header of a sheet: the first row that has all columns of the adapter, perhaps together with the row above it.

use calamine::{Cell, DataRef};

use super::{HEADER, Plan};
use crate::decode::{
    csv::{self, header::is_name},
    options,
};
use base::{domain::text::nfkc, error::Fault};

/// Rows above the header: titles, who filled it in.
const TITLE_ROWS: u32 = 30;

/// What was seen while the header is looked for.
#[derive(Default)]
pub struct Search {
    /// The texts of the row before.
    above: Vec<(u32, String)>,
    /// The names of the row most like a header so far, for the fault.
    near: Vec<String>,
}

impl Search {
    /// The columns with their places, if this row is the header.
    ///
    /// # Errors
    /// The header names a column twice.
    pub fn look(&mut self, plan: &Plan, number: u32, cells: &[Cell<DataRef<'_>>]) -> Result<Option<Vec<(u32, String)>>, Fault> {
        if number >= TITLE_ROWS {
            return Ok(None);
        }
        let own = texts(cells);
        let above = std::mem::replace(&mut self.above, own.clone());
        // A title stands alone in its row.
        let upper = || above.iter().filter(|_| above.len() > 1);
        let free = |(at, name): &&(u32, String)| !own.iter().any(|(taken, other)| taken == at || other == name);
        // What the lower line of a header leaves empty was merged with the upper one, or has its name there.
        let mut both: Vec<_> = own.iter().chain(upper().filter(free).filter(|(_, name)| is_name(name))).cloned().collect();
        both.sort();
        let found = count(plan, &both);
        if found < plan.columns.len() {
            if found > plan.columns.iter().filter(|wanted| self.near.contains(wanted)).count() {
                self.near = both.into_iter().map(|(_, name)| name).collect();
            }
            return Ok(None);
        }
        let twice = (1..both.len()).find(|at| both[..*at].iter().any(|(_, name)| *name == both[*at].1));
        if let Some(at) = twice {
            let fault = Fault::new(csv::COLUMNS, "the header names a column twice").at_row(u64::from(number) + 1);
            // In a form the values stand beside their captions: only names of the adapter are told.
            let (place, name) = &both[at];
            return Err(fault.at_column(if plan.columns.contains(name) { name.clone() } else { (place + 1).to_string() }));
        }
        Ok(Some(both))
    }

    /// The faults of a sheet without a header, one for each missing column.
    pub fn missing(&self, plan: &Plan) -> Vec<Fault> {
        let missing = plan.columns.iter().filter(|wanted| !self.near.contains(wanted));
        let near: Vec<&str> = self.near.iter().map(String::as_str).filter(|name| is_name(name)).collect();
        let fault = |wanted: &String| {
            let nearest = options::unknown(HEADER, "column", wanted, &near).hint;
            let fault = Fault::new(HEADER, format!("no row is a header with a column `{wanted}`")).at_column(wanted.clone());
            fault.hint(nearest.unwrap_or_else(|| "compare the sheet with the adapter's `columns`".to_owned()))
        };
        missing.take(20).map(fault).collect()
    }
}

fn count(plan: &Plan, names: &[(u32, String)]) -> usize {
    plan.columns.iter().filter(|wanted| names.iter().any(|(_, name)| name == *wanted)).count()
}

/// Places and texts of the cells that may be names.
fn texts(cells: &[Cell<DataRef<'_>>]) -> Vec<(u32, String)> {
    let mut names: Vec<(u32, String)> = Vec::new();
    for cell in cells {
        let text = match cell.get_value() {
            DataRef::String(text) => nfkc(text).into_owned(),
            DataRef::SharedString(text) => nfkc(text).into_owned(),
            _ => continue,
        };
        if !text.is_empty() && text.len() <= 256 {
            names.push((cell.get_position().1, text));
        }
    }
    names
}
