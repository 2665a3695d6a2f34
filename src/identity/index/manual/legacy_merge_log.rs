//! Rebuilds the log of what a merge moved, which the released version did not write. It is derived from the database just before
//! the person is split.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    change::{COLUMNS, Change},
    records::records_of,
};
use crate::index::{StoreIndex, write};
use db::{Arg, Error, Row, Rows, Tx};
use model::event::PersonKey;

/// Selects a key and all retired keys of its person.
const KEYS: &str = "SELECT $1 UNION SELECT old_key FROM person_redirect \
     WHERE new_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = $1), $1)";
/// Selects the statement history of a person's records, oldest first.
const STATEMENT_HISTORY: &str = "SELECT h.reference_id, h.event_id, h.at, t.said_id, t.sealed FROM source_record s CROSS JOIN said h \
     CROSS JOIN statement t WHERE s.person_key = $1 AND h.reference_id = s.reference_id AND t.said_id = h.said_id ORDER BY h.at";
const PERSON_EVENTS: &str = "SELECT event_id FROM person_event WHERE person_key = $1";
const NUMBERS: &str =
    "SELECT number_hash, event_id, since FROM person_identifier WHERE person_key = $1 AND COALESCE(active = 1, FALSE)";
const REVIEW_TASKS: &str = "SELECT q.id, q.reason, q.person_key, q.other_key, q.opened_at, q.closed_at, q.decision, q.event_id, q.said_id, \
     (SELECT t.sealed FROM statement t WHERE t.said_id = q.said_id) FROM review_item q \
     WHERE q.id IN (SELECT id FROM review_item WHERE person_key IN (SELECT value ->> 0 FROM {rows}) \
     UNION SELECT id FROM review_item WHERE other_key IN (SELECT value ->> 0 FROM {rows}))";
const INSERT_LOG: &str = "INSERT INTO identity_moved (change, kind, id) SELECT value ->> 0, value ->> 1, value ->> 2 FROM {rows}";

/// Merge log entries: the change ID, and the kind and ID of the item that it moved.
type LogEntries = BTreeSet<(String, &'static str, String)>;

/// A statement that gives an ID number.
struct NumberSource<'c> {
    /// The index got the number from this statement's event. Other records in that event may give it too.
    is_first: bool,
    at: i64,
    /// The merges and splits that moved its record.
    path: Vec<&'c Change>,
}

impl StoreIndex {
    /// Writes the missing log for a person's old merges: the records, ID numbers and review task sides that each moved.
    pub(super) async fn backfill_merge_log(&self, tx: &mut Tx, key: &PersonKey) -> Result<(), Error> {
        let keys = [Arg::rows(keys_of(tx, key.as_str()).await?)];
        let sql = format!(
            "SELECT {COLUMNS}, e.turn, (SELECT COUNT(*) FROM identity_moved m WHERE m.change = e.id) FROM identity_event e \
             WHERE e.other_key IN (SELECT value ->> 0 FROM {{rows}}) ORDER BY e.at, e.id"
        );
        let rows = tx.read(&sql, &keys).await?;
        let is_unlogged = |row: &&Row| row.str(1) == "person.merged" && row.int(8) == 0 && row.int(9) == 0;
        let unlogged: BTreeSet<String> = rows.iter().filter(is_unlogged).map(|row| row.text(0)).collect();
        if unlogged.is_empty() {
            return Ok(());
        }
        let changes: Vec<Change> = rows.iter().map(Change::of).collect();
        let mut entries = self.record_log_entries(tx, key, &changes).await?;
        for task in tx.read(REVIEW_TASKS, &keys).await? {
            let open: Vec<Change> = changes.iter().filter(|change| was_open(&task, change)).cloned().collect();
            if !open.iter().any(|change| unlogged.contains(&change.id)) {
                continue;
            }
            let Some(sides) = self.original_sides(tx, &task).await? else { continue };
            for (kind, side) in ["person", "other"].into_iter().zip(&sides) {
                entries.extend(change_path(&open, side, |_| false).iter().map(|change| (change.id.clone(), kind, task.text(0))));
            }
        }
        let entries: Rows = entries.into_iter().filter(|(change, ..)| unlogged.contains(change)).collect();
        write::execute_rows(tx, INSERT_LOG, entries, &[]).await
    }

    /// Returns the log entries for a person's records and for the ID numbers that moved with them.
    async fn record_log_entries(&self, tx: &mut Tx, key: &PersonKey, changes: &[Change]) -> Result<LogEntries, Error> {
        let person = [Arg::from(key.as_str())];
        let (history, numbers) = (tx.read(STATEMENT_HISTORY, &person).await?, tx.read(NUMBERS, &person).await?);
        let (moved, records) = (records_moved_by_splits(tx, changes, &history).await?, records_of(tx, key).await?);
        let (mut entries, mut paths) = (LogEntries::new(), BTreeMap::new());
        for record in &records {
            let is_moved_by = |split: &Change| {
                split.other_key.as_str() == record.first_key || moved.contains(&(split.id.clone(), record.id.clone()))
            };
            let path = change_path(changes, &record.first_key, is_moved_by);
            entries.extend(path.iter().map(|change| (change.id.clone(), "record", record.id.clone())));
            paths.insert(record.id.as_str(), path);
        }
        let mut given: BTreeMap<String, Vec<&Row>> = BTreeMap::new();
        for statement in &history {
            let Some(number) = self.context.open(statement.str(3), statement.str(4))?.number else { continue };
            given.entry(number.hash).or_default().push(statement);
        }
        for number in &numbers {
            let mut sources = Vec::new();
            for statement in given.get(number.str(0)).into_iter().flatten() {
                let path = paths.get(statement.str(0)).cloned().unwrap_or_default();
                sources.push(NumberSource { is_first: statement.str(1) == number.str(1), at: statement.int(2), path });
            }
            entries.extend(
                merges_moving_number(sources, number.int(2)).iter().map(|merge| (merge.id.clone(), "number", number.text(0))),
            );
        }
        Ok(entries)
    }

