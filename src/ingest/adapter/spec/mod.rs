//! Adapter definitions. Each is a folder with `adapter.toml` and its mapping scripts, and needs no registration.
//!
//! ```text
//! adapters/<system>/adapter.toml   [system] [source] [schedule] [counter] [[object]] [codes.<name>] [ignore]
//! adapters/<system>/<object>.vrl   one program per object
//! ```
//!
//! Loading reports all errors of all adapters in one run, each with file and line. Settings specific to a source kind (the
//! `[source]` table and an object's extra keys) are passed to the source unparsed.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    hash::{Hash, Hasher},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use errors::{Code, Fault};
use model::{
    china::codes::CodeList,
    event::{Dataset, System},
};
use rustc_hash::FxHasher;

mod columns;
mod counter;
mod folders;
mod objects;
mod program;
mod removed_rows;
mod settings;
mod versions;

pub use counter::FileNameCache;
pub use folders::{is_adapter, list_all, load_all, load_named};
pub use objects::ignored_field;
pub use program::{CompileMode, MappingScript};

/// An adapter's file or folder could not be read.
pub const SPEC_UNREADABLE: Code = Code::new(3020);
/// `adapter.toml` is not TOML.
pub const SPEC_SYNTAX: Code = Code::new(3021);
/// A key of `adapter.toml` is unknown.
pub const SPEC_UNKNOWN_KEY: Code = Code::new(3022);
/// A key of `adapter.toml` is missing or has a wrong value.
pub const SPEC_VALUE: Code = Code::new(3023);
/// The mapping program of an object is missing.
pub const SPEC_PROGRAM_MISSING: Code = Code::new(3024);

/// Maximum size in bytes of an adapter's file.
const MAX_FILE_BYTES: u64 = 1024 * 1024;

/// How the hub reads a system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SourceKind {
    /// Tables of a database.
    Sql,
    /// Files of a drop folder or SFTP server.
    File,
    /// Paged JSON over HTTP.
    HttpPull,
    /// Paged responses of a SOAP service.
    Soap,
    /// Signed HTTP requests that the system sends to the hub.
    HttpPush,
    /// Messages in a RabbitMQ queue.
    Amqp,
    /// Messages in a Kafka topic.
    Kafka,
}

impl SourceKind {
    const NAMES: [(&'static str, Self); 7] = [
        ("sql", Self::Sql),
        ("file", Self::File),
        ("http_pull", Self::HttpPull),
        ("soap", Self::Soap),
        ("http_push", Self::HttpPush),
        ("amqp", Self::Amqp),
        ("kafka", Self::Kafka),
    ];

    pub fn is_queue(self) -> bool {
        matches!(self, Self::Amqp | Self::Kafka)
    }

    /// Returns whether the system sends each row once, so that the hub cannot read it again.
    pub fn is_sent(self) -> bool {
        self == Self::HttpPush || self.is_queue()
    }

    /// Returns the name used in `adapter.toml`.
    pub fn as_str(self) -> &'static str {
        Self::NAMES.iter().find(|(_, kind)| *kind == self).map_or("", |(name, _)| name)
    }
}

/// The definition of one source object of a system: a table, a kind of file, or an endpoint.
#[derive(Debug, Clone)]
pub struct ObjectSpec {
    /// The object's name in the source system. It selects the rows, the mapping script and the samples.
    pub name: String,
    /// The path of the mapping script.
    pub program: PathBuf,
    /// The columns that form the record's key in the source.
    pub key: Vec<String>,
    /// The datasets that the mapping script may produce.
    pub datasets: Vec<Dataset>,
    /// The schema version of each dataset that is not written in version 1.
    pub versions: BTreeMap<Dataset, u32>,
    /// The column whose value increases with every change, if the object has one.
    pub sequence: Option<String>,
    /// The unparsed options specific to the source kind.
    pub options: toml::Table,
    /// The mapping script.
    pub mapper: MappingScript,
    /// Columns that only other source objects with the same mapping script list in `columns`.
    columns_of_others: BTreeSet<String>,
}

