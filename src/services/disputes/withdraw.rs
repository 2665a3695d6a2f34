//! Withdraws a wrong record from receivers whose agreements do not cover the corrected record. They get a deletion that
//! contains only the key that they already know.

use serde_json::{Map, Value, json};

use super::{
    DisputeStore, compare,
    repository::{self, Dispute, Receiver},
    storage::entry,
    versions::{self, Recipient, Version},
};
use bus::Message;
use db::Error;
use identity::index::reassign::current_keys;
use ledger::{
    Kind, arrival,
    internal_events::{self, InternalEvent},
};
use model::{
    agreements::Agreements,
    clock,
    event::{ContentHash, DeliveryId, Event, EventId, Occurrence, PartitionKey, SubscriptionId, cloud_event::PROVINCE},
};
use outbox::Outbox;
use settings::keys::Keys;

/// Publishes a dispute's pending withdrawals (deletions for partners that hold the wrong record but may not get the corrected
/// one).
pub(super) async fn publish_due(
    outbox: &Outbox,
    disputes: &DisputeStore,
    agreements: &Agreements,
    dispute: &Dispute,
) -> Result<(), Error> {
    let mut due = repository::receivers(&disputes.store, &dispute.id).await?;
    // A partner whose file was removed gets no deliveries. Its withdrawal stays due until it is waived.
    due.retain(|one| one.state == "due" && agreements.partner(&one.subscription).is_some());
    if due.is_empty() {
        return Ok(());
    }
    let versions = versions::with_withdrawals(&disputes.store, &dispute.object_id, None).await?;
    let wrong: Vec<String> = due.iter().map(|one| one.wrong_delivery.clone()).collect();
    let copies = versions::copies(disputes, &wrong).await?;
    for one in &due {
        // If the partner has since been sent a newer version, a deletion would remove the correct value. The exception is a
        // withdrawal that version 0.2 may have published: it must be counted, and its sequence is older than that version's.
        if let Some(to) = newer(&versions, dispute, one).filter(|_| one.delivery_id.is_empty()) {
            repository::await_newer_delivery(&disputes.store, &dispute.id, one, &to.delivery()).await?;
            continue;
        }
        let copy = withdrawal(&disputes.keys, agreements, dispute, one, copies.get(&one.wrong_delivery));
        send(outbox, disputes, dispute, one, &copy, &versions).await?;
    }
    Ok(())
}

/// Returns the latest delivery to the partner `to` of the record version that corrected the dispute or of a later version, or
/// `None` if there is none. A backfill may have delivered the corrected version itself.
fn newer<'a>(versions: &'a [Version], dispute: &Dispute, to: &Receiver) -> Option<&'a Recipient> {
    let since = versions.iter().position(|version| version.event_id == dispute.fix_event)?;
    versions[since..].iter().rev().find_map(|version| version.to(&to.subscription))
}

/// Builds the event that tells the partner `to` to delete a disputed record, with the identifiers under which that partner
/// knows it. `wrong` is the copy that it received, if still retained.
fn withdrawal(keys: &Keys, agreements: &Agreements, dispute: &Dispute, to: &Receiver, wrong: Option<&Event>) -> Event {
    let receiver = SubscriptionId::from(to.subscription.as_str());
    let name = format!("{}/{}", dispute.id, to.subscription);
    let id = EventId::derive(
        &dispute.system.as_str().into(),
        "withdrawal",
        &name,
        &ContentHash::of(&Value::Null),
        dispute.fix_sequence,
    );
    let occurrence = Occurrence::derive(&id, "correction");
    let delivery = DeliveryId::derive(&occurrence, &receiver);
    let mut record = key(agreements, &dispute.dataset, to, wrong);
    agreements.carry_over(&to.subscription, &mut record, &to.wrong_delivery, delivery.as_str());
    // Use the time of the answer, so that every attempt gives the same withdrawal.
    let at = clock::second_of(dispute.answered_at);
    // Only this key orders the withdrawal after a wrong version that is still queued, and before the corrected record, which
    // has the same sequence.
    let partition = wrong.map(|wrong| wrong.partitionkey.clone()).or_else(|| stored_partition_key(keys, dispute, to));
    let mut copy = Event {
        kind: format!("{}.delete", dispute.dataset),
        subject: wrong.map_or(&dispute.subject, |wrong| &wrong.subject).clone(),
        time: clock::rfc3339(at),
        dataschema: wrong.map_or(&dispute.dataschema, |wrong| &wrong.dataschema).clone(),
        widens: wrong.is_some_and(|wrong| wrong.widens),
        division: wrong.map_or_else(|| PROVINCE.to_owned(), |wrong| wrong.division.clone()),
        sequence: dispute.fix_sequence,
        partitionkey: partition.unwrap_or_else(|| PartitionKey::new(dispute.object_id.as_str())),
        bookdate: clock::iso_date(at.date()),
        purpose: Some(to.purpose.clone()),
        deliveryid: Some(delivery),
        uniqueid: true,
        subscription: Some(receiver),
        occurrence,
        ..Event::new(&dispute.system, id, &dispute.dataset, record)
    };
    // The wrong copy already has the subject and the partition key that the receiver knows.
    if wrong.is_none() {
        agreements.conceal(&to.subscription, &mut copy);
    }
    copy
}

