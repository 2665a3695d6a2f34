//! Full loads: a file with every row of a system, after which the rows that vanished are deleted.
//!
//! Each full load is a generation of its key set. During ingestion, `key_store` marks the keys that it lists, in the same
//! transaction as the position. At its end, the adapter's `finalize_load` deletes the keys that it lacks and restores those that
//! it lists with an older time. If many have vanished, or the file has unreadable rows, the load is held until an operator
//! releases or drops it. A file that fails midway marks keys but deletes none.

use serde::Deserialize;

use crate::{ReadOrder, repository::loads::LoadState};
use errors::{Code, Fault};
use formats::{
    glob,
    options::{self, OneOrMany},
};
use model::clock;

mod batch_keys;
mod damaged_keys;
pub mod held_loads;
pub mod key_store;
pub mod tombstone_outbox;

/// A full load is held: too many rows vanished, or some could not be read.
pub const LOAD_HELD: Code = Code::new(3510);

/// The default for the largest share of rows that may vanish, in millionths.
const MAX_DROP: i64 = 50_000;

/// The object options that configure loads.
const OPTIONS: [&str; 4] = ["load", "full", "keys", "max_drop"];

/// Returns the latest plausible time of a record, in Unix milliseconds: 366 days from now. A file may be written for the coming
/// month or year, but anything later is a typo or means "no end".
fn horizon() -> i64 {
    clock::millis() + 366 * clock::DAY_MS
}

/// Whether a source object's options include any of those that configure full loads and deltas: `load`, `full`, `keys` or
/// `max_drop`.
pub fn has_options(object: &toml::Table) -> bool {
    OPTIONS.iter().any(|name| object.contains_key(*name))
}

/// Returns the name of the key set in which a source object's record keys are stored for detecting deletions: its `keys`
/// option, or else its own name. Returns `None` if its load options are missing or invalid.
pub fn keys_of(object: &str, options: &toml::Table) -> Option<String> {
    LoadConfig::take(object, &mut options.clone()).ok().flatten().map(|loads| loads.keys)
}

/// Returns whether any of the source objects, given by name and options, writes deltas into the key set `keys`.
pub fn has_deltas<'a>(keys: &str, mut objects: impl Iterator<Item = (&'a str, &'a toml::Table)>) -> bool {
    objects.any(|(object, options)| {
        LoadConfig::take(object, &mut options.clone())
            .ok()
            .flatten()
            .is_some_and(|loads| loads.keys == keys && loads.has_deltas())
    })
}

/// Removes the options that configure full loads (`load`, `full`, `keys`, `max_drop`) from a source object's options, for
/// parsers that would reject them as unknown.
pub fn strip(object: &mut toml::Table) {
    for name in OPTIONS {
        object.remove(name);
    }
}

/// The full-load settings of a source object: which of its files contain every row, and how many rows may vanish.
#[derive(Debug, Clone, PartialEq)]
pub struct LoadConfig {
    /// Objects with the same value share their keys, such as the full and delta files of one system.
    pub keys: String,
    /// The largest share of rows that may vanish, in millionths.
    pub max_drop: i64,
    full: FullFiles,
}

#[derive(Debug, Clone, PartialEq)]
enum FullFiles {
    All,
    None,
    Named(Vec<String>),
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Full,
    Delta,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    load: Option<Kind>,
    full: Option<OneOrMany>,
    keys: Option<String>,
    max_drop: Option<f64>,
}

impl LoadConfig {
    /// Removes the full-load options (`load`, `full`, `keys`, `max_drop`) from `table`, the options of the source object named
    /// `object`, and parses them. Returns `None` if it has none.
    ///
    /// # Errors
    /// Returns an error for each invalid value.
    pub fn take(object: &str, table: &mut toml::Table) -> Result<Option<Self>, Vec<Fault>> {
        let extracted: toml::Table = OPTIONS.iter().filter_map(|name| Some(((*name).to_owned(), table.remove(*name)?))).collect();
        if extracted.is_empty() {
            return Ok(None);
        }
        let given: Options = options::read(&extracted)?;
        let full = match (given.load, given.full.map(OneOrMany::into_vec)) {
            (Some(Kind::Full), None) => FullFiles::All,
            (Some(Kind::Delta), None) => FullFiles::None,
            (None, Some(globs)) if !globs.is_empty() && globs.iter().all(|glob| glob::valid_glob(glob)) => {
                FullFiles::Named(globs)
            }
            _ => {
                let fault = options::invalid_option("load", "must specify which files contain every row of the system");
                let expected = "`load = \"full\"`, `load = \"delta\"`, or `full = \"<name of full files with * and ?>\"`";
                return Err(vec![fault.expected(expected)]);
            }
        };
        let share = given.max_drop.map_or(Some(MAX_DROP), millionths);
        let Some(max_drop) = share else {
            return Err(vec![
                options::invalid_option("max_drop", "is not a valid fraction").expected("a number from 0 to 1, such as 0.05"),
            ]);
        };
        Ok(Some(Self { keys: given.keys.unwrap_or_else(|| object.to_owned()), max_drop, full }))
    }

