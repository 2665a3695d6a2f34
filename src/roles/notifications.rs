//! The jobs of the `deliver` role that notify officers and forward the audit log.

use ::notifications::{channel::Channel, schedule, syslog::Forwarder};

use super::RunningHub;

impl RunningHub {
    /// Starts one job for each notification channel and one for syslog. Invalid settings are logged, and deliveries continue.
    pub(super) fn start_notifications(&mut self) {
        for channel in Channel::all(&self.hub.config) {
            match channel {
                Ok(channel) => {
                    self.spawn_job("notifications", move |hub, cancel| schedule::run(hub.store.clone(), channel.clone(), cancel));
                }
                Err(error) => tracing::error!(%error, "skipping a notification channel: its settings are invalid"),
            }
        }
        match Forwarder::of(&self.hub.config) {
            Ok(Some(forwarder)) => self.spawn_job("syslog", move |hub, cancel| {
                forwarder.clone().run(hub.store.clone(), hub.process.host.clone(), cancel)
            }),
            Ok(None) => {}
            Err(error) => tracing::error!(%error, "the audit log is not forwarded: its settings are invalid"),
        }
    }
}
