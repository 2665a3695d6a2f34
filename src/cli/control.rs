//! `civilhub adapter pause|resume|read-now` and `civilhub partner pause|resume`. Running processes apply these requests
//! within seconds.

use std::{
    process::ExitCode,
    time::{Duration, Instant},
};

use super::{Global, output};
use control::PauseTarget;
use db::{
    Store,
    process::{self, Process},
};
use settings::{Config, keys::Keys};

/// The `--by` option, which names the operator for the audit log.
#[derive(clap::Args)]
pub(super) struct By {
    /// Name of the person who requests this. Default: the current OS user.
    #[arg(long)]
    by: Option<String>,
}

impl By {
    pub fn operator_name(&self) -> String {
        self.by.clone().filter(|by| !by.trim().is_empty()).unwrap_or_else(user)
    }
}

/// Returns the current OS user from `SUDO_USER`, `USER` or `LOGNAME`, or else "unknown".
pub(super) fn user() -> String {
    let named = |name| std::env::var(name).ok().filter(|user| !user.is_empty());
    ["SUDO_USER", "USER", "LOGNAME"].into_iter().find_map(named).unwrap_or_else(|| "unknown".to_owned())
}

#[derive(clap::Args)]
pub(super) struct Decision {
    /// Name of the system or partner.
    pub name: String,
    /// Reason, recorded in the ledger and shown with the pause.
    #[arg(long, default_value = "")]
    reason: String,
    #[command(flatten)]
    by: By,
}

/// Pauses the adapter or partner named in `decision`, or resumes it if `pause` is false. `ensure_exists` must fail for an
/// unknown name. An existing pause can be lifted even if the adapter or partner file has been removed.
pub(super) async fn set_paused(
    global: &Global,
    subject: PauseTarget,
    decision: &Decision,
    pause: bool,
    ensure_exists: impl Fn(&str) -> anyhow::Result<()>,
) -> anyhow::Result<ExitCode> {
    if pause {
        ensure_exists(&decision.name)?;
    }
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let (key, name) = (crate::cli::load_checked_keys(&config, &store).await?.ledger, decision.name.as_str());
    let operator = decision.by.operator_name();
    let by = (operator.as_str(), decision.reason.as_str());
    let changed = match pause {
        true => control::pause(&store, &key, subject, name, by).await,
        false => control::resume(&store, &key, subject, name, by).await,
    };
    let text = match (changed.map_err(|error| error.fault())?, pause) {
        (true, true) if subject == PauseTarget::Partner => {
            "is paused: running processes stop within seconds. Deliveries are queued, and verification queries wait until \
             their deadline"
        }
        (true, true) => "is paused: running processes stop within seconds, and nothing is lost",
        (true, false) => "is resumed",
        (false, true) => "was already paused",
        (false, false) => ensure_exists(name).map(|()| "was not paused")?,
    };
    output::say!("`{name}` {text}");
    Ok(ExitCode::SUCCESS)
}

/// Timeout for running processes to reload changed files, which normally takes a few seconds. A busy process compiles every
/// adapter and has 25 s to finish its batches. A killed process is detected as gone within this time.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay before the command prints what it is waiting for.
const WAIT_NOTICE_DELAY: Duration = Duration::from_secs(5);

/// Waits until running routers have loaded the local adapter and partner files, and warns on timeout. An operator who
/// corrects a file and then resends records expects the correction to apply.
pub(super) async fn wait_for_reload(config: &Config, store: &Store, keys: &Keys) -> anyhow::Result<()> {
    if runtime::HubDefinitions::of_partners(config, keys).is_err() {
        eprintln!(
            "warning: a partner file or a schema is invalid, so its last valid version applies. `civilhub check` shows the error"
        );
    }
    let local = runtime::digests(config, keys);
    let (began, mut notified) = (Instant::now(), false);
    loop {
        let running = process::routers(process::list(store).await.map_err(|error| error.fault())?, config.bus.kind);
        let is_outdated =
            |process: &Process| ["adapters", "partners"].iter().any(|part| process.plans.get(*part) != local.get(*part));
        let Some(process) = running.iter().find(|process| is_outdated(process)) else {
            return Ok(());
        };
        if began.elapsed() > RELOAD_TIMEOUT {
            eprintln!(
                "warning: process {} is still running with adapters or partners that differ from the local files. See \
                 `civilhub check` and its log for the reason",
                process.pid
            );
            return Ok(());
        }
        if !notified && began.elapsed() > WAIT_NOTICE_DELAY {
            eprintln!("waiting up to a minute for process {} to reload the local adapter and partner files", process.pid);
            notified = true;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Warns if a source system is paused or missing from `hub.systems`, because no process would then act on a request to read it.
/// The request stays valid, since the process that reads the system may have different settings.
pub(super) async fn warn_unless_read(config: &Config, store: &Store, system: &str) -> anyhow::Result<()> {
    let systems = &config.hub.systems;
    if !systems.is_empty() && !systems.iter().any(|name| name == system) {
        eprintln!("warning: `hub.systems` does not include `{system}`, so a hub with these settings does not read it");
    }
    if control::is_paused(store, PauseTarget::Adapter, system).await.map_err(|error| error.fault())? {
        eprintln!("warning: `{system}` is paused, so nothing is read until `civilhub adapter resume {system}`");
    }
    Ok(())
}

/// Asks the running hub to poll a system immediately.
pub(super) async fn read_now(global: &Global, system: &str) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    warn_unless_read(&config, &store, system).await?;
    control::read_now(&store, system).await.map_err(|error| error.fault())?;
    output::say!("a running hub will poll `{system}` now");
    Ok(ExitCode::SUCCESS)
}
