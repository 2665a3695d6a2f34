//! The released version did not note what a merge moved. That is made up for before its person is parted, from what the store tells.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    change::{COLUMNS, Change},
    records::records_of,
};
use crate::index::{StoreIndex, write};
use db::{Arg, Error, Row, Rows, Tx};
use model::event::PersonKey;

/// A key, and the retired ones of its person.
const KEYS: &str = "SELECT $1 UNION SELECT old_key FROM person_redirect \
     WHERE new_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = $1), $1)";
/// The earliest first.
const WORDS: &str = "SELECT h.reference_id, h.event_id, h.at, t.said_id, t.sealed FROM source_record s CROSS JOIN said h \
     CROSS JOIN statement t WHERE s.person_key = $1 AND h.reference_id = s.reference_id AND t.said_id = h.said_id ORDER BY h.at";
const FILED: &str = "SELECT event_id FROM person_event WHERE person_key = $1";
const NUMBERS: &str =
    "SELECT number_hash, event_id, since FROM person_identifier WHERE person_key = $1 AND COALESCE(active = 1, FALSE)";
const QUESTIONS: &str = "SELECT q.id, q.reason, q.person_key, q.other_key, q.opened_at, q.closed_at, q.decision, q.event_id, q.said_id, \
     (SELECT t.sealed FROM statement t WHERE t.said_id = q.said_id) FROM review_item q \
     WHERE q.id IN (SELECT id FROM review_item WHERE person_key IN (SELECT value ->> 0 FROM {rows}) \
     UNION SELECT id FROM review_item WHERE other_key IN (SELECT value ->> 0 FROM {rows}))";
const NOTE: &str = "INSERT INTO identity_moved (change, kind, id) SELECT value ->> 0, value ->> 1, value ->> 2 FROM {rows}";

/// A change, and the kind and id of what it moved.
type Notes = BTreeSet<(String, &'static str, String)>;

/// A word that gives a number.
struct Giver<'c> {
    /// The index has the number from its event, in which other records may give it too.
    is_first: bool,
    at: i64,
    /// What its record has gone through.
    way: Vec<&'c Change>,
}

impl StoreIndex {
    /// Notes the records, numbers and sides of questions of those merges of a person that have no notes.
    pub(super) async fn note_old_merges(&self, tx: &mut Tx, key: &PersonKey) -> Result<(), Error> {
        let keys = [Arg::rows(keys_of(tx, key.as_str()).await?)];
        let sql = format!(
            "SELECT {COLUMNS}, e.turn, (SELECT COUNT(*) FROM identity_moved m WHERE m.change = e.id) FROM identity_event e \
             WHERE e.other_key IN (SELECT value ->> 0 FROM {{rows}}) ORDER BY e.at, e.id"
        );
        let rows = tx.read(&sql, &keys).await?;
        let is_unnoted = |row: &&Row| row.str(1) == "person.merged" && row.int(8) == 0 && row.int(9) == 0;
        let unnoted: BTreeSet<String> = rows.iter().filter(is_unnoted).map(|row| row.text(0)).collect();
        if unnoted.is_empty() {
            return Ok(());
        }
        let changes: Vec<Change> = rows.iter().map(Change::of).collect();
        let mut notes = self.of_records(tx, key, &changes).await?;
        for question in tx.read(QUESTIONS, &keys).await? {
            let open: Vec<Change> = changes.iter().filter(|change| was_open(&question, change)).cloned().collect();
            if !open.iter().any(|change| unnoted.contains(&change.id)) {
                continue;
            }
            let Some(sides) = self.first_sides(tx, &question).await? else { continue };
            for (kind, side) in ["person", "other"].into_iter().zip(&sides) {
                notes.extend(way(&open, side, |_| false).iter().map(|change| (change.id.clone(), kind, question.text(0))));
            }
        }
        let notes: Rows = notes.into_iter().filter(|(change, ..)| unnoted.contains(change)).collect();
        write::execute_rows(tx, NOTE, notes, &[]).await
    }

    /// What the records of a person have gone through, and with them its numbers.
    async fn of_records(&self, tx: &mut Tx, key: &PersonKey, changes: &[Change]) -> Result<Notes, Error> {
        let person = [Arg::from(key.as_str())];
        let (words, numbers) = (tx.read(WORDS, &person).await?, tx.read(NUMBERS, &person).await?);
        let (taken, records) = (taken(tx, changes, &words).await?, records_of(tx, key).await?);
        let (mut notes, mut ways) = (Notes::new(), BTreeMap::new());
        for filed in &records {
            let goes = |split: &Change| {
                split.other_key.as_str() == filed.first_key || taken.contains(&(split.id.clone(), filed.id.clone()))
            };
            let way = way(changes, &filed.first_key, goes);
            notes.extend(way.iter().map(|change| (change.id.clone(), "record", filed.id.clone())));
            ways.insert(filed.id.as_str(), way);
        }
        let mut given: BTreeMap<String, Vec<&Row>> = BTreeMap::new();
        for word in &words {
            let Some(number) = self.lore.open(word.str(3), word.str(4))?.number else { continue };
            given.entry(number.hash).or_default().push(word);
        }
        for number in &numbers {
            let mut givers = Vec::new();
            for word in given.get(number.str(0)).into_iter().flatten() {
                let way = ways.get(word.str(0)).cloned().unwrap_or_default();
                givers.push(Giver { is_first: word.str(1) == number.str(1), at: word.int(2), way });
            }
            notes.extend(bringers(givers, number.int(2)).iter().map(|merge| (merge.id.clone(), "number", number.text(0))));
        }
        Ok(notes)
    }

