//! What is to be read again: one row for each object, with its position and its counts. Said twice it is there once.

use serde::Serialize;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

pub use super::{
    asked::{Asked, NOT_ASKED_RIGHT, after_restore, ask},
    unread::NOT_READ_AGAIN,
};
use db::{Error, Row, Store, Tx};
use ledger::actor::Actor;
use model::clock;
use telemetry::log::redact_numbers;

/// One object that is read again.
#[derive(Debug, Clone, Serialize)]
pub struct Order {
    pub id: String,
    pub system: String,
    pub object: String,
    pub since: String,
    pub file: String,
    pub deliver: bool,
    pub deletions: bool,
    /// open, done, stopped
    pub state: String,
    /// Rows read, records sent on, dead letters closed, rows refused.
    pub seen: i64,
    pub sent: i64,
    pub mended: i64,
    pub refused: i64,
    /// Why it does not get on.
    pub reason: String,
    pub asked_at: i64,
    pub at: i64,
    #[serde(skip)]
    pub(super) position: Value,
}

const COLUMNS: &str =
    "id, system, object, since, file, deliver, state, seen, sent, mended, refused, reason, asked_at, at, position, listing";

fn order(row: &Row) -> Order {
    Order {
        id: row.text(0),
        system: row.text(1),
        object: row.text(2),
        since: row.text(3),
        file: row.text(4),
        deliver: row.int(5) != 0,
        state: row.text(6),
        seen: row.int(7),
        sent: row.int(8),
        mended: row.int(9),
        refused: row.int(10),
        reason: row.text(11),
        asked_at: row.int(12),
        at: row.int(13),
        position: serde_json::from_str(&row.text(14)).unwrap_or_default(),
        deletions: row.int(15) != 0,
    }
}

/// Readings of a system, or of all, the newest first.
///
/// # Errors
/// The store failed.
pub async fn list(store: &Store, system: Option<&str>, limit: i64) -> Result<Vec<Order>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM reread WHERE $1 = '' OR system = $1 ORDER BY asked_at DESC, id, turn LIMIT $2");
    let rows = store.read(&sql, &[system.unwrap_or_default().into(), limit.into()]).await?;
    Ok(rows.iter().map(order).collect())
}

