//! Delivery into a partner's own database, broker or spreadsheet files.
//!
//! The router has already applied the partner's agreements, and the dispatcher handles retries, pauses and receipts. Each
//! connector only implements [`Sink`], which writes one batch of [`Change`]s.

use std::sync::Arc;

use async_trait::async_trait;

use errors::{Code, Fault};
use model::{
    agreements::{
        connector::{Connector, ConnectorKind},
        partner::Partner,
    },
    event::Target,
};
use runtime::Hub;

mod amqp;
mod change;
#[cfg(feature = "kafka")]
mod kafka;
pub mod layout;
mod repository;
mod server;
mod spreadsheet;
pub mod sql;
mod target;

use change::Change;
use layout::Layouts;
pub use repository::delete_sheets_before;

/// The settings of a connector cannot work.
pub const INVALID_SETTINGS: Code = Code::new(6400);
/// The partner's server cannot be reached, or failed.
pub const UNAVAILABLE: Code = Code::new(6401);
/// The partner's server rejected the login.
pub const LOGIN_REJECTED: Code = Code::new(6402);
/// The table, topic, exchange or folder is missing, or the hub may not write to it.
pub const NO_DESTINATION: Code = Code::new(6403);
/// The partner's server rejected one record.
pub const RECORD_REJECTED: Code = Code::new(6404);

/// A partner's server or folder. It connects on first use, and again after a failure.
#[async_trait]
trait Sink: Send {
    /// Writes `changes` in order, and returns once the receiver has stored all of them. A batch may be written again.
    ///
    /// # Errors
    /// [`RECORD_REJECTED`] if the receiver rejects some of the changes. Any other code means that it is unavailable. No error
    /// contains a message of the server, which may quote personal data.
    async fn write(&mut self, changes: &[Change]) -> Result<(), Fault>;

    /// Drops the connection, whose state is unknown after a timeout or a failure.
    fn disconnect(&mut self);
}

/// Checks a connector's settings without connecting.
///
/// # Errors
/// The URL or another setting is invalid or unsafe.
pub fn check(settings: &Connector) -> Result<(), Fault> {
    match &settings.kind {
        ConnectorKind::Spreadsheet(files) => spreadsheet::Folder::new(&settings.server, files).map(drop),
        _ => server_sink(settings, &Layouts::default()).map(drop),
    }
}

/// Creates the delivery target for a partner's connector, without connecting.
///
/// # Errors
/// See [`check`].
pub fn open(hub: &Arc<Hub>, partner: &Partner, settings: &Connector) -> Result<Box<dyn Target>, Fault> {
    let layouts = Layouts::of(partner, &hub.registry);
    let (sink, batch_size): (Box<dyn Sink>, usize) = match &settings.kind {
        ConnectorKind::Spreadsheet(files) => {
            let folder = spreadsheet::Folder::new(&settings.server, files)?;
            (
                Box::new(spreadsheet::SpreadsheetSink {
                    hub: Arc::clone(hub),
                    partner: partner.slug.clone(),
                    settings: files.clone(),
                    folder,
                }),
                4_096,
            )
        }
        _ => (server_sink(settings, &layouts)?, 1_024),
    };
    Ok(Box::new(target::ConnectorTarget::new(hub, partner, settings, layouts, sink, batch_size)))
}

fn server_sink(Connector { server, kind }: &Connector, layouts: &Layouts) -> Result<Box<dyn Sink>, Fault> {
    match kind {
        ConnectorKind::Sql(settings) => Ok(Box::new(sql::SqlSink::new(server, settings, layouts)?)),
        ConnectorKind::Amqp(settings) => Ok(Box::new(amqp::AmqpSink::new(server, settings)?)),
        #[cfg(feature = "kafka")]
        ConnectorKind::Kafka(settings) => Ok(Box::new(kafka::KafkaSink::new(server, settings)?)),
        _ => Err(missing_feature(kind.as_str())),
    }
}

fn missing_feature(feature: &str) -> Fault {
    Fault::new(INVALID_SETTINGS, format!("this build has no support for `{feature}`"))
        .hint(format!("build with `--features {feature}`"))
}

fn unavailable(reason: &str) -> Fault {
    Fault::new(UNAVAILABLE, format!("the partner's server is unavailable: {reason}"))
        .hint("check `url`, the network, and that the server is running")
}

fn login_rejected() -> Fault {
    Fault::new(LOGIN_REJECTED, "the partner's server rejected the login").hint("check the user in `url`, and `password`")
}
