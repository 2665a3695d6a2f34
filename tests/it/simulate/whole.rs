//! The whole export is deterministic, has the requested size, is self-consistent and needs little memory.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use simulate::{Options, Summary};
use time::macros::date;

use super::{PERSONS, export, faults, files, table, valid};

#[tokio::test]
async fn the_same_seed_writes_the_same_bytes() {
    let (first, summary) = export(11, 1_500).await;
    let (second, again) = export(11, 1_500).await;
    let (third, _) = export(12, 1_500).await;
    assert_eq!(summary, again);
    let (first, second, third) = (files(first.path()), files(second.path()), files(third.path()));
    assert_eq!(first.keys().collect::<Vec<_>>(), second.keys().collect::<Vec<_>>());
    for (path, bytes) in &first {
        assert!(second[path] == *bytes, "{} differs", path.display());
    }
    assert!(first[Path::new("assist-hall/accept.ndjson")] != third[Path::new("assist-hall/accept.ndjson")]);
}

#[tokio::test]
async fn all_invalid_options_are_reported_at_once() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("other"), "x").unwrap();
    let options = Options { persons: 0, seed: 1, out: dir.path().to_owned(), today: date!(1999 - 01 - 01) };
    let error = simulate::write(&options, &|_| {}).await.unwrap_err();
    assert_eq!(error.faults().len(), 3);
    assert!(dir.path().join("other").exists());
}

pub(super) fn a_demo_has_tens_of_thousands_of_records(summary: &Summary) {
    let rows: u64 = summary.systems.values().map(|system| system.rows).sum();
    assert!((60_000..160_000).contains(&rows), "{rows} rows");
    for (slug, system) in &summary.systems {
        assert_eq!(system.objects.values().sum::<u64>(), system.rows);
        // At most one row in a hundred is rejected, so the smallest systems may have none.
        assert!(system.rows < 1_000 || system.rejected > 0, "{slug} has no refused row");
    }
}

#[tokio::test]
async fn summary_matches_the_truth_files_and_persons_are_consistent() {
    let (dir, summary) = export(21, PERSONS).await;
    let mut people: HashMap<String, (String, String, String)> = HashMap::new();
    for row in table(&dir.path().join("truth/persons.csv")) {
        assert!(valid(&row["number"]), "the true number must be valid");
        assert_eq!(row["number"][6..14], row["birth_date"].replace('-', ""));
        let facts = (row["name"].clone(), row["number"].clone(), row["birth_date"].clone());
        let known = people.entry(row["person"].clone()).or_insert_with(|| facts.clone());
        assert_eq!(*known, facts, "one person, one truth");
    }
    let numbers: BTreeSet<&String> = people.values().map(|facts| &facts.1).collect();
    assert_eq!(numbers.len(), people.len(), "one number, one person");
    for (slug, system) in &summary.systems {
        let planted = faults(dir.path(), slug);
        let count =
            |outcome: &str| planted.iter().filter(|row| row["outcome"] == outcome && !row["key"].is_empty()).count() as u64;
        assert_eq!(count("rejected"), system.rejected, "{slug}");
        assert_eq!(count("duplicate"), system.duplicates, "{slug}");
        assert_eq!(count("superseded"), system.superseded, "{slug}");
        assert_eq!(count("fixed"), system.fixed, "{slug}");
    }
    assert!(!table(&dir.path().join("truth/alerts.csv")).is_empty(), "somebody is paid after death");
}

/// Peak resident memory of this process in MiB.
fn peak() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() / 1_024
}

/// Runs in a process of its own, see the next test.
#[tokio::test]
async fn memory_child() {
    if std::env::var_os("CIVILHUB_MEMORY_CHILD").is_none() {
        return;
    }
    let (_small, _) = export(91, 10_000).await;
    let before = peak();
    let (_large, _) = export(91, 80_000).await;
    println!("grew={}", peak() - before);
}

#[test]
fn memory_does_not_grow_with_the_population() {
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "simulate::whole::memory_child", "--nocapture"])
        .env("CIVILHUB_MEMORY_CHILD", "1")
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let grew = text.split("grew=").nth(1).expect(&text).lines().next().unwrap();
    // Caches fill up first: 94, 131, 179 and 212 MiB in all were measured for 10, 80, 200 and 400 thousand persons, so that a
    // million stay below 512.
    assert!(grew.trim().parse::<u64>().unwrap() < 60, "70,000 more persons took {grew} MiB");
}
