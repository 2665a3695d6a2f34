//! [`Source`]: reads batches of raw rows from one legacy system, each with a position to resume from.
//!
//! Each kind of source is one module here and one match arm in [`open`]. Push sources do not implement [`Source`]. Their
//! routes ([`http_push`]) pass batches to an [`http_push::Intake`].

use std::{collections::BTreeMap, path::PathBuf};

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;

use db::Store;
use errors::{Code, Fault};
use formats::options;
use mapping::Row;
use model::event::System;

mod batch;
pub mod file;
pub mod http_pull;
pub mod http_push;
pub mod live;
pub mod load;
pub mod login_backoff;
mod object_sample;
pub mod queue;
pub mod repository;
mod row_fingerprints;
pub mod secrets;
pub mod soap;
pub mod sql;
mod watermark;
mod web;
mod window;

pub use batch::{BadRow, Batch, Position, ReadOrder, first_read_clock};
pub use formats::xml::PATH as NO_ROWS;
pub use web::{client::check_certificate, sweep::BELOW_TOTAL};

/// The source is unavailable. It is retried on schedule.
pub const UNREACHABLE: Code = Code::new(2001);
/// The source returned an error that a retry cannot fix (bad credentials, missing table, wrong protocol).
pub const REFUSED: Code = Code::new(2002);

/// The kind of a source is not known.
pub const UNKNOWN_KIND: Code = Code::new(2005);

/// The valid values of `kind`.
pub const KINDS: [&str; 7] = ["sql", "file", "http_pull", "http_push", "soap", "amqp", "kafka"];

/// A failure of a whole source, as opposed to an error in one row.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Unreachable(Fault),
    #[error("{0}")]
    Refused(Fault),
    /// A reread cannot continue until the regular poll has run.
    #[error("{0}")]
    AwaitsPoll(Fault),
}

impl Error {
    pub fn fault(self) -> Fault {
        let (Self::Unreachable(fault) | Self::Refused(fault) | Self::AwaitsPoll(fault)) = self;
        fault
    }
}

/// A pollable reader for one source object (table, file pattern or endpoint) of a legacy system.
#[async_trait]
pub trait Source: Send {
    /// Reads at most `max` rows after `position`. Reading again from the same position gives the same rows in the same order,
    /// as far as the legacy system allows.
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, Error>;

    /// Reads up to `max` rows from the beginning, as a preview.
    async fn preview(&mut self, max: usize) -> Result<Batch, Error> {
        self.read(&Position::default(), max).await
    }

    /// Tells the source that the following reads must list everything that it has, for detecting deletions. Records that it
    /// then neither returns nor reports as [present](Batch::present) are deleted.
    fn begin_list(&mut self) {}

    /// Returns the position from which to reread all changes since a time or a value of the source's counter. Returns `None` if
    /// the source cannot interpret `since`.
    ///
    /// `poll_position` is the position of the regular poll, which shows the source's time format.
    fn since(&self, since: &str, poll_position: &Position) -> Option<Position> {
        let _ = (since, poll_position);
        None
    }

    /// Returns a row's watermark (the change time or counter by which the source is polled), in milliseconds or counter units.
    /// Returns `None` if the source is not polled that way.
    fn watermark_of(&self, row: &Row) -> Option<i64> {
        let _ = row;
        None
    }

    /// Returns the watermark (change time or counter) below which a poll at `poll_position` no longer reads rows, or `None` if
    /// the source has no such bound.
    fn reached(&self, poll_position: &Position) -> Option<i64> {
        let _ = poll_position;
        None
    }

    /// Tells the source that its last batch and `position` are committed. A file source may now archive or quarantine the files
    /// that it finished.
    async fn stored(&mut self, position: &Position) -> Result<(), Error> {
        let _ = position;
        Ok(())
    }

    /// Releases the source's buffers and reserved memory, which other sources may be waiting for. Called when the source will
    /// not be read for a while.
    fn release_memory(&mut self) {}

