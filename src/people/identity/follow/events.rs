//! Of whom events speak, and by which records.

use std::collections::{BTreeMap, BTreeSet};

use super::{Followed, Turn, Turns, Two};
use crate::identity::{turn, write};
use base::envelope::object_of;
use store::{Arg, Error, Row, Rows, Tx};

const NOTE: &str = "INSERT INTO person_event (person_key, event_id, records) SELECT value ->> 0, value ->> 1, value ->> 2 FROM {rows} \
     WHERE true ON CONFLICT (person_key, event_id) DO UPDATE SET records = excluded.records \
     WHERE person_event.records <> excluded.records";
const EVENTS: &str = "SELECT e.person_key, e.event_id, e.records FROM {rows} CROSS JOIN person_event e \
     WHERE e.person_key = value ->> 0 AND e.records <> ''";
const RECORDS: &str = "SELECT person_key, reference_id, system FROM source_record WHERE person_key IN ($1, $2)";
const OWNER: &str = "SELECT person_key FROM source_record WHERE reference_id >= $1 AND reference_id < $2";
const NEWS: &str = "SELECT s.person_key, h.event_id, s.reference_id FROM source_record s CROSS JOIN said h \
     WHERE h.reference_id = s.reference_id AND s.person_key IN ($1, $2)";
/// All words of the facts that name one of the keys.
const WORDS: &str = "WITH named AS (SELECT f.object_id, f.event_id, f.system, f.dataset, f.subject \
        FROM (SELECT value ->> 0 AS k FROM {rows}) g \
        CROSS JOIN fact_link l CROSS JOIN fact f WHERE l.kind = 'person' AND l.value = g.k AND f.object_id = l.object_id) \
     SELECT object_id, event_id, system, dataset, subject FROM named \
     UNION SELECT n.object_id, p.event_id, n.system, n.dataset, n.subject FROM named n CROSS JOIN object_past p \
     WHERE p.object_id = n.object_id";
/// The words of other objects, as if they were those of a fact in its system.
const BESIDE: &str = "SELECT value ->> 0, event_id, value ->> 1 FROM {rows} CROSS JOIN fence WHERE object_id = value ->> 2 \
     UNION ALL SELECT value ->> 0, event_id, value ->> 1 FROM {rows} CROSS JOIN object_past WHERE object_id = value ->> 2";
/// The households and cases of those facts, each in its system, and when the fact was kept.
const TIES: &str = "SELECT f.object_id, f.system || '/' || t.kind || '/' || t.value, f.at FROM (SELECT value ->> 0 AS k FROM {rows}) g \
     CROSS JOIN fact_link l CROSS JOIN fact f CROSS JOIN fact_link t WHERE l.kind = 'person' AND l.value = g.k \
     AND f.object_id = l.object_id AND t.object_id = l.object_id AND COALESCE(t.kind IN ('household', 'case') AND t.gone = 0, FALSE)";

/// In the place of marks, where an earlier version of the hub has noted none.
const UNKNOWN: &str = "?";
/// Hex digits of a mark.
const DIGITS: usize = 12;

/// As much of the id of a record as tells it from the others of two persons.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark([u8; DIGITS]);

impl Mark {
    /// Of a mention that went by its number alone: no record takes it along.
    pub(in crate::identity) const NONE: Self = Self([b'-'; DIGITS]);

    pub(in crate::identity) fn of(record: &str) -> Self {
        record.as_bytes().first_chunk().copied().map_or(Self::NONE, Self)
    }

    /// The mark that a mention of this record has among those of an event, if it has any.
    pub(in crate::identity) fn among(self, marks: &[&str]) -> Option<Self> {
        let is_there = |mark: &Self| marks.contains(&mark.as_str());
        [self, Self::NONE].into_iter().find(is_there).or_else(|| marks.contains(&UNKNOWN).then_some(self))
    }

