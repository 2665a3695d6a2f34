use serde_json::{Value, json};

use super::*;

fn errors_of(text: impl AsRef<[u8]>) -> Vec<Fault> {
    strict(text.as_ref(), &Limits::default()).unwrap_err()
}

#[track_caller]
fn check(text: impl AsRef<[u8]>, code: Code, row: u64, pointer: &str) {
    let faults = errors_of(text);
    assert_eq!(faults.len(), 1, "{faults:?}");
    assert_eq!((faults[0].code, faults[0].place.row), (code, Some(row)), "{faults:?}");
    assert_eq!(faults[0].place.pointer.as_deref().unwrap_or(""), pointer, "{faults:?}");
}

#[test]
fn valid_json_parses_as_with_serde_json() {
    let texts = [
        r#"{"a":[1,2.5,-3e2,{"b":null}],"名":"张\u4e09\n\ud840\udc00","c":{},"d":[]}"#,
        " [ ] ",
        "\"\"",
        "0",
        "-0.5",
        "1E+2",
        "true",
        r#"[[],[[]],{"a":{"b":[{}]}}]"#,
        "9223372036854775807",
        "9007199254740993",
        "480.00",
        "0.1",
        r#"{"x":"a\"b\\c\/d\b\f\r\t"}"#,
    ];
    for text in texts {
        assert_eq!(strict(text.as_bytes(), &Limits::default()).unwrap(), serde_json::from_str::<Value>(text).unwrap(), "{text}");
    }
}

#[test]
fn rejects_hostile_json_with_code_and_location() {
    check("[".repeat(100_000), DEPTH, 1, &"/0".repeat(16));
    check("{\"a\":".repeat(70_000), DEPTH, 1, &"/a".repeat(16));
    check("{\"a\":1,\n \"a\":2}", DUPLICATE_KEY, 2, "/a");
    check(r#"{"a":{"b":"x\u0000"}}"#, NUL, 1, "/a/b");
    check("{\"a\":\"x\0\"}", SYNTAX, 1, "/a");
    check(r#"["\ud800"]"#, SURROGATE, 1, "/0");
    check(r#"["\udc00\ud800"]"#.replace("\\ud800", ""), SURROGATE, 1, "/0");
    check(b"{\"a\":\"\xff\"}", UTF8, 1, "");
    check("[9223372036854775808]", NUMBER, 1, "/0");
    check("[1,9007199254740993.0]", NUMBER, 1, "/1");
    check("[0.12345678901234567890]", NUMBER, 1, "/0");
    check("[1e400]", NUMBER, 1, "/0");
    check("[0.1e-9223372036854775808]", NUMBER, 1, "/0");
    check("[0.0e9223372036854775807]", NUMBER, 1, "/0");
    check("{} {}", TRAILING, 1, "");
}

#[test]
fn rejects_invalid_syntax() {
    for text in [
        "", "{", "[1,]", "{\"a\"}", "{\"a\":}", "{a:1}", "[01]", "[1.]", "[1e]", "[-]", "[+1]", "\"\\x\"", "\"\\u12", "nul",
        "[1 2]", "NaN", "'a'",
    ] {
        assert_eq!(errors_of(text)[0].code, SYNTAX, "{text}");
    }
}

#[test]
fn hint_names_the_format_sent_instead_of_json() {
    for (text, name) in [
        ("\r\n<!DOCTYPE html>", "web page"),
        ("--b\r\nContent-Disposition: form-data", "multipart"),
        ("data=%5B%5D", "encoded form"),
        ("%5B%5D=", "encoded form"),
        ("jQuery17_1([])", "JSONP"),
        ("{\"a\":1，\"b\":2}", "full-width"),
    ] {
        assert!(errors_of(text)[0].hint.as_ref().unwrap().contains(name), "{text}");
    }
    assert_eq!(errors_of("{a=1}")[0].hint, None);
}

#[test]
fn collects_all_errors_up_to_the_limit() {
    let faults = errors_of(r#"{"a":"\u0000","a":1.00000000000000000001,"b":"\ud800"}"#);
    assert_eq!(faults.iter().map(|fault| fault.code).collect::<Vec<_>>(), [NUL, DUPLICATE_KEY, NUMBER, SURROGATE]);
    assert_eq!(errors_of(format!("[{}1e999]", "1e999,".repeat(10_000))).len(), 20);
}

#[test]
fn pointer_hides_names_that_may_be_data() {
    let faults = errors_of(r#"{"220171197001010053":"\u0000"}"#);
    assert_eq!(faults[0].place.pointer.as_deref(), Some("/*"));
    assert!(!faults[0].to_string().contains("22017119"));
}

#[test]
fn error_location_is_line_and_byte() {
    let faults = errors_of("{\n  \"a\": tru\n}");
    assert_eq!((faults[0].place.row, faults[0].place.column.as_deref()), (Some(2), Some("byte 8")));
    let faults = strict(b"{}", &Limits { bytes: 1, ..Limits::default() }).unwrap_err();
    assert_eq!(faults[0].code, TOO_LARGE);
}

#[test]
fn either_shortest_text_of_a_power_of_two_is_exact() {
    for power in -1022..=1023 {
        let float = 2f64.powi(power);
        for text in [json!(float).to_string(), format!("{float:e}"), format!("{float:?}")] {
            let read = strict(text.as_bytes(), &Limits::default()).unwrap();
            assert_eq!(serde_json::from_value::<f64>(read).unwrap().to_bits(), float.to_bits(), "{text}");
        }
    }
}

proptest::proptest! {
    #[test]
    fn parses_whatever_serde_json_writes(text in ".*", number in proptest::num::i64::ANY, float in proptest::num::f64::NORMAL) {
        let value = json!({ text.replace('\0', ""): [number, float, { "t": text.replace('\0', "") }] });
        proptest::prop_assert_eq!(strict(value.to_string().as_bytes(), &Limits::default()).unwrap(), value);
    }

    #[test]
    fn accepted_input_means_the_same_to_serde_json(text in "[\\[\\]{}:,\"a-c0-3 .eE+-]{0,24}", byte in proptest::num::u8::ANY, at in 0usize..24) {
        let mut bytes = text.into_bytes();
        if let Some(place) = bytes.get_mut(at) {
            *place = byte;
        }
        match strict(&bytes, &Limits::default()) {
            Ok(value) => proptest::prop_assert_eq!(serde_json::from_slice::<Value>(&bytes).unwrap(), value),
            Err(faults) => proptest::prop_assert!(faults.iter().all(|fault| fault.code.to_string().starts_with("CH-20")) && !faults.is_empty()),
        }
    }
}
