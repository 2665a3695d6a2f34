//! Generates histories of a source, and checks that a partner who follows the manual ends with the source's state.

use std::{
    collections::BTreeMap,
    fs,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use adapter::{
    reread::{job::RereadRequest, options_of, run::Rereader},
    run::Poller,
};
use bus::embedded::EmbeddedBus;
use control::ControlView;
use db::{Backend, Store};
use model::clock;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::{END, FILES, FIXED, Fixture};
use crate::{store::Db, support::intercept::intercepted};

const HOUR: i64 = 3_600_000;
const STEPS: i64 = 10;

/// How the source reports its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Export {
    /// Files with every row, each with the time of its last change.
    FullFiles,
    /// Files with the changed rows, each with the time of its change.
    Deltas,
    /// The same, dated by the day of their file.
    DeltasOfADay,
    /// The same, dated by the hub's clock.
    UndatedDeltas,
    Table,
}

#[derive(Clone)]
struct Row {
    time: i64,
    amount: String,
    is_deleted: bool,
}

struct History {
    fixture: Fixture,
    export: Export,
    random: StdRng,
    table: Store,
    _folder: tempfile::TempDir,
    /// Deleted rows stay here, so that they can return with their old time.
    rows: BTreeMap<String, Row>,
    /// Files that are delayed, and those that have arrived.
    delayed: Vec<(String, String)>,
    arrived: Vec<(String, String)>,
    trace: Vec<String>,
}

impl History {
    async fn new(export: Export, seed: u64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let url = format!("sqlite://{}", folder.path().join("legacy.db").display());
        let table = Store::open(&url).await.unwrap();
        table.write("CREATE TABLE pay (\"NO\" TEXT, \"T\" TEXT, \"JE\" TEXT, \"KIND\" TEXT)", &[]).await.unwrap();
        let source = match export {
            Export::Table => format!(
                "kind = 'sql'\nurl = '{url}'\n[[object]]\nname = 'PAY'\ntable = 'pay'\nwatermark = 'T'\nload = 'full'\nmax_drop = 1.0"
            ),
            Export::FullFiles => format!("{FILES}\nload = 'full'\nmax_drop = 1.0"),
            _ => FILES.to_owned(),
        };
        let backend = if seed.is_multiple_of(2) { Backend::Sqlite } else { Backend::Postgres };
        let fixture = Fixture::new(Db::new(backend).await, &source).await;
        let clock = if export == Export::UndatedDeltas { ".T = %read_at\n" } else { "" };
        let end = END.replace("\"upsert\"", "op");
        let program = format!("{clock}{FIXED}op = if .KIND == \"gone\" {{ \"delete\" }} else {{ \"upsert\" }}{end}");
        fs::write(fixture.folder().join("pay.vrl"), program).unwrap();
        fs::create_dir_all(fixture.inbox()).unwrap();
        let (rows, delayed, arrived, trace) = Default::default();
        Self { fixture, export, random: StdRng::seed_from_u64(seed), table, _folder: folder, rows, delayed, arrived, trace }
    }

    /// Returns by how much the source's clock is wrong in one step. Only a list of all rows can reveal a clock that is behind.
    fn clock_error(&mut self) -> i64 {
        match (self.export, self.random.random_range(0..5)) {
            (Export::FullFiles | Export::Deltas | Export::Table, 0) => 40 * HOUR,
            (Export::FullFiles | Export::Table, 1) => -3 * HOUR,
            _ => 0,
        }
    }

    /// Edits, deletes or re-creates a few rows at the true time `now`, and returns their keys.
    fn change(&mut self, step: i64, now: i64) -> Vec<String> {
        let time = if self.export == Export::DeltasOfADay {
            clock::midnight(clock::second_of(now).date())
        } else {
            now + self.clock_error()
        };
        let mut keys: Vec<String> = (0..3).map(|_| format!("P00000{}", self.random.random_range(1..6))).collect();
        keys.sort();
        keys.dedup();
        for key in &keys {
            let may_return = matches!(self.export, Export::FullFiles | Export::Table);
            match (self.rows.get_mut(key), self.random.random_range(0..3)) {
                (Some(row), 0) if row.is_deleted && may_return => row.is_deleted = false,
                (Some(row), 0) if may_return => row.is_deleted = true,
                (known, choice) => {
                    let is_deleted = known.is_some_and(|row| !row.is_deleted) && choice == 0;
                    self.rows.insert(key.clone(), Row { time, amount: format!("{}.00", step + 1), is_deleted });
                }
            }
        }
        keys
    }

