//! Simulates a year of payments in minutes. After each month it advances the clock and applies retention to the database and
//! lake.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use serde::Serialize;
use tokio_util::sync::CancellationToken;

use super::{
    pipeline::{NOT_READY, PAYMENTS, dead_letter_error, delivered_count, payments, start_with},
    trickle::{expect_rows, run_maintenance},
};
use crate::repository::{self, Total};
use db::{Error, Store};
use errors::Fault;
use lake::{LakeOptions, LakeTarget};
use ledger::{archive, books, trace, verify};
use model::clock;
use retention::storage_usage;
use runtime::Hub;

const MONTHS: u64 = 12;
const DAY: Duration = Duration::from_secs(86_400);
const MONTH: Duration = Duration::from_secs(30 * 86_400);

/// Storage use at the end of a simulated month.
#[derive(Debug, Clone, Serialize)]
pub struct Month {
    pub month: u64,
    pub records: u64,
    pub store_bytes: i64,
    pub archive_bytes: i64,
    pub lake_bytes: i64,
    /// The number of ledger rows still in the database.
    pub ledger_rows: i64,
    pub receipts: i64,
}

/// The result of a simulated year.
#[derive(Debug, Serialize)]
pub struct Report {
    pub months: Vec<Month>,
    /// The number of ledger rows verified in the database and archive. `faults` counts the errors found.
    pub verified: i64,
    pub faults: usize,
    /// The number of trace steps found for the very first record.
    pub traced: usize,
    pub gap: i64,
}

impl Report {
    pub fn passed(&self) -> bool {
        self.faults == 0 && self.gap == 0 && self.traced >= 2
    }
}

/// Simulates a year: sends `records` payments to `persons` payees, a twelfth each month, and applies retention after each
/// month. Reports storage use per month, and the final audit log and reconciliation checks.
///
/// # Errors
/// The hub rejected records, or the database, archive or lake failed.
pub async fn run(hub: &Arc<Hub>, records: u64, persons: u64) -> Result<Report, Fault> {
    let failed = |error: Error| error.fault();
    // The lake library uses the real clock, so set its retention to zero and sweep when a simulated month ends.
    let options = LakeOptions { sweep_every: MONTH / 2, ..LakeOptions::default() }.with_retention(Duration::ZERO);
    let (lake, mut months) = (Arc::new(hub.lake(options).await?), Vec::new());
    for month in 1..=MONTHS {
        let total = records * month / MONTHS;
        deliver(hub, &lake, total, persons).await?;
        for days in [DAY, MONTH - 3 * DAY] {
            clock::advance(days);
            run_maintenance(&lake).await?;
        }
        // Retention trusts a jump in the date only after the hub has run on two further days.
        for _ in 0..2 {
            storage_usage::record_sizes(&hub.store, None).await.map_err(failed)?;
            clock::advance(DAY);
        }
        retention::apply_retention(hub, &CancellationToken::new()).await.map_err(failed)?;
        months.push(measure_storage(&hub.store, lake.bytes().await, month, total).await.map_err(failed)?);
    }
    expect_rows(hub, records).await?;
    let report = verify::verify_by(&hub.store, &hub.keys.signers()).await.map_err(failed)?;
    let lines = books::books(&hub.store, None, 0).await.map_err(failed)?;
    Ok(Report {
        months,
        verified: report.rows,
        faults: report.faults.len(),
        traced: trace_oldest_record(&hub.store).await.map_err(failed)?,
        gap: lines.iter().map(|line| line.gap.abs() + line.in_flight).sum(),
    })
}

/// Sends payments to `persons` payees into `lake` until `total` records have been delivered, counting earlier calls. Fails on a
/// dead letter, or if the numbers of new deliveries and new records differ.
async fn deliver(hub: &Arc<Hub>, lake: &Arc<LakeTarget>, total: u64, persons: u64) -> Result<(), Fault> {
    let before = delivered_count(hub).await;
    let pipeline = start_with(hub, PAYMENTS, payments(total, persons), Some(Arc::clone(lake)))?;
    while delivered_count(hub).await < total {
        tokio::time::sleep(Duration::from_millis(100)).await;
        if let Some(fault) = dead_letter_error(hub).await {
            pipeline.stop().await;
            return Err(fault);
        }
    }
    let delivered = pipeline.delivered.load(Ordering::Acquire);
    pipeline.stop().await;
    let mismatch = || Fault::new(NOT_READY, format!("{delivered} deliveries were made for {} records", total - before));
    if delivered == total - before { Ok(()) } else { Err(mismatch()) }
}

async fn measure_storage(store: &Store, lake_bytes: i64, month: u64, records: u64) -> Result<Month, Error> {
    storage_usage::record_sizes(store, None).await?;
    let usage = storage_usage::current_usage(store).await?;
    let bytes = |part: &str| usage.get(part).map_or(0, |usage| usage.bytes);
    let ledger_rows = archive::close::count_older(store, i64::MAX).await?;
    let receipts = repository::total(store, Total::Receipts).await?;
    Ok(Month { month, records, store_bytes: bytes("store"), archive_bytes: bytes("archive"), lake_bytes, ledger_rows, receipts })
}

/// Runs the `civilhub trace` lookup on the oldest record in the audit log archive, and returns the number of steps found in
/// that record's history. In this benchmark the record is a year old. Returns 0 if the archive is empty.
async fn trace_oldest_record(store: &Store) -> Result<usize, Error> {
    let parts = archive::parts(store).await?;
    let Some(part) = parts.iter().min_by_key(|part| part.since) else { return Ok(0) };
    let lines = part.lines(store).await?;
    let Some(line) = lines.first() else { return Ok(0) };
    Ok(trace::trace(store, &line.event_id).await?.len())
}
