//! Packs that no longer open. One is noted as holding no records: what the fence still places in it is then kept anew when its
//! source says it again, as what is known by a hash only. Until the last of them has come, no back-fill is complete.

use serde_json::{Value, json};

use super::hold;
use crate::{Error, Store};

/// Notes a pack as damaged. Its body stays.
///
/// # Errors
/// The store failed.
pub async fn note_damaged(store: &Store, pack: i64) -> Result<(), Error> {
    store.write("UPDATE latest SET records = 0 WHERE pack = $1", &[pack.into()]).await.map(drop)
}

/// Removes the damaged packs in which no latest version lies any more. Not while a back-fill is under way: what was kept anew lies
/// beyond its end, and only the pack tells it that something is missing.
///
/// # Errors
/// The store failed; nothing was changed.
pub async fn remove_replaced(store: &Store) -> Result<(), Error> {
    let damaged = store.read("SELECT pack FROM latest WHERE records = 0", &[]).await?;
    if damaged.is_empty() {
        return Ok(());
    }
    // It reads the whole fence, so no writer shall wait for it; nothing is ever placed in an old pack.
    let rows: Value = damaged.iter().map(|row| json!([row.int(0)])).collect();
    let sql = "SELECT DISTINCT pack FROM fence WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows})";
    let needed: Vec<i64> = store.read(sql, &[(&rows).into()]).await?.iter().map(|row| row.int(0)).collect();
    let rows: Value =
        damaged.iter().map(|row| row.int(0)).filter(|pack| !needed.contains(pack)).map(|pack| json!([pack])).collect();
    let mut tx = store.begin().await?;
    hold(&mut tx).await?;
    let sql = "DELETE FROM latest WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) \
               AND NOT EXISTS (SELECT 1 FROM backfill WHERE state = 'open' AND last > 0)";
    tx.execute(sql, &[(&rows).into()]).await?;
    tx.commit().await
}
