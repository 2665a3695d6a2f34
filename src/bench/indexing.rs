//! Benchmarks person resolution against a database-backed index, with a breakdown of the time spent.

use std::collections::HashMap;

use serde::Serialize;

use super::{
    meter::Meter,
    people::{self, Entry, Scores},
};
use crate::repository::{self, Total};
use db::{Error, Store};
use errors::Fault;
use identity::index::{IdentityKeys, PersonIndex, PersonQuery, StoreIndex, timings::Phase};
use model::event::{ContentHash, EventId};

/// Fixed keys for the benchmark's index, so that an interrupted run can be resumed.
const KEYS: ([u8; 32], [u8; 32]) = ([11; 32], [12; 32]);

/// The result of an indexing benchmark.
#[derive(Debug, Serialize)]
pub struct Indexing {
    pub records: usize,
    pub persons: i64,
    pub seconds: f64,
    pub records_per_second: f64,
    /// Throughput per CPU second of this process, excluding the database server.
    pub records_per_cpu_second: f64,
    pub open_reviews: i64,
    pub merges: i64,
    pub split: Vec<TimeShare>,
    pub scores: Scores,
    /// The in-memory index size per person, excluding the cache of recently used persons.
    pub bytes_per_person: usize,
}

/// The time spent in one part of person resolution.
#[derive(Debug, Serialize)]
pub struct TimeShare {
    pub part: &'static str,
    pub seconds: f64,
    pub percent: f64,
}

/// Matches `records` generated records to persons in the database at `url`, and measures speed and quality. After each batch,
/// `on_progress` receives the number of records matched so far.
///
/// # Errors
/// The database failed, or it contains a real hub's index.
pub async fn run(
    url: &str,
    records: usize,
    seed: u64,
    batch: usize,
    on_progress: &(dyn Fn(usize) + Sync),
) -> Result<Indexing, Fault> {
    let store = Store::open(url).await.map_err(|error| error.fault())?;
    let keys = IdentityKeys::new(KEYS.0, KEYS.1);
    // Check the keys before migrating, so that a real hub's tables stay untouched.
    keys.verify_against(&store).await.map_err(|error| error.fault())?;
    store.migrate().await.map_err(|error| error.fault())?;
    let index = StoreIndex::new(store.clone(), keys)?;
    index.prepare(&|_, _| {}).await.map_err(|error| error.fault())?;
    let people = people::draw(records, seed);
    let queries: Vec<PersonQuery> = people.entries.iter().map(query).collect();
    let meter = Meter::start();
    let mut done = 0;
    for chunk in queries.chunks(batch.max(1)) {
        done += index.resolve(chunk).await.map_err(|error| error.fault())?.len();
        on_progress(done);
    }
    let measure = meter.stop(queries.len() as u64);
    let clusters = clusters(&store, &people.entries).await.map_err(|error| error.fault())?;
    let split = Phase::ALL.map(|part| share(part, index.timings.of(part).as_secs_f64(), measure.seconds));
    let count = |total| repository::total(&store, total);
    let failed = |error: Error| error.fault();
    Ok(Indexing {
        records,
        persons: count(Total::ActivePersons).await.map_err(failed)?,
        seconds: measure.seconds,
        records_per_second: measure.rate,
        records_per_cpu_second: 1e6 / measure.cpu_seconds_per_million,
        open_reviews: count(Total::OpenReviews).await.map_err(failed)?,
        merges: count(Total::Merges).await.map_err(failed)?,
        split: split.into(),
        scores: people::score(&people, &clusters),
        bytes_per_person: index.bytes_per_person().await,
    })
}

fn share(part: Phase, spent: f64, all: f64) -> TimeShare {
    TimeShare { part: part.as_str(), seconds: spent, percent: spent * 100.0 / all.max(f64::MIN_POSITIVE) }
}

/// Returns a cluster number for each entry, equal for entries that were matched to the same person. It reads the database,
/// because a record may move to another person after it is first matched.
async fn clusters(store: &Store, entries: &[Entry]) -> Result<Vec<usize>, Error> {
    let persons = repository::persons_by_reference(store).await?;
    let mut numbers: HashMap<&str, usize> = HashMap::new();
    let key = |entry: &Entry| persons.get(&entry.record_id).map_or("", String::as_str);
    Ok(entries
        .iter()
        .map(|entry| {
            let next = numbers.len();
            *numbers.entry(key(entry)).or_insert(next)
        })
        .collect())
}

fn query(entry: &Entry) -> PersonQuery {
    let content = ContentHash::of(&serde_json::Value::Null);
    PersonQuery {
        system: entry.system.into(),
        reference: entry.record_id.clone(),
        name: entry.name.clone(),
        number: entry.id_number.clone(),
        birth_date: entry.birth_date.clone(),
        sex: entry.sex.clone(),
        address: entry.address.clone(),
        phone: entry.phone.clone(),
        event: EventId::derive(&entry.system.into(), "person", &entry.record_id, &content, 0),
    }
}
