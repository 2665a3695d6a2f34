//! Database-independent behaviour of the SQL source. See `databases` for the tests that run on each database.

use super::{
    databases::{Db, OBJECT, ids},
    *,
};

#[tokio::test]
async fn a_crash_repeats_a_batch_with_the_same_origins() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.tables().await;
    for id in 0..5 {
        db.put(&format!("F{id}"), "a", "20170703090000").await;
    }
    let mut source = db.source(&fixture, OBJECT);
    let first = source.read(&Position::default(), 2).await.unwrap();
    let second = source.read(&first.next, 2).await.unwrap();
    let mut reopened = db.source(&fixture, OBJECT);
    assert_eq!(origins(&reopened.read(&first.next, 2).await.unwrap()), origins(&second));
    assert_eq!(origins(&reopened.read(&Position::default(), 2).await.unwrap()), origins(&first));
    assert!(first.more && origins(&first)[0].starts_with("20170703090000/F0/"));
}

#[tokio::test]
async fn children_are_nested_and_a_changed_child_resends_its_parent() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.tables().await;
    db.put("F1", "a", "20170703090000").await;
    db.put("F2", "b", "20170703090001").await;
    db.run("INSERT INTO \"T_MEMBER\" VALUES (1, 'F1', 'x'), (2, 'F1', 'y'), (3, 'F9', 'z')").await;
    let object = format!("{OBJECT}\nchildren = [{{ name = 'MEMBERS', table = 't_member', on = 'ID' }}]");
    let (mut source, mut position) = (db.source(&fixture, &object), Position::default());
    let (rows, _) = drain(&mut *source, &mut position).await;
    let members = json!([{"MEMBER_ID": "1", "ID": "F1", "NAME": "x"}, {"MEMBER_ID": "2", "ID": "F1", "NAME": "y"}]);
    assert_eq!(
        rows[0],
        json!({"ID": "F1", "NAME": "a", "INCOME": null, "MOD_TIME": "20170703090000", "MEMBERS": sorted(members)})
    );
    assert_eq!(rows[1]["MEMBERS"], json!([]));
    db.run("UPDATE \"T_MEMBER\" SET \"NAME\" = 'yy' WHERE \"MEMBER_ID\" = 2").await;
    assert_eq!(ids(&drain(&mut *source, &mut position).await.0), ["F1"]);
}

#[tokio::test]
async fn touch_column_of_a_child_resends_an_old_parent() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.run("CREATE TABLE p (id TEXT, t TEXT)").await;
    db.run("CREATE TABLE c (no INTEGER, pid TEXT, name TEXT, changed TEXT)").await;
    db.run("INSERT INTO p VALUES ('F1', '20170703090000'), ('F2', '20170710090000')").await;
    db.run("INSERT INTO c VALUES (1, 'F1', 'x', '20170703090000'), (2, 'F2', 'y', '20170710090000')").await;
    let object = "table = 'p'\nkey = ['id']\nwatermark = 't'\nwatermark_format = 'yyyymmddhh24miss'\ntouch = 'c.changed'\n\
                  children = [{ name = 'M', table = 'c', on = 'pid', parent = 'id' }]";
    let (mut source, mut position) = (db.source(&fixture, object), Position::default());
    let read = async |source: &mut dyn Source, position: &mut Position| -> Vec<String> {
        let rows = drain(source, position).await.0;
        let mut names: Vec<String> = rows.iter().map(|row| row["id"].as_str().unwrap().to_owned()).collect();
        names.sort_unstable();
        names
    };
    assert_eq!(read(&mut *source, &mut position).await, ["F1", "F2"]);
    assert!(read(&mut *source, &mut position).await.is_empty());
    // Its parent is a week older than the overlap window.
    db.run("UPDATE c SET name = 'xx', changed = '20170711090000' WHERE no = 1").await;
    db.run("INSERT INTO c VALUES (3, 'F2', 'z', '20170711090001')").await;
    let mut reopened = db.source(&fixture, object);
    assert_eq!(read(&mut *reopened, &mut position).await, ["F1", "F2"]);
    assert!(read(&mut *reopened, &mut position).await.is_empty());
    let wrong = fixture.open("kind = 'sql'\nurl = 'sqlite:x'", &object.replace("c.changed", "d.changed")).err().unwrap();
    assert!(wrong[0].to_string().contains("`touch`"), "{wrong:?}");
}

fn sorted(mut value: Value) -> Value {
    value.as_array_mut().unwrap().sort_by_cached_key(Value::to_string);
    value
}

#[tokio::test]
async fn unreadable_watermarks_are_reported_daily_and_hide_no_rows() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.tables().await;
    db.put("A", "a", "20170703090000").await;
    db.put("B", "b", "99991231235959").await;
    db.put("D", "d", "ZZZ").await;
    db.run("INSERT INTO \"T_FAMILY\" VALUES ('C', 'c', 1, NULL)").await;
    let (mut source, mut position) = (db.source(&fixture, OBJECT), Position::default());
    let (rows, faults) = drain(&mut *source, &mut position).await;
    assert_eq!((ids(&rows), faults.len()), (vec!["A"], 1));
    assert_eq!(faults[0].code, sources::sql::UNREADABLE_WATERMARK);
    assert!(faults[0].message.starts_with("3 rows"));
    db.put("E", "e", "20170703090100").await;
    let (rows, faults) = drain(&mut *source, &mut position).await;
    assert_eq!((ids(&rows), faults.len()), (vec!["E"], 0));
}

