//! The adapter tools from a developer's point of view: checking every shipped adapter, and creating a new one from an empty
//! folder.

use std::{fs, path::Path};

use encoding_rs::GB18030;
use serde_json::Value;
use simulate::write::xlsx::{Cell, Sheet, bytes};

use super::support::{
    folders::{copy, files_below},
    program,
};

mod every;
mod file_encodings;
mod formats;
mod live;
mod new_townships;
mod play;
mod quirks;
mod rows;
mod tutorial;
mod value_forms;

/// The conformance checks that run in addition to the golden samples.
const CHECKS: [&str; 5] = ["schema", "idempotence", "order", "bad-rows", "cases"];

/// Runs the `--all` commands on a small folder. The module `every` checks all shipped adapters.
#[test]
fn coverage_lint_and_test_pass_for_a_whole_folder() {
    let dir = workspace_with(&["assist-hall", "fund-payment"]);
    let json = |command: &str| -> Value {
        let done = program::command(&["adapter", command, "--all", "-o", "json"]).current_dir(dir.path()).output().unwrap();
        assert!(done.status.success(), "{command}: {done:?}");
        serde_json::from_slice(&done.stdout).unwrap_or_else(|error| panic!("{command}: {error}"))
    };
    let coverage = json("coverage");
    let rows = coverage["rows"].as_array().unwrap();
    assert!(rows.len() == 2 && rows.iter().all(|row| row["percent"].as_u64().unwrap() >= 95), "{coverage}");
    let lint = json("lint");
    assert!(lint["adapters"] == 2 && lint["findings"] == 0 && lint["warnings"].as_array().unwrap().is_empty(), "{lint:#}");
    let test = json("test");
    assert!(test["adapters"] == 2 && test["failed"] == 0, "{test}");
    let checks = test["checks"].as_array().unwrap();
    for check in CHECKS {
        assert!(checks.iter().any(|row| row["check"] == check && row["passed"] == true), "{check}");
    }
}

/// The adapters embedded in the binary have no samples, so users do run into this.
#[test]
fn an_adapter_without_samples_says_why_it_fails() {
    let dir = workspace_with(&["funeral"]);
    fs::remove_dir_all(dir.path().join("adapters/funeral/samples")).unwrap();
    let (code, output) = run_in(dir.path(), &["adapter", "test", "funeral"]);
    assert!(code == Some(1) && output.contains("CH-3557") && output.contains("1 failed"), "{output}");
}

#[test]
fn docs_have_lineage_and_catalogue() {
    let dir = workspace_with(&["funeral", "urban-dibao"]);
    let (code, output) = run_in(dir.path(), &["adapter", "docs", "--out", "."]);
    assert_eq!(code, Some(0), "{output}");
    let page = fs::read_to_string(dir.path().join("urban-dibao.md")).unwrap();
    assert!(page.contains("| `MEMBERS[].ID_CARD` | `household/members/*/id_number` |") && page.contains("3 sensitive"), "{page}");
    let catalogue = fs::read_to_string(dir.path().join("README.md")).unwrap();
    for expected in ["`person/v1`", "[`funeral`](funeral.md)", "`bank-jlbank`"] {
        assert!(catalogue.contains(expected), "{expected}");
    }
}

/// A folder with the hub's schemas and configuration, and one adapter of its own.
fn workspace(adapter: &[(&str, &str)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for folder in ["schemas", "config"] {
        copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder), &dir.path().join(folder));
    }
    fs::create_dir(dir.path().join("adapters")).unwrap();
    for (name, text) in adapter {
        let path = dir.path().join("adapters/shelter").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    dir
}

/// A workspace with these shipped adapters.
fn workspace_with(systems: &[&str]) -> tempfile::TempDir {
    let dir = workspace(&[]);
    for system in systems {
        copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters").join(system), &dir.path().join("adapters").join(system));
    }
    dir
}

