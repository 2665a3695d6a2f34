//! The binary with one polled source and no partners.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{folders, program, subset};

/// Maps the rows of [`person`].
pub const PERSON_MAPPING: &str = r#"
. = [{
  "dataset": "person", "op": "upsert", "key": to_string!(.id), "division": division!("220171"), "occurred_at": cn_time!(.at),
  "record": { "person_ref": "people:" + to_string!(.id), "id_type": "01", "id_number": .number, "name": "王建国", "sex": resident_id_sex!(.number), "birth_date": resident_id_birth!(.number) }
}]
"#;

/// A source row for an invented person; `id` is below 60.
pub fn person(id: usize) -> Value {
    let digits = format!("220171{}0101{:03}", 1940 + id, 101 + id);
    let sum: usize = digits.bytes().rev().zip(1..).map(|(digit, power)| usize::from(digit - b'0') << power).sum();
    let number = format!("{digits}{}", char::from(b"10X98765432"[sum % 11]));
    json!({ "id": id, "number": number, "at": "2017-07-03 09:00:00" })
}

/// The file of an adapter `people` whose only object gives persons.
pub fn person_adapter(source: &str, object: &str) -> String {
    format!(
        "[system]\nslug = 'people'\nname = '测试系统'\nowner = 'social-affairs'\n[source]\n{source}\n[schedule]\nevery = '1s'\n\
         [[object]]\nname = 'P'\n{object}\ndatasets = ['person']\n"
    )
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

pub struct PollingHub(TempDir);

impl PollingHub {
    fn new(datasets: &[&str], env: &str) -> Self {
        let hub = Self(tempfile::tempdir().unwrap());
        subset::schemas(datasets, &root().join("schemas"), &hub.path("schemas"));
        fs::create_dir_all(hub.path("partners")).unwrap();
        let config = format!(
            "[hub]\ndata = '{0}/data'\n[paths]\nadapters = '{0}/adapters'\nschemas = '{0}/schemas'\npartners = '{0}/partners'\n\
             [http]\nlisten = '127.0.0.1:0'\n[env]\n{env}\n",
            hub.0.path().display()
        );
        fs::write(hub.path("civilhub.toml"), config).unwrap();
        hub
    }

    /// With [`person_adapter`].
    pub fn with_object(source: &str, object: &str) -> Self {
        let hub = Self::new(&["person"], "");
        fs::create_dir_all(hub.path("adapters/people")).unwrap();
        fs::write(hub.path("adapters/people/adapter.toml"), person_adapter(source, object)).unwrap();
        fs::write(hub.path("adapters/people/p.vrl"), PERSON_MAPPING).unwrap();
        hub
    }

    /// With a shipped `http_pull` adapter that polls `base`.
    pub fn with_shipped(system: &str, datasets: &[&str], base: &str) -> Self {
        let name = system.to_uppercase().replace('-', "_");
        let hub = Self::new(datasets, &format!("{name}_URL = '{base}'\n{name}_TOKEN = 'token'"));
        folders::copy(&root().join("adapters").join(system), &hub.path("adapters").join(system));
        hub
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    async fn run(&self, arguments: &[&str]) -> program::CommandOutput {
        let config = self.path("civilhub.toml");
        let command = program::command(&[&["--config", config.to_str().unwrap()], arguments].concat());
        tokio::process::Command::from(command).output().await.unwrap().into()
    }

    /// Polls once with the hub's clock moved by `offset`, such as `+1h`. Returns the received records and the gap of the books.
    pub async fn poll_at(&self, offset: &str) -> (i64, i64) {
        let config = self.path("civilhub.toml");
        let mut command =
            tokio::process::Command::from(program::command(&["--config", config.to_str().unwrap(), "serve", "--once"]));
        command.envs([
            ("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1"),
            ("FAKETIME", offset),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ]);
        command.output().await.unwrap();
        let books: Value = serde_json::from_str(&self.run(&["books", "-o", "json"]).await.stdout).unwrap();
        let total = |column: &str| books["rows"].as_array().unwrap().iter().map(|row| row[column].as_i64().unwrap()).sum();
        (total("received"), total("gap"))
    }

    /// Polls once. Returns how many rows were accepted so far, and the distinct codes of the source's dead letters.
    pub async fn poll(&self) -> (i64, Vec<String>) {
        let served = self.run(&["serve", "--once"]).await;
        let json = |done: program::CommandOutput| -> Value {
            serde_json::from_str(&done.stdout).unwrap_or_else(|_| panic!("{}\n{}", served.stderr, done.stderr))
        };
        let books = json(self.run(&["books", "-o", "json"]).await);
        let accepted = |row: &Value| row["received"].as_i64().unwrap() - row["rejected"].as_i64().unwrap();
        let dead = json(self.run(&["dead", "list", "-o", "json"]).await);
        // Without partners, the router parks every record.
        let of_source = dead.as_array().unwrap().iter().filter(|dead| dead["stage"] != "route");
        let codes: BTreeSet<&str> = of_source.map(|dead| dead["faults"][0]["code"].as_str().unwrap()).collect();
        (books["rows"].as_array().unwrap().iter().map(accepted).sum(), codes.into_iter().map(str::to_owned).collect())
    }
}
