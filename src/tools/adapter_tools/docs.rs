//! `civilhub adapter docs`: generates a field lineage page per adapter, and a catalogue of datasets, sources and receivers.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
};

use super::{
    AnalyzedObject, analyze_scripts,
    coverage::{self, FieldUsage, ignore_key},
    fields,
    flow::FieldPath,
};
use adapter::spec::AdapterSpec;
use model::{
    agreements::{Agreements, partner::Transport},
    schema::{DatasetSchema, Field, Kind, SchemaRegistry},
};

/// The labels of the sensitivity levels, indexed by level.
const LEVELS: [&str; 4] = ["0 public", "1 internal", "2 personal", "3 sensitive"];

/// Generates the adapter documentation as pairs of file name and Markdown: a catalogue in `README.md`, and one field lineage
/// page per adapter.
pub fn pages(specs: &[AdapterSpec], registry: &SchemaRegistry, agreements: &Agreements) -> Vec<(String, String)> {
    let mut pages = vec![("README.md".to_owned(), catalogue(specs, registry, agreements))];
    pages.extend(specs.iter().map(|spec| (format!("{}.md", spec.slug), page(spec, registry))));
    pages
}

/// Escapes text for a Markdown table cell: collapses whitespace and escapes `|`.
fn cell(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|")
}

fn level(sensitivity: u8) -> &'static str {
    LEVELS.get(usize::from(sensitivity)).copied().unwrap_or("-")
}

fn page(spec: &AdapterSpec, registry: &SchemaRegistry) -> String {
    let mut text = format!("# {} (`{}`)\n\nMade by `civilhub adapter docs`: do not edit.\n\n", cell(&spec.name), spec.slug);
    let _ = writeln!(
        text,
        "Owner: {}. Source: `{}`, read every {} seconds.",
        cell(&spec.owner),
        spec.kind.as_str(),
        spec.every.as_secs()
    );
    let analyzed = analyze_scripts(spec);
    for one in &analyzed {
        object(&mut text, spec, &analyzed, one, registry);
    }
    text
}

fn object(
    text: &mut String,
    spec: &AdapterSpec,
    all: &[AnalyzedObject<'_>],
    analyzed: &AnalyzedObject<'_>,
    registry: &SchemaRegistry,
) {
    let datasets: Vec<String> = analyzed.object.datasets.iter().map(|dataset| format!("`{dataset}`")).collect();
    let _ = writeln!(
        text,
        "\n## {}\n\nKey: `{}`. Datasets: {}.\n",
        analyzed.object.name,
        analyzed.object.key.join("`, `"),
        datasets.join(", ")
    );
    text.push_str("| source field | canonical field | name | sensitivity | translated by |\n|---|---|---|---|---|\n");
    let targets = targets(analyzed);
    for path in fields::of_object(analyzed, &fields::samples(spec, analyzed.object)).keys() {
        let lists: Vec<&str> = analyzed.flow.lists_of(path).into_iter().collect();
        let lists = lists.join(", ");
        let of_path: BTreeSet<&(String, String)> =
            targets.iter().filter(|(source, _)| source.overlaps(path)).flat_map(|(_, targets)| targets).collect();
        for (dataset, pointer) in &of_path {
            let field = field_at(registry, dataset, pointer);
            let name = field.map_or("", |field| field.name_zh.as_str());
            // Show code lists only for coded fields. Other fields from the same source are not translated.
            let coded = field.is_some_and(|field| matches!(field.kind, Kind::Code(_) | Kind::Array));
            let lists = if coded { lists.as_str() } else { "" };
            let sensitivity = field.map_or("-", |field| level(field.sensitivity));
            let _ = writeln!(text, "| `{path}` | `{dataset}{pointer}` | {} | {sensitivity} | {lists} |", cell(name));
        }
        if of_path.is_empty() {
            let usage = describe_usage(spec, all, analyzed, path);
            let _ = writeln!(text, "| `{path}` | {} | | - | {lists} |", cell(&usage));
        }
    }
    let constants: Vec<String> = analyzed
        .flow
        .lineage()
        .iter()
        .filter(|(_, from)| from.is_empty())
        .map(|((dataset, pointer), _)| format!("`{dataset}{pointer}`"))
        .collect();
    if !constants.is_empty() {
        let _ = writeln!(text, "\nThe same in every record: {}.", constants.join(", "));
    }
}

/// Returns the text that the lineage page shows for a source field that reaches no output record, such as the reason why it is
/// ignored.
fn describe_usage(spec: &AdapterSpec, all: &[AnalyzedObject<'_>], analyzed: &AnalyzedObject<'_>, path: &FieldPath) -> String {
    match coverage::field_usage(spec, all, analyzed, path) {
        FieldUsage::Mapped if analyzed.flow.reads(path) => "read, but in no record: key, division, time, or a check".to_owned(),
        FieldUsage::Mapped => "mapped with the object of its table".to_owned(),
        FieldUsage::Ignored => {
            let key = ignore_key(&spec.ignore, &analyzed.object.name, path);
            format!("ignored: {}", key.and_then(|key| spec.ignore.get(key)).map_or("", String::as_str))
        }
        FieldUsage::Source => "the source polls or joins by it".to_owned(),
        FieldUsage::Unmapped => "not mapped".to_owned(),
    }
}

/// Maps each source field to the canonical fields that the mapping script derives from it, each as a dataset and a JSON
/// pointer.
fn targets(analyzed: &AnalyzedObject<'_>) -> BTreeMap<FieldPath, BTreeSet<(String, String)>> {
    let mut targets: BTreeMap<FieldPath, BTreeSet<(String, String)>> = BTreeMap::new();
    for (target, sources) in analyzed.flow.lineage() {
        for source in sources {
            targets.entry(source).or_default().insert(target.clone());
        }
    }
    targets
}

fn field_at<'a>(registry: &'a SchemaRegistry, dataset: &str, pointer: &str) -> Option<&'a Field> {
    // The items of an array of scalars are described by the array's own field.
    let pointer = pointer.trim_end_matches("/*");
    registry.latest(&dataset.into())?.fields.iter().find(|field| field.pointer == pointer)
}

