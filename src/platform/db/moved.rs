//! The marker file of a SQLite database that has been transferred to PostgreSQL.

use std::path::PathBuf;

use crate::Error;
use errors::{Code, Fault};
use settings::sqlite;

/// The database could not be moved and nothing was changed, or it has already been moved.
pub const NOT_MOVED: Code = Code::new(8005);

/// Returns the path of the `.moved` file that marks the SQLite database at `url` as transferred to PostgreSQL, whether or not
/// it exists. Returns `None` if the URL names no SQLite file.
pub fn mark(url: &str) -> Option<PathBuf> {
    let file = sqlite::file(url)?;
    // The marker must be found even if the database file is gone.
    let mut name = file.canonicalize().unwrap_or(file).into_os_string();
    name.push(".moved");
    Some(name.into())
}

/// Fails if a `.moved` marker file shows that the SQLite database at `url` was transferred to PostgreSQL.
///
/// # Errors
/// The database has been moved.
pub fn ensure_not_moved(url: &str) -> Result<(), Error> {
    let Some(mark) = mark(url).filter(|mark| mark.exists()) else { return Ok(()) };
    let hint = format!("set `store.url` to the new database, or remove `{}` to go back to the old one", mark.display());
    Err(unfit("this database has moved to PostgreSQL", &hint))
}

pub fn unfit(text: &str, hint: &str) -> Error {
    Error::Incompatible(Box::new(Fault::new(NOT_MOVED, text).hint(hint)))
}
