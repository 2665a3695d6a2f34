//! A hub for tests that read databases and files through the binary. One partner receives everything in a mailbox.

use std::{fs, path::Path};

use db::Store;
use model::{agreements::example, event::Event};
use serde_json::Value;
use settings::keys::Keys;
use tempfile::TempDir;
use versions::copies::DeliveryTable;

use crate::support::{
    folders,
    hub::{Backends, HubFolder, HubPlan},
    program::CommandOutput,
    subset,
};

const SCHEMA: &str = r#"{ "type": "object", "additionalProperties": false, "properties": {
    "id": { "type": "string", "x-sensitivity": 1, "x-name": "编号" },
    "value": { "type": "string", "x-sensitivity": 1, "x-name": "值" } } }"#;
const AGREEMENT: &str = r#"
[[agreement]]
id = "probe"
dataset = "probe"
purpose = "test"
legal_basis = "none"
valid_from = "2017-01-01"
valid_to = "2099-12-31"
divisions = ["22"]
key = ["id"]
fields = { id = "plain", value = "plain" }
"#;
/// The end of the `probe` mapping script. Its beginning sets `value`.
const OUTPUT: &str = r#"
id = to_string!(.id)
. = { "dataset": "probe", "op": "upsert", "key": id, "division": "220105000000", "occurred_at": "2017-07-03T09:00:00+08:00",
      "record": { "id": id, "value": value } }
"#;

pub struct Site {
    pub hub: HubFolder,
    pub dir: TempDir,
}

pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

impl Site {
    /// A hub with these shipped adapters. The partner receives these shipped datasets, and the dataset `probe`.
    pub fn new(systems: &[&str], datasets: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (path, stub) = (dir.path(), "http://127.0.0.1:9/".to_owned());
        let hub =
            HubFolder::write(HubPlan { dir: path, backends: Backends::Embedded, dibao: &path.join("legacy.db"), stub, rate: 0 });
        for folder in ["adapters", "schemas", "partners"] {
            fs::remove_dir_all(path.join(folder)).unwrap();
            fs::create_dir(path.join(folder)).unwrap();
        }
        for system in systems {
            folders::copy(&repository().join("adapters").join(system), &path.join("adapters").join(system));
        }
        subset::schemas(datasets, &repository().join("schemas"), &path.join("schemas"));
        fs::create_dir(path.join("schemas/probe")).unwrap();
        fs::write(path.join("schemas/probe/v1.json"), SCHEMA).unwrap();
        let partner = example::renewed(&fs::read_to_string(repository().join("config/partners/bigdata-platform.toml")).unwrap());
        let partner = subset::agreements(datasets, &partner).replace("kind = \"lake\"", "kind = \"mailbox\"");
        fs::write(path.join("partners/bigdata-platform.toml"), partner + AGREEMENT).unwrap();
        Self { hub, dir }
    }

    /// Writes the adapter `probe`, with one object for each item of `objects`. Its program starts with `program`, which sets `value`.
    pub fn probe(&self, source: &str, objects: &[&str], program: &str) {
        let folder = self.dir.path().join("adapters/probe");
        fs::create_dir_all(&folder).unwrap();
        let mut text = format!("[system]\nslug = 'probe'\nname = 'probe'\nowner = 'nobody'\n[source]\n{source}\n");
        for (number, object) in objects.iter().enumerate() {
            text += &format!("[[object]]\nname = 'O{number}'\nprogram = 'probe.vrl'\ndatasets = ['probe']\n{object}\n");
        }
        fs::write(folder.join("adapter.toml"), text).unwrap();
        fs::write(folder.join("probe.vrl"), format!("{program}{OUTPUT}")).unwrap();
    }

    pub async fn run(&self, arguments: &[&str]) -> CommandOutput {
        self.hub.run(arguments).await.into()
    }

    /// Runs `adapter run --live` for `probe`.
    pub async fn live(&self) -> CommandOutput {
        self.run(&["adapter", "run", "probe", "--live"]).await
    }

    /// The URL of the SQLite file that `urban-dibao` reads.
    pub fn legacy_url(&self) -> String {
        format!("sqlite://{}", self.dir.path().join("legacy.db").display())
    }

    /// Runs the hub until it is idle, and returns all that the partner has received so far.
    pub async fn deliver(&self) -> Vec<Event> {
        let hub = &self.hub;
        assert!(hub.start(&["serve", "all", "--once"]).wait().await.unwrap().success(), "{}", hub.log_tail());
        let store = Store::open(&format!("sqlite://{}", hub.data().join("hub.db").display())).await.unwrap();
        let keys = Keys::load(&hub.data().join("keys.toml")).unwrap();
        let sent = store.read("SELECT delivery_id FROM partner_sent", &[]).await.unwrap();
        let copies =
            DeliveryTable::Sent.read(&store, &keys, &sent.iter().map(|row| row.str(0)).collect::<Vec<_>>()).await.unwrap();
        copies.values().map(|copy| serde_json::from_slice(copy).unwrap()).collect()
    }
}

/// The values of the records that a successful `adapter run` has printed.
pub fn values(done: &CommandOutput) -> Vec<String> {
    assert_eq!(done.code, Some(0), "{}", done.stderr);
    let value = |line: &str| serde_json::from_str::<Value>(line).unwrap()["data"]["record"]["value"].as_str().unwrap().to_owned();
    done.stdout.lines().map(value).collect()
}

/// The sorted types of the deletions among these events.
pub fn deletions(events: &[Event]) -> Vec<&str> {
    let mut types: Vec<&str> = events.iter().map(|event| event.kind.as_str()).filter(|kind| kind.ends_with(".delete")).collect();
    types.sort_unstable();
    types
}

/// Creates a table in SQLite from the typical sample of a shipped adapter, without the nested child rows.
pub async fn sample_table(database: &Store, system: &str, table: &str) {
    let sample = repository().join(format!("adapters/{system}/samples/{}.typical.ndjson", table.to_lowercase()));
    let rows: Vec<Value> = fs::read_to_string(sample).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let scalars = rows[0].as_object().unwrap().iter().filter(|(_, value)| !value.is_array());
    let columns: Vec<String> = scalars.map(|(name, _)| format!("value ->> '{name}' AS {name}")).collect();
    let sql = format!("CREATE TABLE {table} AS SELECT {} FROM {{rows}}", columns.join(", "));
    database.write(&sql, &[Value::from(rows).to_string().into()]).await.unwrap();
}
