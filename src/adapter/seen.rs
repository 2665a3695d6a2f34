//! What is noted of a source for those who look from outside: how its last turn went, and with which columns its objects
//! came. Another process shows it: the console tells a quiet source from a broken one, and sees a source drift away from
//! its adapter.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use base::{clock, envelope::System, error::Code, telemetry::log::blank_numbers};
use map::Row;
use store::{Arg, Error, Store, Tx};

/// A source that goes on as it did is noted again after this time.
const EVERY: Duration = Duration::from_secs(30);
/// Rows of a batch whose columns are looked at.
const ROWS: usize = 16;
/// Columns of an object; a row with more is no table.
const MOST: usize = 400;

/// Stands for the reason of a source that has no turns, for it could not be opened. The faults themselves are for log and doctor.
pub const LEFT_OUT: &str = "left out at the start";

/// Notes which sources a process has opened at its start, and which it has left out. Of the first only an earlier such note is
/// taken away: one that pushes has no turn that would.
pub async fn note_start(store: Store, opened: Vec<String>, left_out: Vec<String>) {
    let noted = async {
        if !opened.is_empty() {
            let sql = "DELETE FROM source_turn WHERE reason = $2 AND system IN (SELECT value ->> 0 FROM {rows})";
            store.write(sql, &[Arg::rows(&opened), LEFT_OUT.into()]).await?;
        }
        if !left_out.is_empty() {
            // This is no turn: `at` stays, and one that went well has not been read since its last.
            let sql = "INSERT INTO source_turn (system, at, since, reason) SELECT value ->> 0, 0, CAST($3 AS BIGINT), $2 FROM {rows} \
                       WHERE true ON CONFLICT (system) DO UPDATE SET reason = excluded.reason, \
                       since = CASE WHEN source_turn.reason = '' THEN source_turn.at ELSE source_turn.since END";
            store.write(sql, &[Arg::rows(&left_out), LEFT_OUT.into(), clock::millis().into()]).await?;
        }
        Ok::<(), Error>(())
    };
    if let Err(error) = noted.await {
        tracing::warn!(%error, "which sources are left out could not be noted");
    }
}

/// The systems whose last turn has failed with this code.
///
/// # Errors
/// The store failed.
pub async fn failing(store: &Store, code: Code) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT system, reason FROM source_turn", &[]).await?;
    Ok(rows.iter().filter(|row| row.str(1).contains(&code.to_string())).map(|row| row.text(0)).collect())
}

/// What was last noted of the turns of a source.
#[derive(Default)]
pub(super) struct Turns(Option<(bool, Instant)>);

impl Turns {
    /// Notes a turn that ended. `failed` is why, if it was in vain.
    pub async fn note(&mut self, store: &Store, system: &System, failed: Option<&str>) {
        let good = failed.is_none();
        if self.0.is_some_and(|(before, at)| before == good && at.elapsed() < EVERY) {
            return;
        }
        let sql = "INSERT INTO source_turn (system, at, since, reason) VALUES ($1, $2, $2, $3) ON CONFLICT (system) DO UPDATE SET \
                   since = CASE WHEN (source_turn.reason = '') = (excluded.reason = '') THEN source_turn.since ELSE excluded.since END, \
                   at = excluded.at, reason = excluded.reason";
        let args = [system.as_str().into(), clock::millis().into(), blank_numbers(failed.unwrap_or_default()).into()];
        match store.write(sql, &args).await {
            Ok(_) => self.0 = Some((good, Instant::now())),
            Err(error) => tracing::debug!(%system, %error, "how the source is could not be noted"),
        }
    }
}

/// The columns that the objects of a source came with.
#[derive(Default)]
pub(super) struct Columns {
    seen: BTreeMap<String, BTreeSet<String>>,
    /// Objects whose columns are not written yet.
    news: BTreeSet<String>,
}

