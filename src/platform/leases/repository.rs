//! The tables `lease` and `lease_member`. Only PostgreSQL runs these statements.
//!
//! Each change is a single statement outside a transaction, so that a frozen process never holds a lock on these rows.

use std::{collections::BTreeMap, time::Duration};

use serde::Serialize;

use crate::assignment::Candidacies;
use db::{Arg, Backend, Error, Row, Store, process::Process};

/// The time without a renewal after which a member loses its leases.
pub(crate) const EXPIRY: Duration = Duration::from_secs(15);

/// The database's clock, in Unix milliseconds.
const NOW: &str = "CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT)";

/// A running process and the work that it owns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Owner {
    pub role: String,
    pub host: String,
    pub pid: i64,
    /// The names of its leases.
    pub leases: Vec<String>,
}

/// A member of the group, as of its last renewal.
pub(crate) struct Member {
    pub id: String,
    pub owner: Owner,
    pub machine: String,
    pub session_tag: String,
    pub candidacies: Candidacies,
    /// The epoch of each lease that it holds.
    pub leases: BTreeMap<String, i64>,
    pub renewed_at: i64,
    pub is_expired: bool,
}

/// Returns the query for all members. A renewal in the future counts as expired too, because the clock was set back since.
fn members_query() -> String {
    format!(
        "SELECT m.id, m.role, m.host, m.pid, m.machine, m.session_tag, m.candidacies, \
         COALESCE((SELECT CAST(json_object_agg(name, epoch) AS TEXT) FROM lease WHERE owner = m.id), ''), \
         m.renewed_at, ABS({NOW} - m.renewed_at) FROM lease_member m ORDER BY m.role, m.id"
    )
}

fn member(row: &Row) -> Member {
    let leases: BTreeMap<String, i64> = serde_json::from_str(row.str(7)).unwrap_or_default();
    Member {
        id: row.text(0),
        owner: Owner { role: row.text(1), host: row.text(2), pid: row.int(3), leases: leases.keys().cloned().collect() },
        machine: row.text(4),
        session_tag: row.text(5),
        candidacies: serde_json::from_str(row.str(6)).unwrap_or_default(),
        leases,
        renewed_at: row.int(8),
        is_expired: Duration::from_millis(row.int(9).unsigned_abs()) > EXPIRY,
    }
}

/// Lists the running processes with their leases. The list is empty for a hub that has only one process by design.
///
/// # Errors
/// The database failed.
pub async fn owners(store: &Store) -> Result<Vec<Owner>, Error> {
    if store.backend() == Backend::Sqlite {
        return Ok(Vec::new());
    }
    let rows = store.read_if_exists("lease_member", &members_query(), &[]).await?;
    Ok(rows.iter().map(member).filter(|member| !member.is_expired).map(|member| member.owner).collect())
}

/// Joins the group or renews the membership of `process`. Returns all members as they were before this statement.
pub(crate) async fn renew(
    store: &Store,
    process: &Process,
    machine: &str,
    candidacies: &Candidacies,
) -> Result<Vec<Member>, Error> {
    let sql = format!(
        "WITH renewal AS (INSERT INTO lease_member (id, role, host, pid, machine, session_tag, candidacies, renewed_at) \
         VALUES ($1, $2, $3, $4, $5, $6, $7, {NOW}) \
         ON CONFLICT (id) DO UPDATE SET candidacies = excluded.candidacies, renewed_at = excluded.renewed_at) {}",
        members_query()
    );
    let args = [
        process.id.as_str().into(),
        process.role.as_str().into(),
        process.host.as_str().into(),
        process.pid.into(),
        machine.into(),
        db::session_tag().into(),
        serde_json::json!(candidacies).to_string().into(),
    ];
    Ok(store.read(&sql, &args).await?.iter().map(member).collect())
}

/// Removes a member, which frees its leases. Returns `false` if it has renewed or left since it was read.
pub(crate) async fn evict(store: &Store, member: &Member) -> Result<bool, Error> {
    let sql = "DELETE FROM lease_member WHERE id = $1 AND renewed_at = $2 RETURNING id";
    Ok(!store.read(sql, &[member.id.as_str().into(), member.renewed_at.into()]).await?.is_empty())
}

/// Removes the member `id`, which frees its leases.
pub(crate) async fn leave(store: &Store, id: &str) -> Result<(), Error> {
    store.read("DELETE FROM lease_member WHERE id = $1", &[id.into()]).await.map(drop)
}

/// Gives the member `id` those of the leases `names` that no other member holds. Returns each with its new epoch.
pub(crate) async fn acquire(store: &Store, id: &str, names: &[&String]) -> Result<Vec<(String, i64)>, Error> {
    let sql = "INSERT INTO lease (name, owner, epoch) SELECT value ->> 0, $2, 1 FROM {rows} ORDER BY 1 \
               ON CONFLICT (name) DO UPDATE SET owner = excluded.owner, epoch = lease.epoch + 1 \
               WHERE lease.owner = excluded.owner OR NOT EXISTS (SELECT 1 FROM lease_member m WHERE m.id = lease.owner) \
               RETURNING name, epoch";
    let rows = store.read(sql, &[Arg::rows(names.iter().copied()), id.into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Frees those of the leases `names` that the member `id` holds.
pub(crate) async fn release(store: &Store, id: &str, names: &[&String]) -> Result<(), Error> {
    let sql = "UPDATE lease SET owner = '' WHERE owner = $2 AND name IN (SELECT value ->> 0 FROM {rows})";
    store.read(sql, &[Arg::rows(names.iter().copied()), id.into()]).await.map(drop)
}
