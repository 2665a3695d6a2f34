//! Tables of which a draft missed changes or rows without a word.

use serde_json::json;

use super::*;
use crate::scaffold::{live_source::EMPTY_TIME, tables::TIMES};

fn drafted(rows: Vec<Value>) -> (String, Vec<&'static str>) {
    live_draft(SQL, "table = 'a'", &["BH"], SampleRows::Table(Vec::new(), rows))
}

/// The first in the table became the watermark, and a changed name never came.
#[test]
fn of_several_times_of_change_that_of_the_whole_row_is_taken_and_told() {
    let time = "2017-07-03 09:00:00";
    for (other, own) in [("pwd_update_time", "update_time"), ("id_update_time", "last_update_time"), ("bgsj", "gmt_modified")] {
        let (program, to_do) = drafted(vec![json!({ "BH": "R1", "XM": "郭建军", other: time, own: time })]);
        assert!(program.contains(&format!("occurred_at = cn_time!(.{own})")) && to_do.contains(&TIMES), "{program} {to_do:?}");
    }
}

/// The draft said that there is no such column, and who named it lost the rows that were never changed.
#[test]
fn a_time_of_change_that_new_rows_lack_is_told() {
    let row =
        |key, changed: Value| json!({ "BH": key, "XM": "郭建军", "create_time": "2017-07-01 09:00:00", "update_time": changed });
    assert!(drafted(vec![row("R1", Value::Null), row("R2", json!("2017-07-03 09:00:00"))]).1.contains(&EMPTY_TIME));
}

/// The program strips the space, so that one row replaced the other.
#[test]
fn a_declared_key_that_is_shared_without_its_spaces_is_told() {
    for (other, is_told) in [("R1 ", true), ("R2", false)] {
        let rows = ["R1", other].map(|key| json!({ "BH": key, "XM": "郭建军", "GXRQ": "2017-07-03" }));
        assert_eq!(drafted(rows.into()).1.contains(&key::SHARED), is_told, "{other}");
    }
}
