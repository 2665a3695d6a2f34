//! Loads stored platform requests: changed requests, the requests of a matter, and requests by number.

use serde_json::{Value, json};

use db::{Arg, Error, Row, Store};
use model::clock;

/// Requests processed per page.
const PAGE: i64 = 200;

/// A citizen's request as one platform reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PlatformRequest {
    pub object_id: String,
    pub system: String,
    pub request_no: String,
    pub origin_no: String,
    pub person: String,
    pub item: String,
    pub division: String,
    pub status: String,
    pub score: i64,
    pub first_at: i64,
    pub reported_at: i64,
    pub accepted_at: i64,
    pub completed_at: i64,
    pub event_id: String,
    pub record: String,
    pub matter: String,
    pub link: String,
    pub changed: i64,
    /// The status log: entries for the [`Self::earlier`] versions, followed by the [`status_log_entry`] of this version. A deletion adds
    /// no entry of its own.
    pub status_log: String,
    /// True if this is an earlier version that the platform has since replaced.
    pub is_superseded: bool,
    /// When the platform first reported the current decision, across the stored versions. 0 if the request is undecided.
    pub decided_at: i64,
}

/// Selects a request with its person key resolved through redirects. The stored key stays that of the event, because a merge
/// may be undone.
const COLUMNS: &str = "SELECT r.object_id, r.system, r.request_no, r.origin_no, \
     COALESCE((SELECT d.new_key FROM person_redirect d WHERE d.old_key = r.person), r.person), r.item, r.division, r.status, r.score, \
     r.first_at, r.said_at, r.accepted_at, r.completed_at, r.event_id, r.record, r.matter, r.link, r.news, r.words";

impl PlatformRequest {
    fn of(row: &Row) -> Self {
        let request = Self {
            object_id: row.text(0),
            system: row.text(1),
            request_no: row.text(2),
            origin_no: row.text(3),
            person: row.text(4),
            item: row.text(5),
            division: row.text(6),
            status: row.text(7),
            score: row.int(8),
            first_at: row.int(9),
            reported_at: row.int(10),
            accepted_at: row.int(11),
            completed_at: row.int(12),
            event_id: row.text(13),
            record: row.text(14),
            matter: row.text(15),
            link: row.text(16),
            changed: row.int(17),
            status_log: row.text(18),
            is_superseded: false,
            decided_at: 0,
        };
        let earlier = request.earlier();
        let decided_at = earlier.iter().chain([&request]).rev().map_while(Self::answer).min().unwrap_or(0);
        Self { decided_at, ..request }
    }

    /// Returns the time of the decision, if this version reports one.
    fn answer(&self) -> Option<i64> {
        match self.status.as_str() {
            "EVALUATED" if self.completed_at > 0 => Some(self.completed_at),
            "COMPLETED" | "REJECTED" | "EVALUATED" => Some(self.reported_at),
            _ => None,
        }
    }

    /// Returns whether this request was decided before `other` was made, which means that the citizen applied again.
    ///
    /// A request known only by its ending may have been made at any time, and two platforms may close one matter on different
    /// days.
    pub fn is_answered_before(&self, other: &Self) -> bool {
        let requested_at = if other.decided_at > 0 { other.accepted_at.min(other.first_at) } else { other.first_at };
        self.decided_at > 0 && self.decided_at < requested_at
    }

    /// Returns the part of the status log that describes earlier versions.
    pub fn earlier_status_log(&self) -> &str {
        self.status_log.rfind(", ").map_or("", |end| &self.status_log[..end + 2])
    }

    /// Reconstructs the versions that this version replaced, starting with the last processed version. The log has their
    /// status, times and score. Citizen, item and division are the current values.
    pub fn earlier(&self) -> Vec<Self> {
        let version = |entry: &str| {
            let mut parts = entry.rsplit(' ');
            let mut number = || parts.next()?.parse::<i64>().ok();
            let (score, completed_at, accepted_at, reported_at) = (number()?, number()?, number()?, number()?);
            let (status, entry) = (parts.next()?.to_owned(), entry.to_owned());
            Some(Self {
                status,
                score,
                reported_at,
                accepted_at,
                completed_at,
                status_log: entry,
                is_superseded: true,
                ..self.clone()
            })
        };
        self.earlier_status_log().split_terminator(", ").filter_map(version).collect()
    }
}

/// Returns the IDs of one page of requests with unprocessed changes, oldest change first.
pub(super) async fn changed_ids(store: &Store) -> Result<Vec<String>, Error> {
    let sql = "SELECT object_id FROM service_request WHERE news = 1 ORDER BY noted_at, object_id LIMIT $1";
    Ok(store.read(sql, &[PAGE.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Loads these requests, except those that another process has handled since.
pub(super) async fn load_changed(store: &Store, ids: &[String]) -> Result<Vec<PlatformRequest>, Error> {
    let sql = format!(
        "{COLUMNS} FROM {{rows}} CROSS JOIN service_request r WHERE r.object_id = value ->> 0 ORDER BY r.noted_at, r.object_id"
    );
    Ok(store.read(&sql, &[Arg::rows(ids)]).await?.iter().map(PlatformRequest::of).filter(|one| one.changed == 1).collect())
}

/// Moves a request to the back of the processing queue.
pub(super) async fn move_to_back(store: &Store, id: &str) -> Result<(), Error> {
    store
        .write("UPDATE service_request SET noted_at = $2 WHERE object_id = $1", &[id.into(), clock::millis().into()])
        .await
        .map(drop)
}

/// Loads the requests of these matters.
pub(super) async fn of_matters(store: &Store, ids: &[&str]) -> Result<Vec<PlatformRequest>, Error> {
    let sql =
        format!("{COLUMNS} FROM {{rows}} JOIN service_request r ON r.matter = value ->> 0 ORDER BY r.first_at, r.object_id");
    let rows: Value = ids.iter().map(|id| json!([id])).collect();
    Ok(store.read(&sql, &[(&rows).into()]).await?.iter().map(PlatformRequest::of).collect())
}

/// Loads the requests with this number, from any system if `system` is empty. There are several only if platforms use the
/// same numbers.
pub(super) async fn numbered(store: &Store, system: &str, number: &str) -> Result<Vec<PlatformRequest>, Error> {
    let sql =
        format!("{COLUMNS} FROM service_request r WHERE r.request_no = $2 AND ($1 = '' OR r.system = $1) ORDER BY r.object_id");
    Ok(store.read(&sql, &[system.into(), number.into()]).await?.iter().map(PlatformRequest::of).collect())
}

/// Loads the requests that match an officer's input: a number or `SYSTEM/NUMBER`.
pub(super) async fn named(store: &Store, name: &str) -> Result<Vec<PlatformRequest>, Error> {
    let found = numbered(store, "", name).await?;
    match name.split_once('/') {
        Some((system, number)) if found.is_empty() => numbered(store, system, number).await,
        _ => Ok(found),
    }
}

/// Formats a status log entry. A row has only the latest status, but deadlines need earlier statuses too, because a
/// suspension may end before it is processed.
pub(super) fn status_log_entry(status: &str, at: i64) -> String {
    format!("{status}@{at} ")
}

/// Parses the status and time of each [`status_log_entry`] in a status log.
pub(super) fn parse_status_log(log: &str) -> impl Iterator<Item = (&str, i64)> {
    log.split(' ').filter_map(|entry| entry.split_once('@')).filter_map(|(status, at)| Some((status, at.parse().ok()?)))
}
