//! Links between facts: a shared household, case, account or certificate.
//!
//! A link that joins more than [`MAX_LINKED_PERSONS`] persons is ignored, because the account of a village or care home says nothing about
//! any one of them. An allowance stays linked to its former accounts, since past payments went there.
//!
//! A stored link has the hash of an account as it was written, and the router records the bare number of each hyphenated
//! spelling. This module always uses the bare number, so links stored before a spelling was recorded all switch together and
//! none is separated.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use crate::{
    repository,
    unit::{Link, LinkedObjects},
};
use db::{Error, Store};
use versions::repository::facts;

/// Maximum number of persons that one household, case, account or certificate may link.
const MAX_LINKED_PERSONS: i64 = 40;

/// The households, cases, accounts and certificates that records refer to, by record ID.
#[derive(Default)]
pub(super) struct Links {
    pub all: FxHashMap<String, Vec<Link>>,
    /// The links in `all` that their record no longer states.
    pub former: FxHashMap<String, Vec<Link>>,
}

impl Links {
    /// Loads into `self` the links (households, cases, accounts and certificates) of the records with the IDs in `objects`.
    /// With `with_gone`, it also loads the links that these records had in the past.
    pub(super) async fn read(
        &mut self,
        store: &Store,
        objects: impl IntoIterator<Item = &String>,
        with_gone: bool,
    ) -> Result<(), Error> {
        let mut rows = facts::links_of_objects(store, objects.into_iter().collect(), with_gone).await?;
        // Sort, because link order determines the order of evidence, which must not depend on the database's storage order.
        rows.sort_unstable();
        rows.dedup_by(|one, other| (&one.object_id, &one.kind, &one.value) == (&other.object_id, &other.kind, &other.value));
        for row in rows {
            let link = (row.kind, row.value);
            if row.is_former {
                self.former.entry(row.object_id.clone()).or_default().push(link.clone());
            }
            self.all.entry(row.object_id).or_default().push(link);
        }
        Ok(())
    }
}

/// Loads into `linked` the IDs of the records that share each link (a household, case, account or certificate). Skips links
/// that are already loaded. A link shared by more than `MAX_LINKED_PERSONS` persons gets an empty list.
pub(super) async fn load_linked_objects(
    store: &Store,
    links: impl IntoIterator<Item = &Link>,
    linked: &mut LinkedObjects,
) -> Result<(), Error> {
    let links: BTreeSet<&Link> = links.into_iter().filter(|link| !linked.contains_key(*link)).collect();
    if links.is_empty() {
        return Ok(());
    }
    let spellings = spellings(store, &links).await?;
    let bare = |link: &Link| spellings.get(link).unwrap_or(link).clone();
    let candidates: BTreeSet<&Link> = links.iter().copied().chain(spellings.keys()).collect();
    let mut small = repository::small_links(store, &candidates, MAX_LINKED_PERSONS).await?;
    // An account with too many persons is ignored in all its spellings.
    let large: BTreeSet<Link> = candidates.into_iter().filter(|link| !small.contains(*link)).map(bare).collect();
    small.retain(|link| !large.contains(&bare(link)));
    linked.extend(links.into_iter().map(|link| (link.clone(), Vec::new())));
    let mut rows = facts::objects_with_links(store, &small).await?;
    rows.sort_unstable_by(|one, other| one.object_id.cmp(&other.object_id));
    for row in rows {
        linked.entry(bare(&(row.kind, row.value))).or_default().push(row.object_id);
    }
    Ok(())
}

/// Maps each known hyphenated spelling of the bank accounts in `links` to the link of the same account number without hyphens.
async fn spellings(store: &Store, links: &BTreeSet<&Link>) -> Result<FxHashMap<Link, Link>, Error> {
    let accounts: Vec<&String> = links.iter().filter(|link| link.0 == "account").map(|link| &link.1).collect();
    if accounts.is_empty() {
        return Ok(FxHashMap::default());
    }
    let found = facts::account_spellings(store, &accounts).await?;
    Ok(found.into_iter().map(|one| (("account".to_owned(), one.written), ("account".to_owned(), one.bare))).collect())
}
