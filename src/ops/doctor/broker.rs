//! Checks the message broker: connectivity, credentials, capabilities and declared queues.

use std::time::Duration;

use super::{Category::Broker, Check, CheckOutput, Finding, Status, check_incomplete, probe, reachability};
use bus::{
    Queue,
    rabbit::health::{self, BrokerProblem, BrokerWarnings},
};
use errors::Code;
use settings::{BusKind, Config, origin::without_secrets};
use urls::multi_host;

/// The broker cannot be reached.
pub const UNREACHABLE: Code = Code::new(8211);
/// The broker rejects the credentials.
pub const CREDENTIALS: Code = Code::new(8212);
/// The vhost does not exist, or the user has no access to it.
pub const NO_VHOST: Code = Code::new(8213);
/// Some of the hub's queues are missing.
pub const NO_QUEUES: Code = Code::new(8215);
/// The broker blocks publishing because of a memory or disk alarm.
pub const BLOCKED: Code = Code::new(8216);
/// The user lacks permission to declare the hub's queues and exchanges.
pub const NO_PERMISSION: Code = Code::new(8217);
/// The TLS certificates of the broker and the hub are not mutually accepted.
pub const NOT_TRUSTED: Code = Code::new(8218);
/// The broker's maximum message size is too small.
pub const MESSAGE_LIMIT_TOO_LOW: Code = Code::new(8222);
/// The broker's connection or queue limit is reached.
pub const NO_CONNECTION: Code = Code::new(8223);

const TIMEOUT: Duration = Duration::from_secs(8);

pub(super) fn check(config: &Config, pre: bool) -> Vec<Check> {
    if config.bus.kind == BusKind::Embedded {
        return vec![super::embedded::check(config)];
    }
    let (url, prefix) = (config.bus.url.clone(), config.bus.prefix.clone());
    let queues: Vec<Queue> = Queue::records(config.bus.partitions).chain([Queue::Intake, Queue::Dead]).collect();
    let store = (!pre).then(|| config.store_url());
    let mut checks = vec![Check::new(Broker, "the broker", 40, async move {
        let (mut seen, refusing) =
            tokio::join!(Box::pin(inspect_nodes(&url, &prefix, &queues, pre)), Box::pin(rejecting_queues(store.as_deref())));
        let is_held_up = refusing.iter().any(|finding| finding.status == Status::Fail);
        seen.findings.retain(|finding| !is_held_up || finding.status != Status::Ok);
        seen.findings.extend(refusing);
        seen
    })];
    if !multi_host::has_bare_password(&config.bus.url) {
        checks.extend(multi_host::split_hosts(&config.bus.url).iter().filter_map(|url| certificate(url)));
    }
    checks
}

/// Checks each broker node separately. A failing node is only a warning as long as another node works.
async fn inspect_nodes(url: &str, prefix: &str, queues: &[Queue], pre: bool) -> CheckOutput {
    let nodes = multi_host::split_hosts(url);
    let results =
        futures_util::future::join_all(nodes.iter().map(|node| health::check_broker(node, prefix, queues, TIMEOUT))).await;
    let status = if results.iter().any(Result::is_ok) { Status::Warn } else { Status::Fail };
    let (mut findings, mut serving) = (Vec::new(), None);
    for (node, result) in nodes.iter().zip(&results) {
        let shown = without_secrets(node);
        match result {
            Ok(warnings) => {
                serving = Some((node, warnings.queues.len()));
                findings.extend(node_findings(&shown, warnings, pre));
            }
            Err(problem) => {
                let (code, hint) = advice(problem);
                findings.push(Finding::new(Broker, status, code, format!("`{shown}`: {problem}"), hint));
            }
        }
    }
    // Check one node only, because the queue limit applies to the whole vhost.
    if let Some((node, needed @ 1..)) = serving
        && let Some(capacity) = health::queue_capacity(node, prefix, needed, TIMEOUT).await
    {
        let message = format!("the vhost allows {capacity} more queues, but the hub needs {needed}");
        findings.retain(|finding| finding.status != Status::Ok);
        findings.push(Finding::fail(Broker, NO_CONNECTION, message, bus::RAISE_LIMIT));
    }
    findings.into()
}

