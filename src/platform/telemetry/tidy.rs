//! Tests that enforce the logging rules: every call uses only allow-listed fields, and no message interpolates a value.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::log::ALLOWED;

/// Lists the source files to check against the logging rules. It omits this file and the log's tests, which break the rules on
/// purpose.
fn sources() -> Vec<PathBuf> {
    let mut files = Vec::new();
    walk(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), &mut files);
    files.retain(|file| !file.ends_with("telemetry/tidy.rs") && !file.ends_with("telemetry/log/tests.rs"));
    files
}

fn walk(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            walk(&path, files);
        } else if path.extension().is_some_and(|ext| ext == "rs") {
            files.push(path);
        }
    }
}

/// Finds every `tracing::` macro call in the Rust code `source`, except `enabled!`, and returns the list of arguments of each.
fn calls(source: &str) -> Vec<Vec<String>> {
    let mut calls = Vec::new();
    for (start, _) in source.match_indices("tracing::") {
        let after = &source[start + "tracing::".len()..];
        let name: String = after.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '_').collect();
        let Some(arguments) = after[name.len()..].strip_prefix("!(") else { continue };
        // `enabled!` logs nothing.
        if name != "enabled" {
            calls.push(split(arguments));
        }
    }
    calls
}

/// Splits a macro call's arguments at top-level commas, up to the closing parenthesis.
fn split(text: &str) -> Vec<String> {
    let (mut parts, mut depth, mut quoted, mut escaped) = (vec![String::new()], 0, false, false);
    for c in text.chars() {
        let part = parts.last_mut().unwrap();
        match c {
            _ if escaped => escaped = false,
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            _ if quoted => {}
            '(' | '[' | '{' => depth += 1,
            ')' if depth == 0 => break,
            ')' | ']' | '}' => depth -= 1,
            ',' if depth == 0 => {
                parts.push(String::new());
                continue;
            }
            _ => {}
        }
        part.push(c);
    }
    parts.iter().map(|part| part.trim().to_owned()).filter(|part| !part.is_empty()).collect()
}

/// Checks one argument of a `tracing` macro call. Returns a description if it is a message that interpolates a value or a field
/// that is not on the allow-list, and `None` otherwise.
fn violation(argument: &str) -> Option<String> {
    if let Some(message) = argument.strip_prefix('"') {
        return message.contains('{').then(|| "the message interpolates a value: make it a field".to_owned());
    }
    let name = argument.split('=').next().unwrap_or_default().trim();
    let name =
        if argument.contains('=') { name } else { name.trim_start_matches(['%', '?']).rsplit('.').next().unwrap_or_default() };
    (!ALLOWED.contains(&name)).then(|| format!("the field `{name}` is not on the allow-list of `telemetry::log`"))
}

#[test]
fn log_calls_use_listed_fields_only() {
    let (mut violations, mut call_count) = (Vec::new(), 0);
    for file in sources() {
        let source = fs::read_to_string(&file).unwrap();
        for call in calls(&source) {
            call_count += 1;
            // Format arguments would follow the message. Compliant calls have none.
            violations.extend(
                call.iter()
                    .filter_map(|argument| violation(argument))
                    .map(|problem| format!("{}: {problem}: {call:?}", file.display())),
            );
        }
    }
    assert!(call_count > 30, "the scan found only {call_count} calls");
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

#[test]
fn no_code_uses_instrument_or_prints_outside_the_cli() {
    for file in sources() {
        let source = fs::read_to_string(&file).unwrap();
        // The attribute would record every argument of a function.
        assert!(!source.contains("tracing::instrument"), "{}", file.display());
        let code = source.split("#[cfg(test)]").next().unwrap_or_default();
        let may_print = ["/cli/", "/cli.rs"].iter().any(|part| file.to_string_lossy().contains(part))
            || file.ends_with("tests.rs")
            || file.ends_with("build.rs");
        let prints = ["println!(", "eprint!(", "dbg!("].iter().any(|name| code.contains(name));
        assert!(may_print || !prints, "{} prints", file.display());
    }
}

#[test]
fn scan_finds_violations() {
    let source = r#"tracing::warn!(system = %x, name, error = %f(a, "b,c"), "text, with (brackets)"); tracing::info!(%who.name, "is {who}");"#;
    let calls = calls(source);
    assert_eq!(calls[0], ["system = %x", "name", r#"error = %f(a, "b,c")"#, r#""text, with (brackets)""#]);
    let violations: Vec<String> = calls.iter().flatten().filter_map(|argument| violation(argument)).collect();
    assert_eq!(violations.len(), 3, "{violations:?}");
}
