//! Voids delivery files whose upload was never confirmed.
//!
//! Such a file may have arrived anyway: an upload can continue after its timeout, and the hub can crash before recording it.
//! The ledger entries that it would need are therefore stored in place of its bytes, and are written if the partner ever
//! responds to the file.

use serde_json::{Value, json};

use super::FileTarget;
use crate::repository;
use db::Error;
use errors::Code;
use ledger::{Entry, Kind, chain};
use model::{
    clock,
    event::{Event, stored_id},
};

/// Error code: a delivery file was voided, but may have arrived.
const VOIDED: Code = Code::new(6915);

/// A pending ledger entry: event ID, system, book date, dataset and body. It has no personal data, so it is not encrypted.
type PendingLedgerEntry = (String, String, String, String, Value);

impl FileTarget {
    /// Voids (abandons) the partner's delivery files that have no confirmed upload and contain a record that the agreements no
    /// longer permit. Checks only files built on another day or before this target was opened.
    pub(super) async fn drop_outdated(&self) -> Result<(), Error> {
        for file in repository::stale_files(&self.hub.store, &self.partner, self.opened).await? {
            let Some(bytes) = self.bytes(&file).await? else { continue };
            if self.is_outdated(&bytes) {
                let proofs: Vec<PendingLedgerEntry> =
                    events(&bytes).flatten().map(|event| self.proof(&file.name, &event)).collect();
                self.void(&file.name, &proofs).await?;
            }
        }
        Ok(())
    }

    /// Returns whether the delivery file `bytes` must not be sent as it is. That is so if it contains an invalid event, or a
    /// record that today's sharing agreements forbid or allow only in reduced form.
    pub(super) fn is_outdated(&self, bytes: &[u8]) -> bool {
        let permit = |event: &Event| self.hub.agreements.permit(&self.partner.as_str().into(), event, clock::today());
        events(bytes).any(|event| !matches!(event.as_ref().map(permit), Some(Ok(None))))
    }

    fn proof(&self, name: &str, event: &Event) -> PendingLedgerEntry {
        let body = json!({ "delivery": event.deliveryid, "occurrence": event.occurrence.as_str(), "purpose": event.purpose,
            "receipt": name, "subscription": self.partner });
        let entry = Entry::of(Kind::Delivered, event, body);
        (entry.event_id, entry.system, entry.bookdate, entry.dataset, entry.body)
    }

    /// Voids (abandons) a delivery file that has no confirmed upload. Its deliveries are still on the bus and go into a new
    /// file. `proofs` are stored as the audit log entries to write if the file turns out to have arrived.
    pub(super) async fn void(&self, name: &str, proofs: &[PendingLedgerEntry]) -> Result<(), Error> {
        let proofs = json!(proofs).to_string();
        let mut tx = self.hub.store.begin().await?;
        if !repository::void_file(&mut tx, name, proofs).await? {
            return Ok(());
        }
        tx.commit().await?;
        tracing::warn!(subscription = %self.partner, code = %VOIDED, file = name, "voided a file that may have reached the partner");
        Ok(())
    }

    /// If the delivery file `name` was voided (abandoned without a confirmed upload), writes its deliveries to the audit log as
    /// delivered, exactly once. Called when the partner responds to the file, which proves that it arrived.
    pub(super) async fn prove_if_void(&self, name: &str) -> Result<(), Error> {
        let Some(stored) = repository::void_proofs(&self.hub.store, name).await? else { return Ok(()) };
        let proofs: Vec<PendingLedgerEntry> = serde_json::from_str(&stored).unwrap_or_default();
        let entry = |(event_id, system, bookdate, dataset, body): PendingLedgerEntry| Entry {
            kind: Kind::Delivered,
            event_id,
            system,
            bookdate,
            dataset,
            body,
        };
        let entries: Vec<Entry> = proofs.into_iter().map(entry).collect();
        let mut tx = self.hub.store.begin().await?;
        if !repository::clear_void_proofs(&mut tx, name).await? {
            return Ok(());
        }
        chain::append_shared(&self.hub.keys.ledger, &mut tx, "files", &entries).await?;
        tx.commit().await?;
        tracing::error!(subscription = %self.partner, code = %VOIDED, file = name, "a voided file has reached the partner");
        Ok(())
    }
}

/// Parses each line of a delivery file as an event, with its `id` converted back to the hub's stored form and its `sequence`
/// set to 0. Skips lines that are not JSON objects, and yields `None` for an object that is not a valid event.
fn events(bytes: &[u8]) -> impl Iterator<Item = Option<Event>> {
    bytes.split(|byte| *byte == b'\n').filter_map(|line| {
        let Ok(Value::Object(mut event)) = serde_json::from_slice(line) else { return None };
        // The file has `id` and `sequence` in their delivered forms, and the ledger needs the stored ID.
        let id = stored_id(event.get("id").and_then(Value::as_str).unwrap_or_default()).to_owned();
        event.insert("id".to_owned(), id.into());
        event.insert("sequence".to_owned(), 0.into());
        Some(serde_json::from_str::<Event>(&Value::Object(event).to_string()).ok())
    })
}
