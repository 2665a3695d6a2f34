//! A sender renames the row element of its XML in a file that has only one row.

use super::*;
use crate::support::{
    eventually,
    hub::{Backends, HubFolder, HubPlan},
};

const ADAPTER: &str = r#"
system = { slug = "lists", name = "x", owner = "y" }
source = { kind = "file", settle = "20ms" }
schedule = { every = "1s" }
object = [
    { name = "PLAIN", program = "a.vrl", files = "*.xml", format = "xml", rows = "list/item", key = ["no"], datasets = ["person"] },
    { name = "PACKED", program = "a.vrl", archive = "*.zip", files = "*.xml", format = "xml", rows = "list/item", key = ["no"], datasets = ["person"] },
]
"#;
const RENAMED: &str = "<list><row><no>1</no></row></list>";
const SUMMARY: &str = "<list><sum><count>0</count></sum></list>";

/// The file must not be silently treated as empty.
#[tokio::test(flavor = "multi_thread")]
async fn warns_when_the_only_row_of_a_file_has_another_name() {
    let dir = tempfile::tempdir().unwrap();
    let (dibao, stub) = (dir.path().join("none.db"), http::serve(axum::Router::new()).await);
    let hub = HubFolder::write(HubPlan { dir: dir.path(), backends: Backends::Embedded, dibao: &dibao, stub, rate: 0 });
    let (adapter, inbox) = (dir.path().join("adapters/lists"), hub.inbox("lists"));
    for folder in [&adapter, &inbox] {
        fs::create_dir_all(folder).unwrap();
    }
    fs::write(adapter.join("adapter.toml"), ADAPTER).unwrap();
    fs::write(adapter.join("a.vrl"), ". = []").unwrap();
    let packed = crate::support::pack(&[("a.xml", RENAMED.as_bytes()), ("b.xml", SUMMARY.as_bytes())]);
    fs::write(inbox.join("a.zip"), packed).unwrap();
    fs::write(inbox.join("a.xml"), SUMMARY).unwrap();
    let _running = hub.start(&["serve"]);
    hub.listen().await;
    let read = async |name: &str| eventually(Duration::from_secs(60), name, async || hub.has_processed("lists", name)).await;
    read("a.zip").await;
    read("a.xml").await;
    assert_eq!(hub.log_lines("CH-3456"), 1, "{}", hub.log_tail());
    fs::write(dir.path().join("b.xml"), RENAMED).unwrap();
    hub.submit("lists", &dir.path().join("b.xml"));
    read("b.xml").await;
    assert_eq!(hub.log_lines("CH-3456"), 2, "{}", hub.log_tail());
    assert_eq!(hub.inspector().await.dead().await, Vec::<Value>::new());
}
