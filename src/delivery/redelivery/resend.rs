//! Sends missed deliveries again, and writes down what became of each.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::{
    missed::{Missed, name},
    way::{Known, Way},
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

pub(super) async fn take_care(hub: &Hub, mut missed: Vec<Missed>, cancel: &CancellationToken) -> Result<(), Error> {
    if missed.is_empty() {
        return Ok(());
    }
    name(hub, &mut missed).await?;
    let known = Known::of(hub, &missed).await?;
    let (mut again, mut past, mut lost) = (Vec::new(), Vec::new(), Vec::new());
    for one in missed {
        match known.way(&one) {
            Way::Again(event) => again.push((one, *event)),
            Way::Past => past.push(one),
            Way::Lost => lost.push(one),
        }
    }
    let (ones, events): (Vec<Missed>, Vec<Event>) = again.into_iter().unzip();
    let deletions = events.iter().filter(|event| event.is_deletion()).count();
    if deletions > 0 {
        tracing::warn!(records = deletions, "deletions are sent again with their subject and without their key fields");
    }
    let named = hub.router().with_persons(events).await?;
    let (mut messages, mut sent) = (Vec::new(), Vec::<Missed>::new());
    for (one, (event, _)) in ones.into_iter().zip(named) {
        // A delete must name the subject that the partner holds, even if it has moved to pseudonyms since.
        let is_old_delete = event.is_deletion() && !one.is_opaque;
        let old_delete =
            is_old_delete.then(|| hub.agreements.delete_source_subject(&one.to, &one.purpose, &event, clock::today()));
        match old_delete.flatten().or_else(|| copy_of(&hub.agreements, &event, &one.to, &one.purpose)) {
            Some(copy) => {
                let message = Message::delivery(&copy.subscription, &copy.delivery, &copy.event);
                // Of an object only its latest version goes: one round.
                messages.push(Ordered { message, order: 0, round: 0 });
                sent.push(one);
            }
            None => lost.push(one),
        }
    }
    // Last, so that little time lies between the look at later changes and the publish.
    let mut changes = Box::pin(changes_of_keys(hub, &lost)).await?;
    for one in std::mem::take(&mut lost) {
        let made = match &one.dispute {
            Some(id) => readable(Box::pin(withdraw::rebuild_withdrawal(&hub.disputes(), &hub.agreements, id, &one.to)).await)?,
            None => changes.remove(one.delivery.as_str()).map(Some),
        };
        match made {
            Some(Some(message)) => {
                // All of them are true today, in any order.
                messages.push(Ordered { message, order: 0, round: 0 });
                sent.push(one);
            }
            Some(None) => past.push(one),
            None => lost.push(one),
        }
    }
    publish(hub, messages, [sent, past, lost], cancel).await
}

/// A deletion that is made anew has no record to choose an agreement by: it keeps its purpose, as long as the partner has that.
fn copy_of(agreements: &Agreements, event: &Event, to: &str, purpose: &str) -> Option<Outgoing> {
    let today = clock::today();
    let kept = if event.is_deletion() { agreements.for_purpose(to, purpose, event, today) } else { None };
    kept.or_else(|| agreements.outgoing(event, today).into_iter().find(|copy| copy.subscription.as_str() == to))
}

/// Publishes the messages of those that are `sent`, and writes down what became of all.
async fn publish(
    hub: &Hub,
    mut messages: Vec<Ordered>,
    [mut sent, past, mut lost]: [Vec<Missed>; 3],
    cancel: &CancellationToken,
) -> Result<(), Error> {
    loop {
        let (limit, left) = match send::publish(hub.bus.as_ref(), messages, cancel).await {
            PublishOutcome::All => return write_down(hub, &sent, &past, &lost).await,
            PublishOutcome::Stopped => return Ok(()),
            PublishOutcome::TooLarge { limit, left } => (limit, left),
        };
        // The router says why when the source is read again.
        let large: BTreeSet<String> = left.iter().filter(|one| !one.fits(limit)).map(|one| one.message.id.clone()).collect();
        lost.extend(sent.extract_if(.., |one| large.contains(one.delivery.as_str())));
        messages = left.into_iter().filter(|one| one.fits(limit)).collect();
    }
}

/// The hub keeps no copy of a merge or split, but the person index can make it again. By delivery id.
async fn changes_of_keys(hub: &Hub, lost: &[Missed]) -> Result<BTreeMap<String, Message>, Error> {
    let events: BTreeSet<String> =
        lost.iter().filter(|one| one.stands.system_name() == SYSTEM).map(|one| one.stands.id.as_str().to_owned()).collect();
    if events.is_empty() {
        return Ok(BTreeMap::new());
    }
    let entitled = identity_subscribers::entitled_partners(hub).await?;
    Ok(readable(notify::again(&hub.store, &events, &entitled).await)?.unwrap_or_default())
}

/// None where the archive or a copy cannot be read: that becomes a dead letter, and the search for all others goes on.
fn readable<T>(made: Result<T, Error>) -> Result<Option<T>, Error> {
    match made {
        Err(error @ Error::Unfit(_)) if !error.is_infrastructure_error() => Ok(None),
        made => made.map(Some),
    }
}

