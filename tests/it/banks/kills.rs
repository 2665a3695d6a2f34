//! SIGKILL at any point of a verification: queries keep their numbers, and each report is issued once.

use std::{
    collections::{BTreeMap, BTreeSet},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use db::Store;
use model::agreements::{Agreements, keys::AgreementKeys};
use settings::keys::Keys;
use simulate::serve::mock_banks::banks;
use verification::{authorisation, providers::ProviderRegistry, request, storage::VerificationStore};

use super::fixture::{Banks, household};
use crate::support::program;

fn pass(banks: &Banks) -> Child {
    let data = banks.dir.path().join("data");
    let mut command: Command = program::command(&["verify", "run", "-o", "json", "--data", data.to_str().unwrap()]);
    command.env("CIVILHUB__PATHS__ADAPTERS", banks.dir.path().join("adapters")).envs(&banks.urls);
    command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn kills_keep_query_numbers_stable_and_reports_unique() {
    let kills: usize = std::env::var("CIVILHUB_EXCHANGE_KILLS").ok().and_then(|text| text.parse().ok()).unwrap_or(8);
    let banks = Banks::open().await;
    for behaviour in banks.behaviours.values() {
        behaviour.delay.store(15, std::sync::atomic::Ordering::Relaxed);
    }
    let config = banks.config();
    std::fs::create_dir_all(&config.hub.data).unwrap();
    let store = Store::open(&format!("sqlite://{}/hub.db", config.hub.data.display())).await.unwrap();
    store.migrate().await.unwrap();
    let agreements = Agreements::load(&config.paths.partners, &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap();
    let books = VerificationStore {
        store,
        keys: Keys::load_or_create(&config.key_file(), settings::Suite::Aes).unwrap(),
        providers: ProviderRegistry::new(&agreements),
    };
    let ask = async |place: usize| {
        let (consent, mut ask) = household(place * 3);
        // Keep only ordinary members. Another test covers the special ID numbers.
        ask.members.retain(|member| member.id_number.as_bytes()[14] != b'9');
        authorisation::submit_synthetic(&books, &consent).await.unwrap().unwrap();
        request::begin(&books, &ask, "operator").await.unwrap();
    };
    // Measure how long an uninterrupted pass takes.
    ask(0).await;
    let began = Instant::now();
    assert!(pass(&banks).wait().unwrap().success());
    let mut pass_time = began.elapsed();
    let (mut killed, mut requests) = (0, 1);
    while killed < kills {
        assert!(requests <= 4 * kills, "only {killed} of {requests} passes were killed while running");
        ask(requests).await;
        requests += 1;
        let mut child = pass(&banks);
        // Spread the kills over the whole pass, in shuffled order.
        let step = (killed * 7 + 3) % kills;
        tokio::time::sleep(pass_time.mul_f64(0.25 + 0.75 * step as f64 / kills as f64)).await;
        match child.try_wait().unwrap() {
            None => killed += 1,
            // The pass finished early, so the machine is faster now than during the measurement.
            Some(_) => pass_time = pass_time.mul_f64(0.7),
        }
        child.kill().unwrap();
        child.wait().unwrap();
    }
    let open = "SELECT COUNT(*) FROM verification WHERE state <> 'REPORTED'";
    let deadline = Instant::now() + Duration::from_secs(240);
    while books.store.read(open, &[]).await.unwrap()[0].int(0) > 0 {
        assert!(Instant::now() < deadline, "some requests never finish");
        let mut child = pass(&banks);
        tokio::task::block_in_place(|| child.wait()).unwrap();
    }
    assert_exactly_once(&books, &banks, requests).await;
}

async fn assert_exactly_once(books: &VerificationStore, sims: &Banks, requests: usize) {
    for bank in banks() {
        let mut numbers = BTreeMap::<String, BTreeSet<String>>::new();
        for query in sims.seen(&bank.code) {
            let person = query["subject"]["id_number"].as_str().unwrap().to_owned();
            numbers.entry(person).or_default().insert(query["query_no"].as_str().unwrap().to_owned());
        }
        assert!(numbers.values().all(|numbers| numbers.len() == 1), "{}: a person has two numbers", bank.code);
        assert!(numbers.len() >= requests, "{}: {} persons", bank.code, numbers.len());
    }
    let rows = |sql: &'static str| books.store.read(sql, &[]);
    let versions = rows("SELECT request_no, COUNT(*), MAX(result) FROM verification_report GROUP BY request_no").await.unwrap();
    assert_eq!(versions.len(), requests, "no report is lost");
    assert!(versions.iter().all(|row| row.int(1) == 1), "none is issued twice");
    assert!(versions.iter().all(|row| row.text(2) != "PARTIAL"), "and every bank is in it");
    for (kind, count) in [("reported", requests), ("asked", requests)] {
        let sql = "SELECT COUNT(*) FROM ledger WHERE chain = 'exchange' AND kind = $1";
        assert_eq!(books.store.read(sql, &[kind.into()]).await.unwrap()[0].int(0), count as i64, "{kind}");
    }
    let sql = "SELECT event_id FROM ledger WHERE chain = 'exchange' AND kind = 'answered' GROUP BY event_id HAVING COUNT(*) > 1";
    assert!(rows(sql).await.unwrap().is_empty(), "an answer is counted once");
}
