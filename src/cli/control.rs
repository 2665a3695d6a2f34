//! `civilhub adapter pause|resume|read-now`, `civilhub partner pause|resume`: running processes hear of it within seconds.

use std::{
    process::ExitCode,
    time::{Duration, Instant},
};

use super::{Global, output};
use base::config::{Config, keys::Keys};
use store::{
    Store,
    control::{self, Subject},
    process::{self, Process},
};

/// Who acts.
#[derive(clap::Args)]
pub(super) struct By {
    /// Who asks for it; the user of this session if not given.
    #[arg(long)]
    by: Option<String>,
}

impl By {
    pub fn who(&self) -> String {
        self.by.clone().filter(|by| !by.trim().is_empty()).unwrap_or_else(user)
    }
}

/// The user of this session.
pub(super) fn user() -> String {
    let named = |name| std::env::var(name).ok().filter(|user| !user.is_empty());
    ["SUDO_USER", "USER", "LOGNAME"].into_iter().find_map(named).unwrap_or_else(|| "unknown".to_owned())
}

#[derive(clap::Args)]
pub(super) struct Decision {
    /// Name of the system or partner.
    pub name: String,
    /// Why; stands in the ledger and wherever the pause is shown.
    #[arg(long, default_value = "")]
    reason: String,
    #[command(flatten)]
    by: By,
}

/// Pauses something, or lets it go on. `there` fails for a name that the hub does not have; a pause that has outlived its file can
/// be ended all the same.
pub(super) async fn decide(
    global: &Global,
    subject: Subject,
    decision: &Decision,
    pause: bool,
    there: impl Fn(&str) -> anyhow::Result<()>,
) -> anyhow::Result<ExitCode> {
    if pause {
        there(&decision.name)?;
    }
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let (key, name) = (crate::cli::keys_of(&config, &store).await?.ledger, decision.name.as_str());
    let who = decision.by.who();
    let by = (who.as_str(), decision.reason.as_str());
    let done = match pause {
        true => control::pause(&store, &key, subject, name, by).await,
        false => control::resume(&store, &key, subject, name, by).await,
    };
    let text = match (done.map_err(|error| error.fault())?, pause) {
        (true, true) if subject == Subject::Partner => {
            "is paused: running processes stop within seconds; deliveries wait, and queries of a verification until their time runs out"
        }
        (true, true) => "is paused: running processes stop within seconds, and nothing is lost",
        (true, false) => "goes on",
        (false, true) => "was paused already",
        (false, false) => there(name).map(|()| "was not paused")?,
    };
    output::say!("`{name}` {text}");
    Ok(ExitCode::SUCCESS)
}

/// Longest wait for running processes to take up changed files: a few seconds when all is well. A busy one compiles every adapter and
/// has 25 s for its batches; one that was killed is taken for gone within this time.
const TAKEN_UP: Duration = Duration::from_secs(60);
/// After so long the user is told what the command waits for.
const TOLD: Duration = Duration::from_secs(5);

/// Waits until running processes have the adapters and partners that are here. Who has just corrected one of them, and has something
/// sent again, means with it.
pub(super) async fn taken_up(config: &Config, store: &Store, keys: &Keys) -> anyhow::Result<()> {
    if hub::Plans::of_partners(config, keys).is_err() {
        eprintln!(
            "warning: a partner file or a schema has a fault, and its last good version holds; `civilhub check` says which"
        );
    }
    let here = hub::digests(config, keys);
    let (began, mut told) = (Instant::now(), false);
    loop {
        let running = process::routers(process::list(store).await.map_err(|error| error.fault())?, config.bus.kind);
        let behind = |process: &Process| ["adapters", "partners"].iter().any(|part| process.plans.get(*part) != here.get(*part));
        let Some(process) = running.iter().find(|process| behind(process)) else {
            return Ok(());
        };
        if began.elapsed() > TAKEN_UP {
            eprintln!(
                "warning: process {} goes on with other adapters or partners than are here; `civilhub check` and its log say why",
                process.pid
            );
            return Ok(());
        }
        if !told && began.elapsed() > TOLD {
            eprintln!("waiting up to a minute for process {} to take up the adapters and partners that are here", process.pid);
            told = true;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// No process takes an order for a system that is paused, or that it does not connect. A warning only: the order stands, and the
/// one that reads may have other settings.
pub(super) async fn warn_unless_read(config: &Config, store: &Store, system: &str) -> anyhow::Result<()> {
    let systems = &config.hub.systems;
    if !systems.is_empty() && !systems.iter().any(|name| name == system) {
        eprintln!("warning: `hub.systems` does not name `{system}`; a hub with these settings does not read it");
    }
    if control::is_paused(store, Subject::Adapter, system).await.map_err(|error| error.fault())? {
        eprintln!("warning: `{system}` is paused; nothing is read before `civilhub adapter resume {system}`");
    }
    Ok(())
}

/// Has a system read at once.
pub(super) async fn read_now(global: &Global, system: &str) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    warn_unless_read(&config, &store, system).await?;
    control::read_now(&store, system).await.map_err(|error| error.fault())?;
    output::say!("a running hub reads `{system}` now");
    Ok(ExitCode::SUCCESS)
}
