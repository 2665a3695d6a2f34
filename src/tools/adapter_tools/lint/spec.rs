//! Lint rules for `adapter.toml`.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    path::PathBuf,
};

use toml::Value as Toml;

use super::{
    Finding, IGNORE, LintFile, UNKNOWN_DATASET, UNKNOWN_SOURCE, UNUSED_CODES,
    document::{TomlStep, key_span},
};
use crate::{AnalyzedObject, coverage::ignore_key, fields::FieldOrigin, flow::FieldPath};
use adapter::spec::{AdapterSpec, SourceKind};
use db::Store;
use errors::{Fault, nearest};
use formats::options::UNKNOWN_OPTION;
use model::schema::SchemaRegistry;
use sources::{ObjectOptions, SourceContext};

/// Checks an adapter's source and object options by opening the source with placeholders for secrets, and returns the errors as
/// findings in `file`.
pub(super) fn options(spec: &AdapterSpec, file: &LintFile, store: &Store) -> Vec<Finding> {
    let objects: Vec<ObjectOptions> = spec
        .objects
        .iter()
        .map(|object| ObjectOptions {
            name: object.name.clone(),
            key: object.key.clone(),
            options: replace_secrets(&object.options, spec.kind),
        })
        .collect();
    let context = SourceContext { store: store.clone(), inbox: PathBuf::from("inbox"), env: BTreeMap::new() };
    let opened = sources::open(&spec.slug, &replace_secrets(&spec.source, spec.kind), &objects, &context);
    let faults = opened.err().unwrap_or_default();
    faults.into_iter().map(|fault| Finding::at(file, option_span(spec, file, &fault), fault)).collect()
}

/// Returns whether `fault` is about a source option that is a secret, which the linter replaced by a placeholder, so the error
/// may not apply to the real value.
pub(super) fn is_secret_error(spec: &AdapterSpec, fault: &Fault) -> bool {
    let named = fault.message.split('`').nth(1).unwrap_or_default();
    fault.code != UNKNOWN_OPTION && replace_secrets(&spec.source, spec.kind).get(named) != spec.source.get(named)
}

/// Returns a copy of the table with every secret replaced by a placeholder.
fn replace_secrets(table: &toml::Table, kind: SourceKind) -> toml::Table {
    let value = |name: &str| {
        Toml::String(match name {
            "url" if kind == SourceKind::Soap => "http://127.0.0.1/".to_owned(),
            "url" if kind.is_queue() => format!("{}://lint@lint.invalid", kind.as_str()),
            "url" => database(table).to_owned(),
            "base" | "token_url" => "http://127.0.0.1/".to_owned(),
            "timeout" | "settle" => "2s".to_owned(),
            "sftp" => "sftp://lint@lint.invalid/".to_owned(),
            "ftp" => "ftps://lint@lint.invalid/".to_owned(),
            "sftp_host_key" => format!("SHA256:{}", "A".repeat(43)),
            _ => "stand-in-for-a-secret-of-32-bytes".to_owned(),
        })
    };
    let each = |(name, old): (&String, &Toml)| {
        let secret = match old {
            Toml::String(text) => text.contains("${"),
            Toml::Table(inner) => inner.len() == 1 && inner.contains_key("file"),
            _ => false,
        };
        // A placeholder cannot pass as a private key, but any string is a valid password.
        let is_key = secret && name == "sftp_key" && !table.contains_key("sftp_password");
        let name = if is_key { "sftp_password" } else { name.as_str() };
        (name.to_owned(), if secret { value(name) } else { inner(old, kind) })
    };
    table.iter().map(each).collect()
}

/// Returns a placeholder database URL of the same type as the adapter's `source`, such as PostgreSQL or MySQL, which the linter
/// uses instead of the secret URL. Defaults to ODBC, which can front any database.
fn database(source: &toml::Table) -> &'static str {
    let text = |name: &str| source.get(name).and_then(Toml::as_str).unwrap_or_default();
    match (text("url").split(':').next().unwrap_or_default(), text("dialect")) {
        ("postgres" | "postgresql", _) => "postgres://lint@lint.invalid/lint",
        ("mysql" | "mariadb", _) => "mysql://lint@lint.invalid/lint",
        ("odbc", _) => "odbc:lint",
        ("sqlite", _) | (_, "sqlite") => "sqlite://lint.db",
        _ => "odbc:lint",
    }
}

