//! `civilhub doctor`: checks the hub's configuration and dependencies, and reports each problem with a code and a remedy.
//!
//! All checks run concurrently, each with its own timeout, so one failure does not hide another. Checks make no lasting
//! changes: they create no tables, keys or folders.

mod advice;
mod agreement_gaps;
mod broker;
mod clocks;
mod contracts;
mod database;
mod definitions;
mod embedded;
mod finding;
mod folders;
mod history;
mod http;
mod ineffective_settings;
mod keys;
mod lake_storage;
mod masking_forms;
mod medical_policy;
mod misnamed;
mod missing_lake_rows;
mod operations;
mod orphaned_state;
pub(crate) mod pem;
mod probe;
mod process;
mod processes;
mod proxy;
mod queries;
mod reachability;
mod repository;
mod retired;
mod roots;
mod rules;
mod sftp;
mod shared_resources;
mod sources;
mod stalled;
mod start;
mod subjects;
mod unacknowledged_files;
mod uncovered;
mod unmet;
mod unserved;
mod withheld;

use std::{fmt::Display, future::Future, path::Path, pin::Pin, time::Duration};

use errors::Code;
use model::{china::workday, clock};
use settings::Config;

pub use advice::{title, what_to_do};
pub use clocks::ClockOffset;
pub use database::UNREACHABLE as STORE_AWAY;
pub use finding::{Category, Finding, NO_PROBLEM, Status};
pub use folders::lake_folder;
pub use history::has_run;
pub use ineffective_settings::ineffective_settings;
pub use masking_forms::unsupported_forms;
pub use misnamed::misnamed;
pub use operations::redact_finding;
pub use pem::inspect_file as certificates;
pub use queries::unanswerable;
pub use shared_resources::shared;
pub use start::{degrading_errors, malformed_addresses, misleading, startup_errors};
pub use subjects::stored_schemes;
pub use unmet::unmet;
pub use withheld::withheld;

/// Error code: the workday calendar of this or next year is missing.
pub const NO_WORKDAYS: Code = Code::new(8296);
/// Error code: a check could not be completed because it panicked, timed out or got no answer from the database.
pub const CHECK_INCOMPLETE: Code = Code::new(8299);

/// The output of one or more checks.
#[derive(Debug, Default)]
struct CheckOutput {
    findings: Vec<Finding>,
    /// Clock offsets measured against other servers.
    clocks: Vec<ClockOffset>,
}

impl From<Finding> for CheckOutput {
    fn from(finding: Finding) -> Self {
        Self { findings: vec![finding], ..Self::default() }
    }
}

impl From<Vec<Finding>> for CheckOutput {
    fn from(findings: Vec<Finding>) -> Self {
        Self { findings, ..Self::default() }
    }
}

/// A runnable check, with its category, description and timeout.
struct Check {
    category: Category,
    description: String,
    timeout: Duration,
    work: Pin<Box<dyn Future<Output = CheckOutput> + Send>>,
}

impl Check {
    fn new<S: Into<CheckOutput>>(
        category: Category,
        description: impl Into<String>,
        seconds: u64,
        work: impl Future<Output = S> + Send + 'static,
    ) -> Self {
        let work = Box::pin(async move { work.await.into() });
        Self { category, description: description.into(), timeout: Duration::from_secs(seconds), work }
    }

    /// Creates a check that queries the database. A failed query is reported, so that it is not mistaken for a clean result.
    fn with_database<E: Display>(
        category: Category,
        description: &'static str,
        work: impl Future<Output = Result<Vec<Finding>, E>> + Send + 'static,
    ) -> Self {
        Self::new(category, description, 20, async move {
            work.await.unwrap_or_else(|error| vec![check_incomplete(category, description, &error)])
        })
    }

    /// Creates a check that does only blocking local I/O.
    fn local<S: Into<CheckOutput> + Send + 'static>(
        category: Category,
        description: impl Into<String>,
        work: impl FnOnce() -> S + Send + 'static,
    ) -> Self {
        Self::new(category, description, 20, async move {
            let (sender, receiver) = tokio::sync::oneshot::channel::<CheckOutput>();
            // Use a plain thread. With a runtime thread, a hung disk would keep the process from exiting.
            std::thread::spawn(move || drop(sender.send(work().into())));
            receiver.await.unwrap_or_else(|_| panicked())
        })
    }

    async fn run(self) -> CheckOutput {
        match tokio::time::timeout(self.timeout, self.work).await {
            Ok(output) => output,
            Err(_) => {
                let message = format!("{}: timed out after {} s", self.description, self.timeout.as_secs());
                Finding::fail(
                    self.category,
                    CHECK_INCOMPLETE,
                    message,
                    "check whether the disk, the network or the service behind it hangs",
                )
                .into()
            }
        }
    }
}