    /// Tells the source that the reread that its last batch asked for (`Batch::reread_from`) has been queued in the database.
    fn reread_requested(&mut self) {}

    /// Moves archived files that the database does not know, as after a restore, back to where the regular poll finds them.
    /// Only for a [reread](open_for_reread) source. It yields no rows and is idempotent.
    async fn requeue_unknown_files(&mut self) -> Result<(), Error> {
        Ok(())
    }

    /// Returns whether, after this source failed with `error`, the adapter's later source objects that feed the same datasets
    /// must be skipped in this poll, so that they do not overtake its records.
    fn blocks_later_objects(&self, error: &Error) -> bool {
        let _ = error;
        false
    }

    /// Returns and clears the reason why the source skipped data since the last call, or `None` if it skipped nothing. Retrying
    /// sooner would not help, so an operator has to act.
    fn take_skip_reason(&mut self) -> Option<Fault> {
        None
    }

    /// Returns and clears the name of another source object of the adapter that must be read before this source continues, or
    /// `None` if this source is not waiting for one.
    fn take_yielded_to(&mut self) -> Option<String> {
        None
    }

    /// Sets the token that cancels waits for incomplete files. A cancelled read returns without that file.
    fn stop_with(&mut self, cancel: &CancellationToken) {
        let _ = cancel;
    }
}

/// The parts of an adapter's `[[object]]` table that its source needs.
#[derive(Debug, Clone, Default)]
pub struct ObjectOptions {
    pub name: String,
    /// The columns that identify a row at its source.
    pub key: Vec<String>,
    /// The rest of the object's table. It may still contain mapping options such as `program` and `datasets`.
    pub options: toml::Table,
}

