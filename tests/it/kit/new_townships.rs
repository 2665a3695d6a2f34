//! Townships and villages that are newer than the built-in division tables.

use serde_json::{Value, json};

use crate::support::program;

#[test]
fn an_unlisted_code_of_a_known_county_is_mapped_with_a_warning() {
    let row = |(serial, area): (usize, &&str)| {
        let row = json!({ "id": serial.to_string(), "apply_no": format!("LS22017120170612{serial:06}"), "id_card": "220171198503140215",
            "name": "周晓兰", "area_code": area, "reason_code": "01", "amount": "1500.00", "status": "1",
            "approved_at": "0000-00-00 00:00:00", "updated_at": "2017-06-12 10:20:30", "deleted": "0" });
        row.to_string() + "\n"
    };
    let areas = ["220171001001", "220171998", "220171998001", "220171001999", "220199001001"];
    let folder = tempfile::tempdir().unwrap();
    let input = folder.path().join("jz_apply.ndjson");
    std::fs::write(&input, (1..).zip(&areas).map(row).collect::<String>()).unwrap();
    let done = program::run(&["adapter", "run", "temp-aid", "--input", input.to_str().unwrap()]);

    let lines = done.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let warning = json!({ "rule": "division-unlisted", "level": "warn", "field": "division_code" });
    let summary = |line: Value| {
        let is_flagged = line["data"]["quality"].as_array().is_some_and(|quality| quality.contains(&warning));
        json!([line["data"]["record"]["division_code"], is_flagged])
    };
    let cases: Value = lines.filter(|line| line["data"]["record"]["case_no"].is_string()).map(summary).collect();
    let expected = json!([["220171001001", false], ["220171998000", true], ["220171998001", true], ["220171001999", true]]);
    assert_eq!(cases, expected, "{}{}", done.stdout, done.stderr);
    assert_eq!((done.stdout + &done.stderr).matches("CH-3109").count(), 1, "the unknown county is rejected");
}
