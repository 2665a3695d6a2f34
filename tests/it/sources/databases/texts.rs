//! Non-ASCII text and identifiers, with every driver.

use super::*;

pub(super) async fn gbk_stored_in_latin1_columns_is_decoded(fixture: &Fixture, db: &Db) {
    let latin1 = if db.driver.server() == Server::MariaDb { "VARCHAR(20) CHARACTER SET latin1" } else { "VARCHAR(20)" };
    // 张 and 王€ in GBK: the second holds a byte that ISO 8859-1 and code page 1252 read differently.
    let bytes = match db.driver.server() {
        Server::Sqlite => ["CAST(x'D5C5' AS TEXT)", "CAST(x'CDF5A2E3' AS TEXT)", "CAST(x'FF' AS TEXT)"],
        Server::Postgres => {
            ["convert_from('\\xD5C5', 'LATIN1')", "convert_from('\\xCDF5A2E3', 'LATIN1')", "convert_from('\\xFF', 'LATIN1')"]
        }
        Server::MariaDb => ["x'D5C5'", "x'CDF5A2E3'", "x'FF'"],
    };
    db.run(&format!("CREATE TABLE t (id INTEGER PRIMARY KEY, g {latin1}, u VARCHAR(40), v VARCHAR(14))")).await;
    for (id, bytes) in bytes.iter().enumerate() {
        // The second text column is UTF-8 that was taken for Latin-1 and stored as UTF-8 again.
        db.run(&format!("INSERT INTO t VALUES ({id}, {bytes}, 'å¼\u{a0}ä¸‰', '20170703090000')")).await;
    }
    let object = "table = 't'\nkey = ['id']\nwatermark = 'v'\nwatermark_format = 'yyyymmddhh24miss'\ngbk_in_latin1 = ['g']";
    let (mut source, mut position) = (db.source(fixture, object), Position::default());
    let (rows, faults) = drain(&mut *source, &mut position).await;
    assert_eq!(rows.iter().map(|row| &row["g"]).collect::<Vec<_>>(), ["张", "王€"]);
    assert_eq!((faults.len(), faults[0].place.column.as_deref()), (1, Some("g")), "{faults:?}");
    assert_eq!(rows[0]["u"], "å¼\u{a0}ä¸‰", "what no option names stays as it is");
    assert_eq!(model::china::mojibake::repair(rows[0]["u"].as_str().unwrap()).unwrap(), "张三");
    let wrong = object.replace("['id']", "['g']");
    assert!(fixture.open(&format!("kind = 'sql'\n{}", db.source), &wrong).is_err(), "keys are compared in the database");
    if db.driver.server() == Server::MariaDb {
        // The server has no Unicode mapping for FE9F and would return `王?`.
        db.run("CREATE TABLE r (id INTEGER PRIMARY KEY, g VARCHAR(9) CHARACTER SET gbk, v VARCHAR(14))").await;
        db.run("INSERT INTO r VALUES (1, _gbk x'CDF5FE9F', '20170703090000')").await;
        let (mut source, mut position) = (db.source(fixture, &object.replace("'t'", "'r'")), Position::default());
        assert_eq!(drain(&mut *source, &mut position).await.0[0]["g"], "王䶮");
    }
}

/// The PostgreSQL ODBC driver needs a UTF-8 locale for this.
pub(super) async fn identifiers_may_be_chinese(fixture: &Fixture, db: &Db) {
    db.run("CREATE TABLE 家庭 (编号 VARCHAR(9) PRIMARY KEY, 姓名 VARCHAR(9), v VARCHAR(14))").await;
    db.run("INSERT INTO 家庭 VALUES ('甲', '张伟', '20170703090000')").await;
    let object = "table = '家庭'\nkey = ['编号']\nwatermark = 'v'\nwatermark_format = 'yyyymmddhh24miss'";
    let rows = drain(&mut *db.source(fixture, object), &mut Position::default()).await.0;
    assert_eq!(rows, [json!({ "编号": "甲", "姓名": "张伟", "v": "20170703090000" })]);
}
