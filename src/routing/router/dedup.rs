//! Deduplication and version check: drops records that repeat an object's latest version or are older than it.

mod bank_response;
mod sequence_scale;

use rustc_hash::{FxHashMap, FxHashSet};

use super::{BLOCKED_BY_EARLIER, Item, RouteOutcome};
use crate::repository::{self, StoredState};
use db::{Error, Store};
use dead_letters::{
    hold::{self, BatchDeadLetters, KeyedDeadLetter},
    replay::legacy_replay_occurrence,
};
use errors::Fault;
use model::{
    cases, clock,
    event::{Event, Occurrence, Quality, cloud_event::QualityLevel},
};
use versions::{
    decide::{Decision, Incoming, StoredVersion, decide},
    latest,
};

/// The deduplication state of a batch: latest record versions, occurrence ids already counted, and dead letters by partition
/// key.
#[derive(Default)]
pub(crate) struct BatchState {
    latest: FxHashMap<String, StoredVersion>,
    /// The ordinal of the newest dead letter with one of the batch's partition keys, or 0 if there is none.
    newest_ordinal: i64,
    /// The case state of each record that has one, by record id.
    states: FxHashMap<String, cases::CaseState>,
    /// The ids of records whose latest version is stored only as a hash, or in a damaged compressed block.
    hash_only: FxHashSet<String>,
    /// For payments: the highest known sequence below that of the latest version.
    previous_sequences: FxHashMap<String, i64>,
    /// The occurrences that earlier batches counted.
    counted: FxHashSet<Occurrence>,
    /// The occurrences of this batch so far.
    seen: FxHashSet<Occurrence>,
    dead_letters: BatchDeadLetters,
    /// The partition keys for which a record of this batch was parked.
    parked: FxHashSet<String>,
}

/// Loads the deduplication state of a batch in one query: latest record versions and occurrence ids already counted. More
/// queries are needed only if a partition key has dead letters, or a bank response is dated before its payment.
pub(crate) async fn look_up(store: &Store, items: &[Item]) -> Result<BatchState, Error> {
    let records: Vec<_> = items.iter().map(|item| (&item.event, item.object.as_str())).collect();
    let stored = repository::batch_states(store, &records).await?;
    let (mut batch_state, mut blocked_keys) = (BatchState::default(), FxHashSet::default());
    for state in stored.iter() {
        match state {
            StoredState::Counted { occurrence } => drop(batch_state.counted.insert(occurrence.into())),
            StoredState::Latest { object, stored, case_state, is_hash_only } => {
                if is_hash_only {
                    batch_state.hash_only.insert(object.to_owned());
                }
                batch_state.states.extend(cases::CaseState::read(case_state).map(|state| (object.to_owned(), state)));
                batch_state.latest.insert(object.to_owned(), stored);
            }
            StoredState::DeadLetters { key } => drop(blocked_keys.insert(key.to_owned())),
        }
    }
    drop(stored);
    batch_state.load_previous_sequences(store, items).await?;
    if !blocked_keys.is_empty() {
        let batch = items.iter().map(|item| (item.event.partitionkey.as_str(), item.event.id.as_str()));
        let batch: Vec<(&str, &str)> = batch.filter(|(key, _)| blocked_keys.contains(*key)).collect();
        batch_state.newest_ordinal = hold::newest_routed(store, &blocked_keys).await?;
        batch_state.dead_letters = BatchDeadLetters::look_up(store, "route", "", &batch).await?;
    }
    Ok(batch_state)
}

