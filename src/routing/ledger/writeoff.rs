//! Writes off a reconciliation gap.
//!
//! Records that are read again are counted as new, so those lost to a restore or a queue purge never arrive. Only an operator
//! can know that everything recoverable is back. The write-off balances the reconciliation and is recorded in the ledger.

use std::sync::Arc;

use ed25519_dalek::SigningKey;
use serde_json::json;

use crate::{
    Entry, Kind,
    books::{self, BalanceRow},
    chain::append_shared,
    repository::books::{has_open_reread, reduce_written_off, set_written_off},
};
use db::{
    Error, Store,
    process::{self, Process},
};
use errors::{Code, Fault};
use telemetry::log::redact_numbers;

/// No records are missing, or they may still arrive, so nothing was written off.
pub const NOT_WRITTEN_OFF: Code = Code::new(8107);

/// Writes off as lost the records that a source system sent on `date` but that never reached a router. Appends a ledger entry
/// with the operator (`who`) and reason, and returns the number of records written off.
///
/// # Errors
/// [`NOT_WRITTEN_OFF`], or the database failed.
pub async fn write_off(
    store: &Store,
    key: &Arc<SigningKey>,
    system: &str,
    date: &str,
    who: &str,
    reason: &str,
) -> Result<i64, Error> {
    ensure_gap_is_certain(store, system).await?;
    let lines = books::confirmed_books(store, Some(date)).await?;
    let Some(line) = lines.iter().find(|line| line.system == system && line.missing() > 0) else {
        return Err(not_written_off(
            format!("no records of `{}` are missing on {date}", system.escape_debug()),
            "see `civilhub books`",
        ));
    };
    ensure_gap_is_certain(store, system).await?;
    let records = line.missing();
    let mut tx = store.begin().await?;
    set_written_off(&mut tx, system, date, line.lost + records).await?;
    let entry = Entry {
        kind: Kind::WrittenOff,
        event_id: String::new(),
        system: system.to_owned(),
        bookdate: date.to_owned(),
        dataset: String::new(),
        body: json!({ "records": records, "who": who, "reason": redact_numbers(reason) }),
    };
    append_shared(key, &mut tx, "operator", &[entry]).await?;
    tx.commit().await.map(|()| records)
}

/// The reconciliation rows with written-off records that arrived after all. Unless reversed, the write-off would hide that
/// day's next loss.
#[derive(Default)]
pub struct LateArrivals(Vec<BalanceRow>);

impl LateArrivals {
    /// Reduces the count of records written off as lost, for each reconciliation row in `lines` whose records arrived after
    /// all. A row is updated only if the previous call saw the same figures, because routers count a batch just before its
    /// source does.
    ///
    /// # Errors
    /// The database failed.
    pub async fn reverse_write_offs(&mut self, store: &Store, mut lines: Vec<BalanceRow>) -> Result<(), Error> {
        lines.retain(|line| line.unrouted() < line.written_off);
        let previous = std::mem::replace(&mut self.0, lines);
        for line in self.0.iter().filter(|line| previous.contains(line)) {
            reduce_written_off(store, &line.system, &line.date, line.written_off, line.unrouted()).await?;
        }
        Ok(())
    }
}

/// Fails unless the missing records of a source system can no longer arrive: a hub must be running to count the queues, the
/// system must not be rereading its data, and no records of any system may be queued, because queues do not show whose records
/// they hold.
async fn ensure_gap_is_certain(store: &Store, system: &str) -> Result<(), Error> {
    if !process::list(store).await?.iter().any(Process::is_alive) {
        return Err(not_written_off("no hub is running to count the queued records".to_owned(), "start the hub first"));
    }
    if has_open_reread(store, system).await? {
        let hint = format!("try again when the reread is done, or stop it with `civilhub adapter reread {system} --stop`");
        return Err(not_written_off(format!("a reread of `{system}` is still running"), &hint));
    }
    if books::waiting(store).await? > 0 {
        return Err(not_written_off("records may still be waiting for a router".to_owned(), "try again in a minute"));
    }
    Ok(())
}

fn not_written_off(reason: String, hint: &str) -> Error {
    Error::Incompatible(Box::new(Fault::new(NOT_WRITTEN_OFF, reason).hint(hint)))
}
