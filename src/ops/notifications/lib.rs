//! Sends counts of alerts and deadlines to officers' chat robots, and forwards the audit log to syslog.

pub mod channel;
mod repository;
pub mod schedule;
mod summary;
pub mod syslog;

use errors::Fault;
use settings::Config;

/// Returns the errors in `[notifications]` and `[syslog]`.
pub fn settings_errors(config: &Config) -> Vec<Fault> {
    let channels = channel::Channel::all(config).into_iter().filter_map(Result::err);
    channels.chain(syslog::Forwarder::of(config).err()).collect()
}
