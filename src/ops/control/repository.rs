//! The tables `control`, `dataschema_prefix` and `question`, and database-wide maintenance.

pub(crate) mod reseal;
pub(crate) mod transfer;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use db::{Arg, Error, Row, Store, Tx};
use model::clock;

/// What can be paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum PauseTarget {
    Adapter,
    Partner,
}

impl PauseTarget {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Adapter => "adapter",
            Self::Partner => "partner",
        }
    }
}

/// Who paused a source system or partner, why and when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Pause {
    pub who: String,
    pub why: String,
    /// Milliseconds since 1970.
    pub at: i64,
}

/// A snapshot of operator requests: pauses, immediate polls and open rereads.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ControlState {
    pub paused: BTreeMap<(PauseTarget, String), Pause>,
    pub(crate) poll_requests: BTreeMap<String, i64>,
    pub(crate) open_rereads: BTreeSet<String>,
}

/// Reads the current operator requests from the database: pauses, immediate polls and unfinished rereads.
///
/// # Errors
/// The database failed.
pub async fn load_state(store: &Store) -> Result<ControlState, Error> {
    let sql = "SELECT kind, name, paused, who, why, at, turn_at FROM control \
               UNION ALL SELECT DISTINCT 'again', system, CAST(0 AS BIGINT), '', '', CAST(0 AS BIGINT), CAST(0 AS BIGINT) FROM reread WHERE state = 'open'";
    let mut state = ControlState::default();
    for row in store.read(sql, &[]).await? {
        let subject = match row.text(0).as_str() {
            "adapter" => PauseTarget::Adapter,
            "partner" => PauseTarget::Partner,
            _ => {
                state.open_rereads.insert(row.text(1));
                continue;
            }
        };
        if row.int(2) != 0 {
            state.paused.insert((subject, row.text(1)), pause_of(&row));
        }
        if row.int(6) != 0 {
            state.poll_requests.insert(row.text(1), row.int(6));
        }
    }
    Ok(state)
}

/// Queries whether a system or partner is paused, for callers without [`ControlView`].
///
/// # Errors
/// The database failed.
pub async fn is_paused(store: &Store, subject: PauseTarget, name: &str) -> Result<bool, Error> {
    let sql = "SELECT name FROM control WHERE kind = $1 AND name = $2 AND paused = 1";
    // A database that has not been migrated yet lacks this table.
    Ok(!store.read_if_exists("control", sql, &[subject.as_str().into(), name.into()]).await?.is_empty())
}

fn pause_of(row: &Row) -> Pause {
    Pause { who: row.text(3), why: row.text(4), at: row.int(5) }
}

/// Pauses or resumes a system or partner. Returns false if it was already in that state.
pub(crate) async fn set_paused(
    tx: &mut Tx,
    subject: PauseTarget,
    name: &str,
    paused: bool,
    who: &str,
    why: &str,
) -> Result<bool, Error> {
    let pause = "INSERT INTO control (kind, name, paused, who, why, at, turn_at) VALUES ($1, $2, 1, $3, $4, $5, 0) \
               ON CONFLICT (kind, name) DO UPDATE SET paused = 1, who = excluded.who, why = excluded.why, at = excluded.at \
               WHERE control.paused = 0";
    let resume = "UPDATE control SET paused = 0, who = $3, why = $4, at = $5 WHERE kind = $1 AND name = $2 AND paused = 1";
    let args = [subject.as_str().into(), name.into(), who.into(), why.into(), clock::millis().into()];
    Ok(tx.execute(if paused { pause } else { resume }, &args).await? > 0)
}

/// Requests an immediate poll of a system.
///
/// # Errors
/// The database failed.
pub async fn read_now(store: &Store, system: &str) -> Result<(), Error> {
    let sql = "INSERT INTO control (kind, name, paused, who, why, at, turn_at) VALUES ('adapter', $1, 0, '', '', 0, $2) \
               ON CONFLICT (kind, name) DO UPDATE SET turn_at = excluded.turn_at";
    store.write(sql, &[system.into(), clock::millis().into()]).await.map(drop)
}

/// The prefix of a partner that received events before prefixes were stored, until [`resolve_prefix`] replaces it.
const UNRESOLVED: &str = "?";