/// Returns the finding for a check that panicked, so that it is not mistaken for a clean result.
fn panicked() -> CheckOutput {
    let hint = "report this bug, with the source location printed on standard error";
    Finding::fail(Category::Configuration, CHECK_INCOMPLETE, "a check was aborted by an internal error", hint).into()
}

/// Returns the warning for a check whose database query failed.
fn check_incomplete(category: Category, description: &str, error: &impl Display) -> Finding {
    let hint =
        "run `civilhub doctor` again when the database is less busy. If this persists, check its locks, connections and log";
    Finding::warn(category, CHECK_INCOMPLETE, format!("{description} could not be checked: {error}"), hint)
}

/// Loads the configuration and runs all checks. With `pre` (before installation), tables, keys and queues may still be
/// missing.
pub async fn examine(file: Option<&Path>, data: Option<&Path>, pre: bool) -> Vec<Finding> {
    let (mut config, mut faults) = Config::load_known(file, data);
    faults.extend(config.as_mut().and_then(|config| assets::use_embedded_defaults(config).err()));
    let mut findings: Vec<Finding> = faults.iter().map(|fault| Finding::fault(Category::Configuration, fault)).collect();
    if let Some(config) = config {
        if faults.is_empty() {
            findings.push(Finding::ok(Category::Configuration, "all settings are known and have values of the right type"));
        }
        findings.extend(run_all_checks(&config, definitions::read(&config, file), pre).await);
    }
    sort_findings(findings)
}

/// Runs all checks with the configuration of the running process, which may differ from what a restart would load.
pub async fn examine_running(config: &Config, file: Option<&Path>) -> Vec<Finding> {
    // Compiling all adapters takes seconds, so keep it off the threads that serve requests.
    let (settings, file) = (config.clone(), file.map(Path::to_owned));
    let loaded = tokio::task::spawn_blocking(move || definitions::read(&settings, file.as_deref())).await;
    match loaded {
        Ok(loaded) => sort_findings(run_all_checks(config, loaded, false).await),
        Err(error) => std::panic::resume_unwind(error.try_into_panic().unwrap_or_else(|_| Box::new("the hub is stopping"))),
    }
}

async fn run_all_checks(config: &Config, loaded: definitions::LoadedDefinitions, pre: bool) -> Vec<Finding> {
    let output = run(checks(config, loaded, pre)).await;
    output.findings.into_iter().chain(clocks::judge(&output.clocks)).chain(workdays(clock::today())).collect()
}

fn sort_findings(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.sort_by(|a, b| {
        (a.category, std::cmp::Reverse(a.status), a.code, &a.message).cmp(&(
            b.category,
            std::cmp::Reverse(b.status),
            b.code,
            &b.message,
        ))
    });
    findings.dedup();
    findings
}

/// Warns if the official holiday calendar of this year, or from November of next year, is missing. Deadlines computed without
/// it may change later.
fn workdays(today: time::Date) -> Option<Finding> {
    let year = workday::missing_notice_year(today)?;
    let message = format!("the workday calendar of {year} is missing, so deadlines use the statutory holidays only");
    let hint =
        format!("create `{year}.toml` in `paths.workdays` from the State Council's November holiday notice, and restart the hub");
    Some(Finding::warn(Category::Configuration, NO_WORKDAYS, message, hint))
}

