//! Parses and verifies the commits in fjall's journals.
//!
//! fjall reads up to the first corrupt commit and truncates everything after it. It also trusts a commit's sequence number, which
//! no checksum covers. One flipped bit can therefore make an old queue record override all later ones.

use std::{fs, io, ops::Range, path::Path};

use xxhash_rust::xxh3::xxh3_64;

use super::journal::{COMMITTED, Journal};

/// The tag bytes that start a commit, an item, and a commit's trailer.
const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
/// The position of the sequence number within a commit.
const SEQUENCE_BYTES: Range<usize> = 5..13;
/// The highest valid sequence number. fjall panics above it.
const MAX_SEQUENCE: u64 = u64::MAX >> 1;

/// A journal commit with a valid checksum.
struct Commit {
    range: Range<usize>,
    sequence: u64,
}

impl Commit {
    fn parse_at(journal: &[u8], start: usize) -> Option<Self> {
        let (count, rest) = journal.get(start..)?.strip_prefix(&[START])?.split_first_chunk()?;
        let (sequence, items) = rest.split_first_chunk()?;
        let mut rest = items;
        for _ in 0..u32::from_le_bytes(*count) {
            rest = skip_item(rest)?;
        }
        let items = &items[..items.len() - rest.len()];
        let (checksum, rest) = rest.strip_prefix(&[END])?.split_first_chunk()?;
        let end = journal.len() - rest.strip_prefix(COMMITTED)?.len();
        (xxh3_64(items) == u64::from_le_bytes(*checksum))
            .then(|| Self { range: start..end, sequence: u64::from_le_bytes(*sequence) })
    }

    /// Returns the valid commits of a journal. After a corrupt commit, it searches for the next valid one.
    fn all(journal: &[u8]) -> impl Iterator<Item = Self> {
        let from =
            |end: usize| memchr::memchr_iter(START, &journal[end..]).find_map(|offset| Self::parse_at(journal, end + offset));
        std::iter::successors(from(0), move |last| from(last.range.end))
    }
}

/// Skips the item at the start of `bytes`, part of a storage engine journal, and returns the rest. Returns `None` if no
/// complete item starts there.
///
/// After its tag, an item has ten bytes for kind, compression and keyspace. Then come the lengths of the key, the value and the
/// stored value, and then the key and the stored value.
fn skip_item(bytes: &[u8]) -> Option<&[u8]> {
    let (key_length, rest) = bytes.strip_prefix(&[ITEM])?.get(10..)?.split_first_chunk()?;
    let (value_length, rest) = rest.get(4..)?.split_first_chunk()?;
    rest.get(usize::from(u16::from_le_bytes(*key_length))..)?.get(usize::try_from(u32::from_le_bytes(*value_length)).ok()?..)
}

/// Returns whether fjall (the storage engine) would drop valid journal commits in the bus folder `dir`, or apply them in the
/// wrong order. Unreadable journals are left for fjall to report.
pub(super) fn would_be_misread(dir: &Path) -> bool {
    let mut next = 0;
    Journal::all(dir).unwrap_or_default().iter().filter_map(|journal| journal.read().ok()).any(|bytes| {
        let mut end = 0;
        Commit::all(&bytes).any(|commit| {
            let is_in_order = commit.range.start == end && (next..=MAX_SEQUENCE).contains(&commit.sequence);
            (end, next) = (commit.range.end, commit.sequence.saturating_add(1));
            !is_in_order
        })
    })
}

/// Copies the valid commits of the journals in `old` to `new`, renumbering them in order. Returns whether no commit was lost. An
/// interrupted write at the end is not a loss, because it was never confirmed.
pub(super) fn copy_valid(old: &Path, new: &Path) -> io::Result<bool> {
    let (mut next, mut is_complete) = (0, true);
    for journal in Journal::all(old)? {
        let Some(name) = journal.number() else { continue };
        let (bytes, mut output, mut end) = (journal.read()?, Vec::new(), 0);
        for commit in Commit::all(&bytes) {
            is_complete &= commit.range.start == end;
            let (offset, sequence) = (output.len(), next.max(commit.sequence & MAX_SEQUENCE));
            (end, next) = (commit.range.end, sequence + 1);
            output.extend_from_slice(&bytes[commit.range]);
            output[offset..][SEQUENCE_BYTES].copy_from_slice(&sequence.to_le_bytes());
        }
        is_complete &= end == bytes.len() || !journal.is_committed;
        fs::write(new.join(format!("{name}.jnl")), output)?;
    }
    Ok(is_complete)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rand::{Rng, SeedableRng, rngs::StdRng};

    use super::*;
    use crate::{
        Bus, Confirm, Message, Queue, Route, Topology,
        embedded::{EmbeddedBus, health, salvage},
    };

    /// Publishes each message in its own commit. The bodies are random and large enough that fjall tries to compress them,
    /// without success.
    async fn publish(bus: &EmbeddedBus, ids: Range<u64>) {
        bus.declare(&Topology { partitions: 1, subscriptions: vec!["bank".into()] }).await.unwrap();
        for id in ids {
            let mut body = vec![0; 5_000];
            StdRng::seed_from_u64(id).fill_bytes(&mut body);
            let message = Message { route: Route::Deliver("bank".into()), id: id.to_string(), body: body.into() };
            assert_eq!(bus.publish(vec![message]).await, [Confirm::Stored]);
        }
    }

    /// A flipped bit in a message must not lose the later commits. A flipped bit in a sequence number must not hide later
    /// messages or make the writer panic.
    #[tokio::test(flavor = "multi_thread")]
    async fn flipped_bit_loses_at_most_its_own_commit() {
        let cases = [("count", 1, 1, true), ("tag", 13, 0x40, true), ("length", 33, 0x80, true), ("body", 300, 1, true)];
        let numbers = [("number", 6, 0x10, false), ("highest", 12, 0x80, false), ("high", 12, 0x40, false)];
        for (case, offset, bit, is_lost) in cases.into_iter().chain(numbers) {
            let data = tempfile::tempdir().unwrap();
            let dir = data.path().join("bus");
            let bus = salvage::open(&dir).unwrap();
            publish(&bus, 0..6).await;
            bus.close().await;
            assert!(!would_be_misread(&dir));
            let mut bytes = Journal::all(&dir).unwrap()[0].read().unwrap();
            let second = Commit::all(&bytes).filter(|commit| commit.range.len() > 5_000).nth(1).unwrap();
            bytes[second.range.start + offset] ^= bit;
            fs::write(dir.join("0.jnl"), bytes).unwrap();

            let bus = salvage::open(&dir).unwrap();
            publish(&bus, 6..8).await;
            let mut consumer = bus.consume(&Queue::Deliver("bank".into()), 100).await.unwrap();
            let ids: Vec<String> =
                consumer.next(100, Duration::from_secs(5)).await.unwrap().into_iter().map(|it| it.id).collect();
            assert_eq!(ids.concat(), if is_lost { "0234567" } else { "01234567" }, "{case}");
            assert_eq!(health::traces(&dir).len(), 1, "{case}");
            bus.close().await;
        }
    }
}