impl ObjectOptions {
    /// Options of an object that belong to the mapping, not to its source.
    const MAPPING_OPTIONS: [&'static str; 4] = ["name", "key", "datasets", "program"];

    fn source_specific(&self) -> toml::Table {
        let is_source_option = |entry: &(&String, &toml::Value)| !Self::MAPPING_OPTIONS.contains(&entry.0.as_str());
        self.options.iter().filter(is_source_option).map(|(name, value)| (name.clone(), value.clone())).collect()
    }
}

/// The process resources that sources need: the database, the inbox folder and variables.
#[derive(Clone)]
pub struct SourceContext {
    pub store: Store,
    /// Parent of the drop folders, one per system.
    pub inbox: PathBuf,
    /// Values for `${NAME}` in options. They take precedence over the environment.
    pub env: BTreeMap<String, String>,
}

/// The sources of one system, each with the name of its object.
pub type Sources = Vec<(String, Box<dyn Source>)>;

/// Creates the sources of one system, one per source object (table, file pattern or endpoint) in adapter order, without
/// connecting. For `http_push` it only validates the options and returns no sources, see [`http_push::open`].
///
/// # Errors
/// Returns an error for each unknown or invalid option of the source and its objects. The location names the object.
pub fn open(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    context: &SourceContext,
) -> Result<Sources, Vec<Fault>> {
    let (unresolved, source) = (source, secrets::resolve(source, &context.env)?);
    match source.get("kind").and_then(toml::Value::as_str).unwrap_or_default() {
        "sql" => sql::open(system, &source, objects),
        "file" => file::open(system, &source, objects, context),
        "http_pull" => http_pull::open(system, &source, objects, &context.env),
        "soap" => soap::open(system, &source, objects, unresolved),
        "amqp" => queue::open_amqp(system, &source, objects),
        "kafka" => queue::open_kafka(system, &source, objects),
        "http_push" => http_push::open(system, unresolved, objects, context).map(|_| Vec::new()),
        other => Err(vec![options::unknown_name(UNKNOWN_KIND, "source kind", other, &KINDS)]),
    }
}

/// Parses a date, or a date and time with an optional zone, into Unix milliseconds.
pub fn parse_time_millis(text: &str) -> Option<i64> {
    watermark::WatermarkFormat::Timestamp.parse_units(text)
}

/// The selection of files for a reread.
#[derive(Debug, Clone, Default)]
pub struct RereadScope {
    /// Only files archived since this time, in Unix milliseconds.
    pub since: Option<i64>,
    /// Only files that match this name or glob.
    pub file: Option<String>,
    /// Whether this is a dry run, in which nothing is fetched or moved.
    pub dry_run: bool,
}

/// Creates the sources of one system for a reread, one per source object. File sources read the archived files that `scope`
/// selects. A queue has nothing to reread. All other sources are those of [`open`], to be read from an empty position.
///
/// # Errors
/// The same as [`open`].
pub fn open_for_reread(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    context: &SourceContext,
    scope: &RereadScope,
) -> Result<Sources, Vec<Fault>> {
    match source.get("kind").and_then(toml::Value::as_str) {
        Some("file") => file::open_for_reread(system, &secrets::resolve(source, &context.env)?, objects, context, scope),
        Some("amqp" | "kafka") => Ok(Vec::new()),
        _ => open(system, source, objects, context),
    }
}

/// Calls `make` for each source object (table, file pattern or endpoint) and returns each result with the object's name. If any
/// call fails, returns the errors of all objects, each located at its object.
fn build_per_object<T>(
    objects: &[ObjectOptions],
    make: impl Fn(&ObjectOptions) -> Result<T, Vec<Fault>>,
) -> Result<Vec<(String, T)>, Vec<Fault>> {
    let (mut made, mut faults) = (Vec::new(), Vec::new());
    for object in objects {
        match make(object) {
            Ok(source) => made.push((object.name.clone(), source)),
            Err(more) => faults.extend(more.into_iter().map(|fault| match &fault.place.pointer {
                None => fault.at_pointer(format!("/object/{}", object.name)),
                Some(_) => fault,
            })),
        }
    }
    if faults.is_empty() { Ok(made) } else { Err(faults) }
}

/// Deserializes the `[source]` table, ignoring `kind`.
fn source_options<T: serde::de::DeserializeOwned>(source: &toml::Table) -> Result<T, Vec<Fault>> {
    let mut rest = source.clone();
    rest.remove("kind");
    options::read(&rest)
}

/// Maximum bytes of row data in one batch, regardless of the row count.
const BATCH_BYTES: usize = 16 << 20;

/// The internal option set on an object whose mapping script reads `%file`, so that the file name is significant.
pub const NAME_COUNTS: &str = "name_counts";

#[cfg(test)]
mod tests {
    use super::*;

    /// A password may contain braces or `${`.
    #[tokio::test]
    async fn secret_values_are_not_parsed_as_templates() {
        let dir = tempfile::tempdir().unwrap();
        let env = BTreeMap::from([("HUSH".to_owned(), "sixteen {bytes} or ${hub.no.such}".to_owned())]);
        let context = SourceContext { store: Store::scratch(dir.path()).await.unwrap(), inbox: dir.path().to_owned(), env };
        let opens = |source: &str, object: &str| {
            let object = ObjectOptions { name: "a".to_owned(), key: vec!["no".to_owned()], options: object.parse().unwrap() };
            open(&"shelter".into(), &source.parse().unwrap(), &[object], &context).is_ok()
        };
        assert!(opens("kind = 'http_push'\nsecret = '${HUSH}'", ""));
        let soap = "kind = 'soap'\nurl = 'http://127.0.0.1/'\nnamespace = 'urn:s'\n[[parameters]]\nname = 'login'";
        let object = "operation = 'g'\nrows = 'D/list/r'\nupdated = 'at'\nparameters = [{ name = 'no', value = '{page}' }]";
        for (value, is_good) in
            [("${HUSH}", true), (r#"{"user": "u", "pwd": "${HUSH}", "of": {}}"#, true), ("${HUSH}{pgae}", false)]
        {
            assert_eq!(opens(&format!("{soap}\nvalue = '{value}'"), object), is_good, "{value}");
        }
    }
}
