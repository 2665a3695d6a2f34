//! Fence: drops what is older than, or equal to, what the source object already said.

mod ahead;
mod answer;
mod scale;

use rustc_hash::{FxHashMap, FxHashSet};

use super::{BLOCKED_BY_EARLIER, Item, RouteOutcome};
use db::{Arg, Error, Store};
use dead_letters::{
    hold::{self, BatchDeadLetters, KeyedDeadLetter},
    replay::replay_occurrence,
};
use errors::Fault;
use model::{
    cases,
    event::{Event, Occurrence, Quality, event::QualityLevel},
};
use versions::latest::{self, WITHOUT_BODY};

/// The last word of an object.
struct Word {
    sequence: i64,
    said: String,
    area: i64,
    turn: i64,
}

/// What the store knows about the objects, occurrences and keys of a batch.
#[derive(Default)]
pub(crate) struct Known {
    said: FxHashMap<String, Word>,
    /// The place of the newest letter of these keys; 0 if they have none.
    newest: i64,
    /// The state of each object that has one.
    states: FxHashMap<String, cases::CaseState>,
    /// Objects of whose last word the hub has a hash only, or a damaged pack.
    bare: FxHashSet<String>,
    /// Of payments: the highest sequence below that of the last word, where one is known.
    earlier: FxHashMap<String, i64>,
    seen: FxHashSet<Occurrence>,
    letters: BatchDeadLetters,
    /// Keys of which a record of this batch was set aside.
    parked: FxHashSet<String>,
}

/// One look-up for all of a batch, and more only if any of its keys has letters, or a bank has answered early.
pub(crate) async fn look_up(store: &Store, items: &[Item]) -> Result<Known, Error> {
    let keys = Arg::rows(items.iter().map(|item| (&item.event.occurrence, &item.object, &item.event.partitionkey)));
    let sql = format!(
        "SELECT 'o', occurrence, '', CAST(0 AS BIGINT), '', CAST(0 AS BIGINT), CAST(0 AS BIGINT) FROM {{rows}} CROSS JOIN arrival \
         WHERE occurrence = value ->> 0 AND state <> 'early' \
         UNION ALL SELECT CASE WHEN {WITHOUT_BODY} AND said NOT LIKE 'delete:%' THEN 'b' ELSE 'f' END, \
         object_id, said, sequence, state, county, turn FROM {{rows}} CROSS JOIN fence WHERE object_id = value ->> 1 \
         UNION ALL SELECT 'p', k.name, '', 0, '', 0, 0 FROM (SELECT DISTINCT value ->> 2 AS name FROM {{rows}}) AS k \
         WHERE (SELECT place FROM dead WHERE partition_key = k.name AND stage = 'route' AND subscription = '' \
         ORDER BY state, place LIMIT 1) IS NOT NULL"
    );
    let (mut known, mut with_letters) = (Known::default(), FxHashSet::default());
    for row in store.read(&sql, &[keys]).await? {
        match row.str(0) {
            "o" => drop(known.seen.insert(row.str(1).into())),
            "f" | "b" => {
                if row.str(0) == "b" {
                    known.bare.insert(row.text(1));
                }
                known.states.extend(cases::CaseState::read(row.str(4)).map(|state| (row.text(1), state)));
                known
                    .said
                    .insert(row.text(1), Word { sequence: row.int(3), said: row.text(2), area: row.int(5), turn: row.int(6) });
            }
            _ => drop(with_letters.insert(row.text(1))),
        }
    }
    known.look_up_pasts(store, items).await?;
    if !with_letters.is_empty() {
        let batch = items.iter().map(|item| (item.event.partitionkey.as_str(), item.event.id.as_str()));
        let batch: Vec<(&str, &str)> = batch.filter(|(key, _)| with_letters.contains(*key)).collect();
        known.newest = hold::newest_routed(store, &with_letters).await?;
        known.letters = BatchDeadLetters::look_up(store, "route", "", &batch).await?;
    }
    Ok(known)
}

