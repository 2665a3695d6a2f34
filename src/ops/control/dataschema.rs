//! The prefix of `dataschema` in each partner's events.
//!
//! Partners' programs may use the whole `dataschema` as part of a record's key. The prefix is therefore stored at the first delivery,
//! and afterwards only an operator changes it.

use serde_json::json;

use db::{Error, Store};
use ledger::actor::Actor;
use model::{agreements::Agreements, event::Attributes};

/// The prefix of a partner that received events before prefixes were stored, until [`resolve`] replaces it.
const UNRESOLVED: &str = "?";

/// The stored prefix of a partner, or `None` if it has received nothing yet.
///
/// # Errors
/// The database failed.
pub async fn stored(store: &Store, partner: &str) -> Result<Option<String>, Error> {
    let rows = store.read("SELECT prefix FROM dataschema_prefix WHERE partner = $1", &[partner.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// The serializer for events that are about to leave for a partner. The first call stores the partner's current schema URL.
///
/// # Errors
/// The database failed.
pub async fn attributes(store: &Store, agreements: &Agreements, slug: &str) -> Result<Attributes, Error> {
    let mut prefix = stored(store, slug).await?;
    if prefix.is_none()
        && let Some(partner) = agreements.partner(slug)
    {
        // Another process may have other settings. The first insert wins, and both processes use its value.
        let sql = "INSERT INTO dataschema_prefix (partner, prefix, upgraded) VALUES ($1, $2, 0) ON CONFLICT DO NOTHING";
        store.write(sql, &[slug.into(), partner.schemas_url.as_str().into()]).await?;
        prefix = stored(store, slug).await?;
    }
    Ok(Attributes::with_prefix(&prefix.unwrap_or_default()))
}

/// Replaces the prefix of a partner, and records the change in the audit log. Running processes use it from their next batch on.
///
/// # Errors
/// The database failed.
pub async fn set(store: &Store, partner: &str, prefix: &str, by: Actor<'_>) -> Result<(), Error> {
    let sql = "INSERT INTO dataschema_prefix (partner, prefix, upgraded) VALUES ($1, $2, 0) \
               ON CONFLICT (partner) DO UPDATE SET prefix = excluded.prefix";
    let mut tx = store.begin().await?;
    tx.execute(sql, &[partner.into(), prefix.into()]).await?;
    by.record_decision(&mut tx, "", json!({ "decision": "dataschema-set", "partner": partner })).await?;
    tx.commit().await
}

/// The partners that received events before the upgrade, and whose prefix has not been stored yet.
///
/// # Errors
/// The database failed.
pub async fn unresolved(store: &Store) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT partner FROM dataschema_prefix WHERE prefix = $1", &[UNRESOLVED.into()]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Stores the prefix of an [`unresolved`] partner, unless another process has already done so.
///
/// # Errors
/// The database failed.
pub async fn resolve(store: &Store, partner: &str, prefix: &str) -> Result<(), Error> {
    let sql = "UPDATE dataschema_prefix SET prefix = $2 WHERE partner = $1 AND prefix = $3";
    store.write(sql, &[partner.into(), prefix.into(), UNRESOLVED.into()]).await.map(drop)
}

/// The partners that have received events whose `dataschema` names the schema that all partners share.
///
/// # Errors
/// The database failed.
pub async fn upgraded(store: &Store) -> Result<Vec<String>, Error> {
    let rows = store.read("SELECT partner FROM dataschema_prefix WHERE upgraded = 1", &[]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}