/// Runs the binary in a folder. Returns the exit code, and stdout followed by stderr.
fn run_in(dir: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let output = program::command(arguments).current_dir(dir).env("NO_COLOR", "1").output().unwrap();
    let text = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
    (output.status.code(), text)
}

const TOML: &str = r#"[system]
slug = "shelter"
name = "名"
owner = "o"
[source]
kind = "file"
[[object]]
name = "RZ"
files = "RZ*.csv"
format = "csv"
encodng = "UTF-8"
key = ["BH"]
datasets = ["persn", "person"]
[codes.zt]
a = "b"
[ignore]
XM = "reason"
"#;
const PROGRAM: &str = r#"number = resident_id!(.SFZH)
name = nfkc(.XM)
. = [{ "dataset": "person", "op": "upsert", "key": to_string!(.BHH), "division": "220171000000", "occurred_at": %read_at,
  "record": { "id_type": "01", "id_nmber": number, "name": name, "sex": resident_id_sex!(number), "person_key": "x" } }]
"#;
const SAMPLE: &str = "BH,XM,SFZH\nR1,张三,220171197001010053\n";

#[test]
fn lint_reports_the_location_and_suggests_a_name() {
    let dir = workspace(&[("adapter.toml", TOML), ("rz.vrl", PROGRAM), ("samples/rz.a.csv", SAMPLE)]);
    let (code, output) = run_in(dir.path(), &["adapter", "lint", "shelter"]);
    assert_eq!(code, Some(1), "{output}");
    for expected in [
        "CH-2003",
        "did you mean `encoding`?",
        "did you mean `person`?",
        "no mapping script uses the code table `zt`",
        "`XM` is ignored, but the mapping script of `RZ` reads `XM`",
        "`person/v1` has no field `/id_nmber`",
        "did you mean `id_number`?",
        "`person_key` of `person/v1` is filled by the router",
        "the mapping script never writes `birth_date`",
        "README.md",
        "CH-3557",
    ] {
        assert!(output.contains(expected), "{expected}\n{output}");
    }
    // Unknown fields are detected only once the sample is readable.
    fs::write(dir.path().join("adapters/shelter/adapter.toml"), TOML.replace("encodng", "encoding")).unwrap();
    let (_, readable) = run_in(dir.path(), &["adapter", "lint", "shelter"]);
    assert!(readable.contains("the mapping script reads `.BHH`") && readable.contains("did you mean `BH`?"), "{readable}");
    let (code, output) = run_in(dir.path(), &["adapter", "lint", "shelter", "-o", "json"]);
    let faults: Value = serde_json::from_str(&output).unwrap();
    let unknown = faults["faults"].as_array().unwrap().iter().find(|fault| fault["code"] == "CH-3550").unwrap();
    assert_eq!((code, &unknown["row"], &unknown["column"]), (Some(1), &Value::from(4), &Value::from("32")));
}

#[test]
fn trimming_is_not_coverage_and_a_misspelt_dataset_is_reported() {
    let toml = TOML.replace("encodng", "encoding").replace("\"persn\", ", "");
    let program = PROGRAM.replace(".BHH", ".BH").replace("\"person\"", "\"persons\"");
    let program = format!(". = map_values(.) -> |value| {{ strip_whitespace(to_string!(value)) }}\n{program}");
    let sample = "BH,XM,SFZH,ZZ\nR1,张三,220171197001010053,某路\n";
    let dir = workspace(&[("adapter.toml", &toml), ("rz.vrl", &program), ("samples/rz.a.csv", sample)]);
    let (code, output) = run_in(dir.path(), &["adapter", "coverage", "shelter"]);
    assert!(code == Some(1) && output.contains("ZZ") && !output.contains("SFZH"), "{output}");
    let (_, output) = run_in(dir.path(), &["adapter", "lint", "shelter"]);
    assert!(output.contains("there is no dataset `persons`") && output.contains("did you mean `person`?"), "{output}");
}

