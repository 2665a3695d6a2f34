//! A developer adds a second version of a dataset, as docs/own-dataset.md says.

use std::{fs, path::Path, process::Command};

use serde_json::{Value, json};

use crate::support::program::expect;

fn replace(file: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(file).unwrap();
    assert!(text.contains(old), "{old}");
    fs::write(file, text.replace(old, new)).unwrap();
}

#[test]
fn commands_check_an_adapter_against_its_declared_schema_version() {
    let temporary = tempfile::tempdir().unwrap();
    let (dir, root) = (temporary.path(), Path::new(env!("CARGO_MANIFEST_DIR")));
    for part in ["schemas/common", "schemas/donation", "adapters/relief-donation", "config/partners/charity-federation.toml"] {
        fs::create_dir_all(dir.join(part).parent().unwrap()).unwrap();
        assert!(Command::new("cp").arg("-R").arg(root.join(part)).arg(dir.join(part)).status().unwrap().success());
    }
    let (config, at) = (dir.join("civilhub.toml"), dir.display());
    let paths = format!("schemas = '{at}/schemas'\nadapters = '{at}/adapters'\npartners = '{at}/config/partners'");
    fs::write(&config, format!("[hub]\ndata = '{at}/data'\n[paths]\n{paths}\n")).unwrap();
    let run = |code: i32, arguments: &[&str]| expect(code, &[arguments, &["--config", config.to_str().unwrap()]].concat());
    let add = |field: &str, is_required: bool| {
        let mut schema: Value = serde_json::from_slice(&fs::read(dir.join("schemas/donation/v1.json")).unwrap()).unwrap();
        schema["$id"] = json!("donation/v2");
        schema["properties"][field] = json!({ "type": "string", "x-name": "渠道", "x-sensitivity": 2 });
        schema["required"].as_array_mut().unwrap().extend(is_required.then(|| json!(field)));
        fs::write(dir.join("schemas/donation/v2.json"), schema.to_string()).unwrap();
    };
    // A version that no adapter writes need not be compatible.
    add("channel", true);
    run(0, &["check"]);

    let adapter = dir.join("adapters/relief-donation");
    replace(&adapter.join("jz_donation.vrl"), "\"anonymous\": false", "\"anonymous\": false, \"channel\": \"bank\"");
    let sample = adapter.join("samples/jz_donation.typical.ndjson");
    let (lint, map) =
        (["adapter", "lint", "relief-donation"], ["adapter", "run", "relief-donation", "--input", sample.to_str().unwrap()]);
    assert!(run(1, &lint).stdout.contains("CH-3550"));
    assert!(run(1, &map).stderr.contains("CH-4103"));

    replace(&adapter.join("adapter.toml"), "[\"donation\"]", "[\"donation/v2\"]");
    assert!(run(1, &["check"]).stderr.contains("CH-4009"));
    // Its lake column would collide with that of `amount`.
    add("Amount", false);
    assert!(run(1, &["check"]).stderr.contains("CH-6302"));
    add("channel", false);
    run(0, &lint);
    assert!(run(0, &map).stdout.contains("\"donation/v2\""));
    run(0, &["check"]);

    replace(&adapter.join("adapter.toml"), "/v2", "/v3");
    assert!(run(1, &["check"]).stderr.contains("CH-4100"));
}
