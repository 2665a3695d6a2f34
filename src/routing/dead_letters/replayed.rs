//! Marks dead letters as replayed once their records have been processed.

use super::json_ids;
use db::{Error, Row, Tx};
use model::clock;

/// Closes dead letters. Looks them up by id, however many others are open.
const CLOSE: &str = "UPDATE dead SET state = 'replayed', note = COALESCE(NULLIF($2, ''), note), settled_at = $3 \
     WHERE id IN (SELECT value ->> 0 FROM {rows}) AND COALESCE(CASE WHEN $4 = 'through' THEN state IN ('replaying', 'underway') \
     WHEN $4 = 'mended' THEN state = 'rejected' AND stage IN ('decode', 'map') ELSE state = 'rejected' AND stage = 'route' END, FALSE) \
     RETURNING id, event_id, occurrence, system, bookdate, dataset, stage";

/// The reason for closing dead letters. It determines which states qualify and which note is stored.
#[derive(Debug, Clone, Copy)]
pub enum CloseReason<'a> {
    /// A replay succeeded. The note about who requested it is kept.
    Replayed,
    /// Rows that an adapter rejected are now valid.
    Fixed(&'a str),
    /// Records that the router rejected were replaced by others.
    Replaced(&'a str),
}

/// A dead letter that has just been closed.
#[derive(Debug)]
pub struct ClosedDeadLetter {
    pub id: String,
    pub event_id: String,
    pub occurrence: String,
    pub system: String,
    pub bookdate: String,
    pub dataset: String,
    pub stage: String,
}

impl ClosedDeadLetter {
    fn of(row: &Row) -> Self {
        let [id, event_id, occurrence, system, bookdate, dataset, stage] = [0, 1, 2, 3, 4, 5, 6].map(|column| row.text(column));
        Self { id, event_id, occurrence, system, bookdate, dataset, stage }
    }
}

/// Closes those of the dead letters whose state and stage fit the reason. The caller updates the reconciliation and the
/// ledger.
///
/// # Errors
/// The database failed.
pub async fn close(tx: &mut Tx, ids: &[&str], reason: CloseReason<'_>) -> Result<Vec<ClosedDeadLetter>, Error> {
    let (mode, note) = match reason {
        CloseReason::Replayed => ("through", ""),
        CloseReason::Fixed(note) => ("mended", note),
        CloseReason::Replaced(note) => ("replaced", note),
    };
    let ids = json_ids(ids.iter().copied());
    let rows = tx.read(CLOSE, &[ids.into(), note.into(), clock::millis().into(), mode.into()]).await?;
    Ok(rows.iter().map(ClosedDeadLetter::of).collect())
}
