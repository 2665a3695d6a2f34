//! `civilhub demo`: runs the hub with a simulated province and stub systems in one process.

mod summary;
mod welcome;

use std::{
    fs::{File, TryLockError},
    io::IsTerminal,
    path::Path,
    process::ExitCode,
    time::{Duration, Instant},
};

use indicatif::{ProgressBar, ProgressStyle};
use tokio_util::sync::CancellationToken;

use super::{Global, output, serve, trial};
use crate::{
    demo::{activity, bank, province, sources},
    roles::{Role, RunningHub},
};
use bus::STORAGE;
use db::Store;
use errors::{Code, Fault, Faults};
use files::permissions;
use runtime::{Hub, depths};
use settings::Config;
use summary::summary;

/// The demo could not write the simulated data or start its stub systems.
const DEMO: Code = Code::new(1007);

/// The number of deliveries that the stub bank rejects in a live demo.
const REJECTED_DELIVERIES: usize = 2;

#[derive(clap::Args)]
pub(super) struct Args {
    /// Number of persons in the simulated province.
    #[arg(long, default_value_t = 600)]
    persons: u64,
    /// Random seed. The same seed generates the same province.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print a full report when everything is delivered, and exit. Exit code 0, or 1 if reconciliation finds a gap.
    #[arg(long)]
    once: bool,
    /// Print the full report and keep running, without simulating further records, verifications and settlements.
    #[arg(long, conflicts_with = "once")]
    idle: bool,
}

impl Args {
    /// Returns whether the demo keeps simulating work for a visitor of the console.
    fn is_live(&self) -> bool {
        !self.once && !self.idle
    }
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let mut config = trial::config_with_partners(global, "data/demo").await?;
    // Let a visitor explore the whole console with one account.
    config.console.separate_duties = false;
    permissions::set_umask(&config.hub.data, &doctor::lake_folder(&config).unwrap_or_default());
    // Lock before writing anything. A second demo would otherwise write its own stub bank into the first demo's partner
    // files.
    let _lock = lock(&config.hub.data)?;
    let log = config.hub.data.join("demo.log");
    telemetry::log::init_into(&config.log, File::create(&log).map_err(|error| failed(&error))?)?;
    let dir = config.hub.data.join("province");
    write_province(&dir, &args).await?;
    let cancel = CancellationToken::new();
    start_stubs(&mut config, &dir, if args.is_live() { REJECTED_DELIVERIES } else { 0 }, &cancel).await?;
    if args.is_live() {
        activity::start_banks(&mut config).await.map_err(|error| failed(&error))?;
    }
    if args.once && std::env::var_os("CIVILHUB__HTTP__LISTEN").is_none() {
        // Use a free port, so that a `--once` run does not conflict with a running demo.
        config.http.listen = "127.0.0.1:0".to_owned();
    }
    province::copy_to_inbox(&dir, &config.inbox()).map_err(|error| failed(&error))?;
    let hub = Hub::open(config, global.config.as_deref()).await.map_err(Faults)?;
    let running = RunningHub::start(&hub, Role::All).await.map_err(Faults)?;
    let started = Instant::now();
    push_and_drain(&running, &dir).await?;
    if args.is_live() {
        Box::pin(activity::seed(&hub)).await?;
        welcome::print_totals(&hub, started.elapsed()).await?;
    } else {
        summary(&running, started.elapsed(), &dir).await?;
    }
    output::say!("\nLog file: {}", log.display());
    if !args.once {
        welcome::print_links(&running);
        tokio::select! {
            () = serve::stop_signal() => {}
            never = simulate_activity(&running), if args.is_live() => match never {},
        }
    }
    // Check the reconciliation. Empty queues do not prove delivery, because a damaged bus is also empty.
    let lines = if args.once { ledger::books::confirmed_books(&hub.store, None).await } else { Ok(Vec::new()) };
    cancel.cancel();
    running.stop().await;
    let has_gap = lines.map_err(|error| error.fault())?.iter().any(|line| line.gap != 0);
    if has_gap {
        eprintln!("error: reconciliation found a gap: see `civilhub books --data {}`", output::shell_quote(&hub.config.hub.data));
    }
    Ok(output::exit_code_for(has_gap))
}

