//! Shipped adapters that depend on the nightly list of their source.

use std::{fs, path::Path};

use db::Store;
use model::{
    agreements::example,
    event::{Event, Op},
};
use serde_json::Value;
use settings::keys::Keys;
use versions::copies::DeliveryTable;

use crate::support::{
    hub::{Backends, HubFolder, HubPlan, total},
    subset,
};

const SYSTEMS: [&str; 3] = ["temp-aid", "econ-verify", "urban-dibao"];

/// Creates a table from the rows of a sample.
async fn table(source: &Store, name: &str, sample: &Path) {
    let sample = fs::read_to_string(sample).unwrap();
    let rows: Vec<Value> = sample.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let columns: Vec<String> = rows[0].as_object().unwrap().keys().map(|key| format!("value ->> '{key}' AS {key}")).collect();
    let sql = format!("CREATE TABLE {name} AS SELECT {} FROM {{rows}}", columns.join(", "));
    source.write(&sql, &[Value::from(rows).to_string().into()]).await.unwrap();
}

/// Runs the hub once and returns the events in the mailbox.
async fn delivered(hub: &HubFolder) -> Vec<Event> {
    assert!(hub.start(&["serve", "all", "--once"]).wait().await.unwrap().success(), "{}", hub.log_tail());
    let store = Store::open(&format!("sqlite://{}", hub.data().join("hub.db").display())).await.unwrap();
    let keys = Keys::load(&hub.data().join("keys.toml")).unwrap();
    let sent = store.read("SELECT delivery_id FROM partner_sent", &[]).await.unwrap();
    let copies = DeliveryTable::Sent.read(&store, &keys, &sent.iter().map(|row| row.str(0)).collect::<Vec<_>>()).await.unwrap();
    copies.values().map(|copy| serde_json::from_slice(copy).unwrap()).collect()
}

/// A hub of the shipped adapters whose one partner has a mailbox.
fn hub_in(root: &Path, folder: &Path) -> HubFolder {
    let stub = "http://127.0.0.1:9/".to_owned();
    let hub =
        HubFolder::write(HubPlan { dir: folder, backends: Backends::Embedded, dibao: &folder.join("legacy.db"), stub, rate: 0 });
    fs::remove_dir_all(folder.join("adapters")).unwrap();
    for system in SYSTEMS {
        let target = folder.join("adapters").join(system);
        fs::create_dir_all(&target).unwrap();
        let files = fs::read_dir(root.join("adapters").join(system)).unwrap().map(|entry| entry.unwrap().path());
        for file in files.filter(|file| file.is_file()) {
            fs::copy(&file, target.join(file.file_name().unwrap())).unwrap();
        }
    }
    subset::schemas(&["asset-query", "asset-report"], &root.join("schemas"), &folder.join("schemas"));
    let lake = example::renewed(&fs::read_to_string(root.join("config/partners/bigdata-platform.toml")).unwrap());
    let lake = subset::agreements(&["person", "assistance-case", "assistance-payment", "asset-report"], &lake);
    fs::write(folder.join("partners/bigdata-platform.toml"), lake.replace("kind = \"lake\"", "kind = \"mailbox\"")).unwrap();
    fs::remove_file(folder.join("partners/stub.toml")).unwrap();
    hub
}

/// Covers a payment that lost its approval, a report that is no longer issued, and a person whose number was removed.
#[tokio::test(flavor = "multi_thread")]
async fn records_that_a_corrected_row_no_longer_yields_are_deleted() {
    let (dir, root) = (tempfile::tempdir().unwrap(), Path::new(env!("CARGO_MANIFEST_DIR")));
    let mut hub = hub_in(root, dir.path());
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let source = Store::open(&url).await.unwrap();
    for (system, name) in SYSTEMS.into_iter().zip(["jz_apply", "hd_request", "DB_MEMBER"]) {
        table(&source, name, &root.join(format!("adapters/{system}/samples/{}.typical.ndjson", name.to_lowercase()))).await;
    }
    for (system, empty) in [("econ-verify", "hd_item"), ("urban-dibao", "DB_FAMILY"), ("urban-dibao", "DB_PAY")] {
        table(&source, empty, &root.join(format!("adapters/{system}/samples/{}.typical.ndjson", empty.to_lowercase()))).await;
        source.write(&format!("DELETE FROM {empty}"), &[]).await.unwrap();
    }
    hub.set("TEMP_AID_URL", &url);
    hub.set("ECON_VERIFY_URL", &url);

    let before = delivered(&hub).await;
    let planned = before.iter().find(|one| one.data.record["status"] == "PLANNED").unwrap();
    let member = before.iter().find(|one| one.kind == "person.upsert" && one.data.record["birth_date"] == "1970-01-01").unwrap();
    for (system, change) in SYSTEMS.into_iter().zip([
        "UPDATE jz_apply SET status = '4', updated_at = '2017-06-29 09:00:00' WHERE status = '3'",
        "UPDATE hd_request SET status = '2' WHERE req_no = 'HD2017062000000001'",
        "UPDATE DB_MEMBER SET ID_CARD = NULL WHERE MEMBER_ID = 'M0000001'",
    ]) {
        assert_eq!(source.write(change, &[]).await.unwrap(), 1);
        assert!(hub.run(&["adapter", "reread", system, "--deletions"]).await.status.success());
    }

    let after = delivered(&hub).await;
    let deletions = after.iter().filter(|one| one.op() == Some(Op::Delete));
    let mut deleted: Vec<(&str, &str)> = deletions.map(|one| (one.kind.as_str(), one.subject.as_str())).collect();
    deleted.sort_unstable();
    let payment = ("assistance-payment.delete", planned.subject.as_str());
    assert_eq!(deleted, [("asset-report.delete", "HD2017062000000001"), payment, ("person.delete", member.subject.as_str())]);
    // The fourth is the case that is rejected now.
    assert_eq!(after.len(), before.len() + 4);
    assert_eq!(total(&hub.books().await, "gap"), 0);
}
