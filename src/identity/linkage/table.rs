//! A compact hash table from blocking keys to `u32` entries. A lookup reads one memory location, and the table grows
//! incrementally.
//!
//! A province has tens of millions of keys. A table that doubles briefly needs three times its memory, so this one has shards
//! that grow independently. It stores only 38 bits of each key. A collision is harmless, because it only adds a candidate to
//! compare. Keys are stored in order, so a lookup for a missing key ends early even in a full shard.

/// The entry value that marks an empty slot.
pub const EMPTY_ENTRY: u32 = u32::MAX;
/// Number of shards in a table.
pub const SHARDS: usize = 64;
/// Minimum number of buckets that a shard grows by, and the spare capacity after its last bucket.
const STEP: usize = 32;

/// The low 32 bits of a key and its entry. The slot is free while the entry is [`EMPTY_ENTRY`].
#[derive(Debug, Clone, Copy)]
struct Slot {
    low: u32,
    entry: u32,
}

/// A free slot. No key is greater, so a search stops here.
const FREE: Slot = Slot { low: u32::MAX, entry: EMPTY_ENTRY };

/// A sharded hash table from 64-bit keys to `u32` entries, such as person numbers. Keys must already be hashes.
#[derive(Debug)]
pub struct Table([Shard; SHARDS]);

#[derive(Debug)]
struct Shard {
    /// The slots, with linear probing: a key is at or after its bucket, with no free slot in between. The last slot is always
    /// free.
    slots: Vec<Slot>,
    buckets: usize,
    filled: usize,
}

impl Default for Table {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Shard { slots: vec![FREE], buckets: 0, filled: 0 }))
    }
}

impl Table {
    /// Returns the value stored under `key` in this hash table, or [`EMPTY_ENTRY`] if the key is absent.
    pub fn get(&self, key: u64) -> &u32 {
        let (shard, low) = split(key);
        let slot = &self.0[shard].slots[self.0[shard].slot_index(low)];
        if slot.low == low { &slot.entry } else { &EMPTY_ENTRY }
    }

    /// Prefetches the buckets of these keys, so that the cache misses overlap.
    pub fn prefetch(&self, keys: &[u64]) {
        let buckets = keys.iter().map(|key| split(*key)).map(|(shard, low)| self.0[shard].slots[self.0[shard].bucket(low)]);
        std::hint::black_box(buckets.fold(0, |sum, slot| sum ^ slot.low));
    }

    /// Returns a mutable reference to the value stored under `key` in this hash table. An absent key is inserted with the value
    /// [`EMPTY_ENTRY`], which the caller must replace.
    pub fn entry(&mut self, key: u64) -> &mut u32 {
        let (shard, low) = split(key);
        let shard = &mut self.0[shard];
        if shard.filled * 7 >= shard.buckets * 6 {
            shard.grow();
        }
        let index = shard.slot_index(low);
        if shard.slots[index].low != low || shard.slots[index].entry == EMPTY_ENTRY {
            shard.insert(index, low);
        }
        &mut shard.slots[index].entry
    }

    /// Iterates over all entries in arbitrary order.
    pub fn entries(&self) -> impl Iterator<Item = &u32> {
        self.0.iter().flat_map(|shard| &shard.slots).map(|slot| &slot.entry).filter(|entry| **entry != EMPTY_ENTRY)
    }

    /// Iterates over the keys of one shard in ascending order, with their entries. The keys have only the bits that the table
    /// stores.
    pub fn shard(&self, shard: usize) -> impl Iterator<Item = (u64, &u32)> {
        let filled = self.0[shard].slots.iter().filter(|slot| slot.entry != EMPTY_ENTRY);
        filled.map(move |slot| (((shard as u64) << 32) | u64::from(slot.low), &slot.entry))
    }

    /// Grows a shard until it has room for this many keys. Without that, keys that arrive in ascending order would all fall
    /// into the first buckets.
    pub fn reserve(&mut self, shard: usize, keys: usize) {
        let shard = &mut self.0[shard];
        while keys * 7 > shard.buckets * 6 {
            shard.grow();
        }
    }

    pub fn bytes(&self) -> usize {
        self.0.iter().map(|shard| size_of_val(shard.slots.as_slice())).sum()
    }
}

fn split(key: u64) -> (usize, u32) {
    ((key >> 32) as usize % SHARDS, key as u32)
}

impl Shard {
    fn bucket(&self, low: u32) -> usize {
        ((u64::from(low) * self.buckets as u64) >> 32) as usize
    }

    /// Returns the index of the slot in this shard that holds a key, or where it would be inserted. `low` is the 32-bit part of
    /// the key that the shard stores.
    fn slot_index(&self, low: u32) -> usize {
        let bucket = self.bucket(low);
        bucket + self.slots[bucket..].iter().take_while(|slot| slot.low < low).count()
    }

    /// Inserts a key at `index`, shifting greater keys up to the next free slot.
    fn insert(&mut self, index: usize, low: u32) {
        let free = index + self.slots[index..].iter().take_while(|slot| slot.entry != EMPTY_ENTRY).count();
        if free + 1 == self.slots.len() {
            self.slots.push(FREE);
        }
        self.slots.copy_within(index..free, index + 1);
        self.slots[index] = Slot { low, entry: EMPTY_ENTRY };
        self.filled += 1;
    }

    fn grow(&mut self) {
        let more = STEP.max(self.buckets / 4);
        self.buckets += more;
        // No key moves closer to the end, so this size is enough.
        let mut slots = Vec::with_capacity(self.slots.len() + more + STEP);
        slots.resize(self.slots.len() + more, FREE);
        // Branch-free, because the branch would be unpredictable: a copied free slot is overwritten by the next key.
        let mut next = 0;
        for slot in &self.slots {
            let is_filled = usize::from(slot.entry != EMPTY_ENTRY);
            next = next.max(self.bucket(slot.low) * is_filled);
            slots[next] = *slot;
            next += is_filled;
        }
        self.slots = slots;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linkage::value::hash;

    #[test]
    fn finds_every_inserted_key() {
        let mut table = Table::default();
        for round in 0..2 {
            for number in 0_u32..5_000 {
                let previous = std::mem::replace(table.entry(hash(&number)), number + round);
                assert_eq!(previous, if round == 0 { EMPTY_ENTRY } else { number });
            }
        }
        assert!((0_u32..5_000).all(|number| *table.get(hash(&number)) == number + 1));
        assert!((5_000_u32..9_000).all(|number| *table.get(hash(&number)) == EMPTY_ENTRY));
        assert_eq!(table.entries().count(), 5_000);
    }

    #[test]
    fn colliding_keys_are_stored_in_adjacent_slots() {
        let mut table = Table::default();
        // Covers the smallest and greatest keys, and more keys in the last bucket than there are spare slots after it.
        let keys: Vec<u64> = (0..9).chain((1..100).map(|below| (1 << 32) - below)).collect();
        for (key, person) in keys.iter().zip(0..) {
            assert_eq!(*table.get(*key), EMPTY_ENTRY);
            *table.entry(*key) = person;
        }
        assert!(keys.iter().zip(0..).all(|(key, person)| *table.get(*key) == person));
        assert_eq!(*table.get(63), EMPTY_ENTRY);
    }

    #[test]
    fn uses_at_most_11_bytes_per_key_at_every_size() {
        let mut table = Table::default();
        for number in 1_u32..200_000 {
            *table.entry(hash(&number)) = number;
            let each = table.bytes() / number as usize;
            assert!(number < 5_000 || each <= 11, "{each} bytes per key with {number} keys");
        }
    }
}