/// System and object of the readings that have passed over files, unless a later one has read at least as much to its end.
///
/// # Errors
/// The store failed.
pub async fn incomplete(store: &Store) -> Result<Vec<(String, String)>, Error> {
    let sql = "SELECT DISTINCT system, object FROM reread earlier WHERE state = 'stopped' AND reason LIKE $1 AND NOT EXISTS \
               (SELECT 1 FROM reread later WHERE later.state = 'done' AND later.system = earlier.system AND later.object = earlier.object \
               AND later.at > earlier.at AND later.since IN ('', earlier.since) AND later.file IN ('', earlier.file))";
    let rows = store.read(sql, &[format!("{NOT_READ_AGAIN}%").into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
}

/// Ends the readings of a system where they are; how many objects were still to be read. What was sent on stays sent.
///
/// # Errors
/// The store failed.
pub async fn stop(store: &Store, system: &str, by: Actor<'_>) -> Result<u64, Error> {
    let sql = "UPDATE reread SET state = 'stopped', at = $2 WHERE system = $1 AND state = 'open'";
    let mut tx = store.begin().await?;
    let stopped = tx.execute(sql, &[system.into(), clock::millis().into()]).await?;
    if stopped > 0 {
        by.record_decision(&mut tx, system, json!({ "decision": "reread-stop" })).await?;
    }
    tx.commit().await.map(|()| stopped)
}

/// Removes a portion of what a reading has kept, unless an object of it is still open.
pub(super) const SOME_WORDS: &str = "DELETE FROM reread_word WHERE id = $1 \
     AND NOT EXISTS (SELECT 1 FROM reread WHERE id = $1 AND state = 'open') \
     AND object_id IN (SELECT object_id FROM reread_word WHERE id = $1 ORDER BY object_id LIMIT 1000)";

/// Removes what is left of readings that have ended, were stopped, or given up. In portions and apart from their end and from
/// [`stop`], for there is a row for each record that was sent on.
///
/// # Errors
/// The store failed.
pub async fn forget_words(store: &Store, cancel: &CancellationToken) -> Result<(), Error> {
    let next = "SELECT id FROM reread_word WHERE id > $1 ORDER BY id LIMIT 1";
    let mut id = String::new();
    loop {
        let rows = store.read(next, &[id.as_str().into()]).await?;
        let Some(row) = rows.first() else { return Ok(()) };
        id = row.text(0);
        while !cancel.is_cancelled() && store.write(SOME_WORDS, &[id.as_str().into()]).await? > 0 {}
    }
}

/// Has the plain reading of a whole object begin anew, if one is under way: it takes the place of any that is asked for now, and may
/// have passed the source already.
pub(crate) async fn rewind(store: &Store, system: &str, object: &str) -> Result<(), Error> {
    let sql = "UPDATE reread SET position = 'null' WHERE system = $1 AND object = $2 AND state = 'open' AND since = '' \
               AND deliver = 0 AND listing = 0";
    store.write(sql, &[system.into(), object.into()]).await.map(drop)
}

/// The object of a system that is to be read next, or on.
pub(super) async fn next(store: &Store, system: &str) -> Result<Option<Order>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM reread WHERE system = $1 AND state = 'open' ORDER BY asked_at, id, turn LIMIT 1");
    Ok(store.read(&sql, &[system.into()]).await?.first().map(order))
}

impl Order {
    /// Whether other objects of the same reading are still to come.
    pub(super) async fn others(&self, store: &Store) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM reread WHERE id = $1 AND object <> $2 AND state = 'open' LIMIT 1";
        Ok(!store.read(sql, &[self.id.as_str().into(), self.object.as_str().into()]).await?.is_empty())
    }

    /// Moves the position and adds to the counts, if nobody else has moved it or stopped the reading meanwhile.
    pub(super) async fn advance(
        &self,
        tx: &mut Tx,
        position: &Value,
        done: bool,
        [seen, sent, mended, refused]: [i64; 4],
    ) -> Result<(), Error> {
        let sql = "UPDATE reread SET position = $3, state = $4, seen = seen + $5, sent = sent + $6, mended = mended + $7, refused = refused + $8, \
                   reason = '', at = $9 WHERE id = $1 AND object = $2 AND state = 'open' AND position = $10";
        let args = [
            self.id.as_str().into(),
            self.object.as_str().into(),
            position.into(),
            if done { "done" } else { "open" }.into(),
            seen.into(),
            sent.into(),
            mended.into(),
            refused.into(),
            clock::millis().into(),
            (&self.position).into(),
        ];
        if tx.execute(sql, &args).await? == 0 {
            return Err(Error::Taken(format!("the reading of `{}` was stopped, or goes on elsewhere", self.object)));
        }
        Ok(())
    }

    /// It has come to its end, and has not read all.
    pub(super) async fn fall_short(&self, tx: &mut Tx, reason: &str) -> Result<(), Error> {
        let sql = "UPDATE reread SET reason = $3, state = 'stopped' WHERE id = $1 AND object = $2";
        let args = [self.id.as_str().into(), self.object.as_str().into(), redact_numbers(reason).into()];
        tx.execute(sql, &args).await.map(drop)
    }

    /// Notes why it does not get on; `end` if it never will.
    pub(super) async fn fail(&self, store: &Store, reason: &str, end: bool) -> Result<(), Error> {
        let sql = "UPDATE reread SET reason = $3, state = $4, at = $5 WHERE id = $1 AND object = $2 AND state = 'open'";
        let state = if end { "stopped" } else { "open" };
        let args = [
            self.id.as_str().into(),
            self.object.as_str().into(),
            redact_numbers(reason).into(),
            state.into(),
            clock::millis().into(),
        ];
        store.write(sql, &args).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// They stayed for ever, with sealed records among them.
    #[tokio::test]
    async fn words_are_kept_only_while_an_object_of_their_reading_is_open() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let order = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, \
                     refused, reason, asked_at, at) VALUES ($1, $1, $2, 0, '', '', 0, 0, $3, 'null', 0, 0, 0, 0, '', 0, 0)";
        for (id, object, state) in [("a", "A", "open"), ("b", "A", "stopped"), ("b", "B", "open"), ("c", "A", "stopped")] {
            store.write(order, &[id.into(), object.into(), state.into()]).await.unwrap();
        }
        let words = "INSERT INTO reread_word (id, object_id, sequence, said, place, doubt) SELECT $2, value ->> 0, 0, '', 0, 'x' FROM {rows}";
        let objects: Value = (0..1001).map(|number| serde_json::json!([number.to_string()])).collect();
        for id in ["a", "b", "c"] {
            store.write(words, &[objects.to_string().into(), id.into()]).await.unwrap();
        }
        let keys = settings::keys::Keys::dry_run();
        for stopped in [1, 0] {
            assert_eq!(stop(&store, "a", Actor::new("li", &keys)).await.unwrap(), stopped);
        }
        let noted = store.read("SELECT body ->> 'who' FROM ledger WHERE system = 'a'", &[]).await.unwrap();
        assert_eq!(noted.iter().map(|row| row.str(0)).collect::<Vec<_>>(), ["li"], "the ledger says who stopped it");
        forget_words(&store, &CancellationToken::new()).await.unwrap();
        let left = store.read("SELECT id FROM reread_word", &[]).await.unwrap();
        assert!(left.len() == 1001 && left.iter().all(|row| row.str(0) == "b"));
    }
}