/// Returns a copy of a nested TOML value with the secrets in all its tables replaced by placeholders. For example, service
/// parameters are tables inside an array.
fn inner(value: &Toml, kind: SourceKind) -> Toml {
    match value {
        Toml::Array(items) => Toml::Array(items.iter().map(|item| inner(item, kind)).collect()),
        Toml::Table(table) => Toml::Table(replace_secrets(table, kind)),
        other => other.clone(),
    }
}

/// Returns the byte range in `adapter.toml` of the option that `fault` quotes, inside the `[[object]]` that it points to or
/// else in `[source]`. Returns `0..0` if there is no match.
fn option_span(spec: &AdapterSpec, file: &LintFile, fault: &Fault) -> Range<usize> {
    let named = fault.message.split('`').nth(1).unwrap_or_default();
    let object = fault.place.pointer.as_deref().and_then(|pointer| pointer.strip_prefix("/object/"));
    let index = object.and_then(|name| spec.objects.iter().position(|object| object.name == name));
    let span = match index {
        Some(index) => key_span(&file.text, &[TomlStep::Key("object"), TomlStep::Item(index), TomlStep::Key(named)])
            .filter(|span| file.text.get(span.clone()).is_some_and(|text| text.trim_matches('"') == named))
            .or_else(|| key_span(&file.text, &[TomlStep::Key("object"), TomlStep::Item(index), TomlStep::Key("name")])),
        None => key_span(&file.text, &[TomlStep::Key("source"), TomlStep::Key(named)]),
    };
    span.unwrap_or(0..0)
}

/// Reports each dataset that `adapter.toml` declares for a source object but that has no schema in `registry`.
pub(super) fn datasets(spec: &AdapterSpec, file: &LintFile, registry: &SchemaRegistry) -> Vec<Finding> {
    let known: BTreeSet<&str> = registry.iter().map(|schema| schema.dataset.as_str()).collect();
    let known: Vec<&str> = known.into_iter().collect();
    let mut found = Vec::new();
    for (index, object) in spec.objects.iter().enumerate() {
        for (item, dataset) in object.datasets.iter().enumerate().filter(|(_, dataset)| !known.contains(&dataset.as_str())) {
            let steps = [TomlStep::Key("object"), TomlStep::Item(index), TomlStep::Key("datasets"), TomlStep::Item(item)];
            let fault = Fault::new(UNKNOWN_DATASET, format!("there is no dataset `{dataset}`"));
            let fault = fault.expected(format!("one of {}", known.join(", "))).hint(did_you_mean(
                dataset.as_str(),
                &known,
                "write its schema first",
            ));
            found.push(Finding::at(file, key_span(&file.text, &steps).unwrap_or(0..0), fault));
        }
    }
    found
}

/// Reports the key `columns` that the source object at `index` in `adapter.toml` does not have among its `fields`. Without
/// them, a full load could not identify a rejected row.
pub(super) fn key(columns: &[String], index: usize, file: &LintFile, fields: &BTreeMap<FieldPath, FieldOrigin>) -> Vec<Finding> {
    let known = fields.iter().filter(|(_, origin)| **origin != FieldOrigin::Program);
    // A key refers to a header field by its bare name.
    let names: Vec<String> = known.map(|(path, _)| if path.meta { path.last().to_owned() } else { path.to_string() }).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut found = Vec::new();
    for (item, column) in columns.iter().enumerate() {
        // An XML element with attributes appears only through its nested paths.
        let mut rests = names.iter().filter_map(|name| name.strip_prefix(column.as_str()));
        if !rests.any(|rest| rest.is_empty() || rest.starts_with(['.', '['])) {
            let steps = [TomlStep::Key("object"), TomlStep::Item(index), TomlStep::Key("key"), TomlStep::Item(item)];
            let fault = Fault::new(UNKNOWN_SOURCE, format!("`key` names `{column}`, which is not in any sample or column list"));
            let hint = did_you_mean(column, &names, "add a sample that shows the field");
            found.push(Finding::at(file, key_span(&file.text, &steps).unwrap_or(0..0), fault.hint(hint)));
        }
    }
    found
}