/// All receivers see the key, so a name in it would leak.
#[test]
fn draft_keeps_names_out_of_keys_and_lint_warns_of_them() {
    let dir = workspace(&[]);
    let sample =
        "姓名,联系电话,性别,行政区划\n王芳,13805802577,女,220105\n李建国,13809299299,男,220105\n赵秀英,13807316408,女,220105\n";
    fs::write(dir.path().join("RY_201707.csv"), sample).unwrap();
    run_in(dir.path(), &["adapter", "new", "own", "--from", "RY_201707.csv", "--dataset", "person"]);
    let (_, output) = run_in(dir.path(), &["adapter", "lint", "own"]);
    assert!(!output.contains("CH-3565"), "{output}");
    let program = dir.path().join("adapters/own/ry.vrl");
    fs::write(&program, fs::read_to_string(&program).unwrap().replace("hmac(strip", "downcase(strip")).unwrap();
    let (code, output) = run_in(dir.path(), &["check"]);
    assert!(code == Some(0) && output.contains("the key of `person` contains `/name`"), "{output}");
    let (_, output) = run_in(dir.path(), &["adapter", "lint", "own", "-o", "json"]);
    let lint = serde_json::Deserializer::from_str(&output).into_iter::<serde_json::Value>().next().unwrap().unwrap();
    assert_eq!(lint["warnings"][0]["code"], "CH-3565", "{output}");
    assert!(!lint["faults"].to_string().contains("CH-3565"), "an adapter that passed would fail: {output}");
}

#[test]
fn lint_warns_of_an_id_number_in_a_reference() {
    let dir = workspace(&[]);
    fs::write(dir.path().join("ry.csv"), "姓名,身份证号\n郭建军,220171197001010053\n何秀兰,220171197211050029\n").unwrap();
    run_in(dir.path(), &["adapter", "new", "own", "--from", "ry.csv", "--dataset", "person"]);
    let warns = || run_in(dir.path(), &["adapter", "lint", "own"]).1.contains("CH-3565");
    assert!(!warns());
    let program = dir.path().join("adapters/own/ry.vrl");
    fs::write(&program, fs::read_to_string(&program).unwrap().replace("slice!(hmac(key), 0, 16)", "key")).unwrap();
    assert!(warns());
}

#[test]
fn missing_optional_field_is_not_drift() {
    program::expect(0, &["adapter", "infer", "hotline", "--input", "adapters/hotline/samples/event.received.json"]);
}

#[test]
fn careless_mapping_fails_the_conformance_checks() {
    let toml = TOML.replace("encodng", "encoding").replace("\"persn\", ", "");
    let careless = r#". = [{ "dataset": "person", "op": "upsert", "key": string(.BH) ?? "none", "division": "220171000000", "occurred_at": cn_time!(%today),
  "record": { "person_ref": "s:" + to_string!(%row), "id_type": "99", "id_number": string(.SFZH) ?? "00000", "name": nfkc(.XM), "sex": "1", "birth_date": "1970-01-01" } }]
"#;
    let sample = format!("{SAMPLE}R2,李四,220171198502020022\n");
    let dir = workspace(&[("adapter.toml", &toml), ("rz.vrl", careless), ("samples/rz.a.csv", &sample)]);
    let (code, output) = run_in(dir.path(), &["adapter", "test", "shelter", "--accept"]);
    assert_eq!(code, Some(1));
    for expected in ["an identity number with a wrong check digit in `SFZH`", "a missing key in `BH`", "reordering the rows"] {
        assert!(output.contains(expected), "{expected}\n{output}");
    }
}

