//! `civilhub top`: shows live throughput, queue depths and dead letters, from the counters that all processes write to the
//! database.

use std::{io::IsTerminal, process::ExitCode, time::Duration};

use super::{Global, output, serve::stop_signal, trace::format_timestamp};
use runtime::monitor::throughput::{ThroughputReport, compare, take_sample};

const LEASES_PER_LINE: usize = 4;

#[derive(clap::Args)]
pub(super) struct Args {
    /// Print one sample and exit.
    #[arg(long)]
    once: bool,
    /// Seconds between samples. Rates are averaged over this interval.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=3600))]
    interval: u64,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (_, store) = global.store().await?;
    let every = Duration::from_secs(args.interval);
    let mut previous = take_sample(&store, None).await.map_err(|error| error.fault())?;
    let mut stop = std::pin::pin!(stop_signal());
    loop {
        tokio::select! {
            () = &mut stop => return Ok(ExitCode::SUCCESS),
            () = tokio::time::sleep(every) => {}
        }
        let current = take_sample(&store, Some(&previous)).await.map_err(|error| error.fault())?;
        let report = compare(&previous, &current);
        if args.format.is_json() {
            output::json(&report)?;
        } else {
            draw(&report, !args.once);
        }
        if args.once {
            return Ok(ExitCode::SUCCESS);
        }
        output::exit_if_stdout_closed(false);
        previous = current;
    }
}

fn draw(report: &ThroughputReport, clear_screen: bool) {
    if clear_screen && std::io::stdout().is_terminal() {
        // Move the cursor to the top left and clear the screen.
        output::say!("\x1b[H\x1b[J");
    }
    match report.seen_seconds {
        Some(seconds) if seconds <= 5 => output::say!("{}", report.at),
        Some(seconds) => output::say!("{}; no process has counted the queues for {seconds} s", report.at),
        None => output::say!("{}; no process has counted the queues yet", report.at),
    }
    for line in report.roles.iter().filter(|line| line.is_missing()) {
        match line.silent_seconds {
            Some(seconds) => output::say!("no process has the role {}; its last heartbeat was {seconds} s ago", line.role),
            None => output::say!("no process has the role {}", line.role),
        }
    }
    let systems = report
        .systems
        .iter()
        .map(|line| [line.system.clone(), line.rate.to_string(), line.received.to_string(), line.dead.to_string()]);
    output::say!("{}", output::table(["system", "records/s", "received", "dead letters"], systems));
    let queues = report
        .queues
        .iter()
        .map(|line| [line.queue.clone(), line.rate.to_string(), line.messages.to_string(), line.oldest_seconds.to_string()]);
    output::say!("{}", output::table(["queue", "out/s", "messages", "oldest, s"], queues));
    if !report.processes.is_empty() {
        let processes = report.processes.iter().map(|owner| {
            let lines: Vec<String> = owner.leases.chunks(LEASES_PER_LINE).map(|names| names.join(" ")).collect();
            [owner.role.clone(), owner.host.clone(), owner.pid.to_string(), lines.join("\n")]
        });
        output::say!("{}", output::table(["role", "host", "pid", "owns"], processes));
    }
    let systems = report.systems.iter().filter_map(|line| Some((&line.system, line.paused.as_ref()?)));
    let queues = report.queues.iter().filter_map(|line| Some((&line.queue, line.paused.as_ref()?)));
    let cells = systems
        .chain(queues)
        .map(|(name, pause)| [name.clone(), pause.who.clone(), format_timestamp(pause.at), pause.why.clone()]);
    let cells: Vec<[String; 4]> = cells.collect();
    if !cells.is_empty() {
        output::say!("{}", output::table(["paused", "by", "since", "why"], cells));
    }
}
