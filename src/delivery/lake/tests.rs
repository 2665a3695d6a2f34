//! Tests of columns and rows. Tests that need a database and a table are in `tests/it/lake.rs`.

use std::{collections::BTreeMap, sync::Arc};

use deltalake_core::arrow::{
    array::{Array as _, AsArray, RecordBatch},
    datatypes::{Date32Type, Decimal128Type, Int64Type, TimestampMicrosecondType},
};
use serde_json::{Value, json};

use super::{LakeSchema, SCHEMA, TYPE_MISMATCH, columns::*, file, rows::Rows};
use model::event::{Delivery, DeliveryId, Event};

fn event(record: Value) -> Event {
    serde_json::from_value(json!({
        "specversion": "1.0", "id": "e1", "source": "/systems/funeral", "type": "sample.upsert", "subject": "k1",
        "time": "2017-07-03T09:00:00+08:00", "dataschema": "sample/v1", "datacontenttype": "application/json",
        "division": "220171000000", "sequence": 7, "partitionkey": "p", "contenthash": "h", "occurrence": "o",
        "bookdate": "2017-07-03", "data": { "record": record },
    }))
    .unwrap()
}

fn columns(properties: Value) -> Columns {
    Columns::of(&LakeSchema::new("sample", json!({ "type": "object", "properties": properties }))).unwrap()
}

fn all_kinds() -> Columns {
    columns(json!({
        "name": { "type": "string" }, "count": { "type": "integer" },
        "amount": { "type": "string", "pattern": r"^-?\d{1,10}\.\d{2}$" },
        "born": { "type": "string", "format": "date" }, "seen": { "type": ["string", "null"], "format": "date-time" },
        "alive": { "type": "boolean" }, "members": { "type": "array" }, "ratio": { "type": "number" },
    }))
}

fn one_row(columns: &Columns, record: Value) -> RecordBatch {
    let mut rows = Rows::new(columns, 1);
    rows.push(&Delivery::new(DeliveryId::from("d1"), event(record))).unwrap();
    rows.finish().unwrap()
}

fn rejection(columns: &Columns, record: Value) -> errors::Fault {
    let mut rows = Rows::new(columns, 1);
    let fault = rows.push(&Delivery::new(DeliveryId::from("d1"), event(record))).unwrap_err();
    assert_eq!(rows.finish().unwrap().num_rows(), 0, "a rejected row appends nothing");
    *fault
}

#[test]
fn every_schema_type_has_a_column_type() {
    let kinds: BTreeMap<_, _> = all_kinds().record.into_iter().map(|column| (column.field, column.kind)).collect();
    let expected = [
        ("alive", Kind::Bool),
        ("amount", Kind::Money),
        ("born", Kind::Date),
        ("count", Kind::Long),
        ("members", Kind::Json),
        ("name", Kind::Text),
        ("ratio", Kind::Json),
        ("seen", Kind::Time),
    ];
    assert_eq!(kinds, expected.into_iter().map(|(name, kind)| (name.to_owned(), kind)).collect());
}

#[test]
fn a_constant_string_field_is_a_text_column() {
    assert_eq!(columns(json!({ "kind": { "const": "A" } })).record[0].kind, Kind::Text);
}

#[test]
fn references_and_choices_are_followed() {
    let schema = json!({
        "$defs": {
            "day": { "type": "string", "format": "date" },
            "money": { "type": "string", "pattern": r"^-?\d{1,10}\.\d{2}$" }, "paid": { "$ref": "#/$defs/money" },
        },
        "properties": {
            "a": { "$ref": "#/$defs/day" }, "b": { "$ref": "#/$defs/paid" },
            "c": { "anyOf": [{ "$ref": "#/$defs/day" }, { "type": "null" }] },
            "d": { "oneOf": [{ "type": "string" }, { "type": "integer" }] },
            "e": { "allOf": [{ "$ref": "#/$defs/day" }, { "description": "x" }] }, "f": { "enum": ["1", "2"] },
        },
    });
    let columns = Columns::of(&LakeSchema::new("sample", schema)).unwrap();
    let kinds: Vec<_> = columns.record.iter().map(|column| column.kind).collect();
    assert_eq!(kinds, [Kind::Date, Kind::Money, Kind::Date, Kind::Json, Kind::Date, Kind::Text]);
}

#[test]
fn all_schema_errors_are_reported_together() {
    let schema = json!({ "properties": { "a": { "$ref": "#/$defs/no" }, "b c": { "type": "string" } } });
    let faults = Columns::of(&LakeSchema::new("sample", schema)).unwrap_err();
    assert_eq!(faults.len(), 2);
    assert!(faults.iter().all(|fault| fault.code == SCHEMA));
    let looping = json!({ "$defs": { "a": { "$ref": "#/$defs/a" } }, "properties": { "a": { "$ref": "#/$defs/a" } } });
    assert_eq!(Columns::of(&LakeSchema::new("sample", looping)).unwrap_err().len(), 1);
    assert_eq!(Columns::of(&LakeSchema::new("sample", json!(true))).unwrap_err().len(), 1);
}

#[test]
fn a_field_named_as_an_event_column_is_prefixed() {
    let columns = columns(json!({ "division": { "type": "string" }, "Op": { "type": "string" }, "z": { "type": "string" } }));
    let names: Vec<_> = columns.record.iter().map(|column| column.name.as_str()).collect();
    assert_eq!(names, ["record_Op", "record_division", "z"]);
    let row = one_row(&columns, json!({ "division": "220000000000" }));
    assert_eq!(row.column_by_name("division").unwrap().as_string::<i32>().value(0), "220171000000");
    assert_eq!(row.column_by_name("record_division").unwrap().as_string::<i32>().value(0), "220000000000");
}

