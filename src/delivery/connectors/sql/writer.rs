//! [`Writer`]: writes one batch of changes to a partner's tables in one transaction.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::{
    connection::{Connection, Parameter},
    dialect::Type,
    table::{EVENT_ID, ID, SEQUENCE, Table},
};
use crate::Change;
use errors::Fault;

/// The key of the row in the state table that is locked, and that holds the last change number.
const COUNTER: &str = "counter";

pub(super) struct Writer<'a> {
    pub connection: &'a mut Connection,
    pub state: &'a Table,
    /// The tables by dataset.
    pub tables: &'a BTreeMap<String, Table>,
    pub is_change_log: bool,
}

impl Writer<'_> {
    pub async fn write(mut self, changes: &[Change]) -> Result<(), Fault> {
        self.connection.begin().await?;
        match self.apply(changes).await {
            Ok(()) => self.connection.end(true).await,
            Err(fault) => self.connection.end(false).await.and(Err(fault)),
        }
    }

    async fn apply(&mut self, changes: &[Change]) -> Result<(), Fault> {
        let mut change_no = self.lock().await?;
        let (tables, before) = (self.tables, change_no);
        // A merge or a split applies to the rows before it, and not to those after it.
        for part in changes.chunk_by(|one, next| one.is_key_change() == next.is_key_change()) {
            let mut by_dataset: BTreeMap<&String, Vec<&Change>> = BTreeMap::new();
            part.iter().for_each(|change| by_dataset.entry(&change.layout.dataset).or_default().push(change));
            for (dataset, changes) in by_dataset {
                let table = &tables[dataset];
                if table.is_change_log {
                    self.append(table, &changes, &mut change_no).await?;
                } else {
                    self.update(table, &changes).await?;
                }
            }
            // Applying a known change again has no effect.
            for change in part.iter().filter(|change| change.is_key_change()) {
                if !self.is_change_log {
                    self.change_person_key(change).await?;
                }
            }
        }
        if change_no == before { Ok(()) } else { self.upsert(self.state, vec![state_row(COUNTER, change_no)]).await }
    }

    /// Waits for other writers, and returns the last change number.
    async fn lock(&mut self) -> Result<i64, Fault> {
        let (state, [id, sequence]) = (self.state, [ID, SEQUENCE].map(|name| self.state.dialect.quote(name)));
        let sql = format!("UPDATE {} SET {sequence} = {sequence} WHERE {id} = ?", state.name);
        self.connection.execute(&sql, vec![Some(COUNTER.to_owned())]).await?;
        if let Some(number) = self.sequences(state, &[COUNTER.to_owned()]).await?.remove(COUNTER) {
            return Ok(number);
        }
        self.upsert(state, vec![state_row(COUNTER, 0)]).await.map(|()| 0)
    }

    /// Appends the changes that the log does not have yet.
    async fn append(&mut self, table: &Table, changes: &[&Change], change_no: &mut i64) -> Result<(), Fault> {
        let ids: Vec<String> = changes.iter().map(|change| change.delivery.to_string()).collect();
        let mut known = self.sequences(table, &ids).await?;
        let new = changes.iter().zip(ids).filter(|(_, id)| known.insert(id.clone(), 0).is_none());
        let rows = new.map(|(change, _)| {
            *change_no += 1;
            table.row(change, *change_no)
        });
        self.upsert(table, rows.collect()).await
    }

    /// Stores or deletes each record, unless the table has that version or one with a higher sequence.
    async fn update(&mut self, table: &Table, changes: &[&Change]) -> Result<(), Fault> {
        let mut newest: BTreeMap<String, &Change> = BTreeMap::new();
        for change in changes {
            let slot = newest.entry(change.id()).or_insert(change);
            if change.event.sequence >= slot.event.sequence {
                *slot = change;
            }
        }
        let tombstone = |id: &String| table.tombstone_key(id);
        let ids: Vec<String> = newest.keys().cloned().collect();
        let stored = self.sequences(table, &ids).await?;
        let absent: Vec<String> = ids.iter().filter(|id| !stored.contains_key(*id)).map(tombstone).collect();
        let deleted = self.sequences(self.state, &absent).await?;
        newest.retain(|id, change| {
            stored.get(id).or_else(|| deleted.get(&tombstone(id))).is_none_or(|known| change.event.sequence >= *known)
        });

        // A repeat of the stored event is skipped, because it would undo a later merge. Another event with that sequence wins.
        let ties = newest.iter().filter(|(id, change)| stored.get(*id) == Some(&change.event.sequence));
        let ties: Vec<String> = ties.map(|(id, _)| id.clone()).collect();
        let repeats = self.sequences_by(&table.dialect.quote(EVENT_ID), table, &ties).await?;
        newest.retain(|_, change| repeats.is_empty() || !repeats.contains_key(&change.event.delivered_id().to_string()));

        let (deletes, upserts): (Vec<_>, Vec<_>) = newest.iter().partition(|(_, change)| change.event.is_deletion());
        self.delete(table, deletes.iter().map(|(id, _)| (*id).clone()).collect()).await?;
        self.upsert(self.state, deletes.iter().map(|(id, change)| state_row(&tombstone(id), change.event.sequence)).collect())
            .await?;
        self.delete(self.state, upserts.iter().map(|(id, _)| tombstone(id)).filter(|key| deleted.contains_key(key)).collect())
            .await?;
        self.upsert(table, upserts.iter().map(|(_, change)| table.row(change, 0)).collect()).await
    }

    /// Replaces a person key in every column that has plain keys: in all rows for a merge, and in the listed events for a split.
    async fn change_person_key(&mut self, change: &Change) -> Result<(), Fault> {
        let record = change.record();
        let text = |value: &serde_json::Value| value.as_str().map(str::to_owned);
        let (old, new, events): (_, _, Vec<Option<Vec<Parameter>>>) = match record["events"].as_array() {
            Some(events) => {
                let chunks =
                    events.chunks(self.state.dialect.max_parameters() - 3).map(|chunk| Some(chunk.iter().map(text).collect()));
                (text(&record["person_key"]), text(&record["split_key"]), chunks.collect())
            }
            None => (text(&record["retired_key"]), text(&record["person_key"]), vec![None]),
        };
        let tables = self.tables;
        let columns = tables.values().flat_map(|table| table.columns.iter().map(move |column| (table, column)));
        let columns: Vec<_> = columns.filter(|(_, column)| column.has_person_keys).collect();
        for (table, column) in columns {
            let (dialect, name) = (table.dialect, &column.name);
            let (assignment, parameters) = if column.kind == Type::Json {
                let sql = format!("{name} = {} WHERE {} LIKE ?", dialect.replace_in_json(name), dialect.as_text(name));
                (sql, vec![old.clone(), new.clone(), old.as_ref().map(|old| format!("%{old}%"))])
            } else {
                (format!("{name} = ? WHERE {name} = ?"), vec![new.clone(), old.clone()])
            };
            for events in &events {
                let only =
                    events.as_ref().map(|ids| format!(" AND {} IN ({})", dialect.quote(EVENT_ID), placeholders(ids.len())));
                let sql = format!("UPDATE {} SET {assignment}{}", table.name, only.unwrap_or_default());
                self.connection.execute(&sql, parameters.iter().chain(events.iter().flatten()).cloned().collect()).await?;
            }
        }
        Ok(())
    }

    /// Returns the sequence of each row whose primary key is in `keys`.
    async fn sequences(&mut self, table: &Table, keys: &[String]) -> Result<FxHashMap<String, i64>, Fault> {
        self.sequences_by(&table.columns[0].name, table, keys).await
    }

    /// Returns those sequences by the value of `column`.
    async fn sequences_by(&mut self, column: &str, table: &Table, keys: &[String]) -> Result<FxHashMap<String, i64>, Fault> {
        let (key, sequence, mut found) = (&table.columns[0].name, table.dialect.quote(SEQUENCE), FxHashMap::default());
        for keys in keys.chunks(table.dialect.max_parameters()) {
            let sql = format!("SELECT {column}, {sequence} FROM {} WHERE {key} IN ({})", table.name, placeholders(keys.len()));
            found.extend(self.connection.pairs(&sql, keys.iter().cloned().map(Some).collect()).await?);
        }
        Ok(found)
    }

    async fn delete(&mut self, table: &Table, keys: Vec<String>) -> Result<(), Fault> {
        for keys in keys.chunks(table.dialect.max_parameters()) {
            let sql = format!("DELETE FROM {} WHERE {} IN ({})", table.name, table.columns[0].name, placeholders(keys.len()));
            self.connection.execute(&sql, keys.iter().cloned().map(Some).collect()).await?;
        }
        Ok(())
    }

    /// Inserts rows, or updates those whose primary key exists. Columns that the partner has added keep their values.
    async fn upsert(&mut self, table: &Table, rows: Vec<Vec<Parameter>>) -> Result<(), Fault> {
        let (names, parameters): (Vec<String>, Vec<String>) =
            table.columns.iter().map(|column| (column.name.clone(), table.dialect.parameter(column.kind))).unzip();
        let (insert, values) =
            (format!("INSERT INTO {} ({}) VALUES", table.name, names.join(", ")), format!("({})", parameters.join(", ")));
        if let Some(or_update) = table.dialect.on_conflict(&names[0], &names[1..]).filter(|_| self.connection.is_native()) {
            let (size, mut rows) = ((table.dialect.max_parameters() / names.len()).max(1), rows.into_iter());
            while rows.len() > 0 {
                let sql = format!("{insert} {} {or_update}", vec![values.as_str(); rows.len().min(size)].join(", "));
                self.connection.execute(&sql, rows.by_ref().take(size).flatten().collect()).await?;
            }
            return Ok(());
        }
        let assignments: Vec<String> =
            names.iter().zip(&parameters).skip(1).map(|(name, value)| format!("{name} = {value}")).collect();
        let update = format!("UPDATE {} SET {} WHERE {} = ?", table.name, assignments.join(", "), names[0]);
        let keys: Vec<String> = rows.iter().filter_map(|row| row[0].clone()).collect();
        let known = self.sequences(table, &keys).await?;
        for (mut row, key) in rows.into_iter().zip(keys) {
            let sql = if known.contains_key(&key) {
                row.rotate_left(1);
                update.clone()
            } else {
                format!("{insert} {values}")
            };
            self.connection.execute(&sql, row).await?;
        }
        Ok(())
    }
}

fn state_row(key: &str, number: i64) -> Vec<Parameter> {
    vec![Some(key.to_owned()), Some(number.to_string())]
}

fn placeholders(count: usize) -> String {
    vec!["?"; count].join(", ")
}
