//! Data of format 2 opens completely.
//!
//! Commit f264d361 wrote `tests/fixtures/v2` with `civilhub demo --persons 100 --once`. All people in it are invented.
//!
//! - `finished`: seed 16 on SQLite, run to its end.
//! - `sqlite` and `postgres`: seed 17, killed with records in flight. `postgres/database.sql` is the output of `pg_dump`.

use std::{
    collections::{HashMap, HashSet},
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

use crate::support::{
    postgres::Postgres,
    program::{self, CommandOutput},
};

struct Fixture {
    _dir: tempfile::TempDir,
    data: PathBuf,
    /// Empty for the SQLite file in the data folder.
    database: String,
}

impl Fixture {
    fn unpack(name: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/fixtures/v2/{name}.tar.xz"));
        assert!(Command::new("tar").arg("xJf").arg(archive).arg("-C").arg(dir.path()).status().unwrap().success());
        Self { data: dir.path().join(name), _dir: dir, database: String::new() }
    }

    /// Runs a command that must succeed, and returns its output.
    fn run(&self, arguments: &[&str]) -> String {
        let mut command = program::command(arguments);
        command.arg("--data").arg(&self.data).env("CIVILHUB__STORE__URL", &self.database);
        let done: CommandOutput = command.output().unwrap().into();
        assert_eq!(done.code, Some(0), "{arguments:?}\n{}\n{}", done.stdout, done.stderr);
        done.stdout
    }

    fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.run(&[arguments, &["-o", "json"]].concat())).unwrap()
    }

    fn assert_ledger_and_dead_letters_are_readable(&self) {
        assert!(self.run(&["ledger", "verify"]).contains(" 0 faults"));
        let dead_letters = self.json(&["dead", "list"]);
        assert!(!dead_letters.as_array().unwrap().is_empty());
        for dead_letter in dead_letters.as_array().unwrap() {
            self.run(&["dead", "show", dead_letter["id"].as_str().unwrap()]);
        }
    }

    async fn assert_resumes(&self, received_before: i64) {
        self.run(&["demo", "--persons", "100", "--seed", "17", "--once"]);
        let books = self.json(&["books"]);
        assert!(total(&books, "received") >= received_before, "{books}");
        assert_eq!(["gap", "in_flight", "parked"].map(|column| total(&books, column)), [0, 0, 0], "{books}");
        self.assert_ledger_and_dead_letters_are_readable();

        // The lake has every delivered record once. Notifications of community services do not go there.
        let rows = books["rows"].as_array().unwrap().iter().filter(|row| row["system"] != community::SYSTEM);
        let delivered: u64 = rows.map(|row| row["delivered"].as_u64().unwrap()).sum();
        let tables = lake::counts(self.data.join("lake").to_str().unwrap(), &HashMap::default()).await.unwrap();
        assert_eq!(tables.into_iter().map(|(_, rows)| rows).sum::<u64>(), delivered);

        // The bank's stub ignores a repeated `webhook-id`, so a repeat here would have come under another one.
        let received = std::fs::read_to_string(self.data.join("bank/received.ndjson")).unwrap();
        let mut deliveries = HashSet::new();
        for line in received.lines() {
            let event: Value = serde_json::from_str(line).unwrap();
            assert!(deliveries.insert(event["deliveryid"].as_str().unwrap().to_owned()), "{line}");
        }
        assert!(!deliveries.is_empty());
    }
}

fn total(books: &Value, column: &str) -> i64 {
    books["rows"].as_array().unwrap().iter().map(|row| row[column].as_i64().unwrap()).sum()
}

#[test]
fn a_finished_run_keeps_its_totals() {
    let fixture = Fixture::unpack("finished");
    fixture.run(&["migrate"]);
    let books = fixture.json(&["books"]);
    let totals = ["received", "delivered", "rejected", "duplicate", "gap"].map(|column| total(&books, column));
    assert_eq!(totals, [1_113, 1_105, 5, 3, 0]);
    fixture.assert_ledger_and_dead_letters_are_readable();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_hub_resumes_on_sqlite() {
    Fixture::unpack("sqlite").assert_resumes(955).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_hub_resumes_on_postgresql() {
    let mut fixture = Fixture::unpack("postgres");
    fixture.database = Postgres::database().await;
    let dump = std::fs::read_to_string(fixture.data.join("database.sql")).unwrap();
    let pool = sqlx::PgPool::connect(&fixture.database).await.unwrap();
    sqlx::raw_sql(sqlx::AssertSqlSafe(dump)).execute(&pool).await.unwrap();
    pool.close().await;
    fixture.assert_resumes(806).await;
}