/// Decides, in the order of the batch, which records are news.
pub(crate) fn fence(items: &mut [Item], known: &mut Known) {
    known.seen.reserve(items.len());
    known.said.reserve(items.len());
    // Only beside letters does a record need a turn.
    let is_counted = known.newest > 0 || items.iter().any(|item| !matches!(item.fate, RouteOutcome::Open));
    for (item, turn) in items.iter_mut().zip(dead_letters::next_ordinal().max(known.newest + 1)..) {
        if !known.seen.insert(item.event.occurrence.clone()) || known.was_replayed(&item.event) {
            item.fate = RouteOutcome::Seen;
            continue;
        }
        item.letter = known.own_letter(&item.event);
        item.turn = item.letter.as_ref().map(|letter| letter.place).or_else(|| is_counted.then_some(turn));
        if item.letter.as_ref().is_some_and(|letter| !letter.is_underway()) {
            // Its replay was taken back after the bus had it.
            item.fate = RouteOutcome::Seen;
            continue;
        }
        if item.event.backfill.is_some() {
            if matches!(item.fate, RouteOutcome::Open) && !known.is_last(item) {
                item.fate = RouteOutcome::Superseded;
            }
            continue;
        }
        let key = item.event.partitionkey.clone();
        let key = key.as_str();
        if matches!(item.fate, RouteOutcome::Open) {
            let mut is_raised = false;
            item.fate = if known.parked.contains(key) || known.letters.is_held(key, item.letter.as_ref()) {
                behind()
            } else {
                item.was_bare = known.bare.contains(&item.object);
                is_raised = known.put_behind_its_line(item);
                let (fate, renews) = known.judge(item);
                item.renews = renews;
                fate
            };
            if matches!(item.fate, RouteOutcome::Open) {
                known.watch(item);
                item.remarked = (is_raised || !item.flags.is_empty()).then(|| item.event.to_bytes());
            }
        }
        if let Some(letter) = &item.letter {
            known.letters.mark_replayed(key, letter);
        }
        // A parked record holds back the rest of its key; a rejected one does not.
        if matches!(item.fate, RouteOutcome::Parked(_)) {
            known.parked.insert(key.to_owned());
        }
    }
}

/// The fate of a record of whose key something is set aside.
pub(crate) fn behind() -> RouteOutcome {
    let hint = "it follows when the earlier record is replayed or discarded";
    RouteOutcome::Parked(Fault::new(BLOCKED_BY_EARLIER, "an earlier record of the same key is set aside").hint(hint))
}

impl Known {
    /// Whether it came before and has gone on from its letter. It is counted under the occurrence of its replay since, and no more
    /// under this one.
    fn was_replayed(&self, event: &Event) -> bool {
        let letters = self.letters.of_event(event.partitionkey.as_str(), event.id.as_str());
        letters.iter().any(|held| held.state == "replayed" && held.occurrence == event.occurrence.as_str())
    }

    /// The letter that this record was before its replay.
    fn own_letter(&self, event: &Event) -> Option<KeyedDeadLetter> {
        let letters = self.letters.of_event(event.partitionkey.as_str(), event.id.as_str());
        letters.iter().find(|held| replay_occurrence(&event.id, &held.occurrence) == event.occurrence).cloned()
    }

    /// What is new of a case is held against the state it was in. Findings travel with the record, and are filed with its batch.
    fn watch(&mut self, item: &mut Item) {
        let (object, event) = (&item.object, &mut item.event);
        if event.is_deletion() {
            self.states.remove(object);
            return;
        }
        let day = || event.moment().date();
        let (state, mut flags) = cases::watch(event.dataset_name(), &event.data.record, day, self.states.get(object));
        flags.retain(|flag| !event.data.quality.iter().any(|remark| flag.is_excused_by(&remark.rule)));
        event.data.quality.extend(flags.iter().map(|flag| Quality {
            rule: flag.rule.to_owned(),
            level: QualityLevel::Warn,
            field: flag.field.to_owned(),
        }));
        item.state = state.as_ref().map(cases::CaseState::text);
        item.flags = flags;
        self.states.extend(state.map(|state| (object.clone(), state)));
    }

