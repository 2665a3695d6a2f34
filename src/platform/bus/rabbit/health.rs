//! Broker health check: reachability, login, required features and permissions, and the presence of the queues.

use std::time::Duration;

use lapin::{
    BasicProperties, ExchangeKind,
    options::{
        BasicPublishOptions, ConfirmSelectOptions, ExchangeDeclareOptions, ExchangeDeleteOptions, ExchangeUnbindOptions,
        QueueDeclareOptions,
    },
    types::{AMQPValue, FieldTable},
};

use super::{
    connect_settings::{BrokerUrlError, ConnectSettings},
    live::{LiveConnection, connect, with_timeout},
    topology::Names,
};
use crate::{Error, Queue, is_limit};
use urls::multi_host;

/// How long to wait after a test message for a blocked broker to report that.
const BLOCKED_NOTICE_WAIT: Duration = Duration::from_millis(500);
/// The message size in bytes that the broker should accept. A source row may have 1 MiB and grows as JSON.
const LARGE: usize = 4 << 20;

/// A problem that makes the broker unusable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BrokerProblem {
    #[error("the URL is not of the form `amqp://user:password@host:port/vhost`")]
    Url,
    #[error("the file that `{0}` names cannot be read")]
    File(&'static str),
    #[error("its URL is unusable: {0}")]
    Unusable(&'static str),
    #[error("its certificate was rejected: {0}")]
    Certificate(String),
    #[error("it is unreachable")]
    Unreachable,
    #[error("authentication failed: wrong user or password")]
    Credentials,
    #[error("it has no such vhost, or the user has no access to it")]
    Vhost,
    #[error("the connection limit of the vhost or the user is reached")]
    Limit,
    #[error("the user may not declare, write and read exchanges and queues in the vhost")]
    Permission,
    #[error("it is not accepting messages: it is low on memory or disk space")]
    Blocked,
}

/// Lesser problems of a broker that is otherwise usable.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct BrokerWarnings {
    /// Names of the missing queues.
    pub queues: Vec<String>,
    /// The broker rejects a message of 4 MiB.
    pub rejects_large: bool,
}

/// Checks that the broker at `url` is reachable, grants the hub's permissions and accepts
/// messages, using one temporary exchange. Returns warnings about missing `queues` and a low message size limit. `limit` is the
/// timeout of each request.
///
/// # Errors
/// The problem that makes the broker unusable.
pub async fn check_broker(url: &str, prefix: &str, queues: &[Queue], limit: Duration) -> Result<BrokerWarnings, BrokerProblem> {
    let settings = ConnectSettings::new(url, "civilhub doctor".to_owned(), limit, limit).map_err(|error| match error {
        BrokerUrlError::Url | BrokerUrlError::Password => BrokerProblem::Url,
        BrokerUrlError::File(key) => BrokerProblem::File(key),
    })?;
    let (live, _blocked) = connect(&settings, 0, true).await.map_err(|error| classify_connect_error(&error))?;
    let result = examine(&live, &Names::new(prefix), queues, limit).await;
    live.close().await;
    result
}

/// Returns how many more queues the vhost allows, or `None` if it allows `wanted` more or the probe fails. AMQP does not expose
/// `max-queues`, so it is probed with exclusive queues that end with the connection. `limit` is the timeout of each request.
pub async fn queue_capacity(url: &str, prefix: &str, wanted: usize, limit: Duration) -> Option<usize> {
    let settings = ConnectSettings::new(url, "civilhub doctor".to_owned(), limit, limit).ok()?;
    let (live, _blocked) = connect(&settings, 0, true).await.ok()?;
    let capacity = count_declarable_queues(&live, &Names::new(prefix).queue(&Queue::Dead), wanted, limit).await;
    live.close().await;
    capacity
}

