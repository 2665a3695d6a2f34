//! Fixtures for the fuzz targets: the project's adapters and schemas, and file configurations that no adapter uses.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, LazyLock},
};

use adapter::spec::{self, AdapterSpec, ObjectSpec, SourceKind};
use formats::Format;
use model::{china::codes, schema::SchemaRegistry};
use sources::{ObjectOptions, file::parse_file_options, load};

/// The repository root, which contains the adapters and schemas.
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

/// Maximum length of a label line, in bytes.
const LABEL: usize = 64;

/// File configurations in addition to those of the adapters, each as label, format and options.
const EXTRA_CONFIGS: [(&str, &str, &str); 15] = [
    ("plain", "csv", "encoding = 'UTF-8'"),
    ("headless", "csv", "encoding = 'UTF-8'\nheader = false\ncolumns = ['a', 'b', 'c']"),
    ("pipes", "csv", "delimiter = '|'\ncolumns = ['a']\nrow_limit = 1000"),
    ("dump", "csv", "header = false\ncolumns = ['a', 'b', 'c']\nbackslash = true\nrow_limit = 1000"),
    ("report", "csv", "columns = ['a', 'b']\nreport = true\nquotes = false\nnull = 'NULL'\ntrailer = 'count'"),
    (
        "single",
        "fixed",
        "record = [{ fields = [{ name = 'a', offset = 1, length = 3 }, { name = 'b', offset = 4, length = 5 }] }]",
    ),
    ("unmarked", "dbf", "code_page = 'ignore'\ndeleted = 'skip'"),
    ("document", "json", ""),
    ("nested", "json", "items = '/data/list'"),
    ("lines", "ndjson", "limit = 4096"),
    ("list", "xml", "rows = 'list/item'\nlists = ['a']"),
    ("root", "xml", "rows = 'item'"),
    ("gbk", "xml", "rows = 'list/item'\nencoding = 'GBK'\nrow_limit = 2000"),
    ("first", "xlsx", "columns = ['A']\nmerged = 'fill'\ndates = ['D']"),
    ("old", "xlsx", "columns = ['NO']\nmerged = 'fill'"),
];

/// A labelled reader configuration for a file format.
pub struct ReaderConfig {
    pub label: String,
    pub format: Arc<dyn Format>,
}

static ADAPTERS: LazyLock<Vec<AdapterSpec>> = LazyLock::new(|| spec::list_all(&Path::new(ROOT).join("adapters")).0);

static REGISTRY: LazyLock<SchemaRegistry> =
    LazyLock::new(|| SchemaRegistry::load(&Path::new(ROOT).join("schemas"), Arc::new(codes::has)).unwrap_or_default());

static READERS: LazyLock<BTreeMap<&'static str, Vec<ReaderConfig>>> = LazyLock::new(readers);

/// Splits a fuzz input into its first line, a label that selects a configuration, and the rest. Without a valid label, returns
/// an empty label and the whole input.
pub fn split(bytes: &[u8]) -> (&str, &[u8]) {
    let end = bytes.iter().take(LABEL).position(|byte| *byte == b'\n');
    let label = end.and_then(|end| std::str::from_utf8(&bytes[..end]).ok().zip(bytes.get(end + 1..)));
    match label {
        Some((label, rest)) if label.bytes().all(|c| c.is_ascii_alphanumeric() || b"/-_.".contains(&c)) => (label, rest),
        _ => ("", bytes),
    }
}

/// Returns the item of `all` whose `name` is `label`, or else an item chosen by a hash of the first `bytes`. Returns `None`
/// only if `all` is empty.
pub fn choose<'a, T>(all: &'a [T], bytes: &[u8], label: &str, name: impl Fn(&T) -> &str) -> Option<&'a T> {
    let sum = || bytes.iter().take(LABEL).fold(0_usize, |sum, byte| sum * 31 % 65_521 + usize::from(*byte));
    all.iter().find(|one| name(one) == label).or_else(|| all.get(sum().checked_rem(all.len())?))
}

/// Returns the file reader configurations that the fuzz target `target` tries. `target` is `archive` or a format name, and any
/// other name gives an empty list.
pub fn reader_configs(target: &str) -> &'static [ReaderConfig] {
    READERS.get(target).map_or(&[], Vec::as_slice)
}

/// Returns every source object (table or file pattern) of every adapter in the repository, with its adapter and the label
/// `<adapter>/<object>`.
pub fn objects() -> impl Iterator<Item = (String, &'static AdapterSpec, &'static ObjectSpec)> {
    ADAPTERS
        .iter()
        .flat_map(|spec| spec.objects.iter().map(move |object| (format!("{}/{}", spec.slug, object.name), spec, object)))
}

/// Returns the options of every source object (table, endpoint or file pattern) in the repository's adapters whose source is of
/// this `kind`.
pub fn of_kind(kind: SourceKind) -> Vec<ObjectOptions> {
    let of_kind = objects().filter(|(_, spec, _)| spec.kind == kind);
    let named = |(label, _, object): (String, &AdapterSpec, &ObjectSpec)| ObjectOptions {
        name: label,
        key: object.key.clone(),
        options: object.options.clone(),
    };
    of_kind.map(named).collect()
}

/// Returns the shared registry of the hub's dataset schemas, for fuzz targets to validate records against.
pub fn registry() -> &'static SchemaRegistry {
    &REGISTRY
}

/// Returns the labels of the reader configurations of the fuzz target `target`. A seed input starts with one of these labels on
/// its first line to select that configuration.
pub fn labels(target: &str) -> Vec<String> {
    reader_configs(target).iter().map(|config| config.label.clone()).collect()
}

fn readers() -> BTreeMap<&'static str, Vec<ReaderConfig>> {
    let mut all: BTreeMap<&'static str, Vec<ReaderConfig>> = BTreeMap::new();
    for (label, format, options) in EXTRA_CONFIGS {
        let reader = options.parse::<toml::Table>().ok().and_then(|table| formats::open(format, &table).ok());
        if let Some(reader) = reader {
            all.entry(format).or_default().push(ReaderConfig { label: label.to_owned(), format: Arc::from(reader) });
        }
    }
    for (label, _, object) in objects().filter(|(_, spec, _)| spec.kind == SourceKind::File) {
        let mut table = object.options.clone();
        load::strip(&mut table);
        let format = table.get("format").and_then(toml::Value::as_str).unwrap_or_default().to_owned();
        if table.contains_key("archive") {
            add(&mut all, "archive", &label, &table);
            table.retain(|name, _| !name.starts_with("archive"));
        }
        if let Some(known) = formats::FORMATS.into_iter().find(|known| *known == format) {
            add(&mut all, known, &label, &table);
        }
    }
    all
}

fn add(all: &mut BTreeMap<&'static str, Vec<ReaderConfig>>, target: &'static str, label: &str, table: &toml::Table) {
    if let Ok(files) = parse_file_options(table) {
        all.entry(target).or_default().push(ReaderConfig { label: label.to_owned(), format: files.format });
    }
}
