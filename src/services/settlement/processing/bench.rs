//! Load test for the settlement service. Two hospitals settle concurrently for the same persons and reverse some settlements,
//! and the totals are verified afterwards.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use serde::Serialize;
use serde_json::json;
use tokio::task::JoinSet;

use super::{
    Error, Settlement, SettlementRequest, SettlementService,
    reconciliation::{Outcome, SiteLine},
};
use crate::repository::{settlements as stored, usage};
use errors::Fault;

/// Parameters of a load test.
#[derive(Debug, Clone, Copy)]
pub struct LoadProfile {
    /// Target rate in settlements per second.
    pub rate: u64,
    pub seconds: u64,
    /// Number of patients. Fewer patients cause more contention on their annual caps.
    pub persons: u64,
    /// Number of concurrent callers.
    pub callers: u64,
    /// True when resuming a killed run. Each idempotency key is then queried before it is sent.
    pub resumed: bool,
}

/// One in this many calls is abandoned after a timeout of up to `MAX_ABANDON_TIMEOUT`, which may fall before, during or after its
/// commit.
const ABANDON_EVERY: u64 = 23;
const MAX_ABANDON_TIMEOUT: Duration = Duration::from_millis(6);
/// The date of all settlements.
const DAY: &str = "2017-07-03";
const HOSPITALS: [&str; 2] = ["220105H00001", "220105H00002"];

/// The results of a load test.
#[derive(Debug, Clone, Serialize)]
pub struct BenchResult {
    pub settlements: u64,
    pub reversals: u64,
    pub rate: f64,
    pub quote_p50_ms: f64,
    pub quote_p99_ms: f64,
    pub settle_p50_ms: f64,
    pub settle_p99_ms: f64,
    /// Number of settlements reduced by the annual cap.
    pub capped: u64,
    /// Number of settlements whose caller timed out and then queried by key.
    pub abandoned: u64,
    /// Number of visits without exactly one settlement. Must be 0.
    pub not_once: i64,
    /// Number of differences injected into the hospitals' daily files. `found` is the number that reconciliation reported.
    pub planted: usize,
    pub found: usize,
    /// Number of differences injected but not found, or found but not injected. Must be 0.
    pub unexpected: usize,
    /// Number of persons whose settlements exceed their cap or do not match their annual total. Must be 0.
    pub wrong: i64,
}

/// Runs the settlement load test, then checks annual caps, exactly-once settlement and reconciliation. `run_no` is the prefix
/// of this test's visit numbers.
///
/// # Errors
/// The first rejection or failure. None is expected.
pub async fn run(settlements: &SettlementService, load: LoadProfile, run_no: &str) -> Result<BenchResult, Fault> {
    // Keys settled by the earlier run are queried at full speed. Only the rest are rate-limited.
    let before = if load.resumed { count_settled_once(settlements, run_no).await.map_err(Error::fault)? } else { 0 };
    let pace = Pace { started: Instant::now(), before: u64::try_from(before).unwrap_or(0) };
    let (next, started) = (Arc::new(AtomicU64::new(0)), pace.started);
    let mut tasks = JoinSet::new();
    for _ in 0..load.callers {
        tasks.spawn(caller(settlements.clone(), load, run_no.to_owned(), Arc::clone(&next), pace));
    }
    let mut all = Times::default();
    while let Some(done) = tasks.join_next().await {
        let times = done.map_err(|_| Fault::new(super::BAD_REQUEST, "a benchmark task panicked"))?.map_err(Error::fault)?;
        all.quotes.extend(times.quotes);
        all.settles.extend(times.settles);
        all.settlements += times.settlements;
        all.reversals += times.reversals;
        all.capped += times.capped;
        all.abandoned += times.abandoned;
    }
    let elapsed = started.elapsed().as_secs_f64();
    let violations = count_cap_violations(settlements, cap(settlements)?).await.map_err(Error::fault)?;
    let once = count_settled_once(settlements, run_no).await.map_err(Error::fault)?;
    let total = i64::try_from(load.rate * load.seconds).unwrap_or(i64::MAX);
    let (planted, found, unexpected) = check_reconciliation(settlements).await.map_err(Error::fault)?;
    all.quotes.sort_unstable();
    all.settles.sort_unstable();
    #[allow(clippy::cast_precision_loss, reason = "counts of a bench are small")]
    let rate = all.settlements as f64 / elapsed;
    Ok(BenchResult {
        settlements: all.settlements,
        reversals: all.reversals,
        rate,
        quote_p50_ms: percentile_ms(&all.quotes, 50),
        quote_p99_ms: percentile_ms(&all.quotes, 99),
        settle_p50_ms: percentile_ms(&all.settles, 50),
        settle_p99_ms: percentile_ms(&all.settles, 99),
        capped: all.capped,
        abandoned: all.abandoned,
        not_once: total - once,
        planted,
        found,
        unexpected,
        wrong: violations,
    })
}

