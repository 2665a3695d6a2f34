//! Batches round-trip through both databases in every encoding.

use db::{Arg, Store};

use super::{Db, on_both};

on_both! {
    cells_round_trip
    batch_can_be_combined_with_other_parameters
}

type Line = (String, i64, Option<String>);

async fn round_trip(store: &Store, lines: &[Line]) -> Vec<Line> {
    let sql = "SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), value ->> 2 FROM {rows}";
    let rows = store.read(sql, &[Arg::rows(lines)]).await.unwrap();
    rows.iter().map(|row| (row.optional_text(0).unwrap(), row.int(1), row.optional_text(2))).collect()
}

async fn cells_round_trip(db: Db) {
    let store = db.open().await;
    let long = "长".repeat(100_000);
    let texts = [
        "", " ", "NULL", "null", "7", "007", "[1]", "{a,b}", "\"", "\\", "\\u0000", "'", "\n\t", "\u{1e}", "a\u{1f}b", "𠮷",
        &long,
    ];
    let line = |(text, number): (&&str, i64)| (text.to_string(), number, (number != 0).then(|| text.to_string()));
    let lines: Vec<Line> = texts.iter().zip([i64::MIN, 0, i64::MAX].into_iter().cycle()).map(line).collect();
    // Each row alone, paired with every other row in both orders, and all together.
    for one in &lines {
        assert_eq!(round_trip(&store, std::slice::from_ref(one)).await, std::slice::from_ref(one));
        for other in &lines {
            let two = [one.clone(), other.clone()];
            assert_eq!(round_trip(&store, &two).await, two);
        }
    }
    assert_eq!(round_trip(&store, &lines).await, lines);
    assert_eq!(round_trip(&store, &[]).await, []);
    assert_eq!(round_trip(&store, &[("a\0".to_owned(), 1, None)]).await, [("a\u{fffd}".to_owned(), 1, None)]);
}

async fn batch_can_be_combined_with_other_parameters(db: Db) {
    let store = db.open().await;
    let sql =
        "INSERT INTO attempt (message_id, stage, attempts) SELECT value ->> 0, $2, CAST(value ->> 1 AS BIGINT) + $3 FROM {rows}";
    let rows = Arg::rows((0..3_000_i64).map(|number| (format!("m{number}"), number)));
    assert_eq!(store.write(sql, &[rows, "route".into(), 10.into()]).await.unwrap(), 3_000);
    let sql = "SELECT stage, attempts FROM attempt WHERE message_id IN (SELECT value ->> 0 FROM {rows}) \
               OR message_id IN (SELECT value ->> 1 FROM {rows}) ORDER BY attempts";
    let found = store.read(sql, &[Arg::rows([("m7", "m2999"), ("none", "m7")])]).await.unwrap();
    let found: Vec<_> = found.iter().map(|row| (row.text(0), row.int(1))).collect();
    assert_eq!(found, [("route".to_owned(), 17), ("route".to_owned(), 3_009)]);
}