    /// Whether nothing else was said of its object since: a repeat goes to nobody.
    fn is_last(&self, Item { event, object, .. }: &Item) -> bool {
        self.said.get(object).is_some_and(|word| {
            latest::strip_redelivery_marker(&word.said) == event.content_key() && !event.moves_from(word.area)
        })
    }

    /// The fate, and whether the object had said something before.
    fn judge(&mut self, Item { event, object, letter, turn, .. }: &Item) -> (RouteOutcome, bool) {
        let news = Word { sequence: event.sequence, said: event.content_key(), area: event.area(), turn: turn.unwrap_or(0) };
        let before = self.said.get(object);
        let renews = before.is_some();
        let fate = match before {
            Some(last) if last.said == news.said && !event.moves_from(last.area) => {
                // Said again, and later: what is older than this is old news too. The same of which only a hash is known is kept now.
                let area = last.area;
                let later = news.sequence > last.sequence
                    || news.sequence == last.sequence && self.bare.remove(object) && latest::keeps(event);
                if later {
                    self.said.insert(object.clone(), Word { area, ..news });
                }
                RouteOutcome::Duplicate { later }
            }
            Some(last) if last.sequence > news.sequence => scale::below(last.sequence, event),
            Some(last) if event.is_delete_in_other_county(last.area, last.sequence) => RouteOutcome::Superseded,
            // It was set aside before the last word came.
            Some(last) if last.sequence == news.sequence && letter.is_some() && last.turn > news.turn => RouteOutcome::Superseded,
            // An equal sequence with other content is a second change within the source's clock tick: the later one holds.
            _ => {
                self.said.insert(object.clone(), news);
                RouteOutcome::Open
            }
        };
        (fate, renews)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use model::event::{ContentHash, EventId, event::placeholder_event};

    /// What one object says: its number, sequence, content, and whether it is a deletion.
    type Said = (u8, i64, u8, bool);

    pub(super) fn item(n: usize, (object, sequence, content, deleted): Said) -> Item {
        let mut event = placeholder_event(b"");
        event.source = "/systems/tekun".to_owned();
        event.kind = format!("person.{}", if deleted { "delete" } else { "upsert" });
        event.subject = format!("k{object}");
        event.sequence = sequence;
        event.contenthash = ContentHash::new(format!("c{content}"));
        event.id = EventId::new(format!("e{object}{content}{deleted}"));
        event.occurrence = Occurrence::new(format!("o{n}"));
        event.partitionkey = format!("p{object}").into();
        Item::new(event, &Bytes::new(), RouteOutcome::Open)
    }

    fn letter(fate: &RouteOutcome) -> char {
        match fate {
            RouteOutcome::Open => 'o',
            RouteOutcome::Seen => 's',
            RouteOutcome::Duplicate { .. } => 'd',
            RouteOutcome::Superseded => 'u',
            RouteOutcome::Parked(_) => 'p',
            _ => '?',
        }
    }

    fn fates(said: &[Said], known: &mut Known) -> String {
        let mut items: Vec<Item> = said.iter().enumerate().map(|(n, said)| item(n, *said)).collect();
        fence(&mut items, known);
        items.iter().map(|item| letter(&item.fate)).collect()
    }

    #[test]
    fn what_is_news() {
        for (said, expected) in [
            // older, equal, newer, back to what was before the last word
            (&[(0, 2, 1, false), (0, 1, 2, false), (0, 3, 1, false), (0, 4, 2, false), (0, 5, 1, false)][..], "oudoo"),
            // said again, and later: what comes between is old
            (&[(0, 1, 1, false), (0, 5, 1, false), (0, 3, 2, false), (0, 6, 2, false)], "oduo"),
            // an equal sequence with other content: the later one holds
            (&[(0, 2, 1, false), (0, 2, 2, false)], "oo"),
            // a deletion of the very record is news, the second deletion is not, and the record may come back
            (&[(0, 1, 1, false), (0, 2, 1, true), (0, 3, 1, true), (0, 4, 1, false)], "oodo"),
            (&[(0, 2, 1, false), (1, 1, 1, false)], "oo"),
        ] {
            assert_eq!(fates(said, &mut Known::default()), expected, "{said:?}");
        }
    }

    #[test]
    fn a_repeat_of_an_occurrence_is_seen_and_a_parked_record_holds_its_key() {
        let mut items = vec![
            item(1, (0, 1, 1, false)),
            item(1, (0, 1, 1, false)),
            item(2, (0, 2, 2, false)),
            item(3, (1, 1, 1, false)),
            item(4, (0, 3, 3, false)),
        ];
        items[2].fate = RouteOutcome::Parked(Fault::new(BLOCKED_BY_EARLIER, "a culprit"));
        items[3].fate = RouteOutcome::Rejected(Vec::new());
        fence(&mut items, &mut Known::default());
        assert_eq!(items.iter().map(|item| letter(&item.fate)).collect::<String>(), "osp?p");
    }

    /// A back-fill passed by what `reread --deliver` had asked for and never brought, and was `done`.
    #[test]
    fn a_word_that_is_to_go_once_more_is_still_the_last() {
        let mut items = [item(1, (0, 1, 1, false)), item(2, (0, 1, 1, false)), item(3, (0, 1, 1, false))];
        items[0].event.backfill = Some("bank".to_owned());
        let mut known = Known::default();
        let said = items[0].event.content_key() + latest::REDELIVERY_MARKER;
        known.said.insert(items[0].object.clone(), Word { sequence: 1, said, area: items[0].event.area(), turn: 0 });
        fence(&mut items, &mut known);
        assert_eq!(items.iter().map(|item| letter(&item.fate)).collect::<String>(), "ood");
    }

    /// Every honest application had alerts where its system knows fewer states than the table.
    #[test]
    fn a_step_that_the_source_cannot_tell_is_not_skipped() {
        for (before, expected) in [
            ("COUNTY_REVIEW", None),
            ("SUBMITTED", Some("step-skipped")),
            ("REVIEW_PUBLICITY", Some("publicity-short")),
            ("TERMINATED", Some("illegal-step")),
        ] {
            let mut items = [item(1, (0, 1, 1, false)), item(2, (0, 2, 2, false))];
            for (item, status) in items.iter_mut().zip([before, "IN_BENEFIT"]) {
                "assistance-case.upsert".clone_into(&mut item.event.kind);
                item.event.data.record = serde_json::json!({ "status": status });
                for rule in ["follows-county-review", "follows-review-publicity", "follows-terminated"] {
                    item.event.data.quality.push(Quality {
                        rule: rule.to_owned(),
                        level: QualityLevel::Fix,
                        field: "status".to_owned(),
                    });
                }
            }
            fence(&mut items, &mut Known::default());
            assert_eq!(items[1].flags.first().map(|flag| flag.rule), expected, "{before}");
        }
    }

    /// Both steps were dated today, so that a publicity of weeks had lasted no day.
    #[test]
    fn a_step_whose_time_has_no_zone_has_its_own_day() {
        for (ended, expected) in [("2017-07-20 09:00:00", None), ("2017-07-03T09:00:00", Some("publicity-short"))] {
            let mut items = [item(1, (0, 1, 1, false)), item(2, (0, 2, 2, false))];
            let steps = [("REVIEW_PUBLICITY", "2017-07-01 09:00:00"), ("COUNTY_REVIEW", ended)];
            for (item, (status, time)) in items.iter_mut().zip(steps) {
                "assistance-case.upsert".clone_into(&mut item.event.kind);
                time.clone_into(&mut item.event.time);
                item.event.data.record = serde_json::json!({ "status": status });
            }
            fence(&mut items, &mut Known::default());
            assert_eq!(items[0].state.as_deref(), Some("REVIEW_PUBLICITY 2017-07-01"));
            assert_eq!(items[1].flags.first().map(|flag| flag.rule), expected, "{ended}");
        }
    }

    /// Who had moved lost tekun in a month whose archive lacked the new county.
    #[test]
    fn a_deletion_that_speaks_for_its_county_ends_nothing_in_another() {
        for (county, sequence, is_remarked, expected) in [
            ("220171", 1, false, 'u'),
            ("220171", 2, false, 'o'),
            ("220171", 2, true, 'u'),
            ("220381", 2, true, 'o'),
            ("220184", 2, true, 'o'),
        ] {
            let mut items = [item(1, (0, 1, 1, false)), item(2, (0, sequence, 2, true))];
            (items[0].event.division, items[1].event.division) = ("220381001000".to_owned(), format!("{county}002000"));
            let remark = Quality { rule: "deleted-in-its-county".to_owned(), level: QualityLevel::Fix, field: String::new() };
            items[1].event.data.quality.extend(is_remarked.then_some(remark));
            fence(&mut items, &mut Known::default());
            assert_eq!(letter(&items[1].fate), expected, "{county} {sequence} {is_remarked}");
        }
    }

    /// It made the router panic, with every batch that had it.
    #[test]
    fn the_last_second_of_all_is_a_time_too() {
        let mut items = [item(1, (0, 1, 1, false))];
        "assistance-case.upsert".clone_into(&mut items[0].event.kind);
        "9999-12-31T23:59:59Z".clone_into(&mut items[0].event.time);
        items[0].event.data.record = serde_json::json!({ "status": "COUNTY_REVIEW" });
        fence(&mut items, &mut Known::default());
        assert_eq!(items[0].state.as_deref(), Some("COUNTY_REVIEW 9999-12-31"));
    }

    proptest! {
        /// Whatever comes in whatever batches: what passes of one object never goes back in sequence, says something new each
        /// time, and ends with the newest word.
        #[test]
        fn the_newest_word_wins(said in proptest::collection::vec((0_u8..3, 0_i64..6, 0_u8..3, any::<bool>()), 1..40), size in 1_usize..10) {
            let mut known = Known::default();
            let mut passed: FxHashMap<u8, Vec<Said>> = FxHashMap::default();
            for (batch, chunk) in said.chunks(size).enumerate() {
                let mut items: Vec<Item> = chunk.iter().enumerate().map(|(n, said)| item(batch * 100 + n, *said)).collect();
                // The next batch finds in the store what this one left there.
                let mut next = Known { said: std::mem::take(&mut known.said), ..Known::default() };
                fence(&mut items, &mut next);
                known = next;
                for (said, _) in chunk.iter().zip(&items).filter(|(_, item)| matches!(item.fate, RouteOutcome::Open)) {
                    passed.entry(said.0).or_default().push(*said);
                }
            }
            for (object, passed) in &passed {
                for pair in passed.windows(2) {
                    prop_assert!(pair[0].1 <= pair[1].1, "{pair:?}");
                    prop_assert!((pair[0].2, pair[0].3) != (pair[1].2, pair[1].3), "{pair:?}");
                }
                // The newest word of all that were said, the later of equals.
                let newest = said.iter().filter(|said| said.0 == *object).max_by_key(|said| said.1).unwrap();
                let last = passed.last().unwrap();
                prop_assert_eq!((last.2, last.3), (newest.2, newest.3));
            }
        }
    }
}
