//! [`Spellings`]: one account with hyphens or spaces and without.
//!
//! A link has the hash of an account as it was written, and the router notes of each spelling which account it is. Rules see the
//! hash of the bare number. So what was stored before a spelling was noted goes with it, all at once, and nothing is ever parted.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::unit::Link;
use store::{Arg, Error, Store};

const ACCOUNT: &str = "account";

/// Links of accounts as they were written, each with that of the bare number.
#[derive(Debug, Default)]
pub(super) struct Spellings(FxHashMap<Link, Link>);

impl Spellings {
    /// Those that are among these links.
    pub(super) async fn among(store: &Store, links: &[&Link]) -> Result<Self, Error> {
        Self::read(store, "SELECT written, bare FROM fact_account WHERE written IN (SELECT value ->> 0 FROM {rows})", links).await
    }

    /// All of these bare numbers.
    pub(super) async fn of(store: &Store, links: &[&Link]) -> Result<Self, Error> {
        Self::read(store, "SELECT written, bare FROM fact_account WHERE bare IN (SELECT value ->> 0 FROM {rows})", links).await
    }

    async fn read(store: &Store, sql: &str, links: &[&Link]) -> Result<Self, Error> {
        let accounts: BTreeSet<&String> = links.iter().filter(|link| link.0 == ACCOUNT).map(|link| &link.1).collect();
        if accounts.is_empty() {
            return Ok(Self::default());
        }
        let rows = store.read(sql, &[Arg::rows(accounts)]).await?;
        Ok(Self(rows.iter().map(|row| ((ACCOUNT.to_owned(), row.text(0)), (ACCOUNT.to_owned(), row.text(1)))).collect()))
    }

    pub(super) fn written(&self) -> impl Iterator<Item = &Link> {
        self.0.keys()
    }

    /// The link as rules see it.
    pub(super) fn bare(&self, link: Link) -> Link {
        self.0.get(&link).cloned().unwrap_or(link)
    }
}
