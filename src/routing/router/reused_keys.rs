//! Detects reused record keys: a record overwrites an unrelated one because its source issued the same number again, for
//! example by restarting the count each year. The hub cannot reliably distinguish this from a correction, so the newer record
//! wins and an alert is raised.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    Item, RouteOutcome, Router,
    previous_versions::{person_references, versions},
};
use db::{Error, Store};
use errors::Code;
use model::{
    cases::Flag,
    china::{name, placeholder_name::nameless},
    event::{Event, EventId},
    schema::SchemaRegistry,
};
use versions::{facts::alert, repository::objects::events_in_history};

/// A record replaced one about another person on another day, or one about an earlier hospital stay.
const KEY_REUSED: Code = Code::new(7413);

/// The datasets that describe one-time events, each with its date field. A service request has no date that all its versions
/// contain. Long-lived records such as a family's case are excluded, because their head and date can legitimately change.
const ONE_TIME_DATASETS: [(&str, Option<&str>); 6] = [
    ("adoption-registration", Some("registered_on")),
    ("funeral-record", Some("cremated_at")),
    ("marriage-registration", Some("registered_at")),
    ("medical-settlement", Some("settled_at")),
    ("service-request", None),
    ("shelter-rescue", Some("enter_at")),
];

/// The attributes that distinguish one real-world event, such as a marriage or hospital visit, from another.
#[derive(Clone)]
struct EventIdentity {
    event: EventId,
    /// The date of the event, or of this version if the record has none.
    day: String,
    persons: BTreeSet<String>,
    /// Whether this is a service request update that omits its applicant, which is allowed. In other datasets, a record that
    /// names nobody is about an unknown person.
    omits_applicant: bool,
    admitted: Option<String>,
    settled: Option<String>,
    total: Value,
}

/// Flags records that reuse a source key for a different real-world event, such as a second marriage. The flag goes on the
/// record that arrived later, and names the version that is not current. That is the flagged record itself if it is the older
/// one, as when past years are loaded after the current one.
pub(super) async fn flag(router: &Router, items: &mut [Item]) -> Result<(), Error> {
    let identity = |event: &Event| EventIdentity::of(event, &router.registry);
    let (mut replaced, mut late) = (Vec::new(), Vec::new());
    for (index, previous) in versions(router, items, |item| day_field(&item.event).is_some(), identity).await? {
        let incoming = identity(&items[index].event);
        // A file may delete the wrong row and then repeat the right one.
        let is_back = || {
            let mut later = items[index + 1..].iter().filter(|item| item.object == items[index].object);
            later.any(|item| {
                matches!(item.outcome, RouteOutcome::Open)
                    && !item.event.is_deletion()
                    && !identity(&item.event).names_other_persons(&previous)
            })
        };
        match (&items[index].outcome, items[index].event.is_deletion()) {
            (RouteOutcome::Open, false) if incoming.is_different_event(&previous) => replaced.push((index, previous.event)),
            // A row was entered under a number already in use, and then deleted for that reason.
            (RouteOutcome::Open, true)
                if !incoming.persons.is_empty() && incoming.names_other_persons(&previous) && !is_back() =>
            {
                replaced.push((index, previous.event));
            }
            (RouteOutcome::Superseded, false) if previous.is_different_event(&incoming) => late.push((index, incoming.event)),
            _ => {}
        }
    }
    // Skip versions that were once current, because they were reported when they were replaced.
    let mut reported = formerly_current(&router.store, late.iter().map(|(index, _)| &items[*index]).collect()).await?;
    reported.extend(replaced.iter().map(|(_, event)| event.to_string()));
    late.retain(|(_, event)| !reported.contains(event.as_str()));
    for (index, event) in replaced.into_iter().chain(late) {
        let evidence = json!({ alert::REPLACED: event });
        items[index].flags.push(Flag { code: KEY_REUSED, rule: alert::KEY_REUSED, severity: "high", field: "", evidence });
    }
    Ok(())
}

/// Returns the event ids of those `items` that were once the latest version of their record.
async fn formerly_current(store: &Store, items: Vec<&Item>) -> Result<BTreeSet<String>, Error> {
    if items.is_empty() {
        return Ok(BTreeSet::new());
    }
    let versions: Vec<_> = items.iter().map(|item| (&item.object, &item.event.id)).collect();
    events_in_history(store, &versions).await
}

impl EventIdentity {
    fn of(event: &Event, registry: &SchemaRegistry) -> Self {
        let stated = |field: &str| event.data.record[field].as_str()?.get(..10).map(str::to_owned);
        let (field, persons) = (day_field(event).and_then(|(_, field)| *field), names_and_numbers(event, registry));
        Self {
            event: event.id.clone(),
            day: field.and_then(stated).unwrap_or_else(|| event.day()),
            omits_applicant: field.is_none() && persons.is_empty(),
            persons,
            admitted: stated("admit_date"),
            settled: stated("settled_at"),
            total: event.data.record["total"].clone(),
        }
    }

    fn is_different_event(&self, before: &Self) -> bool {
        self.day != before.day && (self.names_other_persons(before) || self.is_later_visit_than(before))
    }

    fn names_other_persons(&self, before: &Self) -> bool {
        !before.persons.is_empty() && !self.omits_applicant && self.persons.is_disjoint(&before.persons)
    }

