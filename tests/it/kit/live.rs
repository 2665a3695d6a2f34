//! Drafts an adapter for a database or HTTP API from its URL alone.

use std::{fs, path::Path};

use axum::{
    Json, Router,
    extract::Query,
    http::{HeaderMap, StatusCode},
    routing::get,
};
use serde_json::{Value, json};
use sqlx::{AnyPool, AssertSqlSafe};

use super::{run_in, workspace};
use crate::sources::http::serve;

const PEOPLE: [[&str; 5]; 3] = [
    ["RZ0001", "张三", "220171197001010053", "220104", "2017-07-03 09:00:00"],
    ["RZ0002", "李四", "220171197211050029", "220105", "2017-07-03 10:30:00"],
    ["RZ0003", "王五", "220171199008210137", "220104", "2017-07-04 11:10:00"],
];

#[tokio::test(flavor = "multi_thread")]
async fn drafts_and_runs_an_adapter_from_a_database_url() {
    let dir = workspace(&[]);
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
    let (code, output) = run_in(dir.path(), &["adapter", "new", "night-shelter", "--from", &address]);
    assert!(code == Some(1) && output.contains("--table") && output.contains("T_LOG, T_RZ"), "{output}");
    // An invalid table name is rejected instead of producing an unusable draft.
    let (code, output) = run_in(dir.path(), &["adapter", "new", "night-shelter", "--from", &address, "--table", "T;RZ"]);
    assert!(code == Some(1) && output.contains("CH-2070"), "{output}");
    let new = ["adapter", "new", "night-shelter", "--from", &address, "--table", "T_RZ", "--dataset", "person"];
    let (code, output) = run_in(dir.path(), &new);
    assert_eq!(code, Some(0), "{output}");
    let folder = dir.path().join("adapters/night-shelter");
    let toml: toml::Table = fs::read_to_string(folder.join("adapter.toml")).unwrap().parse().unwrap();
    let object = &toml["object"][0];
    assert_eq!((object["watermark"].as_str(), object["key"].to_string().as_str()), (Some("GXSJ"), "[\"BH\"]"));
    assert_eq!(toml["source"]["url"].as_str(), Some(address.as_str()));
    let (code, output) = run_in(dir.path(), &["adapter", "test", "night-shelter"]);
    assert!(code == Some(0) && output.contains("0 failed"), "{output}");
    // Run the draft on the real rows.
    let (code, output) = run_in(dir.path(), &["adapter", "run", "night-shelter", "--live", "--limit", "2"]);
    assert_eq!((code, output.lines().count()), (Some(0), 2), "{output}");
    let event: Value = serde_json::from_str(output.lines().next().unwrap()).unwrap();
    assert_eq!((&event["subject"], &event["data"]["record"]["name"]), (&json!("RZ0001"), &json!("张三")));
    let (code, output) = run_in(dir.path(), &["adapter", "run", "night-shelter"]);
    assert!(code == Some(2) && output.contains("--live"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn drafts_and_runs_an_adapter_from_an_api_url() {
    let handler = |Query(query): Query<Vec<(String, String)>>, headers: HeaderMap| async move {
        assert_eq!(headers["x-key"], "hush");
        let parameter = |name: &str| query.iter().find(|(key, _)| key == name).and_then(|(_, value)| value.parse::<usize>().ok());
        let (page, size) = (parameter("pageNo").unwrap(), parameter("pageSize").unwrap());
        let row =
            |row: &[&str; 5]| json!({ "no": row[0], "name": row[1], "idCard": row[2], "areaCode": row[3], "updateTime": row[4] });
        let rows: Vec<Value> = PEOPLE.iter().skip((page - 1) * size).take(size).map(row).collect();
        Json(json!({ "code": 0, "data": { "totalCount": PEOPLE.len(), "list": rows } }))
    };
    let base = serve(Router::new().route("/api/people", get(handler))).await;
    let dir = workspace(&[]);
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
    let (code, output) = run_in(dir.path(), &new);
    assert_eq!(code, Some(0), "{output}");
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
    let (code, output) = run_in(dir.path(), &["adapter", "run", "shelters", "--live"]);
    assert_eq!((code, output.lines().count()), (Some(0), PEOPLE.len()), "{output}");
}

/// An API that requires the query parameter `access_token=hush`.
async fn guarded() -> String {
    let handler = |Query(query): Query<Vec<(String, String)>>| async move {
        let is_known = query.iter().any(|(name, value)| name == "access_token" && value == "hush");
        let rows = PEOPLE.map(|row| json!({ "no": row[0], "name": row[1], "idCard": row[2], "updateTime": row[4] }));
        (if is_known { StatusCode::OK } else { StatusCode::FORBIDDEN }, Json(json!({ "list": rows })))
    };
    let base = serve(Router::new().route("/people", get(handler))).await;
    format!("{base}/people?page=1&size=10&access_token=")
}

#[tokio::test(flavor = "multi_thread")]
async fn variable_in_a_path_is_expanded_and_never_printed() {
    let (dir, address) = (workspace(&[]), guarded().await + "hush");
    let (code, output) = run_in(dir.path(), &["adapter", "new", "shelters", "--from", &address, "--dataset", "person"]);
    assert_eq!(code, Some(0), "{output}");
    let file = dir.path().join("adapters/shelters/adapter.toml");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("hush", "${SHELTERS_ACCESS_TOKEN}")).unwrap();
    for (token, expected) in [("hush", 0), ("run-out", 1)] {
        fs::write(dir.path().join("civilhub.toml"), format!("[env]\nSHELTERS_ACCESS_TOKEN = \"{token}\"\n")).unwrap();
        let (code, output) = run_in(dir.path(), &["adapter", "run", "shelters", "--live"]);
        assert!(code == Some(expected) && !output.contains(token), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn token_in_the_url_is_not_written_to_the_draft() {
    let (dir, address) = (workspace(&[]), guarded().await);
    fs::write(dir.path().join("civilhub.toml"), "[env]\nOWN = \"hush\"\n").unwrap();
    for (slug, typed, written) in [("typed", "hush", "${TYPED_ACCESS_TOKEN}"), ("named", "${OWN}", "${OWN}")] {
        let from = format!("{address}{typed}");
        let (code, output) = run_in(dir.path(), &["adapter", "new", slug, "--from", &from, "--dataset", "person"]);
        assert!(code == Some(0) && output.contains("TYPED_ACCESS_TOKEN") == (slug == "typed"), "{output}");
        let text = fs::read_to_string(dir.path().join("adapters").join(slug).join("adapter.toml")).unwrap();
        assert!(text.contains(written) && !text.contains("hush"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn key_and_update_time_may_be_nested_fields() {
    let dir = workspace(&[]);
    let rows = PEOPLE.map(|row| json!({ "meta": { "no": row[0], "updateTime": row[4] }, "name": row[1], "idCard": row[2] }));
    let (code, output) = draft_of(dir.path(), rows, "").await;
    assert_eq!(code, Some(0), "{output}");
    let text = fs::read_to_string(dir.path().join("adapters/shelters/adapter.toml")).unwrap();
    assert!(text.contains("key = [\"meta.no\"]") && text.contains("updated = \"meta.updateTime\""), "{text}");
    let (code, output) = run_in(dir.path(), &["adapter", "coverage", "shelters"]);
    assert_eq!(code, Some(0), "{output}");
    let (code, output) = run_in(dir.path(), &["adapter", "run", "shelters", "--live"]);
    assert_eq!((code, output.lines().count()), (Some(0), PEOPLE.len()), "{output}");
}

/// The variable's value must not appear in `path`, the object name or errors.
#[tokio::test(flavor = "multi_thread")]
async fn variable_in_a_path_segment_is_kept_in_the_draft() {
    let handler =
        || async { Json(PEOPLE.map(|row| json!({ "no": row[0], "name": row[1], "idCard": row[2], "updateTime": row[4] }))) };
    let (dir, base) = (workspace(&[]), serve(Router::new().route("/people/hush", get(handler))).await);
    fs::write(dir.path().join("civilhub.toml"), "[env]\nOWN = \"hush\"\n").unwrap();
    for (path, expected) in [("/nobody/${OWN}", 1), ("/people/${OWN}?page=1", 0)] {
        let from = format!("{base}{path}");
        let (code, output) = run_in(dir.path(), &["adapter", "new", "shelters", "--from", &from, "--dataset", "person"]);
        assert!(code == Some(expected) && !output.contains("hush"), "{output}");
    }
    let text = fs::read_to_string(dir.path().join("adapters/shelters/adapter.toml")).unwrap();
    assert!(text.contains("path = \"/people/${OWN}\"") && !text.contains("hush"), "{text}");
    let (code, output) = run_in(dir.path(), &["adapter", "run", "shelters", "--live"]);
    assert_eq!((code, output.lines().count()), (Some(0), PEOPLE.len()), "{output}");
}

/// Runs `adapter new` against an API with these rows. Returns the exit code and the output.
async fn draft_of(dir: &Path, rows: [Value; 3], query: &str) -> (Option<i32>, String) {
    let handler = move || std::future::ready(Json(json!({ "list": rows })));
    let address = serve(Router::new().route("/people", get(handler))).await + "/people?page=1" + query;
    run_in(dir, &["adapter", "new", "shelters", "--from", &address, "--dataset", "person"])
}

#[tokio::test(flavor = "multi_thread")]
async fn draft_recognises_unix_timestamps() {
    for (time, format) in [(1_499_043_600_000_u64, "unix_ms"), (1_499_043_600, "unix")] {
        let dir = workspace(&[]);
        let rows = PEOPLE
            .map(|row| json!({ "no": row[0], "name": row[1], "idCard": row[2], "updateBy": 1_000_000_001, "updateTime": time }));
        let (code, output) = draft_of(dir.path(), rows, "").await;
        assert_eq!(code, Some(0), "{output}");
        let read = |name: &str| fs::read_to_string(dir.path().join("adapters/shelters").join(name)).unwrap();
        let text = read("adapter.toml");
        assert!(text.contains(&format!("updated = \"updateTime\"\nupdated_format = \"{format}\"")), "{text}");
        assert!(read("samples/people.first.expected.ndjson").contains("2017-06-02T09:30:00+08:00"));
        let (code, output) = run_in(dir.path(), &["adapter", "run", "shelters", "--live"]);
        assert!(code == Some(0) && output.contains("\"time\":\"2017-07-03T09:00:00+08:00\""), "{output}");
    }
}

/// `serve` would skip the source, so `check` must warn.
#[tokio::test(flavor = "multi_thread")]
async fn check_warns_of_a_draft_that_cannot_be_opened() {
    let dir = workspace(&[]);
    let rows = PEOPLE.map(|row| json!({ "no": row[0], "name": row[1], "idCard": row[2] }));
    let (code, output) = draft_of(dir.path(), rows, "").await;
    assert_eq!(code, Some(0), "{output}");
    let (code, output) = run_in(dir.path(), &["check"]);
    assert!(code == Some(0) && output.contains("warning `shelters` will not be read: CH-2004"), "{output}");
    assert!(output.contains("missing field `updated`"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn hint_calls_a_token_a_token_not_a_password() {
    let dir = workspace(&[]);
    let rows = PEOPLE.map(|row| json!({ "no": row[0], "name": row[1], "idCard": row[2], "updateTime": row[4] }));
    let (_, output) = draft_of(dir.path(), rows, "&access_token=hush").await;
    assert!(output.contains("the token or key was not saved: set `SHELTERS_ACCESS_TOKEN`"), "{output}");
}

/// A script that gives the same key to all rows without `meta.no` must fail.
#[tokio::test(flavor = "multi_thread")]
async fn bad_row_check_also_removes_a_nested_key() {
    let dir = workspace(&[]);
    let rows = PEOPLE.map(|row| json!({ "meta": { "no": row[0] }, "name": row[1], "idCard": row[2], "updateTime": row[4] }));
    let (code, output) = draft_of(dir.path(), rows, "").await;
    assert_eq!(code, Some(0), "{output}");
    let (code, output) = run_in(dir.path(), &["adapter", "test", "shelters"]);
    assert_eq!(code, Some(0), "{output}");
    let file = dir.path().join("adapters/shelters/people.vrl");
    let program = fs::read_to_string(&file).unwrap();
    fs::write(file, program.replace("strip_whitespace(to_string!(.meta.no))", "string(.meta.no) ?? \"R0\"")).unwrap();
    let (code, output) = run_in(dir.path(), &["adapter", "test", "shelters"]);
    assert!(code == Some(1) && output.contains("a missing key in `meta.no`"), "{output}");
}
