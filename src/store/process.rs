//! The processes of a hub: what each does, when it was last heard, what it has in hand and with which files it runs.

use std::{collections::BTreeMap, time::Duration};

use serde_json::json;

use crate::{
    Backend, Error, Row, Store, Tx,
    health::{self, Trouble},
};
use base::{
    clock,
    config::{BusKind, keys::Keys},
    domain::keyed_hash::KeyedHash,
};

/// The part of a process's plans that tells the keys with which it seals and signs.
pub const KEYS: &str = "keys";

/// The part of a process's plans that tells when it took up other partner files than those of its start.
pub const RENEWED: &str = "partners.since";

/// The part of a process's plans that is there, and empty, if it can send to this partner.
pub fn sends_to(partner: &str) -> String {
    format!("sends.{partner}")
}

/// A process that has not been heard for so long is silent. It says every second that it lives.
pub const SILENT_MS: i64 = 10_000;
/// So long the broker may still keep for a silent process what was handed out to it; then others get it.
const KEPT_MS: i64 = 60_000;
/// Who is heard later than this may have taken more than it has told.
const LATE_MS: i64 = 3_000;
/// By so much a clock may be set back without anybody passing for dead.
const AHEAD_MS: i64 = 900_000;
/// Forgotten after a day.
const FORGOTTEN_MS: i64 = clock::DAY_MS;

const COLUMNS: &str = "id, role, host, pid, version, expects, plans, held, room, started_at, ended";

/// One process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Process {
    pub id: String,
    /// As on the command line; `all` does everything.
    pub role: String,
    pub host: String,
    pub pid: i64,
    pub version: String,
    /// Roles that some process must have, by its configuration.
    pub expects: Vec<String>,
    /// Digests of what it read when it started, by part of the configuration.
    pub plans: BTreeMap<String, String>,
    /// Messages handed out to it, by queue.
    pub held: BTreeMap<String, u64>,
    /// Most records that the bus hands out to it at a time.
    pub room: u64,
    /// Milliseconds since 1970.
    pub started_at: i64,
    /// It has ended in order.
    pub ended: bool,
    /// Milliseconds since it was last heard.
    pub silent_ms: i64,
}

impl Process {
    pub fn lives(&self) -> bool {
        !self.ended && self.silent_ms < SILENT_MS
    }

    pub fn covers(&self, role: &str) -> bool {
        self.role == role || self.role == "all"
    }

    /// Whether the broker may still have messages out to it.
    pub fn keeps(&self) -> bool {
        !self.ended && self.silent_ms < KEPT_MS
    }

    /// Whether it may yet route records by the files that it has told of. A router that is busy is heard late, and goes on.
    fn may_route(&self) -> bool {
        self.covers("router") && self.keeps()
    }

    /// Records that it may have taken since it was last heard: a process that hangs tells nobody of them.
    pub fn unheard(&self) -> u64 {
        let records: u64 = self.held.iter().filter(|(queue, _)| queue.starts_with("records.")).map(|(_, held)| held).sum();
        if self.keeps() && self.silent_ms > LATE_MS { self.room.saturating_sub(records) } else { 0 }
    }
}

/// Those that may yet route records by the files that they have told of. An embedded bus has one process at a time: who had it before
/// the last is gone, with or without a goodbye.
pub fn routers(mut processes: Vec<Process>, bus: BusKind) -> Vec<Process> {
    processes.retain(|process| process.covers("router"));
    if bus == BusKind::Embedded {
        processes.sort_by_key(|process| process.silent_ms);
        processes.truncate(1);
    }
    processes.retain(Process::may_route);
    processes
}

/// What a process with these keys has under [`KEYS`].
pub fn digest_of(keys: &Keys) -> String {
    digest(&hash_of_plans(keys), &format!("{:?}", keys.ledger.verifying_key()))
}

/// Keyed, so that digests tell nothing of the files to who reads the store.
pub fn hash_of_plans(keys: &Keys) -> KeyedHash {
    KeyedHash::new(&keys.derive("digests of plans"))
}