#[test]
fn new_adapter_contains_no_values_of_the_real_file() {
    let dir = workspace(&[]);
    let real = "BH,XM,SFZH,LXDH,ZZ,RZSJ\nRZ9001,司马相如,220171196512230010,13843119876,吉林省某市某路7号,2016-01-09 08:05:00\nRZ9002,诸葛孔明,220171195803120116,13843119877,吉林省某市某路9号,2016-02-10 09:05:00\n";
    fs::write(dir.path().join("rz.csv"), real).unwrap();
    let (code, output) = run_in(dir.path(), &["adapter", "new", "shelter", "--from", "rz.csv", "--dataset", "person"]);
    assert_eq!(code, Some(0), "{output}");
    let mut texts = output;
    for entry in files_below(&dir.path().join("adapters")) {
        texts.push_str(&String::from_utf8_lossy(&fs::read(entry).unwrap()));
    }
    for value in real.lines().skip(1).flat_map(|line| line.split(',')) {
        assert!(!texts.contains(value), "{value} was kept");
    }
    assert_eq!(run_in(dir.path(), &["adapter", "new", "shelter", "--from", "rz.csv"]).0, Some(1));
    let (code, output) = run_in(dir.path(), &["adapter", "infer", "shelter", "--input", "rz.csv"]);
    assert_eq!(code, Some(0), "{output}");
    fs::write(dir.path().join("rz.csv"), real.replace(",LXDH,", ",SJHM,").replace(',', "\t")).unwrap();
    let (code, output) = run_in(dir.path(), &["adapter", "infer", "shelter", "--input", "rz.csv"]);
    assert_eq!(code, Some(1));
    for line in ["- delimiter: ,", "- column LXDH: is there", "+ column SJHM: mobile numbers"] {
        assert!(output.contains(line), "{line}\n{output}");
    }
}

/// Covers the ways offices save lists: GB18030 with semicolons, "Unicode text", with a title and empty columns, and as a
/// workbook.
#[test]
fn a_first_draft_from_any_usual_file_passes_its_own_test() {
    let people = [("王建国", "220171197001010053"), ("李桂芝", "220171197211050029"), ("张秀英", "220171199008210137")];
    let lines = |separator: &str| {
        let line = |(at, (name, number)): (usize, &(&str, &str))| {
            [&format!("BT{at:04}"), *name, *number, "220104", &format!("2017/7/{} 9:05", at + 1)].join(separator) + "\r\n"
        };
        people.iter().enumerate().map(line).collect::<String>()
    };
    let header = ["编号", "姓名", "身份证号", "区划", "登记时间"];
    let plain = |separator: &str| format!("{}\r\n{}", header.join(separator), lines(separator));
    let titled = format!("2017年发放名册,,,,,,\r\n{},,\r\n{}", header.join(","), lines(",").replace("\r\n", ",,\r\n"));
    let mut sheet = Sheet::new("名册", &["2017年发放名册"], &header);
    for line in lines(",").lines() {
        sheet.push(line.split(',').map(Cell::text).collect());
    }
    let files = [
        ("ff201707.csv", GB18030.encode(&plain(";")).0.into_owned()),
        ("ff.txt", std::iter::once(0xfeff).chain(plain("\t").encode_utf16()).flat_map(u16::to_le_bytes).collect()),
        ("名册201707.csv", GB18030.encode(&titled).0.into_owned()),
        ("名册.xlsx", bytes(&[sheet]).unwrap()),
    ];
    let dir = workspace(&[]);
    for (at, (name, bytes)) in files.iter().enumerate() {
        let slug = format!("list-{at}");
        fs::write(dir.path().join(name), bytes).unwrap();
        let (code, output) = run_in(dir.path(), &["adapter", "new", &slug, "--from", name]);
        assert_eq!(code, Some(0), "{name}\n{output}");
        for command in [
            &["adapter", "run", &slug, "--input", name][..],
            &["adapter", "test", &slug],
            &["adapter", "infer", &slug, "--input", name],
        ] {
            let (code, output) = run_in(dir.path(), command);
            assert_eq!(code, Some(0), "{name} {command:?}\n{output}");
        }
    }
}
