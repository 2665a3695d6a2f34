//! A soak test that runs the pipeline at half its maximum throughput. It checks for memory and file descriptor leaks and for
//! reconciliation gaps.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use async_trait::async_trait;
use serde::Serialize;
use serde_json::Value;

use super::{
    meter::memory_and_descriptors,
    pipeline::{self, dead_letter_error, delivered_count, row, start},
};
use errors::Fault;
use ledger::books;
use runtime::Hub;
use sources::{Batch, Position, Source};

/// The number of resource samples taken during a run.
const SAMPLES: u32 = 60;
/// The two periods that are compared, as fractions of the run. The time before `EARLY` is ignored, because caches are still
/// filling.
const EARLY: (f64, f64) = (0.25, 0.55);
const LATE: (f64, f64) = (0.7, 1.0);
/// The tolerated growth in file descriptors. It covers briefly open files and lazily opened pool connections. A real leak
/// would be far larger after an hour.
const DESCRIPTOR_TOLERANCE: i64 = 10;
/// Timeout for the last records to be delivered.
const DRAIN: Duration = Duration::from_secs(120);

/// One sample of progress and resource use.
#[derive(Debug, Clone, Serialize)]
pub struct Sample {
    pub seconds: f64,
    pub records: u64,
    pub memory_mib: f64,
    pub descriptors: u64,
}

/// The result of a soak test.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The maximum throughput measured beforehand, in records per second.
    pub top_rate: f64,
    /// The target load, in records per second.
    pub rate: f64,
    /// The achieved delivery rate, which is lower than the target if the hub did not keep up.
    pub reached_rate: f64,
    pub offered: u64,
    pub delivered: u64,
    /// The growth of mean memory use from the early period to the late period.
    pub memory_growth_percent: f64,
    /// The peak descriptor count of the late period minus that of the early period.
    pub descriptor_growth: i64,
    pub gap: i64,
    pub samples: Vec<Sample>,
}

impl Report {
    /// Returns whether the soak test passed: memory grew by at most `max_growth` percent, file descriptors stayed within
    /// tolerance, reconciliation has no gap, and every offered record was delivered.
    pub fn passed(&self, max_growth: f64) -> bool {
        let flat = self.memory_growth_percent <= max_growth && self.descriptor_growth <= DESCRIPTOR_TOLERANCE;
        flat && self.gap == 0 && self.offered == self.delivered && self.offered > 0
    }
}