#[tokio::test]
async fn numbers_counters_and_blobs_keep_their_digits() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.run("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER, r REAL, b BLOB, v INTEGER)").await;
    db.run("INSERT INTO t VALUES (1, 9007199254740993, 0.1, x'00ff', 9), (2, -1, 12.5, 'a' || char(0) || 'b', 10)").await;
    let object = "table = 't'\nkey = ['id']\nwatermark = 'v'\nwatermark_format = 'integer'\noverlap = 1";
    let (mut source, mut position) = (db.source(&fixture, object), Position::default());
    let (rows, faults) = drain(&mut *source, &mut position).await;
    assert_eq!(rows, [json!({"id": "1", "n": "9007199254740993", "r": "0.1", "b": "00ff", "v": "9"})]);
    assert_eq!((faults.len(), faults[0].place.column.as_deref()), (1, Some("b")));
    db.run("INSERT INTO t VALUES (3, 1, 1, 'x', 11), (4, 1, 1, 'x', 9)").await;
    let read = drain(&mut *source, &mut position).await.0;
    assert_eq!(read.iter().map(|row| &row["id"]).collect::<Vec<_>>(), ["4", "3"]);
}

#[tokio::test]
async fn bulk_load_within_one_second_keeps_the_position_small() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.tables().await;
    db.run(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 15000)
         INSERT INTO \"T_FAMILY\" SELECT printf('F%06d', i), 'a', NULL, '20170703090000' FROM n",
    )
    .await;
    let (mut source, mut position) = (db.source(&fixture, OBJECT), Position::default());
    let mut rows = 0;
    for round in 0..40 {
        let batch = source.read(&position, 512).await.unwrap();
        position = batch.next;
        rows += batch.rows.len();
        assert!(position.0.to_string().len() < 300_000, "round {round}");
    }
    assert_eq!(rows, 15_000);
    db.put("Z", "a", "20170703090001").await;
    assert_eq!(source.read(&position, 512).await.unwrap().rows.len(), 1);
}

#[tokio::test]
async fn distinguishes_missing_databases_tables_and_columns() {
    let fixture = Fixture::new().await;
    let gone =
        fixture.open("kind = 'sql'\nurl = 'sqlite:///no/such/file.db'", OBJECT).unwrap().read(&Position::default(), 1).await;
    std::assert_matches!(gone, Err(Error::Unreachable(_)));
    let db = Db::sqlite(&fixture).await;
    let missing = db.source(&fixture, OBJECT).read(&Position::default(), 1).await;
    std::assert_matches!(&missing, Err(Error::Refused(fault)) if fault.code == sources::sql::TABLE);
    db.tables().await;
    let object = format!("{OBJECT}\ncolumns = ['NAMEE']");
    let wrong = db.source(&fixture, &object).read(&Position::default(), 1).await;
    std::assert_matches!(&wrong, Err(Error::Refused(fault)) if fault.hint.as_deref() == Some("did you mean `NAME`?"));
    let faults =
        fixture.open("kind = 'sql'\nurl = 'sqlite:x'", "table = 'a; DROP TABLE b'\nkey = ['x']\nwatermark = 'y'").err().unwrap();
    assert_eq!(faults[0].code, sources::sql::IDENTIFIER);
}

/// Times in a text column are compared as strings, so a row in another format must not be skipped silently.
#[tokio::test]
async fn text_timestamps_are_read_in_any_format_or_reported() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.run("CREATE TABLE t (id INTEGER PRIMARY KEY, w TEXT); INSERT INTO t VALUES (1, '2017-07-03T01:00:00.000Z')").await;
    let (mut source, mut position) = (db.source(&fixture, "table = 't'\nkey = ['id']\nwatermark = 'w'"), Position::default());
    let read = async |source: &mut dyn Source, position: &mut Position| {
        let (rows, faults) = drain(source, position).await;
        let ids: Vec<String> = rows.iter().map(|row| row["id"].as_str().unwrap().to_owned()).collect();
        (ids.join(" "), faults.into_iter().map(|fault| fault.message).collect::<Vec<_>>())
    };
    assert_eq!(read(&mut *source, &mut position).await, ("1".into(), vec![]));
    // Row 2 is later than row 1 but sorts before it. Row 3 is in UTC and has the previous day's date.
    db.run("INSERT INTO t VALUES (2, '2017-07-03 09:00:01'), (3, '2017-07-02T23:59:59+00:00'), (4, '2017-07-03 9:05:00')").await;
    assert_eq!(read(&mut *source, &mut position).await, ("3 2 4".into(), vec![]));
    assert_eq!(read(&mut *source, &mut position).await, (String::new(), vec![]));
    // These formats cannot be ordered as strings.
    db.run("INSERT INTO t VALUES (5, '2017-7-3 9:05:00'), (6, '2017/07/03 16:00:00')").await;
    let (ids, messages) = read(&mut *source, &mut position).await;
    assert!(
        ids.is_empty() && messages.len() == 1 && messages[0].starts_with("2 rows") && messages[0].contains("cannot be ordered"),
        "{ids}: {messages:?}"
    );
    assert_eq!(read(&mut *source, &mut position).await, (String::new(), vec![]), "it is reported once");
}
