//! The demo from a user's point of view. Reconciliation balances and matches the lake. Exactly the planted faults are rejected. A
//! concurrent or repeated demo changes nothing, and supervision finds the planted cases.

#![allow(clippy::print_stdout, reason = "figures for whoever reads the output of the suite")]

mod alerts;
mod commands;
mod eligibility;
pub mod lake;
mod payees;
mod truth;

use std::{
    path::Path,
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};

use crate::support::program::{self, Running, command, expect};

/// `doctor` must not warn of new columns in a fresh demo. Samples are hidden because an installed hub has none.
async fn no_source_differs_from_its_adapter(data: &Path) {
    let mut adapters = adapter::spec::list_all(&Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters")).0;
    for spec in &mut adapters {
        spec.dir.push("elsewhere");
    }
    let known = adapters.iter().map(|spec| (spec.slug.to_string(), adapter_tools::infer::known(spec))).collect();
    let adapters: Vec<_> = adapters.into_iter().map(Arc::new).collect();
    let store = db::Store::open(&settings::sqlite::url(&data.join("hub.db"))).await.unwrap();
    let drifts = adapter_tools::infer::source_drift(&store, &adapters, &known).await.unwrap();
    assert!(drifts.contains_key("hotline") && drifts.values().all(Vec::is_empty), "{drifts:?}");
    store.close().await;
}

/// Starts the same demo twice in quick succession. One runs and the other is refused.
fn two_in_one_folder(demo: impl Fn() -> Command, logs: &Path) {
    let mut both = ["first.log", "second.log"].map(|name| {
        let running = Running::start(demo(), &logs.join(name));
        std::thread::sleep(Duration::from_millis(300));
        running
    });
    while both.iter_mut().any(Running::is_alive) {
        std::thread::sleep(Duration::from_millis(100));
    }
    let codes = both.map(|running| (running.log(), running.stop()));
    let refused: Vec<&String> = codes.iter().filter(|(_, code)| *code == Some(1)).map(|(log, _)| log).collect();
    assert_eq!(codes.iter().filter(|(_, code)| *code == Some(0)).count(), 1, "{codes:?}");
    assert!(refused.len() == 1 && refused[0].contains("CH-7003"), "{codes:?}");
}

/// The slugs of the shipped adapters.
fn systems() -> impl Iterator<Item = String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters");
    let folders =
        std::fs::read_dir(folder).unwrap().map(Result::unwrap).filter(|entry| entry.path().join("adapter.toml").exists());
    folders.map(|entry| entry.file_name().into_string().unwrap())
}

/// The smallest population in which every supervision rule has a case. Set `CIVILHUB_DEMO_PERSONS=20000` for a long run.
fn persons() -> String {
    std::env::var("CIVILHUB_DEMO_PERSONS").unwrap_or_else(|_| "1500".to_owned())
}