/// Compares each record, in batch order, with its latest version and updates `state`. New versions stay `Open`. The others are
/// marked as already counted, duplicate, stale or rejected, or are parked behind a dead letter with the same partition key.
pub(crate) fn deduplicate(items: &mut [Item], state: &mut BatchState) {
    state.seen.reserve(items.len());
    state.latest.reserve(items.len());
    let now = clock::millis();
    // A record needs an ordinal only if there are dead letters to order it against.
    let needs_ordinals = state.newest_ordinal > 0 || items.iter().any(|item| !matches!(item.outcome, RouteOutcome::Open));
    for (item, ordinal) in items.iter_mut().zip(dead_letters::next_ordinal().max(state.newest_ordinal + 1)..) {
        item.dead_letter = state.own_dead_letter(&item.event);
        // A replay has the occurrence of its dead letter, which is already counted. Without a replay in progress, a message
        // with a dead letter is a redelivery, or its replay was stopped after it was published.
        let is_due = item
            .dead_letter
            .as_ref()
            .map_or_else(|| !state.counted.contains(&item.event.occurrence), KeyedDeadLetter::is_underway);
        if !state.seen.insert(item.event.occurrence.clone()) || !is_due {
            item.outcome = RouteOutcome::Seen;
            continue;
        }
        item.ordinal =
            item.dead_letter.as_ref().map(|dead_letter| dead_letter.ordinal).or_else(|| needs_ordinals.then_some(ordinal));
        if item.event.backfill.is_some() {
            if matches!(item.outcome, RouteOutcome::Open) && !state.is_latest(item) {
                item.outcome = RouteOutcome::Superseded;
            }
            continue;
        }
        let key = item.event.partitionkey.clone();
        let key = key.as_str();
        if matches!(item.outcome, RouteOutcome::Open) {
            let (published_as, mut is_reordered) = (item.event.sequence, false);
            item.outcome = if state.parked.contains(key) || state.dead_letters.is_held(key, item.dead_letter.as_ref()) {
                blocked_outcome()
            } else {
                item.had_hash_only = state.hash_only.contains(&item.object);
                item.is_update = state.latest.contains_key(&item.object);
                is_reordered = state.order_early_response(item);
                state.check_version(item, now)
            };
            if matches!(item.outcome, RouteOutcome::Open) {
                state.check_case_transition(item);
            }
            if is_reordered || item.event.sequence != published_as || !item.flags.is_empty() {
                item.annotated_body = Some(item.event.to_bytes());
            }
        }
        if let Some(dead_letter) = &item.dead_letter {
            state.dead_letters.mark_replayed(key, dead_letter);
        }
        // A parked record blocks the later records with its key. A rejected one does not.
        if matches!(item.outcome, RouteOutcome::Parked(_)) {
            state.parked.insert(key.to_owned());
        }
    }
}

/// Returns the `Parked` outcome for a record that must wait behind an earlier dead letter with the same partition key.
pub(crate) fn blocked_outcome() -> RouteOutcome {
    let hint = "it is routed once the earlier record is replayed or discarded";
    RouteOutcome::Parked(Fault::new(BLOCKED_BY_EARLIER, "an earlier record with the same key is dead-lettered").hint(hint))
}

impl BatchState {
    /// Returns the router's dead letter of this publication of the event (identified by its `occurrence` id), in any state.
    fn own_dead_letter(&self, event: &Event) -> Option<KeyedDeadLetter> {
        let all = self.dead_letters.of_event(event.partitionkey.as_str(), event.id.as_str());
        let same = all.iter().find(|dead_letter| dead_letter.occurrence == event.occurrence.as_str());
        let legacy =
            || all.iter().find(|dead_letter| legacy_replay_occurrence(&event.id, &dead_letter.occurrence) == event.occurrence);
        same.or_else(legacy).cloned()
    }

