//! Maintains `person_event`, which records the persons that each event refers to and the source records behind each mention.
//! Reassigns events when records move.

use std::collections::{BTreeMap, BTreeSet};

use super::{PersonPair, ReassignedEvents, Reassignment, Reassignments};
use crate::index::{decision_lock, write};
use db::{Arg, Error, Row, Rows, Tx};
use model::event::object_of;

const UPSERT_PERSON_EVENT: &str = "INSERT INTO person_event (person_key, event_id, records) SELECT value ->> 0, value ->> 1, value ->> 2 FROM {rows} \
     WHERE true ON CONFLICT (person_key, event_id) DO UPDATE SET records = excluded.records \
     WHERE person_event.records <> excluded.records";
const EVENTS: &str = "SELECT e.person_key, e.event_id, e.records FROM {rows} CROSS JOIN person_event e \
     WHERE e.person_key = value ->> 0 AND e.records <> ''";
const RECORDS: &str = "SELECT person_key, reference_id, system FROM source_record WHERE person_key IN ($1, $2)";
const OWNER: &str = "SELECT person_key FROM source_record WHERE reference_id >= $1 AND reference_id < $2";
const SELECT_UPDATES: &str = "SELECT s.person_key, h.event_id, s.reference_id FROM source_record s CROSS JOIN said h \
     WHERE h.reference_id = s.reference_id AND s.person_key IN ($1, $2)";
/// Selects all versions of the facts that refer to one of the given person keys.
const SELECT_FACT_VERSIONS: &str = "WITH named AS (SELECT f.object_id, f.event_id, f.system, f.dataset, f.subject \
        FROM (SELECT value ->> 0 AS k FROM {rows}) g \
        CROSS JOIN fact_link l CROSS JOIN fact f WHERE l.kind = 'person' AND l.value = g.k AND f.object_id = l.object_id) \
     SELECT object_id, event_id, system, dataset, subject FROM named \
     UNION SELECT n.object_id, p.event_id, n.system, n.dataset, n.subject FROM named n CROSS JOIN object_past p \
     WHERE p.object_id = n.object_id";
/// Selects all versions of other objects, labelled with the object ID and system of a given fact.
const SELECT_RELATED_VERSIONS: &str = "SELECT value ->> 0, event_id, value ->> 1 FROM {rows} CROSS JOIN fence WHERE object_id = value ->> 2 \
     UNION ALL SELECT value ->> 0, event_id, value ->> 1 FROM {rows} CROSS JOIN object_past WHERE object_id = value ->> 2";
/// Selects the households and cases of those facts, qualified by system, with the time each fact was stored.
const TIES: &str = "SELECT f.object_id, f.system || '/' || t.kind || '/' || t.value, f.at FROM (SELECT value ->> 0 AS k FROM {rows}) g \
     CROSS JOIN fact_link l CROSS JOIN fact f CROSS JOIN fact_link t WHERE l.kind = 'person' AND l.value = g.k \
     AND f.object_id = l.object_id AND t.object_id = l.object_id AND COALESCE(t.kind IN ('household', 'case') AND t.gone = 0, FALSE)";

/// Placeholder for the record marks of an event that an earlier hub version stored without any.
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

    /// Returns the mark under which an event with these `marks` mentions this record, if it does.
    pub(in crate::index) fn among(self, marks: &[&str]) -> Option<Self> {
        let is_listed = |mark: &Self| marks.contains(&mark.as_str());
        [self, Self::NONE].into_iter().find(is_listed).or_else(|| marks.contains(&UNKNOWN).then_some(self))
    }

    pub(in crate::index) fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

/// Records which persons each event refers to. Each item is the person key sent to receivers, the event ID and the source
/// record's mark.
///
/// # Errors
/// The database failed.
pub async fn record_mentions(tx: &mut Tx, mut named: Vec<(&str, &str, RecordMark)>) -> Result<(), Error> {
    named.sort_unstable();
    named.dedup();
    let mut rows = Rows::default();
    for same in named.chunk_by(|one, other| (one.0, one.1) == (other.0, other.1)) {
        let marks: Vec<&str> = same.iter().map(|(.., mark)| mark.as_str()).collect();
        rows.push((same[0].0, same[0].1, marks.join(" ")));
    }
    if rows.is_empty() { Ok(()) } else { tx.put(UPSERT_PERSON_EVENT, [rows.into()]).await }
}

