//! Shipped adapters that depend on the nightly list of their source.

use std::{fs, path::Path};

use base::{
    config::keys::Keys,
    envelope::{Event, Op},
};
use serde_json::Value;
use store::{Store, copies::Kept};

use crate::support::hub::{Backends, HubFolder, Plan, total};

/// A table of the rows of a sample.
async fn table(url: &str, name: &str, sample: &Path) -> Store {
    let sample = fs::read_to_string(sample).unwrap();
    let rows: Vec<Value> = sample.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let columns: Vec<String> = rows[0].as_object().unwrap().keys().map(|key| format!("value ->> '{key}' AS {key}")).collect();
    let source = Store::open(url).await.unwrap();
    let sql = format!("CREATE TABLE {name} AS SELECT {} FROM {{rows}}", columns.join(", "));
    source.write(&sql, &[Value::from(rows).to_string().into()]).await.unwrap();
    source
}

/// What the mailbox has of payments.
async fn payments(hub: &HubFolder) -> Vec<Event> {
    assert!(hub.start(&["serve", "all", "--once"]).wait().await.unwrap().success(), "{}", hub.log_tail());
    let store = Store::open(&format!("sqlite://{}", hub.data().join("hub.db").display())).await.unwrap();
    let keys = Keys::load(&hub.data().join("keys.toml")).unwrap();
    let sent = store.read("SELECT delivery_id FROM partner_sent WHERE dataset = 'assistance-payment'", &[]).await.unwrap();
    let copies = Kept::Sent.read(&store, &keys, &sent.iter().map(|row| row.str(0)).collect::<Vec<_>>()).await.unwrap();
    copies.values().map(|copy| serde_json::from_slice(copy).unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn temporary_aid_that_is_taken_back_is_not_paid() {
    let dir = tempfile::tempdir().unwrap();
    let (folder, stub) = (dir.path(), "http://127.0.0.1:9/".to_owned());
    let mut hub = HubFolder::write(Plan { dir: folder, backends: Backends::Embedded, dibao: folder, stub, rate: 0 });
    let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters/temp-aid");
    fs::remove_dir_all(folder.join("adapters")).unwrap();
    fs::create_dir_all(folder.join("adapters/temp-aid")).unwrap();
    for file in ["adapter.toml", "jz_apply.vrl"] {
        fs::copy(shipped.join(file), folder.join("adapters/temp-aid").join(file)).unwrap();
    }
    let lake = fs::read_to_string(folder.join("partners/bigdata-platform.toml")).unwrap();
    fs::write(folder.join("partners/bigdata-platform.toml"), lake.replace("kind = \"lake\"", "kind = \"mailbox\"")).unwrap();
    fs::remove_file(folder.join("partners/stub.toml")).unwrap();
    let url = format!("sqlite://{}", folder.join("legacy.db").display());
    let source = table(&url, "jz_apply", &shipped.join("samples/jz_apply.typical.ndjson")).await;
    hub.set("TEMP_AID_URL", &url);

    let before = payments(&hub).await;
    let planned = before.iter().find(|one| one.data.record["status"] == "PLANNED").unwrap();
    let refuse = "UPDATE jz_apply SET status = '4', updated_at = '2017-06-29 09:00:00' WHERE status = '3'";
    assert_eq!(source.write(refuse, &[]).await.unwrap(), 1);
    assert!(hub.run(&["adapter", "reread", "temp-aid", "--deletions"]).await.status.success());

    let after = payments(&hub).await;
    let deleted: Vec<_> = after.iter().filter(|one| one.op() == Some(Op::Delete)).map(|one| &one.subject).collect();
    assert_eq!((deleted, after.len()), (vec![&planned.subject], before.len() + 1));
    assert_eq!(total(&hub.books().await, "gap"), 0);
}
