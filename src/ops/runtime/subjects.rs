//! Synchronises the subject schemes of this process with those in the database.

use crate::agreement_terms;
use db::{Error, Store};
use model::agreements::{
    Agreements,
    subjects::{Scheme, Schemes},
};
use settings::keys::Keys;

/// Returns the subject schemes (whether a partner receives source keys or pseudonyms) from the database, by partner and
/// dataset. First stores a scheme for each pair that has none yet.
pub(super) async fn sync(store: &Store, keys: &Keys, agreements: &Agreements) -> Result<Schemes, Error> {
    let stored = versions::repository::partners::all(store).await?;
    let has_default = |slug: &&str| stored.contains_key(&((*slug).to_owned(), String::new()));
    let upgraded: Vec<&str> = agreements.partners().iter().map(|partner| partner.slug.as_str()).filter(has_default).collect();
    let mut missing = agreements.schemes().clone();
    if !upgraded.is_empty() {
        // Such a partner may also hold records under agreements that have left its file.
        for (partner, terms) in agreement_terms::all_terms_ever(store, keys, agreements).await? {
            if upgraded.contains(&partner.as_str()) {
                missing.insert((partner, terms["dataset"].as_str().unwrap_or_default().to_owned()), Scheme::Source);
            }
        }
    }
    missing.retain(|pair, _| !pair.1.is_empty() && !stored.contains_key(pair));
    if missing.is_empty() && upgraded.is_empty() {
        return Ok(stored);
    }
    versions::repository::partners::add(store, &missing, &upgraded).await?;
    versions::repository::partners::all(store).await
}
