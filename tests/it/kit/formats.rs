//! How `civilhub adapter run` decodes files under default options.

use super::*;

mod csv_null;
mod early_xls;
mod long_html_cell;
mod struck_out;
mod xml_scope;

const ADAPTER: &str = r#"[system]
slug = "shelter"
name = "名"
owner = "o"
[source]
kind = "file"
[[object]]
name = "RZ"
files = "*"
datasets = ["person"]
"#;

/// Maps each row to a valid person whose address is the text `shown`.
const RECORD: &str = r#"
. = [{ "dataset": "person", "op": "upsert", "key": "R1", "division": division!("220171"), "occurred_at": cn_time!("2026-11-03"),
  "record": { "person_ref": "list:R1", "id_type": "01", "id_number": "220171197001010053", "name": "王建国", "address": shown,
    "sex": resident_id_sex!("220171197001010053"), "birth_date": resident_id_birth!("220171197001010053") } }]
"#;

/// The output of one run.
#[derive(Debug)]
struct Decoded {
    /// The values of each accepted row, joined with `|`. A null value is `<null>`.
    rows: Vec<String>,
    /// The errors and notes on standard error.
    notes: Vec<Value>,
}

impl Decoded {
    /// The code of each error, followed by its row and column if it has them.
    fn errors(&self) -> Vec<String> {
        let describe = |note: &Value| {
            let parts = ["code", "row", "column"].into_iter().filter_map(|name| note.get(name));
            parts.map(|part| part.as_str().map_or_else(|| part.to_string(), str::to_owned)).collect::<Vec<_>>().join(" ")
        };
        self.notes.iter().filter(|note| note.get("code").is_some()).map(describe).collect()
    }
}

/// Runs an adapter with these object options over a file. `fields` are the VRL paths to show of each row.
fn decode(options: &str, fields: &[&str], file: &[u8]) -> Decoded {
    let value = |field: &&str| format!(r#"(string({field}) ?? "<null>")"#);
    let shown = fields.iter().map(value).collect::<Vec<_>>().join(r#" + "|" + "#);
    let dir = workspace(&[("adapter.toml", &format!("{ADAPTER}{options}")), ("rz.vrl", &format!("shown = {shown}{RECORD}"))]);
    fs::write(dir.path().join("input"), file).unwrap();
    let output = program::command(&["adapter", "run", "shelter", "--input", "input"]).current_dir(dir.path()).output().unwrap();
    let done = program::CommandOutput::from(output);
    let lines = |text: &str| -> Vec<Value> {
        text.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("not JSON: {text}"))).collect()
    };
    let rows = lines(&done.stdout).iter().map(|event| event["data"]["record"]["address"].as_str().unwrap().to_owned()).collect();
    let decoded = Decoded { rows, notes: lines(&done.stderr) };
    assert_eq!(done.code, Some(i32::from(!decoded.errors().is_empty())), "{decoded:?}");
    decoded
}
