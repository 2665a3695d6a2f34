//! Persons by key: a hash table of which every look-up reads one place in memory, and which grows a little at a time.
//!
//! A province has tens of millions of keys. A table that doubles would need its room three times over for a moment, so this one is in
//! parts that grow by themselves; and of a key it keeps 38 bits. Keys only bring up who is compared: the few that share these bits
//! bring up somebody more.

/// Stands for nobody.
pub const NOBODY: u32 = u32::MAX;
/// Parts of a table.
const PARTS: usize = 64;
/// Slots of the smallest part.
const LEAST: usize = 8;

/// The low half of a key, and what belongs to it; free while nobody does.
#[derive(Debug, Clone, Copy)]
struct Slot {
    low: u32,
    entry: [u32; 2],
}

const FREE: Slot = Slot { low: 0, entry: [NOBODY; 2] };

/// Two persons, or whatever fits into their place, for each key. Keys are hashes already.
#[derive(Debug)]
pub struct Table([Part; PARTS]);

#[derive(Debug)]
struct Part {
    /// A quarter of them is free at least.
    slots: Vec<Slot>,
    filled: usize,
}

impl Default for Table {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Part { slots: vec![FREE; LEAST], filled: 0 }))
    }
}

impl Table {
    /// What belongs to a key: nobody twice, if it was never seen.
    pub fn get(&self, key: u64) -> &[u32; 2] {
        let (part, low) = split(key);
        let part = &self.0[part];
        &part.slots[part.place(low)].entry
    }

    /// The same, to be changed. Whoever was nobody must be somebody afterwards.
    pub fn entry(&mut self, key: u64) -> &mut [u32; 2] {
        let (part, low) = split(key);
        let part = &mut self.0[part];
        let mut place = part.place(low);
        if part.slots[place].entry[0] == NOBODY {
            part.filled += 1;
            if part.filled * 4 > part.slots.len() * 3 {
                part.grow();
                place = part.place(low);
            }
            part.slots[place].low = low;
        }
        &mut part.slots[place].entry
    }

    /// All entries, in no order.
    pub fn entries(&self) -> impl Iterator<Item = &[u32; 2]> {
        self.0.iter().flat_map(|part| &part.slots).map(|slot| &slot.entry).filter(|entry| entry[0] != NOBODY)
    }

    pub fn bytes(&self) -> usize {
        self.0.iter().map(|part| size_of_val(part.slots.as_slice())).sum()
    }
}

fn split(key: u64) -> (usize, u32) {
    ((key >> 32) as usize % PARTS, key as u32)
}

impl Part {
    /// Where a key is, or would be.
    fn place(&self, low: u32) -> usize {
        let mut place = ((u64::from(low) * self.slots.len() as u64) >> 32) as usize;
        while self.slots[place].low != low && self.slots[place].entry[0] != NOBODY {
            place = if place + 1 == self.slots.len() { 0 } else { place + 1 };
        }
        place
    }

    fn grow(&mut self) {
        let more = vec![FREE; self.slots.len() + self.slots.len() / 3];
        for slot in std::mem::replace(&mut self.slots, more).into_iter().filter(|slot| slot.entry[0] != NOBODY) {
            let place = self.place(slot.low);
            self.slots[place] = slot;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::link::value::hash;

    #[test]
    fn every_key_is_found_again() {
        let mut table = Table::default();
        for round in 0..2 {
            for number in 0_u32..5_000 {
                let entry = table.entry(hash(&number));
                assert_eq!(entry[0] == NOBODY, round == 0, "{number}");
                entry[round] = number;
            }
        }
        assert!((0_u32..5_000).all(|number| *table.get(hash(&number)) == [number; 2]));
        assert!((5_000_u32..9_000).all(|number| *table.get(hash(&number)) == [NOBODY; 2]));
        assert_eq!(table.entries().count(), 5_000);
    }

    #[test]
    fn keys_that_ask_for_one_slot_stand_side_by_side() {
        let mut table = Table::default();
        // The key 0 is a key like any other, and the last slot is followed by the first.
        let keys: Vec<u64> = (0..9).chain((1..4).map(|below| (1 << 32) - below)).collect();
        for (key, person) in keys.iter().zip(0..) {
            *table.entry(*key) = [person, NOBODY];
        }
        assert!(keys.iter().zip(0..).all(|(key, person)| table.get(*key)[0] == person));
        assert_eq!(table.get(63)[0], NOBODY);
    }

    #[test]
    fn a_key_takes_little_room_at_every_size() {
        let mut table = Table::default();
        for number in 1_u32..200_000 {
            *table.entry(hash(&number)) = [number, NOBODY];
            let each = table.bytes() / number as usize;
            assert!(number < 5_000 || each <= 21, "{each} bytes each of {number}");
        }
    }
}