    /// Returns the rows that an export has, as the values of their four columns.
    fn exported(&self, changed: &[String], step: i64) -> Vec<[String; 4]> {
        let is_list = matches!(self.export, Export::FullFiles | Export::Table);
        let rows = self.rows.iter().filter(|(key, row)| if is_list { !row.is_deleted } else { changed.contains(key) });
        let cells = |(key, row): (&String, &Row)| {
            // Files differ in this column, because a file with earlier bytes is a repeat.
            let kind = if row.is_deleted {
                "gone".to_owned()
            } else if self.export == Export::Table {
                String::new()
            } else {
                step.to_string()
            };
            [key.clone(), clock::rfc3339_of(row.time)[..19].replace('T', " "), row.amount.clone(), kind]
        };
        rows.map(cells).collect()
    }

    async fn publish(&mut self, changed: &[String], step: i64, now: i64) {
        let rows = self.exported(changed, step);
        self.trace.push(format!("step {step}: {rows:?}"));
        if self.export == Export::Table {
            self.table.write("DELETE FROM pay", &[]).await.unwrap();
            for row in rows {
                self.table.write("INSERT INTO pay VALUES ($1, $2, $3, $4)", &row.map(Into::into)).await.unwrap();
            }
            return self.read().await;
        }
        let text: String = rows.iter().map(|row| row.join(",") + "\n").collect();
        self.delayed.push((format!("C{}_{step}.csv", clock::day_of(now).replace('-', "")), format!("NO,T,JE,KIND\n{text}")));
        while !self.delayed.is_empty() && self.random.random_ratio(3, 5) {
            self.deliver_a_file().await;
        }
        if !self.arrived.is_empty() && self.random.random_ratio(1, 6) {
            let (name, text) = &self.arrived[self.random.random_range(0..self.arrived.len())];
            self.trace.push(format!("{name} again"));
            fs::write(self.fixture.inbox().join(name), text).unwrap();
            self.read().await;
        }
    }

    async fn deliver_a_file(&mut self) {
        let (name, text) = self.delayed.remove(self.random.random_range(0..self.delayed.len()));
        fs::write(self.fixture.inbox().join(&name), &text).unwrap();
        self.trace.push(name.clone());
        self.arrived.push((name, text));
        self.read().await;
    }

    /// Runs the hub. It may first be asked for a reread, and may crash once.
    async fn read(&mut self) {
        if self.random.random_ratio(1, 4) {
            let deletions = self.export == Export::Table && self.random.random_bool(0.5);
            self.trace.push(format!("reread, deletions: {deletions}"));
            self.fixture.request_reread(RereadRequest { deletions, ..RereadRequest::default() }).await;
        }
        if self.random.random_ratio(1, 4) {
            let publishes = self.random.random_range(1..=2);
            self.trace.push(format!("crash after {publishes}"));
            self.crash_after(publishes).await;
        }
        self.fixture.run().await;
    }