    pub(in crate::identity) fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

/// Notes of whom events speak, under the keys that their receivers get: person, event, and the record that says so.
///
/// # Errors
/// The store failed.
pub async fn note(tx: &mut Tx, mut named: Vec<(&str, &str, Mark)>) -> Result<(), Error> {
    named.sort_unstable();
    named.dedup();
    let mut rows = Rows::default();
    for same in named.chunk_by(|one, other| (one.0, one.1) == (other.0, other.1)) {
        let marks: Vec<&str> = same.iter().map(|(.., mark)| mark.as_str()).collect();
        rows.push((same[0].0, same[0].1, marks.join(" ")));
    }
    if rows.is_empty() { Ok(()) } else { tx.put(NOTE, [rows.into()]).await }
}

/// Files each event of the two under the one whose records speak in it.
pub(super) async fn follow<'a>(tx: &mut Tx, two: &Two<'a>) -> Result<(Turns<'a>, [Followed; 2]), Error> {
    let (events, records) = (tx.read(EVENTS, &two.keys()).await?, tx.read(RECORDS, &two.now.map(Arg::from)).await?);
    let owners: BTreeMap<Mark, usize> = records.iter().map(|row| (Mark::of(row.str(1)), two.side(row.str(0)))).collect();
    let inferred = infer(tx, two, &events, &records).await?;
    let mut marks: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
    let (mut turned, mut spoken) = (BTreeSet::new(), BTreeSet::new());
    for row in &events {
        let (key, event, side) = (row.str(0), row.str(1), two.side(row.str(0)));
        marks.entry((key, event)).or_default();
        for mark in row.str(2).split(' ') {
            let owner = *if mark == UNKNOWN { inferred.get(event) } else { owners.get(&Mark::of(mark)) }.unwrap_or(&side);
            marks.entry((if owner == side { key } else { two.now[owner] }, event)).or_default().insert(mark);
            spoken.insert((event, owner));
            turned.extend((owner != side).then_some((event, side)));
        }
    }
    marks.retain(|(_, event), _| turned.contains(&(event, 0)) || turned.contains(&(event, 1)));
    let rows = marks.into_iter().map(|(named, marks)| (named, Vec::from_iter(marks).join(" "))).collect();
    write::over(tx, NOTE, rows, &[]).await?;
    let mut followed: [Followed; 2] = Default::default();
    for (event, side) in sole(spoken.iter().copied()) {
        let way = &mut followed[1 - side];
        way.all.push(event.to_owned());
        way.came.extend(turned.contains(&(event, 1 - side)).then(|| event.to_owned()));
    }
    let turn = |event, side: usize| Turn { to: two.now[1 - side], has_left: !spoken.contains(&(event, side)) };
    Ok((turned.into_iter().map(|(event, side)| ((event.to_owned(), side), turn(event, side))).collect(), followed))
}

/// The others whose records speak in events that are filed under a person.
pub(super) async fn strays(tx: &mut Tx, person: &str) -> Result<Vec<String>, Error> {
    let one = Two::of(tx, [person; 2]).await?;
    let (events, own) = (tx.read(EVENTS, &one.keys()).await?, tx.read(RECORDS, &one.now.map(Arg::from)).await?);
    let own: BTreeSet<Mark> = own.iter().map(|row| Mark::of(row.str(1))).chain([Mark::NONE]).collect();
    let marks: BTreeSet<Mark> = events.iter().flat_map(|row| row.str(2).split(' ')).map(Mark::of).collect();
    let mut owners = BTreeSet::new();
    for mark in marks.difference(&own) {
        // Among all records of a province two may begin alike.
        if let [owner] = &tx.read(OWNER, &[mark.as_str().into(), format!("{}g", mark.as_str()).into()]).await?[..] {
            owners.insert(owner.text(0));
        }
    }
    Ok(owners.into_iter().collect())
}

