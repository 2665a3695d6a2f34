//! Resends missed deliveries and records the outcome of each.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::{
    decide::{Decision, ObjectStates},
    missed::{MissedDelivery, resolve_objects},
    repository::{self, SearchCounts},
};
use adapter::spec::{self, AdapterSpec, SourceKind};
use bus::{
    Message,
    send::{self, Ordered, PublishOutcome},
};
use db::Error;
use dead_letters::{DeadLetter, State};
use disputes::withdraw;
use errors::{Code, Fault};
use identity::stewardship::{SYSTEM, notify};
use ledger::{Entry, Kind, arrival, chain::append_shared, outstanding};
use model::{
    agreements::{Agreements, Outgoing},
    clock,
    event::Event,
};
use runtime::Hub;
use targets::identity_subscribers;

/// A delivery was lost with the queue that held it, and the hub has no copy of the record.
pub const LOST: Code = Code::new(5306);

pub(super) async fn resend_missed(hub: &Hub, mut missed: Vec<MissedDelivery>, cancel: &CancellationToken) -> Result<(), Error> {
    if missed.is_empty() {
        return Ok(());
    }
    resolve_objects(hub, &mut missed).await?;
    let states = ObjectStates::load(hub, &missed).await?;
    let (mut resendable, mut superseded, mut lost) = (Vec::new(), Vec::new(), Vec::new());
    for delivery in missed {
        match states.decide(&delivery) {
            Decision::Resend(event) => resendable.push((delivery, *event)),
            Decision::Superseded => superseded.push(delivery),
            Decision::Lost => lost.push(delivery),
        }
    }
    let (deliveries, events): (Vec<MissedDelivery>, Vec<Event>) = resendable.into_iter().unzip();
    let deletions = events.iter().filter(|event| event.is_deletion()).count();
    if deletions > 0 {
        tracing::warn!(records = deletions, "deletes are resent with their subject but without their key fields");
    }
    let with_persons = hub.router().with_persons(events).await?;
    let (mut messages, mut sent) = (Vec::new(), Vec::<MissedDelivery>::new());
    for (delivery, (event, _)) in deliveries.into_iter().zip(with_persons) {
        // A delete must name the subject that the partner holds, even if it has moved to pseudonyms since.
        let is_old_delete = event.is_deletion() && !delivery.is_opaque;
        let old_delete =
            is_old_delete.then(|| hub.agreements.delete_source_subject(&delivery.to, &delivery.purpose, &event, clock::today()));
        match old_delete.flatten().or_else(|| copy_of(&hub.agreements, &event, &delivery.to, &delivery.purpose)) {
            Some(copy) => {
                let message = Message::delivery(&copy.subscription, &copy.delivery, &copy.event);
                // Only the latest version of each object is sent, so one round is enough.
                messages.push(Ordered { message, order: 0, round: 0 });
                sent.push(delivery);
            }
            None => lost.push(delivery),
        }
    }
    // Do this last, to keep the time between checking for later changes and publishing short.
    let mut changes = Box::pin(rebuild_key_changes(hub, &lost)).await?;
    for delivery in std::mem::take(&mut lost) {
        let rebuilt = match &delivery.dispute {
            Some(id) => {
                readable(Box::pin(withdraw::rebuild_withdrawal(&hub.disputes(), &hub.agreements, id, &delivery.to)).await)?
            }
            None => changes.remove(delivery.delivery.as_str()).map(Some),
        };
        match rebuilt {
            Some(Some(message)) => {
                // These messages all describe the current state, so their order does not matter.
                messages.push(Ordered { message, order: 0, round: 0 });
                sent.push(delivery);
            }
            Some(None) => superseded.push(delivery),
            None => lost.push(delivery),
        }
    }
    publish(hub, messages, sent, superseded, lost, cancel).await
}

/// Builds the delivery of `event` that the receiver `to` may get today, or `None` if no agreement allows it. For a delete, it
/// first tries the agreement with `purpose`, the purpose of the original delivery, because a rebuilt delete has no record
/// content to select an agreement by.
fn copy_of(agreements: &Agreements, event: &Event, to: &str, purpose: &str) -> Option<Outgoing> {
    let today = clock::today();
    let same_purpose = if event.is_deletion() { agreements.for_purpose(to, purpose, event, today) } else { None };
    same_purpose.or_else(|| agreements.outgoing(event, today).into_iter().find(|copy| copy.subscription.as_str() == to))
}