/// Returns a "did you mean" hint, or `otherwise` if no known name is close.
pub(super) fn did_you_mean(name: &str, known: &[&str], otherwise: &str) -> String {
    nearest(name, known).map_or_else(|| otherwise.to_owned(), |near| format!("did you mean `{near}`?"))
}

/// Reports each `[codes]` table in `adapter.toml` that no mapping script uses.
pub(super) fn codes(spec: &AdapterSpec, file: &LintFile, analyzed: &[AnalyzedObject<'_>]) -> Vec<Finding> {
    let used: BTreeSet<&str> = analyzed.iter().flat_map(|one| &one.flow.lists_named).map(|named| named.name.as_str()).collect();
    let unused = spec.codes.keys().filter(|name| !used.contains(name.as_str()));
    unused
        .map(|name| {
            let fault = Fault::new(UNUSED_CODES, format!("no mapping script uses the code table `{name}`"));
            let span = key_span(&file.text, &[TomlStep::Key("codes"), TomlStep::Key(name)]).unwrap_or(0..0);
            Finding::at(file, span, fault.hint(format!("call `code!(\"{name}\", ...)`, or remove the table")))
        })
        .collect()
}

/// Reports `[ignore]` entries in `adapter.toml` that give no reason, name a field that a script reads, or look like a misspelt
/// field name. `sources` has the fields of each source object in `analyzed`.
pub(super) fn ignore(
    spec: &AdapterSpec,
    file: &LintFile,
    analyzed: &[AnalyzedObject<'_>],
    sources: &[BTreeMap<FieldPath, FieldOrigin>],
) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut names: Vec<String> = sources.iter().flat_map(BTreeMap::keys).map(ToString::to_string).collect();
    names.extend(sources.iter().flat_map(BTreeMap::keys).map(|path| path.last().to_owned()));
    let known: Vec<&str> = names.iter().map(String::as_str).collect();
    for (key, reason) in &spec.ignore {
        let span = key_span(&file.text, &[TomlStep::Key("ignore"), TomlStep::Key(key)]).unwrap_or(0..0);
        let mut report = |message: String, hint: String| {
            found.push(Finding::at(file, span.clone(), Fault::new(IGNORE, message).hint(hint)));
        };
        if reason.trim().is_empty() {
            report(format!("`{key}` is ignored without a reason"), "state why the field is not needed".to_owned());
        }
        let alone = BTreeMap::from([(key.clone(), "a reason".to_owned())]);
        let covered = |index: usize, path: &FieldPath| {
            analyzed.get(index).is_some_and(|one| ignore_key(&alone, &one.object.name, path).is_some())
        };
        let mut fields = sources.iter().enumerate().flat_map(|(index, fields)| fields.keys().map(move |path| (index, path)));
        let used = fields.clone().find(|(index, path)| covered(*index, path) && read_itself(analyzed.get(*index), path));
        if let Some((index, path)) = used {
            let object = analyzed.get(index).map_or("", |one| one.object.name.as_str());
            report(
                format!("`{key}` is ignored, but the mapping script of `{object}` reads `{path}`"),
                "remove the entry".to_owned(),
            );
        } else if !fields.any(|(index, path)| covered(index, path))
            && let Some(near) = nearest(key, &known)
        {
            report(format!("no object has a field `{key}`"), format!("did you mean `{near}`?"));
        }
    }
    found
}

/// Returns whether the mapping script reads the source field `path` or a field nested in it. Reading only the enclosing row or
/// object does not count. Returns false if `analyzed` is `None`.
fn read_itself(analyzed: Option<&AnalyzedObject<'_>>, path: &FieldPath) -> bool {
    analyzed.is_some_and(|analyzed| analyzed.flow.reads.keys().any(|read| path.covers(read)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "table = 'HH'\nwatermark = 'XH'\nwatermark_format = 'integer'\nupper = 'settled'";

    /// Returns the messages of `adapter lint` and of `check` for a source. A SQL source gets the options in `TABLE`.
    async fn lint_and_check(kind: SourceKind, source: &str) -> (Vec<String>, Vec<String>) {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let folder = PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../adapters/funeral"));
        let mut spec = AdapterSpec::load(&folder).unwrap();
        (spec.kind, spec.source) = (kind, source.parse().unwrap());
        spec.objects.truncate(1);
        if kind == SourceKind::Sql {
            spec.objects[0].options = TABLE.parse().unwrap();
        }
        let found = options(&spec, &LintFile::read(&folder.join("adapter.toml")), &store);
        let warned = crate::lint::source_option_errors(&spec, &store);
        (found.iter().map(|one| one.fault.to_string()).collect(), warned.iter().map(ToString::to_string).collect())
    }

    #[tokio::test]
    async fn a_url_with_a_secret_keeps_its_database_type() {
        for good in [
            "url = '${URL}'",
            "url = '${URL}'\ndialect = 'kingbase'",
            "url = 'postgres://reader:${PASSWORD}@db/dibao'",
            "url = 'odbc:DSN=dibao;PWD=${PASSWORD}'\ndialect = 'mssql'",
        ] {
            let (found, warned) = lint_and_check(SourceKind::Sql, &format!("kind = 'sql'\n{good}")).await;
            assert!(found.is_empty() && warned.is_empty(), "{good}: {found:?}");
        }
        let (found, warned) = lint_and_check(SourceKind::Sql, "kind = 'sql'\nurl = 'mysql://reader:${PASSWORD}@db/dibao'").await;
        assert!(found.len() == 1 && found[0].contains("`upper`") && found == warned, "{found:?}");
    }

    /// A mounted key must pass `adapter lint`, and `check` must report a misspelt option that holds a secret.
    #[tokio::test]
    async fn sftp_secrets_are_replaced_by_placeholders() {
        let source = "kind = 'file'\nsftp = '${ADDRESS}'\nsftp_host_key = '${HOST_KEY}'";
        let (found, _) = lint_and_check(SourceKind::File, &format!("{source}\nsftp_key = {{ file = '/run/secrets/key' }}")).await;
        assert!(found.is_empty(), "{found:?}");
        let (_, warned) = lint_and_check(SourceKind::File, &format!("{source}\nsftp_pasword = '${{PASSWORD}}'")).await;
        assert!(warned.iter().any(|fault| fault.contains("unknown option `sftp_pasword`")), "{warned:?}");
    }

    #[test]
    fn reports_a_misspelt_key_column() {
        let root = PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../../.."));
        let registry = SchemaRegistry::load(&root.join("schemas"), std::sync::Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let mut spec = AdapterSpec::load(&root.join("adapters/fund-payment")).unwrap();
        // The first column is a header field.
        spec.objects[0].key = vec!["PCH".to_owned(), "XHH".to_owned()];
        let found = crate::lint::key_warnings(&spec, &registry);
        assert!(found.len() == 1 && found[0].message.starts_with("`key` names `XHH`"), "{found:?}");
    }

    #[tokio::test]
    async fn a_duration_may_be_a_variable() {
        let (found, _) = lint_and_check(SourceKind::File, "kind = 'file'\nsettle = '${SETTLE}'").await;
        assert!(found.is_empty(), "{found:?}");
        let (found, _) = lint_and_check(SourceKind::HttpPull, "kind = 'http_pull'\nbase = '${BASE}'\ntimeout = '${LIMIT}'").await;
        assert!(!found.iter().any(|fault| fault.contains("`timeout`")), "{found:?}");
    }
}
