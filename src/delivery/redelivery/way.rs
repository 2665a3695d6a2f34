//! Whether a missed delivery goes again, is overtaken by a later version, or is lost.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::missed::{Missed, receivers};
use db::{Error, Row};
use ledger::{Kind, holders, line};
use model::event::Event;
use runtime::Hub;
use versions::latest;

/// What is to be done about it.
pub(super) enum Way {
    Again(Box<Event>),
    /// The receiver gets, or has, a later version.
    Past,
    Lost,
}

/// The last word of an object.
struct Last {
    event: String,
    sequence: i64,
    is_deleted: bool,
}

/// What the hub knows of the objects of missed deliveries.
pub(super) struct Known {
    last: BTreeMap<String, Last>,
    /// Last words and kept versions, with those to whom they went: a repeat goes to nobody.
    went: BTreeSet<(String, String)>,
    records: BTreeMap<String, Event>,
    /// Whether a withdrawal is the last that went of an object to a receiver.
    gone: BTreeMap<(String, String), bool>,
}

impl Known {
    pub(super) async fn of(hub: &Hub, missed: &[Missed]) -> Result<Self, Error> {
        let objects: Vec<String> = missed.iter().map(|one| one.object.clone()).collect::<BTreeSet<_>>().into_iter().collect();
        let asked: Value = objects.iter().map(|object| json!([object])).collect();
        let sql = "SELECT object_id, event_id, sequence, said FROM fence WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
        let last = |row: &Row| {
            let is_deleted = row.text(3).starts_with("delete:");
            (row.text(0), Last { event: row.text(1), sequence: row.int(2), is_deleted })
        };
        let last: BTreeMap<String, Last> = hub.store.read(sql, &[(&asked).into()]).await?.iter().map(last).collect();
        let records = latest::readable(&hub.store, &hub.keys, &objects).await?;
        let kept = records.iter().map(|event| event.id.to_string());
        let (events, mut went) = (last.values().map(|last| last.event.clone()).chain(kept).collect(), BTreeSet::new());
        for line in
            line::stored(&hub.store, &events, line::may_contain_received).await?.iter().filter(|line| line.is(Kind::Received))
        {
            went.extend(receivers(&line.body_json()).map(|to| (line.event_id.clone(), to.to_owned())));
        }
        let withdraws = hub.agreements.withdraws() || missed.iter().any(|one| one.withdraws);
        let gone = if withdraws { holders::gone(&hub.store, &objects).await? } else { BTreeMap::new() };
        Ok(Self { last, went, gone, records: records.into_iter().map(|event| (event.object_id(), event)).collect() })
    }

    pub(super) fn way(&self, one: &Missed) -> Way {
        let Some(last) = self.last.get(&one.object) else { return Way::Lost };
        if one.is_rekey {
            let kind = format!("{}.delete", one.stands.dataset());
            return Way::Again(Box::new(Event { kind, sequence: last.sequence, ..one.stands.clone() }));
        }
        // Where the last word is a repeat, the version that it repeats is the one that is kept.
        let is_later = |event: &str| event != one.stands.id.as_str() && self.went.contains(&(event.to_owned(), one.to.clone()));
        let kept = self.records.get(&one.object).filter(|_| last.event != one.stands.id.as_str() && !one.withdraws);
        if is_later(&last.event) || kept.is_some_and(|kept| is_later(kept.id.as_str()) && kept.is_deletion() == last.is_deleted) {
            return Way::Past;
        }
        // A version that was withdrawn since, or a withdrawal of what has come back.
        if self.gone.get(&(one.object.clone(), one.to.clone())).is_some_and(|is_gone| *is_gone != one.withdraws) {
            return Way::Past;
        }
        let stands = one.stands.clone();
        let record = if last.is_deleted || one.withdraws {
            // Not that of a later repeat: a back-fill brings the record with its own, and the receiver would skip it as older.
            let sequence = self.records.get(&one.object).map_or(last.sequence, |kept| kept.sequence.min(last.sequence));
            // Its subject says what is gone.
            Some(Event { kind: format!("{}.delete", stands.dataset()), sequence, ..stands.clone() })
        } else {
            self.records.get(&one.object).cloned()
        };
        // The receiver knows the delivery by its occurrence, the books have it on its day.
        let again =
            |record| Event { occurrence: stands.occurrence, bookdate: stands.bookdate, backfill: stands.backfill, ..record };
        record.map_or(Way::Lost, |record| Way::Again(Box::new(again(record))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second version reached the lake twice, once under the delivery of the first.
    #[test]
    fn a_version_is_overtaken_though_the_later_one_was_repeated_since() {
        let version = |id: &str| Event::new("tekun", id.into(), "person", json!({}));
        let missed = |id: &str| Missed {
            to: "bank".to_owned(),
            purpose: String::new(),
            delivery: "d1".into(),
            object: "o1".to_owned(),
            stands: version(id),
            withdraws: false,
            is_opaque: false,
            is_rekey: false,
            dispute: None,
        };
        let last = [("o1".to_owned(), Last { event: "repeat".to_owned(), sequence: 3, is_deleted: false })].into();
        let went = [("e2".to_owned(), "bank".to_owned())].into();
        let known = Known { last, went, records: [("o1".to_owned(), version("e2"))].into(), gone: BTreeMap::new() };
        assert!(matches!(known.way(&missed("e1")), Way::Past));
        assert!(matches!(known.way(&missed("e2")), Way::Again(_)));
        assert!(matches!(known.way(&Missed { to: "lake".to_owned(), ..missed("e1") }), Way::Again(_)));
    }

    #[test]
    fn a_withdrawal_goes_again_as_a_deletion_unless_its_record_came_back() {
        let stands = Event::new("tekun", "w1".into(), "person", json!({}));
        let one = Missed {
            to: "bank".to_owned(),
            purpose: String::new(),
            delivery: "d1".into(),
            object: "o1".to_owned(),
            stands,
            withdraws: true,
            is_opaque: false,
            is_rekey: false,
            dispute: None,
        };
        let last = Last { event: "e2".to_owned(), sequence: 2, is_deleted: false };
        let last = [("o1".to_owned(), last)].into();
        let mut known = Known { last, went: BTreeSet::new(), records: BTreeMap::new(), gone: BTreeMap::new() };
        let key = ("o1".to_owned(), "bank".to_owned());
        known.gone.insert(key.clone(), true);
        assert!(matches!(known.way(&one), Way::Again(event) if event.is_deletion()));
        // A repeat has raised the fence above the version that is kept.
        known.records.insert("o1".to_owned(), Event { sequence: 1, ..one.stands.clone() });
        assert!(matches!(known.way(&one), Way::Again(event) if event.sequence == 1));
        // Its last word is a repeat, which went to nobody.
        known.gone.insert(key.clone(), false);
        assert!(matches!(known.way(&one), Way::Past));
        // The version before it was written off as lost, and the withdrawal waited behind that letter.
        known.gone.insert(key, true);
        assert!(matches!(known.way(&Missed { withdraws: false, ..one }), Way::Past));
    }
}