/// Reports the broker queues that reject messages, as the hub's processes noted in the database at the URL `store`. The queues
/// cannot be probed, because a test message would reach the receiver.
async fn rejecting_queues(store: Option<&str>) -> Vec<Finding> {
    let Some(url) = store else { return Vec::new() };
    match db::process::rejecting_queues(url, TIMEOUT).await {
        Ok(refusals) => refusals.into_iter().map(|queues| Finding::fault(Broker, &bus::Error::Queue(queues).fault())).collect(),
        Err(error) => vec![check_incomplete(Broker, "queues that reject messages", &error)],
    }
}

/// Builds the findings for a reachable broker node, whose URL without secrets is `shown`. With `pre` (before installation),
/// missing queues are fine.
fn node_findings(shown: &str, warnings: &BrokerWarnings, pre: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !pre && !warnings.queues.is_empty() {
        let message = format!("{} queues are missing: {}", warnings.queues.len(), warnings.queues.join(", "));
        let hint = "they are declared when a role next starts. If the hub is running, find out who deleted them";
        findings.push(Finding::warn(Broker, NO_QUEUES, message, hint));
    }
    // Only a warning: most records are a few kilobytes, so the limit may never be reached.
    if warnings.rejects_large {
        let message =
            format!("`{shown}`: the broker rejects messages of 4 MiB, so records above its size limit become dead letters");
        let hint = "set `max_message_size = 16777216` or more in `rabbitmq.conf` of each node";
        findings.push(Finding::warn(Broker, MESSAGE_LIMIT_TOO_LOW, message, hint));
    }
    if findings.is_empty() {
        findings.push(Finding::ok(Broker, format!("`{shown}` is reachable and supports all features that the hub needs")));
    }
    findings
}

fn advice(problem: &BrokerProblem) -> (Code, &'static str) {
    match problem {
        BrokerProblem::Url => (
            UNREACHABLE,
            "write `bus.url` as `amqp://user:password@host:5672/vhost`, with several nodes as `host1:5672,host2:5672`. \
             Write the vhost `/` as `%2f`, and percent-encode `#`, `/` and `?` in the password",
        ),
        BrokerProblem::File(_) => (NOT_TRUSTED, "provide a PEM file that the hub's user can read"),
        BrokerProblem::Unusable(_) => (UNREACHABLE, multi_host::FIX_URL_HINT),
        BrokerProblem::Certificate(_) => (
            NOT_TRUSTED,
            "set the broker's CA file, as in `amqps://host:5671/vhost?cacertfile=/etc/civilhub/ca.pem`, and use the host \
             name in its certificate",
        ),
        BrokerProblem::Unreachable => (
            UNREACHABLE,
            "check the host and port in `bus.url`, that the broker is running, and that no network policy blocks the \
                 connection",
        ),
        BrokerProblem::Credentials => (
            CREDENTIALS,
            "check the user and password in `bus.url` (CIVILHUB__BUS__URL). `guest` can only connect from the broker's own \
             machine",
        ),
        BrokerProblem::Vhost => (
            NO_VHOST,
            "create the vhost (`rabbitmqctl add_vhost`), give the user access (`rabbitmqctl set_permissions`), or correct \
             its name in `bus.url`",
        ),
        BrokerProblem::Limit => (NO_CONNECTION, bus::RAISE_LIMIT),
        BrokerProblem::Permission => (NO_PERMISSION, "rabbitmqctl set_permissions -p VHOST USER '.*' '.*' '.*'"),
        BrokerProblem::Blocked => (
            BLOCKED,
            "give the broker more memory or disk space. `rabbitmqctl status` shows the alarm. No data is lost in the \
                 meantime",
        ),
    }
}

/// Returns the check of the broker's TLS certificate, if the URL uses `amqps`.
fn certificate(url: &str) -> Option<Check> {
    let target = reachability::probe_target(&url::Url::parse(url).ok().filter(|url| url.scheme() == "amqps")?, 5671)?;
    Some(Check::new(super::Category::Certificate, "the broker's certificate", 20, async move {
        let addresses = probe::resolve(&target).await.unwrap_or_default();
        let probed = probe::probe_server(&target, &addresses).await.unwrap_or_default();
        CheckOutput::from(
            probed
                .certificate
                .map(|validity| crate::pem::check_validity(&validity, "the broker"))
                .into_iter()
                .collect::<Vec<_>>(),
        )
    }))
}
