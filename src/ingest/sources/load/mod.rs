//! Full loads: a file with every row of a system, after which rows that vanished are deleted.
//!
//! While rows are handed over, the keys of what they became are noted beside the position, in the same transaction
//! ([`book`]). When a full file has been read to its end, [`finish`](adapter::finish) compares: keys that the file did not have and that are
//! older than it have vanished. Few of them become deletions; many, or a file with rows nobody could read, are held
//! until somebody releases or drops the load. A file that fails on its way marks keys and deletes none.

use serde::Deserialize;

use errors::{Code, Fault};
use formats::{
    glob,
    options::{self, OneOrMany},
};
use model::clock;

pub mod back;
pub mod book;
mod damaged;
pub mod gone;
pub mod held;
mod late;
mod notes;

/// A full load is held: too many rows vanished, or some could not be read.
pub const LOAD_HELD: Code = Code::new(3510);

/// Largest share of rows that may vanish when the adapter does not say, in millionths.
const MAX_DROP: i64 = 50_000;

/// Options of an object that belong here.
const OPTIONS: [&str; 4] = ["load", "full", "keys", "max_drop"];

/// A list may be written for the month or year to come. A time beyond this one is a slip, or stands for "no end".
pub fn horizon() -> i64 {
    clock::millis() + 366 * clock::DAY_MS
}

/// Whether an object says anything about loads.
pub fn has_options(object: &toml::Table) -> bool {
    OPTIONS.iter().any(|name| object.contains_key(*name))
}

/// The name under which an object keeps its keys, if it has loads.
pub fn keys_of(object: &str, options: &toml::Table) -> Option<String> {
    Loads::take(object, &mut options.clone()).ok().flatten().map(|loads| loads.keys)
}

/// Takes the options out of a table whose other owners would not know them.
pub fn strip(object: &mut toml::Table) {
    for name in OPTIONS {
        object.remove(name);
    }
}

/// What an object says about its loads.
#[derive(Debug, Clone, PartialEq)]
pub struct Loads {
    /// Objects with the same name share their keys: the full and the delta files of one system.
    pub keys: String,
    /// Share in millionths.
    pub max_drop: i64,
    full: Full,
}

#[derive(Debug, Clone, PartialEq)]
enum Full {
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

impl Loads {
    /// Takes the options out of an object's table; none when it has none of them.
    ///
    /// # Errors
    /// Every wrong value.
    pub fn take(object: &str, table: &mut toml::Table) -> Result<Option<Self>, Vec<Fault>> {
        let own: toml::Table = OPTIONS.iter().filter_map(|name| Some(((*name).to_owned(), table.remove(*name)?))).collect();
        if own.is_empty() {
            return Ok(None);
        }
        let given: Options = options::read(&own)?;
        let full = match (given.load, given.full.map(OneOrMany::into_vec)) {
            (Some(Kind::Full), None) => Full::All,
            (Some(Kind::Delta), None) => Full::None,
            (None, Some(globs)) if !globs.is_empty() && globs.iter().all(|glob| glob::valid_glob(glob)) => Full::Named(globs),
            _ => {
                let fault = options::invalid_option("load", "says which files hold every row of the system");
                let known = "`load = \"full\"`, `load = \"delta\"`, or `full = \"<name of full files with * and ?>\"`";
                return Err(vec![fault.expected(known)]);
            }
        };
        let share = given.max_drop.map_or(Some(MAX_DROP), millionths);
        let Some(max_drop) = share else {
            return Err(vec![options::invalid_option("max_drop", "is no share").expected("a number from 0 to 1, such as 0.05")]);
        };
        Ok(Some(Self { keys: given.keys.unwrap_or_else(|| object.to_owned()), max_drop, full }))
    }