/// Locks the data folder for this process until the returned file is dropped.
fn lock(data: &Path) -> Result<File, Fault> {
    let unusable = |error: &dyn std::fmt::Display| {
        Fault::new(STORAGE, format!("the data folder cannot be used: {error}")).in_file(data.display().to_string())
    };
    std::fs::create_dir_all(data).map_err(|error| unusable(&error))?;
    let file = File::create(data.join(trial::DEMO_LOCK)).map_err(|error| unusable(&error))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            Err(unusable(&"another demo has it open").hint("one process may use a data folder at a time"))
        }
        Err(TryLockError::Error(error)) => Err(unusable(&error)),
    }
}

/// Simulates further work until the future is dropped. An error ends the simulation, but not the hub.
async fn simulate_activity(running: &RunningHub) -> std::convert::Infallible {
    if let Err(error) = Box::pin(activity::run(&running.hub, &base_url(running))).await {
        eprintln!("warning: the simulation has stopped: {error}");
    }
    std::future::pending().await
}

fn base_url(running: &RunningHub) -> String {
    running.listen.map(|listen| format!("http://{listen}")).unwrap_or_default()
}

fn failed(error: &dyn std::fmt::Display) -> Fault {
    Fault::new(DEMO, error.to_string()).hint("pass an empty folder with --data")
}

async fn write_province(dir: &Path, args: &Args) -> anyhow::Result<()> {
    eprintln!("writing the exports of a province of {} persons (seed {}) …", args.persons, args.seed);
    let bar = bar(args.persons, "{spinner} {pos}/{len} persons");
    province::write(dir, args.persons, args.seed, &|done| bar.set_position(done))
        .await
        .map_err(|error| Faults(error.faults()))?;
    bar.finish_and_clear();
    Ok(())
}

/// Starts the stub systems and the stub bank, and adds their URLs and secrets to the configuration.
async fn start_stubs(config: &mut Config, dir: &Path, rejections: usize, cancel: &CancellationToken) -> anyhow::Result<()> {
    let bank = bank::start(&config.hub.data.join("bank"), rejections, cancel.clone()).await.map_err(|error| failed(&error))?;
    let (mocks, mut values) = sources::start(dir).await.map_err(|error| Faults(error.faults()))?;
    values.push(("BANK_JLBANK_SECRET".to_owned(), bank::SECRET.to_owned()));
    values.push(("INTERNET_PLUS_TOKEN".to_owned(), "demo-mailbox-token-of-internet-plus".to_owned()));
    for (name, value) in values {
        config.env.entry(name).or_insert(value);
    }
    config.paths.partners = bank::partners(&config.paths.partners, &config.hub.data, bank).map_err(|error| failed(&error))?;
    let keep = cancel.clone();
    tokio::spawn(async move {
        keep.cancelled().await;
        drop(mocks);
    });
    Ok(())
}

/// Sends the simulated data of the source systems that push over HTTP to the running hub, and shows progress until all records
/// have been processed.
async fn push_and_drain(running: &RunningHub, dir: &Path) -> anyhow::Result<()> {
    let base = base_url(running);
    let push = sources::push(dir, &base, &running.hub.adapters);
    let watch = show_flow(running);
    tokio::pin!(push, watch);
    let pushed = tokio::select! {
        pushed = &mut push => pushed,
        never = &mut watch => match never {},
    };
    pushed.map_err(|error| Faults(error.faults()))?;
    tokio::select! {
        () = running.wait_until_drained() => Ok(()),
        never = &mut watch => match never {},
    }
}

/// Prints record counts and the number of queued messages until the future is dropped: as a live line on a terminal, otherwise
/// as a new line every five seconds.
async fn show_flow(running: &RunningHub) -> std::convert::Infallible {
    let live = std::io::stderr().is_terminal();
    let spinner = bar(0, "{spinner} {msg}");
    let started = Instant::now();
    loop {
        let (counted, done) = totals(&running.hub.store).await;
        let waiting: u64 = depths(&running.hub).await.values().sum();
        let line = format!(
            "{counted} records received, {done} done, {waiting} messages on the bus, {:.0} s",
            started.elapsed().as_secs_f32()
        );
        if live {
            spinner.set_message(line)
        } else {
            eprintln!("{line}")
        }
        tokio::time::sleep(Duration::from_millis(if live { 300 } else { 5_000 })).await;
    }
}

async fn totals(store: &Store) -> (i64, i64) {
    let lines = ledger::books::books(store, None, 0).await.unwrap_or_default();
    lines
        .iter()
        .fold((0, 0), |(received, done), line| (received + line.received, done + line.received - line.in_flight - line.gap))
}

fn bar(length: u64, template: &str) -> ProgressBar {
    let bar = ProgressBar::new(length);
    bar.set_style(ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}