/// The reference point for scheduling requests: the start time and the number of requests already settled.
#[derive(Clone, Copy)]
struct Pace {
    started: Instant,
    before: u64,
}

#[derive(Default)]
struct Times {
    quotes: Vec<Duration>,
    /// Latencies of the settlement calls that had no timeout.
    settles: Vec<Duration>,
    settlements: u64,
    reversals: u64,
    capped: u64,
    abandoned: u64,
}

async fn caller(
    settlements: SettlementService,
    load: LoadProfile,
    run_no: String,
    next: Arc<AtomicU64>,
    pace: Pace,
) -> Result<Times, Error> {
    let mut times = Times::default();
    loop {
        let number = next.fetch_add(1, Ordering::Relaxed);
        if number >= load.rate * load.seconds {
            return Ok(times);
        }
        let due = Duration::from_micros(number.saturating_sub(pace.before) * 1_000_000 / load.rate.max(1));
        tokio::time::sleep(due.saturating_sub(pace.started.elapsed())).await;
        let request = request(number, load.persons, &run_no)?;
        let existing = if load.resumed { settlements.query(&request.idem_key()).await? } else { None };
        let settlement = if let Some(existing) = existing {
            existing
        } else {
            let started = Instant::now();
            times.capped += u64::from(settlements.quote(&request).await?.capped);
            times.quotes.push(started.elapsed());
            times.settlements += 1;
            settle(&settlements, &request, number, &mut times).await?
        };
        if number % 20 == 7 {
            settlements.reverse(&settlement.settle_no, "bench", false, None).await?;
            times.reversals += 1;
        }
    }
}

/// Settles the load test's request with the index `number`, and records its latency in `times`. Some calls time out on purpose,
/// query by idempotency key, and resend only if nothing was committed.
async fn settle(
    settlements: &SettlementService,
    request: &SettlementRequest,
    number: u64,
    times: &mut Times,
) -> Result<Settlement, Error> {
    if number % ABANDON_EVERY == 11 {
        let timeout = MAX_ABANDON_TIMEOUT * u32::try_from(number / ABANDON_EVERY % 16).unwrap_or(0) / 16;
        if let Ok(done) = tokio::time::timeout(timeout, settlements.settle(request)).await {
            return done;
        }
        times.abandoned += 1;
        if let Some(existing) = settlements.query(&request.idem_key()).await? {
            return Ok(existing);
        }
    }
    let started = Instant::now();
    let settlement = settlements.settle(request).await?;
    times.settles.push(started.elapsed());
    Ok(settlement)
}

/// Builds the load test's settlement request with the index `number`, for one of `persons` synthetic patients. Consecutive
/// requests are for the same patient at different hospitals.
fn request(number: u64, persons: u64, run_no: &str) -> Result<SettlementRequest, Fault> {
    let amount = 4_000 + number * 7_919 % 30_000;
    let object = json!({
        "institution": HOSPITALS[usize::from(number % 2 == 1)], "visit_no": format!("{run_no}-{number}"),
        "id_number": format!("bench-{run_no}-{}", number / 2 % persons.max(1)), "category": "DB", "service": "outpatient_chronic",
        "division": "220105", "admit_date": DAY, "settled_on": DAY,
        "total": format!("{}.{:02}", amount / 100, amount % 100), "in_scope": format!("{}.{:02}", amount / 100, amount % 100),
    });
    SettlementRequest::read(&object.as_object().cloned().unwrap_or_default())
}