    /// Checks a new version of a case record, such as an assistance application, against its previous workflow state, and
    /// updates that state. Anomalies are attached to the item as flags and quality warnings, and stored with its batch.
    fn check_case_transition(&mut self, item: &mut Item) {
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

    /// Returns whether a backfilled record (a stored version that is being resent to a partner) still has the content and
    /// county of its latest version. A later duplicate does not make it stale, because duplicates are delivered to nobody.
    fn is_latest(&self, Item { event, object, .. }: &Item) -> bool {
        self.latest.get(object).is_some_and(|stored| stored.is_repeated_by(event))
    }

    /// Compares a record with its latest known version, and makes it the latest if it wins. The outcome is `Open` (still to be
    /// routed) for a new version, and otherwise duplicate, stale or rejected.
    ///
    /// This is the only place that changes a record's `sequence`. Receivers order by it, so it must never decrease.
    fn check_version(&mut self, item: &mut Item, now: i64) -> RouteOutcome {
        let (mut area, mut outcome) = (item.event.area(), RouteOutcome::Open);
        if let Some(stored) = self.latest.get(&item.object) {
            let replayed = item.dead_letter.as_ref().map(|dead_letter| dead_letter.ordinal);
            let mut sequence = item.version.source_time.max(stored.sequence);
            match decide(stored, Incoming { event: &item.event, version: item.version, replayed }, now) {
                Decision::Stale => return sequence_scale::stale_outcome(stored.version.source_time, &item.event),
                Decision::Changed if item.version.source_time < stored.sequence => sequence = stored.sequence.saturating_add(1),
                Decision::Changed => {}
                Decision::Duplicate { wins } => {
                    let version = if wins { item.version } else { stored.version };
                    item.has_new_time = version.source_time != stored.version.source_time;
                    if !item.version.provenance.redeliver {
                        // If only a hash was stored, the duplicate is stored in full now.
                        let has_body_now = wins && self.hash_only.remove(&item.object) && latest::keeps(&item.event);
                        let later = version != stored.version || has_body_now;
                        (area, outcome) = (stored.area, RouteOutcome::Duplicate { later });
                        if !later {
                            return outcome;
                        }
                    }
                    item.version = version;
                }
            }
            item.event.sequence = sequence;
            item.version = item.version.after(&stored.version);
        }
        let (sequence, content_key, ordinal) = (item.event.sequence, item.event.content_key(), item.ordinal.unwrap_or(0));
        self.latest.insert(item.object.clone(), StoredVersion { version: item.version, sequence, content_key, area, ordinal });
        outcome
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use model::event::{ContentHash, EventId, cloud_event::placeholder_event};

    /// A version of an object: its number, sequence, content, and whether it is a deletion.
    type TestVersion = (u8, i64, u8, bool);

    pub(super) fn item(n: usize, (object, sequence, content, deleted): TestVersion) -> Item {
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

    fn outcome_char(outcome: &RouteOutcome) -> char {
        match outcome {
            RouteOutcome::Open => 'o',
            RouteOutcome::Seen => 's',
            RouteOutcome::Duplicate { .. } => 'd',
            RouteOutcome::Superseded => 'u',
            RouteOutcome::Parked(_) => 'p',
            _ => '?',
        }
    }

    fn outcomes(versions: &[TestVersion], state: &mut BatchState) -> String {
        let mut items: Vec<Item> = versions.iter().enumerate().map(|(n, versions)| item(n, *versions)).collect();
        deduplicate(&mut items, state);
        items.iter().map(|item| outcome_char(&item.outcome)).collect()
    }

    #[test]
    fn classifies_new_duplicate_and_stale_versions() {
        for (versions, expected) in [
            // Older, duplicate, newer, and back to the earlier content.
            (&[(0, 2, 1, false), (0, 1, 2, false), (0, 3, 1, false), (0, 4, 2, false), (0, 5, 1, false)][..], "oudoo"),
            // After a later duplicate, a version with a sequence in between is stale.
            (&[(0, 1, 1, false), (0, 5, 1, false), (0, 3, 2, false), (0, 6, 2, false)], "oduo"),
            // With an equal sequence and different content, the later arrival wins.
            (&[(0, 2, 1, false), (0, 2, 2, false)], "oo"),
            // The first deletion is a change and the second is not. The record may then come back.
            (&[(0, 1, 1, false), (0, 2, 1, true), (0, 3, 1, true), (0, 4, 1, false)], "oodo"),
            (&[(0, 2, 1, false), (1, 1, 1, false)], "oo"),
        ] {
            assert_eq!(outcomes(versions, &mut BatchState::default()), expected, "{versions:?}");
        }
    }

    #[test]
    fn repeated_occurrence_is_skipped_and_a_parked_record_blocks_its_key() {
        let mut items = vec![
            item(1, (0, 1, 1, false)),
            item(1, (0, 1, 1, false)),
            item(2, (0, 2, 2, false)),
            item(3, (1, 1, 1, false)),
            item(4, (0, 3, 3, false)),
        ];
        items[2].outcome = RouteOutcome::Parked(Fault::new(BLOCKED_BY_EARLIER, "a culprit"));
        items[3].outcome = RouteOutcome::Rejected(Vec::new());
        deduplicate(&mut items, &mut BatchState::default());
        assert_eq!(items.iter().map(|item| outcome_char(&item.outcome)).collect::<String>(), "osp?p");
    }

    #[test]
    fn sequence_never_decreases_for_receivers() {
        let now = clock::millis();
        let versions = [(0, now + clock::DAY_MS, 1, false), (0, now, 2, false), (0, now + 1, 2, true)];
        let mut items: Vec<Item> = versions.into_iter().enumerate().map(|(n, version)| item(n, version)).collect();
        deduplicate(&mut items, &mut BatchState::default());
        assert!(items.iter().all(|item| matches!(item.outcome, RouteOutcome::Open)));
        assert_eq!(items.iter().map(|item| item.event.sequence - now - clock::DAY_MS).collect::<Vec<_>>(), [0, 1, 2]);
    }

    /// Otherwise every valid application would raise alerts in a system with fewer states than the table.
    #[test]
    fn step_that_the_source_cannot_record_is_not_flagged_as_skipped() {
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
            deduplicate(&mut items, &mut BatchState::default());
            assert_eq!(items[1].flags.first().map(|flag| flag.rule), expected, "{before}");
        }
    }

    /// If both steps were dated today, a publicity period of weeks would count as zero days.
    #[test]
    fn step_time_without_a_zone_keeps_its_own_date() {
        for (ended, expected) in [("2017-07-20 09:00:00", None), ("2017-07-03T09:00:00", Some("publicity-short"))] {
            let mut items = [item(1, (0, 1, 1, false)), item(2, (0, 2, 2, false))];
            let steps = [("REVIEW_PUBLICITY", "2017-07-01 09:00:00"), ("COUNTY_REVIEW", ended)];
            for (item, (status, time)) in items.iter_mut().zip(steps) {
                "assistance-case.upsert".clone_into(&mut item.event.kind);
                time.clone_into(&mut item.event.time);
                item.event.data.record = serde_json::json!({ "status": status });
            }
            deduplicate(&mut items, &mut BatchState::default());
            assert_eq!(items[0].state.as_deref(), Some("REVIEW_PUBLICITY 2017-07-01"));
            assert_eq!(items[1].flags.first().map(|flag| flag.rule), expected, "{ended}");
        }
    }

    /// A person who moved must not lose tekun because one month's archive lacks the new county.
    #[test]
    fn county_scoped_deletion_does_not_affect_another_county() {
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
            deduplicate(&mut items, &mut BatchState::default());
            assert_eq!(outcome_char(&items[1].outcome), expected, "{county} {sequence} {is_remarked}");
        }
    }

    #[test]
    fn maximum_timestamp_does_not_panic() {
        let mut items = [item(1, (0, 1, 1, false))];
        "assistance-case.upsert".clone_into(&mut items[0].event.kind);
        "9999-12-31T23:59:59Z".clone_into(&mut items[0].event.time);
        items[0].event.data.record = serde_json::json!({ "status": "COUNTY_REVIEW" });
        deduplicate(&mut items, &mut BatchState::default());
        assert_eq!(items[0].state.as_deref(), Some("COUNTY_REVIEW 9999-12-31"));
    }

    proptest! {
        /// For any records in any batches, the accepted versions of an object never decrease in sequence, always differ from the
        /// previous one, and end with the newest.
        #[test]
        fn newest_version_wins(said in proptest::collection::vec((0_u8..3, 0_i64..6, 0_u8..3, any::<bool>()), 1..40), size in 1_usize..10) {
            let mut known = BatchState::default();
            let mut passed: FxHashMap<u8, Vec<TestVersion>> = FxHashMap::default();
            for (batch, chunk) in said.chunks(size).enumerate() {
                let mut items: Vec<Item> = chunk.iter().enumerate().map(|(n, said)| item(batch * 100 + n, *said)).collect();
                // The next batch loads what this one stored.
                let mut next = BatchState { latest: std::mem::take(&mut known.latest), ..BatchState::default() };
                deduplicate(&mut items, &mut next);
                known = next;
                for (said, _) in chunk.iter().zip(&items).filter(|(_, item)| matches!(item.outcome, RouteOutcome::Open)) {
                    passed.entry(said.0).or_default().push(*said);
                }
            }
            for (object, passed) in &passed {
                for pair in passed.windows(2) {
                    prop_assert!(pair[0].1 <= pair[1].1, "{pair:?}");
                    prop_assert!((pair[0].2, pair[0].3) != (pair[1].2, pair[1].3), "{pair:?}");
                }
                // The newest of all versions. Among equal sequences, the last to arrive.
                let newest = said.iter().filter(|said| said.0 == *object).max_by_key(|said| said.1).unwrap();
                let last = passed.last().unwrap();
                prop_assert_eq!((last.2, last.3), (newest.2, newest.3));
            }
        }
    }
}