/// Publishes `messages`, which repeat the deliveries in `sent`, then stores the outcome of the `sent`, `superseded` and `lost`
/// deliveries. A message too large for the bus counts as lost. Stores nothing if publishing is cancelled.
async fn publish(
    hub: &Hub,
    mut messages: Vec<Ordered>,
    mut sent: Vec<MissedDelivery>,
    superseded: Vec<MissedDelivery>,
    mut lost: Vec<MissedDelivery>,
    cancel: &CancellationToken,
) -> Result<(), Error> {
    loop {
        let (limit, remaining) = match send::publish(hub.bus.as_ref(), messages, cancel).await {
            PublishOutcome::All => return record_outcomes(hub, &sent, &superseded, &lost).await,
            PublishOutcome::Stopped => return Ok(()),
            PublishOutcome::TooLarge { limit, remaining } => (limit, remaining),
        };
        // Oversized messages count as lost. The router reports the reason when the source is reread.
        let large: BTreeSet<String> = remaining.iter().filter(|one| !one.fits(limit)).map(|one| one.message.id.clone()).collect();
        lost.extend(sent.extract_if(.., |one| large.contains(one.delivery.as_str())));
        messages = remaining.into_iter().filter(|one| one.fits(limit)).collect();
    }
}

/// Rebuilds the person merge and split notifications among the `lost` deliveries from the person index, because the hub keeps
/// no copy of them. Returns the messages by delivery ID.
async fn rebuild_key_changes(hub: &Hub, lost: &[MissedDelivery]) -> Result<BTreeMap<String, Message>, Error> {
    let events: BTreeSet<String> =
        lost.iter().filter(|one| one.stub.system_name() == SYSTEM).map(|one| one.stub.id.as_str().to_owned()).collect();
    if events.is_empty() {
        return Ok(BTreeMap::new());
    }
    let entitled = identity_subscribers::entitled_partners(hub).await?;
    Ok(readable(notify::lost_notifications(&hub.store, &events, &entitled).await)?.unwrap_or_default())
}

/// Converts an error about an unreadable archive or stored copy into `Ok(None)`, and passes other results through. The affected
/// delivery then becomes a dead letter, and the search for other lost deliveries continues.
fn readable<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error @ Error::Incompatible(_)) if !error.is_infrastructure_error() => Ok(None),
        result => result.map(Some),
    }
}

