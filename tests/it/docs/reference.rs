//! Generates the reference pages from the source. `UPDATE_DOCS=1 scripts/test.sh docs::reference` rewrites them.

use std::fs;

use api::v1::openapi::OPERATIONS;
use serde_json::Value;

use super::{root, texts};

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap()
}

/// Makes a text safe for a Markdown table cell.
fn cell(text: &str) -> String {
    let parts = text.split('`').enumerate();
    let parts = parts.map(|(index, part)| if index % 2 == 0 { part.replace('<', "&lt;") } else { part.to_owned() });
    parts.collect::<Vec<_>>().join("`").replace('\n', " ").replace('|', "\\|")
}

/// Appends a section for the command and for each of its subcommands.
fn describe_command(command: &mut clap::Command, page: &mut String) {
    let name = command.get_bin_name().unwrap_or("civilhub").to_owned();
    let depth = name.split(' ').count();
    let about = command.get_long_about().or_else(|| command.get_about()).map(ToString::to_string).unwrap_or_default();
    let usage = command.render_usage().to_string();
    let level = if depth > 2 { "###" } else { "##" };
    page.push_str(&format!("\n{level} {name}\n\n{}\n\n```text\n{usage}\n```\n", cell(&about)));
    let arguments = command
        .get_arguments()
        .filter(|argument| !argument.is_hide_set() && argument.get_id() != "help" && (depth == 1 || !argument.is_global_set()));
    let rows: Vec<String> = arguments
        .map(|argument| {
            let mut help = argument.get_long_help().or_else(|| argument.get_help()).map(ToString::to_string).unwrap_or_default();
            let mut default = String::new();
            if argument.get_action().takes_values() {
                let values: Vec<_> =
                    argument.get_possible_values().iter().map(|value| format!("`{}`", value.get_name())).collect();
                if !values.is_empty() {
                    help.push_str(&format!(" ({})", values.join(", ")));
                }
                default = argument.get_default_values().iter().map(|value| format!("`{}`", value.display())).collect();
            }
            format!("| `{argument}` | {default} | {} |\n", cell(&help))
        })
        .collect();
    if !rows.is_empty() {
        page.push_str(&format!("\n| Argument | Default | Meaning |\n|---|---|---|\n{}", rows.concat()));
    }
    for subcommand in command.get_subcommands_mut().filter(|command| !command.is_hide_set() && command.get_name() != "help") {
        describe_command(subcommand, page);
    }
}

fn cli() -> String {
    let mut page = "# Command line\n\nThe exit code is 0 for success, 1 for a failure or finding, and 2 for wrong usage. \
        Errors go to standard error, with an [error code](../errors.md).\n"
        .to_owned();
    let mut command = civilhub::cli::command();
    command.build();
    describe_command(&mut command, &mut page);
    page
}

fn settings() -> String {
    let mut page = "# Settings\n\nThese are all settings with their defaults. \
        [Configuration](../configuration.md) explains how to set them.\n"
        .to_owned();
    for section in read("config/civilhub.toml").split("\n[").skip(1) {
        let name = section.split(']').next().unwrap();
        page.push_str(&format!("\n## {name}\n\n```toml\n[{}\n```\n", section.trim_end()));
    }
    page
}

fn values() -> String {
    let readme = read("charts/civilhub/README.md");
    let table = readme.split("<!-- values -->\n").nth(1).unwrap().split("<!-- /values -->").next().unwrap();
    format!("# Helm values\n\nThe chart rejects unknown keys. [Helm in production](../kubernetes.md) has examples.\n\n{table}")
}

fn operations() -> String {
    let mut page = "# API operations\n\nA hub describes their requests and responses at `/v1/docs`. \
        See [Partner API](../partner-api.md) for signing.\n\n| Operation | Purpose | 用途 | Signed |\n|---|---|---|---|\n"
        .to_owned();
    for operation in OPERATIONS {
        let signed = if operation.signed { "yes" } else { "no" };
        let (english, chinese) = (cell(operation.en), cell(operation.zh));
        page.push_str(&format!("| `{} {}` | {english} | {chinese} | {signed} |\n", operation.method, operation.path));
    }
    page
}

/// Appends a table row for each field of an object, and for the fields inside it.
fn describe_fields(object: &Value, prefix: &str, page: &mut String) {
    for (name, field) in object["properties"].as_object().into_iter().flatten() {
        let text = |key: &str| field[key].as_str().unwrap_or_default();
        let kind = match (text("x-codes"), text("$ref").rsplit_once('/')) {
            ("", Some((_, definition))) => definition.to_owned(),
            ("", None) => text("type").to_owned(),
            (list, _) => format!("code `{list}`"),
        };
        let is_required = object["required"].as_array().is_some_and(|names| names.iter().any(|required| required == name));
        let presence = match (text("x-filled-by"), is_required) {
            ("", true) => "required",
            ("", false) => "",
            _ => "filled by the hub",
        };
        let (label, sensitivity) = (text("x-name"), &field["x-sensitivity"]);
        page.push_str(&format!("| `{prefix}{name}` | {label} | {kind} | {sensitivity} | {presence} |\n"));
        describe_fields(field.get("items").unwrap_or(field), &format!("{prefix}{name}."), page);
    }
}

fn datasets() -> String {
    let mut page =
        "# Datasets\n\nThis page shows the latest version of each schema. Sensitivity is 0 for public, 1 for internal, \
        2 for personal and 3 for sensitive personal data. Named types are defined in `schemas/common/v1.json`.\n"
            .to_owned();
    let schemas =
        texts("schemas", &[".json"]).into_iter().filter(|(path, _)| path.ancestors().nth(2) == Some(&root().join("schemas")));
    let schemas: Vec<_> = schemas.filter(|(path, _)| !path.ends_with("common/v1.json")).collect();
    for versions in schemas.chunk_by(|(one, _), (other, _)| one.parent() == other.parent()) {
        let schema: Value = serde_json::from_str(&versions.last().unwrap().1).unwrap();
        let text = |key: &str| cell(schema[key].as_str().unwrap_or_default());
        page.push_str(&format!("\n## {} {}\n\n{}\n\n", text("$id"), text("title"), text("description")));
        page.push_str("| Field | Name | Type | Sensitivity | Presence |\n|---|---|---|---|---|\n");
        describe_fields(&schema, "", &mut page);
    }
    page
}

fn metrics() -> String {
    format!("# Metrics\n\n[Monitoring](../telemetry.md) explains how to collect them.\n\n{}", telemetry::metric::table())
}

#[test]
fn generated_pages_are_up_to_date() {
    let pages = [
        ("cli", cli()),
        ("settings", settings()),
        ("values", values()),
        ("api", operations()),
        ("datasets", datasets()),
        ("metrics", metrics()),
    ];
    for (name, page) in pages {
        let path = format!("docs/reference/{name}.md");
        let page = format!("{page}\n<!-- Generated by tests/it/docs/reference.rs. -->\n");
        if std::env::var_os("UPDATE_DOCS").is_some() {
            fs::write(root().join(&path), &page).unwrap();
        }
        assert!(read(&path) == page, "{path} is out of date: run `UPDATE_DOCS=1 scripts/test.sh docs::reference`");
    }
}

#[test]
fn the_manual_names_only_existing_metrics() {
    let table = telemetry::metric::table();
    for (path, text) in texts("docs", &["telemetry.md", "alerts.md"]) {
        for name in text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').filter(|name| name.starts_with("civilhub_")) {
            assert!(table.contains(&format!("`{}`", name.trim_end_matches("_bucket"))), "{}: {name}", path.display());
        }
    }
}
