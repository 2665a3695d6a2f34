//! Files, responses and tables as people really bring them give the same persons as clean ones.

use std::{
    fs,
    io::{Cursor, Write},
    path::Path,
};

use axum::{Json, Router, routing::post};
use flate2::{Compression, write::GzEncoder};
use model::china::{division, money, resident_id::ResidentId, text};
use serde_json::{Value, json};
use zip::{AesMode, ZipWriter, write::SimpleFileOptions};

use crate::{
    connectors::receivers::execute,
    support::{file_hub::PERSONS, postgres::Postgres, program},
};

const ROWS: &str = "NO,DAY\nP001,2017-07-02\nP002,2017-07-02\n";
const CSV: &str = "files = '*.csv'\nformat = 'csv'\nencoding = 'UTF-8'";
const TABLE: &str = "watermark = 'DAY'";

/// Runs an adapter on a file or, without one, on its live source. Returns the keys of its records, or its output if there are none.
async fn keys(source: &str, object: &str, input: Option<(&str, &[u8])>) -> Result<Vec<String>, String> {
    let dir = tempfile::tempdir().unwrap();
    let adapter = dir.path().join("adapters/list");
    fs::create_dir_all(&adapter).unwrap();
    let text = format!(
        "[system]\nslug = 'list'\nname = 'x'\nowner = 'y'\n[source]\n{source}\n\
         [[object]]\nname = 'P'\nprogram = 'p.vrl'\nkey = ['NO']\ndatasets = ['person']\n{object}\n"
    );
    fs::write(adapter.join("adapter.toml"), text).unwrap();
    fs::write(adapter.join("p.vrl"), PERSONS).unwrap();
    let mut command = program::command(&["adapter", "run", "list"]);
    match input {
        Some((name, bytes)) => fs::write(dir.path().join(name), bytes).map(|()| command.args(["--input", name])).unwrap(),
        None => command.arg("--live"),
    };
    command.current_dir(dir.path()).env("ZIP_PASSWORD", "吉林2027");
    let output = program::CommandOutput::from(tokio::process::Command::from(command).output().await.unwrap());
    let events = output.stdout.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let keys: Vec<String> =
        events.filter_map(|event| Some(event["data"]["record"]["person_ref"].as_str()?.replace("card:", ""))).collect();
    if keys.is_empty() { Err(output.stdout + &output.stderr) } else { Ok(keys) }
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn typed_and_computed_values_are_normalised() {
    for check in ["×", "Ⅹ", "ⅹ"] {
        assert_eq!(ResidentId::parse(&format!("11010519491231002{check}")).unwrap().as_str(), "11010519491231002X");
    }
    assert_eq!(text::nfkc("\u{2ee2}\u{2ed3}\u{2ed8}"), "马长青");
    assert_eq!(division::normalise("220171.0").unwrap(), "220171000000");
    assert!(division::normalise("220171.5").is_err());
    assert_eq!(["8.10000000000014", "0.0999999999999091"].map(|amount| money::yuan(amount).unwrap()), ["8.10", "0.10"]);
    assert!(money::yuan("92.595").is_err());
}

#[tokio::test]
async fn gzip_is_read_and_a_truncated_or_oversized_file_is_rejected() {
    let packed = gzip(ROWS.as_bytes());
    let read = async |object: &str, bytes: &[u8]| keys("kind = 'file'", object, Some(("a.csv.gz", bytes))).await;
    assert_eq!(read(CSV, &packed).await.unwrap(), ["P001", "P002"]);
    assert!(read(CSV, &packed[..packed.len() - 9]).await.unwrap_err().contains("truncated"));
    assert!(
        read(&format!("{}\narchive_member = 20", CSV.replace(".csv", ".csv.gz")), &packed).await.unwrap_err().contains("CH-3411")
    );
}

#[tokio::test]
async fn zip_is_read_with_its_password_and_other_archives_are_named() {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    writer.start_file("a.csv", SimpleFileOptions::default().with_aes_encryption(AesMode::Aes256, "吉林2027")).unwrap();
    writer.write_all(ROWS.as_bytes()).unwrap();
    let (packed, object) = (writer.finish().unwrap().into_inner(), format!("archive = '*.zip'\n{CSV}"));
    let read =
        async |password: &str, bytes: &[u8]| keys(&format!("kind = 'file'\n{password}"), &object, Some(("a.zip", bytes))).await;
    assert_eq!(read("archive_password = '${ZIP_PASSWORD}'", &packed).await.unwrap(), ["P001", "P002"]);
    assert!(read("", &packed).await.unwrap_err().contains("has a password"));
    assert!(read("archive_password = 'other'", &packed).await.unwrap_err().contains("another password"));
    assert!(read("", b"7z\xbc\xaf\x27\x1c\0\x04").await.unwrap_err().contains("7z archive"));
}

#[tokio::test]
async fn repeated_column_is_named_by_its_number() {
    let mut book = rust_xlsxwriter::Workbook::new();
    book.add_worksheet().write_row_matrix(0, 0, [["NO", "DAY", "NO"], ["P001", "2017-07-02", "P999"]]).unwrap();
    for (format, bytes) in [("csv", b"NO,DAY,NO\nP001,2017-07-02,P999\n".to_vec()), ("xlsx", book.save_to_buffer().unwrap())] {
        let encoding = if format == "csv" { "encoding = 'UTF-8'" } else { "" };
        let object = |columns: &str| format!("files = '*'\nformat = '{format}'\n{encoding}\ncolumns = [{columns}]");
        let read = async |columns: &str| keys("kind = 'file'", &object(columns), Some((&format!("a.{format}"), &bytes))).await;
        assert!(read("'NO', 'DAY'").await.unwrap_err().contains("#2"));
        assert_eq!(read("'NO', 'DAY', 'NO#2'").await.unwrap(), ["P001"]);
    }
}

#[tokio::test]
async fn list_is_requested_by_post_and_returned_in_gbk_and_gzip() {
    let list = async |Json(request): Json<Value>| {
        assert_eq!((&request["county"], &request["page"]["size"]), (&json!("南关"), &json!(2)));
        let number = request["page"]["no"].as_u64().unwrap();
        let rows: Vec<Value> =
            (number..=2).map(|number| json!({ "NO": format!("P00{number}"), "DAY": "2017-07-02", "NOTE": "低保" })).collect();
        let body = json!({ "total": 2, "rows": rows }).to_string();
        (
            [("content-type", "application/json; charset=GBK"), ("content-encoding", "gzip")],
            gzip(&encoding_rs::GBK.encode(&body).0),
        )
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let source = format!("kind = 'http_pull'\nbase = 'http://{}'", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, Router::new().route("/list", post(list))).await });
    let object = "path = '/list'\nmethod = 'POST'\nbody = { county = '南关' }\npage = 'page.no'\nsize = 'page.size'\npage_size = 2\n\
                  items = '/rows'\ntotal = '/total'\nupdated = 'DAY'";
    let mut found = keys(&source, object, None).await.unwrap();
    found.sort();
    assert_eq!(found, ["P001", "P002"]);
}

