//! Benchmarks the decoders and the path from bytes to events against the underlying libraries.
//!
//! The input is an adapter's golden sample with its rows repeated. Three readers are compared by CPU time:
//!
//! - *bare*: the library alone, without charset handling, limits, row numbers or prior verification
//! - *decoder*: as in production, verifying the whole file and then reading it row by row
//! - *pipeline*: the decoder, the mapping script, and the serialised event with its ids
//!
//! They alternate in every round, so that a busy machine affects all of them equally.

use std::path::Path;

use serde::Serialize;

use adapter::{
    event::EventMaker,
    spec::{AdapterSpec, ObjectSpec},
};
use errors::{Code, Fault};
use mapping::{MapRuntime, Row};
use model::{
    china::keyed_hash::KeyedHash,
    clock::{self, cpu_time},
};

mod baseline;
mod fixtures;
mod subjects;
mod tables;

/// A format could not be benchmarked, because the project's adapters or samples are missing, or some rows were lost.
pub const NOT_MEASURED: Code = Code::new(2083);

/// The options of a format benchmark.
#[derive(Debug, Clone)]
pub struct FormatBenchOptions {
    /// The number of rows per format.
    pub rows: u64,
    /// The number of measured rounds, not including the warm-up round.
    pub rounds: usize,
    /// The formats to measure. Empty means all.
    pub formats: Vec<String>,
}

/// Throughput statistics over all rounds, in rows per CPU second.
#[derive(Debug, Clone, Serialize)]
pub struct Speed {
    /// The median of all rounds.
    pub median: f64,
    pub slowest: f64,
    pub fastest: f64,
    /// The difference between the fastest and slowest round, as a percentage of the median.
    pub spread_percent: f64,
}

/// The benchmark result for one format.
#[derive(Debug, Clone, Serialize)]
pub struct FormatResult {
    pub format: &'static str,
    pub adapter: String,
    pub object: String,
    pub rows: u64,
    pub bytes: u64,
    /// The library that the baseline reader uses.
    pub library: &'static str,
    pub bare: Speed,
    pub decoder: Speed,
    pub road: Speed,
    /// The decoder's throughput divided by the baseline's.
    pub ratio: f64,
    /// Whether this format has the lowest ratio.
    pub slowest: bool,
}

type RowCount = Result<u64, Fault>;
/// A baseline reader, which reads the whole input and returns the row count.
type BaselineReader = Box<dyn Fn() -> RowCount + Send>;
/// A decoder run, which reads the whole input and passes each row to a callback.
type Decode = Box<dyn Fn(&mut dyn FnMut(Row) -> Result<(), Fault>) -> Result<(), Fault> + Send>;

/// A format to benchmark, with its adapter and the readers for its generated input.
struct Subject {
    format: &'static str,
    library: &'static str,
    spec: AdapterSpec,
    object: ObjectSpec,
    rows: u64,
    bytes: u64,
    bare: BaselineReader,
    decode: Decode,
}

/// Returns the names of the input formats that the adapter benchmark supports, in the order in which they are measured.
pub fn formats() -> impl Iterator<Item = &'static str> {
    subjects::ALL.iter().map(|plan| plan.format)
}

/// Benchmarks how fast each input format in `options` is read in three ways: by its parsing library alone, by the hub's
/// decoder, and by the full adapter pipeline. Creates a SQLite database in `folder`. It blocks for seconds, and needs a Tokio
/// runtime for reading the database.
///
/// # Errors
/// [`NOT_MEASURED`].
pub fn run(adapters: &Path, folder: &Path, options: &FormatBenchOptions) -> Result<Vec<FormatResult>, Fault> {
    measure(&subjects::make(adapters, folder, options)?, options.rounds.max(1))
}

