//! Links between facts: a shared household, case, account or certificate.
//!
//! A link that joins more than [`MAX_LINKED_PERSONS`] persons is ignored, because the account of a village or care home says nothing about
//! any one of them. An allowance stays linked to its former accounts, since past payments went there.
//!
//! A stored link has the hash of an account as it was written, and the router records the bare number of each hyphenated
//! spelling. This module always uses the bare number, so links stored before a spelling was recorded all switch together and
//! none is separated.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::{FxHashMap, FxHashSet};

use super::FactGraph;
use crate::{repository, unit::Link};
use db::{Error, Store};
use versions::repository::facts::{self, LinkedObject};

/// Maximum number of persons that one household, case, account or certificate may link.
const MAX_LINKED_PERSONS: u32 = 40;
/// The records of a link with at most this many are loaded at once, and its persons are counted in memory. The database
/// counts the persons of other links first.
const FEW_OBJECTS: i64 = 64;

impl FactGraph {
    /// Loads the records that share each of `links`. Skips links that are already loaded. A link shared by more than
    /// `MAX_LINKED_PERSONS` persons gets an empty list.
    pub(super) async fn load_links(&mut self, links: &BTreeSet<Link>) -> Result<(), Error> {
        let links: BTreeSet<&Link> = links.iter().filter(|link| !self.linked.contains_key(*link)).collect();
        if links.is_empty() {
            return Ok(());
        }
        let spellings = spellings(&self.store, &links).await?;
        let bare = |link: &Link| spellings.get(link).unwrap_or(link).clone();
        let mut undecided: BTreeSet<&Link> = links.iter().copied().chain(spellings.keys()).collect();
        let mut members = self.load_members(&undecided, Some(FEW_OBJECTS)).await?;
        members.retain(|_, rows| self.names_few_persons(rows));
        undecided.retain(|link| !members.contains_key(*link));
        if !undecided.is_empty() {
            let small = repository::small_links(&self.store, &undecided, MAX_LINKED_PERSONS.into()).await?;
            // An account with too many persons is ignored in all its spellings.
            self.ignored_links.extend(undecided.iter().copied().filter(|link| !small.contains(*link)).map(bare));
            undecided.retain(|link| !self.ignored_links.contains(&bare(link)));
            members.extend(self.load_members(&undecided, None).await?);
        }
        self.linked.extend(links.iter().map(|link| ((*link).clone(), Vec::new())));
        for (link, rows) in members {
            let link = bare(&link);
            if !self.ignored_links.contains(&link) {
                let ids = self.linked.entry(link).or_default();
                ids.extend(rows.into_iter().filter(|row| row.is_linked).map(|row| row.object_id));
                ids.sort_unstable();
            }
        }
        Ok(())
    }

    /// Loads the records that have or had each of `links`. Omits the links that have no records or more than `max_objects`.
    async fn load_members(
        &mut self,
        links: &BTreeSet<&Link>,
        max_objects: Option<i64>,
    ) -> Result<BTreeMap<Link, Vec<LinkedObject>>, Error> {
        let mut members: BTreeMap<Link, Vec<LinkedObject>> = BTreeMap::new();
        if links.is_empty() {
            return Ok(members);
        }
        let rows = facts::objects_with_links(&self.store, links, max_objects).await?;
        // The records with an ended link are needed only to count persons.
        let needed = rows.iter().filter(|(_, row)| row.is_linked || max_objects.is_some());
        let ids: BTreeSet<String> = needed.map(|(_, row)| row.object_id.clone()).collect();
        self.load_objects(ids).await?;
        for (link, row) in rows {
            members.entry(link).or_default().push(row);
        }
        Ok(members)
    }

    /// Returns whether these loaded records name or once named at most `MAX_LINKED_PERSONS` persons.
    fn names_few_persons(&self, members: &[LinkedObject]) -> bool {
        let persons: FxHashSet<&String> = members.iter().flat_map(|row| self.objects[&row.object_id].all_persons()).collect();
        persons.len() <= MAX_LINKED_PERSONS as usize
    }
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
