//! Reads the simulated exports back with independent readers and compares them with the ground truth.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail by panic")]

mod lines;
mod served;
mod systems;
mod tables;
mod whole;

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use simulate::{Options, Summary};
use time::macros::date;

const PERSONS: u64 = 4_000;

async fn export(seed: u64, persons: u64) -> (tempfile::TempDir, Summary) {
    let dir = tempfile::tempdir().unwrap();
    let options = Options { persons, seed, out: dir.path().to_owned(), today: date!(2017 - 07 - 20) };
    let summary = simulate::write(&options, &|_| {}).await.unwrap();
    (dir, summary)
}

/// Rare cases need a large population, which is slow to write, so these checks share one export.
#[tokio::test]
async fn a_province_of_twenty_thousand_reads_back() {
    let (dir, summary) = export(5, 20_000).await;
    systems::all_systems_are_written_and_named_in_the_truth(dir.path(), &summary);
    Box::pin(systems::mysql_exports_have_zero_dates_and_mojibake(dir.path())).await;
    Box::pin(systems::couples_marry_on_working_days_and_are_old_enough(dir.path())).await;
    systems::notices_and_veterans_files_have_their_legacy_formats(dir.path(), &summary);
    systems::archives_workbooks_and_soap_responses_are_well_formed(dir.path(), &summary);
    systems::four_vendors_use_four_formats(dir.path(), &summary);
    tables::funeral_tables_read_back_with_deleted_rows_and_both_code_pages(dir.path(), &summary);
    lines::senior_allowance_trailers_are_valid_except_the_planted_ones(dir.path(), &summary);
    lines::fund_files_balance_except_the_planted_one(dir.path(), &summary);
    whole::a_demo_has_tens_of_thousands_of_records(&summary);
}

/// Every file below a folder with its bytes.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let read = |path: PathBuf| (path.strip_prefix(dir).unwrap().to_owned(), std::fs::read(&path).unwrap());
    crate::support::folders::files_below(dir).into_iter().map(read).collect()
}

fn table(path: &Path) -> Vec<HashMap<String, String>> {
    csv::Reader::from_path(path).unwrap().deserialize().map(|row| row.unwrap()).collect()
}

fn faults(dir: &Path, system: &str) -> Vec<HashMap<String, String>> {
    table(&dir.join("truth/faults.csv")).into_iter().filter(|row| row["system"] == system).collect()
}

/// An independent implementation of the GB 11643 check.
fn valid(number: &str) -> bool {
    let sum = number.bytes().enumerate().map(|(index, byte)| {
        let digit = if byte == b'X' { 10 } else { u32::from(byte - b'0') };
        digit * (2_u32.pow(17 - index as u32) % 11)
    });
    number.len() == 18 && sum.sum::<u32>() % 11 == 1
}