    /// The keys about which a question was asked. Merges have written others over them, but its id was derived from them.
    async fn first_sides(&self, tx: &mut Tx, question: &Row) -> Result<Option<[String; 2]>, Error> {
        let Some(sealed) = question.optional_text(9) else { return Ok(None) };
        let number = self.lore.open(question.str(8), &sealed)?.number.map(|number| number.hash).unwrap_or_default();
        let (persons, others) = (keys_of(tx, question.str(2)).await?, keys_of(tx, question.str(3)).await?);
        let id = |[person, other]: [&String; 2]| write::review_id(&self.lore, &[question.str(1), person, other, &number]);
        let mut pairs = persons.iter().flat_map(|person| others.iter().map(move |other| [person, other]));
        Ok(pairs.find(|pair| id(*pair) == question.str(0)).map(|pair| pair.map(String::clone)))
    }
}

async fn keys_of(tx: &mut Tx, key: &str) -> Result<Vec<String>, Error> {
    Ok(tx.read(KEYS, &[key.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// The answer that made a merge has a time just before it.
fn was_open(question: &Row, change: &Change) -> bool {
    let is_answer = question.str(6) == "accepted" && question.str(7) == change.event_id;
    question.int(4) <= change.at && (question.int(5) == 0 || question.int(5) >= change.at || is_answer)
}

/// Splits that made a key, and their records: the events of those were filed under it. One with news of several does not tell.
async fn taken(tx: &mut Tx, changes: &[Change], words: &[Row]) -> Result<BTreeSet<(String, String)>, Error> {
    let mut speakers: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for word in words {
        speakers.entry(word.str(1)).or_default().insert(word.str(0));
    }
    let (mut seen, mut taken) = (BTreeSet::new(), BTreeSet::new());
    for change in changes {
        if !(seen.insert(change.other_key.as_str()) && change.id.starts_with("split:")) {
            continue;
        }
        let filed = tx.read(FILED, &[change.other_key.as_str().into()]).await?;
        let filed: BTreeSet<&str> = filed.iter().map(|row| row.str(0)).collect();
        let is_alone = |word: &Row| speakers.get(word.str(1)).is_some_and(|records| records.len() == 1);
        let went = words.iter().filter(|word| word.int(2) <= change.at && filed.contains(word.str(1)) && is_alone(word));
        taken.extend(went.map(|word| (change.id.clone(), word.text(0))));
    }
    Ok(taken)
}

/// The changes that something has gone through which began under a key; `goes` says which splits took it along.
fn way<'c>(changes: &'c [Change], first: &str, goes: impl Fn(&Change) -> bool) -> Vec<&'c Change> {
    let (mut key, mut way) = (first, Vec::new());
    for change in changes {
        key = match change.is_merge() {
            true if key == change.other_key.as_str() => change.person_key.as_str(),
            false if goes(change) => change.other_key.as_str(),
            _ => continue,
        };
        way.push(change);
    }
    way
}

/// The merges that took a number along: all who may have given it first came by them. After a split it may have stayed.
fn bringers(mut givers: Vec<Giver<'_>>, since: i64) -> Vec<&Change> {
    if givers.iter().any(|giver| giver.is_first) {
        givers.retain(|giver| giver.is_first);
    }
    let way = givers.first().into_iter().flat_map(|giver| giver.way.iter().copied());
    let merges = way.filter(|change| change.at >= since).take_while(|change| change.is_merge());
    merges.filter(|merge| givers.iter().all(|giver| giver.at > merge.at || giver.way.contains(merge))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A household gave its head's number for a child too. Taking their merge back gave the number to the child.
    #[test]
    fn a_number_stays_unless_all_who_may_have_given_it_first_go() {
        let merge = Change {
            id: String::new(),
            kind: "person.merged".to_owned(),
            person_key: "head".to_owned().into(),
            other_key: "child".to_owned().into(),
            event_id: String::new(),
            at: 5,
            undone: String::new(),
            undoes: String::new(),
        };
        for (firsts, at, goes) in [([true, true], 1, 0), ([false, false], 2, 0), ([true, false], 2, 1), ([false, false], 9, 1)] {
            let child = Giver { is_first: firsts[0], at: 1, way: vec![&merge] };
            let head = Giver { is_first: firsts[1], at, way: Vec::new() };
            assert_eq!(bringers(vec![child, head], 1).len(), goes, "{firsts:?} {at}");
        }
    }
}