/// Whose the events without marks are: of whom alone they brought news, whom alone their system knows, or of whom alone another word of
/// their object, household or case brought news.
async fn infer(tx: &mut Tx, two: &Two<'_>, events: &[Row], records: &[Row]) -> Result<BTreeMap<String, usize>, Error> {
    if events.iter().all(|row| !row.str(2).contains(UNKNOWN)) {
        return Ok(BTreeMap::new());
    }
    let (news, words) = (tx.read(NEWS, &two.now.map(Arg::from)).await?, tx.read(WORDS, &two.keys()).await?);
    let by_news = sole(news.iter().map(|row| (row.str(1), two.side(row.str(0)))));
    let by_system = sole(records.iter().map(|row| (row.str(2), two.side(row.str(0)))));
    let holders = holders(tx, &words).await?;
    let by_object = sole(words.iter().chain(&holders).filter_map(|row| Some((row.str(0), *by_news.get(row.str(1))?))));
    let (ties, merge) = (tx.read(TIES, &two.keys()).await?, turn::last_merge(tx, two.now[1]).await?);
    // What was kept while they were two has the right key, also a payment to one under the case of the other.
    let since = if merge.turn == 0 { merge.at } else { i64::MAX };
    let tied = sole(spread(signs(two, [events, records, &news, &words]), &ties).into_iter());
    let going = ties.iter().filter(|tie| tie.int(2) >= since && tied.get(tie.str(0)) == Some(&1));
    let by_tie: BTreeMap<&str, usize> = going.map(|tie| (tie.str(0), 1)).collect();
    let of_facts = words.iter().chain(&holders).filter_map(|row| {
        let side = by_system.get(row.str(2)).or_else(|| by_object.get(row.str(0))).or_else(|| by_tie.get(row.str(0)))?;
        Some((row.str(1), *side))
    });
    // One that names both may have brought news of one only.
    let of_one = sole(events.iter().map(|row| (row.str(1), two.side(row.str(0)))));
    let all = of_facts.chain(by_news).filter(|(event, _)| of_one.contains_key(event));
    Ok(all.map(|(event, side)| (event.to_owned(), side)).collect())
}

/// The words of the person whom a system keeps under the key of an entitlement. One row says both, and only one of them brings the news.
/// Keys of other datasets may be the same by chance.
async fn holders(tx: &mut Tx, words: &[Row]) -> Result<Vec<Row>, Error> {
    let mut persons = BTreeSet::new();
    for word in words.iter().filter(|word| word.str(3) == "welfare-entitlement") {
        let person = object_of(word.str(1), &format!("/systems/{}", word.str(2)), "person/v1", word.str(4));
        persons.insert((word.text(0), word.str(2), person));
    }
    let persons: Rows = persons.into_iter().collect();
    tx.read(BESIDE, &[persons.into()]).await
}

/// Objects, and of whom their words brought news. They may be of both where a word names two keys, or where their system has a record
/// of which no fact brought news: that one may be in any household.
fn signs<'r>(two: &Two<'_>, [events, records, news, words]: [&'r [Row]; 4]) -> BTreeSet<(&'r str, usize)> {
    let of_facts: BTreeSet<&str> = words.iter().map(|row| row.str(1)).collect();
    let placed: BTreeSet<&str> = news.iter().filter(|row| of_facts.contains(row.str(1))).map(|row| row.str(2)).collect();
    let unsure: BTreeSet<&str> = records.iter().filter(|row| !placed.contains(row.str(1))).map(|row| row.str(2)).collect();
    let told: BTreeSet<(&str, usize)> = news.iter().map(|row| (row.str(1), two.side(row.str(0)))).collect();
    let mut seen = BTreeSet::new();
    let twice: BTreeSet<&str> = events.iter().map(|row| row.str(1)).filter(|event| !seen.insert(*event)).collect();
    let mut signs = BTreeSet::new();
    for word in words {
        let is_of_both = unsure.contains(word.str(2)) || twice.contains(word.str(1));
        signs.extend((0..2).filter(|side| is_of_both || told.contains(&(word.str(1), *side))).map(|side| (word.str(0), side)));
    }
    signs
}

/// Gives the sides of each object to all that households and cases tie to it.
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

/// What stands on one side only.
fn sole<'r>(sided: impl Iterator<Item = (&'r str, usize)>) -> BTreeMap<&'r str, usize> {
    let all: BTreeSet<(&str, usize)> = sided.collect();
    all.iter().copied().filter(|(what, side)| !all.contains(&(what, 1 - side))).collect()
}