async fn count_declarable_queues(live: &LiveConnection, prefix: &str, wanted: usize, limit: Duration) -> Option<usize> {
    let channel = live.channel().await.ok()?;
    for count in 0..wanted {
        let name = format!("{prefix}.doctor-{}-{count}", std::process::id());
        let options = QueueDeclareOptions { exclusive: true, ..QueueDeclareOptions::default() };
        // Override the vhost's default queue type, because only classic queues can be exclusive.
        let mut arguments = FieldTable::default();
        arguments.insert("x-queue-type".into(), AMQPValue::LongString("classic".into()));
        if let Err(error) = with_timeout(limit, channel.queue_declare(name.as_str().into(), options, arguments)).await {
            return is_limit(&error.to_string()).then_some(count);
        }
    }
    None
}

/// Classifies a connection error by its text. The broker's messages have not changed in ten years.
fn classify_connect_error(error: &Error) -> BrokerProblem {
    let text = error.to_string();
    if let Some(reason) = multi_host::certificate_rejection(&text) {
        BrokerProblem::Certificate(reason.to_owned())
    } else if let Some(reason) = multi_host::explain_tls_error(&text) {
        BrokerProblem::Unusable(reason)
    } else if is_limit(&text) {
        BrokerProblem::Limit
    } else if text.contains("ACCESS_REFUSED") || text.contains("Login was refused") {
        BrokerProblem::Credentials
    } else if text.contains("vhost") || text.contains("NOT_ALLOWED") {
        BrokerProblem::Vhost
    } else {
        BrokerProblem::Unreachable
    }
}

async fn examine(
    live: &LiveConnection,
    names: &Names,
    queues: &[Queue],
    limit: Duration,
) -> Result<BrokerWarnings, BrokerProblem> {
    let mut missing = Vec::new();
    for queue in queues {
        // Use a new channel each time, because a passive declare of a missing queue closes it.
        let channel = live.channel().await.map_err(|_| BrokerProblem::Unreachable)?;
        let options = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
        let name = names.queue(queue);
        if with_timeout(limit, channel.queue_declare(name.as_str().into(), options, FieldTable::default())).await.is_err() {
            missing.push(queue.name());
        }
    }
    may_write_and_read(live, &names.queue(&Queue::Dead), limit).await?;
    for exchange in [names.records(), names.deliver()] {
        may_publish(live, &exchange, limit).await?;
    }
    let rejects_large = probe_publishing(live, &names.queue(&Queue::Dead), limit).await?;
    Ok(BrokerWarnings { queues: missing, rejects_large })
}

/// Checks the user's read and write permissions on `dead`, the name of the dead-letter queue and exchange, by removing a
/// binding that does not exist. This changes nothing, but the broker first requires write access to the queue and read access
/// to the exchange.
async fn may_write_and_read(live: &LiveConnection, dead: &str, limit: Duration) -> Result<(), BrokerProblem> {
    let channel = live.channel().await.map_err(|_| BrokerProblem::Unreachable)?;
    is_allowed(&with_timeout(limit, channel.queue_unbind(dead.into(), dead.into(), "doctor".into(), FieldTable::default())).await)
}

/// Checks the broker user's permissions on `exchange`, which the hub publishes to, and fails if they are missing. It asks to
/// remove a binding that does not exist, which changes nothing but makes the broker check them. `limit` is the request's
/// timeout.
async fn may_publish(live: &LiveConnection, exchange: &str, limit: Duration) -> Result<(), BrokerProblem> {
    let channel = live.channel().await.map_err(|_| BrokerProblem::Unreachable)?;
    let (options, arguments) = (ExchangeUnbindOptions::default(), FieldTable::default());
    is_allowed(
        &with_timeout(limit, channel.exchange_unbind(exchange.into(), exchange.into(), "doctor".into(), options, arguments))
            .await,
    )
}

fn is_allowed(result: &Result<(), Error>) -> Result<(), BrokerProblem> {
    match result {
        Err(Error::Refused(text)) if text.starts_with("ACCESS_REFUSED") => Err(BrokerProblem::Permission),
        _ => Ok(()),
    }
}

