//! What the rules have found in one batch of facts, and its way into the store.

use store::{
    Arg, Backend, Error, Rows, Store, Tx,
    facts::alert::{self, Alert},
};

/// Every router has an engine, and a command may run beside them: the store counts their verdicts.
const TURN: &str = "SELECT turn FROM identity_turn WHERE name = 'rules'";
const NEXT_TURN: &str = "INSERT INTO identity_turn (name, turn) VALUES ('rules', 1) \
     ON CONFLICT (name) DO UPDATE SET turn = identity_turn.turn + 1";
/// What changed meanwhile has another time, and stays due.
const DONE: &str = "UPDATE fact SET due = CAST(value ->> 2 AS BIGINT) FROM {rows} \
     WHERE fact.object_id = value ->> 0 AND fact.due = CAST(value ->> 1 AS BIGINT)";
/// So does what a router is changing now, on PostgreSQL: it locks facts in another order and alerts after them, and each would wait
/// for the other.
const UNLESS_HELD: &str = " AND EXISTS (SELECT 1 FROM fact f WHERE f.object_id = value ->> 0 FOR NO KEY UPDATE SKIP LOCKED)";

/// How many verdicts are filed; read before the facts of the next.
pub(super) async fn turn(store: &Store) -> Result<i64, Error> {
    Ok(store.read(TURN, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Keeps verdicts that are under way from being filed, and others waiting. Before any alert is locked.
pub(super) async fn overtake(tx: &mut Tx) -> Result<(), Error> {
    tx.put(NEXT_TURN, Vec::new()).await
}

pub(super) struct Verdict {
    pub turn: i64,
    pub reopened: Vec<String>,
    pub alerts: Vec<Alert>,
    pub gone: Vec<String>,
    /// Objects with an open alert about an unused number.
    pub unfound: Rows,
    /// Each fact, since when it was due, and since when it is from now on.
    pub done: Arg,
    /// Every fact could be opened.
    pub is_whole: bool,
    /// A crowd was read for a tenth as many changed facts, or fewer.
    pub is_dear: bool,
}

impl Verdict {
    /// Says whether a fact is done. Nothing is filed behind another verdict: that may be of later facts, and this one would undo it
    /// with nothing left due.
    pub async fn file(self, store: &Store) -> Result<bool, Error> {
        let mut tx = store.begin().await?;
        if tx.execute(&format!("{NEXT_TURN} WHERE identity_turn.turn = $1"), &[self.turn.into()]).await? == 0 {
            return Ok(false);
        }
        alert::outdate(&mut tx, self.reopened.iter().collect()).await?;
        alert::file(&mut tx, &self.alerts).await?;
        alert::gone(&mut tx, &self.gone).await?;
        alert::end_unfound(&mut tx, self.unfound).await?;
        let unless = if tx.backend() == Backend::Postgres { UNLESS_HELD } else { "" };
        let marked = tx.execute(&format!("{DONE}{unless}"), &[self.done]).await?;
        tx.commit().await?;
        Ok(marked > 0)
    }
}
