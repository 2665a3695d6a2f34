//! The table `console_request`: actions that wait for the approval of a second person.

use db::{Arg, Error, Pages, Row, Store, Tx};

const COLUMNS: &str = "id, kind, filter, letters, reason, asked_by, asked_at, decided_by, decided_at";

/// A request for approval as it is stored.
pub struct StoredRequest {
    pub id: String,
    pub kind: String,
    /// The dead letter filter, as JSON.
    pub filter: String,
    pub count: i64,
    pub reason: String,
    pub requested_by: String,
    pub requested_at: i64,
    pub decided_by: String,
    pub decided_at: i64,
}

fn request(row: &Row) -> StoredRequest {
    StoredRequest {
        id: row.text(0),
        kind: row.text(1),
        filter: row.text(2),
        count: row.int(3),
        reason: row.text(4),
        requested_by: row.text(5),
        requested_at: row.int(6),
        decided_by: row.text(7),
        decided_at: row.int(8),
    }
}

/// A request to store.
pub struct NewRequest<'a> {
    pub id: String,
    pub kind: &'static str,
    pub filter: String,
    pub count: i64,
    pub reason: &'a str,
    pub by: &'a str,
    pub at: i64,
}

/// Stores a request for second-person approval, unless the same user has an open request with the same kind, filter, count and
/// reason.
pub async fn insert(store: &Store, request: NewRequest<'_>) -> Result<(), Error> {
    let NewRequest { id, kind, filter, count, reason, by, at } = request;
    let sql = "INSERT INTO console_request (id, kind, filter, letters, reason, asked_by, asked_at, state, decided_by, decided_at) \
               SELECT $1, $2, $3, CAST($4 AS BIGINT), $5, $6, CAST($7 AS BIGINT), 'open', '', 0 WHERE NOT EXISTS \
               (SELECT 1 FROM console_request WHERE state = 'open' AND kind = $2 AND filter = $3 AND letters = $4 \
               AND reason = $5 AND asked_by = $6)";
    store.write(sql, &[id.into(), kind.into(), filter.into(), count.into(), reason.into(), by.into(), at.into()]).await.map(drop)
}

/// Passes the open approval requests, oldest first, to `select`, and returns its first `limit` results that are `Some`.
pub async fn oldest_open<T>(store: &Store, limit: usize, select: impl Fn(StoredRequest) -> Option<T>) -> Result<Vec<T>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM console_request WHERE state = 'open' AND (asked_at, id) > ($1, $2) ORDER BY asked_at, id LIMIT $3"
    );
    let mut pages = Pages::new(store, &sql, &[], vec![(6, Arg::Int(i64::MIN)), (0, Arg::from(""))], limit as i64);
    let mut open = Vec::new();
    while open.len() < limit {
        let Some(rows) = pages.read().await? else { break };
        open.extend(rows.iter().map(request).filter_map(&select));
    }
    open.truncate(limit);
    Ok(open)
}

/// Returns the requests of the account `by` to unmask dead letters that were approved after `since`, in Unix milliseconds.
pub async fn approved_unmaskings(store: &Store, by: &str, since: i64) -> Result<Vec<StoredRequest>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM console_request WHERE state = 'approved' AND kind = 'sight' AND asked_by = $1 AND decided_at > $2 ORDER BY decided_at"
    );
    let rows = store.read(&sql, &[by.into(), since.into()]).await?;
    Ok(rows.iter().map(request).collect())
}

/// Returns the approval requests of the account `by` that were rejected after `since`, in Unix milliseconds.
pub async fn rejected(store: &Store, by: &str, since: i64) -> Result<Vec<StoredRequest>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM console_request WHERE state = 'refused' AND asked_by = $1 AND decided_at > $2 ORDER BY decided_at"
    );
    let rows = store.read(&sql, &[by.into(), since.into()]).await?;
    Ok(rows.iter().map(request).collect())
}

/// Loads the request `id` to unmask dead letters. Returns `None` unless the account `by` made it and it was approved after
/// `since`, in Unix milliseconds.
pub async fn approved_unmasking(store: &Store, id: &str, by: &str, since: i64) -> Result<Option<StoredRequest>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM console_request WHERE id = $1 AND COALESCE(state = 'approved', FALSE) AND kind = 'sight' AND asked_by = $2 AND decided_at > $3"
    );
    let rows = store.read(&sql, &[id.into(), by.into(), since.into()]).await?;
    Ok(rows.first().map(request))
}

/// Loads the request for second-person approval `id`. Returns `None` if it does not exist or is already decided.
pub async fn find_open(store: &Store, id: &str) -> Result<Option<StoredRequest>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM console_request WHERE id = $1 AND COALESCE(state = 'open', FALSE)");
    let rows = store.read(&sql, &[id.into()]).await?;
    Ok(rows.first().map(request))
}

/// The decision on a request.
#[derive(Debug, Clone, Copy)]
pub enum Decision {
    Approved,
    Rejected,
}

impl Decision {
    /// Returns the value stored in `console_request.state` for this decision.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Approved => "approved",
            Self::Rejected => "refused",
        }
    }
}

/// Marks the approval request `id` as approved or rejected by the account `by`, at `at` in Unix milliseconds. Returns `false`
/// if the request is not open.
pub async fn decide(tx: &mut Tx, id: &str, decision: Decision, by: &str, at: i64) -> Result<bool, Error> {
    let sql = "UPDATE console_request SET state = $2, decided_by = $3, decided_at = $4 WHERE id = $1 AND COALESCE(state = 'open', FALSE)";
    Ok(tx.execute(sql, &[id.into(), decision.as_str().into(), by.into(), at.into()]).await? > 0)
}

/// Counts the requests that are waiting for a second person's approval.
pub async fn count_open(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT COUNT(*) FROM console_request WHERE state = 'open'";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0)))
}