#[test]
fn values_are_converted_to_their_column_types() {
    let record = json!({
        "name": "欧阳·买买提", "count": -3, "amount": "-480.05", "born": "1969-12-31", "seen": "2017-07-03T09:00:00.5+08:00",
        "alive": false, "members": [{ "b": 1 }], "ratio": 0.5,
    });
    let row = one_row(&all_kinds(), record);
    let column = |name: &str| Arc::clone(row.column_by_name(name).unwrap());
    assert_eq!(column("name").as_string::<i32>().value(0), "欧阳·买买提");
    assert_eq!(column("count").as_primitive::<Int64Type>().value(0), -3);
    assert_eq!(column("amount").as_primitive::<Decimal128Type>().value(0), -48_005);
    assert_eq!(column("born").as_primitive::<Date32Type>().value(0), -1);
    assert_eq!(column("seen").as_primitive::<TimestampMicrosecondType>().value(0), 1_499_043_600_500_000);
    assert!(!column("alive").as_boolean().value(0));
    assert_eq!(column("members").as_string::<i32>().value(0), r#"[{"b":1}]"#);
    assert_eq!(column("ratio").as_string::<i32>().value(0), "0.5");
    assert_eq!(column("delivery_id").as_string::<i32>().value(0), "d1");
    assert_eq!(column("system").as_string::<i32>().value(0), "funeral");
    assert!(column("extra").is_null(0) && column("quality").is_null(0));
}

/// The router accepts `3.0` as an integer, so the lake must accept it too.
#[test]
fn an_integer_may_have_a_decimal_point() {
    let row = one_row(&all_kinds(), json!({ "count": -3.0 }));
    assert_eq!(row.column_by_name("count").unwrap().as_primitive::<Int64Type>().value(0), -3);
}

#[test]
fn withheld_fields_are_null_and_unknown_ones_are_kept() {
    let row = one_row(&all_kinds(), json!({ "aaa": 1, "count": null, "name": "x", "zzz": { "k": "v" }, "none": null }));
    assert!(row.column_by_name("count").unwrap().is_null(0) && row.column_by_name("amount").unwrap().is_null(0));
    assert_eq!(row.column_by_name("extra").unwrap().as_string::<i32>().value(0), r#"{"aaa":1,"zzz":{"k":"v"}}"#);
    let row = one_row(&all_kinds(), Value::Null);
    assert!(row.column_by_name("extra").unwrap().is_null(0) && row.column_by_name("name").unwrap().is_null(0));
}

#[test]
fn an_invalid_value_is_reported_by_pointer_and_not_quoted() {
    let cases = [
        ("amount", json!("480.5")),
        ("amount", json!("12345678901.00")),
        ("amount", json!("+1.00")),
        ("amount", json!(480)),
        ("born", json!("2017-02-29")),
        ("born", json!("2017年7月3日")),
        ("born", json!("20170703")),
        ("seen", json!("2017-07-03 09:00")),
        ("count", json!(1.5)),
        ("count", json!(9_223_372_036_854_775_808_u64)),
        ("name", json!(5)),
        ("alive", json!("true.")),
    ];
    for (field, value) in cases {
        let fault = rejection(&all_kinds(), json!({ field: value }));
        assert_eq!((fault.code, fault.place.pointer.as_deref()), (TYPE_MISMATCH, Some(format!("/data/record/{field}").as_str())));
        let quoted = value.to_string();
        assert!(quoted.len() < 5 || !fault.to_string().contains(quoted.trim_matches('"')), "{fault}");
    }
    let several = rejection(&all_kinds(), json!({ "alive": 1, "born": "x", "count": "y" }));
    assert!(several.message.contains("/data/record/born") && several.message.contains("/data/record/count"), "{several}");
}

/// Trino reads only milliseconds, so a smaller difference could make an older version look like the latest.
#[test]
fn rows_of_a_subject_are_at_least_a_millisecond_apart() {
    let columns = all_kinds();
    let (mut files, mut taken_by) = (Vec::new(), 0);
    for ids in [&["d1", "d2"][..], &["d3"][..]] {
        let mut rows = Rows::new(&columns, 2).not_before(taken_by);
        for id in ids {
            rows.push(&Delivery::new(DeliveryId::from(*id), event(json!({})))).unwrap();
        }
        taken_by = rows.taken_by();
        files.push(rows.finish().unwrap());
    }
    let taken = files.iter().map(|file| file.column_by_name("row_taken_at").unwrap().as_primitive::<TimestampMicrosecondType>());
    let taken: Vec<i64> = taken.flat_map(|times| times.values().to_vec()).collect();
    assert!(taken.len() == 3 && taken.is_sorted_by(|one, next| next - one >= 1_000), "{taken:?}");
}

#[test]
fn statistics_contain_no_record_data() {
    let row = one_row(&all_kinds(), json!({ "name": "王某某", "amount": "1.00" }));
    let mut stats = file::Stats::default();
    stats.add(&row);
    let path = file::new_path("2026-11-24", "part");
    let add = stats.action(&path, 10, "2026-11-24", true);
    let text = add.stats.unwrap();
    let stats: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(stats["numRecords"], 1);
    assert_eq!(stats["minValues"], json!({ "occurred_at": "2017-07-03T01:00:00.000Z", "sequence": 7 }));
    assert_eq!(stats["maxValues"], stats["minValues"]);
    assert!(!text.contains('王') && add.path.starts_with("ingest_date=2026-11-24/part-"));
    assert!(file::encode(&row).unwrap().starts_with(b"PAR1"));
}
