//! Generates the `adapter.toml` and README of a new adapter.

use std::{fmt::Write, path::Path as FilePath};

use super::{From, SampleTable, ScaffoldRequest, program::ScriptDraft};
use crate::fields::tables;

fn quote(text: &str) -> String {
    toml::Value::String(text.to_owned()).to_string()
}

/// Returns a glob that matches files named like the sample file `from`. It keeps the extension and the part before the first
/// digit, which usually starts a date or sequence number.
fn glob(from: &FilePath) -> String {
    let name = from.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let (stem, extension) = name.rsplit_once('.').unwrap_or((&name, "*"));
    let stem: String = stem.chars().take_while(|c| !c.is_numeric() && !matches!(c, '*' | '?' | '(' | '（')).collect();
    format!("{}*.{extension}", stem.trim_end())
}

/// Returns the text of a new adapter's `adapter.toml`, with one `[[object]]` per sample table in `parts` and the unmapped
/// columns under `[ignore]`.
pub(super) fn toml(request: &ScaffoldRequest<'_>, parts: &[(&SampleTable<'_>, &ScriptDraft<'_>)]) -> String {
    let mut text = format!("[system]\nslug = {}\n", quote(request.slug));
    let (name, owner) = (request.name.unwrap_or(request.slug), request.owner.unwrap_or("to-be-named"));
    let _ = writeln!(text, "name = {}\nowner = {}\n", quote(name), quote(owner));
    match request.from {
        From::File(_) => text.push_str("[source]\nkind = \"file\"\n"),
        From::Live(sample) => {
            text.push_str("[source]\n");
            for name in ["kind", "url", "dialect", "base", "token_header", "token"] {
                if let Some(value) = sample.source.get(name) {
                    let _ = writeln!(text, "{name} = {value}");
                }
            }
        }
    }
    text.push_str("\n[schedule]\nevery = \"15m\"\n");
    for (part, draft) in parts {
        object(&mut text, request, part, draft);
    }
    let mut entries = String::new();
    for (part, draft) in parts {
        let of = if parts.len() > 1 { format!("{}: ", part.object) } else { String::new() };
        for column in draft.unused() {
            let (mark, reason) = if column.surely_counts_lines() { ("", "counts the rows of one file") } else { ("# ", "") };
            let _ = writeln!(entries, "{mark}{} = \"{reason}\"", serde_json::Value::from(format!("{of}{}", column.path)));
        }
    }
    if !entries.is_empty() {
        text.push_str("\n# Columns that are not mapped yet. Map them, or say here why nobody needs them.\n[ignore]\n");
        text.push_str(&entries);
    }
    text
}

fn object(text: &mut String, request: &ScaffoldRequest<'_>, part: &SampleTable<'_>, draft: &ScriptDraft<'_>) {
    let form = &part.form;
    let _ = writeln!(text, "\n[[object]]\nname = {}", quote(&part.object));
    if let From::File(path) = request.from {
        let _ = match &form.member {
            Some((extension, _)) => {
                writeln!(text, "archive = {}\nfiles = {}", quote(&glob(path)), quote(&format!("*.{extension}")))
            }
            None => writeln!(text, "files = {}", quote(&glob(path))),
        };
        let _ = writeln!(text, "format = {}", quote(&form.format));
    }
    for (name, value) in form.options.iter().filter(|(name, _)| *name != "record") {
        let _ = writeln!(text, "{name} = {value}");
    }
    for to_do in &part.to_do {
        let _ = writeln!(text, "# TODO: {to_do}");
    }
    let key: Vec<String> = draft.key.iter().map(|index| quote(&draft.columns[*index].path.to_string())).collect();
    let dataset = if draft.schema.major > 1 { draft.schema.id() } else { draft.schema.dataset.to_string() };
    let _ = writeln!(text, "key = [{}]\ndatasets = [{}]", key.join(", "), quote(&dataset));
    for record in tables(form.options.get("record")) {
        text.push_str("\n[[object.record]]\nrole = \"detail\"\nfields = [\n");
        for field in tables(record.get("fields")) {
            let cell = |name: &str| field.get(name).map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {{ name = {}, offset = {}, length = {} }},", cell("name"), cell("offset"), cell("length"));
        }
        text.push_str("]\n");
    }
}

/// Returns the text of a new adapter's `README.md`, which lists the format and dataset of each sample table in `parts` and
/// leaves TODO notes for the author.
pub(super) fn readme(request: &ScaffoldRequest<'_>, parts: &[(&SampleTable<'_>, &ScriptDraft<'_>)]) -> String {
    let name = request.name.unwrap_or(request.slug);
    let mut text = format!("# {name} (`{}`)\n\nTODO: what the system is, who runs it, how its data comes.\n\n", request.slug);
    for (part, draft) in parts {
        let form = &part.form;
        if matches!(request.from, From::Live(_)) {
            let kind = if form.options.contains_key("table") { "a table" } else { "an interface" };
            let _ = writeln!(text, "- `{}`: {kind}. Dataset: `{}`.", part.object, draft.schema.dataset);
            continue;
        }
        let encoding = form.option("encoding").map(|encoding| format!(", {encoding}")).unwrap_or_default();
        let packed = if form.member.is_some() { ", in zip archives" } else { "" };
        let _ = writeln!(text, "- `{}`: {}{encoding}{packed}. Dataset: `{}`.", part.object, form.format, draft.schema.dataset);
    }
    text.push_str("- Quirks: TODO.\n- Samples: invented rows in the form of a real file; `first` has typical rows, `blanks` a row with nothing but what must be there, `faults` rows that are refused.\n");
    text.push_str("- Every line of the program is a proposal: its comment says how sure it is.\n");
    text
}