#[tokio::test]
async fn table_and_column_names_may_have_signs() {
    let dir = tempfile::tempdir().unwrap();
    let sqlite = |path: &Path| format!("sqlite://{}?mode=rwc", path.display());
    for url in [sqlite(&dir.path().join("a.db")), Postgres::database().await] {
        let table = r#"CREATE TABLE "2027 gl-a" ("NO" TEXT PRIMARY KEY, "DAY" TEXT, "金额(元)" TEXT)"#;
        execute(&url, &format!(r#"{table}; INSERT INTO "2027 gl-a" VALUES ('P001', '2017-07-02 10:00:00', '1')"#)).await;
        let object = format!("table = '2027 gl-a'\ncolumns = ['NO', 'DAY', '金额(元)']\n{TABLE}");
        assert_eq!(
            keys(&format!("kind = 'sql'\nurl = '{}'", url.replace("?mode=rwc", "")), &object, None).await.unwrap(),
            ["P001"]
        );
    }
}

#[tokio::test]
async fn hint_for_gbk_in_sql_ascii_gives_a_view_that_works() {
    let url = Postgres::made_with(
        &Postgres::database().await,
        "ENCODING 'SQL_ASCII' LOCALE_PROVIDER libc LOCALE 'C' TEMPLATE template0",
    )
    .await;
    let row = r"('P001', '2017-07-02 10:00:00', convert_from('\xcdf5', 'SQL_ASCII'))";
    execute(&url, &format!(r#"CREATE TABLE t ("NO" TEXT PRIMARY KEY, "DAY" TEXT, name TEXT); INSERT INTO t VALUES {row}"#)).await;
    let read =
        async |table: &str| keys(&format!("kind = 'sql'\nurl = '{url}'"), &format!("table = '{table}'\n{TABLE}"), None).await;
    let error = read("t").await.unwrap_err();
    let column = error.split('`').find(|part| part.starts_with("convert_from")).unwrap_or_else(|| panic!("{error}"));
    execute(&url, &format!(r#"CREATE VIEW v AS SELECT "NO", "DAY", {column} FROM t"#)).await;
    assert_eq!(read("v").await.unwrap(), ["P001"]);
}