    /// As options of a source without files.
    ///
    /// # Errors
    /// Every wrong value.
    pub fn of_table(object: &str, table: &mut toml::Table) -> Result<Option<Self>, Vec<Fault>> {
        let loads = Self::take(object, table)?;
        if loads.as_ref().is_some_and(|loads| loads.full != Full::All) {
            return Err(vec![
                options::invalid_option("load", "only files come as changes or by their names").expected("`load = \"full\"`"),
            ]);
        }
        Ok(loads)
    }

    /// What is read of a table or polled source day by day.
    pub fn changes(&self) -> Load {
        let (keys, max_drop, file) = (self.keys.clone(), self.max_drop, self.keys.clone());
        Load { keys, max_drop, full: None, was: None, file, dated: None, ended: false, listed: false, has_gaps: false }
    }

    /// Whether a file holds every row.
    pub fn is_full(&self, file: &str) -> bool {
        match &self.full {
            Full::All => true,
            Full::None => false,
            Full::Named(globs) => globs.iter().any(|glob| glob::matches(glob, file)),
        }
    }

    /// Whether some of its files hold changes only.
    pub fn has_deltas(&self) -> bool {
        self.full != Full::All
    }

    /// The load that a file belongs to; `day` is that of its name.
    pub fn of_file(&self, file: &str, digest: &str, day: Option<String>) -> Load {
        let id = &digest[..32.min(digest.len())];
        Load {
            keys: self.keys.clone(),
            max_drop: self.max_drop,
            full: self.is_full(file).then(|| id.to_owned()),
            was: None,
            file: file.to_owned(),
            dated: day.map(|day| Dated { id: id.to_owned(), day }),
            ended: false,
            listed: false,
            has_gaps: false,
        }
    }
}

fn millionths(share: f64) -> Option<i64> {
    (0.0..=1.0).contains(&share).then_some((share * 1e6).round() as i64)
}

/// What a batch of rows is part of.
#[derive(Debug, Clone, PartialEq)]
pub struct Load {
    pub keys: String,
    pub max_drop: i64,
    /// The id of a full load; none for a delta.
    pub full: Option<String>,
    /// Of a full file that is read again: the id that its load had.
    pub was: Option<String>,
    pub file: String,
    /// Of a file with a day in its name, at its first reading.
    pub dated: Option<Dated>,
    /// The batch holds the last row of the file.
    pub ended: bool,
    /// A whole source was gone through and no file of some day: what it does not have is gone, however new it is.
    pub listed: bool,
    /// The source may have more than it gave: its pages broke off or did not come to rest.
    pub has_gaps: bool,
}

/// What is needed to tell that a file comes after a later one.
#[derive(Debug, Clone, PartialEq)]
pub struct Dated {
    /// The id that its load has then.
    pub id: String,
    /// As `20170701` or `201707`.
    pub day: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(text: &str) -> Result<Option<Loads>, Vec<Fault>> {
        Loads::take("GL", &mut text.parse().unwrap())
    }

    #[test]
    fn options_say_which_files_are_full() {
        assert_eq!(take("format = 'csv'").unwrap(), None);
        let full = |text: &str, file: &str| take(text).unwrap().unwrap().of_file(file, "d", None).full.is_some();
        assert!(full("load = 'full'", "x") && !full("load = 'delta'", "x"));
        assert!(full("full = 'GL_full*.csv'", "gl_full_1.csv") && !full("full = 'GL_full*.csv'", "gl_delta_1.csv"));
        let loads = take("load = 'full'\nmax_drop = 0.2\nkeys = 'K'").unwrap().unwrap();
        assert_eq!((loads.max_drop, loads.keys.as_str()), (200_000, "K"));
        assert_eq!(take("load = 'delta'").unwrap().unwrap().keys, "GL");
    }

    #[test]
    fn wrong_options_are_named() {
        for text in
            ["load = 'both'", "max_drop = 0.1", "load = 'full'\nmax_drop = 5.0", "load = 'full'\nfull = 'x'", "full = '../x'"]
        {
            assert!(take(text).is_err(), "{text}");
        }
    }
}
