//! Benchmarks signed partner API requests, and asset verifications at the 17 simulated banks.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use axum::http::HeaderMap;
use serde::Serialize;
use serde_json::json;

use super::meter::{Measure, Meter};
use crate::repository::{self, Total};
use crate::roles::{Role, RunningHub};
use api::v1::keys;
use crypto::signature::{
    algorithm::{self, Algorithm, Sign},
    sign::Signer,
};
use errors::Fault;
use model::clock;
use runtime::Hub;
use settings::Config;
use simulate::serve::mock_banks::{self, BankProtocol, banks};
use verification::{UNREADABLE, authorisation, request};

/// The slug of the partner that sends the signed requests.
const PARTNER: &str = "bench";
/// The number of concurrent clients.
const CLIENTS: usize = 8;

/// The throughput and latency of signed requests with one algorithm.
#[derive(Debug, Clone, Serialize)]
pub struct SignedRequestResult {
    pub algorithm: &'static str,
    pub measure: Measure,
    pub p50_ms: f64,
    pub p99_ms: f64,
}

/// The result of the verification benchmark, from the first query to the last report.
#[derive(Debug, Clone, Serialize)]
pub struct VerificationResult {
    pub requests: u64,
    pub reports: u64,
    /// The throughput in bank queries per second. Its `seconds` is the total duration.
    pub measure: Measure,
}

fn failed(error: &dyn std::fmt::Display) -> Fault {
    Fault::new(UNREADABLE, format!("the benchmark failed: {error}"))
}

/// Prepares the partner benchmark: creates its data folders and partner files under `folder`, starts the simulated banks, and
/// points `config` at them.
///
/// # Errors
/// The folder cannot be written, or a bank cannot listen.
pub async fn prepare(config: &mut Config, folder: &Path) -> Result<(), Fault> {
    let partners = folder.join("partners");
    config.isolate_in(&folder.join("data"));
    config.hub.systems.clear();
    config.paths.adapters = folder.join("adapters");
    for path in [&partners, &config.paths.adapters] {
        std::fs::create_dir_all(path).map_err(|error| failed(&error))?;
    }
    // Use the built-in examples, because a department's files may contain a real bank's URL.
    let examples = assets::examples()?;
    for bank in banks() {
        let name = format!("bank-{}.toml", bank.code.to_ascii_lowercase());
        model::agreements::example::copy(examples.join(&name), partners.join(&name)).map_err(|error| failed(&error))?;
        let protocol = BankProtocol::of(&bank.transport);
        let url = mock_banks::start(&folder.join("banks"), &bank.code, protocol, Arc::default()).await;
        // The lower-case name overrides the bank's real URL, wherever that is set.
        config.env.insert(format!("BANK_{}_QUERY_URL", bank.code).to_lowercase(), url.map_err(|error| failed(&error))?);
    }
    let text = format!("slug = \"{PARTNER}\"\nname = \"bench\"\nrequests_per_second = 10000\n[transport]\nkind = \"mailbox\"\n");
    std::fs::write(partners.join(format!("{PARTNER}.toml")), text).map_err(|error| failed(&error))?;
    config.paths.partners = partners;
    "127.0.0.1:0".clone_into(&mut config.http.listen);
    Ok(())
}

/// Sends `count` requests signed with the algorithm `name` to the running partner API over keep-alive connections, and measures
/// throughput and latency.
///
/// # Errors
/// The API is not running, or rejects a request.
pub async fn measure_signed_requests(running: &RunningHub, name: Algorithm, count: usize) -> Result<SignedRequestResult, Fault> {
    let (secret, public) = algorithm::generate(name)?;
    let added = keys::add(&running.hub.store, PARTNER, public.as_ref(), ledger::actor::Actor::unrecorded("bench"))
        .await
        .map_err(|error| error.fault())?;
    let keyid = added.ok_or_else(|| failed(&"no key"))?.id();
    let listen = running.listen.ok_or_else(|| failed(&"no address"))?;
    let url: url::Url = format!("http://{listen}/v1/keys").parse().map_err(|error| failed(&error))?;
    let remaining = Arc::new(AtomicUsize::new(count));
    let meter = Meter::start();
    let mut clients = tokio::task::JoinSet::new();
    for _ in 0..CLIENTS {
        let (key, keyid, url, remaining) = (algorithm::secret(&secret)?, keyid.clone(), url.clone(), Arc::clone(&remaining));
        clients.spawn(async move { client(key.as_ref(), &keyid, &url, &remaining).await });
    }
    let mut times = Vec::with_capacity(count);
    while let Some(done) = clients.join_next().await {
        times.extend(done.map_err(|error| failed(&error))??);
    }
    let measure = meter.stop(times.len() as u64);
    times.sort_unstable();
    let percentile = |share: usize| times.get((times.len() * share / 100).min(times.len().saturating_sub(1)));
    let millis = |time: Option<&Duration>| time.map(Duration::as_secs_f64).unwrap_or_default() * 1000.0;
    Ok(SignedRequestResult { algorithm: name.as_str(), measure, p50_ms: millis(percentile(50)), p99_ms: millis(percentile(99)) })
}

