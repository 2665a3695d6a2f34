//! Maintains `person_event`, which records the persons that each event refers to and the source records behind each mention.
//! Reassigns events when records move.

use std::collections::{BTreeMap, BTreeSet};

use super::{PersonPair, ReassignedEvents, Reassignment, Reassignments};
use crate::repository::{self, OwnedRecord, RecordUpdate};
use db::{Error, Tx};
use ledger::repository::arrival::{self, PersonEvent};
use model::event::object_of;
use versions::repository::facts::{self, FactTie, FactVersion, ObjectVersion};

/// Placeholder for the record marks of an event that was stored in format 1, which has none.
const UNKNOWN: &str = "?";
/// Length of a [`RecordMark`], in hex digits.
const DIGITS: usize = 12;

/// A prefix of a source record's ID, long enough to be unique among the records of two persons.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordMark([u8; DIGITS]);

impl RecordMark {
    /// The mark of a mention that was resolved by ID number alone. It never moves with a record.
    pub(in crate::index) const NONE: Self = Self([b'-'; DIGITS]);

    pub(in crate::index) fn of(record: &str) -> Self {
        record.as_bytes().first_chunk().copied().map_or(Self::NONE, Self)
    }

    /// Checks whether an event was matched through this source record, given the event's `marks` (record ID prefixes). Returns
    /// `self` if it is listed. Failing that, returns `Self::NONE` if the event was matched by ID number alone, or `self` if the
    /// event's records are unknown. Returns `None` in all other cases.
    pub(in crate::index) fn among(self, marks: &[&str]) -> Option<Self> {
        let is_listed = |mark: &Self| marks.contains(&mark.as_str());
        [self, Self::NONE].into_iter().find(is_listed).or_else(|| marks.contains(&UNKNOWN).then_some(self))
    }

    pub(in crate::index) fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

/// Stores which persons each event refers to, so that a later split can move the event. Each item is the person key sent to
/// receivers, the event ID and the ID prefix of the source record.
///
/// # Errors
/// The database failed.
pub async fn record_mentions(tx: &mut Tx, mut named: Vec<(&str, &str, RecordMark)>) -> Result<(), Error> {
    named.sort_unstable();
    named.dedup();
    let mut rows = Vec::new();
    for same in named.chunk_by(|one, other| (one.0, one.1) == (other.0, other.1)) {
        let marks: Vec<&str> = same.iter().map(|(.., mark)| mark.as_str()).collect();
        rows.push(arrival::MarkedMention { person: same[0].0, event: same[0].1, marks: marks.join(" ") });
    }
    arrival::upsert_mentions(tx, &rows).await
}

/// Reassigns each event of two persons to the person who now owns the source records that it mentions. Returns the
/// reassignments, and the events that now belong only to the second person and only to the first, in that order.
pub(super) async fn reassign_events<'a>(
    tx: &mut Tx,
    pair: &PersonPair<'a>,
) -> Result<(Reassignments<'a>, [ReassignedEvents; 2]), Error> {
    let (events, records) =
        (arrival::events_of_persons(tx, pair.keys()).await?, repository::records_of_pair(tx, pair.now[0], pair.now[1]).await?);
    let owners: BTreeMap<RecordMark, usize> =
        records.iter().map(|row| (RecordMark::of(row.id.as_str()), pair.side(row.person_key.as_str()))).collect();
    let inferred = infer(tx, pair, &events, &records).await?;
    let mut marks: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
    let (mut reassigned, mut mentioned) = (BTreeSet::new(), BTreeSet::new());
    for row in &events {
        let (key, event, side) = (row.person_key.as_str(), row.event_id.as_str(), pair.side(row.person_key.as_str()));
        marks.entry((key, event)).or_default();
        for mark in row.marks.split(' ') {
            let owner = *if mark == UNKNOWN { inferred.get(event) } else { owners.get(&RecordMark::of(mark)) }.unwrap_or(&side);
            marks.entry((if owner == side { key } else { pair.now[owner] }, event)).or_default().insert(mark);
            mentioned.insert((event, owner));
            reassigned.extend((owner != side).then_some((event, side)));
        }
    }
    marks.retain(|(_, event), _| reassigned.contains(&(event, 0)) || reassigned.contains(&(event, 1)));
    let rows: Vec<_> = marks
        .into_iter()
        .map(|((person, event), marks)| arrival::MarkedMention { person, event, marks: Vec::from_iter(marks).join(" ") })
        .collect();
    arrival::upsert_mentions(tx, &rows).await?;
    let mut result: [ReassignedEvents; 2] = Default::default();
    for (event, side) in on_one_side(mentioned.iter().copied()) {
        let direction = &mut result[1 - side];
        direction.all.push(event.to_owned());
        direction.moved.extend(reassigned.contains(&(event, 1 - side)).then(|| event.to_owned()));
    }
    let reassignment =
        |event, side: usize| Reassignment { to: pair.now[1 - side], has_left: !mentioned.contains(&(event, side)) };
    Ok((reassigned.into_iter().map(|(event, side)| ((event.to_owned(), side), reassignment(event, side))).collect(), result))
}

