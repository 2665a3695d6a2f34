//! A year of payments within minutes: after each month the clock is moved on, and what is old leaves the store.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use serde::Serialize;
use tokio_util::sync::CancellationToken;

use super::pipeline::{NOT_READY, payments, proven, refused, start};
use base::{clock, error::Fault};
use hub::{Hub, held, retention};
use store::{
    Error, Store,
    ledger::{archive, books, trace, verify},
};

const MONTHS: u64 = 12;
const MONTH: Duration = Duration::from_secs(30 * 86_400);

/// What is held at the end of a month.
#[derive(Debug, Clone, Serialize)]
pub struct Month {
    pub month: u64,
    pub records: u64,
    pub store_bytes: i64,
    pub archive_bytes: i64,
    /// Rows of the ledger in the store.
    pub ledger_rows: i64,
    pub receipts: i64,
}

/// What came of it.
#[derive(Debug, Serialize)]
pub struct Report {
    pub months: Vec<Month>,
    /// Rows of store and archive that were verified, and the faults found.
    pub verified: i64,
    pub faults: usize,
    /// Steps that are found of the very first record.
    pub traced: usize,
    pub gap: i64,
}

impl Report {
    pub fn is_well(&self) -> bool {
        self.faults == 0 && self.gap == 0 && self.traced >= 2
    }
}

/// Sends `records` payments to `persons` payees, a twelfth of them each month.
///
/// # Errors
/// The hub refuses records, or store or archive failed.
pub async fn run(hub: &Arc<Hub>, records: u64, persons: u64) -> Result<Report, Fault> {
    let failed = |error: Error| error.fault();
    let mut months = Vec::new();
    for month in 1..=MONTHS {
        let all = records * month / MONTHS;
        deliver(hub, all, persons).await?;
        clock::advance(MONTH);
        retention::keep(hub, &CancellationToken::new()).await.map_err(failed)?;
        months.push(look(&hub.store, month, all).await.map_err(failed)?);
    }
    let report = verify::verify_by(&hub.store, &hub.keys.signers()).await.map_err(failed)?;
    let lines = books::books(&hub.store, None, 0).await.map_err(failed)?;
    Ok(Report {
        months,
        verified: report.rows,
        faults: report.faults.len(),
        traced: first(&hub.store).await.map_err(failed)?,
        gap: lines.iter().map(|line| line.gap.abs() + line.in_flight).sum(),
    })
}

/// Goes on until so many are proven in all.
async fn deliver(hub: &Arc<Hub>, all: u64, persons: u64) -> Result<(), Fault> {
    let before = proven(hub).await;
    let road = start(hub, payments(all, persons))?;
    while proven(hub).await < all {
        tokio::time::sleep(Duration::from_millis(100)).await;
        if let Some(fault) = refused(hub).await {
            road.stop().await;
            return Err(fault);
        }
    }
    let delivered = road.delivered.load(Ordering::Acquire);
    road.stop().await;
    let wrong = || Fault::new(NOT_READY, format!("{delivered} deliveries were made for {} records", all - before));
    if delivered == all - before { Ok(()) } else { Err(wrong()) }
}

async fn look(store: &Store, month: u64, records: u64) -> Result<Month, Error> {
    held::note(store, None).await?;
    let held = held::now(store).await?;
    let bytes = |what: &str| held.get(what).map_or(0, |held| held.bytes);
    let rows = store.read("SELECT (SELECT COUNT(*) FROM ledger), (SELECT COUNT(*) FROM receipt)", &[]).await?;
    let (ledger_rows, receipts) = rows.first().map_or((0, 0), |row| (row.int(0), row.int(1)));
    Ok(Month { month, records, store_bytes: bytes("store"), archive_bytes: bytes("archive"), ledger_rows, receipts })
}

/// How much is known of the first record, which is a year old.
async fn first(store: &Store) -> Result<usize, Error> {
    let parts = archive::parts(store).await?;
    let Some(part) = parts.iter().min_by_key(|part| part.since) else { return Ok(0) };
    let lines = part.lines(store).await?;
    let Some(line) = lines.first() else { return Ok(0) };
    Ok(trace::trace(store, &line.event_id).await?.len())
}
