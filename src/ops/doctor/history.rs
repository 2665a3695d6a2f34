//! Checks for avoidable growth of the database and the lake, an unavailable ledger archive, and recent reconciliation gaps.

use std::time::Duration;

use super::{
    Category::{Database, Disk, Sources},
    Check, Finding, repository,
};
use db::{Store, process};
use errors::Code;
use ledger::{
    archive::{ARCHIVE_UNAVAILABLE, check_reachable, close},
    books::{self, BalanceRow},
};
use model::clock;
use settings::Config;

/// Error code: old ledger rows or old receipts take up space in the database.
pub const OLD_DATA_GROWS: Code = Code::new(8209);

/// Error code: a lake table gets so many commits that their files cost more than its rows.
pub const COMMITS: Code = Code::new(8219);

/// Error code: records were published to the bus but never reached a router.
pub const GAP: Code = Code::new(8277);

const TIMEOUT: Duration = Duration::from_secs(10);
/// The default retention of new hubs, in milliseconds. Older data counts as archivable.
const AGE_MS: i64 = 400 * clock::DAY_MS;
/// Minimum number of old rows that causes a warning.
const MANY_ROWS: i64 = 1_000_000;
/// Bytes saved per archived ledger row: its size with indexes, less the entry that locates it in the archive.
const LEDGER_ROW_BYTES: i64 = 290;
/// Bytes of a record's row in `arrival` and of one receipt, with their indexes.
const RECORD_BYTES: i64 = 390;
/// Daily number of commits that exceeds what an initial load and the default pacing produce.
const MANY_COMMITS: i64 = 10_000;
/// How long a reconciliation gap is reported, in milliseconds. The gap stays in its day's totals until it is written off,
/// even after the source was read again.
const GAP_MS: i64 = 7 * clock::DAY_MS;

pub(super) fn check(config: &Config) -> Check {
    let (url, ledger, keeps_receipts) = (config.store_url(), config.archive_after(), config.retention.receipts.is_none());
    Check::with_database(Database, "the age of the ledger", async move {
        query_database(&url, |store| async move { retention_findings(&store, ledger, keeps_receipts).await }).await
    })
}

/// Warns about old audit ledger rows and delivery receipts that stay in the database. `ledger` is the configured age at which
/// ledger rows are archived. `keeps_receipts` is true if receipts have no retention limit.
async fn retention_findings(store: &Store, ledger: Option<Duration>, keeps_receipts: bool) -> Result<Vec<Finding>, db::Error> {
    let before = clock::millis() - AGE_MS;
    let of_ledger = match ledger {
        Some(age) => close::held_back(store, retention::before(age)).await?.as_deref().map(held_back),
        None => advice(close::count_older(store, before).await?),
    };
    let records = if keeps_receipts { ledger::repository::books::delivered_before(store, before).await? } else { 0 };
    Ok(of_ledger.into_iter().chain(advice_on_receipts(records)).collect())
}

fn held_back(day: &str) -> Finding {
    let message = format!("a record of {day} is still in flight, which blocks archiving from that day on");
    let hint = format!(
        "`civilhub books --date {day}` shows its system. Resume the partner that it is waiting for, or reread the system"
    );
    Finding::warn(Database, OLD_DATA_GROWS, message, hint)
}

pub(super) fn archive(config: &Config) -> Check {
    let config = config.clone();
    Check::with_database(Disk, "the archive of the ledger", async move {
        // An invalid archive URL is reported by another check.
        let Ok(files) = runtime::archive(&config) else { return Ok(Vec::new()) };
        let url = config.store_url();
        match query_database(&url, |store| async move { check_reachable(&store.with_archive(files)).await }).await {
            Err(error) if error.fault().code == ARCHIVE_UNAVAILABLE => Ok(vec![Finding::fault(Disk, &error.fault())]),
            reached => reached.map(|()| Vec::new()),
        }
    })
}

pub(super) fn lake(config: &Config) -> Check {
    let (url, is_set) = (config.store_url(), config.lake.linger.is_some());
    Check::with_database(Disk, "the commits of the lake", async move {
        if !is_set {
            return Ok(Vec::new());
        }
        let busiest =
            query_database(&url, |store| async move { lake::busiest(&store, clock::millis() - clock::DAY_MS).await }).await;
        busiest.map(|busiest| busiest.and_then(|(dataset, commits)| too_often(&dataset, commits)).into_iter().collect())
    })
}

pub(super) fn gaps(config: &Config) -> Check {
    let url = config.store_url();
    Check::with_database(Sources, "the reconciliation", async move {
        let rows = query_database(&url, reconciliation_rows).await;
        let since = clock::day_of(clock::millis() - GAP_MS);
        rows.map(|rows| rows.iter().filter(|row| row.gap > 0 && row.date >= since).map(gap_finding).collect())
    })
}

/// Loads the daily reconciliation totals of each source system. Returns an empty list if the process with the latest heartbeat
/// crashed, because its last published records are in queues that have not been counted since.
async fn reconciliation_rows(store: Store) -> Result<Vec<BalanceRow>, db::Error> {
    let processes = process::list(&store).await.unwrap_or_default();
    let last = processes.iter().min_by_key(|process| process.silent_ms);
    if last.is_some_and(|last| !last.ended && !last.is_alive()) {
        return Ok(Vec::new());
    }
    books::confirmed_books(&store, None).await
}

