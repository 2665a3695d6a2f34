//! Numbers rows that can be distinguished only by their order, such as two households whose heads have the same name.

use std::collections::BTreeMap;

use md5::{Digest, Md5};
use serde_json::json;

use mapping::data::{RowData, RowMetadata, empty_metadata};
use model::china::text::nfkc;

/// Maximum number of distinct rows remembered per file (about 70 MB).
const MAX_TRACKED_ROWS: usize = 1_000_000;

type RowHash = [u8; 16];

/// Assigns ordinals to distinct rows of a file that have equal values in the configured columns.
pub(super) struct DuplicateCounter {
    columns: Vec<String>,
    /// The number of distinct rows so far, by hash of the configured columns.
    counts: BTreeMap<RowHash, u32>,
    /// The ordinal of each row, by hash of the whole row. An exact repeat of a row gets the same ordinal.
    ordinals: BTreeMap<RowHash, u32>,
}

impl DuplicateCounter {
    pub fn new(columns: Vec<String>) -> Self {
        Self { columns, counts: BTreeMap::new(), ordinals: BTreeMap::new() }
    }

    /// Numbers CSV rows that have the same values in the configured columns, and returns this row's number as metadata:
    /// `{"twin": n}`, where `n` counts the earlier distinct rows with those values. The metadata is empty for the first such
    /// row, or if no columns are configured.
    pub fn metadata(&mut self, data: &RowData) -> RowMetadata {
        let ordinal = if self.columns.is_empty() { 0 } else { self.ordinal_of(data) };
        if ordinal == 0 { empty_metadata() } else { json!({ "twin": ordinal }).into() }
    }

    fn ordinal_of(&mut self, data: &RowData) -> u32 {
        let row_hash = data.cells().map(|cells| hash_values(cells.texts().iter())).unwrap_or_default();
        if let Some(ordinal) = self.ordinals.get(&row_hash) {
            return *ordinal;
        }
        let key_hash = hash_values(self.columns.iter().map(|column| data.text(column)));
        let ordinal = self.counts.get(&key_hash).copied().unwrap_or_default();
        let has_room = self.ordinals.len() < MAX_TRACKED_ROWS;
        if has_room {
            self.ordinals.insert(row_hash, ordinal);
        }
        if has_room || ordinal > 0 {
            self.counts.insert(key_hash, ordinal.saturating_add(1));
        }
        ordinal
    }
}

fn hash_values<'a>(texts: impl Iterator<Item = Option<&'a str>>) -> RowHash {
    let mut hash = Md5::new();
    for text in texts {
        hash.update(nfkc(text.unwrap_or_default()).as_bytes());
        hash.update(b"\0");
    }
    hash.finalize().into()
}