/// Declares a temporary exchange, publishes an unroutable test message and checks that the broker is not
/// blocked. Returns whether the broker rejects a message of 4 MiB.
async fn probe_publishing(live: &LiveConnection, prefix: &str, limit: Duration) -> Result<bool, BrokerProblem> {
    let channel = live.channel().await.map_err(|_| BrokerProblem::Unreachable)?;
    let name = format!("{prefix}.doctor-{}", std::process::id());
    let kind = ExchangeKind::Direct;
    let options = ExchangeDeclareOptions { auto_delete: true, ..ExchangeDeclareOptions::default() };
    let declared =
        with_timeout(limit, channel.exchange_declare(name.as_str().into(), kind, options, FieldTable::default())).await;
    declared.map_err(|error| match error {
        Error::Refused(_) => BrokerProblem::Permission,
        _ => BrokerProblem::Unreachable,
    })?;
    let sent = channel.basic_publish(
        name.as_str().into(),
        "".into(),
        BasicPublishOptions::default(),
        b"doctor",
        BasicProperties::default(),
    );
    let _ = tokio::time::timeout(limit, sent).await;
    tokio::time::sleep(BLOCKED_NOTICE_WAIT).await;
    if live.is_blocked() {
        return Err(BrokerProblem::Blocked);
    }
    let rejects_large = rejects_large_message(live, &name, limit).await;
    let _ = with_timeout(limit, channel.exchange_delete(name.as_str().into(), ExchangeDeleteOptions::default())).await;
    Ok(rejects_large)
}

/// Returns whether the broker rejects a 4 MiB message to `exchange` as too large. AMQP does not expose `max_message_size`, so
/// it is probed on a separate channel, which the broker may close.
async fn rejects_large_message(live: &LiveConnection, exchange: &str, limit: Duration) -> bool {
    let Ok(channel) = live.channel().await else { return false };
    let body = vec![0_u8; LARGE];
    let sent = async {
        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        let (options, properties) = (BasicPublishOptions::default(), BasicProperties::default());
        channel.basic_publish(exchange.into(), "".into(), options, &body, properties).await?.await
    };
    let result = with_timeout(limit, sent).await;
    matches!(result, Err(Error::Refused(text)) if text.contains("message size"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error texts are those of RabbitMQ 3.10 and 4.2.
    #[test]
    fn limit_is_not_reported_as_a_missing_vhost_or_permission() {
        let refused = |text: &str| Error::Refused(text.to_owned());
        for text in [
            "NOT_ALLOWED - access to vhost 'v' refused for user 'hub': connection limit (1) is reached",
            "NOT_ALLOWED - connection refused for user 'hub': user connection limit (0) is reached",
        ] {
            assert_eq!(classify_connect_error(&refused(text)), BrokerProblem::Limit);
        }
        assert_eq!(
            classify_connect_error(&refused("NOT_ALLOWED - access to vhost 'v' refused for user 'hub'")),
            BrokerProblem::Vhost
        );
        let queues = refused("PRECONDITION_FAILED - cannot declare queue 'dead': queue limit in vhost 'v' (3) is reached");
        assert!(queues.fault().to_string().contains("list_vhost_limits"));
    }

    #[test]
    fn unusable_key_is_not_reported_as_an_unreachable_broker() {
        for (text, expected) in [
            ("no items found", "encrypted"),
            ("base64 decode error: InvalidCharacter(45)", "encrypted"),
            ("keys may not be consistent: KeyMismatch", "does not match"),
            ("Too many open files in system (os error 23)", "is unreachable"),
        ] {
            let problem = classify_connect_error(&Error::Unreachable(format!("IO error: {text}")));
            assert!(problem.to_string().contains(expected), "{text}: {problem}");
        }
    }
}
