use std::{
    io,
    sync::{Arc, Mutex},
};

use super::*;
use crate::stage::{Stage, StageSpan};

/// A writer into memory.
#[derive(Clone, Default)]
struct Buffer(Arc<Mutex<Vec<u8>>>);

impl io::Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the log output of `work` in the given format.
fn logged(format: &str, work: impl FnOnce()) -> String {
    logged_at("debug", format, work)
}

fn logged_at(level: &str, format: &str, work: impl FnOnce()) -> String {
    let buffer = Buffer::default();
    let writer = buffer.clone();
    let config = Log { level: level.to_owned(), format: format.to_owned() };
    let subscriber = subscriber(&config, move || writer.clone(), false).unwrap();
    tracing::subscriber::with_default(subscriber, work);
    let bytes = buffer.0.lock().unwrap().clone();
    String::from_utf8(bytes).unwrap()
}

fn both(work: impl Fn()) -> [String; 2] {
    [logged("text", &work), logged("json", &work)]
}

#[test]
fn drops_fields_that_are_not_allow_listed() {
    for line in both(|| tracing::warn!(name = "李明", payee_name = ?"王芳", records = 3, "a batch")) {
        assert!(!line.contains("李明") && !line.contains("王芳") && !line.contains("name"), "{line}");
        assert!(line.contains("a batch") && line.contains("records"), "{line}");
    }
}

