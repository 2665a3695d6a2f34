//! Rules for the source tree. Every exception states its reason.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use serde_json::Value;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the path and text of all files below a folder with this suffix. There must be at least one.
pub(crate) fn files(folder: &str, suffix: &str) -> Vec<(PathBuf, String)> {
    let found = list(folder, suffix);
    assert!(!found.is_empty(), "{folder} has no *{suffix}");
    found
}

fn list(folder: &str, suffix: &str) -> Vec<(PathBuf, String)> {
    let files = crate::support::folders::files_below(&root().join(folder));
    let read = |path: PathBuf| (path.strip_prefix(root()).unwrap().to_owned(), fs::read_to_string(&path).unwrap());
    files.into_iter().filter(|path| path.to_str().unwrap().ends_with(suffix)).map(read).collect()
}

/// The text without `#[cfg(test)] mod tests { … }` at its end and without comments.
pub(crate) fn code(text: &str) -> String {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

/// `tests.rs`, or a file in a folder `tests` beside it.
pub(crate) fn is_test(path: &Path) -> bool {
    path.iter().any(|part| part == "tests.rs" || part == "tests")
}

/// The first name after each `crate::` and after each `super::` that reaches the crate's root, in paths and in `use` trees.
fn names(text: &str, root: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for root in ["crate::", root] {
        for (at, _) in text.match_indices(root) {
            if text[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_' || c == ':') {
                continue;
            }
            let rest = &text[at + root.len()..];
            let Some(tree) = rest.strip_prefix('{') else {
                names.insert(rest.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap().to_owned());
                continue;
            };
            let (mut depth, mut name) = (0, String::new());
            for c in tree.chars() {
                match c {
                    '{' => depth += 1,
                    '}' if depth == 0 => break,
                    '}' => depth -= 1,
                    _ if depth > 0 => {}
                    ',' => drop(names.insert(std::mem::take(&mut name).split("::").next().unwrap().trim().to_owned())),
                    _ => name.push(c),
                }
            }
            names.insert(name.split("::").next().unwrap().trim().to_owned());
        }
    }
    names.remove("");
    names
}

/// A crate of the workspace.
struct Crate {
    folder: PathBuf,
    /// The workspace crates that its product code depends on.
    dependencies: BTreeSet<String>,
}

impl Crate {
    /// The folder of `src` that holds the crate.
    fn layer(&self) -> &str {
        self.folder.iter().nth(1).unwrap().to_str().unwrap()
    }
}

/// Returns the crates in `src` by name, which is the name of their folder.
fn crates() -> BTreeMap<String, Crate> {
    let manifests = files("src", "Cargo.toml");
    let name = |path: &Path| path.parent().unwrap().file_name().unwrap().to_str().unwrap().to_owned();
    let all: BTreeSet<String> = manifests.iter().map(|(path, _)| name(path)).collect();
    let read = |(path, text): &(PathBuf, String)| {
        let manifest: toml::Table = text.parse().unwrap();
        let dependencies =
            manifest["dependencies"].as_table().unwrap().keys().filter(|name| all.contains(*name)).cloned().collect();
        (name(path), Crate { folder: path.parent().unwrap().to_owned(), dependencies })
    };
    manifests.iter().map(read).collect()
}

#[test]
fn the_architecture_page_names_every_crate() {
    let page = fs::read_to_string(root().join("ARCHITECTURE.md")).unwrap();
    let missing: Vec<String> = crates().into_keys().filter(|name| !page.contains(&format!("`{name}`"))).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

/// Cargo forbids cycles between crates. These rules also fix the direction.
#[test]
fn layers_depend_only_on_the_layers_below() {
    let crates = crates();
    for (name, from) in &crates {
        for other in &from.dependencies {
            let to = crates[other].layer();
            let is_allowed = match from.layer() {
                "model" => ["errors", "files", "crypto"].contains(&other.as_str()),
                "platform" => ["model", "platform"].contains(&to),
                "ingest" | "identity" | "routing" => {
                    ["model", "platform", "routing", "identity", from.layer()].contains(&to) || other == "control"
                }
                "delivery" | "services" => !["http", "tools"].contains(&to),
                _ => to != "tools" || from.layer() == "tools" || name == "console",
            };
            assert!(is_allowed, "`{name}` must not depend on `{other}`");
        }
    }
}

/// The stages of a record's path communicate only through the bus and the database.
#[test]
fn ingestion_routing_and_delivery_are_independent() {
    let (crates, stages) = (crates(), ["adapter", "router", "dispatcher"]);
    for stage in stages {
        assert!(stages.iter().all(|other| !crates[stage].dependencies.contains(*other)), "{stage}");
    }
}

/// For each top-level module of a crate, returns the other top-level modules of that crate which it imports.
fn imports() -> BTreeMap<String, BTreeSet<String>> {
    let mut imports = BTreeMap::<String, BTreeSet<String>>::new();
    for (name, Crate { folder, .. }) in crates() {
        let (sources, root_depth) = (files(folder.to_str().unwrap(), ".rs"), folder.iter().count());
        let module = |path: &Path| path.iter().nth(root_depth).unwrap().to_str().unwrap().trim_end_matches(".rs").to_owned();
        let modules: BTreeSet<String> = sources.iter().map(|(path, _)| module(path)).collect();
        for (path, text) in sources.iter().filter(|(path, _)| !is_test(path) && !path.ends_with("lib.rs")) {
            let depth = path.iter().count() - root_depth - usize::from(path.ends_with("mod.rs"));
            let (own, used) = (module(path), names(&code(text), &"super::".repeat(depth)));
            let others = used.intersection(&modules).filter(|other| **other != own).map(|other| format!("{name}::{other}"));
            imports.entry(format!("{name}::{own}")).or_default().extend(others);
        }
    }
    imports
}

#[test]
fn modules_do_not_import_each_other_in_a_cycle() {
    let imports = imports();
    assert!(imports["router::batch"].len() > 1, "the imports are found");
    let is_in_cycle = |module: &&String| {
        let (mut reached, mut next) = (BTreeSet::new(), vec![*module]);
        while let Some(at) = next.pop() {
            next.extend(imports.get(at).into_iter().flatten().filter(|other| reached.insert(*other)));
        }
        reached.contains(module)
    };
    let cyclic: Vec<_> = imports.keys().filter(is_in_cycle).collect();
    assert!(cyclic.is_empty(), "these modules import themselves through others: {cyclic:?}");
}

/// Returns the path and code of each product file that may talk to the hub's database.
fn database_clients() -> Vec<(String, String)> {
    // These hold the SQL for the databases of source systems and partners, and for databases in general.
    let exempt = [
        "src/ingest/sources/sql",
        "src/delivery/connectors/sql",
        "src/tools/simulate",
        "src/bench/adapters/tables.rs",
        "src/bench/connectors",
        "src/platform/db",
    ];
    let is_client =
        |path: &Path| !is_test(path) && (is_repository(path) || !exempt.iter().any(|folder| path.starts_with(folder)));
    let sources = files("src", ".rs").into_iter().filter(|(path, _)| is_client(path));
    sources.map(|(path, text)| (path.display().to_string(), code(&text))).collect()
}

fn is_repository(path: &Path) -> bool {
    path.iter().any(|part| part == "repository" || part == "repository.rs")
}

/// Returns the files that write each table.
pub(crate) fn table_writers() -> BTreeMap<String, BTreeSet<String>> {
    let (mut writers, tables) = (BTreeMap::<String, BTreeSet<String>>::new(), db::migrations::tables());
    for (path, code) in database_clients() {
        for rest in ["INSERT INTO ", "UPDATE ", "DELETE FROM "].into_iter().flat_map(|verb| code.split(verb).skip(1)) {
            let table = rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap();
            if tables.contains(&table) {
                writers.entry(table.to_owned()).or_default().insert(path.clone());
            }
        }
    }
    writers
}

#[test]
fn only_repositories_hold_sql_and_read_columns_by_position() {
    let has_sql = |code: &str| {
        ["SELECT", "INSERT", "UPDATE", "DELETE FROM", "WITH"].iter().any(|verb| code.contains(&format!("\"{verb} ")))
    };
    let reads_by_position = |code: &str| {
        let mut arguments = [".text(", ".int(", ".str(", ".optional_text(", ".optional_str("]
            .into_iter()
            .flat_map(|getter| code.split(getter).skip(1));
        arguments.any(|rest| rest.split(')').next().unwrap().parse::<usize>().is_ok())
    };
    let mut clients = database_clients();
    clients.retain(|(path, code)| !is_repository(Path::new(path)) && (has_sql(code) || reads_by_position(code)));
    assert!(clients.is_empty(), "{:#?}", clients.iter().map(|(path, _)| path).collect::<Vec<_>>());
}

#[test]
fn each_table_is_written_by_one_repository() {
    let mut writers = table_writers();
    assert!(writers.len() > 100, "the statements are found");
    // Compaction in `versions` locks against backfills through one reserved row of their table.
    writers.get_mut("backfill").unwrap().remove("src/routing/versions/repository/objects.rs");
    writers.retain(|_, files| files.len() > 1);
    assert!(writers.is_empty(), "{writers:#?}");
}

#[test]
fn import_scanner_finds_top_level_names() {
    let text = "use crate::{\n    a::{b::{c, d}, e},\n    f,\n    g::h,\n};\nuse crate::i;\nfn x() { crate::j::k(); super::super::l::m(); super::n() }";
    assert_eq!(names(text, "super::super::").into_iter().collect::<Vec<_>>(), ["a", "f", "g", "i", "j", "l"]);
}

/// `.dockerignore` must allow every file that the binary embeds.
#[test]
fn docker_context_contains_all_embedded_files() {
    let ignore = fs::read_to_string(root().join(".dockerignore")).unwrap();
    let allowed: Vec<PathBuf> =
        ignore.lines().filter_map(|line| root().join(line.strip_prefix('!')?).canonicalize().ok()).collect();
    for (path, text) in files("src", ".rs").into_iter().filter(|(path, _)| !is_test(path)) {
        let text = code(&text);
        for rest in ["include_str!(\"", "include_bytes!(\""].into_iter().flat_map(|call| text.split(call).skip(1)) {
            let embedded = root().join(&path).with_file_name(rest.split('"').next().unwrap()).canonicalize().unwrap();
            assert!(
                allowed.iter().any(|allowed| embedded.starts_with(allowed)),
                "{} needs {}",
                path.display(),
                embedded.display()
            );
        }
    }
}

#[test]
fn every_code_is_unique_and_in_the_docs() {
    let docs = fs::read_to_string(root().join("docs/errors.md")).unwrap();
    let mut locations: BTreeMap<u16, Vec<String>> = BTreeMap::new();
    for (path, text) in files("src", ".rs").into_iter().filter(|(path, _)| !is_test(path)) {
        let text = code(&text);
        for part in text.split("Code::new(").skip(1) {
            if let Ok(number) = part.split(')').next().unwrap().replace('_', "").parse() {
                locations.entry(number).or_default().push(path.display().to_string());
            }
        }
    }
    assert!(locations.len() > 50, "the codes are not found any more");
    let twice: Vec<_> = locations.iter().filter(|(_, locations)| locations.len() > 1).collect();
    assert!(twice.is_empty(), "one number, two meanings: {twice:?}");
    let missing: Vec<_> = locations.iter().filter(|(number, _)| !docs.contains(&format!("### CH-{number:04} "))).collect();
    assert!(missing.is_empty(), "docs/errors.md has no entry for {missing:?}");
    let documented = docs.lines().filter_map(|line| line.strip_prefix("### CH-")?.split(' ').next()?.parse::<u16>().ok());
    let stale: Vec<u16> = documented.filter(|number| !locations.contains_key(number)).collect();
    assert!(stale.is_empty(), "docs/errors.md describes codes that nothing raises: {stale:?}");
}

#[test]
fn follower_codes_match_the_codes_that_are_raised() {
    use dead_letters::hold::FOLLOWERS;
    let raised =
        [router::BLOCKED_BY_EARLIER, dispatcher::BLOCKED_BY_EARLIER, dispatcher::webhook::KEY_HELD].map(|code| code.to_string());
    assert_eq!(FOLLOWERS.map(str::to_owned), raised);
}

#[test]
fn only_the_command_line_prints() {
    let printing: Vec<_> = files("src", ".rs")
        .into_iter()
        // The telemetry check scans the sources for the same macro names.
        .filter(|(path, _)| {
            !path.starts_with("src/cli")
                && path != "src/platform/telemetry/tidy.rs"
                && !path.ends_with("build.rs")
                && !is_test(path)
        })
        .filter(|(_, text)| ["println!", "print!(", "dbg!"].iter().any(|word| code(text).contains(word)))
        .map(|(path, _)| path)
        .collect();
    assert!(printing.is_empty(), "use tracing: {printing:?}");
}

#[test]
fn migration_numbers_are_unique_and_ascending() {
    let numbers: Vec<u32> = files("migrations", ".sql")
        .iter()
        .map(|(path, _)| path.file_name().unwrap().to_str().unwrap().split('_').next().unwrap().parse().unwrap())
        .collect();
    assert!(numbers.windows(2).all(|pair| pair[0] < pair[1]), "{numbers:?}");
}

#[test]
fn every_schema_field_has_a_sensitivity() {
    fn walk(schema: &Value, pointer: &str, missing: &mut Vec<String>) {
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            let pointer = format!("{pointer}/{name}");
            // A field that is another definition takes its sensitivity from there.
            let container = field.get("properties").is_some() || field["items"].get("properties").is_some();
            if field.get("x-sensitivity").is_none()
                && field.get("$ref").is_none()
                && field["items"].get("$ref").is_none()
                && !container
            {
                missing.push(pointer.clone());
            }
            walk(field, &pointer, missing);
            walk(&field["items"], &pointer, missing);
        }
        for (name, definition) in schema["$defs"].as_object().into_iter().flatten() {
            walk(definition, &format!("{pointer}/$defs/{name}"), missing);
        }
    }
    let mut missing = Vec::new();
    for (path, text) in files("schemas", ".json").into_iter().filter(|(path, _)| !path.iter().any(|part| part == "examples")) {
        walk(&serde_json::from_str(&text).unwrap(), &path.display().to_string(), &mut missing);
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

/// Finds strings that have the form of an ID number, except those of the functional zone 220171.
fn identity_numbers(text: &str) -> Vec<&str> {
    let bytes = text.as_bytes();
    let part = |byte: &u8| byte.is_ascii_alphanumeric();
    let mut found = Vec::new();
    let mut at = 0;
    while at < bytes.len() {
        let length = bytes[at..].iter().take_while(|byte| part(byte)).count();
        let run = text.get(at..at + length).unwrap_or_default();
        let number = length == 18
            && run[..17].bytes().all(|byte| byte.is_ascii_digit())
            && run.ends_with(|c: char| c.is_ascii_digit() || "xX".contains(c));
        if number
            && !run.starts_with("220171")
            && matches!(&run[6..8], "19" | "20")
            && run[10..12] <= *"12"
            && run[12..14] <= *"31"
        {
            found.push(run);
        }
        at += length.max(1);
    }
    found
}

#[test]
fn no_identity_numbers_outside_samples_and_tests() {
    assert_eq!(identity_numbers("a 11010519491231002X, 220171197001010053"), ["11010519491231002X"]);
    // Exempt: the example of GB 11643, which linking must recognise, and deliberately invalid numbers in its tests.
    let exempt = "src/identity/linkage";
    let mut found = Vec::new();
    for folder in ["src", "adapters", "config", "schemas", "docs", "migrations"] {
        for end in [".rs", ".md", ".toml", ".vrl", ".json", ".sql"] {
            for (path, text) in list(folder, end) {
                let sample = path.iter().any(|part| part == "samples" || part == "examples");
                if sample || path.starts_with(exempt) {
                    continue;
                }
                found
                    .extend(identity_numbers(&code(&text)).iter().map(|number| format!("{}: {}…", path.display(), &number[..6])));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}
