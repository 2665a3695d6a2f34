//! Stores the status of each source in the database: the result of its last poll and the columns of its objects.
//!
//! The console, which runs in another process, uses this to distinguish a quiet source from a broken one and to detect schema
//! drift.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use crate::repository::polling;
use db::{Error, Store, Tx};
use errors::Code;
use mapping::Row;
use model::event::System;
use sources::repository::history;
use telemetry::log::redact_numbers;

/// How often an unchanged source status is written again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// Approximate number of rows per batch that are sampled for column names.
const SAMPLE_ROWS: usize = 16;
/// Maximum number of columns recorded per object. A row with more is not tabular.
const MAX_COLUMNS: usize = 400;

/// The status reason of a source that could not be opened and is therefore never polled. The actual errors go to the log and
/// the doctor.
pub const LEFT_OUT: &str = "left out at the start";

/// Marks the source systems in `left_out`, which could not be opened at startup, as failing in the database. For those in
/// `opened` it only clears an earlier [`LEFT_OUT`] status, because a push source has no poll that would clear it.
pub async fn record_startup(store: Store, opened: Vec<String>, left_out: Vec<String>) {
    let recorded = async {
        if !opened.is_empty() {
            polling::clear_failure(&store, &opened, LEFT_OUT).await?;
        }
        if !left_out.is_empty() {
            polling::mark_failing(&store, &left_out, LEFT_OUT).await?;
        }
        Ok::<(), Error>(())
    };
    if let Err(error) = recorded.await {
        tracing::warn!(%error, "cannot record which sources were skipped at startup");
    }
}

/// Returns the systems whose last poll failed with this error code.
///
/// # Errors
/// The database failed.
pub async fn systems_failing_with(store: &Store, code: Code) -> Result<Vec<String>, Error> {
    let results = polling::poll_results(store).await?;
    Ok(results.into_iter().filter(|poll| poll.reason.contains(&code.to_string())).map(|poll| poll.system).collect())
}

/// The last written poll status of a source (success and time), used to throttle writes.
#[derive(Default)]
pub(super) struct PollStatusWriter(Option<(bool, Instant)>);

impl PollStatusWriter {
    /// Writes a source system's poll status to the database, unless the same outcome was written within `REFRESH_INTERVAL`.
    /// `failed` is the reason of a failure, or `None` for success.
    pub async fn persist(&mut self, store: &Store, system: &System, failed: Option<&str>) {
        let is_ok = failed.is_none();
        if self.0.is_some_and(|(was_ok, at)| was_ok == is_ok && at.elapsed() < REFRESH_INTERVAL) {
            return;
        }
        match polling::save_poll_status(store, system.as_str(), &redact_numbers(failed.unwrap_or_default())).await {
            Ok(()) => self.0 = Some((is_ok, Instant::now())),
            Err(error) => tracing::debug!(%system, %error, "cannot record the source status"),
        }
    }
}

/// The column names observed for each object of a source.
#[derive(Default)]
pub(super) struct ObservedColumns {
    seen: BTreeMap<String, BTreeSet<String>>,
    /// Objects whose changed columns have not been written to the database yet.
    changed: BTreeSet<String>,
}

impl ObservedColumns {
    /// Samples rows of a batch and updates, in memory, the column names seen for each source object (table or file pattern).
    pub fn observe_rows(&mut self, rows: &[Row]) {
        // Always include the last row, which may come from the newest of several files.
        for row in rows.iter().step_by(rows.len() / SAMPLE_ROWS + 1).chain(rows.last()) {
            let seen = self.seen.entry(row.object.clone()).or_default();
            if let Some(cells) = row.data.cells() {
                // Every flat row has all columns of its table, so a missing column has been removed.
                let names: BTreeSet<String> = cells.iter().take(MAX_COLUMNS).map(|(name, _)| name.to_owned()).collect();
                if *seen != names {
                    *seen = names;
                    self.changed.insert(row.object.clone());
                }
                continue;
            }
            let Some(fields) = row.data.as_object() else { continue };
            for name in fields
                .keys()
                .filter(|name| !name.starts_with('_') && !seen.contains(*name))
                .take(MAX_COLUMNS.saturating_sub(seen.len()))
                .collect::<Vec<_>>()
            {
                seen.insert(name.clone());
                self.changed.insert(row.object.clone());
            }
        }
    }

    /// Writes the column names of each source object whose columns changed, in the batch's transaction. Only names are stored,
    /// with personal numbers masked.
    pub async fn persist(&mut self, tx: &mut Tx, system: &System) -> Result<(), Error> {
        if self.changed.is_empty() {
            return Ok(());
        }
        let names = |object: &String| self.seen[object].iter().map(|name| redact_numbers(name)).collect::<Vec<_>>();
        let objects = self.changed.iter().map(|object| (object.as_str(), names(object))).collect();
        history::save_columns(tx, system.as_str(), objects).await?;
        self.changed.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn row(data: Value) -> Row {
        Row {
            object: "a".into(),
            origin: String::new(),
            file: String::new(),
            number: 0,
            data: data.into(),
            meta: Value::Null.into(),
        }
    }

    #[tokio::test]
    async fn a_source_stays_skipped_until_a_startup_opens_it() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        store.write("INSERT INTO source_turn VALUES ('read', 9, 1, ''), ('fails', 9, 2, 'no answer')", &[]).await.unwrap();
        let start = async |opened: &[&str], left_out: &[&str]| {
            let [opened, left_out] = [opened, left_out].map(|all| all.iter().map(|one| (*one).to_owned()).collect::<Vec<_>>());
            record_startup(store.clone(), opened, left_out).await;
            let sql = "SELECT system || ' ' || at || ' ' || MIN(since, 10) || ' ' || reason FROM source_turn ORDER BY system";
            store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect::<Vec<_>>()
        };
        let (fails, read) = ("fails 9 2 no answer", "read 9 9 left out at the start");
        assert_eq!(start(&["fails"], &["new", "read"]).await, [fails, "new 0 10 left out at the start", read]);
        assert_eq!(start(&["new"], &[]).await, [fails, read]);
    }

    #[tokio::test]
    async fn records_the_last_poll_and_the_columns_of_a_source() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (system, mut writer) = (System::from("funeral"), PollStatusWriter::default());
        let stored = async || {
            let rows = store.read("SELECT reason, since FROM source_turn", &[]).await.unwrap();
            (rows[0].text(0), rows[0].int(1))
        };
        writer.persist(&store, &system, Some("no answer")).await;
        let (reason, since) = stored().await;
        assert_eq!(reason, "no answer");
        tokio::time::sleep(Duration::from_millis(5)).await;
        PollStatusWriter::default().persist(&store, &system, Some("still no answer")).await;
        assert_eq!(stored().await, ("still no answer".to_owned(), since), "`since` stays at the first failure");
        writer.persist(&store, &system, None).await;
        assert_eq!(stored().await.0, "");

        let mut columns = ObservedColumns::default();
        columns.observe_rows(&[row(json!({ "XM": "", "SFZH": "" })), row(json!({ "XM": "", "220171197001010053": "" }))]);
        let mut tx = store.begin().await.unwrap();
        columns.persist(&mut tx, &system).await.unwrap();
        tx.commit().await.unwrap();
        let text = store.read("SELECT columns FROM source_columns", &[]).await.unwrap()[0].text(0);
        assert!(text.contains("SFZH") && !text.contains("220171"), "{text}");
        columns.observe_rows(&[row(json!({ "XM": "" }))]);
        assert!(columns.changed.is_empty(), "nothing is written twice");
    }
}