#[tokio::test]
async fn a_demo_reconciles_finds_every_planted_fault_and_is_idempotent() {
    let (folder, empty_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (data, persons) = (folder.path().join("demo"), persons());
    let (data, seed) = (data.as_path(), alerts::seed_with_every_rule(&persons));
    let demo = || {
        let mut demo = command(&["demo", "--persons", &persons, "--seed", &seed, "--once", "--data", data.to_str().unwrap()]);
        // Run in an empty folder to check that the binary embeds its adapters, schemas and partners.
        demo.current_dir(empty_dir.path());
        demo
    };
    let started = Instant::now();
    two_in_one_folder(demo, folder.path());
    println!("demo of {persons} persons, seed {seed}: {:.0} s", started.elapsed().as_secs_f32());

    let books = program::books(data);
    let missing: Vec<String> = systems().filter(|system| !books.contains_key(system)).collect();
    assert!(missing.is_empty(), "no data of {missing:?}");
    for (system, line) in &books {
        println!("{system:16} {line:?}");
        assert_eq!((line["gap"], line["in_flight"], line["parked"]), (0, 0, 0), "{system}: {line:?}");
    }
    truth::assert_matches_truth(data, &books).await;
    payees::assert_linked_to_their_beneficiaries(data).await;
    lake::assert_matches_ledger(data).await;
    commands::check_all(data);
    no_source_differs_from_its_adapter(data).await;
    eligibility::assert_finds_every_person(data).await;

    let again = program::CommandOutput::from(demo().output().unwrap());
    assert_eq!(again.code, Some(0), "{}{}", again.stdout, again.stderr);
    // The DuckDB example must not name the first table, which is empty in a small province.
    assert!(again.stdout.contains("delta_scan(") && !again.stdout.contains("/adoption-registration')"), "{}", again.stdout);
    assert_eq!(program::books(data), books, "a second run changes no count");
    lake::assert_matches_ledger(data).await;
    expect(0, &["ledger", "verify", "--data", data.to_str().unwrap()]);

    alerts::each_rule_finds_what_was_planted_and_nothing_else(data);

    // Lost records must cause a non-zero exit code.
    let store = db::Store::open(&settings::sqlite::url(&data.join("hub.db"))).await.unwrap();
    store.write("INSERT INTO handed_over VALUES ('funeral', '2017-07-03', 100000, 0)", &[]).await.unwrap();
    store.close().await;
    let short = program::CommandOutput::from(demo().env("CIVILHUB__HUB__SYSTEMS", "funeral").output().unwrap());
    assert!(short.code == Some(1) && short.stderr.contains("reconciliation found a gap"), "{}", short.stderr);
}

/// A sandbox would register its key for a real partner, and a demo would consume real deliveries.
#[tokio::test]
async fn demo_sandbox_and_bench_refuse_the_data_of_a_real_hub() {
    let folder = tempfile::tempdir().unwrap();
    let (real, separate) = (folder.path().join("real"), folder.path().join("own"));
    std::fs::create_dir(&real).unwrap();
    let url = format!("sqlite://{}", real.join("hub.db").display());
    let store = db::Store::open(&url).await.unwrap();
    store.migrate().await.unwrap();
    store.write("INSERT INTO handed_over VALUES ('funeral', '2017-07-03', 1, 0)", &[]).await.unwrap();
    let apart = ["--data", separate.to_str().unwrap()];
    let trials: [&[&str]; 3] =
        [&["demo", "--once"], &["settle", "sandbox"], &["partner", "sandbox", "bank-icbc", "--public", "x"]];
    for trial in trials {
        for (arguments, name, value) in
            [(&[][..], "LOG__LEVEL", "info"), (&apart, "STORE__URL", url.as_str()), (&apart, "LAKE__URL", real.to_str().unwrap())]
        {
            let mut command = command(&[trial, arguments].concat());
            let done = command.env("CIVILHUB__HUB__DATA", &real).env(format!("CIVILHUB__{name}"), value).output().unwrap();
            assert!(String::from_utf8_lossy(&done.stderr).contains("CH-1045") && !done.status.success(), "{trial:?} {name}");
        }
    }
    assert!(expect(1, &["bench", "settle", "--seconds", "1", "--store", &url]).stderr.contains("CH-1045"));
    // Benchmarks refuse that database too, and remove their temporary folder when they fail.
    let temporary = tempfile::tempdir().unwrap();
    for bench in ["pipeline", "soak", "year"] {
        let done =
            command(&["bench", bench, "--records", "12", "--store", &url]).env("TMPDIR", temporary.path()).output().unwrap();
        assert!(String::from_utf8_lossy(&done.stderr).contains("CH-1045") && !done.status.success(), "{bench}");
    }
    let no_store = folder.path().join("no.db");
    std::fs::write(&no_store, "no database").unwrap();
    let mut settle = command(&["bench", "settle", "--store", &format!("sqlite://{}", no_store.display())]);
    assert!(!settle.env("TMPDIR", temporary.path()).output().unwrap().status.success());
    let mut left = std::fs::read_dir(temporary.path()).unwrap();
    assert!(left.all(|entry| !entry.unwrap().file_name().to_string_lossy().starts_with("civilhub-bench")));
    assert!(!separate.exists() && !real.join("keys.toml").exists());
}
