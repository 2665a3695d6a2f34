//! The `adapter play` page: it runs the edited script, and accepts requests only from its own local page.

use std::{fs, path::PathBuf, sync::Arc};

use adapter_tools::play;
use model::{china::codes, schema::SchemaRegistry};
use reqwest::{Client, RequestBuilder, StatusCode};
use serde_json::{Value, json};

use super::{SAMPLE, TOML, workspace};

const TOKEN: &str = "token-of-the-test";
const PROGRAM: &str = r#". = [{ "dataset": "person", "op": "upsert", "key": string!(.BH), "division": "220171000000", "occurred_at": %read_at, "record": { "name": nfkc(.XM) } }]"#;

struct Page {
    _dir: tempfile::TempDir,
    folder: PathBuf,
    port: u16,
    client: Client,
}

impl Page {
    async fn open() -> Self {
        let toml = TOML.replace("encodng", "encoding").replace("\"persn\", ", "");
        let dir = workspace(&[("adapter.toml", &toml), ("rz.vrl", PROGRAM), ("samples/rz.a.csv", SAMPLE)]);
        let folder = dir.path().join("adapters/shelter");
        let registry = SchemaRegistry::load(&dir.path().join("schemas"), Arc::new(codes::has)).unwrap();
        let listener = play::listen(0).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let routes = play::routes(&folder, registry, port, TOKEN);
        tokio::spawn(async move { axum::serve(listener, routes).await });
        Self { _dir: dir, folder, port, client: Client::new() }
    }

    fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.port)
    }

    fn post(&self, path: &str, body: &Value) -> RequestBuilder {
        self.client.post(self.url(path)).header("x-civilhub-play", TOKEN).json(body)
    }

    async fn run(&self, program: &str, text: Option<&str>) -> Value {
        let body = json!({ "object": "RZ", "program": program, "sample": "rz.a.csv", "text": text });
        let response = self.post("/api/run", &body).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
        response.json().await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_the_edited_script_and_saves_only_on_request() {
    let page = Page::open().await;
    let state: Value =
        page.client.get(page.url("/api/state")).header("x-civilhub-play", TOKEN).send().await.unwrap().json().await.unwrap();
    assert_eq!((&state["system"], &state["objects"][0]["samples"][0]["text"]), (&json!("shelter"), &json!(SAMPLE)));
    let result = page.run(PROGRAM, None).await;
    assert_eq!(result["rows"][0]["outputs"][0]["record"]["name"], "张三");
    // The record lacks required fields, so schema validation fails.
    assert!(
        result["rows"][0]["faults"].as_array().unwrap().iter().any(|fault| fault["code"].as_str().unwrap().starts_with("CH-41"))
    );
    let result = page.run(PROGRAM, Some("BH,XM\nR9,李四\n")).await;
    assert_eq!(result["rows"][0]["outputs"][0]["key"], "R9");
    let result = page.run(". = nosuch(.BH)", None).await;
    assert_eq!(result["faults"][0]["code"], "CH-3001");
    let file = page.folder.join("rz.vrl");
    assert_eq!(fs::read_to_string(&file).unwrap(), PROGRAM);
    let changed = format!("{PROGRAM}\n# changed\n");
    let response = page.post("/api/save", &json!({ "object": "RZ", "program": changed })).send().await.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    assert_eq!(fs::read_to_string(&file).unwrap(), changed);
    let names: Vec<_> = fs::read_dir(&page.folder).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(names.len(), 3, "{names:?}");
}

/// The page needs this so that saving under one object does not undo a save under the other.
#[tokio::test(flavor = "multi_thread")]
async fn state_shows_which_objects_share_a_script() {
    let page = Page::open().await;
    let path = page.folder.join("adapter.toml");
    let second = "[[object]]\nname = \"RZ2\"\nprogram = \"rz.vrl\"\nfiles = \"ZL*.csv\"\nformat = \"csv\"\nkey = [\"BH\"]\ndatasets = [\"person\"]\n";
    fs::write(&path, format!("{}\n{second}", fs::read_to_string(&path).unwrap())).unwrap();
    let state: Value =
        page.client.get(page.url("/api/state")).header("x-civilhub-play", TOKEN).send().await.unwrap().json().await.unwrap();
    let files: Vec<&Value> = state["objects"].as_array().unwrap().iter().map(|object| &object["file"]).collect();
    assert_eq!(json!(files), json!(["rz.vrl", "rz.vrl"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_foreign_origins_and_invalid_requests() {
    let page = Page::open().await;
    let get = |host: &str| page.client.get(page.url("/")).header("host", host.to_owned());
    let local_host = format!("127.0.0.1:{}", page.port);
    assert_eq!(get(&local_host).send().await.unwrap().status(), StatusCode::OK);
    // DNS rebinding: a foreign host name that now resolves to loopback.
    for host in ["evil.example".to_owned(), format!("evil.example:{}", page.port), "127.0.0.1".to_owned()] {
        assert_eq!(get(&host).send().await.unwrap().status(), StatusCode::FORBIDDEN, "{host}");
    }
    for origin in ["https://evil.example", "null", "http://127.0.0.1:1"] {
        let response = get(&local_host).header("origin", origin).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::FORBIDDEN, "{origin}");
    }
    let body = json!({ "object": "RZ", "program": ". = []" });
    let response = page.client.post(page.url("/api/save")).json(&body).send().await.unwrap();
    assert_eq!(response.status(), StatusCode::FORBIDDEN, "without the token");
    let long = json!({ "object": "RZ", "program": "#".repeat(2 << 20), "sample": "rz.a.csv", "text": null });
    assert_eq!(page.post("/api/run", &long).send().await.unwrap().status(), StatusCode::PAYLOAD_TOO_LARGE);
    for sample in ["../adapter.toml", "/etc/hostname", ""] {
        let body = json!({ "object": "RZ", "program": PROGRAM, "sample": sample, "text": null });
        assert_eq!(page.post("/api/run", &body).send().await.unwrap().status(), StatusCode::UNPROCESSABLE_ENTITY, "{sample}");
    }
    let page_text = page.client.get(page.url("/")).send().await.unwrap().text().await.unwrap();
    assert!(!page_text.contains("{{token}}") && !page_text.contains("http://") && !page_text.contains("https://"));
}
