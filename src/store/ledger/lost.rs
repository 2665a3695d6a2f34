//! Writing off a gap. Records that are read again are counted anew, so those that a restore or a purge took never arrive.
//! Only a human knows whether all that can come back is back: the books balance again when one says so, and the ledger keeps it.

use std::sync::Arc;

use ed25519_dalek::SigningKey;
use serde_json::json;

use super::{
    Entry, Kind,
    books::{self, Line},
    chain::note,
};
use crate::{
    Error, Store,
    process::{self, Process},
};
use base::{
    error::{Code, Fault},
    telemetry::log::blank_numbers,
};

/// There is no gap, or it is not certain yet.
pub const NOT_WRITTEN_OFF: Code = Code::new(8107);

/// Counts the gap of a system on a day as lost; how many records that were.
///
/// # Errors
/// [`NOT_WRITTEN_OFF`], or the store failed.
pub async fn write_off(
    store: &Store,
    key: &Arc<SigningKey>,
    (system, date): (&str, &str),
    (who, why): (&str, &str),
) -> Result<i64, Error> {
    certain(store, system).await?;
    let lines = books::look(store, Some(date)).await?;
    let Some(line) = lines.iter().find(|line| line.system == system && line.missing() > 0) else {
        return Err(refused(format!("no records of `{}` are missing on {date}", system.escape_debug()), "see `civilhub books`"));
    };
    certain(store, system).await?;
    let records = line.missing();
    let mut tx = store.begin().await?;
    let sql = "INSERT INTO written_off (system, bookdate, records) VALUES ($1, $2, $3) \
               ON CONFLICT (system, bookdate) DO UPDATE SET records = excluded.records";
    tx.execute(sql, &[system.into(), date.into(), (line.lost + records).into()]).await?;
    let entry = Entry {
        kind: Kind::WrittenOff,
        event_id: String::new(),
        system: system.to_owned(),
        bookdate: date.to_owned(),
        dataset: String::new(),
        body: json!({ "records": records, "who": who, "reason": blank_numbers(why) }),
    };
    note(key, &mut tx, "operator", &[entry]).await?;
    tx.commit().await.map(|()| records)
}

/// Lines with records that were written off and have arrived after all. Left written off, they would cover the next loss of their day.
#[derive(Default)]
pub struct Late(Vec<Line>);

impl Late {
    /// Takes back what the look before has seen just so: routers count a batch a moment before its source does.
    ///
    /// # Errors
    /// The store failed.
    pub async fn take_back(&mut self, store: &Store, mut lines: Vec<Line>) -> Result<(), Error> {
        lines.retain(|line| line.unrouted() < line.written_off);
        let before = std::mem::replace(&mut self.0, lines);
        for line in self.0.iter().filter(|line| before.contains(line)) {
            let sql = "UPDATE written_off SET records = $1 WHERE system = $2 AND bookdate = $3 AND records = $4";
            let args = [line.unrouted().into(), line.system.as_str().into(), line.date.as_str().into(), line.written_off.into()];
            store.write(sql, &args).await?;
        }
        Ok(())
    }
}

/// The queues do not say whose records wait in them, and only a running hub counts them.
async fn certain(store: &Store, system: &str) -> Result<(), Error> {
    if !process::list(store).await?.iter().any(Process::lives) {
        return Err(refused("no hub runs that would count the queues".to_owned(), "start it first"));
    }
    if !store.read("SELECT 1 FROM reread WHERE system = $1 AND state = 'open' LIMIT 1", &[system.into()]).await?.is_empty() {
        let hint = format!("try again when that is done, or end it with `civilhub adapter reread {system} --stop`");
        return Err(refused(format!("`{system}` is still being read again"), &hint));
    }
    if books::waiting(store).await? > 0 {
        return Err(refused("records may still wait for a router".to_owned(), "try again in a minute"));
    }
    Ok(())
}

fn refused(why: String, hint: &str) -> Error {
    Error::Unfit(Box::new(Fault::new(NOT_WRITTEN_OFF, why).hint(hint)))
}
