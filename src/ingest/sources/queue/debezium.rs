//! Decodes Debezium's change events as written by Kafka Connect's JSON converter, with or without their schema.

use base64::{Engine, engine::general_purpose::STANDARD};
use rust_decimal::Decimal;
use serde_json::Value;
use time::OffsetDateTime;

use super::message::{Change, Columns, columns, invalid, truncated_table};
use errors::Fault;
use model::clock;

/// The placeholder for a large column whose value the database log does not contain.
const UNAVAILABLE: &str = "__debezium_unavailable_value";

pub(super) fn rows(mut message: Value) -> Result<Vec<Columns>, Fault> {
    let (schema, mut event) = match message.as_object_mut().and_then(|members| members.remove("payload")) {
        Some(payload) => (message["schema"].take(), payload),
        None => (Value::Null, message),
    };
    let op = event["op"].as_str().unwrap_or_default().to_owned();
    let image = match op.as_str() {
        "c" | "u" | "r" => "after",
        "d" => "before",
        "t" => return Err(truncated_table()),
        // Logical messages, tombstones and schema changes have no row.
        "m" => return Ok(Vec::new()),
        _ if event.is_null() || event.get("ddl").is_some() => return Ok(Vec::new()),
        _ => return Err(invalid("the message is not a Debezium change event")),
    };
    let mut row = columns(event[image].take(), &format!("`{image}`"))?;
    if let Some((name, _)) = row.iter().find(|(_, value)| *value == UNAVAILABLE).filter(|_| op != "d") {
        let fault = invalid(&format!("the event lacks the value of `{name}`"));
        return Err(fault.hint("set `REPLICA IDENTITY FULL` on the table, or exclude the column from the connector"));
    }
    for field in fields(&schema).filter(|part| part["field"] == image).flat_map(fields) {
        let name = field["field"].as_str().unwrap_or_default();
        if let Some(value) = row.get_mut(name).filter(|value| !value.is_null()) {
            convert(value, field).ok_or_else(|| invalid(&format!("the value of `{name}` does not match its type")))?;
        }
    }
    let at = [&event["source"]["ts_ms"], &event["ts_ms"]].into_iter().filter_map(Value::as_i64).find(|at| *at > 0);
    Ok(vec![Change { op: &op, table: &event["source"]["table"], at }.describe(row)])
}

fn fields(schema: &Value) -> impl Iterator<Item = &Value> {
    schema["fields"].as_array().into_iter().flatten()
}

/// Replaces an encoded decimal, date or timestamp with the text that a SQL source gives for it.
fn convert(value: &mut Value, field: &Value) -> Option<()> {
    let name = field["name"].as_str().unwrap_or_default();
    let moment = |nanoseconds: i128| OffsetDateTime::from_unix_timestamp_nanos(i128::from(value.as_i64()?) * nanoseconds).ok();
    // These timestamps have no zone. Debezium encodes the local time as if it were UTC.
    let timestamp = |nanoseconds: i128| {
        moment(nanoseconds)
            .map(|at| format!("{} {:02}:{:02}:{:02}", clock::iso_date(at.date()), at.hour(), at.minute(), at.second()))
    };
    let text = match name.trim_start_matches("org.apache.kafka.connect.data.").trim_start_matches("io.debezium.") {
        "Decimal" if value.is_string() => decimal(value, field["parameters"]["scale"].as_str()?.parse().ok()?)?,
        "data.VariableScaleDecimal" => decimal(&value["value"], value["scale"].as_u64()?.try_into().ok()?)?,
        "Date" | "time.Date" => clock::iso_date(moment(86_400_000_000_000)?.date()),
        "Timestamp" | "time.Timestamp" => timestamp(1_000_000)?,
        "time.MicroTimestamp" => timestamp(1_000)?,
        "time.NanoTimestamp" => timestamp(1)?,
        _ => return Some(()),
    };
    *value = text.into();
    Some(())
}

/// Decodes the base64 of a big-endian two's complement integer.
fn decimal(value: &Value, scale: u32) -> Option<String> {
    let bytes = STANDARD.decode(value.as_str()?).ok()?;
    let mut wide = [if *bytes.first()? >= 0x80 { 0xff } else { 0 }; 16];
    wide[16_usize.checked_sub(bytes.len())?..].copy_from_slice(&bytes);
    Some(Decimal::try_from_i128_with_scale(i128::from_be_bytes(wide), scale).ok()?.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn event(op: &str, before: &Value, after: &Value) -> Value {
        json!({ "before": before, "after": after, "op": op, "ts_ms": 1, "source": { "table": "t", "ts_ms": 1_798_761_600_000_i64 } })
    }

    #[test]
    fn each_operation_gives_the_right_image() {
        let (old, new) = (json!({ "id": 1, "v": "old" }), json!({ "id": 1, "v": "new" }));
        for (op, value, deleted) in [("r", "new", "false"), ("c", "new", "false"), ("u", "new", "false"), ("d", "old", "true")] {
            let expected = json!([{
                "id": 1, "v": value, "__op": op, "__table": "t", "__deleted": deleted, "__changed_at": "2027-01-01T08:00:00+08:00",
            }]);
            assert_eq!(json!(rows(event(op, &old, &new)).unwrap()), expected);
        }
    }

    #[test]
    fn schema_decodes_decimals_and_dates() {
        let decimal = |field: &str| json!({ "field": field, "name": "org.apache.kafka.connect.data.Decimal", "parameters": { "scale": "2" } });
        let fields = json!([
            decimal("paid"), decimal("owed"), decimal("none"),
            { "field": "oracle", "name": "io.debezium.data.VariableScaleDecimal" },
            { "field": "born", "name": "io.debezium.time.Date" },
            { "field": "at", "name": "io.debezium.time.MicroTimestamp" },
        ]);
        let after = json!({
            "paid": "AKAo", "owed": "/w==", "none": null, "oracle": { "scale": 1, "value": "UQ==" }, "born": -1, "at": 1_529_507_596_945_104_i64,
        });
        let message = json!({ "schema": { "fields": [{ "field": "after", "fields": fields }] }, "payload": event("c", &Value::Null, &after) });
        let row = rows(message).unwrap().remove(0);
        let values = ["paid", "owed", "none", "oracle", "born", "at"].map(|name| &row[name]);
        assert_eq!(json!(values), json!(["410.00", "-0.01", null, "8.1", "1969-12-31", "2018-06-20 15:13:16"]));
    }

    #[test]
    fn events_that_would_give_a_wrong_record_are_rejected() {
        let null = Value::Null;
        for message in [
            event("t", &null, &null),
            event("d", &null, &null),
            event("u", &null, &json!({ "note": UNAVAILABLE })),
            json!({ "id": 1 }),
            json!([]),
        ] {
            assert_eq!(rows(message).unwrap_err().code, crate::queue::INVALID_MESSAGE);
        }
        assert!(rows(json!({ "schema": null, "payload": null })).unwrap().is_empty());
    }
}
