//! The short fuzz run on stable Rust. Each `fuzz` target runs on its seeds, its past regressions and a few hundred mutations.
//! `make stress NAME=fuzz` is the long run with libFuzzer.
//!
//! `CIVILHUB_FUZZ_RUNS` sets the mutations per target, and `CIVILHUB_FUZZ_SEED` the random seed. A failure prints the round and
//! seed, and saves its input.

#![allow(clippy::print_stdout, reason = "figures for whoever reads the output of the suite")]

use std::{collections::BTreeMap, fs, panic, path::Path, path::PathBuf, sync::Once, time::Instant};

use fuzz::{TARGETS, Target};

mod mutate;
mod seeds;

use mutate::Mutator;

/// The number of mutations for a target of cost 1.
const RUNS: usize = 600;
const SEED: u64 = 20_170_703;
/// As libFuzzer's `-max_len`.
const MAX_BYTES: usize = 65_536;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is no number")))
}

/// Reads a target's checked-in inputs: regressions or handwritten seeds.
fn checked_in_inputs(folder: &str, target: &str) -> Vec<(String, Vec<u8>)> {
    let Ok(entries) = fs::read_dir(root().join("fuzz").join(folder).join(target)) else { return Vec::new() };
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_file()).collect();
    files.sort();
    files.iter().map(|path| (path.display().to_string(), fs::read(path).unwrap())).collect()
}

/// A target's initial corpus.
fn inputs(target: &Target) -> Vec<(String, Vec<u8>)> {
    let mut all = seeds::of(target.name);
    all.extend(checked_in_inputs("seeds", target.name));
    all.extend(checked_in_inputs("regressions", target.name));
    all
}

/// Shows panic messages, which name the broken invariant. The inputs are synthetic, so this is safe.
fn show_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if std::thread::current().name() != Some("workbook") {
                usual(panic);
            }
        }));
    });
}

fn run(target: &Target, name: &str, bytes: &[u8]) {
    if panic::catch_unwind(|| (target.body)(bytes)).is_err() {
        let path = std::env::temp_dir().join(format!("civilhub-fuzz-{}-{}", target.name, std::process::id()));
        fs::write(&path, bytes).unwrap();
        panic!(
            "{}: {name} breaks it; the input is {}, keep it in fuzz/regressions/{}/",
            target.name,
            path.display(),
            target.name
        );
    }
}

fn fuzz(name: &str) {
    show_panics();
    let target = fuzz::named(name).unwrap();
    let started = Instant::now();
    let inputs = inputs(target);
    assert!(!inputs.is_empty(), "{name} has no seeds");
    for (name, bytes) in &inputs {
        run(target, name, bytes);
    }
    let seed = number("CIVILHUB_FUZZ_SEED").unwrap_or(SEED);
    let runs = number("CIVILHUB_FUZZ_RUNS").map_or(RUNS, |runs| usize::try_from(runs).unwrap()) / target.cost;
    let corpus: Vec<&[u8]> = inputs.iter().map(|(_, bytes)| bytes.as_slice()).collect();
    let mut mutator = Mutator::new(seed, target.dictionary, MAX_BYTES);
    let mut slowest = std::time::Duration::ZERO;
    for round in 0..runs {
        let bytes = mutator.next(&corpus);
        let begun = Instant::now();
        run(target, &format!("round {round} of seed {seed}"), &bytes);
        slowest = slowest.max(begun.elapsed());
    }
    println!(
        "{name}: {} seeds, {runs} mutations from seed {seed}, {} ms, the slowest {} ms",
        inputs.len(),
        started.elapsed().as_millis(),
        slowest.as_millis()
    );
}

macro_rules! targets {
    ($($name:ident)*) => {
        $(#[test] fn $name() { fuzz(stringify!($name)); })*

        #[test]
        fn every_target_is_run_here_and_under_libfuzzer() {
            let here = [$(stringify!($name)),*];
            let names: Vec<&str> = TARGETS.iter().map(|target| target.name).collect();
            assert_eq!(here.to_vec(), names);
            let manifest = fs::read_to_string(root().join("fuzz/Cargo.toml")).unwrap();
            for name in names {
                let target = fs::read_to_string(root().join(format!("fuzz/fuzz_targets/{name}.rs"))).unwrap();
                assert!(target.contains(&format!("fuzz::{name}(bytes)")), "{name}");
                assert!(manifest.contains(&format!("path = \"fuzz_targets/{name}.rs\"")), "{name}");
            }
            let files = fs::read_dir(root().join("fuzz/fuzz_targets")).unwrap().count();
            assert_eq!(files, here.len());
        }
    };
}

targets! {
    csv fixed dbf xlsx xml json ndjson archive soap push pull charset guard envelope schema signature sniff functions programs
    compile rules people
}

/// For `scripts/stress/fuzz.sh`: the seeds as files where libFuzzer looks for them.
#[test]
fn seeds_are_written() {
    let folder = std::env::var("CIVILHUB_FUZZ_CORPUS").map(PathBuf::from);
    let temp_dir = tempfile::tempdir().unwrap();
    let folder = folder.unwrap_or_else(|_| temp_dir.path().to_owned());
    for target in TARGETS {
        let to = folder.join(target.name);
        fs::create_dir_all(&to).unwrap();
        for (at, (_, bytes)) in inputs(target).iter().enumerate() {
            fs::write(to.join(format!("seed-{at:03}")), bytes).unwrap();
        }
        assert!(fs::read_dir(&to).unwrap().count() > 1, "{}", target.name);
    }
}

/// Seeds must get past the format checks, or the fuzzer would only exercise early rejections.
#[test]
fn seeds_produce_valid_rows() {
    for (target, min_seeds) in [("csv", 6), ("fixed", 8), ("dbf", 5), ("xlsx", 10), ("archive", 4)] {
        let labels = fuzz::labels(target);
        let seeds = seeds::of(target);
        assert!(seeds.len() >= min_seeds, "{target}: {} seeds for {labels:?}", seeds.len());
        let mut read = BTreeMap::new();
        for (_, bytes) in &seeds {
            let label = String::from_utf8_lossy(bytes).lines().next().unwrap().to_owned();
            // If a format's options were rejected, its seeds would silently go to another format.
            assert!(labels.contains(&label), "{target}: {label} is not among {labels:?}");
            if label.contains('/') {
                let is_read = read.entry(label).or_insert(false);
                *is_read = *is_read || fuzz::good_rows(target, bytes) > 0;
            }
        }
        assert!(!read.is_empty() && read.values().all(|is_read| *is_read), "{target}: {read:?}");
    }
}

#[test]
fn the_same_seed_gives_the_same_mutations() {
    let corpus: [&[u8]; 2] = [b"alpha,1\r\nbeta,2\r\n", b"{\"a\": [1, 2, 3]}"];
    let draw = |seed: u64| {
        let mut mutator = Mutator::new(seed, &["word"], 100);
        (0..50).map(|_| mutator.next(&corpus)).collect::<Vec<_>>()
    };
    assert_eq!(draw(1), draw(1));
    assert_ne!(draw(1), draw(2));
    let drawn = draw(3);
    assert!(drawn.iter().all(|bytes| bytes.len() <= 100));
    assert!(drawn.iter().filter(|bytes| corpus.contains(&bytes.as_slice())).count() < 5, "too many inputs are unchanged");
}
