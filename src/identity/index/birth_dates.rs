//! Reads persons' birth dates from their golden records, for supervision rules that depend on age.

use rustc_hash::FxHashMap;
use time::Date;

use super::{IdentityKeys, golden};
use crate::repository;
use db::{Error, Store};
use model::{china::resident_id::ResidentId, clock};

/// Returns the birth dates of the persons with these keys. Persons without a known birth date are omitted.
///
/// # Errors
/// The database failed.
pub async fn of(store: &Store, keys: &IdentityKeys, persons: &[&str]) -> Result<FxHashMap<String, Date>, Error> {
    let profiles = repository::profiles(store, persons).await?;
    Ok(profiles.into_iter().filter_map(|profile| Some((profile.key, birth_date(keys, &profile.sealed)?))).collect())
}

/// Returns up to `limit` persons with keys above `after`, in key order, each with their birth date if it is known.
///
/// # Errors
/// The database failed.
pub async fn page(store: &Store, keys: &IdentityKeys, after: &str, limit: i64) -> Result<Vec<(String, Option<Date>)>, Error> {
    let profiles = repository::active_profiles_after(store, after, limit).await?;
    Ok(profiles.into_iter().map(|profile| (profile.key, birth_date(keys, &profile.sealed))).collect())
}

/// Prefers the date in a valid ID number, because benefits are granted by it.
fn birth_date(keys: &IdentityKeys, profile: &str) -> Option<Date> {
    let golden = golden::open(keys, profile).ok()?.0;
    let by_number = golden.get("id_number").and_then(|number| ResidentId::parse(&number.value).ok());
    by_number.map(|number| number.birth_date()).or_else(|| clock::parse_day(&golden.get("birth_date")?.value))
}
