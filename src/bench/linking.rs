//! Benchmarks in-memory person matching: speed, quality, and scaling with index size.

use std::{collections::BTreeSet, ops::Range};

use serde::Serialize;

use super::{
    meter::Meter,
    people::{self, People, Scores, agreement},
};
use errors::Fault;
use identity::linkage::{Engine, Model, RawRecord, Record, Rules, Weights, batch};
use model::clock::cpu_time;

/// The number of records timed at each index size.
const WINDOW: usize = 100_000;

/// The result of matching one set of records.
#[derive(Debug, Serialize)]
pub struct Linking {
    pub records: usize,
    pub persons: u64,
    /// The result of matching records one at a time as they arrive, including normalisation.
    pub stream: ModeResult,
    /// The result of matching the whole file at once, including re-evaluation passes.
    pub batch: ModeResult,
    pub bytes_per_person: usize,
    /// How often a person was omitted because a blocking key was full.
    pub overflow: u64,
    pub model: String,
}

/// The speed and quality of one matching mode.
#[derive(Debug, Serialize)]
pub struct ModeResult {
    pub records_per_cpu_second: f64,
    pub comparisons_per_record: f64,
    /// Review tasks per hundred records.
    pub questions_percent: f64,
    pub scores: Scores,
    /// The F1 agreement between the clusters from this input order and from the reverse order.
    pub order_f1: f64,
}

/// The measurements at one size of a growing index.
#[derive(Debug, Serialize)]
pub struct Growth {
    pub records: usize,
    /// CPU microseconds per record, over the last hundred thousand records.
    pub microseconds: f64,
    /// CPU microseconds per record, over all records up to this size.
    pub mean: f64,
    pub bytes_per_person: usize,
}

/// Generates `records` person records from `seed`, and measures the speed and quality of in-memory person matching, both one
/// record at a time and as a whole file.
///
/// # Errors
/// The rules and the model are incompatible.
pub fn run(rules: &Rules, model: &Model, records: usize, seed: u64) -> Result<Linking, Fault> {
    let people = people::draw(records, seed);
    let mut raws = raws(rules, &people);
    let meter = Meter::start();
    let (engine, streamed) = stream(rules, model, &raws)?;
    let stream_rate = rate(&meter, records);
    let meter = Meter::start();
    let clusters = batch::cluster(rules, model, &raws)?;
    let batch_rate = rate(&meter, records);
    raws.reverse();
    let backwards = |mut persons: Vec<u32>| {
        persons.reverse();
        persons
    };
    let stream_order = agreement(&streamed, &backwards(self::stream(rules, model, &raws)?.1));
    let batch_order = agreement(&clusters.persons, &backwards(batch::cluster(rules, model, &raws)?.persons));
    let stream = part(&engine, (stream_rate, stream_order), people::score(&people, &streamed), records);
    let batch = part(&clusters.engine, (batch_rate, batch_order), people::score(&people, &clusters.persons), records);
    Ok(Linking {
        records,
        persons: people.persons,
        stream,
        batch,
        bytes_per_person: engine.bytes() / engine.len().max(1),
        overflow: engine.overflow(),
        model: model.version.clone(),
    })
}

/// Matches records to persons one at a time. Returns the matching engine and, for each record, the position of its final person
/// in the engine's in-memory index.
fn stream(rules: &Rules, model: &Model, raws: &[RawRecord]) -> Result<(Engine, Vec<u32>), Fault> {
    let mut engine = Engine::new(rules.clone(), Weights::new(rules, model)?);
    let mut persons = Vec::with_capacity(raws.len());
    for (id, raw) in (1..).zip(raws) {
        persons.push(engine.link(&numbered(rules, raw, id)).person);
        for moved in std::mem::take(&mut engine.moves) {
            let index = usize::try_from(moved.record - 1).unwrap_or_default();
            persons[index] = moved.to;
        }
    }
    let persons = persons.into_iter().map(|person| engine.root(person)).collect();
    Ok((engine, persons))
}