/// Records what became of deliveries that were lost from the bus, in the audit log and reconciliation, in one transaction.
/// Those in `sent` were resent and stay outstanding. Those in `superseded` have a later version and become discarded dead
/// letters. Those in `lost` could not be resent and become parked (unresolved) dead letters.
async fn record_outcomes(
    hub: &Hub,
    sent: &[MissedDelivery],
    superseded: &[MissedDelivery],
    lost: &[MissedDelivery],
) -> Result<(), Error> {
    let mut tx = hub.store.begin().await?;
    let dead_letters: Vec<DeadLetter> = superseded
        .iter()
        .map(|one| dead_letter(hub, one, State::Discarded))
        .chain(lost.iter().map(|one| dead_letter(hub, one, State::Parked)))
        .collect();
    let filed = dead_letters::file(&mut tx, &hub.keys, &dead_letters).await?;
    let is_new = |one: &&MissedDelivery| filed.ids.contains(&dead_letters::dead_letter_id(&one.stub, "deliver", &one.to));
    let (superseded, lost): (Vec<&MissedDelivery>, Vec<&MissedDelivery>) =
        (superseded.iter().filter(is_new).collect(), lost.iter().filter(is_new).collect());
    outstanding::add(&mut tx, &superseded.iter().chain(&lost).map(|one| (one.to.as_str(), -1)).collect::<Vec<_>>()).await?;
    let changes = superseded.iter().map(|one| (&one.stub, (-1, 0))).chain(lost.iter().map(|one| (&one.stub, (0, 1))));
    arrival::add(&mut tx, &changes.collect::<Vec<arrival::Change<'_>>>()).await?;
    let occurrences: Vec<&str> = superseded.iter().map(|one| one.stub.occurrence.as_str()).collect();
    arrival::mark_superseded_if_closed(&mut tx, &occurrences).await?;
    let entry = |kind: Kind, one: &MissedDelivery| {
        let body = json!({ "subscription": one.to, "delivery": one.delivery, "occurrence": one.stub.occurrence, "reason": "no queue had it" });
        Entry::of(kind, &one.stub, body)
    };
    let entries = sent.iter().map(|one| entry(Kind::Replayed, one));
    let entries = entries.chain(superseded.iter().map(|one| entry(Kind::Superseded, one)));
    let entries: Vec<Entry> = entries.chain(lost.iter().map(|one| entry(Kind::Parked, one))).collect();
    append_shared(&hub.keys.ledger, &mut tx, "astray", &entries).await?;
    let mut counts: BTreeMap<&str, SearchCounts> = BTreeMap::new();
    sent.iter().for_each(|one| counts.entry(&one.to).or_default().sent += 1);
    superseded.iter().for_each(|one| counts.entry(&one.to).or_default().superseded += 1);
    lost.iter().for_each(|one| counts.entry(&one.to).or_default().lost += 1);
    repository::add_search_counts(&mut tx, &counts).await?;
    tx.commit().await
}

/// Builds a dead letter in `state` for a delivery that was lost with its queue. For `Discarded`, its error says that the
/// receiver gets a later version of the record. Any other state gets a hint for recovering the record. The dead letter has no
/// body, and therefore cannot be replayed.
fn dead_letter(hub: &Hub, missed: &MissedDelivery, state: State) -> DeadLetter {
    let system = missed.stub.system_name();
    let fault = match state {
        State::Discarded => {
            Fault::new(LOST, "the delivery was lost with its queue, but the receiver gets a later version of the record")
        }
        _ => Fault::new(LOST, "the delivery was lost with its queue, and the hub has no copy of the record").hint(recovery_hint(
            system,
            missed.dispute.is_none() && has_source(&hub.adapters, &hub.config.paths.adapters, system),
        )),
    };
    DeadLetter::of_event(&missed.stub, "deliver", &missed.to, state, vec![fault], &[])
}

/// Returns whether the hub can read the records of `system` again from their source. Returns `false` if its loaded adapter
/// receives HTTP pushes, or if it has no adapter, as for records created by the hub or submitted by partners. An adapter that
/// is not in `loaded` only has to exist in `folder`.
fn has_source(loaded: &[Arc<AdapterSpec>], folder: &Path, system: &str) -> bool {
    match loaded.iter().find(|adapter| adapter.slug.as_str() == system) {
        Some(adapter) => adapter.kind != SourceKind::HttpPush,
        None => spec::is_adapter(&folder.join(system)),
    }
}

fn recovery_hint(system: &str, can_reread: bool) -> &'static str {
    if system == SYSTEM {
        "a late merge or split can corrupt the receiver's data. Discard the dead letter, ask the receiver to drop the key \
         changes that it has stored, then send it the current person keys with `civilhub partner backfill <partner>`"
    } else if can_reread {
        "reread the source and deliver its records: `civilhub adapter reread <system> --deliver`"
    } else {
        "the record was created by the hub or pushed to it, so there is no source to reread. Notify the receiver by other \
         means, then discard the dead letter"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The partner never had the record under the first agreement in the file, so that agreement's purpose would be wrong.
    #[test]
    fn a_resent_delete_keeps_its_original_purpose() {
        let (dir, mut text) =
            (tempfile::tempdir().unwrap(), "slug = 'bank'\nname = 'x'\n[transport]\nkind = 'mailbox'\n".to_owned());
        for (purpose, sex) in [("audit", 1), ("payroll", 2)] {
            text.push_str(&format!(
                "[[agreement]]\nid = '{purpose}'\ndataset = 'person'\npurpose = '{purpose}'\nlegal_basis = 'x'\nvalid_from = '2017-07-01'\n\
                 valid_to = '2099-12-31'\ndivisions = ['22']\nwhere = {{ sex = '{sex}' }}\nfields = {{ sex = 'plain' }}\n"
            ));
        }
        std::fs::write(dir.path().join("bank.toml"), text).unwrap();
        let agreements = Agreements::load(dir.path(), &model::agreements::keys::AgreementKeys::new([7; 32])).unwrap();
        let deletion = Event { kind: "person.delete".to_owned(), ..Event::new("tekun", "w1".into(), "person", json!({})) };
        let purposes = ["payroll", "given-up"].map(|purpose| copy_of(&agreements, &deletion, "bank", purpose).unwrap().purpose);
        assert_eq!(purposes, ["payroll", "audit"]);
    }

    /// An unavailable archive must not abort the search for other deliveries.
    #[test]
    fn unreadable_data_fails_only_its_own_delivery() {
        let unavailable = Fault::new(ledger::archive::ARCHIVE_UNAVAILABLE, "away");
        std::assert_matches!(readable::<()>(Err(Error::Incompatible(Box::new(unavailable)))), Ok(None));
        assert!(readable::<()>(Err(Error::Unreachable("away".to_owned()))).is_err());
    }

    /// `adapter reread` cannot recover records that were created by the hub or pushed to it.
    #[test]
    fn the_hint_suggests_reread_only_for_readable_sources() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../adapters");
        let loaded = ["funeral", "hotline"].map(|name| Arc::new(AdapterSpec::load(&folder.join(name)).unwrap()));
        let rereads = |system: &str| recovery_hint(system, has_source(&loaded, &folder, system)).contains("adapter reread");
        assert_eq!(["funeral", "tekun"].map(rereads), [true; 2]);
        assert_eq!(["person-index", "community-services", "settlement", "hotline", "a-partner"].map(rereads), [false; 5]);
        assert!(recovery_hint("person-index", false).contains("partner backfill"));
        assert!(!recovery_hint("funeral", false).contains("adapter reread"));
    }
}