    /// Removes and parses the full-load options like [`Self::take`], for a database table or polled endpoint. Such a source
    /// object may only set `load = "full"`.
    ///
    /// # Errors
    /// Returns an error for each invalid value.
    pub fn of_table(object: &str, table: &mut toml::Table) -> Result<Option<Self>, Vec<Fault>> {
        let loads = Self::take(object, table)?;
        if loads.as_ref().is_some_and(|loads| loads.full != FullFiles::All) {
            return Err(vec![
                options::invalid_option("load", "`load = \"delta\"` and `full` apply only to file sources")
                    .expected("`load = \"full\"`"),
            ]);
        }
        Ok(loads)
    }

    /// Returns the delta load that the batches of a regular poll of a table or endpoint belong to. Such a poll reads only
    /// changes, so missing rows are not deleted.
    pub fn changes(&self) -> Load {
        Load { role: LoadRole::Delta, ..self.of_file(&self.keys, "") }
    }

    /// Whether the file with this name is a full export that contains every row, as opposed to a delta.
    pub fn is_full(&self, file: &str) -> bool {
        match &self.full {
            FullFiles::All => true,
            FullFiles::None => false,
            FullFiles::Named(globs) => globs.iter().any(|glob| glob::matches(glob, file)),
        }
    }

    /// Whether some of the source object's files are deltas, which contain only changes.
    pub fn has_deltas(&self) -> bool {
        self.full != FullFiles::All
    }

    /// Builds the description of the full load or delta that `file` belongs to. Its id is the first 32 characters of `digest`.
    pub fn of_file(&self, file: &str, digest: &str) -> Load {
        Load {
            keys: self.keys.clone(),
            max_drop: self.max_drop,
            id: digest[..32.min(digest.len())].to_owned(),
            role: if self.is_full(file) { LoadRole::Full } else { LoadRole::Delta },
            file: file.to_owned(),
            order: ReadOrder::default(),

            ended: false,
            has_gaps: false,
        }
    }
}

fn millionths(share: f64) -> Option<i64> {
    (0.0..=1.0).contains(&share).then_some((share * 1e6).round() as i64)
}

/// What the rows of a load say about its key set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadRole {
    /// A file with every row.
    Full,
    /// A read of a whole table or endpoint. Any key that it lacks is deleted, however new.
    Scan,
    /// Only changes.
    Delta,
    /// A file that is read again. It deletes nothing, because it no longer shows the current state.
    Reread { is_full: bool },
}

/// The full load or delta that a batch belongs to.
#[derive(Debug, Clone, PartialEq)]
pub struct Load {
    pub keys: String,
    pub max_drop: i64,
    /// The digest of the file or the id of the reread. Empty for a poll.
    pub id: String,
    pub role: LoadRole,
    pub file: String,
    /// The read order of the file, before its first row.
    pub order: ReadOrder,

    /// Whether the batch has the last row of the file.
    pub ended: bool,
    /// Whether the source may have more rows than it returned, because paging was interrupted or the pages kept changing.
    pub has_gaps: bool,
}

impl Load {
    /// Returns whether its rows come from a list of all rows.
    pub fn is_snapshot(&self) -> bool {
        matches!(self.role, LoadRole::Full | LoadRole::Scan | LoadRole::Reread { is_full: true })
    }

    /// Returns `Ended` if this batch has the load's last row, and `Reading` otherwise.
    fn state(&self) -> LoadState {
        if self.ended { LoadState::Ended } else { LoadState::Reading }
    }

    /// Returns the date in the file name as `20170701` or `201707`, or an empty string.
    pub(crate) fn day(&self) -> String {
        self.order.rank.date().map(|date| if date % 100 == 0 { date / 100 } else { date }.to_string()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(text: &str) -> Result<Option<LoadConfig>, Vec<Fault>> {
        LoadConfig::take("GL", &mut text.parse().unwrap())
    }

    #[test]
    fn options_select_which_files_are_full() {
        assert_eq!(take("format = 'csv'").unwrap(), None);
        let full = |text: &str, file: &str| take(text).unwrap().unwrap().of_file(file, "d").is_snapshot();
        assert!(full("load = 'full'", "x") && !full("load = 'delta'", "x"));
        assert!(full("full = 'GL_full*.csv'", "gl_full_1.csv") && !full("full = 'GL_full*.csv'", "gl_delta_1.csv"));
        let loads = take("load = 'full'\nmax_drop = 0.2\nkeys = 'K'").unwrap().unwrap();
        assert_eq!((loads.max_drop, loads.keys.as_str()), (200_000, "K"));
        assert_eq!(take("load = 'delta'").unwrap().unwrap().keys, "GL");
    }

    #[test]
    fn invalid_options_are_rejected() {
        for text in
            ["load = 'both'", "max_drop = 0.1", "load = 'full'\nmax_drop = 5.0", "load = 'full'\nfull = 'x'", "full = '../x'"]
        {
            assert!(take(text).is_err(), "{text}");
        }
    }
}