#[allow(clippy::too_many_lines, reason = "one page, written from top to bottom")]
fn catalogue(specs: &[AdapterSpec], registry: &SchemaRegistry, agreements: &Agreements) -> String {
    let mut text = "# Catalogue\n\nMade by `civilhub adapter docs`: do not edit.\n\n## Datasets\n\n".to_owned();
    text.push_str("| dataset | name | fields | highest sensitivity | sources | receivers |\n|---|---|---|---|---|---|\n");
    for schema in registry.iter() {
        let sources = specs.iter().filter(|spec| writes(spec, schema));
        let sources: Vec<String> = sources.map(|spec| format!("[`{0}`]({0}.md)", spec.slug)).collect();
        let receivers = agreements
            .partners()
            .iter()
            .filter(|partner| partner.agreements.iter().any(|one| one.dataset == schema.dataset.as_str()));
        let receivers: Vec<String> = receivers.map(|partner| format!("`{}`", partner.slug)).collect();
        let highest = schema.fields.iter().map(|field| field.sensitivity).max().unwrap_or_default();
        let _ = writeln!(
            text,
            "| `{}` | {} | {} | {} | {} | {} |",
            schema.id(),
            cell(&schema.title),
            schema.leaves().count(),
            level(highest),
            sources.join(", "),
            receivers.join(", ")
        );
    }
    text.push_str("\n## Sources\n\n| system | name | owner | source | objects | datasets |\n|---|---|---|---|---|---|\n");
    for spec in specs {
        let objects: Vec<&str> = spec.objects.iter().map(|object| object.name.as_str()).collect();
        let datasets: BTreeSet<&str> =
            spec.objects.iter().flat_map(|object| &object.datasets).map(|dataset| dataset.as_str()).collect();
        let datasets: Vec<&str> = datasets.into_iter().collect();
        let _ = writeln!(
            text,
            "| [`{0}`]({0}.md) | {1} | {2} | {3} | {4} | {5} |",
            spec.slug,
            cell(&spec.name),
            cell(&spec.owner),
            spec.kind.as_str(),
            objects.join(", "),
            datasets.join(", ")
        );
    }
    text.push_str(
        "\n## Receivers\n\n| receiver | name | transport | dataset | purpose | fields | until |\n|---|---|---|---|---|---|---|\n",
    );
    for partner in agreements.partners() {
        let transport = match &partner.transport {
            Transport::Lake => "lake",
            Transport::Webhook(_) => "webhook",
            Transport::Mailbox(_) => "mailbox",
            Transport::Files(_) => "files",
            Transport::Connector(connector) => connector.kind.as_str(),
        };
        for one in &partner.agreements {
            let _ = writeln!(
                text,
                "| `{}` | {} | {transport} | `{}` | {} | {} | {} |",
                partner.slug,
                cell(&partner.name),
                one.dataset,
                cell(&one.purpose),
                one.fields.len(),
                one.valid_to
            );
        }
    }
    text
}

fn writes(spec: &AdapterSpec, schema: &DatasetSchema) -> bool {
    spec.objects.iter().any(|object| object.datasets.contains(&schema.dataset) && object.version(&schema.dataset) == schema.major)
}
