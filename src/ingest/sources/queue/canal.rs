//! Decodes Canal's flat messages (`canal.mq.flatMessage = true`).

use serde_json::Value;

use super::message::{Change, Columns, columns, invalid, truncated_table};
use errors::Fault;

pub(super) fn rows(mut message: Value, key_columns: &[String]) -> Result<Vec<Columns>, Fault> {
    let op = match message["type"].as_str() {
        Some("INSERT") => "c",
        Some("UPDATE") => "u",
        Some("DELETE") => "d",
        // The snapshot rows of Alibaba Cloud DTS.
        Some("INIT") => "r",
        Some("TRUNCATE") => return Err(truncated_table()),
        // Statements such as `ALTER` and `QUERY` have no rows.
        Some(_) if message["data"].is_null() && message["isDdl"].is_boolean() => return Ok(Vec::new()),
        _ => return Err(invalid("the message is not a Canal flat message")),
    };
    let Value::Array(data) = message["data"].take() else { return Err(invalid("`data` is not a list of rows")) };
    let change = Change { op, table: &message["table"], at: message["es"].as_i64() };
    let mut rows = Vec::with_capacity(data.len());
    for (index, row) in data.into_iter().enumerate() {
        let row = columns(row, "a row")?;
        // `old` has the previous values of the changed columns. If the key is among them, the record under the old key is gone.
        if let Some(old) = message["old"][index].as_object()
            && key_columns.iter().any(|column| old.get(column).is_some_and(|value| row.get(column) != Some(value)))
        {
            rows.push(Change { op: "d", ..change }.describe(row.clone().into_iter().chain(old.clone()).collect()));
        }
        rows.push(change.describe(row));
    }
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn summary(kind: &str, data: &Value, old: &Value) -> Result<Vec<String>, Fault> {
        let message = json!({ "type": kind, "isDdl": data.is_null(), "table": "t", "es": 1, "data": data, "old": old });
        let describe = |row: Columns| ["__op", "id", "v"].map(|name| row[name].as_str().unwrap()).join(" ");
        Ok(rows(message, &["id".to_owned()])?.into_iter().map(describe).collect())
    }

    #[test]
    fn changed_key_deletes_the_old_record() {
        let data = json!([{ "id": "1", "v": "b" }, { "id": "3", "v": "b" }]);
        let old = json!([{ "v": "a" }, { "id": "2" }]);
        assert_eq!(summary("UPDATE", &data, &old).unwrap(), ["u 1 b", "d 2 b", "u 3 b"]);
        assert_eq!(summary("DELETE", &data, &Value::Null).unwrap(), ["d 1 b", "d 3 b"]);
    }

    #[test]
    fn schema_changes_are_skipped_but_truncation_is_reported() {
        assert!(summary("ALTER", &Value::Null, &Value::Null).unwrap().is_empty());
        assert!(summary("TRUNCATE", &Value::Null, &Value::Null).is_err());
    }
}
