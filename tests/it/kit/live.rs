//! An adapter for a system that can be asked, from its address alone.

use std::{fs, path::Path};

use axum::{
    Json, Router,
    extract::Query,
    http::{HeaderMap, StatusCode},
    routing::get,
};
use serde_json::{Value, json};
use sqlx::{AnyPool, AssertSqlSafe};

use super::{room, run_in};
use crate::sources::http::serve;

const PEOPLE: [[&str; 5]; 3] = [
    ["RZ0001", "张三", "220171197001010053", "220104", "2017-07-03 09:00:00"],
    ["RZ0002", "李四", "220171197211050029", "220105", "2017-07-03 10:30:00"],
    ["RZ0003", "王五", "220171199008210137", "220104", "2017-07-04 11:10:00"],
];

#[tokio::test(flavor = "multi_thread")]
async fn a_database_gives_the_draft_and_its_first_events() {
    let dir = room(&[]);
    let file = dir.path().join("shelter.db");
    sqlx::any::install_default_drivers();
    let pool = AnyPool::connect(&format!("sqlite://{}?mode=rwc", file.display())).await.unwrap();
    let rows: Vec<String> = PEOPLE.iter().map(|row| format!("('{}', '{}')", row[..4].join("', '"), row[4])).collect();
    let sql = format!(
        "CREATE TABLE T_RZ (BH TEXT PRIMARY KEY, XM TEXT, SFZH TEXT, HKDM TEXT, GXSJ TEXT); INSERT INTO T_RZ VALUES {}; CREATE TABLE T_LOG (X)",
        rows.join(", ")
    );
    sqlx::raw_sql(AssertSqlSafe(sql)).execute(&pool).await.unwrap();
    let address = format!("sqlite://{}", file.display());
    let (code, said) = run_in(dir.path(), &["adapter", "new", "night-shelter", "--from", &address]);
    assert!(code == Some(1) && said.contains("--table") && said.contains("T_LOG, T_RZ"), "{said}");
    // It gave a draft that could never be read.
    let (code, said) = run_in(dir.path(), &["adapter", "new", "night-shelter", "--from", &address, "--table", "T RZ"]);
    assert!(code == Some(1) && said.contains("CH-2070"), "{said}");
    let new = ["adapter", "new", "night-shelter", "--from", &address, "--table", "T_RZ", "--dataset", "person"];
    let (code, said) = run_in(dir.path(), &new);
    assert_eq!(code, Some(0), "{said}");
    let folder = dir.path().join("adapters/night-shelter");
    let toml: toml::Table = fs::read_to_string(folder.join("adapter.toml")).unwrap().parse().unwrap();
    let object = &toml["object"][0];
    assert_eq!((object["watermark"].as_str(), object["key"].to_string().as_str()), (Some("GXSJ"), "[\"BH\"]"));
    assert_eq!(toml["source"]["url"].as_str(), Some(address.as_str()));
    let (code, said) = run_in(dir.path(), &["adapter", "test", "night-shelter"]);
    assert!(code == Some(0) && said.contains("0 failed"), "{said}");
    // What it makes of the real rows.
    let (code, said) = run_in(dir.path(), &["adapter", "run", "night-shelter", "--live", "--limit", "2"]);
    assert_eq!((code, said.lines().count()), (Some(0), 2), "{said}");
    let event: Value = serde_json::from_str(said.lines().next().unwrap()).unwrap();
    assert_eq!((&event["subject"], &event["data"]["record"]["name"]), (&json!("RZ0001"), &json!("张三")));
    let (code, said) = run_in(dir.path(), &["adapter", "run", "night-shelter"]);
    assert!(code == Some(2) && said.contains("--live"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interface_gives_them_too() {
    let answer = |Query(query): Query<Vec<(String, String)>>, headers: HeaderMap| async move {
        assert_eq!(headers["x-key"], "hush");
        let asked = |name: &str| query.iter().find(|(known, _)| known == name).and_then(|(_, value)| value.parse::<usize>().ok());
        let (page, size) = (asked("pageNo").unwrap(), asked("pageSize").unwrap());
        let row =
            |row: &[&str; 5]| json!({ "no": row[0], "name": row[1], "idCard": row[2], "areaCode": row[3], "updateTime": row[4] });
        let rows: Vec<Value> = PEOPLE.iter().skip((page - 1) * size).take(size).map(row).collect();
        Json(json!({ "code": 0, "data": { "totalCount": PEOPLE.len(), "list": rows } }))
    };
    let base = serve(Router::new().route("/api/people", get(answer))).await;
    let dir = room(&[]);
    fs::write(dir.path().join("civilhub.toml"), "[env]\nSHELTER_KEY = \"hush\"\n").unwrap();
    let address = format!("{base}/api/people?pageNo=1&pageSize=3");
    let new = [
        "adapter",
        "new",
        "shelters",
        "--from",
        &address,
        "--token",
        "SHELTER_KEY",
        "--token-header",
        "x-key",
        "--dataset",
        "person",
    ];
    let (code, said) = run_in(dir.path(), &new);
    assert_eq!(code, Some(0), "{said}");
    let text = fs::read_to_string(dir.path().join("adapters/shelters/adapter.toml")).unwrap();
    let toml: toml::Table = text.parse().unwrap();
    let object = &toml["object"][0];
    for (name, expected) in [
        ("path", "/api/people"),
        ("page", "pageNo"),
        ("size", "pageSize"),
        ("items", "/data/list"),
        ("total", "/data/totalCount"),
        ("updated", "updateTime"),
    ] {
        assert_eq!(object[name].as_str(), Some(expected), "{name}\n{text}");
    }
    assert!(text.contains("${SHELTER_KEY}") && !text.contains("hush"), "{text}");
    let (code, said) = run_in(dir.path(), &["adapter", "run", "shelters", "--live"]);
    assert_eq!((code, said.lines().count()), (Some(0), PEOPLE.len()), "{said}");
}

/// An interface that wants `access_token=hush` among the parameters.
async fn guarded() -> String {
    let answer = |Query(query): Query<Vec<(String, String)>>| async move {
        let is_known = query.iter().any(|(name, value)| name == "access_token" && value == "hush");
        let rows = PEOPLE.map(|row| json!({ "no": row[0], "name": row[1], "idCard": row[2], "updateTime": row[4] }));
        (if is_known { StatusCode::OK } else { StatusCode::FORBIDDEN }, Json(json!({ "list": rows })))
    };
    let base = serve(Router::new().route("/people", get(answer))).await;
    format!("{base}/people?page=1&size=10&access_token=")
}

/// The server was sent `${KEY}` itself, so the token had to stand in the file, and from there it came into every fault.
#[tokio::test(flavor = "multi_thread")]
async fn a_variable_in_a_path_is_filled_in_and_not_shown() {
    let (dir, address) = (room(&[]), guarded().await + "hush");
    let (code, said) = run_in(dir.path(), &["adapter", "new", "shelters", "--from", &address, "--dataset", "person"]);
    assert_eq!(code, Some(0), "{said}");
    let file = dir.path().join("adapters/shelters/adapter.toml");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("hush", "${SHELTERS_ACCESS_TOKEN}")).unwrap();
    for (token, expected) in [("hush", 0), ("run-out", 1)] {
        fs::write(dir.path().join("civilhub.toml"), format!("[env]\nSHELTERS_ACCESS_TOKEN = \"{token}\"\n")).unwrap();
        let (code, said) = run_in(dir.path(), &["adapter", "run", "shelters", "--live"]);
        assert!(code == Some(expected) && !said.contains(token), "{said}");
    }
}

/// It stood in `path`, even where a variable had been given for it.
#[tokio::test(flavor = "multi_thread")]
async fn a_token_in_the_address_stays_out_of_the_draft() {
    let (dir, address) = (room(&[]), guarded().await);
    fs::write(dir.path().join("civilhub.toml"), "[env]\nOWN = \"hush\"\n").unwrap();
    for (slug, typed, written) in [("typed", "hush", "${TYPED_ACCESS_TOKEN}"), ("named", "${OWN}", "${OWN}")] {
        let from = format!("{address}{typed}");
        let (code, said) = run_in(dir.path(), &["adapter", "new", slug, "--from", &from, "--dataset", "person"]);
        assert!(code == Some(0) && said.contains("TYPED_ACCESS_TOKEN") == (slug == "typed"), "{said}");
        let text = fs::read_to_string(dir.path().join("adapters").join(slug).join("adapter.toml")).unwrap();
        assert!(text.contains(written) && !text.contains("hush"), "{text}");
    }
}

/// The draft named `meta.no` and `meta.updateTime`, and the source refused every row for want of them.
#[tokio::test(flavor = "multi_thread")]
async fn key_and_time_may_lie_within_a_field() {
    let dir = room(&[]);
    let rows = PEOPLE.map(|row| json!({ "meta": { "no": row[0], "updateTime": row[4] }, "name": row[1], "idCard": row[2] }));
    let (code, said) = draft_of(dir.path(), rows, "").await;
    assert_eq!(code, Some(0), "{said}");
    let text = fs::read_to_string(dir.path().join("adapters/shelters/adapter.toml")).unwrap();
    assert!(text.contains("key = [\"meta.no\"]") && text.contains("updated = \"meta.updateTime\""), "{text}");
    let (code, said) = run_in(dir.path(), &["adapter", "coverage", "shelters"]);
    assert_eq!(code, Some(0), "{said}");
    let (code, said) = run_in(dir.path(), &["adapter", "run", "shelters", "--live"]);
    assert_eq!((code, said.lines().count()), (Some(0), PEOPLE.len()), "{said}");
}

/// Its value stood in `path`, in the name of the object and in faults.
#[tokio::test(flavor = "multi_thread")]
async fn a_variable_in_a_part_of_the_path_stays_one() {
    let answer =
        || async { Json(PEOPLE.map(|row| json!({ "no": row[0], "name": row[1], "idCard": row[2], "updateTime": row[4] }))) };
    let (dir, base) = (room(&[]), serve(Router::new().route("/people/hush", get(answer))).await);
    fs::write(dir.path().join("civilhub.toml"), "[env]\nOWN = \"hush\"\n").unwrap();
    for (path, expected) in [("/nobody/${OWN}", 1), ("/people/${OWN}?page=1", 0)] {
        let from = format!("{base}{path}");
        let (code, said) = run_in(dir.path(), &["adapter", "new", "shelters", "--from", &from, "--dataset", "person"]);
        assert!(code == Some(expected) && !said.contains("hush"), "{said}");
    }
    let text = fs::read_to_string(dir.path().join("adapters/shelters/adapter.toml")).unwrap();
    assert!(text.contains("path = \"/people/${OWN}\"") && !text.contains("hush"), "{text}");
    let (code, said) = run_in(dir.path(), &["adapter", "run", "shelters", "--live"]);
    assert_eq!((code, said.lines().count()), (Some(0), PEOPLE.len()), "{said}");
}

/// The exit code of `adapter new` for an interface with these rows, and what it says.
async fn draft_of(dir: &Path, rows: [Value; 3], query: &str) -> (Option<i32>, String) {
    let answer = move || std::future::ready(Json(json!({ "list": rows })));
    let address = serve(Router::new().route("/people", get(answer))).await + "/people?page=1" + query;
    run_in(dir, &["adapter", "new", "shelters", "--from", &address, "--dataset", "person"])
}

/// They were taken for whole numbers, and the draft had no `updated`.
#[tokio::test(flavor = "multi_thread")]
async fn times_may_count_from_1970() {
    for (time, format) in [(1_499_043_600_000_u64, "unix_ms"), (1_499_043_600, "unix")] {
        let dir = room(&[]);
        let rows = PEOPLE
            .map(|row| json!({ "no": row[0], "name": row[1], "idCard": row[2], "updateBy": 1_000_000_001, "updateTime": time }));
        let (code, said) = draft_of(dir.path(), rows, "").await;
        assert_eq!(code, Some(0), "{said}");
        let read = |name: &str| fs::read_to_string(dir.path().join("adapters/shelters").join(name)).unwrap();
        let text = read("adapter.toml");
        assert!(text.contains(&format!("updated = \"updateTime\"\nupdated_format = \"{format}\"")), "{text}");
        assert!(read("samples/people.first.expected.ndjson").contains("2017-06-02T09:30:00+08:00"));
        let (code, said) = run_in(dir.path(), &["adapter", "run", "shelters", "--live"]);
        assert!(code == Some(0) && said.contains("\"time\":\"2017-07-03T09:00:00+08:00\""), "{said}");
    }
}

/// It said `good` and nothing else, and `serve` left the source out.
#[tokio::test(flavor = "multi_thread")]
async fn check_tells_of_a_draft_that_cannot_be_opened() {
    let dir = room(&[]);
    let rows = PEOPLE.map(|row| json!({ "no": row[0], "name": row[1], "idCard": row[2] }));
    let (code, said) = draft_of(dir.path(), rows, "").await;
    assert_eq!(code, Some(0), "{said}");
    let (code, said) = run_in(dir.path(), &["check"]);
    assert!(code == Some(0) && said.contains("warning `shelters` will not be read: CH-2004"), "{said}");
    assert!(said.contains("missing field `updated`"), "{said}");
}

/// It was called a password, of which the developer had given none.
#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_called_a_token() {
    let dir = room(&[]);
    let rows = PEOPLE.map(|row| json!({ "no": row[0], "name": row[1], "idCard": row[2], "updateTime": row[4] }));
    let (_, said) = draft_of(dir.path(), rows, "&access_token=hush").await;
    assert!(said.contains("the token or key is written nowhere: set `SHELTERS_ACCESS_TOKEN`"), "{said}");
}

/// `meta.no` was looked for beside `meta`, so a program that gave all rows without it one key passed.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_within_a_field_is_spoiled_too() {
    let dir = room(&[]);
    let rows = PEOPLE.map(|row| json!({ "meta": { "no": row[0] }, "name": row[1], "idCard": row[2], "updateTime": row[4] }));
    let (code, said) = draft_of(dir.path(), rows, "").await;
    assert_eq!(code, Some(0), "{said}");
    let (code, said) = run_in(dir.path(), &["adapter", "test", "shelters"]);
    assert_eq!(code, Some(0), "{said}");
    let file = dir.path().join("adapters/shelters/people.vrl");
    let program = fs::read_to_string(&file).unwrap();
    fs::write(file, program.replace("strip_whitespace(to_string!(.meta.no))", "string(.meta.no) ?? \"R0\"")).unwrap();
    let (code, said) = run_in(dir.path(), &["adapter", "test", "shelters"]);
    assert!(code == Some(1) && said.contains("a missing key in `meta.no`"), "{said}");
}
