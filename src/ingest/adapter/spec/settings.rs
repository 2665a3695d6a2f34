//! Parses `adapter.toml` into an [`AdapterSpec`]: the system, its source, schedule and code tables.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use super::{
    AdapterSpec, SPEC_VALUE, SourceKind, columns, counter, folder_fingerprint,
    objects::{flag_file_name_use, objects, pass_ignored_columns},
    program::CompileMode,
    read_bounded,
    reader::{self, TomlReader},
    removed_rows,
};
use errors::Fault;
use mapping::MapContext;
use model::{china::codes::CodeList, clock, event::System};

/// The poll interval of an adapter that does not set one.
const DEFAULT_POLL_INTERVAL: Duration = Duration::from_secs(15 * 60);

impl AdapterSpec {
    /// Loads and compiles the adapter in `dir`. Reports all errors of its files at once.
    pub fn load(dir: &Path) -> Result<Self, Vec<Fault>> {
        Self::read(dir, CompileMode::Eager)
    }

    pub(super) fn read(dir: &Path, mode: CompileMode) -> Result<Self, Vec<Fault>> {
        let file = dir.join("adapter.toml");
        let shown = file.display().to_string();
        let text = read_bounded(&file)?;
        let mut reader = TomlReader::new(&shown, &text);
        let spec = build(&mut reader, dir, mode);
        let faults = reader.into_faults();
        match spec {
            Some(spec) if faults.is_empty() => Ok(spec),
            _ => Err(faults),
        }
    }
}

fn build(reader: &mut TomlReader<'_>, dir: &Path, mode: CompileMode) -> Option<AdapterSpec> {
    let root = reader.root()?;
    reader.reject_unknown_keys(&root, &["system", "source", "schedule", "counter", "object", "codes", "ignore"]);
    let system = reader.table(&root, "system")?;
    reader.reject_unknown_keys(&system, &["slug", "name", "owner"]);
    let slug = slug(reader, &system, dir);
    let name = reader.text(&system, "name");
    let owner = reader.text(&system, "owner");
    let source = reader.table(&root, "source");
    let kind = source.as_ref().and_then(|source| kind(reader, source));
    let every = every(reader, &root);
    let audited = audited(reader, &root);
    let counter = counter::read(reader, &root, kind);
    let codes = codes(reader, &root);
    let ignore = reader.string_pairs(&root, "ignore");
    let context = MapContext { system: slug.clone(), codes, ..MapContext::default() };
    let mut objects = objects(reader, &root, dir, &context, mode);
    objects.iter_mut().for_each(|object| pass_ignored_columns(object, &ignore));
    objects.iter_mut().for_each(flag_file_name_use);
    columns::compare_layouts(&mut objects);
    if kind == Some(SourceKind::Sql) {
        removed_rows::default_to_full_load(&mut objects);
    }
    if let Some(counter) = &counter {
        objects.iter_mut().for_each(|object| counter.configure_object(object));
    }
    Some(AdapterSpec {
        slug: System::from(slug),
        name: name?,
        owner: owner?,
        dir: dir.to_owned(),
        kind: kind?,
        source: reader::to_plain_table(&source?),
        every,
        audited,
        counter,
        objects,
        codes: context.codes,
        ignore: ignore.into_iter().collect(),
        fingerprint: folder_fingerprint(dir),
    })
}

fn slug(reader: &mut TomlReader<'_>, system: &reader::Table<'_>, dir: &Path) -> String {
    let folder = dir.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    if let Some(slug) = reader.text(system, "slug")
        && slug != folder
    {
        reader.add_error_at(
            system,
            "slug",
            SPEC_VALUE,
            format!("the slug `{slug}` does not match the folder name"),
            &format!("`{folder}`"),
        );
    }
    if folder.is_empty() || !folder.bytes().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-') {
        reader.add_error_at(
            system,
            "slug",
            SPEC_VALUE,
            format!("the folder name `{folder}` is not a valid slug"),
            "lower-case letters, digits and hyphens",
        );
    }
    folder
}

fn kind(reader: &mut TomlReader<'_>, source: &reader::Table<'_>) -> Option<SourceKind> {
    let name = reader.text(source, "kind")?;
    let kind = SourceKind::NAMES.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind);
    if kind.is_none() {
        let known = SourceKind::NAMES.map(|(known, _)| known);
        reader.add_error_at(
            source,
            "kind",
            SPEC_VALUE,
            format!("unknown source kind `{name}`"),
            &reader::suggestion(&name, &known),
        );
    }
    kind
}

fn every(reader: &mut TomlReader<'_>, root: &reader::Table<'_>) -> Duration {
    let Some(schedule) = reader.optional_table(root, "schedule") else { return DEFAULT_POLL_INTERVAL };
    reader.reject_unknown_keys(&schedule, &["every", "audit"]);
    let Some(text) = reader.optional_text(&schedule, "every") else { return DEFAULT_POLL_INTERVAL };
    clock::duration(&text).filter(|every| *every >= Duration::from_secs(1)).unwrap_or_else(|| {
        reader.add_error_at(
            &schedule,
            "every",
            SPEC_VALUE,
            format!("`{text}` is not a valid interval"),
            "a number with `s`, `m`, `h` or `d`, such as `15m`, at least `1s`",
        );
        DEFAULT_POLL_INTERVAL
    })
}

fn audited(reader: &mut TomlReader<'_>, root: &reader::Table<'_>) -> bool {
    let Some(schedule) = reader.optional_table(root, "schedule") else { return true };
    match reader.optional_text(&schedule, "audit").as_deref() {
        None | Some("nightly") => true,
        Some("never") => false,
        Some(other) => {
            let message = format!("`{other}` is not a valid audit schedule");
            reader.add_error_at(&schedule, "audit", SPEC_VALUE, message, "`nightly` or `never`");
            true
        }
    }
}

fn codes(reader: &mut TomlReader<'_>, root: &reader::Table<'_>) -> BTreeMap<String, Arc<CodeList>> {
    let Some(codes) = reader.optional_table(root, "codes") else { return BTreeMap::new() };
    let names: Vec<String> = codes.keys().map(|name| name.get_ref().to_string()).collect();
    let lists = names.into_iter().map(|name| {
        let pairs = reader.string_pairs(&codes, &name);
        (name.clone(), Arc::new(CodeList::translation(&name, pairs)))
    });
    lists.collect()
}
