//! The prefix of `dataschema` in each partner's events.
//!
//! Partners' programs may use the whole `dataschema` as part of a record's key. The prefix is therefore stored at the first delivery,
//! and afterwards only an operator changes it.

use serde_json::json;

use crate::repository;
pub use crate::repository::{
    resolve_prefix as resolve, stored_prefix as stored, unresolved_prefixes as unresolved, upgraded_partners as upgraded,
};
use db::{Error, Store};
use ledger::actor::Actor;
use model::{agreements::Agreements, event::Attributes};

/// Returns the serializer for events sent to the partner `slug`, which puts the partner's stored URL prefix before each
/// CloudEvents `dataschema`. If none is stored yet, the partner's current schema URL is stored first, so that later setting
/// changes do not affect it.
///
/// # Errors
/// The database failed.
pub async fn attributes(store: &Store, agreements: &Agreements, slug: &str) -> Result<Attributes, Error> {
    let mut prefix = stored(store, slug).await?;
    if prefix.is_none()
        && let Some(partner) = agreements.partner(slug)
    {
        // Another process may have other settings. The first insert wins, and both processes use its value.
        repository::insert_prefix(store, slug, partner.schemas_url.as_str()).await?;
        prefix = stored(store, slug).await?;
    }
    Ok(Attributes::with_prefix(&prefix.unwrap_or_default()))
}

/// Replaces the URL prefix of `dataschema` in a partner's events, and records the change in the audit log. Running processes
/// use it from their next batch of deliveries on.
///
/// # Errors
/// The database failed.
pub async fn set(store: &Store, partner: &str, prefix: &str, by: Actor<'_>) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    repository::set_prefix(&mut tx, partner, prefix).await?;
    by.record_decision(&mut tx, "", json!({ "decision": "dataschema-set", "partner": partner })).await?;
    tx.commit().await
}
