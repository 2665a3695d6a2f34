//! Decides whether a missed delivery is resent, superseded by a later version, or lost.

use std::collections::{BTreeMap, BTreeSet};

use super::missed::{MissedDelivery, receivers};
use db::Error;
use ledger::{Kind, holders, line};
use model::event::Event;
use runtime::Hub;
use versions::latest;

/// The decision for a missed delivery.
pub(super) enum Decision {
    Resend(Box<Event>),
    /// The receiver gets, or has, a later version.
    Superseded,
    Lost,
}

/// The latest version of a record.
struct LatestVersion {
    event: String,
    sequence: i64,
    is_deleted: bool,
}

/// The stored state of the records that missed deliveries refer to.
pub(super) struct ObjectStates {
    latest: BTreeMap<String, LatestVersion>,
    /// The latest and the stored versions, as pairs of event ID and receiver. A duplicate is routed to no receiver.
    routed_to: BTreeSet<(String, String)>,
    records: BTreeMap<String, Event>,
    /// By record id and receiver, whether the last delivery was a withdrawal.
    withdrawn: BTreeMap<(String, String), bool>,
}

impl ObjectStates {
    pub(super) async fn load(hub: &Hub, missed: &[MissedDelivery]) -> Result<Self, Error> {
        let objects: Vec<String> = missed.iter().map(|one| one.object.clone()).collect::<BTreeSet<_>>().into_iter().collect();
        let versions = versions::repository::objects::object_versions(&hub.store, &objects).await?.into_iter();
        let last: BTreeMap<String, LatestVersion> = versions
            .map(|one| (one.object_id, LatestVersion { event: one.event_id, sequence: one.sequence, is_deleted: one.is_deleted }))
            .collect();
        let records = latest::readable(&hub.store, &hub.keys, &objects).await?;
        let stored_ids = records.iter().map(|event| event.id.to_string());
        let (events, mut routed_to) = (last.values().map(|last| last.event.clone()).chain(stored_ids).collect(), BTreeSet::new());
        for line in
            line::stored(&hub.store, &events, line::may_contain_received).await?.iter().filter(|line| line.is(Kind::Received))
        {
            routed_to.extend(receivers(&line.body_json()).map(|to| (line.event_id.clone(), to.to_owned())));
        }
        let withdraws = hub.agreements.withdraws() || missed.iter().any(|one| one.withdraws);
        let withdrawn = if withdraws { holders::gone(&hub.store, &objects).await? } else { BTreeMap::new() };
        Ok(Self {
            latest: last,
            routed_to,
            withdrawn,
            records: records.into_iter().map(|event| (event.object_id(), event)).collect(),
        })
    }

    pub(super) fn decide(&self, missed: &MissedDelivery) -> Decision {
        let Some(last) = self.latest.get(&missed.object) else { return Decision::Lost };
        if missed.is_rekey {
            let kind = format!("{}.delete", missed.stub.dataset());
            return Decision::Resend(Box::new(Event { kind, sequence: last.sequence, ..missed.stub.clone() }));
        }
        // If the latest version is a duplicate, the stored record is the version that it duplicates.
        let is_later =
            |event: &str| event != missed.stub.id.as_str() && self.routed_to.contains(&(event.to_owned(), missed.to.clone()));
        let stored = self.records.get(&missed.object).filter(|_| last.event != missed.stub.id.as_str() && !missed.withdraws);
        if is_later(&last.event)
            || stored.is_some_and(|stored| is_later(stored.id.as_str()) && stored.is_deletion() == last.is_deleted)
        {
            return Decision::Superseded;
        }
        // A version that has since been withdrawn, or a withdrawal of a record that has since been delivered again.
        if self
            .withdrawn
            .get(&(missed.object.clone(), missed.to.clone()))
            .is_some_and(|is_withdrawn| *is_withdrawn != missed.withdraws)
        {
            return Decision::Superseded;
        }
        let stub = missed.stub.clone();
        let record = if last.is_deleted || missed.withdraws {
            // Do not use the sequence of a later duplicate. A backfill sends the record with its own sequence, and the receiver
            // would skip it as stale.
            let sequence = self.records.get(&missed.object).map_or(last.sequence, |stored| stored.sequence.min(last.sequence));
            // The subject identifies the deleted record.
            Some(Event { kind: format!("{}.delete", stub.dataset()), sequence, ..stub.clone() })
        } else {
            self.records.get(&missed.object).cloned()
        };
        // Keep the occurrence, which identifies the delivery to the receiver, and the reconciliation day.
        let resent = |record| Event { occurrence: stub.occurrence, bookdate: stub.bookdate, backfill: stub.backfill, ..record };
        record.map_or(Decision::Lost, |record| Decision::Resend(Box::new(resent(record))))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Otherwise the second version would arrive twice, once under the delivery ID of the first.
    #[test]
    fn a_version_is_superseded_even_if_the_later_one_was_duplicated() {
        let version = |id: &str| Event::new("tekun", id.into(), "person", json!({}));
        let missed = |id: &str| MissedDelivery {
            to: "bank".to_owned(),
            purpose: String::new(),
            delivery: "d1".into(),
            object: "o1".to_owned(),
            stub: version(id),
            withdraws: false,
            is_opaque: false,
            is_rekey: false,
            dispute: None,
        };
        let last = [("o1".to_owned(), LatestVersion { event: "repeat".to_owned(), sequence: 3, is_deleted: false })].into();
        let routed_to = [("e2".to_owned(), "bank".to_owned())].into();
        let states = ObjectStates {
            latest: last,
            routed_to,
            records: [("o1".to_owned(), version("e2"))].into(),
            withdrawn: BTreeMap::new(),
        };
        assert!(matches!(states.decide(&missed("e1")), Decision::Superseded));
        assert!(matches!(states.decide(&missed("e2")), Decision::Resend(_)));
        assert!(matches!(states.decide(&MissedDelivery { to: "lake".to_owned(), ..missed("e1") }), Decision::Resend(_)));
    }

    #[test]
    fn a_withdrawal_is_resent_as_a_delete_unless_the_record_returned() {
        let stub = Event::new("tekun", "w1".into(), "person", json!({}));
        let one = MissedDelivery {
            to: "bank".to_owned(),
            purpose: String::new(),
            delivery: "d1".into(),
            object: "o1".to_owned(),
            stub,
            withdraws: true,
            is_opaque: false,
            is_rekey: false,
            dispute: None,
        };
        let last = LatestVersion { event: "e2".to_owned(), sequence: 2, is_deleted: false };
        let last = [("o1".to_owned(), last)].into();
        let mut states =
            ObjectStates { latest: last, routed_to: BTreeSet::new(), records: BTreeMap::new(), withdrawn: BTreeMap::new() };
        let key = ("o1".to_owned(), "bank".to_owned());
        states.withdrawn.insert(key.clone(), true);
        assert!(matches!(states.decide(&one), Decision::Resend(event) if event.is_deletion()));
        // A duplicate has raised the latest sequence above that of the stored version.
        states.records.insert("o1".to_owned(), Event { sequence: 1, ..one.stub.clone() });
        assert!(matches!(states.decide(&one), Decision::Resend(event) if event.sequence == 1));
        // The latest version is a duplicate, which was routed to no receiver.
        states.withdrawn.insert(key.clone(), false);
        assert!(matches!(states.decide(&one), Decision::Superseded));
        // The previous version was written off as lost, and the withdrawal was held behind that dead letter.
        states.withdrawn.insert(key, true);
        assert!(matches!(states.decide(&MissedDelivery { withdraws: false, ..one }), Decision::Superseded));
    }
}
