//! Partners that still receive keys which reveal values that their agreements withhold.

use super::{Category::Agreements, Check, Finding, history::query_database};
use backfill::rekey;
use db::{Error, Store};
use errors::Code;
use model::{
    agreements::{partner::Partner, subjects::Schemes},
    clock,
};
use settings::Config;

/// A partner receives the source's keys although its agreements withhold what they contain.
pub const KEYS_LEAK: Code = Code::new(8229);
/// The move of a partner to opaque keys stopped before it was complete.
pub const MOVE_STOPPED: Code = Code::new(8230);

/// Reads whether each partner receives source record keys or pseudonyms, by dataset, without creating or migrating a database.
///
/// # Errors
/// The database cannot be read.
pub async fn stored_schemes(config: &Config) -> Result<Schemes, Error> {
    query_database(&config.store_url(), |store| async move { versions::repository::partners::all(&store).await }).await
}

pub(super) fn check(config: &Config, partners: &[Partner]) -> Check {
    let (url, partners) = (config.store_url(), partners.to_vec());
    Check::with_database(Agreements, "the keys that partners receive", async move {
        query_database(&url, move |store| findings(store, partners)).await
    })
}

async fn findings(store: Store, partners: Vec<Partner>) -> Result<Vec<Finding>, Error> {
    let (schemes, mut findings) = (versions::repository::partners::all(&store).await?, Vec::new());
    for partner in &partners {
        let (slug, leaking) = (&partner.slug, partner.leaking_datasets(&schemes, clock::today()));
        if !leaking.is_empty() {
            let message =
                format!("`{slug}` receives keys of `{}` that reveal what its agreements withhold", leaking.join("`, `"));
            let hint = format!("inform the partner, then run `civilhub partner rekey {slug}`");
            findings.push(Finding::fail(Agreements, KEYS_LEAK, message, hint));
        } else if rekey::has_stopped(&store, &schemes, slug).await? {
            let message =
                format!("the migration of `{slug}` to opaque keys stopped: it still holds records under their old keys");
            findings.push(Finding::warn(Agreements, MOVE_STOPPED, message, format!("run `civilhub partner rekey {slug}` again")));
        }
    }
    Ok(findings)
}