fn checks(config: &Config, loaded: definitions::LoadedDefinitions, pre: bool) -> Vec<Check> {
    let mut checks = vec![keys::check(config, pre), process::check(), http::check(config, pre), database::check(config, pre)];
    if !pre {
        checks.push(processes::check(config));
    }
    checks.extend([keys::matches_database(config), start::check(config)]);
    checks.extend(http::tls_check(config, pre));
    checks.extend(http::login(config));
    checks.extend(folders::checks(config, pre));
    checks.push(lake_storage::check(config));
    checks.extend(broker::check(config, pre));
    checks.extend(reachability::checks(&loaded.partners));
    checks.extend(sftp::checks(&loaded.partners));
    checks.extend(medical_policy::check(config, &loaded.partners));
    checks.extend(contracts::check(config, &loaded.partners).filter(|_| !pre));
    checks.extend(sources::checks(config, &loaded.adapters));
    checks.extend((!pre).then(|| operations::check(config, &loaded.adapters, &loaded.partners)));
    checks.extend((!pre).then(|| orphaned_state::check(config, &loaded.adapters, &loaded.partners)));
    checks.extend((!pre).then(|| retired::check(config, &loaded.adapters)));
    checks.extend((!pre).then(|| uncovered::check(config)));
    checks.extend((!pre).then(|| agreement_gaps::check(config, &loaded.partners)));
    checks.extend((!pre).then(|| subjects::check(config, &loaded.partners)));
    checks.extend((!pre).then(|| rules::check(config)));
    checks.extend((!pre).then(|| unacknowledged_files::check(config)));
    checks.extend((!pre).then(|| stalled::check(config, &loaded.partners)));
    checks.extend((!pre).then(|| history::check(config)));
    checks.extend((!pre).then(|| history::archive(config)));
    checks.extend((!pre).then(|| history::lake(config)));
    checks.extend((!pre).then(|| missing_lake_rows::check(config, &loaded.partners)));
    checks.extend((!pre).then(|| history::gaps(config)));
    checks.extend((!pre).then(|| roots::check(config)));
    checks.push(pem::check(config, &loaded.partners));
    checks.push(Check::new(Category::Schemas, "schemas, adapters and agreements", 20, std::future::ready(loaded.findings)));
    checks
}

async fn run(checks: Vec<Check>) -> CheckOutput {
    let mut tasks = tokio::task::JoinSet::new();
    for check in checks {
        tasks.spawn(check.run());
    }
    let mut all = CheckOutput::default();
    while let Some(done) = tasks.join_next().await {
        let output = done.unwrap_or_else(|_| panicked());
        all.findings.extend(output.findings);
        all.clocks.extend(output.clocks);
    }
    // If the database is unavailable or outdated, report that once and drop the dozen dependent warnings.
    if all.findings.iter().any(|finding| finding.category == Category::Database && finding.status == Status::Fail) {
        all.findings.retain(|finding| finding.code != CHECK_INCOMPLETE || finding.status == Status::Fail);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A failed or timed-out query must not look like a clean result.
    #[tokio::test]
    async fn a_failed_query_is_reported_unless_the_database_check_fails() {
        let folder = tempfile::tempdir().unwrap();
        let store = db::Store::scratch(folder.path()).await.unwrap();
        store.write("DROP TABLE tally", &[]).await.unwrap();
        let check_for = |file: &str| {
            let url = settings::sqlite::url(&folder.path().join(file));
            Check::with_database(Category::Disk, "the rows", async move {
                history::query_database(
                    &url,
                    |store| async move { store.read("SELECT 1 FROM tally", &[]).await.map(|_| Vec::new()) },
                )
                .await
            })
        };
        let found = run(vec![check_for("hub.db"), check_for("none.db")]).await.findings;
        assert!(found.len() == 1 && found[0].message.starts_with("the rows could not be checked: CH-8002"), "{found:?}");
        let unavailable = Finding::fail(Category::Database, database::UNREACHABLE, "away", "");
        let database = Check::new(Category::Database, "the database", 1, std::future::ready(unavailable.clone()));
        assert_eq!(run(vec![check_for("hub.db"), database]).await.findings, [unavailable]);
    }

    /// Otherwise the check would be missing from the output, and the exit code would be 0.
    #[tokio::test]
    async fn a_check_that_panics_is_reported_as_failed() {
        fn breaks() -> CheckOutput {
            panic!("as a library may")
        }
        let checks = vec![Check::new(Category::Disk, "a", 20, async { breaks() }), Check::local(Category::Disk, "b", breaks)];
        let found = run(checks).await.findings;
        assert!(found.len() == 2 && found.iter().all(|finding| finding.status == Status::Fail), "{found:?}");
    }
}