/// Runs the soak test: measures the maximum throughput with `records` payments to `persons` payees, then sends half that rate
/// for `duration` while sampling memory and file descriptors.
///
/// # Errors
/// The hub rejected records, or the database failed.
pub async fn run(hub: &Arc<Hub>, duration: Duration, records: u64, persons: u64) -> Result<Report, Fault> {
    let top_rate = pipeline::run(hub, records, persons).await?.rate;
    let rate = (top_rate / 2.0).max(1.0);
    let offered = Arc::new(AtomicU64::new(0));
    let began = Instant::now();
    let ended = Arc::new(AtomicBool::new(false));
    let (counted, ended_flag) = (Arc::clone(&offered), Arc::clone(&ended));
    let source =
        PacedSource { rate, persons: persons.max(1), began, until: began + duration, offered: counted, ended: ended_flag };
    let pipeline = start(hub, Box::new(source))?;
    let mut samples = Vec::new();
    for number in 1..=SAMPLES {
        tokio::time::sleep_until((began + duration * number / SAMPLES).into()).await;
        let (resident, descriptors) = memory_and_descriptors();
        #[allow(clippy::cast_precision_loss, reason = "memory in KiB is far below 2^53")]
        let memory_mib = resident as f64 / 1024.0;
        let seconds = began.elapsed().as_secs_f64();
        samples.push(Sample { seconds, records: pipeline.delivered.load(Ordering::Acquire), memory_mib, descriptors });
        if let Some(fault) = dead_letter_error(hub).await {
            pipeline.stop().await;
            return Err(fault);
        }
    }
    let end = Instant::now() + DRAIN;
    // Wait for the source's last batch and for all receipts. Stopping between delivery and receipt would leave records to be
    // delivered again.
    let is_draining = async || {
        let (ended, all) = (ended.load(Ordering::Acquire), offered.load(Ordering::Acquire));
        !ended || pipeline.delivered.load(Ordering::Acquire) < all || delivered_count(hub).await.saturating_sub(records) < all
    };
    while Instant::now() < end && is_draining().await {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    pipeline.stop().await;
    let lines = books::books(&hub.store, None, 0).await.map_err(|error| error.fault())?;
    Ok(Report {
        top_rate,
        rate,
        reached_rate: achieved_rate(&samples),
        offered: offered.load(Ordering::Acquire),
        delivered: delivered_count(hub).await.saturating_sub(records),
        memory_growth_percent: growth(&samples),
        descriptor_growth: peak_descriptors(&samples, LATE) - peak_descriptors(&samples, EARLY),
        gap: lines.iter().map(|line| line.gap.abs() + line.in_flight).sum(),
        samples,
    })
}

#[allow(clippy::cast_precision_loss, reason = "a count of records is far below 2^53")]
fn achieved_rate(samples: &[Sample]) -> f64 {
    samples.last().map_or(0.0, |last| last.records as f64 / last.seconds)
}

fn part(samples: &[Sample], (from, to): (f64, f64)) -> impl Iterator<Item = &Sample> {
    let duration = samples.last().map_or(0.0, |sample| sample.seconds);
    samples.iter().filter(move |sample| sample.seconds >= duration * from && sample.seconds <= duration * to)
}

fn growth(samples: &[Sample]) -> f64 {
    let mean = |range| {
        let (sum, count) = part(samples, range).fold((0.0, 0_u32), |(sum, count), sample| (sum + sample.memory_mib, count + 1));
        sum / f64::from(count.max(1))
    };
    (mean(LATE) / mean(EARLY).max(1.0) - 1.0) * 100.0
}

fn peak_descriptors(samples: &[Sample], range: (f64, f64)) -> i64 {
    part(samples, range).map(|sample| i64::try_from(sample.descriptors).unwrap_or(i64::MAX)).max().unwrap_or_default()
}

/// A source that produces payment rows at a fixed rate until a deadline.
struct PacedSource {
    rate: f64,
    persons: u64,
    began: Instant,
    until: Instant,
    offered: Arc<AtomicU64>,
    /// Set once the source has produced its last batch.
    ended: Arc<AtomicBool>,
}

#[async_trait]
impl Source for PacedSource {
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, sources::Error> {
        let start = position.0.as_u64().unwrap_or(0);
        let due = |now: Instant| {
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a positive count of records")]
            let due = ((now - self.began).as_secs_f64() * self.rate) as u64;
            due.saturating_sub(self.offered.load(Ordering::Acquire))
        };
        let mut count = due(Instant::now());
        // Collect half a second of rows per batch, like a polled source.
        while (count as f64) < self.rate / 2.0 && count < max as u64 && Instant::now() < self.until {
            tokio::time::sleep(Duration::from_millis(20)).await;
            count = due(Instant::now());
        }
        let more = Instant::now() < self.until;
        let end = start + count.min(max as u64);
        let rows = (start..end).map(|n| row(n, n % self.persons)).collect();
        self.offered.fetch_add(end - start, Ordering::AcqRel);
        self.ended.store(!more, Ordering::Release);
        Ok(Batch { rows, next: Position(Value::from(end)), more, ..Batch::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(memory: impl Fn(f64) -> f64) -> Vec<Sample> {
        let sample = |n: u32| Sample {
            seconds: f64::from(n),
            records: 0,
            memory_mib: memory(f64::from(n)),
            descriptors: u64::from(n / 50),
        };
        (1..=60).map(sample).collect()
    }

    /// If the hub falls behind, the report must show the achieved rate and not the target.
    #[test]
    fn achieved_rate_counts_delivered_records() {
        let delivered = [(30.0, 3_000), (60.0, 4_200)];
        let samples = delivered.map(|(seconds, records)| Sample { seconds, records, memory_mib: 1.0, descriptors: 1 });
        assert!((achieved_rate(&samples) - 70.0).abs() < 0.1);
    }

    #[test]
    fn growth_is_measured_and_ignores_the_warm_up() {
        assert!(growth(&samples(|second| if second < 15.0 { second } else { 100.0 })).abs() < 0.1);
        assert!(growth(&samples(|second| 100.0 + second)) > 15.0);
        assert_eq!(peak_descriptors(&samples(|_| 1.0), LATE) - peak_descriptors(&samples(|_| 1.0), EARLY), 1);
    }
}