/// Returns the stored URL prefix of `dataschema` in a partner's events, or `None` if the partner has received nothing yet.
///
/// # Errors
/// The database failed.
pub async fn stored_prefix(store: &Store, partner: &str) -> Result<Option<String>, Error> {
    let rows = store.read("SELECT prefix FROM dataschema_prefix WHERE partner = $1", &[partner.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// Returns the partners whose `dataschema` URL prefix is still the placeholder `?`. They received events before the hub stored
/// prefixes, and their prefix has yet to be derived from the settings.
///
/// # Errors
/// The database failed.
pub async fn unresolved_prefixes(store: &Store) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT partner FROM dataschema_prefix WHERE prefix = $1", &[UNRESOLVED.into()]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Replaces the placeholder `dataschema` prefix of a partner from [`unresolved_prefixes`] with `prefix`, unless another process
/// has already done so.
///
/// # Errors
/// The database failed.
pub async fn resolve_prefix(store: &Store, partner: &str, prefix: &str) -> Result<(), Error> {
    let sql = "UPDATE dataschema_prefix SET prefix = $2 WHERE partner = $1 AND prefix = $3";
    store.write(sql, &[partner.into(), prefix.into(), UNRESOLVED.into()]).await.map(drop)
}

/// Returns the partners that received events before the hub stored a `dataschema` prefix for each partner. The `dataschema` of
/// those events named the schema that all partners share.
///
/// # Errors
/// The database failed.
pub async fn upgraded_partners(store: &Store) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT partner FROM dataschema_prefix WHERE upgraded = 1", &[]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Stores a partner's `dataschema` prefix, unless it has one.
pub(crate) async fn insert_prefix(store: &Store, partner: &str, prefix: &str) -> Result<(), Error> {
    let sql = "INSERT INTO dataschema_prefix (partner, prefix, upgraded) VALUES ($1, $2, 0) ON CONFLICT DO NOTHING";
    store.write(sql, &[partner.into(), prefix.into()]).await.map(drop)
}

/// Stores or replaces a partner's `dataschema` prefix.
pub(crate) async fn set_prefix(tx: &mut Tx, partner: &str, prefix: &str) -> Result<(), Error> {
    let sql = "INSERT INTO dataschema_prefix (partner, prefix, upgraded) VALUES ($1, $2, 0) \
               ON CONFLICT (partner) DO UPDATE SET prefix = excluded.prefix";
    tx.execute(sql, &[partner.into(), prefix.into()]).await.map(drop)
}

/// Records a lookup. Affects no row if it was already counted today.
const RECORD_LOOKUP: &str = "INSERT INTO question (partner, agreement, day, id, at) VALUES ($1, $2, $3, $4, $5) \
     ON CONFLICT (id) DO UPDATE SET agreement = excluded.agreement, day = excluded.day, at = excluded.at \
     WHERE question.day <> excluded.day";
/// Increments the day's total, which an extra row keeps in `at`. Counting ten thousand rows per lookup would delay
/// settlements.
const ADD: &str = "INSERT INTO question (partner, agreement, day, id, at) VALUES ($1, $2, $3, $4, $5) \
     ON CONFLICT (id) DO UPDATE SET at = CASE WHEN question.day = excluded.day THEN question.at + 1 ELSE 1 END, \
     day = excluded.day RETURNING at";

/// Identifies one day's lookup quota of a caller under an agreement.
#[derive(Clone, Copy)]
pub(crate) struct QuotaDay<'a> {
    pub caller: &'a str,
    pub agreement: &'a str,
    pub day: &'a str,
}

impl QuotaDay<'_> {
    fn args(self, id: &str, at: i64) -> [Arg; 5] {
        [self.caller.into(), self.agreement.into(), self.day.into(), id.into(), at.into()]
    }
}

/// Stores that the person lookup `id` counts towards this day's quota. Returns `false` if it was already counted on that day.
pub(crate) async fn record_lookup(tx: &mut Tx, quota: QuotaDay<'_>, id: &str) -> Result<bool, Error> {
    Ok(tx.execute(RECORD_LOOKUP, &quota.args(id, clock::millis())).await? > 0)
}

/// Adds one to the caller's number of person lookups on this day under this agreement, and returns the new number.
pub(crate) async fn increment_lookups(tx: &mut Tx, quota: QuotaDay<'_>) -> Result<i64, Error> {
    let args = quota.args(&format!("sum {} {}", quota.caller, quota.agreement), 1);
    Ok(tx.read(ADD, &args).await?.first().map_or(0, |row| row.int(0)))
}

/// Deletes the caller's counted person lookups under this agreement from days before `quota.day`.
pub(crate) async fn delete_earlier_lookups(tx: &mut Tx, quota: QuotaDay<'_>) -> Result<(), Error> {
    let sql = "DELETE FROM question WHERE partner = $1 AND agreement = $2 AND day < $3";
    tx.execute(sql, &[quota.caller.into(), quota.agreement.into(), quota.day.into()]).await.map(drop)
}
