//! Encodes the in-memory index as the sections of a snapshot. Each shard of the blocking index is a section, and section 0 has
//! everything else.
//!
//! Decisions may go on between two sections. Blocking keys are only ever added, and in any order, so replaying the deltas since
//! section 0 gives the exact index.

use super::{MemoryIndex, PersonSummary, seq_index};
use crate::index::{
    encoding::{Decoder, Encoder},
    sound::PhoneticDigest,
};
use crate::linkage::blocks::BlockingIndex;

impl MemoryIndex {
    /// The number of sections in a snapshot.
    pub(in crate::index) const SECTIONS: usize = 1 + BlockingIndex::SHARDS;

    pub(in crate::index) fn encode_section(&self, section: usize) -> Vec<u8> {
        let mut out = Encoder::default();
        match section.checked_sub(1) {
            None => self.encode_persons(&mut out),
            Some(shard) => self.encode_shard(shard, &mut out),
        }
        out.0
    }

    /// Adds a section to an index that does not have it yet. Returns `None` if the section is malformed.
    pub(in crate::index) fn decode_section(&mut self, section: usize, bytes: &[u8]) -> Option<()> {
        let mut input = Decoder(bytes);
        match section.checked_sub(1) {
            None => self.decode_persons(&mut input),
            Some(shard) => self.decode_shard(shard, &mut input),
        }
    }

    fn encode_persons(&self, out: &mut Encoder) {
        out.bytes(self.delta_id.to_le_bytes()).number(seq_index(self.last));
        out.count(self.summaries.len());
        for summary in &self.summaries {
            out.number(summary.is_numbered).number(summary.has_movable).bytes(summary.sound.to_bytes());
        }
        out.count(self.holders.len());
        for (number, person) in &self.holders {
            out.bytes(*number).number(*person);
        }
        out.count(self.names.len());
        for (name, records) in &self.names {
            out.bytes(name.to_le_bytes()).number(*records);
        }
        out.count(self.redirects.len());
        for (old, new) in &self.redirects {
            out.number(*old).number(*new);
        }
        for (number, persons) in &self.zero_numbers {
            for person in persons {
                out.number(*number).number(*person);
            }
        }
    }

    fn decode_persons(&mut self, input: &mut Decoder<'_>) -> Option<()> {
        (self.delta_id, self.last) = (i64::from_le_bytes(input.bytes()?), input.number::<i64>()?);
        for _ in 0..input.count()? {
            let (is_numbered, has_movable) = (input.flag()?, input.flag()?);
            self.summaries.push(PersonSummary { is_numbered, has_movable, sound: PhoneticDigest::from_bytes(input.bytes()?) });
        }
        // Reserve first, because filling a growing hash table in the order of another one takes quadratic time.
        let holders = input.count()?;
        self.holders.reserve(holders);
        for _ in 0..holders {
            self.holders.insert(input.bytes()?, input.number()?);
        }
        let names = input.count()?;
        self.names.reserve(names);
        for _ in 0..names {
            self.names.insert(i64::from_le_bytes(input.bytes()?), input.number()?);
        }
        let redirects = input.count()?;
        self.redirects.reserve(redirects);
        for _ in 0..redirects {
            self.redirects.insert(input.number()?, input.number()?);
        }
        while !input.0.is_empty() {
            self.zero_numbers.entry(input.number()?).or_default().insert(input.number()?);
        }
        Some(())
    }

    fn encode_shard(&self, shard: usize, out: &mut Encoder) {
        out.count(self.blocks.shard(shard).count());
        // The keys ascend, so their differences are short.
        let mut previous = 0;
        for (key, persons) in self.blocks.shard(shard) {
            out.number(key - previous).count(persons.len());
            for person in persons {
                out.number(*person);
            }
            previous = key;
        }
    }

    fn decode_shard(&mut self, shard: usize, input: &mut Decoder<'_>) -> Option<()> {
        let (keys, mut key) = (input.count()?, 0_u64);
        self.blocks.reserve(shard, keys);
        for _ in 0..keys {
            key += input.number::<u64>()?;
            for _ in 0..input.count()? {
                self.blocks.put(key, input.number()?);
            }
        }
        Some(())
    }
}
