//! `civilhub tap <queue> [--masked]`

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::Path,
    process::ExitCode,
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use super::{Global, audit, output};
use bus::{
    Queue,
    embedded::{EmbeddedBus, copy},
    rabbit::tap,
};
use errors::Fault;
use model::clock;
use outbox::tap::Tap;
use settings::{BusKind, Config};

/// How often the copies of new deliveries are read.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(clap::Args)]
pub(super) struct Args {
    /// Queue name: `records.<n>`, `deliver.<partner>` or `dead`.
    queue: String,
    /// Show only the structure of records, with their values masked.
    #[arg(long)]
    masked: bool,
    /// Stop after this many messages.
    #[arg(long, default_value_t = 10)]
    count: usize,
    /// Stop after this time. Applies to RabbitMQ, where only newly arriving messages are shown.
    #[arg(long = "for", default_value = "30s", value_parser = time)]
    time: Duration,
}

fn time(text: &str) -> Result<Duration, String> {
    clock::duration(text).ok_or_else(|| "not a duration such as 500ms, 20s or 5m".to_owned())
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let config = global.config()?;
    let queue = Queue::parse(&args.queue).ok_or_else(no_such_queue)?;
    if !args.masked
        && let Err(error) = Box::pin(audit_queue_access(global, &args.queue)).await
    {
        // Only warn, because operators inspect queues during database outages and on machines that reach only the broker.
        output::print_stderr(format_args!("warning: this access could not be recorded in the ledger: {error}"));
    }
    let mut shown = 0;
    match config.bus.kind {
        _ if matches!(queue, Queue::Deliver(_)) => shown = Box::pin(tap_outbox(global, &queue, &args)).await?,
        BusKind::Embedded => {
            for message in peek_embedded(&config, &queue, args.count).await?.ok_or_else(no_such_queue)? {
                show(&message.0, &message.1, args.masked);
                shown += 1;
            }
        }
        BusKind::Rabbitmq => {
            let on_ready = || announce(&args.queue);
            let print = |id: &str, body: bytes::Bytes| show(id, &body, args.masked);
            let tapped = tap::tap(&config.bus.url, &config.bus.prefix, &queue, args.count, args.time, on_ready, print);
            shown = tapped.await.map_err(|error| error.fault())?;
        }
    }
    eprintln!("{shown} messages");
    Ok(ExitCode::SUCCESS)
}

fn announce(queue: &str) {
    eprintln!("showing messages that arrive in `{queue}` from now on");
}

/// Shows the messages of a delivery queue, and returns their number. As for the other queues, these are the waiting ones in
/// embedded mode and the arriving ones on RabbitMQ.
async fn tap_outbox(global: &Global, queue: &Queue, args: &Args) -> anyhow::Result<usize> {
    let (config, store) = global.store().await?;
    let keys = super::load_checked_keys(&config, &store).await?;
    let is_sampled = db::repository::queue_depths(&store).await?.iter().any(|sample| sample.queue == args.queue);
    if !is_sampled && !outbox::depths(&store).await?.contains_key(&args.queue) {
        return Err(no_such_queue().into());
    }
    let print = |messages: Vec<(String, bytes::Bytes)>, limit: usize| {
        messages.iter().take(limit).for_each(|(id, body)| show(id, body, args.masked));
        messages.len().min(limit)
    };
    let mut shown = 0;
    if config.bus.kind == BusKind::Embedded {
        shown = print(outbox::tap::peek(&store, &keys, queue, args.count).await?, args.count);
    } else {
        let (tap, began) = (Tap::start(&store, &keys, queue).await?, Instant::now());
        announce(&args.queue);
        while shown < args.count && began.elapsed() < args.time {
            tokio::time::sleep(POLL_INTERVAL).await;
            shown += print(tap.take().await?, args.count - shown);
        }
        tap.stop().await?;
    }
    store.close().await;
    Ok(shown)
}

fn no_such_queue() -> Fault {
    Fault::new(output::NOT_FOUND, "there is no such queue")
        .expected("records.<n>, deliver.<partner> or dead")
        .hint("`civilhub top` lists the queues")
}

/// Records in the audit log who is about to see a queue's records unmasked.
async fn audit_queue_access(global: &Global, queue: &str) -> anyhow::Result<()> {
    let (config, store) = global.store().await?;
    let keys = super::load_checked_keys(&config, &store).await?;
    let access = audit::DataAccess { kind: "queue", subjects: &[queue], system: "", dataset: "", reason: queue };
    let recorded = audit::record_access(&store, &keys, &access).await;
    store.close().await;
    Ok(recorded?)
}

fn show(id: &str, body: &[u8], masked: bool) {
    let message = match (masked, serde_json::from_slice::<Value>(body)) {
        (true, Ok(event)) => dead_letters::masked(body, event.get("specversion").is_some(), &[]),
        (false, Ok(event)) => event,
        (_, Err(_)) => json!(format!("{} bytes that are not JSON", body.len())),
    };
    output::say!("{}", json!({ "id": id, "message": message }));
    output::exit_if_stdout_closed(false);
}

/// The ids and bodies of queued messages, or `None` if the queue does not exist.
type QueuedMessages = Option<Vec<(String, bytes::Bytes)>>;

/// Reads the queued messages of the embedded bus. It reads from a copy if a running hub has locked the folder, or if the
/// folder belongs to another user. Opening a bus creates files, and the hub could not write to files created by root, for
/// example.
async fn peek_embedded(config: &Config, queue: &Queue, count: usize) -> anyhow::Result<QueuedMessages> {
    copy::sweep(&config.hub.data);
    let folder = config.bus_dir();
    if !folder.is_dir() {
        let fault = Fault::new(output::NO_STORE, format!("there is no bus at `{}`", folder.display()));
        return Err(fault.hint("pass the data folder of a hub with --data").into());
    }
    let is_locked = fs::File::open(folder.join("lock")).is_ok_and(|lock| lock.try_lock().is_err());
    let is_ours = fs::metadata(&folder).is_ok_and(|folder| folder.uid() == rustix::process::geteuid().as_raw());
    if is_ours && !is_locked {
        return Ok(peek(&folder, queue, count).await?);
    }
    let copy_dir = copy::copy_path(&config.hub.data);
    let mut result =
        Err(Fault::new(output::NO_STORE, "the bus could not be copied").hint("try again when it is less busy, or stop the hub"));
    // Retry, because the hub keeps writing and a copy may be inconsistent.
    for _ in 0..5 {
        if let Ok((bus, _lock)) = copy::make(&folder, &copy_dir) {
            result = peek(&bus, queue, count).await;
        }
        let _ = fs::remove_dir_all(&copy_dir);
        if result.is_ok() {
            break;
        }
    }
    Ok(result?)
}

async fn peek(folder: &Path, queue: &Queue, count: usize) -> Result<QueuedMessages, Fault> {
    use bus::Bus;
    let bus = EmbeddedBus::open(folder).map_err(|error| error.fault())?;
    let messages = bus.peek(queue, count).await.map_err(|error| error.fault());
    let exists = bus.has(queue);
    bus.close().await;
    let messages = messages?.into_iter().map(|message| (message.id, message.body));
    Ok(exists.then(|| messages.collect()))
}
