//! What is to be read again: one row for each object, with its position and its counts. Said twice it is there once.

use std::sync::Arc;

use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    load, source,
    spec::{AdapterSpec, ObjectSpec, SourceKind},
};
use base::{
    clock,
    config::keys::Keys,
    envelope::Occurrence,
    error::{Code, Fault},
    telemetry::log::blank_numbers,
};
use store::{
    Error, Row, Store, Tx,
    control::of_operator,
    ledger::{Kind, chain::note},
    restored,
};

/// What is to be read again cannot be understood, or the source does not have it.
pub const NOT_ASKED_RIGHT: Code = Code::new(3580);

/// What somebody asks for.
#[derive(Debug, Clone, Default)]
pub struct Asked {
    /// One object; all of them without it.
    pub object: Option<String>,
    /// A moment, or a value of the source's counter.
    pub since: Option<String>,
    /// Name of one file, with `*` and `?`.
    pub file: Option<String>,
    /// Records that have not changed are delivered again too.
    pub deliver: bool,
    /// What the source has not any more is deleted: for objects with `load = "full"` that are no files.
    pub deletions: bool,
}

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

/// The objects that are meant.
///
/// # Errors
/// What is asked for does not fit the system.
pub(super) fn objects(spec: &AdapterSpec, asked: &Asked) -> Result<Vec<String>, Fault> {
    let wrong = |text: String| Fault::new(NOT_ASKED_RIGHT, text);
    let lists = |object: &&ObjectSpec| !asked.deletions || load::has_options(&object.options);
    let all: Vec<String> = spec.objects.iter().filter(lists).map(|object| object.name.clone()).collect();
    let partly = asked.since.is_some() || asked.file.is_some();
    if asked.deletions
        && (all.is_empty() || partly || !matches!(spec.kind, SourceKind::Sql | SourceKind::HttpPull | SourceKind::Soap))
    {
        let fault = wrong(format!("what vanished from `{}` cannot be found by reading it again", spec.slug));
        return Err(fault.expected("a table or polled object with `load = \"full\"`, read from its start"));
    }
    if asked.file.is_some() && spec.kind != SourceKind::File {
        return Err(wrong(format!("`{}` is not read from files", spec.slug)).hint("leave `--file` out; `--since` begins later"));
    }
    let counts = || spec.kind == SourceKind::Sql;
    if let Some(since) = asked.since.as_deref().filter(|since| source::moment(since).is_none() && !counts()) {
        let fault = wrong(format!("`{}` is no moment", since.escape_debug()));
        return Err(fault.expected("`2017-07-03` or `2017-07-03 09:00:00`"));
    }
    match &asked.object {
        None => Ok(all),
        Some(object) if all.contains(object) => Ok(vec![object.clone()]),
        Some(object) => Err(wrong(format!("`{}` has no object `{}`", spec.slug, object.escape_debug())).meant(
            object,
            &all,
            "see its `adapter.toml`",
        )),
    }
}

/// Has a system read again by a running hub; the id of the reading, or none if the same is under way already. `who` asked for it
/// stands in the ledger.
///
/// # Errors
/// What is asked for does not fit the system, or the store failed.
pub async fn ask(store: &Store, keys: &Keys, spec: &AdapterSpec, asked: &Asked, who: &str) -> Result<Option<String>, Fault> {
    let objects = objects(spec, asked)?;
    write(store, keys, spec.slug.as_str(), &objects, asked, who, None).await.map_err(|error| error.fault())
}

/// Has systems read again, each once for the last restore of the store: no position leads back to what waited for a router when the
/// copy was made, or to files that were put away since.
///
/// # Errors
/// The store failed.
pub async fn after_restore(store: &Store, keys: &Keys, specs: &[Arc<AdapterSpec>]) -> Result<(), Error> {
    let Some(at) = restored::last(store).await? else { return Ok(()) };
    for spec in specs {
        let objects: Vec<String> = spec.objects.iter().map(|object| object.name.clone()).collect();
        write(store, keys, spec.slug.as_str(), &objects, &Asked::default(), "the hub", Some(at)).await?;
    }
    Ok(())
}

/// The reading for a `restore` is known by its id alone: one that was under way in the copy may have passed what is lost.
async fn write(
    store: &Store,
    keys: &Keys,
    system: &str,
    objects: &[String],
    asked: &Asked,
    who: &str,
    restore: Option<i64>,
) -> Result<Option<String>, Error> {
    let (since, file) = (asked.since.clone().unwrap_or_default(), asked.file.clone().unwrap_or_default());
    let now = clock::millis();
    let cause = restore.map_or_else(|| format!("again/{now}/{objects:?}/{since}/{file}"), |at| format!("restored/{at}/{system}"));
    let id = Occurrence::derive(&system.into(), &cause).as_str()[..12].to_owned();
    let rows: Vec<Value> = objects.iter().enumerate().map(|(turn, object)| json!([object, turn])).collect();
    let sql = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, refused, reason, asked_at, at) \
               SELECT $2, $3, value ->> 0, CAST(value ->> 1 AS BIGINT), $4, $5, $6, $8, 'open', 'null', 0, 0, 0, 0, '', $7, $7 FROM {rows} \
               WHERE NOT EXISTS (SELECT 1 FROM reread WHERE id = $2 OR ($9 = 0 AND system = $3 AND object = value ->> 0 AND since = $4 \
               AND file = $5 AND deliver = $6 AND listing = $8 AND state = 'open')) ON CONFLICT DO NOTHING";
    let args = [
        Value::Array(rows).to_string().into(),
        id.as_str().into(),
        system.into(),
        since.as_str().into(),
        file.as_str().into(),
        i64::from(asked.deliver).into(),
        now.into(),
        i64::from(asked.deletions).into(),
        i64::from(restore.is_some()).into(),
    ];
    let mut tx = store.begin().await?;
    if tx.execute(sql, &args).await? == 0 {
        return Ok(None);
    }
    // A file may be named after a citizen.
    let body = json!({ "reread": id, "objects": objects, "since": since, "file": blank_numbers(&file), "deliver": asked.deliver, "deletions": asked.deletions, "who": who });
    note(&keys.ledger, &mut tx, "operator", &[of_operator(Kind::Reread, system, body)]).await?;
    tx.commit().await?;
    Ok(Some(id))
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

/// Ends the readings of a system where they are; how many objects were still to be read. What was sent on stays sent.
///
/// # Errors
/// The store failed.
pub async fn stop(store: &Store, system: &str) -> Result<u64, Error> {
    let sql = "UPDATE reread SET state = 'stopped', at = $2 WHERE system = $1 AND state = 'open'";
    store.write(sql, &[system.into(), clock::millis().into()]).await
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

    /// Notes why it does not get on; `end` if it never will.
    pub(super) async fn fail(&self, store: &Store, reason: &str, end: bool) -> Result<(), Error> {
        let sql = "UPDATE reread SET reason = $3, state = $4, at = $5 WHERE id = $1 AND object = $2 AND state = 'open'";
        let state = if end { "stopped" } else { "open" };
        let args = [
            self.id.as_str().into(),
            self.object.as_str().into(),
            blank_numbers(reason).into(),
            state.into(),
            clock::millis().into(),
        ];
        store.write(sql, &args).await.map(drop)
    }
}
