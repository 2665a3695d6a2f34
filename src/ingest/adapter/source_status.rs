//! Stores the status of each source in the database: the result of its last poll and the columns of its objects.
//!
//! The console, which runs in another process, uses this to distinguish a quiet source from a broken one and to detect schema
//! drift.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use db::{Arg, Error, Store, Tx};
use errors::Code;
use mapping::Row;
use model::{clock, event::System};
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

/// Records which sources were opened at startup and which were left out. For an opened source it only clears an earlier
/// [`LEFT_OUT`] status, because a push source has no poll that would clear it.
pub async fn record_startup(store: Store, opened: Vec<String>, left_out: Vec<String>) {
    let recorded = async {
        if !opened.is_empty() {
            let sql = "DELETE FROM source_turn WHERE reason = $2 AND system IN (SELECT value ->> 0 FROM {rows})";
            store.write(sql, &[Arg::rows(&opened), LEFT_OUT.into()]).await?;
        }
        if !left_out.is_empty() {
            // This is not a poll, so `at` is unchanged. A previously healthy source counts as failing since its last poll.
            let sql = "INSERT INTO source_turn (system, at, since, reason) SELECT value ->> 0, 0, CAST($3 AS BIGINT), $2 FROM {rows} \
                       WHERE true ON CONFLICT (system) DO UPDATE SET reason = excluded.reason, \
                       since = CASE WHEN source_turn.reason = '' THEN source_turn.at ELSE source_turn.since END";
            store.write(sql, &[Arg::rows(&left_out), LEFT_OUT.into(), clock::millis().into()]).await?;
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
    let rows = store.read("SELECT system, reason FROM source_turn", &[]).await?;
    Ok(rows.iter().filter(|row| row.str(1).contains(&code.to_string())).map(|row| row.text(0)).collect())
}

/// The last written poll status of a source (success and time), used to throttle writes.
#[derive(Default)]
pub(super) struct PollStatusWriter(Option<(bool, Instant)>);

impl PollStatusWriter {
    /// Records the result of a poll, unless the same result was written recently. `failed` is the reason of a failure.
    pub async fn persist(&mut self, store: &Store, system: &System, failed: Option<&str>) {
        let is_ok = failed.is_none();
        if self.0.is_some_and(|(was_ok, at)| was_ok == is_ok && at.elapsed() < REFRESH_INTERVAL) {
            return;
        }
        let sql = "INSERT INTO source_turn (system, at, since, reason) VALUES ($1, $2, $2, $3) ON CONFLICT (system) DO UPDATE SET \
                   since = CASE WHEN (source_turn.reason = '') = (excluded.reason = '') THEN source_turn.since ELSE excluded.since END, \
                   at = excluded.at, reason = excluded.reason";
        let args = [system.as_str().into(), clock::millis().into(), redact_numbers(failed.unwrap_or_default()).into()];
        match store.write(sql, &args).await {
            Ok(_) => self.0 = Some((is_ok, Instant::now())),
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
    /// Samples rows of a batch and updates the observed columns.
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

    /// Writes the changed column lists in the batch's transaction. Only names are stored, with personal numbers masked.
    pub async fn persist(&mut self, tx: &mut Tx, system: &System) -> Result<(), Error> {
        if self.changed.is_empty() {
            return Ok(());
        }
        let row = |object: &String| {
            let names: Vec<String> = self.seen[object].iter().map(|name| redact_numbers(name)).collect();
            json!([object, Value::from(names).to_string()])
        };
        let rows: Vec<Value> = self.changed.iter().map(row).collect();
        let sql = "INSERT INTO source_columns (system, object, columns, at) SELECT $2, value ->> 0, value ->> 1, $3 FROM {rows} WHERE true \
                   ON CONFLICT (system, object) DO UPDATE SET columns = excluded.columns, at = excluded.at";
        tx.execute(sql, &[Value::Array(rows).to_string().into(), system.as_str().into(), clock::millis().into()]).await?;
        self.changed.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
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
