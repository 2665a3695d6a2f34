//! Columns whose text differs from what the database compares: GBK, enums, bytes and padded `CHAR`.

use super::{
    databases::{Db, Driver},
    site::{Site, values},
    *,
};

const OBJECT: &str = "table = 'p'\nkey = ['id']\nwatermark = 'id'\nwatermark_format = 'integer'";
const CHILDREN: &str = "children = [{ name = 'C', table = 'c', on = 'k' }]";

/// 䶮 is FE9F, and AAA1 is the first user-defined character. The server converts both to `?`.
#[tokio::test(flavor = "multi_thread")]
async fn rare_gbk_characters_arrive_unchanged() {
    let (fixture, site) = (Fixture::new().await, Site::new(&[], &[]));
    let db = Db::open(&fixture, Driver::MariaDb).await;
    db.run(
        "CREATE TABLE p (id INTEGER, k CHAR(9), name TEXT, e ENUM('男')) CHARACTER SET gbk;
         CREATE TABLE c (k VARCHAR(9) COLLATE gbk_bin, name VARCHAR(9)) CHARACTER SET gbk;
         INSERT INTO p VALUES (1, _gbk x'FE9F', _gbk x'CDF5FE9F', 1), (2, _gbk x'AAA1', '谁?', 1);
         INSERT INTO c VALUES (_gbk x'FE9F', _gbk x'C0EEAAA1'), (_gbk x'AAA1', '张三')",
    )
    .await;
    let program = r#"value = join!([.name, .e, .C[0].name], " ")"#;
    site.probe(&format!("kind = 'sql'\n{}", db.source), &[&format!("{OBJECT}\n{CHILDREN}")], program);
    assert_eq!(values(&site.live().await), ["王䶮 男 李\u{e000}", "谁? 男 张三"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn children_are_found_whatever_the_types_of_the_two_columns() {
    let site = Site::new(&[], &[]);
    let mut counts = Vec::new();
    for (driver, [parent, child], [of_parent, of_child]) in [
        (Driver::Sqlite, ["CHAR(6)", "VARCHAR(9)"], ["F1    ", "F1"]),
        (Driver::Sqlite, ["VARCHAR(9)", "CHAR(6)"], ["F1", "F1    "]),
        (Driver::Sqlite, ["CHAR(4)", "CHAR(6)"], ["F1  ", "F1    "]),
        (Driver::Postgres, ["CHAR(6)", "VARCHAR(9)"], ["F1", "F1    "]),
        (Driver::Postgres, ["VARCHAR(9)", "CHAR(6)"], ["F1    ", "F1"]),
        (Driver::Postgres, ["e", "e"], ["F1", "F1"]),
        (Driver::Postgres, ["TEXT", "e"], ["F1", "F1"]),
        (Driver::MariaDb, ["CHAR(6)", "VARCHAR(9) COLLATE utf8mb4_nopad_bin"], ["F1", "F1    "]),
        (Driver::MariaDb, ["VARBINARY(9)", "VARBINARY(9)"], ["F1", "F1"]),
        (Driver::MariaDb, ["VARBINARY(9)", "VARCHAR(9)"], ["F1", "F1"]),
        (Driver::MariaDb, ["VARCHAR(9)", "VARBINARY(9)"], ["F1", "F1"]),
        (Driver::MariaDb, ["ENUM('F2', 'F1')", "ENUM('F1', 'F2')"], ["F1", "F1"]),
        (Driver::OdbcGeneric, ["CHAR(6)", "VARCHAR(9)"], ["F1", "F1"]),
    ] {
        let fixture = Fixture::new().await;
        let db = Db::open(&fixture, driver).await;
        if driver == Driver::Postgres {
            db.run("CREATE TYPE e AS ENUM ('F2', 'F1')").await;
        }
        db.run(&format!("CREATE TABLE p (id INTEGER, k {parent}); CREATE TABLE c (k {child}, t INTEGER)")).await;
        db.run(&format!("INSERT INTO p VALUES (1, '{of_parent}'), (2, 'F2'); INSERT INTO c VALUES ('{of_child}', 1)")).await;
        let object = format!("{OBJECT}\n{CHILDREN}\noverlap = 0");
        site.probe(&format!("kind = 'sql'\n{}", db.source), &[&object], "value = to_string(length!(.C))");
        let case = format!("{driver:?} {parent} {child}");
        assert_eq!(values(&site.live().await), ["1", "0"], "{case}");

        // `touch` follows the same join in the other direction.
        let (mut source, mut position) = (db.source(&fixture, &format!("{object}\ntouch = 'c.t'")), Position::default());
        drain(&mut *source, &mut position).await;
        db.run(&format!("INSERT INTO c VALUES ('{of_child}', 2)")).await;
        let rows = drain(&mut *source, &mut position).await.0;
        counts.push((case, rows.iter().map(|row| row["C"].as_array().unwrap().len()).collect::<Vec<_>>()));
    }
    assert!(counts.iter().all(|(_, children)| *children == [2]), "{counts:?}");
}

/// Pages have three rows here, so each label is the end of some page.
#[tokio::test(flavor = "multi_thread")]
async fn every_row_is_read_whatever_the_type_of_key_and_watermark() {
    for (driver, kind) in [
        (Driver::Postgres, "e"),
        (Driver::Postgres, "CHAR(6)"),
        (Driver::MariaDb, "ENUM('30', '100', '20')"),
        (Driver::MariaDb, "ENUM('30', '100', '20') CHARACTER SET gbk"),
        (Driver::MariaDb, "VARBINARY(6)"),
        (Driver::MariaDb, "CHAR(6) CHARACTER SET gbk"),
    ] {
        let fixture = Fixture::new().await;
        let db = Db::open(&fixture, driver).await;
        if kind == "e" {
            db.run("CREATE TYPE e AS ENUM ('30', '100', '20')").await;
        }
        let rows: Vec<String> = (0..15).map(|id| format!("({id}, '{}', 7)", ["30", "100", "20"][id / 5])).collect();
        db.run(&format!("CREATE TABLE p (id INTEGER, k {kind}, rv INTEGER); INSERT INTO p VALUES {}", rows.join(", "))).await;
        for options in [
            "key = ['k', 'id']\nwatermark = 'rv'\nwatermark_format = 'integer'",
            "key = ['id']\nwatermark = 'k'\nwatermark_format = 'integer'\noverlap = 0",
            "key = ['id']\nwatermark = 'k'\nwatermark_format = 'text'\nupper = 'max'",
        ] {
            let mut source = db.source(&fixture, &format!("table = 'p'\n{options}"));
            let (rows, faults) = drain(&mut *source, &mut Position::default()).await;
            let mut ids: Vec<u32> = rows.iter().map(|row| row["id"].as_str().unwrap().parse().unwrap()).collect();
            ids.sort_unstable();
            assert_eq!((ids, faults), (Vec::from_iter(0..15), Vec::new()), "{driver:?} {kind} {options}");
        }
    }
}

/// MySQL sorts an enum by declaration but compares it as text. The poll after `submitted` must still find `approved`.
#[tokio::test(flavor = "multi_thread")]
async fn an_enum_watermark_grows_in_the_order_of_its_labels() {
    let (fixture, site) = (Fixture::new().await, Site::new(&[], &[]));
    let db = Db::open(&fixture, Driver::MariaDb).await;
    db.run("CREATE TABLE p (id INTEGER, stage ENUM('submitted', 'approved')); INSERT INTO p VALUES (1, 'submitted')").await;
    let object = "table = 'p'\nkey = ['id']\nwatermark = 'stage'\nwatermark_format = 'text'";
    site.probe(&format!("kind = 'sql'\n{}", db.source), &[object], "value = .stage");
    assert_eq!(site.deliver().await.len(), 1);
    db.run("INSERT INTO p VALUES (2, 'approved')").await;
    assert_eq!(site.deliver().await.len(), 2);
}