/// Returns the keys of other persons who now own source records that are mentioned in the events stored under `person`.
pub(super) async fn other_owners(tx: &mut Tx, person: &str) -> Result<Vec<String>, Error> {
    let one = PersonPair::of(tx, [person; 2]).await?;
    let (events, own_records) =
        (arrival::events_of_persons(tx, one.keys()).await?, repository::records_of_pair(tx, person, person).await?);
    let own_records: BTreeSet<RecordMark> =
        own_records.iter().map(|row| RecordMark::of(row.id.as_str())).chain([RecordMark::NONE]).collect();
    let marks: BTreeSet<RecordMark> = events.iter().flat_map(|row| row.marks.split(' ')).map(RecordMark::of).collect();
    let mut owners = BTreeSet::new();
    for mark in marks.difference(&own_records) {
        // Across a whole province, two record IDs may share a prefix. Accept only a unique match.
        if let [owner] = &repository::owners_by_id_prefix(tx, mark.as_str()).await?[..] {
            owners.insert(owner.clone());
        }
    }
    Ok(owners.into_iter().collect())
}

/// Infers the owner of each old event that does not list its source records. Returns event IDs with the owner's index in `pair`
/// (0 or 1). In order of priority, the owner is the only person:
///
/// - whose records the event updated
/// - that the event's source system knows
/// - whose records another version of the same object, household or case updated
async fn infer(
    tx: &mut Tx,
    pair: &PersonPair<'_>,
    events: &[PersonEvent],
    records: &[OwnedRecord],
) -> Result<BTreeMap<String, usize>, Error> {
    if events.iter().all(|row| !row.marks.contains(UNKNOWN)) {
        return Ok(BTreeMap::new());
    }
    let (updates, versions) = (
        repository::record_updates_of_pair(tx, pair.now[0], pair.now[1]).await?,
        facts::fact_versions_of_persons(tx, pair.keys()).await?,
    );
    let by_update = on_one_side(updates.iter().map(|row| (row.event_id.as_str(), pair.side(row.person_key.as_str()))));
    let by_system = on_one_side(records.iter().map(|row| (row.system.as_str(), pair.side(row.person_key.as_str()))));
    let holders = holders(tx, &versions).await?;
    let all_versions = || versions.iter().map(|fact| &fact.version).chain(&holders);
    let by_object =
        on_one_side(all_versions().filter_map(|row| Some((row.object_id.as_str(), *by_update.get(row.event_id.as_str())?))));
    let (ties, merge) = (facts::fact_ties_of_persons(tx, pair.keys()).await?, repository::last_merge(tx, pair.now[1]).await?);
    // Facts stored while the persons were separate have the right key, even a payment to one person under the other's case.
    let since = if merge.revision == 0 { merge.at } else { i64::MAX };
    let tied = on_one_side(spread(sides_by_object(pair, events, records, &updates, &versions), &ties).into_iter());
    let moving = ties.iter().filter(|tie| tie.at >= since && tied.get(tie.object_id.as_str()) == Some(&1));
    let by_tie: BTreeMap<&str, usize> = moving.map(|tie| (tie.object_id.as_str(), 1)).collect();
    let of_facts = all_versions().filter_map(|row| {
        let side = by_system
            .get(row.system.as_str())
            .or_else(|| by_object.get(row.object_id.as_str()))
            .or_else(|| by_tie.get(row.object_id.as_str()))?;
        Some((row.event_id.as_str(), *side))
    });
    // Skip events that name both persons, because they may have updated the records of only one.
    let of_one = on_one_side(events.iter().map(|row| (row.event_id.as_str(), pair.side(row.person_key.as_str()))));
    let all = of_facts.chain(by_update).filter(|(event, _)| of_one.contains_key(event));
    Ok(all.map(|(event, side)| (event.to_owned(), side)).collect())
}