fn measure(subjects: &[Subject], rounds: usize) -> Result<Vec<FormatResult>, Fault> {
    let mut speeds: Vec<[Vec<f64>; 3]> = subjects.iter().map(|_| Default::default()).collect();
    for round in 0..=rounds {
        for (subject, speeds) in subjects.iter().zip(&mut speeds) {
            let measured =
                [subject.timed(Subject::bare)?, subject.timed(Subject::decoder)?, subject.timed(Subject::full_pipeline)?];
            // The first round fills caches and starts threads.
            if round > 0 {
                speeds.iter_mut().zip(measured).for_each(|(speeds, speed)| speeds.push(speed));
            }
        }
    }
    let mut results: Vec<FormatResult> =
        subjects.iter().zip(speeds).map(|(subject, speeds)| subject.result(speeds.map(Speed::of))).collect();
    let lowest_ratio = results.iter().map(|result| result.ratio).fold(f64::INFINITY, f64::min);
    results.iter_mut().for_each(|result| result.slowest = result.ratio <= lowest_ratio);
    Ok(results)
}

impl Subject {
    /// Runs `reader` over the generated input and returns its rows per CPU second. Fails if it does not read exactly the
    /// expected number of rows.
    fn timed(&self, reader: impl Fn(&Self) -> RowCount) -> Result<f64, Fault> {
        let started = cpu_time();
        let rows = reader(self)?;
        let spent = cpu_time().saturating_sub(started).max(std::time::Duration::from_nanos(1));
        if rows != self.rows {
            return Err(not_measured(&format!("only {} of {} rows of `{}` were read", rows, self.rows, self.format)));
        }
        #[allow(clippy::cast_precision_loss, reason = "counts of a benchmark are far below 2^53")]
        let rows = rows as f64;
        Ok(rows / spent.as_secs_f64())
    }

    fn bare(&self) -> RowCount {
        (self.bare)()
    }

    fn decoder(&self) -> RowCount {
        let mut rows = 0;
        (self.decode)(&mut |row| {
            // Do not access the row's data. That would convert a flat row to JSON, which the mapping avoids.
            drop(std::hint::black_box(row));
            rows += 1;
            Ok(())
        })?;
        Ok(rows)
    }

    fn full_pipeline(&self) -> RowCount {
        let hash = KeyedHash::new(b"bench");
        let maker = EventMaker::new(self.spec.slug.clone(), hash.clone());
        let mut runtime = MapRuntime::new(&hash, clock::now());
        let mut rows = 0;
        (self.decode)(&mut |row| {
            let first_fault =
                |faults: Vec<Fault>| faults.into_iter().next().unwrap_or_else(|| not_measured("a row was rejected"));
            for mapped in self.object.mapper.run(&mut runtime, &row).map_err(first_fault)? {
                std::hint::black_box(maker.make(mapped, &row, "2017-07-03").to_bytes());
            }
            rows += 1;
            Ok(())
        })?;
        Ok(rows)
    }

    fn result(&self, [bare, decoder, road]: [Speed; 3]) -> FormatResult {
        FormatResult {
            format: self.format,
            adapter: self.spec.slug.to_string(),
            object: self.object.name.clone(),
            rows: self.rows,
            bytes: self.bytes,
            library: self.library,
            ratio: decoder.median / bare.median,
            bare,
            decoder,
            road,
            slowest: false,
        }
    }
}

impl Speed {
    fn of(mut speeds: Vec<f64>) -> Self {
        speeds.sort_by(f64::total_cmp);
        let at = |index: usize| speeds.get(index).copied().unwrap_or_default();
        let last = speeds.len().saturating_sub(1);
        let median = f64::midpoint(at(last / 2), at(last.div_ceil(2)));
        let (slowest, fastest) = (at(0), at(last));
        Self { median, slowest, fastest, spread_percent: (fastest - slowest) / median * 100.0 }
    }
}

fn not_measured(message: &str) -> Fault {
    Fault::new(NOT_MEASURED, message).hint("run it in the project folder, with the bundled adapters and samples")
}

/// Returns a function that picks the first error, or creates one from `message` if there is none.
fn first_or(message: &'static str) -> impl Fn(Vec<Fault>) -> Fault + Copy {
    move |faults: Vec<Fault>| faults.into_iter().next().unwrap_or_else(|| not_measured(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn computes_median_and_spread() {
        let speed = Speed::of(vec![3.0, 1.0, 2.0]);
        assert_eq!((speed.median, speed.slowest, speed.fastest), (2.0, 1.0, 3.0));
        assert!((speed.spread_percent - 100.0).abs() < 1e-9);
        assert!((Speed::of(vec![1.0, 2.0]).median - 1.5).abs() < 1e-9);
    }
}
