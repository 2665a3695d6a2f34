//! Measures this process's wall time, CPU time and peak memory, as reported by Linux.

use std::time::{Duration, Instant};

use serde::Serialize;

use model::clock::cpu_time;

/// The throughput and resource use of one benchmark run.
#[derive(Debug, Clone, Serialize)]
pub struct Measure {
    pub records: u64,
    pub seconds: f64,
    /// Throughput in records per second.
    pub rate: f64,
    /// CPU seconds of this process per million records, excluding the broker.
    pub cpu_seconds_per_million: f64,
    /// Highest resident memory of this process so far, MiB.
    pub peak_mib: u64,
    /// Records per second for each consecutive [`PART`], which shows whether throughput drops as data accumulates.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rates: Vec<f64>,
}

/// The number of records per throughput sample.
pub const PART: u64 = 100_000;

impl Measure {
    /// Returns the last throughput sample divided by the first, if there are at least two.
    pub fn steadiness(&self) -> Option<f64> {
        let (first, last) = (self.rates.first()?, self.rates.get(1..)?.last()?);
        Some(last / first)
    }
}

/// A running measurement.
pub struct Meter {
    started: Instant,
    cpu: Duration,
    /// The elapsed time at the end of each sample.
    parts: Vec<Duration>,
}

impl Meter {
    pub fn start() -> Self {
        Self { started: Instant::now(), cpu: cpu_time(), parts: Vec::new() }
    }

    /// Notes the elapsed time whenever `records`, the total processed so far, reaches another multiple of [`PART`]. Each of
    /// those intervals is one throughput sample.
    pub fn reached(&mut self, records: u64) {
        while records >= PART * (self.parts.len() as u64 + 1) {
            self.parts.push(self.started.elapsed());
        }
    }

    pub fn stop(&self, records: u64) -> Measure {
        let seconds = self.started.elapsed().max(Duration::from_micros(1)).as_secs_f64();
        let cpu = cpu_time().saturating_sub(self.cpu).as_secs_f64();
        #[allow(clippy::cast_precision_loss, reason = "counts of a benchmark are far below 2^53")]
        let count = records as f64;
        let began = std::iter::once(&Duration::ZERO).chain(&self.parts);
        #[allow(clippy::cast_precision_loss, reason = "a small constant")]
        let rates = self.parts.iter().zip(began).map(|(end, began)| PART as f64 / (*end - *began).as_secs_f64()).collect();
        let cpu_seconds_per_million = cpu / count * 1e6;
        Measure { records, seconds, rate: count / seconds, cpu_seconds_per_million, peak_mib: peak_mib(), rates }
    }
}

/// Returns the current resident memory in KiB and the number of open file descriptors.
pub(super) fn memory_and_descriptors() -> (u64, u64) {
    (status_kib("VmRSS:"), std::fs::read_dir("/proc/self/fd").map_or(0, |descriptors| descriptors.count() as u64))
}

fn peak_mib() -> u64 {
    status_kib("VmHWM:") / 1024
}

/// Reads a memory value in KiB from `/proc/self/status`.
fn status_kib(label: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(label));
    line.and_then(|line| line.trim().split(' ').next()?.parse::<u64>().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With a resolution of 10 ms, a short run would have an infinite rate.
    #[test]
    fn measures_a_millisecond_of_cpu_time() {
        let meter = Meter::start();
        let until = cpu_time() + Duration::from_millis(1);
        while cpu_time() < until {}
        assert!(meter.stop(1).cpu_seconds_per_million > 999.0);
    }
}
