//! Tests with database tables for which a draft could silently miss changes or rows.

use serde_json::json;

use super::*;
use crate::scaffold::{live_source::EMPTY_TIME, tables::TIMES};

fn drafted(rows: Vec<Value>) -> (String, Vec<&'static str>) {
    live_draft(SQL, "table = 'a'", &["BH"], SampleRows::Table(Vec::new(), rows))
}

/// A watermark that tracks only one field misses changes to the others.
#[test]
fn prefers_the_row_update_time_and_warns_if_there_are_several() {
    let time = "2017-07-03 09:00:00";
    for (other, row_time) in
        [("pwd_update_time", "update_time"), ("id_update_time", "last_update_time"), ("bgsj", "gmt_modified")]
    {
        let (program, to_do) = drafted(vec![json!({ "BH": "R1", "XM": "郭建军", other: time, row_time: time })]);
        assert!(
            program.contains(&format!("occurred_at = cn_time!(.{row_time})")) && to_do.contains(&TIMES),
            "{program} {to_do:?}"
        );
    }
}

/// Polling by such a column skips the rows that were never changed.
#[test]
fn warns_about_an_update_time_that_new_rows_lack() {
    let row =
        |key, changed: Value| json!({ "BH": key, "XM": "郭建军", "create_time": "2017-07-01 09:00:00", "update_time": changed });
    assert!(drafted(vec![row("R1", Value::Null), row("R2", json!("2017-07-03 09:00:00"))]).1.contains(&EMPTY_TIME));
}

/// The script strips the space, so one row would replace the other.
#[test]
fn warns_if_a_declared_key_collides_after_trimming() {
    for (other, is_reported) in [("R1 ", true), ("R2", false)] {
        let rows = ["R1", other].map(|key| json!({ "BH": key, "XM": "郭建军", "GXRQ": "2017-07-03" }));
        assert_eq!(drafted(rows.into()).1.contains(&key::DUPLICATE_KEY), is_reported, "{other}");
    }
}
