//! Stores partners' deliveries in the database, encrypted. Those of a large batch are compressed together into packs.
//!
//! Each delivery has a row. The last row of a pack holds the data, and the others refer to it. Rows are cleared in order or
//! all at once, so a pack outlives all references to it.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::IgnoredAny;

use crate::repository::partners::{StoredCopy, stored_copies};
use db::{
    Error, Store,
    pack::{Pack, pack_chunks},
    process,
};
use settings::keys::Keys;

pub use crate::repository::partners::DeliveryTable;

/// The maximum number of deliveries per pack (a compressed, encrypted block). `MIN_PER_PACK` is the minimum.
const MAX_PER_PACK: usize = 64;
const MIN_PER_PACK: usize = 16;
/// The number of packs read per query.
const PACKS_PER_QUERY: usize = 32;
/// The prefix of a reference to the row that holds the pack. Neither base64 nor JSON starts with it.
const PACK_REFERENCE_PREFIX: char = '@';

/// Encrypts `(id, body)` deliveries and returns the `body` column value for each, in order. A large batch is compressed in
/// groups. The last row of a group then holds all its bodies, and the other rows hold a reference to that row's id.
///
/// # Errors
/// Compression ran out of memory.
pub fn encrypt_bodies(keys: &Keys, deliveries: &[(&str, &[u8])]) -> Result<Vec<String>, Error> {
    let mut bodies = Vec::with_capacity(deliveries.len());
    for chunk in pack_chunks(deliveries, MAX_PER_PACK, |(_, body)| body.len()) {
        match chunk {
            [others @ .., (last, _)] if chunk.len() >= MIN_PER_PACK => {
                let pack = Pack::of(chunk.iter().flat_map(|(id, body)| [id.as_bytes(), body]))?;
                bodies.extend(std::iter::repeat_n(format!("{PACK_REFERENCE_PREFIX}{last}"), others.len()));
                bodies.push(keys.seal(&pack.compressed()?));
            }
            _ => bodies.extend(chunk.iter().map(|(_, body)| keys.seal(body))),
        }
    }
    Ok(bodies)
}

impl DeliveryTable {
    /// Reads and decrypts the deliveries with these ids, omitting missing and damaged ones.
    ///
    /// # Errors
    /// The database failed, or a delivery may have been encrypted with other keys.
    pub async fn read(self, store: &Store, keys: &Keys, ids: &[&str]) -> Result<BTreeMap<String, Vec<u8>>, Error> {
        let mut decryptor =
            DeliveryDecryptor { keys, wanted: ids.iter().copied().collect(), found: BTreeMap::new(), undecryptable_at: None };
        let rows = stored_copies(store, self, ids).await?;
        for row in &rows {
            decryptor.take(row);
        }
        let remaining = rows.iter().filter(|row| !decryptor.found.contains_key(row.delivery_id()));
        let holders: BTreeSet<&str> = remaining.filter_map(|row| row.body().strip_prefix(PACK_REFERENCE_PREFIX)).collect();
        for holders in Vec::from_iter(holders).chunks(PACKS_PER_QUERY) {
            for row in stored_copies(store, self, holders).await? {
                decryptor.take(&row);
            }
        }
        if let Some(at) = decryptor.undecryptable_at {
            if !process::is_damaged(&process::list(store).await?, &process::digest_of(keys), at) {
                return Err(db::sealed::decryption_error());
            }
            tracing::warn!(code = %db::sealed::UNDECRYPTABLE, "skipping a damaged stored delivery");
        }
        // A pack still contains deliveries whose rows have been cleared, so filter by the rows.
        Ok(rows.iter().filter_map(|row| decryptor.found.remove_entry(row.delivery_id())).collect())
    }
}

struct DeliveryDecryptor<'a> {
    keys: &'a Keys,
    wanted: BTreeSet<&'a str>,
    found: BTreeMap<String, Vec<u8>>,
    /// The write time of the newest row that could not be decrypted.
    undecryptable_at: Option<i64>,
}

impl DeliveryDecryptor<'_> {
    /// Decrypts a stored row, which holds one delivery or several compressed together, and adds the wanted ones to `found`. If
    /// decryption fails, notes the row's write time in `undecryptable_at`.
    fn take(&mut self, row: &StoredCopy) {
        let opened = match row.body() {
            body if body.starts_with(PACK_REFERENCE_PREFIX) => return,
            // Format 1 stored the body unencrypted.
            body if body.starts_with('{') => serde_json::from_str::<IgnoredAny>(body).is_ok().then(|| body.as_bytes().to_vec()),
            body => self.keys.open(body),
        };
        let Some(opened) = opened else {
            self.undecryptable_at = self.undecryptable_at.max(Some(row.at()));
            return;
        };
        let Some(pack) = Pack::open(&opened) else {
            self.found.insert(row.delivery_id().to_owned(), opened);
            return;
        };
        for [id, body] in pack.texts().unwrap_or_default().as_chunks().0 {
            let id = str::from_utf8(id).ok().filter(|id| self.wanted.contains(id));
            self.found.extend(id.map(|id| (id.to_owned(), body.to_vec())));
        }
    }
}
