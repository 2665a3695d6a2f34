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
    places: BTreeMap<RowHash, u32>,
}

impl DuplicateCounter {
    pub fn new(columns: Vec<String>) -> Self {
        Self { columns, counts: BTreeMap::new(), places: BTreeMap::new() }
    }

    /// Returns the metadata for the next row. `twin` is the number of earlier distinct rows with the same values, and is
    /// omitted if 0.
    pub fn facts(&mut self, data: &RowData) -> RowMetadata {
        let place = if self.columns.is_empty() { 0 } else { self.ordinal_of(data) };
        if place == 0 { empty_metadata() } else { json!({ "twin": place }).into() }
    }

    fn ordinal_of(&mut self, data: &RowData) -> u32 {
        let whole = data.cells().map(|cells| hash_values(cells.texts().iter())).unwrap_or_default();
        if let Some(place) = self.places.get(&whole) {
            return *place;
        }
        let shared = hash_values(self.columns.iter().map(|column| data.text(column)));
        let place = self.counts.get(&shared).copied().unwrap_or_default();
        let has_room = self.places.len() < MAX_TRACKED_ROWS;
        if has_room {
            self.places.insert(whole, place);
        }
        if has_room || place > 0 {
            self.counts.insert(shared, place.saturating_add(1));
        }
        place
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