/// Ledger, books and dead letters, in one transaction. What was sent again is owed as before.
async fn write_down(hub: &Hub, sent: &[Missed], past: &[Missed], lost: &[Missed]) -> Result<(), Error> {
    let mut tx = hub.store.begin().await?;
    let letters: Vec<DeadLetter> = past
        .iter()
        .map(|one| letter(hub, one, State::Discarded))
        .chain(lost.iter().map(|one| letter(hub, one, State::Parked)))
        .collect();
    let filed = dead_letters::file(&mut tx, &hub.keys, &letters).await?;
    let is_new = |one: &&Missed| filed.ids.contains(&dead_letters::letter_id(&one.stands, "deliver", &one.to));
    let (past, lost): (Vec<&Missed>, Vec<&Missed>) = (past.iter().filter(is_new).collect(), lost.iter().filter(is_new).collect());
    outstanding::add(&mut tx, &past.iter().chain(&lost).map(|one| (one.to.as_str(), -1)).collect::<Vec<_>>()).await?;
    let changes = past.iter().map(|one| (&one.stands, (-1, 0))).chain(lost.iter().map(|one| (&one.stands, (0, 1))));
    arrival::add(&mut tx, &changes.collect::<Vec<arrival::Change<'_>>>()).await?;
    let overtaken: Value = past.iter().map(|one| json!([one.stands.occurrence])).collect();
    let sql = "UPDATE arrival SET state = 'superseded' WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) AND open = 0";
    tx.execute(sql, &[(&overtaken).into()]).await?;
    let entry = |kind: Kind, one: &Missed| {
        let body = json!({ "subscription": one.to, "delivery": one.delivery, "occurrence": one.stands.occurrence, "reason": "no queue had it" });
        Entry::of(kind, &one.stands, body)
    };
    let entries = sent.iter().map(|one| entry(Kind::Replayed, one));
    let entries = entries.chain(past.iter().map(|one| entry(Kind::Superseded, one)));
    let entries: Vec<Entry> = entries.chain(lost.iter().map(|one| entry(Kind::Parked, one))).collect();
    append_shared(&hub.keys.ledger, &mut tx, "astray", &entries).await?;
    let mut counts: BTreeMap<&str, [i64; 3]> = BTreeMap::new();
    let all = sent.iter().map(|one| (one, 0)).chain(past.iter().map(|one| (*one, 1))).chain(lost.iter().map(|one| (*one, 2)));
    all.for_each(|(one, column)| counts.entry(&one.to).or_default()[column] += 1);
    let rows: Value = counts.iter().map(|(to, [sent, past, lost])| json!([to, sent, past, lost])).collect();
    let sql = "INSERT INTO astray (subscription, at, sent, past, lost) SELECT value ->> 0, $2, CAST(value ->> 1 AS BIGINT), \
               CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE true \
               ON CONFLICT (subscription) DO UPDATE SET at = excluded.at, sent = astray.sent + excluded.sent, \
               past = astray.past + excluded.past, lost = astray.lost + excluded.lost";
    tx.execute(sql, &[(&rows).into(), clock::millis().into()]).await?;
    tx.commit().await
}

/// Without a body: it cannot go again as it is.
fn letter(hub: &Hub, one: &Missed, state: State) -> DeadLetter {
    let system = one.stands.system_name();
    let fault = match state {
        State::Discarded => {
            Fault::new(LOST, "the delivery was lost with its queue; its receiver gets a later version of the record")
        }
        _ => Fault::new(LOST, "the delivery was lost with its queue, and the hub has no copy of the record")
            .hint(cure(system, one.dispute.is_none() && has_source(&hub.adapters, &hub.config.paths.adapters, system))),
    };
    DeadLetter::of_event(&one.stands, "deliver", &one.to, state, vec![fault], &[])
}

/// Whether a system can be read again. What the hub makes and what partners hand in has no adapter; one that this process has not
/// loaded lies in the `folder`.
fn has_source(loaded: &[Arc<AdapterSpec>], folder: &Path, system: &str) -> bool {
    match loaded.iter().find(|one| one.slug.as_str() == system) {
        Some(one) => one.kind != SourceKind::HttpPush,
        None => spec::is_adapter(&folder.join(system)),
    }
}

fn cure(system: &str, is_in_source: bool) -> &'static str {
    if system == SYSTEM {
        "a merge or split that comes late can do harm: discard the dead letter, have the receiver forget the changes that it keeps, \
         then send it the person keys of today with `civilhub partner backfill <partner>`"
    } else if is_in_source {
        "read the source again and deliver what it has: `civilhub adapter reread <system> --deliver`"
    } else {
        "the hub made it or was sent it, and has no source to read: tell the receiver by other means, then discard the dead letter"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It came for the purpose of the first agreement in the file, under which the partner never had the record.
    #[test]
    fn a_deletion_goes_again_for_its_own_purpose() {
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

    /// Each search ended at a merge whose person had rows in a part of the archive that was away, before any record went again.
    #[test]
    fn what_cannot_be_read_stops_only_itself() {
        let away = Fault::new(ledger::archive::ARCHIVE_UNAVAILABLE, "away");
        std::assert_matches!(readable::<()>(Err(Error::Unfit(Box::new(away)))), Ok(None));
        assert!(readable::<()>(Err(Error::Unreachable("away".to_owned()))).is_err());
    }

    /// The command ended with "there is no adapter `person-index`", or `settlement`; of what was pushed it brought nothing.
    #[test]
    fn only_a_source_is_read_again() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../adapters");
        let loaded = ["funeral", "hotline"].map(|name| Arc::new(AdapterSpec::load(&folder.join(name)).unwrap()));
        let rereads = |system: &str| cure(system, has_source(&loaded, &folder, system)).contains("reread");
        assert_eq!(["funeral", "tekun"].map(rereads), [true; 2]);
        assert_eq!(["person-index", "community-services", "settlement", "hotline", "a-partner"].map(rereads), [false; 5]);
        assert!(cure("person-index", false).contains("partner backfill"));
        assert!(!cure("funeral", false).contains("reread"));
    }
}