/// One part of [`Process::plans`], by [`hash_of_plans`].
pub fn digest(hash: &KeyedHash, text: &str) -> String {
    let mut digest = hash.hex(text);
    digest.truncate(16);
    digest
}

/// Whether a text that the keys of `digest` do not open is damaged, and not just sealed with newer ones: all processes of the last day
/// had these keys, and whoever wrote it at `sealed_at` has been heard since.
pub fn is_damaged(processes: &[Process], digest: &str, sealed_at: i64) -> bool {
    let known: Vec<&String> = processes.iter().filter_map(|process| process.plans.get(KEYS)).collect();
    !known.is_empty() && known.iter().all(|known| *known == digest) && sealed_at < clock::millis() - KEPT_MS
}

/// Whether keys are being changed: a process that may still be at work has others than the one that was started last.
pub fn keys_differ(processes: &[Process]) -> bool {
    let known = processes.iter().filter_map(|process| Some((process, process.plans.get(KEYS)?)));
    let last = known.clone().max_by_key(|(process, _)| process.started_at).map(|(_, keys)| keys);
    known.filter(|(process, _)| process.keeps()).any(|(_, keys)| Some(keys) != last)
}

/// The clock of the database, in milliseconds since 1970.
fn now(backend: Backend) -> &'static str {
    match backend {
        Backend::Sqlite => "CAST((julianday('now') - 2440587.5) * 86400000 AS BIGINT)",
        Backend::Postgres => "CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT)",
    }
}

/// Says that a process lives, or that it ends.
pub async fn beat(tx: &mut Tx, process: &Process) -> Result<(), Error> {
    let now = now(tx.backend());
    let sql = format!(
        "INSERT INTO process ({COLUMNS}, seen_at) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, {now}) ON CONFLICT (id) DO UPDATE SET \
         held = excluded.held, plans = excluded.plans, ended = excluded.ended, seen_at = excluded.seen_at"
    );
    let args = [
        process.id.as_str().into(),
        process.role.as_str().into(),
        process.host.as_str().into(),
        process.pid.into(),
        process.version.as_str().into(),
        json!(process.expects).to_string().into(),
        json!(process.plans).to_string().into(),
        json!(process.held).to_string().into(),
        i64::try_from(process.room).unwrap_or(i64::MAX).into(),
        process.started_at.into(),
        i64::from(process.ended).into(),
    ];
    tx.execute(&sql, &args).await.map(drop)
}

/// Says which queues refuse what a process publishes; empty if none does. No broker tells that to anybody else.
pub async fn refused(tx: &mut Tx, id: &str, queues: &str) -> Result<(), Error> {
    tx.execute("UPDATE process SET refused_by = $2 WHERE id = $1 AND refused_by <> $2", &[id.into(), queues.into()])
        .await
        .map(drop)
}

/// What living processes have said so, from outside as in [`look`].
///
/// # Errors
/// Why the database cannot be used.
pub async fn refusals(url: &str, limit: Duration) -> Result<Vec<String>, Trouble> {
    let lives = format!("ended = 0 AND {} - seen_at BETWEEN -{AHEAD_MS} AND {SILENT_MS}", now(backend_of(url)));
    let sql = format!("SELECT DISTINCT refused_by FROM process WHERE refused_by <> '' AND {lives}");
    Ok(health::ask(url, sql, limit).await?.into_iter().map(|row| Row(row).text(0)).collect())
}

fn backend_of(url: &str) -> Backend {
    if url.starts_with("postgres") { Backend::Postgres } else { Backend::Sqlite }
}

/// Forgets processes that have not been heard for a day.
pub async fn forget(store: &Store) -> Result<u64, Error> {
    let sql = format!("DELETE FROM process WHERE seen_at - {} NOT BETWEEN $1 AND $2", now(store.backend()));
    store.write(&sql, &[(-FORGOTTEN_MS).into(), AHEAD_MS.into()]).await
}

fn query(backend: Backend) -> String {
    format!("SELECT {COLUMNS}, {} - seen_at FROM process ORDER BY role, started_at, id", now(backend))
}

/// Who was heard far in the future was last heard by a clock that has been set back since: if it lived, it would have spoken again.
fn silence(millis: i64) -> i64 {
    if millis < -AHEAD_MS { FORGOTTEN_MS } else { millis.max(0) }
}