impl Columns {
    /// Looks at some rows of a batch.
    pub fn look(&mut self, rows: &[Row]) {
        // The last one counts: it may be of the newest of several files.
        for row in rows.iter().step_by(rows.len() / ROWS + 1).chain(rows.last()) {
            let seen = self.seen.entry(row.object.clone()).or_default();
            if let Some(cells) = row.data.cells() {
                // Every row of a table has all its columns: what is not there any more is gone.
                let names: BTreeSet<String> = cells.iter().take(MOST).map(|(name, _)| name.to_owned()).collect();
                if *seen != names {
                    *seen = names;
                    self.news.insert(row.object.clone());
                }
                continue;
            }
            let Some(fields) = row.data.as_object() else { continue };
            for name in fields
                .keys()
                .filter(|name| !name.starts_with('_') && !seen.contains(*name))
                .take(MOST.saturating_sub(seen.len()))
                .collect::<Vec<_>>()
            {
                seen.insert(name.clone());
                self.news.insert(row.object.clone());
            }
        }
    }

    /// Writes what is new, in the transaction of the batch. Names only, and none that holds a number of a person.
    pub async fn note(&mut self, tx: &mut Tx, system: &System) -> Result<(), Error> {
        if self.news.is_empty() {
            return Ok(());
        }
        let row = |object: &String| {
            let names: Vec<String> = self.seen[object].iter().map(|name| blank_numbers(name)).collect();
            json!([object, Value::from(names).to_string()])
        };
        let rows: Vec<Value> = self.news.iter().map(row).collect();
        let sql = "INSERT INTO source_columns (system, object, columns, at) SELECT $2, value ->> 0, value ->> 1, $3 FROM {rows} WHERE true \
                   ON CONFLICT (system, object) DO UPDATE SET columns = excluded.columns, at = excluded.at";
        tx.execute(sql, &[Value::Array(rows).to_string().into(), system.as_str().into(), clock::millis().into()]).await?;
        self.news.clear();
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
    async fn a_source_is_left_out_until_a_start_opens_it() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        store.write("INSERT INTO source_turn VALUES ('read', 9, 1, ''), ('fails', 9, 2, 'no answer')", &[]).await.unwrap();
        let start = async |opened: &[&str], left_out: &[&str]| {
            let [opened, left_out] = [opened, left_out].map(|all| all.iter().map(|one| (*one).to_owned()).collect::<Vec<_>>());
            note_start(store.clone(), opened, left_out).await;
            let sql = "SELECT system || ' ' || at || ' ' || MIN(since, 10) || ' ' || reason FROM source_turn ORDER BY system";
            store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect::<Vec<_>>()
        };
        let (fails, read) = ("fails 9 2 no answer", "read 9 9 left out at the start");
        assert_eq!(start(&["fails"], &["new", "read"]).await, [fails, "new 0 10 left out at the start", read]);
        assert_eq!(start(&["new"], &[]).await, [fails, read]);
    }

    #[tokio::test]
    async fn a_source_is_known_by_its_last_turn_and_its_columns() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (system, mut turns) = (System::from("funeral"), Turns::default());
        let told = async || {
            let rows = store.read("SELECT reason, since FROM source_turn", &[]).await.unwrap();
            (rows[0].text(0), rows[0].int(1))
        };
        turns.note(&store, &system, Some("no answer")).await;
        let (reason, since) = told().await;
        assert_eq!(reason, "no answer");
        tokio::time::sleep(Duration::from_millis(5)).await;
        Turns::default().note(&store, &system, Some("still no answer")).await;
        assert_eq!(told().await, ("still no answer".to_owned(), since), "it is broken since the first time");
        turns.note(&store, &system, None).await;
        assert_eq!(told().await.0, "");

        let mut columns = Columns::default();
        columns.look(&[row(json!({ "XM": "", "SFZH": "" })), row(json!({ "XM": "", "220171197001010053": "" }))]);
        let mut tx = store.begin().await.unwrap();
        columns.note(&mut tx, &system).await.unwrap();
        tx.commit().await.unwrap();
        let text = store.read("SELECT columns FROM source_columns", &[]).await.unwrap()[0].text(0);
        assert!(text.contains("SFZH") && !text.contains("220171"), "{text}");
        columns.look(&[row(json!({ "XM": "" }))]);
        assert!(columns.news.is_empty(), "nothing is written twice");
    }
}
