//! `identity match` also reads tables, and never overwrites its inputs or its other outputs.

use std::{io::Write, process::Stdio};

use crate::support::program::{CommandOutput, command};

#[test]
fn refuses_to_overwrite_the_file_on_stdin() {
    let (file, record) = (tempfile::NamedTempFile::new().unwrap(), r#"{"record_id":"1","name":"赵强"}"#);
    std::fs::write(file.path(), record).unwrap();
    let mut linking = command(&["identity", "match", "--input", "-", "--output"]);
    let done = CommandOutput::from(linking.arg(file.path()).stdin(file.reopen().unwrap()).output().unwrap());
    assert!(done.stderr.contains("CH-5406"));
    assert_eq!(std::fs::read_to_string(file.path()).unwrap(), record);
}

#[test]
fn refuses_to_overwrite_the_rules_or_the_model() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("in"), r#"{"record_id":"1","name":"赵强"}"#).unwrap();
    let (rules, model) = (include_str!("../../../config/identity.toml"), include_str!("../../../config/identity-model.toml"));
    for (name, text, line) in [
        ("model", model, "match --model model --output ./model"),
        ("model", model, "match --model model --output - --review model"),
        ("rules", rules, "match --rules rules --output rules"),
        ("rules", rules, "train --rules rules --output rules"),
    ] {
        let file = folder.path().join(name);
        std::fs::write(&file, text).unwrap();
        let mut run = command(&["identity"]);
        let done =
            CommandOutput::from(run.args(line.split(' ')).args(["--input", "in"]).current_dir(folder.path()).output().unwrap());
        assert!(done.stderr.contains(&format!("would overwrite the {name}")), "{line}: {}", done.stderr);
        assert_eq!(std::fs::read_to_string(file).unwrap(), text, "{line}");
    }
}

#[test]
fn refuses_two_outputs_with_the_same_path() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("in"), r#"{"record_id":"1","name":"赵强"}"#).unwrap();
    for (output, review, is_refused) in [
        ("a", "./a", true),
        ("a", "a.explain.ndjson", true),
        ("a", "b", false),
        // Repeat the first case now that the files exist.
        ("a", "./a", true),
        ("-", "-", false),
    ] {
        let arguments = ["identity", "match", "--explain", "--input", "in", "--output", output, "--review", review];
        let done = CommandOutput::from(command(&arguments).current_dir(folder.path()).output().unwrap());
        assert_eq!((done.code == Some(0), done.stderr.contains("CH-5406")), (!is_refused, is_refused), "{output} {review}");
    }
}

/// Runs `identity match` with this input on stdin.
fn linked(input: &[u8]) -> CommandOutput {
    let mut linking = command(&["identity", "match", "--input", "-", "--output", "-"]);
    let mut child = linking.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    CommandOutput::from(child.wait_with_output().unwrap())
}

const REGISTER: &str = "编号,姓名,身份证号,电话,手机
a,王建国,22017119580312431X,,14000001234
b,李桂芝,220171196307255825,,
c,王建国,22017119580312431X,,
";

const IN_AN_ALPHABET: &str = "rec_id,given_name,surname,date_of_birth,soc_sec_id,postcode
a,annika,lindqvist,19700203,5304218,2600
b,bob,king,19810911,8816093,3011
c,annika,lindqvist,19700203,5304218,2600
";

#[test]
fn table_input_gives_the_same_clusters_as_json() {
    let clusters = "record_id,cluster_id\na,a\nb,b\nc,a\n";
    for (table, model) in [(REGISTER, "model people-"), (IN_AN_ALPHABET, "model letters-")] {
        let (header, rows) = table.split_once('\n').unwrap();
        let record = |row: &str| header.split(',').zip(row.split(',')).collect::<serde_json::Value>().to_string();
        let records: Vec<String> = rows.lines().map(record).collect();
        let (of_table, of_records) = (linked(table.as_bytes()), linked(records.join("\n").as_bytes()));
        assert!(of_table.stderr.contains(model), "{}", of_table.stderr);
        assert_eq!([of_table.stdout, of_records.stdout], [clusters; 2]);
    }
    let titled = format!("低保对象花名册\r\n{}", REGISTER.replace(',', "\t").replace('\n', "\r\n"));
    assert_eq!(linked(&encoding_rs::GBK.encode(&titled).0).stdout, clusters);
    let damaged = linked(&[REGISTER.as_bytes(), b"d,\xe7\x8e\x8b\xe5,,,\n"].concat());
    assert!(damaged.stdout == clusters && damaged.stderr.contains("CH-5402"), "{}", damaged.stderr);
    let headless = linked(REGISTER.split_once('\n').unwrap().1.as_bytes());
    assert!(headless.stdout.is_empty() && headless.stderr.contains("--fields"), "{}", headless.stderr);
}
