//! Tables, queues and spreadsheets of partners, and the queues and FTP folders of sources, against real servers.

mod conformance;
mod errors;
mod gateway;
mod publishers;
pub mod receivers;
mod sources;

use std::{fs, path::PathBuf, time::Duration};

use crate::support::{eventually, file_hub::FileHub, hub::total};

const LIMIT: Duration = Duration::from_secs(90);

/// Makes a person of the columns `NO`, `NAME` and `DAY`. The name `gone` deletes the person.
const PROGRAM: &str = r#"
key = string!(.NO)
record = { "person_ref": "card:" + key, "name": string!(.NAME), "birth_date": "19" + slice!(key, 2) + "-06-30", "sex": "1", "id_type": "99" }
op = if .NAME == "gone" { "delete" } else { "upsert" }
. = [{ "dataset": "person", "op": op, "key": key, "division": "220102000000", "occurred_at": cn_time!(.DAY), "record": record }]
"#;
const CSV: &str = "files = '*.csv'\nformat = 'csv'\nencoding = 'UTF-8'";

/// A hub with the file system `register` and the partner `county`.
struct Site {
    files: FileHub,
    inbox: PathBuf,
}

impl Site {
    async fn new() -> Self {
        let files = FileHub::new().await;
        fs::remove_file(files.dir.path().join("partners/stub.toml")).unwrap();
        let inbox = files.add("register", "settle = '50ms'", CSV, PROGRAM);
        Self { files, inbox }
    }

    fn set_partner(&self, transport: &str, more_fields: &str) {
        let text = format!(
            "slug = 'county'\nname = '县财政局'\n[transport]\n{transport}\n[[agreement]]\nid = 'county-person'\ndataset = 'person'\n\
             purpose = 'statistics'\nlegal_basis = '协议'\nvalid_from = '2017-07-01'\nvalid_to = '2099-12-31'\ndivisions = ['22']\n\
             key = ['person_key']\n[agreement.fields]\nperson_key = 'plain'\nname = 'plain'\nbirth_date = 'plain'\n{more_fields}"
        );
        fs::write(self.files.dir.path().join("partners/county.toml"), text).unwrap();
    }

    /// Drops a file in which each of `numbers` has `name` since the given day of July 2017.
    fn submit(&self, file: &str, numbers: impl IntoIterator<Item = u32>, name: &str, day: u32) {
        let rows: String = numbers.into_iter().map(|number| format!("P0{number},{name},2017-07-{day:02}\n")).collect();
        fs::write(self.inbox.join(format!("{file}.csv")), format!("NO,NAME,DAY\n{rows}")).unwrap();
    }

    /// Runs the hub until its log has `code`, and kills it.
    async fn run_until_logged(&self, code: &str) {
        let hub = &self.files.hub;
        let (before, mut child) =
            (fs::exists(self.files.dir.path().join("hub.log")).unwrap().then(|| hub.log_lines(code)), hub.start(&["serve"]));
        eventually(LIMIT, code, async || {
            assert!(child.try_wait().unwrap().is_none(), "{}", hub.log_tail());
            hub.log_lines(code) > before.unwrap_or_default()
        })
        .await;
        child.kill().await.unwrap();
    }

    async fn assert_reconciled(&self) {
        let books = self.files.hub.books().await;
        assert_eq!(["gap", "in_flight", "lost"].map(|column| total(&books, column)), [0; 3], "{books:?}");
    }
}