/// Returns the partition key that the dispute stored for the disputed version, if the partner `to` got that version. A
/// decryption failure returns `None`, so that it does not block the deletion for that partner.
fn stored_partition_key(keys: &Keys, dispute: &Dispute, to: &Receiver) -> Option<PartitionKey> {
    let sealed = dispute.said.partition.as_deref().filter(|_| to.wrong_event == dispute.event_id)?;
    String::from_utf8(keys.open(sealed)?).ok().map(PartitionKey::from)
}

/// Returns the record for a deletion: the fields that the partner's agreement uses as a key, taken from the `wrong` copy that
/// it received. Without a copy the result is empty, and the subject alone identifies the record.
fn key(agreements: &Agreements, dataset: &str, to: &Receiver, wrong: Option<&Event>) -> Value {
    let terms = compare::applicable_agreements(agreements, &to.subscription, &to.agreement, dataset, &to.purpose);
    let fields: Vec<String> = terms.iter().flat_map(|one| agreements.delete_key_fields(&to.subscription, &one.id)).collect();
    let delivered = wrong.and_then(|wrong| wrong.data.record.as_object());
    let key_fields = delivered.into_iter().flatten().filter(|(name, _)| fields.contains(name));
    Value::Object(key_fields.map(|(name, value)| (name.clone(), value.clone())).collect::<Map<_, _>>())
}