/// Finds the `person` record that belongs to each welfare entitlement in `versions`, by source system and source key, and
/// returns its versions.
///
/// One source row yields both an entitlement event and a person event, and only one of them updates the person index. Other
/// datasets are skipped, because equal keys there may be a coincidence.
async fn holders(tx: &mut Tx, versions: &[FactVersion]) -> Result<Vec<ObjectVersion>, Error> {
    let mut persons = BTreeSet::new();
    for FactVersion { version, subject, .. } in versions.iter().filter(|fact| fact.dataset == "welfare-entitlement") {
        let related_id = object_of(&version.event_id, &format!("/systems/{}", version.system), "person/v1", subject);
        persons.insert(facts::RelatedObject { object_id: &version.object_id, system: &version.system, related_id });
    }
    facts::related_versions(tx, &Vec::from_iter(persons)).await
}

/// Attributes business records, such as payments, to the two persons in `pair`. Returns (record ID, person index 0 or 1) pairs.
/// A record belongs to a person if the event of one of its `versions` also updated that person's source records in the person
/// index.
///
/// It belongs to both if a version names two person keys. The same applies if its system has a source record that none of
/// `versions` updated, because that record may be in any household.
fn sides_by_object<'r>(
    pair: &PersonPair<'_>,
    events: &[PersonEvent],
    records: &[OwnedRecord],
    updates: &[RecordUpdate],
    versions: &'r [FactVersion],
) -> BTreeSet<(&'r str, usize)> {
    let of_facts: BTreeSet<&str> = versions.iter().map(|fact| fact.version.event_id.as_str()).collect();
    let placed: BTreeSet<&str> =
        updates.iter().filter(|row| of_facts.contains(row.event_id.as_str())).map(|row| row.record_id.as_str()).collect();
    let unsure: BTreeSet<&str> =
        records.iter().filter(|row| !placed.contains(row.id.as_str())).map(|row| row.system.as_str()).collect();
    let updated: BTreeSet<(&str, usize)> =
        updates.iter().map(|row| (row.event_id.as_str(), pair.side(row.person_key.as_str()))).collect();
    let mut seen = BTreeSet::new();
    let twice: BTreeSet<&str> = events.iter().map(|row| row.event_id.as_str()).filter(|event| !seen.insert(*event)).collect();
    let mut sides = BTreeSet::new();
    for FactVersion { version, .. } in versions {
        let is_of_both = unsure.contains(version.system.as_str()) || twice.contains(version.event_id.as_str());
        sides.extend(
            (0..2)
                .filter(|side| is_of_both || updated.contains(&(version.event_id.as_str(), *side)))
                .map(|side| (version.object_id.as_str(), side)),
        );
    }
    sides
}

/// Extends `sided`, pairs of (record ID, person index 0 or 1), to every record that `ties` connects to one of them through a
/// household or case.
fn spread<'r>(mut sided: BTreeSet<(&'r str, usize)>, ties: &'r [FactTie]) -> BTreeSet<(&'r str, usize)> {
    loop {
        let before = sided.len();
        for (tie, side) in ties.iter().flat_map(|tie| [(tie, 0), (tie, 1)]) {
            let ends = [(tie.object_id.as_str(), side), (tie.group.as_str(), side)];
            if ends.iter().any(|end| sided.contains(end)) {
                sided.extend(ends);
            }
        }
        if sided.len() == before {
            return sided;
        }
    }
}

/// Takes pairs of (ID, person index 0 or 1) and returns the IDs that occur with only one of the two persons, each with that
/// index.
fn on_one_side<'r>(sided: impl Iterator<Item = (&'r str, usize)>) -> BTreeMap<&'r str, usize> {
    let all: BTreeSet<(&str, usize)> = sided.collect();
    all.iter().copied().filter(|(what, side)| !all.contains(&(what, 1 - side))).collect()
}
