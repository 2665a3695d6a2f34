//! `civilhub serve [role]`

use std::{process::ExitCode, sync::Arc};

use super::{Global, hangup::Hangup, output};
use crate::roles::{Role, RunningHub};
use control::PauseTarget;
use errors::Faults;
use files::permissions;
use identity::index::IdentityKeys;
use runtime::{
    Hub,
    monitor::restore_detection::{self, MarkerCopies},
    reload::ReloadWatcher,
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// The role that this process runs.
    #[arg(value_enum, default_value = "all")]
    role: Role,
    /// Exit with code 0 when all sources are read and all queues are empty.
    ///
    /// The exit code is 1 if a source is paused, a paused partner has pending deliveries, a file is not readable, or a list,
    /// a reread or the search for lost deliveries keeps failing.
    #[arg(long)]
    once: bool,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    // Listen for SIGHUP before startup, which may take minutes.
    let hangup = (!args.once).then(Hangup::listen);
    if args.once {
        sources::file::use_short_quiet_period();
    }
    let config = global.config()?;
    set_up_process(&config, args.role)?;
    #[cfg(feature = "faults")]
    let _leak = leak();
    let mut watcher = ReloadWatcher::of(&config);
    let hub = Hub::open_with(config, global.config.as_deref(), args.role.compile_mode()).await.map_err(Faults)?;
    warn_of_settings(&hub);
    if args.once && args.role != Role::All && hub.config.bus.kind == settings::BusKind::Embedded {
        tracing::warn!("`--once` waits for the queues of all roles, and on the embedded bus no other process drains them");
    }
    let markers = MarkerCopies::of(&hub);
    Box::pin(restore_detection::at_start(&hub.store, &markers)).await.map_err(|error| Faults(vec![error.fault()]))?;
    let mut running = RunningHub::start(&hub, args.role).await.map_err(Faults)?;
    let rollback_watch = tokio::spawn(restore_detection::watch_for_rollback(hub.store.clone(), markers));
    if let Some(listen) = running.listen {
        tracing::info!(%listen, "the hub is ready");
    }
    let keys = IdentityKeys::of(&hub.keys);
    // Exit immediately if the keys are discarded. A graceful drain would encrypt more data with those keys.
    let discarded = || Box::pin(keys.until_discarded(&hub.store));
    let code = if let Some(mut hangup) = hangup {
        let mut stop = std::pin::pin!(stop_signal());
        loop {
            let changed = tokio::select! {
                () = &mut stop => break,
                fault = discarded() => return Err(fault.into()),
                () = hangup.next() => {
                    if hangup.has_terminal {
                        break;
                    }
                    watcher.force_reload();
                    continue;
                }
                changed = watcher.next(&running.hub) => changed,
            };
            running = Box::pin(running.reload(&changed)).await.map_err(Faults)?;
            if !Arc::ptr_eq(&running.hub.agreements, &changed.agreements) {
                // The changed files were not applied. The log already says which version is running instead.
                continue;
            }
            warn_of_settings(&running.hub);
            log_reload(&watcher);
        }
        ExitCode::SUCCESS
    } else {
        tokio::select! {
            code = Box::pin(run_until_done(&running)) => code,
            fault = discarded() => return Err(fault.into()),
        }
    };
    tracing::info!("the hub is stopping");
    rollback_watch.abort();
    running.stop().await;
    telemetry::export::flush().await;
    Ok(code)
}

/// Sets the umask of this process, starts logging and trace export, and warns if the hub runs as root.
fn set_up_process(config: &settings::Config, role: Role) -> anyhow::Result<()> {
    permissions::set_umask(&config.hub.data, &doctor::lake_folder(config).unwrap_or_default());
    telemetry::log::init(&config.log)?;
    if let Some(fault) = permissions::root_user_warning(&config.hub.data) {
        tracing::warn!(reason = %fault, "the hub runs as root");
    }
    telemetry::export::start(config, role.name())?;
    Ok(())
}

fn log_reload(watcher: &ReloadWatcher) {
    if watcher.is_partial {
        tracing::warn!("changed partner files were reloaded, but adapters and schemas were not");
    } else {
        tracing::info!("changed adapters and partners were reloaded");
    }
}

/// Logs a warning for each setting that has no effect, and for each resource that two partners or adapters share although it
/// must be exclusive. This reaches operators who run neither `civilhub check` nor `civilhub doctor`.
fn warn_of_settings(hub: &Hub) {
    for fault in doctor::ineffective_settings(&hub.config, &hub.adapters, hub.agreements.partners()) {
        tracing::warn!(code = %fault.code, reason = %fault, "a setting has no effect");
    }
    for fault in doctor::shared(&hub.config, &hub.adapters, hub.agreements.partners()) {
        tracing::warn!(code = %fault.code, reason = %fault, "two partners or adapters share a resource that must be exclusive");
    }
}

/// For `serve --once`: waits until the hub can do no more work, and returns success only if no work is unfinished and no source
/// or partner is paused. Handles termination signals explicitly, because PID 1 in a container ignores signals for which it has
/// no handler.
async fn run_until_done(running: &RunningHub) -> ExitCode {
    let unfinished = tokio::select! {
        left = Box::pin(running.finish()) => left,
        code = wait_for_signal() => return ExitCode::from(code),
    };
    // Record the database's position for restore detection, because a short run ends before the next periodic check.
    let _ = Box::pin(restore_detection::was_rolled_back(&running.hub.store, &MarkerCopies::of(&running.hub))).await;
    for fault in &unfinished {
        tracing::error!(code = %fault.code, reason = %fault, "the run ends with unfinished work");
    }
    let paused = running.paused().await;
    for (subject, name) in &paused {
        match subject {
            PauseTarget::Adapter => tracing::warn!(system = %name, "the source is paused, and was not waited for"),
            PauseTarget::Partner => tracing::warn!(partner = %name, "the partner is paused, and was not waited for"),
        }
    }
    if paused.is_empty() && unfinished.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Allocates `CIVILHUB_FAULT_MEMORY` MiB of unused memory, for tests.
#[cfg(feature = "faults")]
fn leak() -> Option<Vec<u8>> {
    let mib: usize = std::env::var("CIVILHUB_FAULT_MEMORY").ok()?.parse().ok()?;
    Some(vec![1; mib << 20])
}

/// Waits for Ctrl-C or SIGTERM. Returns immediately if standard output is closed (`demo | head`), because the user then never
/// saw that the command keeps running.
pub(super) async fn stop_signal() {
    if !output::is_stdout_closed() {
        wait_for_signal().await;
    }
}

/// Waits for Ctrl-C or SIGTERM, and returns the conventional shell exit code: 130 or 143.
async fn wait_for_signal() -> u8 {
    use tokio::signal::unix::{SignalKind, signal};
    match signal(SignalKind::terminate()) {
        Ok(mut terminate) => {
            tokio::select! {
                _ = tokio::signal::ctrl_c() => {}
                _ = terminate.recv() => return 143,
            }
        }
        Err(_) => drop(tokio::signal::ctrl_c().await),
    }
    130
}
