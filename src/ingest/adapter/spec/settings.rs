//! Parses `adapter.toml` into an [`AdapterSpec`]: the system, its source, schedule and code tables.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use toml::de::DeTable;

use super::{
    AdapterSpec, SPEC_SYNTAX, SPEC_UNKNOWN_KEY, SPEC_VALUE, SourceKind, columns, counter, folder_fingerprint,
    objects::{flag_file_name_use, objects, pass_ignored_columns},
    program::CompileMode,
    read_bounded, removed_rows,
};
use errors::Fault;
use mapping::MapContext;
use model::{
    china::codes::CodeList,
    clock,
    event::System,
    toml_reader::{Dialect, ErrorCollector, Section, with_suggestion},
};

/// The poll interval of an adapter that does not set one.
const DEFAULT_POLL_INTERVAL: Duration = Duration::from_secs(15 * 60);
const QUEUE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How `adapter.toml` is read.
const DIALECT: Dialect =
    Dialect { unknown_key: SPEC_UNKNOWN_KEY, missing: SPEC_VALUE, invalid: SPEC_VALUE, trims_strings: false };
/// The top-level tables allowed in `adapter.toml`.
const ROOT_KEYS: [&str; 7] = ["system", "source", "schedule", "counter", "object", "codes", "ignore"];

impl AdapterSpec {
    /// Loads and compiles the adapter in `dir`. Reports all errors of its files at once.
    pub fn load(dir: &Path) -> Result<Self, Vec<Fault>> {
        Self::read(dir, CompileMode::Eager)
    }

    pub(super) fn read(dir: &Path, mode: CompileMode) -> Result<Self, Vec<Fault>> {
        // In an overlay the folder is a link. Errors should name the user's own files.
        let target = std::fs::read_link(dir).ok().filter(|target| target.is_absolute() && target.file_name() == dir.file_name());
        let dir = target.as_deref().unwrap_or(dir);
        let file = dir.join("adapter.toml");
        let shown = file.display().to_string();
        let text = read_bounded(&file)?;
        let (document, errors) = DeTable::parse_recoverable(&text);
        if !errors.is_empty() {
            let fault = |error: &toml::de::Error| {
                let fault = Fault::new(SPEC_SYNTAX, error.message().replace('\n', "; ")).in_file(shown.as_str());
                files::text_file::at_toml(fault, &text, error)
            };
            return Err(errors.iter().map(fault).collect());
        }
        let report = ErrorCollector::new(&shown, &text, DIALECT);
        let spec = build(&Section::new(&report, document.get_ref(), "the adapter file", 0..0, &ROOT_KEYS), dir, mode);
        let faults = report.into_faults();
        match spec {
            Some(spec) if faults.is_empty() => Ok(spec),
            _ => Err(faults),
        }
    }
}

fn build(root: &Section<'_>, dir: &Path, mode: CompileMode) -> Option<AdapterSpec> {
    require_table(root, "system");
    let system = root.section("system", &["slug", "name", "owner"])?;
    let slug = slug(&system, dir);
    let name = system.text("name");
    let owner = system.text("owner");
    require_table(root, "source");
    let source = root.open_section("source");
    let kind = source.as_ref().and_then(kind);
    let every = every(root, if kind.is_some_and(SourceKind::is_queue) { QUEUE_POLL_INTERVAL } else { DEFAULT_POLL_INTERVAL });
    let audited = audited(root);
    let counter = counter::read(root, kind);
    let codes = codes(root);
    let ignore = root.string_pairs("ignore");
    let context = MapContext { system: slug.clone(), codes, ..MapContext::default() };
    let mut objects = objects(root, dir, &context, mode);
    objects.iter_mut().for_each(|object| pass_ignored_columns(object, &ignore));
    objects.iter_mut().for_each(flag_file_name_use);
    columns::compare_layouts(&mut objects);
    if kind == Some(SourceKind::Sql) {
        removed_rows::default_to_full_load(&mut objects);
    }

    Some(AdapterSpec {
        slug: System::from(slug),
        name: name?,
        owner: owner?,
        dir: dir.to_owned(),
        kind: kind?,
        source: source?.to_plain_table(),
        every,
        audited,
        counter,
        objects,
        codes: context.codes,
        ignore: ignore.into_iter().collect(),
        fingerprint: folder_fingerprint(dir),
    })
}

fn require_table(root: &Section<'_>, key: &str) {
    if root.get(key).is_none() {
        root.missing(key, &format!("`[{key}]`"));
    }
}

fn slug(system: &Section<'_>, dir: &Path) -> String {
    let folder = dir.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    if let Some(slug) = system.text("slug")
        && slug != folder
    {
        system.report_error(
            SPEC_VALUE,
            "slug",
            format!("the slug `{slug}` does not match the folder name"),
            &format!("`{folder}`"),
        );
    }
    if folder.is_empty() || !folder.bytes().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-') {
        system.report_error(
            SPEC_VALUE,
            "slug",
            format!("the folder name `{folder}` is not a valid slug"),
            "lower-case letters, digits and hyphens",
        );
    }
    folder
}

fn kind(source: &Section<'_>) -> Option<SourceKind> {
    let name = source.text("kind")?;
    let kind = SourceKind::NAMES.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind);
    if kind.is_none() {
        let known = SourceKind::NAMES.map(|(known, _)| known);
        let fault = source.report.at(SPEC_VALUE, &source.get("kind")?.span(), format!("unknown source kind `{name}`"));
        source.report.push(with_suggestion(fault, &name, &known));
    }
    kind
}

fn every(root: &Section<'_>, default: Duration) -> Duration {
    let Some(schedule) = root.section("schedule", &["every", "audit"]) else { return default };
    let Some(text) = schedule.optional_text("every") else { return default };
    clock::duration(&text).filter(|every| *every >= Duration::from_secs(1)).unwrap_or_else(|| {
        schedule.report_error(
            SPEC_VALUE,
            "every",
            format!("`{text}` is not a valid interval"),
            "a number with `s`, `m`, `h` or `d`, such as `15m`, at least `1s`",
        );
        default
    })
}

fn audited(root: &Section<'_>) -> bool {
    let Some(schedule) = root.open_section("schedule") else { return true };
    match schedule.optional_text("audit").as_deref() {
        None | Some("nightly") => true,
        Some("never") => false,
        Some(other) => {
            let message = format!("`{other}` is not a valid audit schedule");
            schedule.report_error(SPEC_VALUE, "audit", message, "`nightly` or `never`");
            true
        }
    }
}

fn codes(root: &Section<'_>) -> BTreeMap<String, Arc<CodeList>> {
    let Some(codes) = root.open_section("codes") else { return BTreeMap::new() };
    let lists =
        codes.entries().map(|(name, ..)| (name.to_owned(), Arc::new(CodeList::translation(name, codes.string_pairs(name)))));
    lists.collect()
}
