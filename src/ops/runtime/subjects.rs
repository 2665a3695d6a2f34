//! Synchronises the subject schemes of this process with those in the database.

use std::{sync::Arc, time::Duration};

use super::{Hub, agreement_audit};
use backfill::rekey;
use db::{Error, Store};
use model::agreements::{
    Agreements,
    subjects::{Scheme, Schemes},
};
use settings::keys::Keys;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the stored subject schemes, after adding those of new partners and datasets.
pub(super) async fn sync(store: &Store, keys: &Keys, agreements: &Agreements) -> Result<Schemes, Error> {
    let stored = versions::subjects::all(store).await?;
    let has_default = |slug: &&str| stored.contains_key(&((*slug).to_owned(), String::new()));
    let upgraded: Vec<&str> = agreements.partners().iter().map(|partner| partner.slug.as_str()).filter(has_default).collect();
    let mut missing = agreements.schemes().clone();
    if !upgraded.is_empty() {
        // Such a partner may also hold records under agreements that have left its file.
        for (partner, terms) in agreement_audit::all_terms_ever(store, keys, agreements).await? {
            if upgraded.contains(&partner.as_str()) {
                missing.insert((partner, terms["dataset"].as_str().unwrap_or_default().to_owned()), Scheme::Source);
            }
        }
    }
    missing.retain(|pair, _| !pair.1.is_empty() && !stored.contains_key(pair));
    if missing.is_empty() && upgraded.is_empty() {
        return Ok(stored);
    }
    versions::subjects::add(store, &missing, &upgraded).await?;
    versions::subjects::all(store).await
}

/// Waits until the database has a different scheme than this process uses, and returns the hub with the stored schemes.
pub(super) async fn changed(hub: Arc<Hub>) -> Arc<Hub> {
    loop {
        match Box::pin(sync(&hub.store, &hub.keys, &hub.agreements)).await {
            Ok(stored) if differs(hub.agreements.schemes(), &stored) => {
                let agreements = Arc::new(Agreements::clone(&hub.agreements).with_schemes(stored));
                let mut reloaded =
                    hub.with_definitions(hub.config.clone(), Arc::clone(&hub.registry), agreements, hub.adapters.clone());
                rekey::announce(&mut reloaded.process, reloaded.agreements.schemes());
                return Arc::new(reloaded);
            }
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "the subject schemes could not be read; retrying"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether the stored schemes require a restart of the roles. Rows for partners unknown to this process do not,
/// unless they are `Moving`, on which all routers must agree.
fn differs(used: &Schemes, stored: &Schemes) -> bool {
    stored.iter().any(|(pair, scheme)| used.get(pair).map_or(*scheme == Scheme::Moving, |used| used != scheme))
}
