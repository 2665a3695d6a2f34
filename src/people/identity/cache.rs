//! Bounded memory of committed links, in front of the store.
//!
//! An entry is a hint: another router or a human may have merged or split its person meanwhile, so every batch asks the
//! store whose the cached records are (one indexed look-up). What a decision changes beside that, such as a doubt that is
//! settled, is noticed when the entry's time is up.

use std::{sync::Arc, time::Duration};

use moka::sync::Cache;

use super::standard::{Said, Standard};
use base::envelope::PersonKey;

/// Longest that an entry is believed after it was written.
const TRUST: Duration = Duration::from_secs(60);

/// What a record was resolved to.
#[derive(Clone)]
pub(super) struct Link {
    /// Under which the record is filed.
    pub(super) id: String,
    pub(super) key: PersonKey,
    /// Doubts, as they stand beside the link.
    pub(super) remarks: String,
    /// All that the record says.
    pub(super) said: Arc<Said>,
}

pub(super) struct LinkCache(Cache<u128, Link>);

impl LinkCache {
    /// So many records; about 600 bytes each.
    pub(super) fn new(capacity: u64) -> Self {
        Self(Cache::builder().max_capacity(capacity).time_to_live(TRUST).build())
    }

    /// The link, if the record says nothing new: nothing to write, nothing to compare.
    pub(super) fn find(&self, asked: &Standard) -> Option<Link> {
        let covers = |link: &Link| link.said.covers(&asked.said);
        asked.ids().into_iter().find_map(|id| self.0.get(&short(id)).filter(covers))
    }

    /// Remembers a committed link.
    pub(super) fn put(&self, link: Link) {
        self.0.insert(short(&link.id), link);
    }

    /// Records went to other persons: rare enough to begin anew.
    pub(super) fn clear(&self) {
        self.0.invalidate_all();
    }

    pub(super) fn forget(&self, link: &Link) {
        self.0.invalidate(&short(&link.id));
    }
}

/// The first half of a hash in hex: enough to tell any two apart.
pub(super) fn short(hash: &str) -> u128 {
    hash.get(..32).and_then(|half| u128::from_str_radix(half, 16).ok()).unwrap_or_default()
}