    /// Returns whether this is a new hospital visit after the settled visit `before`. Many hospitals keep a patient's number
    /// for life. A stay is new if it has another admission date, on or after the earlier settlement. Outpatient visits have no
    /// admission date, so they are new if the bill's total differs.
    fn is_later_visit_than(&self, before: &Self) -> bool {
        let is_later = match (&self.admitted, &before.admitted) {
            (None, None) => self.total != before.total,
            (now, then) => now != then && *now >= before.settled,
        };
        before.settled.is_some() && is_later
    }
}

/// Returns the names and resident ID numbers of the persons in a record. Names are returned in phonetic form, because
/// corrections change their spelling. Placeholder names are omitted, because the person may be identified later.
fn names_and_numbers(event: &Event, registry: &SchemaRegistry) -> BTreeSet<String> {
    let phonetic = |text: Option<String>| text.filter(|text| nameless(text).is_none()).map(|text| name::sound(&text));
    person_references(event, registry).into_iter().flat_map(|person| [phonetic(person.name), person.number]).flatten().collect()
}

fn day_field(event: &Event) -> Option<&'static (&'static str, Option<&'static str>)> {
    ONE_TIME_DATASETS.iter().find(|(dataset, _)| *dataset == event.dataset_name())
}

#[cfg(test)]
mod tests {
    use std::{path::Path, sync::Arc};

    use super::*;

    const NUMBERS: [&str; 2] = ["220171197001010053", "220171193506200081"];

    fn registry() -> SchemaRegistry {
        let schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../schemas");
        SchemaRegistry::load(&schemas, Arc::new(|_: &str, _: &str| Some(true))).unwrap()
    }

    fn is_another(before: &Event, now: &Event, registry: &SchemaRegistry) -> bool {
        EventIdentity::of(now, registry).is_different_event(&EventIdentity::of(before, registry))
    }

    fn event(dataset: &str, day: &str, record: Value) -> Event {
        Event { time: format!("{day}T10:00:00+08:00"), ..Event::new("toy", "e".into(), dataset, record) }
    }

    fn happening(dataset: &str, (name, number): (&str, &str), day: &str) -> Event {
        let record = json!({ "name": name, "id_number": number, "applicant_name": name, "applicant_id_number": number,
            "person_name": name, "person_id_number": number, "male": { "name": name, "id_number": number },
            "adopters": [{ "name": name, "id_number": number }] });
        let mut event = event(dataset, day, record);
        if let Some((_, Some(field))) = day_field(&event) {
            event.data.record[*field] = day.into();
            event.time = "2019-01-01T10:00:00+08:00".to_owned();
        }
        event
    }

    #[test]
    fn correction_keeps_the_day_a_name_or_a_number() {
        let registry = registry();
        for (dataset, field) in ONE_TIME_DATASETS {
            let schema = registry.latest(&dataset.into()).unwrap();
            assert!(
                field.is_none_or(|field| schema.fields.iter().any(|known| known.pointer == format!("/{field}"))),
                "{dataset}"
            );
            let before = happening(dataset, ("孙玉兰", NUMBERS[0]), "2017-07-03");
            for (who, day, is_reused) in [
                (("赵铁柱", NUMBERS[1]), "2018-07-03", true),
                (("赵铁柱", NUMBERS[1]), "2017-07-03", false),
                (("赵铁柱", NUMBERS[0]), "2018-07-03", false),
                (("孙玉岚", NUMBERS[1]), "2018-07-03", false),
            ] {
                assert_eq!(is_another(&before, &happening(dataset, who, day), &registry), is_reused, "{dataset} {who:?} {day}");
            }
            let nobody = happening(dataset, ("无名氏", ""), "2017-07-02");
            assert!(!is_another(&nobody, &before, &registry), "{dataset}");
            assert_eq!(is_another(&before, &nobody, &registry), dataset != "service-request", "{dataset}");
        }
    }

    #[test]
    fn stay_that_begins_after_the_last_settlement_is_a_new_visit() {
        let registry = registry();
        let stay = |admitted: &str, settled: &str| {
            let record = json!({ "person_id_number": NUMBERS[0], "admit_date": admitted, "settled_at": format!("{settled}T09:00:00+08:00") });
            event("medical-settlement", settled, record)
        };
        let before = stay("2017-06-20", "2017-07-01");
        assert!(is_another(&before, &stay("2017-09-02", "2017-09-10"), &registry));
        assert!(is_another(&before, &stay("2017-07-01", "2017-07-10"), &registry), "admitted again on the day of discharge");
        assert!(!is_another(&before, &stay("2017-06-21", "2017-07-05"), &registry), "corrected and settled again");
        assert!(!is_another(&stay("2071-06-20", "2017-07-01"), &stay("2071-06-20", "2017-07-05"), &registry));
        let visit = |total: &str, settled: &str| {
            let record =
                json!({ "person_id_number": NUMBERS[0], "total": total, "settled_at": format!("{settled}T09:00:00+08:00") });
            event("medical-settlement", settled, record)
        };
        let later = [visit("95.00", "2017-09-01"), visit("80.00", "2017-06-11"), visit("95.00", "2017-06-10")];
        assert_eq!(later.map(|now| is_another(&visit("80.00", "2017-06-10"), &now, &registry)), [true, false, false]);
    }
}
