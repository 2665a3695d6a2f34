//! Fuzz targets for mapping: the hub's VRL functions, the adapters' mapping scripts, and the compiler.

use std::{collections::BTreeMap, sync::LazyLock};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Map, Value, json};
use time::macros::datetime;

use super::{
    check,
    fixtures::{choose, objects, split},
};
use adapter::{
    event::EventMaker,
    spec::{AdapterSpec, ObjectSpec},
};
use errors::Fault;
use files::json::{self, Limits};
use mapping::{MapContext, MapRuntime, Mapped, Mapper, PROGRAM_CRASHED, PROGRAM_RUNAWAY, Row, functions, output};
use model::china::keyed_hash::KeyedHash;

/// Functions that cannot fail.
const INFALLIBLE: [&str; 12] = [
    "blank",
    "clear_numbers",
    "clear_numbers_of_name",
    "figure",
    "filler_date",
    "filler_number",
    "hmac",
    "mask",
    "nameless",
    "nfkc",
    "placeholder",
    "unnamed",
];
/// Idempotent functions, whose result is a valid input that maps to itself.
const IDEMPOTENT: [&str; 16] = [
    "resident_id",
    "resident_id_upgrade",
    "uscc",
    "organisation_code",
    "cnaps",
    "bank_card",
    "disability_no",
    "mobile",
    "cn_date",
    "cn_time",
    "yyyymm",
    "yuan",
    "nfkc",
    "clear_numbers",
    "division",
    "division_anywhere",
];
/// The code lists used to fuzz `code`: a national one and one of the hub. The adapters' lists are covered by their scripts.
const LISTS: [&str; 2] = ["sex", "ethnicity"];

/// For each function name, a compiled script that calls the function on `.v`.
static CALLS: LazyLock<Vec<(String, Mapper)>> = LazyLock::new(|| {
    let mut calls: BTreeMap<String, String> = BTreeMap::new();
    for (name, _) in functions::catalogue().into_iter().filter(|(name, _)| !["code", "township"].contains(name)) {
        calls.insert(name.to_owned(), format!("{name}(v)"));
    }
    calls.insert("division_anywhere".to_owned(), "division(v, foreign: true)".to_owned());
    calls.insert("clear_numbers_of_name".to_owned(), "clear_numbers(v, name: true)".to_owned());
    calls.insert("township".to_owned(), "township(.county, v)".to_owned());
    calls.insert("township_of".to_owned(), "township(v, .county)".to_owned());
    calls.extend(LISTS.into_iter().map(|list| (format!("code_{list}"), format!("code(\"{list}\", v)"))));
    let compiled = calls.into_iter().filter_map(|(name, call)| {
        let result =
            if INFALLIBLE.contains(&name.as_str()) { format!("[{call}, null]") } else { format!("r, e = {call}\n[r, e]") };
        // Bytes that are not UTF-8 can reach a function only from another function.
        let program = format!("v = if exists(.bytes) {{ decode_base64(.bytes) ?? null }} else {{ .v }}\n{result}");
        Mapper::compile(&program, &name, &MapContext::default()).ok().map(|mapper| (name, mapper))
    });
    compiled.collect()
});

static PROGRAMS: LazyLock<Vec<(String, &'static AdapterSpec, &'static ObjectSpec)>> = LazyLock::new(|| objects().collect());

fn runtime() -> MapRuntime {
    MapRuntime::new(&KeyedHash::new(b"fuzz"), datetime!(2017-07-03 09:00 +8))
}

/// Fuzzes the mapping functions. The first line names a function. The rest is its argument, tried as JSON, as a string and as
/// raw bytes.
pub fn functions(bytes: &[u8]) {
    let (label, rest) = split(bytes);
    let Some((name, mapper)) = choose(&CALLS, bytes, label, |(name, _)| name) else { return };
    let text = String::from_utf8_lossy(rest).into_owned();
    let inputs = [
        json::strict(rest, &Limits::default()).ok().map(|value| json!({ "v": value, "county": "220105" })),
        Some(json!({ "v": text, "county": text })),
        Some(json!({ "bytes": STANDARD.encode(rest) })),
    ];
    for input in inputs.into_iter().flatten() {
        let Some(result) = call(mapper, &input) else { continue };
        let (value, error) = (&result[0], &result[1]);
        if let Some(error) = error.as_str() {
            assert_input_not_quoted(error, &input);
        } else if IDEMPOTENT.contains(&name.as_str()) && value != "" {
            assert_eq!(
                call(mapper, &json!({ "v": value, "county": "" })),
                Some(json!([value, null])),
                "`{name}` is not idempotent"
            );
        }
    }
}

fn call(mapper: &Mapper, input: &Value) -> Option<Value> {
    let result = value_of(mapper, input);
    check::assert_same(&result, &value_of(mapper, input));
    result.map_err(|fault| assert_no_crash(&fault)).ok()
}

fn value_of(mapper: &Mapper, document: &Value) -> Result<Value, Fault> {
    let mut input = mapping::ConditionInput::default();
    input.put(&[], document)?;
    mapper.evaluate(&mut runtime(), &input)
}

