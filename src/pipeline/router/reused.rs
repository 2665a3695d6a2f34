//! Records that take the place of another happening, because their source has given its number again, as one does that counts anew
//! each year. The hub cannot tell that from a correction for sure, so the record passes and the office is told.

use std::collections::BTreeSet;

use serde_json::json;

use super::{
    Item, Router,
    before::{mentions, versions},
};
use base::{
    cases::Flag,
    domain::{name, unnamed::nameless},
    envelope::{Event, EventId},
    error::Code,
    schema::SchemaRegistry,
};
use store::{Error, facts::alert};

/// A record has replaced that of somebody else on another day, or of an earlier stay in hospital.
const KEY_REUSED: Code = Code::new(7413);

/// Datasets of what happens once, each with the field that says when. A request has none that all its versions state. Rows that
/// stand for years, like a family's case, may well get another head and another day.
const HAPPENINGS: [(&str, Option<&str>); 6] = [
    ("adoption-registration", Some("registered_on")),
    ("funeral-record", Some("cremated_at")),
    ("marriage-registration", Some("registered_at")),
    ("medical-settlement", Some("settled_at")),
    ("service-request", None),
    ("shelter-rescue", Some("enter_at")),
];

/// What tells one happening from another.
struct Happening {
    event: EventId,
    /// Where the record does not say, the day of this version.
    day: String,
    who: BTreeSet<String>,
    /// The news of a request need not repeat its applicant. Elsewhere a record that names nobody is of somebody unknown.
    is_silent: bool,
    admitted: Option<String>,
    settled: Option<String>,
}

/// Flags them, each with the event that it has replaced.
pub(super) async fn flag(router: &Router, items: &mut [Item]) -> Result<(), Error> {
    let gist = |event: &Event| Happening::of(event, &router.registry);
    for (place, before) in versions(router, items, |item| day_field(&item.event).is_some(), gist).await? {
        if gist(&items[place].event).is_another_than(&before) {
            let evidence = json!({ alert::REPLACED: before.event });
            items[place].flags.push(Flag { code: KEY_REUSED, rule: alert::KEY_REUSED, severity: "high", field: "", evidence });
        }
    }
    Ok(())
}

impl Happening {
    fn of(event: &Event, registry: &SchemaRegistry) -> Self {
        let stated = |field: &str| event.data.record[field].as_str()?.get(..10).map(str::to_owned);
        let (field, who) = (day_field(event).and_then(|(_, field)| *field), names_and_numbers(event, registry));
        Self {
            event: event.id.clone(),
            day: field.and_then(stated).unwrap_or_else(|| event.day()),
            is_silent: field.is_none() && who.is_empty(),
            who,
            admitted: stated("admit_date"),
            settled: stated("settled_at"),
        }
    }

    fn is_another_than(&self, before: &Self) -> bool {
        let are_strangers = !before.who.is_empty() && !self.is_silent && self.who.is_disjoint(&before.who);
        // Many hospitals keep a patient's number for life. No stay begins after its own bill was settled.
        let is_later_stay = self.admitted != before.admitted && before.settled.is_some() && self.admitted > before.settled;
        self.day != before.day && (are_strangers || is_later_stay)
    }
}

/// Names by their sound, for a correction respells them. Who was nobody may be identified.
fn names_and_numbers(event: &Event, registry: &SchemaRegistry) -> BTreeSet<String> {
    let heard = |text: Option<String>| text.filter(|text| nameless(text).is_none()).map(|text| name::sound(&text));
    mentions(event, registry).into_iter().flat_map(|person| [heard(person.name), person.number]).flatten().collect()
}

fn day_field(event: &Event) -> Option<&'static (&'static str, Option<&'static str>)> {
    HAPPENINGS.iter().find(|(dataset, _)| *dataset == event.dataset_name())
}

#[cfg(test)]
mod tests {
    use std::{path::Path, sync::Arc};

    use serde_json::Value;

    use super::*;

    const NUMBERS: [&str; 2] = ["220171197001010053", "220171193506200081"];

    fn registry() -> SchemaRegistry {
        let schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../schemas");
        SchemaRegistry::load(&schemas, Arc::new(|_: &str, _: &str| Some(true))).unwrap()
    }

    fn is_another(before: &Event, now: &Event, registry: &SchemaRegistry) -> bool {
        Happening::of(now, registry).is_another_than(&Happening::of(before, registry))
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
    fn a_correction_keeps_the_day_a_name_or_a_number() {
        let registry = registry();
        for (dataset, field) in HAPPENINGS {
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
    fn a_stay_that_begins_after_the_last_bill_is_another_of_the_same_patient() {
        let registry = registry();
        let stay = |admitted: &str, settled: &str| {
            let record = json!({ "person_id_number": NUMBERS[0], "admit_date": admitted, "settled_at": format!("{settled}T09:00:00+08:00") });
            event("medical-settlement", settled, record)
        };
        let before = stay("2017-06-20", "2017-07-01");
        assert!(is_another(&before, &stay("2017-09-02", "2017-09-10"), &registry));
        assert!(!is_another(&before, &stay("2017-06-21", "2017-07-05"), &registry), "corrected, and settled anew");
        assert!(!is_another(&stay("2071-06-20", "2017-07-01"), &stay("2071-06-20", "2017-07-05"), &registry));
    }
}
