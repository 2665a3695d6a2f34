//! [`ConnectorTarget`]: the part that all connectors share. It sends a batch to a [`Sink`] and isolates rejected records.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use rustc_hash::FxHashSet;
use tokio::sync::Mutex;

use super::{RECORD_REJECTED, Sink, change::Change, layout::Layouts, unavailable};
use dispatcher::webhook::key_held;
use errors::Fault;
use model::{
    agreements::{connector::Connector, partner::Partner},
    event::{Delivery, Outcome, Target},
};
use runtime::Hub;

pub(super) struct ConnectorTarget {
    hub: Arc<Hub>,
    partner: String,
    layouts: Layouts,
    sink: Mutex<Box<dyn Sink>>,
    receipt: &'static str,
    timeout: Duration,
    batch_size: usize,
}

impl ConnectorTarget {
    pub fn new(
        hub: &Arc<Hub>,
        partner: &Partner,
        settings: &Connector,
        layouts: Layouts,
        sink: Box<dyn Sink>,
        batch_size: usize,
    ) -> Self {
        Self {
            hub: Arc::clone(hub),
            partner: partner.slug.clone(),
            layouts,
            sink: Mutex::new(sink),
            receipt: settings.kind.as_str(),
            timeout: settings.server.timeout,
            batch_size,
        }
    }

    /// Writes the deliveries, and appends the outcome of each to `outcomes` until the receiver is unavailable.
    ///
    /// After a rejection the batch is halved until the rejected record is alone. Later records with its key are held back.
    async fn write(&self, batch: &[Delivery], outcomes: &mut Vec<Outcome>) -> Result<(), Fault> {
        let attributes = Arc::new(self.hub.attributes(&self.partner).await.map_err(|error| error.fault())?);
        let changes: Vec<Change> = batch.iter().map(|delivery| Change::new(delivery, &attributes, &self.layouts)).collect();
        let mut sink = self.sink.lock().await;
        let (mut size, mut held) = (changes.len(), FxHashSet::default());
        while outcomes.len() < changes.len() {
            let rest = &changes[outcomes.len()..];
            let free = rest.iter().take(size).take_while(|change| !held.contains(&change.event.partitionkey)).count();
            if free == 0 {
                outcomes.push(Outcome::Refused(key_held()));
                continue;
            }
            let written = tokio::time::timeout(self.timeout, sink.write(&rest[..free])).await;
            match written.unwrap_or_else(|_| Err(unavailable("it did not respond within `timeout`"))) {
                Ok(()) => {
                    outcomes.extend(std::iter::repeat_n(Outcome::Delivered { receipt: self.receipt.to_owned() }, free));
                    size = size.saturating_mul(2);
                }
                Err(fault) if fault.code != RECORD_REJECTED => {
                    sink.disconnect();
                    return Err(fault);
                }
                Err(_) if free > 1 => size = free / 2,
                Err(fault) => {
                    held.insert(&rest[0].event.partitionkey);
                    outcomes.push(Outcome::Refused(fault));
                }
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Target for ConnectorTarget {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        let mut outcomes = Vec::with_capacity(batch.len());
        if let Err(fault) = self.write(batch, &mut outcomes).await {
            let rejected = batch.iter().zip(&outcomes).filter(|(_, outcome)| matches!(outcome, Outcome::Refused(_)));
            let held: FxHashSet<_> = rejected.map(|(delivery, _)| &delivery.event.partitionkey).collect();
            for delivery in &batch[outcomes.len()..] {
                let is_held = held.contains(&delivery.event.partitionkey);
                outcomes.push(if is_held {
                    Outcome::Refused(key_held())
                } else {
                    Outcome::Unavailable { fault: fault.clone(), retry_after: None }
                });
            }
        }
        outcomes
    }

    fn batch_size(&self) -> usize {
        self.batch_size
    }
}