fn assert_no_crash(fault: &Fault) {
    check::fault(fault);
    assert!(![PROGRAM_CRASHED, PROGRAM_RUNAWAY].contains(&fault.code), "{fault}");
}

/// Asserts that a mapping function's `error` message does not repeat a run of seven or more digits from its `input`, which
/// could be personal data.
fn assert_input_not_quoted(error: &str, input: &Value) {
    let texts = [&input["v"], &input["county"]].map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    for text in texts {
        // Ignore short digit runs, which also appear in the messages' examples.
        let digits = text.split(|c: char| !c.is_ascii_digit()).find(|run| run.len() > 6 && error.contains(*run));
        assert!(digits.is_none_or(|digits| "20170703090000".contains(digits)), "an error message quotes its input");
    }
}

/// Fuzzes the adapters' mapping scripts. The first line of `bytes` names a source table or file pattern as
/// `<adapter>/<object>`, and the rest is a JSON row with its metadata under `%`.
pub fn programs(bytes: &[u8]) {
    let (label, rest) = split(bytes);
    let Some((_, spec, object)) = choose(&PROGRAMS, bytes, label, |(name, ..)| name) else { return };
    let Ok(Value::Object(mut data)) = json::strict(rest, &Limits::default()) else { return };
    let meta = data.remove("%").unwrap_or_else(|| Value::Object(Map::new()));
    let row = Row {
        object: object.name.clone(),
        origin: "fuzz#1".to_owned(),
        file: "fuzz".to_owned(),
        number: 1,
        data: Value::Object(data).into(),
        meta: meta.into(),
    };
    let mapped = object.mapper.run(&mut runtime(), &row);
    check::assert_same(&mapped, &object.mapper.run(&mut runtime(), &row));
    match mapped {
        Err(errors) => {
            check::faults(&errors);
            errors.iter().for_each(assert_no_crash);
        }
        Ok(outputs) => {
            let maker = EventMaker::new(spec.slug.clone(), KeyedHash::new(b"fuzz"));
            let context =
                MapContext { datasets: object.datasets.clone(), versions: object.versions.clone(), ..MapContext::default() };
            outputs.into_iter().for_each(|output| assert_round_trip(output, &row, &maker, &context));
        }
    }
}

/// Asserts that a mapping output and its event survive a serialisation round trip.
fn assert_round_trip(output: Mapped, row: &Row, maker: &EventMaker, context: &MapContext) {
    let parsed = output::from_json(output.to_json(), output.index, context);
    assert_eq!(parsed.as_ref(), Ok(&output), "a mapping output changed in a round trip");
    let event = maker.make(output, row, "2017-07-03");
    match router::check::parse(&event.to_bytes()) {
        Ok(read) => assert_eq!(read, event, "an event changed in a round trip"),
        // A script's output may be larger than a message allows.
        Err(errors) => check::faults(&errors),
    }
}

/// Fuzzes the script compiler. Any text must compile or give errors, and never crash the process.
pub fn compile(bytes: &[u8]) {
    let (_, rest) = split(bytes);
    let text = String::from_utf8_lossy(rest);
    match Mapper::compile(&text, "fuzz.vrl", &MapContext::default()) {
        Err(faults) => {
            assert!(!faults.is_empty(), "rejected without an error");
            assert!(faults.iter().all(|fault| !fault.message.contains("crashed")), "the compiler crashed");
        }
        Ok(mapper) => {
            let input = json!({ "a": [1, "x", null], "b": { "c": "220171" } });
            if let Err(fault) = value_of(&mapper, &input) {
                assert!(fault.code != PROGRAM_CRASHED, "{fault}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mapping_function_is_fuzzed() {
        let tried: Vec<&str> = CALLS.iter().map(|(name, _)| name.as_str()).collect();
        for (name, _) in functions::catalogue() {
            assert!(tried.contains(&name) || name == "code", "{name} is not among {tried:?}");
        }
        assert!(tried.contains(&"division_anywhere") && tried.contains(&"township_of") && tried.contains(&"code_ethnicity"));
    }

    #[test]
    fn values_reach_the_functions() {
        let of = |name: &str, input: Value| {
            let (_, mapper) = CALLS.iter().find(|(known, _)| known == name).unwrap();
            call(mapper, &input).unwrap()
        };
        assert_eq!(of("cn_date", json!({ "v": "2017年7月3日" })), json!(["2017-07-03", null]));
        assert_eq!(of("yuan", json!({ "bytes": STANDARD.encode("1,480.5") })), json!(["1480.50", null]));
        assert_eq!(of("mobile", json!({ "bytes": STANDARD.encode(b"\xff\xfe") }))[0], "");
        assert_eq!(of("nfkc", json!({ "v": "Ａ" })), json!(["A", null]));
        assert_eq!(of("clear_numbers_of_name", json!({ "v": "王芳13904310007" })), json!(["王芳", null]));
    }
}