/// Refiles each event of two persons under the person who now owns the source records that it mentions.
pub(super) async fn reassign_events<'a>(
    tx: &mut Tx,
    pair: &PersonPair<'a>,
) -> Result<(Reassignments<'a>, [ReassignedEvents; 2]), Error> {
    let (events, records) = (tx.read(EVENTS, &pair.keys()).await?, tx.read(RECORDS, &pair.now.map(Arg::from)).await?);
    let owners: BTreeMap<RecordMark, usize> =
        records.iter().map(|row| (RecordMark::of(row.str(1)), pair.side(row.str(0)))).collect();
    let inferred = infer(tx, pair, &events, &records).await?;
    let mut marks: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
    let (mut reassigned, mut mentioned) = (BTreeSet::new(), BTreeSet::new());
    for row in &events {
        let (key, event, side) = (row.str(0), row.str(1), pair.side(row.str(0)));
        marks.entry((key, event)).or_default();
        for mark in row.str(2).split(' ') {
            let owner = *if mark == UNKNOWN { inferred.get(event) } else { owners.get(&RecordMark::of(mark)) }.unwrap_or(&side);
            marks.entry((if owner == side { key } else { pair.now[owner] }, event)).or_default().insert(mark);
            mentioned.insert((event, owner));
            reassigned.extend((owner != side).then_some((event, side)));
        }
    }
    marks.retain(|(_, event), _| reassigned.contains(&(event, 0)) || reassigned.contains(&(event, 1)));
    let rows = marks.into_iter().map(|(named, marks)| (named, Vec::from_iter(marks).join(" "))).collect();
    write::execute_rows(tx, UPSERT_PERSON_EVENT, rows, &[]).await?;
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

/// Returns the other persons who own source records mentioned in the events filed under `person`.
pub(super) async fn other_owners(tx: &mut Tx, person: &str) -> Result<Vec<String>, Error> {
    let one = PersonPair::of(tx, [person; 2]).await?;
    let (events, own_records) = (tx.read(EVENTS, &one.keys()).await?, tx.read(RECORDS, &one.now.map(Arg::from)).await?);
    let own_records: BTreeSet<RecordMark> =
        own_records.iter().map(|row| RecordMark::of(row.str(1))).chain([RecordMark::NONE]).collect();
    let marks: BTreeSet<RecordMark> = events.iter().flat_map(|row| row.str(2).split(' ')).map(RecordMark::of).collect();
    let mut owners = BTreeSet::new();
    for mark in marks.difference(&own_records) {
        // Across a whole province, two record IDs may share a prefix. Accept only a unique match.
        if let [owner] = &tx.read(OWNER, &[mark.as_str().into(), format!("{}g", mark.as_str()).into()]).await?[..] {
            owners.insert(owner.text(0));
        }
    }
    Ok(owners.into_iter().collect())
}

/// Infers which of two persons each event without record marks belongs to. In order of priority, it is the only person:
///
/// - whose records the event updated
/// - that the event's source system knows
/// - whose records another version of the same object, household or case updated
async fn infer(tx: &mut Tx, pair: &PersonPair<'_>, events: &[Row], records: &[Row]) -> Result<BTreeMap<String, usize>, Error> {
    if events.iter().all(|row| !row.str(2).contains(UNKNOWN)) {
        return Ok(BTreeMap::new());
    }
    let (updates, versions) =
        (tx.read(SELECT_UPDATES, &pair.now.map(Arg::from)).await?, tx.read(SELECT_FACT_VERSIONS, &pair.keys()).await?);
    let by_update = on_one_side(updates.iter().map(|row| (row.str(1), pair.side(row.str(0)))));
    let by_system = on_one_side(records.iter().map(|row| (row.str(2), pair.side(row.str(0)))));
    let holders = holders(tx, &versions).await?;
    let by_object =
        on_one_side(versions.iter().chain(&holders).filter_map(|row| Some((row.str(0), *by_update.get(row.str(1))?))));
    let (ties, merge) = (tx.read(TIES, &pair.keys()).await?, decision_lock::last_merge(tx, pair.now[1]).await?);
    // Facts stored while the persons were separate have the right key, even a payment to one person under the other's case.
    let since = if merge.revision == 0 { merge.at } else { i64::MAX };
    let tied = on_one_side(spread(sides_by_object(pair, [events, records, &updates, &versions]), &ties).into_iter());
    let moving = ties.iter().filter(|tie| tie.int(2) >= since && tied.get(tie.str(0)) == Some(&1));
    let by_tie: BTreeMap<&str, usize> = moving.map(|tie| (tie.str(0), 1)).collect();
    let of_facts = versions.iter().chain(&holders).filter_map(|row| {
        let side = by_system.get(row.str(2)).or_else(|| by_object.get(row.str(0))).or_else(|| by_tie.get(row.str(0)))?;
        Some((row.str(1), *side))
    });
    // Skip events that name both persons, because they may have updated the records of only one.
    let of_one = on_one_side(events.iter().map(|row| (row.str(1), pair.side(row.str(0)))));
    let all = of_facts.chain(by_update).filter(|(event, _)| of_one.contains_key(event));
    Ok(all.map(|(event, side)| (event.to_owned(), side)).collect())
}

/// Returns the versions of the person objects that share a source key with a welfare entitlement.
///
/// One source row yields both events, and only one of them updates the index. In other datasets, equal keys may be a
/// coincidence.
async fn holders(tx: &mut Tx, versions: &[Row]) -> Result<Vec<Row>, Error> {
    let mut persons = BTreeSet::new();
    for version in versions.iter().filter(|version| version.str(3) == "welfare-entitlement") {
        let person = object_of(version.str(1), &format!("/systems/{}", version.str(2)), "person/v1", version.str(4));
        persons.insert((version.text(0), version.str(2), person));
    }
    let persons: Rows = persons.into_iter().collect();
    tx.read(SELECT_RELATED_VERSIONS, &[persons.into()]).await
}

/// Returns pairs of an object and the side (0 or 1) whose records its versions updated.
///
/// An object counts for both sides if a version names two keys. It also does if its system has a record that no fact updated,
/// because that record may be in any household.
fn sides_by_object<'r>(
    pair: &PersonPair<'_>,
    [events, records, updates, versions]: [&'r [Row]; 4],
) -> BTreeSet<(&'r str, usize)> {
    let of_facts: BTreeSet<&str> = versions.iter().map(|row| row.str(1)).collect();
    let placed: BTreeSet<&str> = updates.iter().filter(|row| of_facts.contains(row.str(1))).map(|row| row.str(2)).collect();
    let unsure: BTreeSet<&str> = records.iter().filter(|row| !placed.contains(row.str(1))).map(|row| row.str(2)).collect();
    let updated: BTreeSet<(&str, usize)> = updates.iter().map(|row| (row.str(1), pair.side(row.str(0)))).collect();
    let mut seen = BTreeSet::new();
    let twice: BTreeSet<&str> = events.iter().map(|row| row.str(1)).filter(|event| !seen.insert(*event)).collect();
    let mut sides = BTreeSet::new();
    for version in versions {
        let is_of_both = unsure.contains(version.str(2)) || twice.contains(version.str(1));
        sides.extend(
            (0..2).filter(|side| is_of_both || updated.contains(&(version.str(1), *side))).map(|side| (version.str(0), side)),
        );
    }
    sides
}

/// Propagates each object's sides to all objects that are connected to it through households and cases.
fn spread<'r>(mut sided: BTreeSet<(&'r str, usize)>, ties: &'r [Row]) -> BTreeSet<(&'r str, usize)> {
    loop {
        let before = sided.len();
        for (tie, side) in ties.iter().flat_map(|tie| [(tie, 0), (tie, 1)]) {
            let ends = [(tie.str(0), side), (tie.str(1), side)];
            if ends.iter().any(|end| sided.contains(end)) {
                sided.extend(ends);
            }
        }
        if sided.len() == before {
            return sided;
        }
    }
}

/// Returns the items that appear on exactly one side, with that side.
fn on_one_side<'r>(sided: impl Iterator<Item = (&'r str, usize)>) -> BTreeMap<&'r str, usize> {
    let all: BTreeSet<(&str, usize)> = sided.collect();
    all.iter().copied().filter(|(what, side)| !all.contains(&(what, 1 - side))).collect()
}
