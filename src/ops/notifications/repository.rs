//! The table `notification_cursor`.

use std::collections::BTreeMap;

use db::{Error, Store};

/// Returns every cursor by name.
pub(crate) async fn cursors(store: &Store) -> Result<BTreeMap<String, i64>, Error> {
    let rows = store.read("SELECT name, reached FROM notification_cursor", &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

pub(crate) async fn save_cursor(store: &Store, name: &str, reached: i64) -> Result<(), Error> {
    let sql = "INSERT INTO notification_cursor (name, reached) VALUES ($1, $2) \
               ON CONFLICT (name) DO UPDATE SET reached = excluded.reached";
    store.write(sql, &[name.into(), reached.into()]).await.map(drop)
}