#[test]
fn drops_span_fields_that_are_not_allow_listed() {
    let [text, json] = both(|| tracing::info_span!("route", name = "李明", records = 3).in_scope(|| tracing::info!("inside")));
    assert!(!text.contains("李明") && text.contains("route{records=3}"), "{text}");
    assert!(!json.contains("李明") && json.contains(r#""spans":["route records=3"]"#), "{json}");
}

#[test]
fn redacts_personal_numbers_in_every_field() {
    let work = || {
        tracing::warn!(reason = "220171197001010053", error = %"row 22017119700101007X", rows = 220_171_197_001_010_053_u64, "of 220171197001010053");
    };
    for line in both(work) {
        assert!(!line.contains("1970"), "{line}");
        assert!(line.matches("***").count() == 4, "{line}");
    }
}

#[test]
fn redacts_quoted_text_in_library_errors() {
    for line in both(|| tracing::warn!(reason = "no column `姓名`: invalid type: string \"李明\", expected i64", "failed")) {
        assert!(!line.contains("李明") && line.contains("`姓名`") && line.contains("expected i64"), "{line}");
    }
    assert_eq!(blank_quotations(r#"a "b" c "open"#), r#"a "***" c "***"#);
    assert_eq!(blank_quotations("none"), "none");
    // serde quotes doubly encoded JSON with escaped quotes, which puts its names and values outside the quote pairs.
    assert_eq!(blank_quotations(r#"string "{\"name\":\"李明\"}", expected a map"#), r#"string "***""#);
}

#[test]
fn one_event_is_one_line_of_bounded_length() {
    let long = format!("first\nsecond {}", "长".repeat(10_000));
    for line in both(|| tracing::warn!(reason = long.as_str(), "failed")) {
        assert_eq!(line.lines().count(), 1);
        assert!(line.chars().count() < MAX_FIELD_CHARS + 300);
    }
}

#[test]
fn truncation_leaves_no_partial_number() {
    let before = "长".repeat(MAX_FIELD_CHARS - 14);
    assert_eq!(clean(&format!("{before}220171197001010053"), false), before);
    assert_eq!(clean("row 12", false), "row 12");
}

#[test]
fn json_format_keeps_numbers_and_uses_china_time() {
    let line = logged("json", || {
        StageSpan::new(Stage::Publish).records(2).scope(|| tracing::warn!(records = 2, pause_ms = 100_u64, "again"))
    });
    let value: Value = serde_json::from_str(&line).unwrap();
    assert_eq!(value["records"], 2);
    assert_eq!(value["message"], "again");
    assert_eq!(value["level"], "WARN");
    assert_eq!(value["spans"], serde_json::json!(["publish records=2"]));
    assert!(value["at"].as_str().unwrap().ends_with("+08:00"), "{line}");
}

#[test]
fn rejects_invalid_level_and_format() {
    for (level, format) in [("info", "xml"), ("civilhub=loud=very", "text"), ("wran", "text"), ("info,loud", "json")] {
        let config = Log { level: level.to_owned(), format: format.to_owned() };
        let fault = subscriber(&config, io::sink, false).err().expect("refused");
        assert_eq!(fault.code, BAD_LOG);
    }
}

#[test]
fn no_level_logs_returned_messages_or_driver_notices() {
    for level in ["debug", "lapin=debug", "info,lapin::returned_messages=warn", "odbc_api=debug", "sqlx=debug"] {
        let text = logged_at(level, "text", || {
            tracing::warn!(target: "lapin::returned_messages", "the whole body");
            tracing::warn!(target: "odbc_api::handles::logging", "invalid input syntax for type integer: a name");
            tracing::warn!(target: "sqlx::postgres::notice", "no household for a name");
        });
        assert_eq!(text, "", "{level}");
    }
}

#[test]
fn a_library_is_silent_unless_it_is_named() {
    let work = || {
        tracing::error!(target: "a_new_library::rows", "<row>");
        tracing::warn!(target: "sqlx::query", "<slow>");
        tracing::debug!(target: "sqlx::query", "<each>");
        tracing::error!(target: "lapin::channels", "<lost>");
        tracing::warn!(target: "civilhub_db", "<ours>");
    };
    for (level, expected) in [
        ("debug", "<slow><lost><ours>"),
        ("civilhub::bus=debug", "<slow><lost><ours>"),
        ("info,a_new_library=warn", "<row><slow><lost><ours>"),
        ("info,sqlx=debug", "<slow><each><lost><ours>"),
        ("error,sqlx=off,lapin=off", ""),
    ] {
        let text = logged_at(level, "text", work);
        let messages: String = text.lines().filter_map(|line| line.rsplit(' ').next()).collect();
        assert_eq!(messages, expected, "{level}");
    }
}

#[test]
fn redacts_identity_numbers() {
    assert_eq!(redact_numbers("number 22017119700101005X refused"), "number *** refused");
    assert_eq!(redact_numbers("220171197001010053"), "***");
    assert_eq!(redact_numbers("ID220171197001010053号"), "ID***号");
    assert_eq!(redact_numbers("２２０１７１１９７００１０１００５３"), "***");
    assert_eq!(redact_numbers("220171700101005 and 12345"), "*** and 12345");
    assert_eq!(redact_numbers("电话13904310000。"), "电话***。");
    assert_eq!(redact_numbers("at 1499040000000 ms"), "at 1499040000000 ms");
    assert_eq!(redact_numbers("deliver.bank took 250 ms"), "deliver.bank took 250 ms");
    // A run of digits inside a derived id is not a personal number. A value of digits alone is redacted.
    let id = "4bf9123456789012345678ad0e0e4736";
    assert_eq!(redact_numbers(id), id);
    assert_eq!(redact_numbers(&"1".repeat(32)), "***");
    for typed in ["220171 19700101 005X", "220171 1970 0101 0053", "6228 6502 2017 1234 568", "139-0431-0000", "8613904310000"] {
        assert_eq!(redact_numbers(&format!("号码{typed}有误")), "号码***有误");
    }
    let harmless = "2014 2015 2016 2017, 220102-20170703-0001, 3f2ac139-0431-4000-a000";
    assert_eq!(redact_numbers(harmless), harmless);
    assert_eq!(redact_numbers(""), "");
}

/// One settlement number in 27, one alert id in 1,000 and one person key in 3,000 contain digits that look like a personal
/// number.
#[test]
fn hub_ids_are_never_redacted() {
    for id in [
        "JS202612301234567abc0def12",
        "JS202612301234567abc0def12-R",
        "ds_ab13904310000cdef0123abc",
        "3f2ac139-0431-8000-a000-13904310000a",
        "3f2ac139-0431-8000-a000-a13904310000",
    ] {
        let text = format!("见 {id}。");
        assert_eq!(redact_numbers(&text), text);
    }
    for (text, redacted) in [
        ("JS220171197001010053abcdef", "JS***abcdef"),
        ("JS20220171197001010053abcd", "JS***abcd"),
        ("JS20261230220171700101005a", "JS***a"),
        ("abc220171197001010053def", "abc***def"),
        ("13904310000a", "***a"),
        ("0431-8000-a000-13904310000a", "0431-8000-a000-***a"),
        ("3f2ac139-0431-8000-a000-13904310000", "3f2ac139-0431-8000-a000-***"),
    ] {
        assert_eq!(redact_numbers(text), redacted);
    }
}

#[test]
fn log_line_shows_the_documented_target() {
    let [text, json] = both(|| tracing::info!(target: "civilhub_bus::rabbit", "connected"));
    assert!(text.contains(" civilhub::bus::rabbit: connected"), "{text}");
    assert!(json.contains(r#""target":"civilhub::bus::rabbit""#), "{json}");
}

#[test]
fn module_level_applies_only_to_that_module() {
    let buffer = Buffer::default();
    let writer = buffer.clone();
    let config = Log { level: "info,civilhub::bus=debug".to_owned(), format: "text".to_owned() };
    let subscriber = subscriber(&config, move || writer.clone(), false).unwrap();
    tracing::subscriber::with_default(subscriber, || {
        tracing::debug!(target: "civilhub_bus::rabbit", "heard");
        tracing::debug!(target: "civilhub_dead_letters", "not heard");
        tracing::info!(target: "civilhub_dead_letters", "the usual");
    });
    let text = String::from_utf8(buffer.0.lock().unwrap().clone()).unwrap();
    assert!(text.contains(": heard") && text.contains("the usual") && !text.contains("not heard"), "{text}");
}

#[test]
fn bare_level_after_a_module_level_does_not_enable_libraries() {
    let buffer = Buffer::default();
    let (writer, config) = (buffer.clone(), Log { level: "civilhub::bus=info,debug".to_owned(), format: "text".to_owned() });
    tracing::subscriber::with_default(subscriber(&config, move || writer.clone(), false).unwrap(), || {
        tracing::debug!(target: "sqlx::query", "theirs");
        tracing::debug!(target: "civilhub_db", "ours");
    });
    let text = String::from_utf8(buffer.0.lock().unwrap().clone()).unwrap();
    assert!(text.contains("ours") && !text.contains("theirs"), "{text}");
}

#[test]
fn derived_ids_are_not_redacted() {
    use model::event::{ContentHash, DeliveryId, EventId, IdPrefix, Occurrence, object_of};

    let content = ContentHash::of(&serde_json::json!(1));
    for number in 0..20_000 {
        let key = format!("{:08}", number * 7);
        let prefix = IdPrefix::of_key(&["secret", "person"], &key);
        let event = EventId::at(Some(&prefix), &"tekun".into(), "person", &key, &content, 7);
        let delivery = DeliveryId::derive(&Occurrence::derive(&event, "x"), &"bank".into());
        let object = object_of(event.as_str(), "/systems/tekun", "person/v1", &key);
        for id in [event.as_str(), delivery.as_str(), &object] {
            assert_eq!(super::redact_numbers(id), id);
        }
    }
}
