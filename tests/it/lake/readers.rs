//! Other readers of the tables.

use super::*;
use crate::support::script;

#[tokio::test]
async fn python_reads_the_same_rows_and_types() {
    let python = script("interop/foreign.sh", &[]).await;
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions { small_files: 1, checkpoint_every: 2, ..LakeOptions::default() }).await;
    let paid =
        json!({ "amount": "-480.05", "months": 3, "paid_at": "2017-07-03T09:00:00.25+08:00", "members": [{ "姓名": "古丽" }] });
    target.deliver(&[delivery("assistance-payment", "p1", paid)]).await;
    target.deliver(&[delivery("assistance-payment", "p2", json!({}))]).await;
    target.deliver(&people(0..4)).await;
    target.maintain().await.unwrap();

    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/interop/read_lake.py");
    let output = Command::new(python).arg(program).arg(bench.root()).args(["--sample", "2"]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tables: Vec<Value> = output
        .stdout
        .split(|byte| *byte == b'\n')
        .filter(|line| !line.is_empty())
        .map(|line| serde_json::from_slice(line).unwrap())
        .collect();
    let payment = &tables[0];
    assert_eq!(
        (&payment["dataset"], &payment["rows"], &payment["deliveries"]),
        (&json!("assistance-payment"), &json!(2), &json!(2))
    );
    let types = &payment["types"];
    assert_eq!(types["amount"], "decimal128(12, 2)");
    assert_eq!((&types["months"], &types["ingest_date"]), (&json!("int64"), &json!("date32[day]")));
    assert_eq!((&types["paid_at"], &types["occurred_at"]), (&json!("timestamp[us, tz=UTC]"), &json!("timestamp[us, tz=UTC]")));
    let (full, empty) = (&payment["sample"][0], &payment["sample"][1]);
    assert_eq!((&full["amount"], &full["members"]), (&json!("-480.05"), &json!(r#"[{"姓名":"古丽"}]"#)));
    assert!(full["paid_at"].as_str().unwrap().starts_with("2017-07-03 01:00:00.250000"), "{}", full["paid_at"]);
    assert_eq!((&empty["amount"], &empty["months"], &empty["delivery_id"]), (&Value::Null, &Value::Null, &json!("p2")));
    let person = &tables[1];
    assert_eq!(
        (&person["rows"], &person["types"]["alive"], &person["types"]["birth_date"]),
        (&json!(4), &json!("bool"), &json!("date32[day]"))
    );
    assert!(person["sample"][0]["name"].as_str().unwrap().starts_with("阿依古丽·d"));
    assert_eq!(person["sample"][0]["ingest_date"], clock::iso_date(clock::today()));
}