/// Returns the annual cap that applies to all requests of the test, in fen.
fn cap(settlements: &SettlementService) -> Result<i64, Fault> {
    Ok(settlements.rule(&request(0, 1, "cap")?)?.annual_cap.map_or(i64::MAX, super::fen))
}

/// Counts the annual totals that exceed the cap for chronic outpatients or differ from the sum of their settlements.
async fn count_cap_violations(settlements: &SettlementService, cap: i64) -> Result<i64, Error> {
    Ok(usage::count_cap_violations(&settlements.store, cap).await?)
}

/// Counts the visits of the load test `run_no` that have exactly one settlement.
async fn count_settled_once(settlements: &SettlementService, run_no: &str) -> Result<i64, Error> {
    Ok(stored::count_settled_once(&settlements.store, &format!("{run_no}-")).await?)
}

/// Reconciles the load test's two hospitals against daily files with deliberately missing, extra and altered lines. Returns
/// `(injected, found, mismatched)` counts of differences. `mismatched` counts those that were injected but not found, or found
/// but not injected.
async fn check_reconciliation(settlements: &SettlementService) -> Result<(usize, usize, usize), Error> {
    let (mut injected, mut found) = (BTreeSet::new(), BTreeSet::new());
    for hospital in HOSPITALS {
        let mut site = Vec::new();
        for (index, hub) in stored::lines_of_day(&settlements.store, hospital, DAY).await?.into_iter().enumerate() {
            let mut line = SiteLine { idem_key: hub.idem_key, aid_pay: hub.aid, status: hub.status };
            let result = match index % 211 {
                17 => Outcome::HubOnly,
                41 => Outcome::AmountDiff,
                83 => Outcome::StatusDiff,
                127 => Outcome::SiteOnly,
                _ => Outcome::Match,
            };
            match result {
                Outcome::AmountDiff => line.aid_pay += 1,
                Outcome::StatusDiff if line.status == "REVERSED" => "SETTLED".clone_into(&mut line.status),
                Outcome::StatusDiff => "REVERSED".clone_into(&mut line.status),
                Outcome::SiteOnly => {
                    let invented = SiteLine { idem_key: format!("{}-none", line.idem_key), ..line.clone() };
                    injected.insert((invented.idem_key.clone(), result));
                    site.push(invented);
                }
                Outcome::Match | Outcome::HubOnly => {}
            }
            if !matches!(result, Outcome::Match | Outcome::SiteOnly) {
                injected.insert((line.idem_key.clone(), result));
            }
            if result != Outcome::HubOnly {
                site.push(line);
            }
        }
        let report = settlements.reconcile(hospital, DAY, &site).await?;
        found.extend(report.differences.into_iter().map(|line| (line.idem_key, line.result)));
    }
    Ok((injected.len(), found.len(), injected.symmetric_difference(&found).count()))
}

fn percentile_ms(times: &[Duration], percent: usize) -> f64 {
    let index = (times.len() * percent / 100).min(times.len().saturating_sub(1));
    times.get(index).map_or(0.0, |time| time.as_secs_f64() * 1e3)
}

#[cfg(test)]
mod tests {
    use db::Store;
    use settings::keys::Keys;

    use super::*;
    use crate::policy::{BUILT_IN, Policy};

    /// The check must use the loaded policy's cap, not the built-in one.
    #[tokio::test]
    async fn checks_the_cap_of_the_loaded_policy() {
        let dir = tempfile::tempdir().unwrap();
        let policy = Policy::parse(&BUILT_IN.replace(r#""annual_cap": 2000,"#, r#""annual_cap": 20,"#)).unwrap();
        let settlements =
            SettlementService::new(Box::pin(Store::scratch(dir.path())).await.unwrap(), Keys::dry_run(), Arc::new(policy));
        Box::pin(settlements.settle(&request(0, 1, "run").unwrap())).await.unwrap();
        let cap = cap(&settlements).unwrap();
        assert_eq!(
            (
                cap,
                count_cap_violations(&settlements, cap).await.unwrap(),
                count_cap_violations(&settlements, cap - 1).await.unwrap()
            ),
            (2_000, 0, 1)
        );
    }
}
