//! Runs `civilhub bench adapters|identity|year|lake|crowd` with small inputs. These tests do not check speed.

use serde_json::Value;

use crate::support::program::{CommandOutput, command, expect};

const FORMATS: [&str; 10] = ["csv", "fixed", "dbf", "zip", "xlsx", "xml", "soap", "json", "ndjson", "sql"];

#[test]
fn adapters_bench_compares_every_format_with_its_library() {
    let shown = expect(0, &["bench", "adapters", "--rows", "1200", "--rounds", "1", "-o", "json"]).stdout;
    let lines: Vec<Value> = serde_json::from_str(&shown).unwrap();
    assert_eq!(lines.iter().map(|line| line["format"].as_str().unwrap()).collect::<Vec<_>>(), FORMATS);
    // A spread needs several rounds. One format is enough to check it.
    let again = expect(0, &["bench", "adapters", "--rows", "1200", "--rounds", "2", "--formats", "json", "-o", "json"]).stdout;
    let again: [Value; 1] = serde_json::from_str(&again).unwrap();
    for line in lines.iter().chain(&again) {
        let positive = |pointer: &str| line.pointer(pointer).and_then(Value::as_f64).is_some_and(|number| number > 0.0);
        for reading in ["bare", "decoder", "road"] {
            for part in ["median", "slowest", "fastest"] {
                assert!(positive(&format!("/{reading}/{part}")), "{line}");
            }
            let part = |name: &str| line[reading][name].as_f64().unwrap();
            assert!(part("slowest") <= part("median") && part("median") <= part("fastest") && part("spread_percent") >= 0.0);
        }
        assert!(positive("/ratio") && line["rows"].as_u64() >= Some(1_150) && line["bytes"].as_u64() > Some(1_000), "{line}");
        let ratio = line["decoder"]["median"].as_f64().unwrap() / line["bare"]["median"].as_f64().unwrap();
        assert!((ratio - line["ratio"].as_f64().unwrap()).abs() < 1e-9);
    }
    let slowest = lines.iter().min_by(|one, other| one["ratio"].as_f64().unwrap().total_cmp(&other["ratio"].as_f64().unwrap()));
    let named: Vec<&Value> = lines.iter().filter(|line| line["slowest"] == true).collect();
    assert_eq!(named, [slowest.unwrap()]);
}

#[test]
fn adapters_bench_filters_formats_and_names_the_slowest() {
    let shown = expect(0, &["bench", "adapters", "--rows", "50", "--rounds", "1", "--formats", "csv,xml"]).stdout;
    assert!(shown.contains("senior-allowance GL_FULL") && shown.contains("quick-xml") && !shown.contains("calamine"), "{shown}");
    let last = shown.lines().last().unwrap();
    assert!(last.starts_with("slowest relative to its library: ") && last.contains(" rows per CPU second)"), "{shown}");
    expect(2, &["bench", "adapters", "--formats", "tape"]);
    // A size of zero is a usage error.
    for (bench, option) in [("pipeline", "--records"), ("identity", "--records"), ("settle", "--rate")] {
        expect(2, &["bench", bench, option, "0"]);
    }
}

/// Checks the targets in docs/linking.md on a tenth of the records.
#[test]
fn identity_bench_meets_the_accuracy_targets() {
    let shown = expect(0, &["bench", "identity", "--records", "10000", "--seed", "1", "-o", "json"]).stdout;
    let linking: Value = serde_json::from_str(&shown).unwrap();
    for mode in ["stream", "batch"] {
        let (part, scores) = (&linking[mode], &linking[mode]["scores"]);
        for (figure, minimum) in [(&scores["precision"], 0.9995), (&scores["recall"], 0.99), (&part["order_f1"], 0.9995)] {
            assert!(figure.as_f64().unwrap() >= minimum, "{mode}: {part}");
        }
        assert!(scores["twin_pairs"].as_u64() > Some(10) && scores["namesake_pairs"].as_u64() > Some(5), "{mode}: {part}");
        assert!(scores["twins_merged"] == 0 && scores["namesakes_merged"] == 0, "{mode}: {part}");
    }
}

#[test]
fn after_a_year_the_database_is_bounded_and_records_are_traceable() {
    let shown = expect(0, &["bench", "year", "--records", "2400", "--persons", "100", "-o", "json"]).stdout;
    let year: Value = serde_json::from_str(&shown).unwrap();
    assert_eq!(
        (&year["verified"], &year["faults"], &year["traced"], &year["gap"]),
        (&4800.into(), &0.into(), &2.into(), &0.into())
    );
    let rows: Vec<u64> = year["months"].as_array().unwrap().iter().map(|month| month["ledger_rows"].as_u64().unwrap()).collect();
    assert_eq!(rows[..3], [400, 800, 1200], "nothing is old yet");
    assert!(rows[4..].iter().all(|rows| *rows <= 2000), "{rows:?}");
    let receipts: Vec<u64> = year["months"].as_array().unwrap().iter().map(|month| month["receipts"].as_u64().unwrap()).collect();
    assert!(receipts[2] == 600 && receipts[4..].iter().all(|rows| *rows <= 1000), "{receipts:?}");
    let lake = |month: usize| year["months"][month]["lake_bytes"].as_u64().unwrap();
    assert!((50..200).contains(&((lake(11) - lake(0)) / 2_200)), "bytes a record: {} to {}", lake(0), lake(11));
}

/// A benchmark must never write to the database, lake or broker of a real hub.
#[test]
fn lake_bench_does_not_touch_the_configured_hub() {
    let real = tempfile::tempdir().unwrap();
    let mut bench = command(&["bench", "lake", "--days", "2", "--commits", "6", "--records", "3", "-o", "json"]);
    bench.env("CIVILHUB__STORE__URL", format!("sqlite://{}", real.path().join("hub.db").display()));
    bench.env("CIVILHUB__LAKE__URL", real.path().join("lake")).env("CIVILHUB__KEYS__FILE", real.path().join("keys.toml"));
    bench.env("CIVILHUB__BUS__KIND", "rabbitmq").env("CIVILHUB__BUS__URL", "amqp://127.0.0.1:9");
    let done = CommandOutput::from(bench.output().unwrap());
    assert_eq!(done.code, Some(0), "{}", done.stderr);
    let days: Vec<Value> = serde_json::from_str(&done.stdout).unwrap();
    assert_eq!(days.iter().map(|day| day["records"].as_u64().unwrap()).collect::<Vec<_>>(), [18, 36]);
    assert!(days[1]["bytes"].as_u64() > days[0]["bytes"].as_u64(), "{days:?}");
    assert_eq!(std::fs::read_dir(real.path()).unwrap().count(), 0);
}

#[test]
fn crowd_bench_compares_related_records_with_independent_ones() {
    let shown = expect(0, &["bench", "crowd", "--records", "500", "--most", "1000", "-o", "json"]).stdout;
    let lines: Vec<Value> = serde_json::from_str(&shown).unwrap();
    let counts: Vec<(&str, u64)> =
        lines.iter().map(|line| (line["crowd"].as_str().unwrap(), line["measure"]["records"].as_u64().unwrap())).collect();
    let kinds =
        [("payments", 500), ("one-person", 100), ("one-account", 500), ("families", 100), ("clans", 100), ("one-applicant", 100)];
    assert_eq!(counts, kinds);
    assert_eq!((&lines[0]["times"], &lines[3]["times"]), (&1.0.into(), &1.0.into()));
    // Every case exceeds a limit of 0.001 times the baseline.
    expect(1, &["bench", "crowd", "--records", "50", "--most", "0.001"]);
}