    /// Returns the two keys that a review task was opened for. Merges have overwritten them, but the task's ID was derived from
    /// them.
    async fn original_sides(&self, tx: &mut Tx, task: &Row) -> Result<Option<[String; 2]>, Error> {
        let Some(sealed) = task.optional_text(9) else { return Ok(None) };
        let number = self.context.open(task.str(8), &sealed)?.number.map(|number| number.hash).unwrap_or_default();
        let (persons, others) = (keys_of(tx, task.str(2)).await?, keys_of(tx, task.str(3)).await?);
        let id = |[person, other]: [&String; 2]| write::review_id(&self.context, &[task.str(1), person, other, &number]);
        let mut pairs = persons.iter().flat_map(|person| others.iter().map(move |other| [person, other]));
        Ok(pairs.find(|pair| id(*pair) == task.str(0)).map(|pair| pair.map(String::clone)))
    }
}

async fn keys_of(tx: &mut Tx, key: &str) -> Result<Vec<String>, Error> {
    Ok(tx.read(KEYS, &[key.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns whether a review task was open at the time of a change. The answer that caused a merge has a time just before it, and
/// counts too.
fn was_open(task: &Row, change: &Change) -> bool {
    let is_answer = task.str(6) == "accepted" && task.str(7) == change.event_id;
    task.int(4) <= change.at && (task.int(5) == 0 || task.int(5) >= change.at || is_answer)
}

/// Returns pairs of a split that created a key and a record that it moved, judging by the events filed under that key. An event
/// that updated several records is inconclusive.
async fn records_moved_by_splits(tx: &mut Tx, changes: &[Change], history: &[Row]) -> Result<BTreeSet<(String, String)>, Error> {
    let mut records_by_event: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for statement in history {
        records_by_event.entry(statement.str(1)).or_default().insert(statement.str(0));
    }
    let (mut seen, mut moved) = (BTreeSet::new(), BTreeSet::new());
    for change in changes {
        if !(seen.insert(change.other_key.as_str()) && change.id.starts_with("split:")) {
            continue;
        }
        let events = tx.read(PERSON_EVENTS, &[change.other_key.as_str().into()]).await?;
        let events: BTreeSet<&str> = events.iter().map(|row| row.str(0)).collect();
        let is_alone = |statement: &Row| records_by_event.get(statement.str(1)).is_some_and(|records| records.len() == 1);
        let matching = history
            .iter()
            .filter(|statement| statement.int(2) <= change.at && events.contains(statement.str(1)) && is_alone(statement));
        moved.extend(matching.map(|statement| (change.id.clone(), statement.text(0))));
    }
    Ok(moved)
}

/// Returns the changes that moved an item which started under the key `first`. `is_moved_by` says which splits moved it.
fn change_path<'c>(changes: &'c [Change], first: &str, is_moved_by: impl Fn(&Change) -> bool) -> Vec<&'c Change> {
    let (mut key, mut path) = (first, Vec::new());
    for change in changes {
        key = match change.is_merge() {
            true if key == change.other_key.as_str() => change.person_key.as_str(),
            false if is_moved_by(change) => change.other_key.as_str(),
            _ => continue,
        };
        path.push(change);
    }
    path
}

/// Returns the merges that moved an ID number: those that moved every record that may have given it first. Stops at a split,
/// after which the number may have stayed behind.
fn merges_moving_number(mut sources: Vec<NumberSource<'_>>, since: i64) -> Vec<&Change> {
    if sources.iter().any(|source| source.is_first) {
        sources.retain(|source| source.is_first);
    }
    let path = sources.first().into_iter().flat_map(|source| source.path.iter().copied());
    let merges = path.filter(|change| change.at >= since).take_while(|change| change.is_merge());
    merges.filter(|merge| sources.iter().all(|source| source.at > merge.at || source.path.contains(merge))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A household gave its head's number for a child too. Undoing their merge must not give the number to the child.
    #[test]
    fn number_moves_only_if_all_its_possible_first_sources_move() {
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
        for (firsts, at, expected) in
            [([true, true], 1, 0), ([false, false], 2, 0), ([true, false], 2, 1), ([false, false], 9, 1)]
        {
            let child = NumberSource { is_first: firsts[0], at: 1, path: vec![&merge] };
            let head = NumberSource { is_first: firsts[1], at, path: Vec::new() };
            assert_eq!(merges_moving_number(vec![child, head], 1).len(), expected, "{firsts:?} {at}");
        }
    }
}