    /// Kills the adapter between a confirmed publish and its commit.
    async fn crash_after(&self, publishes: usize) {
        let (fixture, left, published) = (&self.fixture, Arc::new(AtomicUsize::new(publishes)), Arc::new(Notify::new()));
        let signal = Arc::clone(&published);
        let bus = intercepted(Arc::<EmbeddedBus>::clone(&fixture.pipeline.bus), move |bus, batch| {
            let (is_last, signal) = (!batch.is_empty() && left.fetch_sub(1, Ordering::SeqCst) == 1, Arc::clone(&signal));
            async move {
                let result = bus.publish(batch).await;
                if is_last {
                    signal.notify_one();
                    std::future::pending::<()>().await;
                }
                result
            }
        });
        let (spec, cancel, idle) = (fixture.spec(), CancellationToken::new(), Arc::default());
        let mut shared = fixture.shared(&cancel, ControlView::of(&fixture.pipeline.store).await.unwrap().0);
        shared.bus = bus;
        let objects = sources::open(&spec.slug, &spec.source, &options_of(&spec), &fixture.context()).unwrap();
        let rereader = Some(Rereader::new(fixture.context()));
        let poller = Poller { objects, spec, shared, interval: Duration::from_secs(3600), idle: Arc::clone(&idle), rereader };
        let is_idle =
            crate::support::eventually(Duration::from_secs(30), "the source is read", async || idle.load(Ordering::Acquire));
        tokio::select! { () = poller.run() => {}, () = published.notified() => {}, () = is_idle => {} }
    }

    /// Returns the amounts that the partner has. It fails if a partner would skip a delivery for its `sequence`.
    fn at_partner(&self) -> BTreeMap<String, String> {
        let receiver = self.fixture.pipeline.receiver("bank");
        let (mut last, log) = (BTreeMap::new(), receiver.log.lock().unwrap());
        for delivery in log.iter() {
            let (key, sequence) = delivery.trim_start_matches('-').split_once('/').unwrap();
            let version = (sequence.parse::<i64>().unwrap(), delivery.starts_with('-'));
            assert!(last.insert(key, version).is_none_or(|(before, _)| before <= version.0), "{log:?}");
        }
        let newest = receiver.newest.lock().unwrap();
        let present = last.into_iter().filter(|(_, (_, is_deleted))| !is_deleted);
        present.map(|(key, _)| (key.to_owned(), newest[key]["amount"].as_str().unwrap().to_owned())).collect()
    }
}

async fn partner_ends_with_the_sources_state(export: Export) {
    let seeds = std::env::var("CIVILHUB_HISTORIES").map_or(4, |count| count.parse().unwrap());
    for seed in 0..seeds {
        let mut history = History::new(export, seed).await;
        let start = clock::millis() / 1000 * 1000 - 30 * HOUR;
        if matches!(export, Export::FullFiles | Export::Table) {
            for (key, age) in [("P000008", 800), ("P000009", 900)] {
                history
                    .rows
                    .insert(key.to_owned(), Row { time: start - age * HOUR, amount: "0.50".to_owned(), is_deleted: false });
            }
        }
        for step in 0..STEPS {
            let changed = history.change(step, start + step * HOUR);
            history.publish(&changed, step, start + step * HOUR).await;
        }
        while !history.delayed.is_empty() {
            history.deliver_a_file().await;
        }
        // The nightly scan, or a reread that must change nothing.
        let before = history.at_partner();
        history.fixture.request_reread(RereadRequest { deletions: export == Export::Table, ..RereadRequest::default() }).await;
        history.fixture.run().await;
        let present = history.rows.iter().filter(|(_, row)| !row.is_deleted);
        let expected: BTreeMap<String, String> = present.map(|(key, row)| (key.clone(), row.amount.clone())).collect();
        let (books, trace) = (history.fixture.pipeline.books().await, history.trace.join("\n"));
        let log = history.fixture.pipeline.receiver("bank").log.lock().unwrap().join(" ");
        assert_eq!(history.at_partner(), expected, "seed {seed}\n{trace}\n{log}");
        assert!(export == Export::Table || before == expected, "seed {seed}: {before:?}\n{trace}\n{log}");
        assert!(!books.contains("gap"), "seed {seed}: {books}\n{trace}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn full_files() {
    partner_ends_with_the_sources_state(Export::FullFiles).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deltas() {
    partner_ends_with_the_sources_state(Export::Deltas).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deltas_of_a_day() {
    partner_ends_with_the_sources_state(Export::DeltasOfADay).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn undated_deltas() {
    partner_ends_with_the_sources_state(Export::UndatedDeltas).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn table() {
    partner_ends_with_the_sources_state(Export::Table).await;
}