/// Adds the deletion `copy` for the partner `to` to the outbox, the reconciliation counts and the ledger, and marks it as sent, in
/// one transaction.
async fn send(
    outbox: &Outbox,
    disputes: &DisputeStore,
    dispute: &Dispute,
    to: &Receiver,
    copy: &Event,
    versions: &[Version],
) -> Result<(), Error> {
    let Some(delivery) = &copy.deliveryid else { return Ok(()) };
    let persons = versions
        .iter()
        .find(|version| version.event_id == to.wrong_event)
        .map(|version| version.persons.clone())
        .unwrap_or_default();
    let persons = current_keys::filed_under(&disputes.store, &to.wrong_event, &persons).await?;
    let mut tx = disputes.store.begin().await?;
    if !repository::mark_withdrawal_sent(&mut tx, &dispute.id, to, delivery.as_str()).await?
        || arrival::is_counted(&mut tx, copy.occurrence.as_str()).await?
    {
        // It was waived meanwhile, or another process has sent it.
        return Ok(());
    }
    outbox.push(&mut tx, &[Message::delivery(&to.subscription.as_str().into(), delivery, copy)]).await?;
    let day = copy.bookdate.as_str();
    let persons_named = persons.iter().map(AsRef::as_ref).collect();
    internal_events::count(&mut tx, &[InternalEvent { event: copy, receivers: vec![&to.subscription], persons: persons_named }])
        .await?;
    // Link both events through the same source records, so that splitting a person moves them together.
    arrival::copy_source_records(&mut tx, &persons, copy.id.as_str(), &to.wrong_event).await?;
    let body = json!({ "occurrence": copy.occurrence, "to": [[to.subscription, to.agreement, to.purpose]], "persons": persons,
        "dispute": dispute.id, "withdraws": to.wrong_event, "division": copy.division });
    let row = entry(Kind::Received, dispute.filed_under(copy.id.as_str()), body);
    disputes.append_to_ledger(&mut tx, &[ledger::Entry { bookdate: day.to_owned(), ..row }]).await?;
    tx.commit().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{
        agreements::keys::{AgreementKeys, decrypt},
        event::cloud_event::placeholder_event,
    };

    const PARTNER: &str = r#"
        slug = "e"
        name = "x"
        [transport]
        kind = "mailbox"
        [[agreement]]
        id = "a"
        dataset = "person"
        purpose = "test"
        legal_basis = "x"
        valid_from = "2017-07-01"
        valid_to = "2099-12-31"
        divisions = ["22"]
        key = ["no", "cards", "sex"]
        [agreement.fields]
        no = "encrypted"
        cards = "encrypted"
        sex = "plain"
    "#;

    /// A withdrawal does not name the original delivery, so its fields must be re-encrypted for its own ID.
    #[test]
    fn encrypted_key_fields_decrypt_with_the_withdrawal_id() {
        let (dir, agreement_keys) = (tempfile::tempdir().unwrap(), AgreementKeys::new([7; 32]));
        std::fs::write(dir.path().join("e.toml"), PARTNER).unwrap();
        let agreements = Agreements::load(dir.path(), &agreement_keys).unwrap();
        let mut event = placeholder_event(b"");
        (event.kind, event.dataschema) = ("person.upsert".to_owned(), "person/v1".to_owned());
        (event.division, event.data.record) = (PROVINCE.to_owned(), json!({ "no": "A1", "cards": ["C1"], "sex": "1" }));
        let wrong = agreements.outgoing(&event, time::macros::date!(2017 - 07 - 03)).remove(0);
        let (subscription, wrong_delivery) = ("e".to_owned(), wrong.delivery.to_string());
        let to = Receiver { subscription, agreement: wrong.agreement, wrong_delivery, ..Receiver::default() };
        let dispute = Dispute { system: "tekun".to_owned(), dataset: "person".to_owned(), ..Dispute::default() };
        let [copy, rebuilt] = [(); 2].map(|()| withdrawal(&Keys::dry_run(), &agreements, &dispute, &to, Some(&wrong.event)));
        let (id, record) = (copy.deliveryid.as_ref().unwrap(), &copy.data.record);
        let open = |field: &str, value: &Value| {
            decrypt(&agreement_keys.data_key("e"), &format!("{id}/{field}"), value.as_str().unwrap())
        };
        assert_eq!(open("no", &record["no"]).as_deref(), Some("A1"));
        assert_eq!(open("cards", &record["cards"][0]).as_deref(), Some("C1"));
        assert_eq!(record["sex"], "1");
        assert_eq!(copy.to_bytes(), rebuilt.to_bytes());
    }

    /// With another partition key, a replayed withdrawal could overtake a backfill and delete the corrected record.
    #[test]
    fn a_withdrawal_without_a_copy_keeps_the_partition_key() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("e.toml"), PARTNER).unwrap();
        let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32])).unwrap();
        // The keys are rotated while the dispute is open.
        let old = Keys::dry_run();
        let disputed = compare::DisputedValue { partition: Some(old.seal(b"household")), ..compare::DisputedValue::default() };
        let changing = old.next().unwrap();
        let stored = control::reseal::reencrypt_text(&changing, &serde_json::to_string(&disputed).unwrap(), &[]).unwrap();
        let (disputed, new) = (serde_json::from_str(&stored).unwrap(), Keys { previous: None, ..changing });
        let [system, dataset, object_id, event_id] = ["tekun", "person", "object", "e2"].map(str::to_owned);
        let dispute = Dispute { system, dataset, object_id, event_id, said: disputed, ..Dispute::default() };
        for (keys, received, expected) in [(&new, "e2", "household"), (&new, "e1", "object"), (&old, "e2", "object")] {
            let to = Receiver { subscription: "e".to_owned(), wrong_event: received.to_owned(), ..Receiver::default() };
            // This partner has opaque keys, so it gets a hash of the partition key.
            let mut concealed = placeholder_event(b"");
            (concealed.kind, concealed.dataschema) = ("person.delete".to_owned(), "person/v1".to_owned());
            concealed.partitionkey = model::event::PartitionKey::new(expected.to_owned());
            agreements.conceal("e", &mut concealed);
            assert_eq!(withdrawal(keys, &agreements, &dispute, &to, None).partitionkey, concealed.partitionkey, "{expected}");
        }
    }

    #[test]
    fn key_fields_survive_a_renewal_under_another_agreement_id() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("e.toml"), PARTNER).unwrap();
        let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32])).unwrap();
        let mut wrong = placeholder_event(b"");
        wrong.data.record = json!({ "sex": "1", "name": "张伟" });
        let [subscription, agreement, purpose] = ["e", "former", "test"].map(str::to_owned);
        let to = Receiver { subscription, agreement, purpose, ..Receiver::default() };
        assert_eq!(key(&agreements, "person", &to, Some(&wrong)), json!({ "sex": "1" }));
    }
}