fn read(row: &Row) -> Process {
    Process {
        id: row.text(0),
        role: row.text(1),
        host: row.text(2),
        pid: row.int(3),
        version: row.text(4),
        expects: serde_json::from_str(&row.text(5)).unwrap_or_default(),
        plans: serde_json::from_str(&row.text(6)).unwrap_or_default(),
        held: serde_json::from_str(&row.text(7)).unwrap_or_default(),
        room: u64::try_from(row.int(8)).unwrap_or_default(),
        started_at: row.int(9),
        ended: row.int(10) != 0,
        silent_ms: silence(row.int(11)),
    }
}

/// All that were heard within the last day.
pub async fn list(store: &Store) -> Result<Vec<Process>, Error> {
    Ok(store.read(&query(store.backend()), &[]).await?.iter().map(read).collect())
}

/// The same inside a transaction.
pub async fn list_in(tx: &mut Tx) -> Result<Vec<Process>, Error> {
    let sql = query(tx.backend());
    Ok(tx.read(&sql, &[]).await?.iter().map(read).collect())
}

/// The same from outside: nothing is made or changed, and a store without the table has none.
///
/// # Errors
/// Why the database cannot be used.
pub async fn look(url: &str, limit: Duration) -> Result<Vec<Process>, Trouble> {
    let rows = health::ask(url, query(backend_of(url)), limit).await?;
    Ok(rows.into_iter().map(|row| read(&Row(row))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_silent_process_may_hold_is_unknown_for_a_while() {
        let held = BTreeMap::from([("records.0".to_owned(), 40), ("deliver.bank".to_owned(), 7)]);
        let process = |silent_ms, ended| Process { held: held.clone(), room: 100, silent_ms, ended, ..Process::default() };
        assert_eq!(process(1_000, false).unheard(), 0);
        assert_eq!(process(5_000, false).unheard(), 60);
        assert_eq!(process(5_000, true).unheard(), 0);
        assert_eq!(process(70_000, false).unheard(), 0, "the broker has given it to others");
        assert!(process(5_000, false).lives() && !process(15_000, false).lives());
    }

    /// Killed while the clock was eight hours ahead, it hid a gap and held up merges and back-fills for as long.
    #[tokio::test]
    async fn who_was_last_heard_in_the_future_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for id in ["ahead", "here"] {
            let mut tx = store.begin().await.unwrap();
            beat(&mut tx, &Process { id: id.to_owned(), ..Process::default() }).await.unwrap();
            tx.commit().await.unwrap();
        }
        store.write("UPDATE process SET seen_at = seen_at + 8 * 3600000 WHERE id = 'ahead'", &[]).await.unwrap();
        let keeping = async || list(&store).await.unwrap().iter().map(Process::keeps).collect::<Vec<_>>();
        assert_eq!(keeping().await, [false, true]);
        assert_eq!((forget(&store).await.unwrap(), keeping().await), (1, vec![true]));
    }

    /// After a kill, back-fills and replays waited a minute for the process that had held the same bus.
    #[test]
    fn an_embedded_bus_has_one_router() {
        let process = |role: &str, silent_ms| Process { role: role.to_owned(), silent_ms, ..Process::default() };
        let all = vec![process("all", 6_000), process("api", 0), process("all", 500)];
        let heard = |bus| routers(all.clone(), bus).iter().map(|process| process.silent_ms).collect::<Vec<_>>();
        assert_eq!([heard(BusKind::Embedded), heard(BusKind::Rabbitmq)], [vec![500], vec![6_000, 500]]);
    }

    /// A replay did not wait for a router that was heard late, and that parked the records again by its old agreements.
    #[test]
    fn a_router_that_is_heard_late_may_still_route() {
        let may =
            |role: &str, silent_ms, ended| Process { role: role.to_owned(), silent_ms, ended, ..Process::default() }.may_route();
        assert!(may("router", 15_000, false) && may("all", 15_000, false));
        assert!(!may("router", 70_000, false) && !may("router", 0, true) && !may("api", 0, false));
    }
}