/// The loaded definition of one adapter: its source, schedule, objects and mapping scripts.
#[derive(Debug, Clone)]
pub struct AdapterSpec {
    /// Slug of the system, the name of the folder.
    pub slug: System,
    /// Chinese name of the system.
    pub name: String,
    /// The unit of the department that owns the system.
    pub owner: String,
    pub dir: PathBuf,
    pub kind: SourceKind,
    /// The unparsed `[source]` table, including `kind`.
    pub source: toml::Table,
    /// The poll interval.
    pub every: Duration,
    /// Whether a nightly audit compares the source with the records that arrived.
    pub audited: bool,
    /// The numbering of its files, if the adapter has a `[counter]` table.
    counter: Option<counter::FileCounter>,
    pub objects: Vec<ObjectSpec>,
    /// The adapter's own code tables.
    pub codes: BTreeMap<String, Arc<CodeList>>,
    /// Source fields that are deliberately not mapped, with the reason.
    pub ignore: BTreeMap<String, String>,
    /// A fingerprint of the adapter's files, used to detect changes.
    pub fingerprint: u64,
}

/// Computes a fingerprint of the `.toml` and `.vrl` files in an adapter folder.
pub fn folder_fingerprint(dir: &Path) -> u64 {
    let is_relevant = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "toml" || extension == "vrl");
    let mut files: Vec<PathBuf> = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    files.retain(is_relevant);
    files.sort();
    let mut hasher = FxHasher::default();
    files.iter().for_each(|file| (file.file_name(), fs::read(file).unwrap_or_default()).hash(&mut hasher));
    hasher.finish()
}

impl AdapterSpec {
    /// Returns the adapter's source object (table, file pattern or endpoint) with this name, or `None` if there is none.
    pub fn object(&self, name: &str) -> Option<&ObjectSpec> {
        self.objects.iter().find(|object| object.name == name)
    }

    /// Returns the mapping script of the named source object (table, file pattern or endpoint), or `None` if the adapter has no
    /// such object.
    pub fn mapper(&self, object: &str) -> Option<&MappingScript> {
        self.object(object).map(|object| &object.mapper)
    }

    /// Returns the field names that the adapter itself declares for a source object (table or file pattern), both whole and
    /// split into path segments.
    ///
    /// These names are safe to show. Any other name in a row may be personal data from a file without a header.
    pub fn declared_field_names(&self, object: &str) -> Vec<String> {
        let Some(object) = self.object(object) else { return Vec::new() };
        let mut names: Vec<&str> = object.mapper.quoted_fields().collect();
        names.extend(object.key.iter().chain(&object.sequence).map(String::as_str));
        names.extend(self.ignore.keys().filter_map(|key| ignored_field(key, &object.name)));
        for list in ["columns", "text", "dates"] {
            match object.options.get(list) {
                Some(toml::Value::Array(items)) => names.extend(items.iter().filter_map(toml::Value::as_str)),
                value => names.extend(value.and_then(toml::Value::as_str)),
            }
        }
        names.into_iter().flat_map(|name| name.split(['.', '/', '[']).chain([name])).map(str::to_owned).collect()
    }
}

fn read_bounded(path: &Path) -> Result<String, Vec<Fault>> {
    let length = fs::metadata(path).map_err(|error| vec![unreadable(path, &error)])?.len();
    if length > MAX_FILE_BYTES {
        let fault = Fault::new(SPEC_UNREADABLE, "the file is too large").in_file(path.display().to_string());
        return Err(vec![fault.expected(format!("at most {MAX_FILE_BYTES} bytes"))]);
    }
    files::text_file::read(path).map_err(|error| vec![unreadable(path, &error)])
}

fn unreadable(path: &Path, error: &std::io::Error) -> Fault {
    Fault::new(SPEC_UNREADABLE, format!("the file could not be read: {error}")).in_file(path.display().to_string())
}

#[cfg(test)]
mod tests;
