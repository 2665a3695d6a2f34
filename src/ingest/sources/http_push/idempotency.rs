//! The table `push_seen`, which stores the ids of accepted deliveries for idempotency.

use db::{Error, Store};
use model::{clock, event::System};

/// Returns the body digest of an accepted delivery, or `None` if its id is unknown.
pub async fn stored_digest(store: &Store, system: &System, object: &str, delivery: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT digest FROM push_seen WHERE system = $1 AND object = $2 AND delivery = $3";
    let rows = store.read(sql, &[system.as_str().into(), object.into(), delivery.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// Records an accepted delivery. Maintenance deletes it after 30 days, after which the router's deduplication recognizes the
/// content.
pub async fn add(store: &Store, system: &System, object: &str, delivery: &str, digest: &str) -> Result<(), Error> {
    let sql = "INSERT INTO push_seen (system, object, delivery, digest, at) VALUES ($1, $2, $3, $4, $5) \
               ON CONFLICT (system, object, delivery) DO NOTHING";
    let args = [system.as_str().into(), object.into(), delivery.into(), digest.into(), clock::millis().into()];
    store.write(sql, &args).await.map(|_| ())
}