async fn client(key: &dyn Sign, keyid: &str, url: &url::Url, remaining: &AtomicUsize) -> Result<Vec<Duration>, Fault> {
    let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(60)).build();
    let client = client.map_err(|error| failed(&error))?;
    let mut times = Vec::new();
    while remaining.try_update(Ordering::Relaxed, Ordering::Relaxed, |remaining| remaining.checked_sub(1)).is_ok() {
        let began = Instant::now();
        let mut headers = HeaderMap::new();
        let signer = Signer { key, keyid };
        signer.sign(url, "GET", b"", clock::now().unix_timestamp(), &mut headers).map_err(|error| failed(&error))?;
        let response = client.get(url.clone()).headers(headers).send().await.map_err(|error| failed(&error))?;
        let status = response.status();
        response.bytes().await.map_err(|error| failed(&error))?;
        if !status.is_success() {
            return Err(failed(&format!("a signed request got status {status}")));
        }
        times.push(began.elapsed());
    }
    Ok(times)
}

/// Submits `requests` asset verifications of single-person households to all simulated banks, and measures the time until every
/// report is issued.
///
/// # Errors
/// The exchange role cannot be started, or queries remain unanswered.
pub async fn measure_verifications(hub: &Arc<Hub>, requests: usize) -> Result<VerificationResult, Fault> {
    let books = hub.books();
    for index in 0..requests {
        let member = json!({ "name": "测试", "id_type": "99", "id_number": format!("B{index:012}"), "signed": true });
        let document =
            serde_json::from_value(json!({ "no": format!("SQ{index}"), "division": "220102003001", "signed_at": "2017-06-28",
            "valid_to": "2099-12-31", "scope": ["DEPOSIT", "WEALTH"], "image_sha256": "ab".repeat(32), "members": [member] }));
        authorisation::submit_synthetic(&books, &document.map_err(|error| failed(&error))?)
            .await
            .map_err(|error| error.fault())??;
        let submission = serde_json::from_value(
            json!({ "request_no": format!("HD{index}"), "authorisation": format!("SQ{index}"), "purpose": "UD-REVIEW",
            "division": "220102000000", "operator": "bench", "as_of": "2017-06-30",
            "members": [{ "name": "测试", "id_type": "99", "id_number": format!("B{index:012}") }], "standard_month": "480.00" }),
        );
        request::begin(&books, &submission.map_err(|error| failed(&error))?, "bench").await?;
    }
    let meter = Meter::start();
    let running = RunningHub::start(hub, Role::Exchange).await.map_err(|faults| failed(&errors::Faults(faults)))?;
    let wanted = i64::try_from(requests).unwrap_or(i64::MAX);
    let mut reports = 0;
    while reports < wanted {
        tokio::time::sleep(Duration::from_millis(200)).await;
        reports = repository::total(&hub.store, Total::VerificationReports).await.map_err(|error| error.fault())?;
    }
    let measure = meter.stop((requests * banks().len()) as u64);
    let open = repository::total(&hub.store, Total::UnansweredQueries).await.map_err(|error| error.fault())?;
    running.stop().await;
    if open > 0 {
        return Err(failed(&format!("{open} queries have no answer")));
    }
    Ok(VerificationResult { requests: requests as u64, reports: u64::try_from(reports).unwrap_or_default(), measure })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A real hub's variables and partner files must never send benchmark queries to its banks.
    #[tokio::test]
    async fn bank_queries_go_to_the_simulator() {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::load(None, None).unwrap());
        config.paths.partners = dir.path().join("department");
        model::agreements::example::copy_all(&assets::examples().unwrap(), &config.paths.partners).unwrap();
        std::fs::write(config.paths.partners.join("bank-icbc.toml"), "[query]\nurl = 'real'").unwrap();
        config.env.insert("bank_icbc_query_url".to_owned(), "real".to_owned());
        prepare(&mut config, dir.path()).await.unwrap();
        assert_ne!(config.variable("BANK_ICBC_QUERY_URL").unwrap(), "real");
        let used = std::fs::read_to_string(config.paths.partners.join("bank-icbc.toml")).unwrap();
        assert!(used.contains("url = \"${BANK_ICBC_QUERY_URL}\""), "{used}");
    }
}