fn gap_finding(row: &BalanceRow) -> Finding {
    let BalanceRow { gap, system, date, .. } = row;
    let message =
        format!("the reconciliation of {date} has a gap: {gap} records of `{system}` were read but are not on any queue");
    let hint = format!(
        "run `civilhub adapter reread {system}` if it has an adapter (see docs/books.md for records without a source), \
         then `civilhub books write-off` once all records are recovered. Check for a purged queue, or a broker policy with \
         `message-ttl` or `expires`"
    );
    Finding::warn(Sources, GAP, message, hint)
}

fn too_often(dataset: &str, commits: i64) -> Option<Finding> {
    let message =
        format!("table `{dataset}` of the lake had {commits} commits within a day: {} files in a month", commits * 2 * 30);
    (commits >= MANY_COMMITS)
        .then(|| Finding::warn(Disk, COMMITS, message, "remove the setting `lake.linger`, or set it to one minute"))
}

/// Returns whether the database at `url` was ever used by a running hub, even one that received no record. Does not create a
/// database.
///
/// # Errors
/// The database is unavailable, times out or cannot be read.
pub async fn has_run(url: &str) -> Result<bool, db::Error> {
    query_database(url, |store| async move { repository::has_run(&store).await }).await
}

/// Opens the database and runs `query`, failing after ten seconds. Returns the default value if the SQLite file does not exist,
/// without creating it.
pub(super) async fn query_database<T: Default, F: Future<Output = Result<T, db::Error>>>(
    url: &str,
    query: impl FnOnce(Store) -> F,
) -> Result<T, db::Error> {
    if settings::sqlite::file(url).is_some_and(|file| !file.is_file()) {
        return Ok(T::default());
    }
    let run = async {
        let store = Store::open(url).await?;
        let result = query(store.clone()).await;
        store.close().await;
        result
    };
    let timed_out = |_| db::Error::Unreachable("the query timed out".to_owned());
    tokio::time::timeout(TIMEOUT, run).await.map_err(timed_out)?
}

fn size(bytes: i64) -> String {
    if bytes < (10 << 30) { format!("{} MB", bytes >> 20) } else { format!("{} GB", bytes >> 30) }
}

/// Warns about the database space that old delivery receipts take. `records` is the number of records delivered over 400 days
/// ago, and below a million the result is `None`. The size assumes one receipt per record, because the counters do not track
/// receivers.
fn advice_on_receipts(records: i64) -> Option<Finding> {
    let size = size(records * RECORD_BYTES);
    let message = format!(
        "{records} records were delivered over 400 days ago: at one receipt each, they take about {size} in the database"
    );
    let hint =
        "set `retention.receipts = \"400d\"` to delete their receipts once `retention.ledger` has archived their ledger entries";
    (records >= MANY_ROWS).then(|| Finding::warn(Database, OLD_DATA_GROWS, message, hint))
}

fn advice(rows: i64) -> Option<Finding> {
    let size = size(rows * LEDGER_ROW_BYTES);
    let message = format!("{rows} ledger rows are older than 400 days and take about {size} in the database");
    let hint = "set `retention.ledger = \"400d\"`, and on RabbitMQ `retention.archive`, to move them to the archive";
    (rows >= MANY_ROWS).then(|| Finding::warn(Database, OLD_DATA_GROWS, message, hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_states_the_space_that_archiving_saves() {
        assert!(advice(MANY_ROWS - 1).is_none());
        assert!(advice(MANY_ROWS).unwrap().message.contains("about 276 MB"), "small sizes are shown in MB, not as 0 GB");
        assert!(advice(90_000_000).unwrap().message.contains("about 24 GB"));
    }

    /// Otherwise the database would grow without a warning, although retention is set.
    #[tokio::test]
    async fn reports_the_day_of_a_record_that_blocks_archiving() {
        let folder = tempfile::tempdir().unwrap();
        let (store, age) = (Store::scratch(folder.path()).await.unwrap(), Some(Duration::from_hours(400 * 24)));
        for (day, is_reported) in [(clock::iso_date(clock::today()), false), ("2017-07-03".to_owned(), true)] {
            let sql = "INSERT INTO tally (bookdate, system, what, records) VALUES ($1, 'a', 'open', 1)";
            store.write(sql, &[day.as_str().into()]).await.unwrap();
            let reported: Vec<bool> =
                retention_findings(&store, age, false).await.unwrap().iter().map(|it| it.message.contains(&day)).collect();
            assert_eq!(reported, if is_reported { vec![true] } else { Vec::new() }, "{day}");
        }
    }

    #[tokio::test]
    async fn old_receipts_are_estimated_from_the_daily_counters() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "INSERT INTO tally (bookdate, system, what, records) VALUES ('2017-07-03', 'a', 'delivered', 1000000), \
                   ('2017-07-03', 'a', 'parked', 5), ('2017-07-04', 'a', 'delivered', 7)";
        store.write(sql, &[]).await.unwrap();
        let records =
            ledger::repository::books::delivered_before(&store, clock::beginning_of("2017-07-04").unwrap()).await.unwrap();
        assert!(advice_on_receipts(records).unwrap().message.contains("about 371 MB"));
        assert!(advice_on_receipts(records - 1).is_none());
    }
}
