//! Rebuilds the log of what a merge moved, which format 1 did not store. Splits and undos need it.

use std::collections::{BTreeMap, BTreeSet};

use crate::index::{StoreIndex, write};
use crate::repository::{self, Change, HistoryEntry, LoggedChange, PastTask};
use db::{Error, Tx};
use ledger::repository::arrival;
use model::event::PersonKey;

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
        let keys = repository::key_with_retired_keys(tx, key.as_str()).await?;
        let rows = repository::logged_changes(tx, &keys).await?;
        let is_unlogged = |row: &&LoggedChange| row.change.is_merge() && row.revision == 0 && row.log_entries == 0;
        let unlogged: BTreeSet<String> = rows.iter().filter(is_unlogged).map(|row| row.change.id.clone()).collect();
        if unlogged.is_empty() {
            return Ok(());
        }
        let changes: Vec<Change> = rows.into_iter().map(|row| row.change).collect();
        let mut entries = self.record_log_entries(tx, key, &changes).await?;
        for task in repository::past_tasks(tx, &keys).await? {
            let open: Vec<Change> = changes.iter().filter(|change| was_open(&task, change)).cloned().collect();
            if !open.iter().any(|change| unlogged.contains(&change.id)) {
                continue;
            }
            let Some(sides) = self.original_sides(tx, &task).await? else { continue };
            for (kind, side) in ["person", "other"].into_iter().zip(&sides) {
                entries
                    .extend(change_path(&open, side, |_| false).iter().map(|change| (change.id.clone(), kind, task.id.clone())));
            }
        }
        entries.retain(|(change, ..)| unlogged.contains(change));
        let entries: Vec<_> = entries.iter().map(|(change, kind, id)| repository::MergeLogEntry { change, kind, id }).collect();
        repository::insert_merge_log(tx, &entries).await
    }

    /// Reconstructs which of a person's source records and ID numbers each of `changes` (past merges and splits) moved, as
    /// entries for the merge log.
    async fn record_log_entries(&self, tx: &mut Tx, key: &PersonKey, changes: &[Change]) -> Result<LogEntries, Error> {
        let (history, numbers) = (repository::statement_history(tx, key).await?, repository::number_origins(tx, key).await?);
        let (moved, records) =
            (records_moved_by_splits(tx, changes, &history).await?, repository::records_to_split(tx, key).await?);
        let (mut entries, mut paths) = (LogEntries::new(), BTreeMap::new());
        for record in &records {
            let is_moved_by = |split: &Change| {
                split.other_key.as_str() == record.first_key || moved.contains(&(split.id.clone(), record.id.clone()))
            };
            let path = change_path(changes, &record.first_key, is_moved_by);
            entries.extend(path.iter().map(|change| (change.id.clone(), "record", record.id.clone())));
            paths.insert(record.id.as_str(), path);
        }
        let mut given: BTreeMap<String, Vec<&HistoryEntry>> = BTreeMap::new();
        for statement in &history {
            let Some(number) = self.context.open(statement.statement.id.as_str(), statement.statement.sealed.as_str())?.number
            else {
                continue;
            };
            given.entry(number.hash).or_default().push(statement);
        }
        for number in &numbers {
            let mut sources = Vec::new();
            for statement in given.get(number.hash.as_str()).into_iter().flatten() {
                let path = paths.get(statement.record_id.as_str()).cloned().unwrap_or_default();
                sources.push(NumberSource {
                    is_first: statement.event_id.as_str() == number.event_id.as_str(),
                    at: statement.at,
                    path,
                });
            }
            entries.extend(
                merges_moving_number(sources, number.since).iter().map(|merge| (merge.id.clone(), "number", number.hash.clone())),
            );
        }
        Ok(entries)
    }

    /// Returns the two person keys that a review task was opened for, or `None` if they cannot be recovered. Merges have
    /// overwritten them, but the task's ID was derived from them.
    async fn original_sides(&self, tx: &mut Tx, task: &PastTask) -> Result<Option<[String; 2]>, Error> {
        let Some(sealed) = &task.sealed else { return Ok(None) };
        let number = self.context.open(task.statement_id.as_str(), sealed)?.number.map(|number| number.hash).unwrap_or_default();
        let (persons, others) = (
            repository::key_with_retired_keys(tx, task.person_key.as_str()).await?,
            repository::key_with_retired_keys(tx, task.other_key.as_str()).await?,
        );
        let id = |[person, other]: [&String; 2]| write::review_id(&self.context, &[task.reason.as_str(), person, other, &number]);
        let mut pairs = persons.iter().flat_map(|person| others.iter().map(move |other| [person, other]));
        Ok(pairs.find(|pair| id(*pair) == task.id.as_str()).map(|pair| pair.map(String::clone)))
    }
}

/// Returns whether a review task was open at the time of a merge or split. The task whose answer caused the merge was closed
/// just before it, and counts too.
fn was_open(task: &PastTask, change: &Change) -> bool {
    let is_answer = task.decision == "accepted" && task.event_id.as_str() == change.event_id;
    task.opened_at <= change.at && (task.closed_at == 0 || task.closed_at >= change.at || is_answer)
}

/// Returns (split ID, source record ID) for each record that a split moved to a newly created person, judging by the events
/// stored under that person. An event that updated several records is inconclusive.
async fn records_moved_by_splits(
    tx: &mut Tx,
    changes: &[Change],
    history: &[HistoryEntry],
) -> Result<BTreeSet<(String, String)>, Error> {
    let mut records_by_event: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for statement in history {
        records_by_event.entry(statement.event_id.as_str()).or_default().insert(statement.record_id.as_str());
    }
    let (mut seen, mut moved) = (BTreeSet::new(), BTreeSet::new());
    for change in changes {
        if !(seen.insert(change.other_key.as_str()) && change.id.starts_with("split:")) {
            continue;
        }
        let events = arrival::event_ids_of(tx, change.other_key.as_str()).await?;
        let events: BTreeSet<&str> = events.iter().map(String::as_str).collect();
        let is_alone = |statement: &HistoryEntry| {
            records_by_event.get(statement.event_id.as_str()).is_some_and(|records| records.len() == 1)
        };
        let matching = history
            .iter()
            .filter(|statement| statement.at <= change.at && events.contains(statement.event_id.as_str()) && is_alone(statement));
        moved.extend(matching.map(|statement| (change.id.clone(), statement.record_id.clone())));
    }
    Ok(moved)
}

/// Returns the merges and splits that moved a source record or review task away from its original person key `first`, in order.
/// `is_moved_by` says whether a given split moved it.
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

/// Returns the merges, from time `since` onwards, that moved an ID number to another person. `sources` are the source records
/// that may have introduced the number, and a merge counts if it moved all of them that existed then. Stops at the first split,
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