fn numbered(rules: &Rules, raw: &RawRecord, id: u64) -> Record {
    Record { id, ..Record::of(rules, &raw.texts) }
}

/// Measures how the CPU time to match one record to a person changes as the in-memory person index grows. Adds generated
/// records, and takes a measurement whenever their total reaches one of `sizes`. `on_progress` receives each size reached.
///
/// # Errors
/// The rules and the model are incompatible.
pub fn grow(rules: &Rules, model: &Model, sizes: &[usize], seed: u64, on_progress: &dyn Fn(usize)) -> Result<Vec<Growth>, Fault> {
    let people = people::draw(sizes.iter().copied().max().unwrap_or_default(), seed);
    let raws = raws(rules, &people);
    let mut engine = Engine::new(rules.clone(), Weights::new(rules, model)?);
    let (mut growth, mut next, mut total) = (Vec::new(), 0, 0.0);
    for size in sizes.iter().copied().filter(|size| *size > 0).collect::<BTreeSet<_>>() {
        let window = size.saturating_sub(WINDOW).max(next);
        total += feed(&mut engine, rules, &raws, next..window);
        let last = feed(&mut engine, rules, &raws, window..size);
        total += last;
        #[allow(clippy::cast_precision_loss, reason = "counts of a benchmark are far below 2^53")]
        let (last, mean) = (last / (size - window).max(1) as f64, total / size as f64);
        growth.push(Growth { records: size, microseconds: last, mean, bytes_per_person: engine.bytes() / engine.len().max(1) });
        next = size;
        on_progress(next);
    }
    Ok(growth)
}

/// Matches the records of `raws` in `range` to persons in `engine`, and returns the CPU time spent in microseconds.
fn feed(engine: &mut Engine, rules: &Rules, raws: &[RawRecord], range: Range<usize>) -> f64 {
    let (from, first) = (cpu_time(), range.start as u64 + 1);
    for (id, raw) in (first..).zip(raws.get(range).unwrap_or_default()) {
        engine.link(&numbered(rules, raw, id));
    }
    (cpu_time() - from).as_secs_f64() * 1e6
}

/// Converts generated person records to the matching engine's input, with values in the order of the fields of `rules`. Fields
/// that the generator does not produce are left empty.
fn raws(rules: &Rules, people: &People) -> Vec<RawRecord> {
    let texts = |entry: &people::Entry| {
        let text = |name: &str| match name {
            "name" => entry.name.clone(),
            "id_number" => entry.id_number.clone(),
            "birth_date" => entry.birth_date.clone(),
            "sex" => entry.sex.clone(),
            "address" => entry.address.clone(),
            "phone" => entry.phone.clone(),
            _ => None,
        };
        rules.fields.iter().map(|field| text(&field.name)).collect()
    };
    let raw =
        |entry: &people::Entry| RawRecord { id: entry.record_id.clone(), system: entry.system.to_owned(), texts: texts(entry) };
    people.entries.iter().map(raw).collect()
}

fn rate(meter: &Meter, records: usize) -> f64 {
    1e6 / meter.stop(records as u64).cpu_seconds_per_million
}

#[allow(clippy::cast_precision_loss, reason = "counts of a benchmark are far below 2^53")]
fn part(engine: &Engine, (rate, order_f1): (f64, f64), scores: Scores, records: usize) -> ModeResult {
    ModeResult {
        records_per_cpu_second: rate,
        comparisons_per_record: engine.counts.comparisons as f64 / records as f64,
        questions_percent: engine.questions.len() as f64 * 100.0 / records as f64,
        scores,
        order_f1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For example, `--grow 200,100`.
    #[test]
    fn grow_accepts_sizes_in_any_order() {
        let growth = grow(&Rules::built_in().unwrap(), &Model::built_in().unwrap(), &[20, 0, 10, 20], 1, &|_| ()).unwrap();
        assert_eq!(growth.iter().map(|growth| growth.records).collect::<Vec<_>>(), [10, 20]);
    }
}
