//! Rows of a file that nothing tells apart but their order, such as two households whose heads have one name.

use std::collections::BTreeMap;

use md5::{Digest, Md5};
use serde_json::json;

use base::domain::text::nfkc;
use map::data::{Data, Facts, no_facts};

/// Different rows that are remembered of one file, some 50 MB.
const MOST: usize = 1_000_000;

/// Counts the rows of a file that agree in some columns.
pub(super) struct Twins {
    columns: Vec<String>,
    seen: BTreeMap<[u8; 16], u32>,
}

impl Twins {
    pub fn new(columns: Vec<String>) -> Self {
        Self { columns, seen: BTreeMap::new() }
    }

    /// The facts of the next row: `twin` is how many like it came before, if any did.
    pub fn facts(&mut self, data: &Data) -> Facts {
        if self.columns.is_empty() {
            return no_facts();
        }
        let mut hash = Md5::new();
        for column in &self.columns {
            hash.update(nfkc(data.text(column).unwrap_or_default()).as_bytes());
            hash.update(b"\0");
        }
        let key: [u8; 16] = hash.finalize().into();
        if let Some(before) = self.seen.get_mut(&key) {
            *before += 1;
            return json!({ "twin": *before }).into();
        }
        if self.seen.len() < MOST {
            self.seen.insert(key, 0);
        }
        no_facts()
    }
}
