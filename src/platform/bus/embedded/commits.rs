//! The commits in the journals of fjall. It reads up to the first bad one and cuts off all the rest; and it believes the number of a
//! commit, which no checksum covers, so that with one bit an old record of a queue outranks all later ones.

use std::{fs, io, ops::Range, path::Path};

use xxhash_rust::xxh3::xxh3_64;

use super::journal::{COMMITTED, Journal};

/// The first byte of a commit, of each item in it, and of its end.
const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
/// Where a commit has its number.
const NUMBER: Range<usize> = 5..13;
/// fjall panics at a higher one.
const HIGHEST: u64 = u64::MAX >> 1;

/// One whose checksum holds.
struct Commit {
    place: Range<usize>,
    number: u64,
}

impl Commit {
    fn at(journal: &[u8], start: usize) -> Option<Self> {
        let (count, rest) = journal.get(start..)?.strip_prefix(&[START])?.split_first_chunk()?;
        let (number, items) = rest.split_first_chunk()?;
        let mut rest = items;
        for _ in 0..u32::from_le_bytes(*count) {
            rest = behind_item(rest)?;
        }
        let items = &items[..items.len() - rest.len()];
        let (sum, rest) = rest.strip_prefix(&[END])?.split_first_chunk()?;
        let end = journal.len() - rest.strip_prefix(COMMITTED)?.len();
        (xxh3_64(items) == u64::from_le_bytes(*sum)).then(|| Self { place: start..end, number: u64::from_le_bytes(*number) })
    }

    /// Behind a bad one the next is looked for.
    fn all(journal: &[u8]) -> impl Iterator<Item = Self> {
        let from = |end: usize| memchr::memchr_iter(START, &journal[end..]).find_map(|at| Self::at(journal, end + at));
        std::iter::successors(from(0), move |last| from(last.place.end))
    }
}

/// An item has its kind, compression and keyspace in ten bytes; the lengths of its key, its value, and its value as written; these two.
fn behind_item(bytes: &[u8]) -> Option<&[u8]> {
    let (key, rest) = bytes.strip_prefix(&[ITEM])?.get(10..)?.split_first_chunk()?;
    let (value, rest) = rest.get(4..)?.split_first_chunk()?;
    rest.get(usize::from(u16::from_le_bytes(*key))..)?.get(usize::try_from(u32::from_le_bytes(*value)).ok()?..)
}

/// Whether fjall would drop whole commits of a folder, or take them in another order. What cannot be read is left to it.
pub(super) fn are_misread(dir: &Path) -> bool {
    let mut next = 0;
    Journal::all(dir).unwrap_or_default().iter().filter_map(|journal| journal.read().ok()).any(|bytes| {
        let mut end = 0;
        Commit::all(&bytes).any(|commit| {
            let follows = commit.place.start == end && (next..=HIGHEST).contains(&commit.number);
            (end, next) = (commit.place.end, commit.number.saturating_add(1));
            !follows
        })
    })
}

/// Writes the whole commits of the journals in `old` into `new`, numbered in their order; answers whether these are all. A write that
/// broke off at the end was never confirmed.
pub(super) fn copy(old: &Path, new: &Path) -> io::Result<bool> {
    let (mut next, mut are_all) = (0, true);
    for journal in Journal::all(old)? {
        let Some(name) = journal.number() else { continue };
        let (bytes, mut whole, mut end) = (journal.read()?, Vec::new(), 0);
        for commit in Commit::all(&bytes) {
            are_all &= commit.place.start == end;
            let (at, number) = (whole.len(), next.max(commit.number & HIGHEST));
            (end, next) = (commit.place.end, number + 1);
            whole.extend_from_slice(&bytes[commit.place]);
            whole[at..][NUMBER].copy_from_slice(&number.to_le_bytes());
        }
        are_all &= end == bytes.len() || !journal.is_committed;
        fs::write(new.join(format!("{name}.jnl")), whole)?;
    }
    Ok(are_all)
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

    /// Each in a commit of its own, too long to be written as it is, and not to be compressed.
    async fn publish(bus: &EmbeddedBus, ids: Range<u64>) {
        bus.declare(&Topology { partitions: 1, subscriptions: vec!["bank".into()] }).await.unwrap();
        for id in ids {
            let mut body = vec![0; 5_000];
            StdRng::seed_from_u64(id).fill_bytes(&mut body);
            let message = Message { route: Route::Deliver("bank".into()), id: id.to_string(), body: body.into() };
            assert_eq!(bus.publish(vec![message]).await, [Confirm::Stored]);
        }
    }

    /// A bit in a message cost all that came after it. One in a number hid later messages, which were then handed out in the place
    /// of new ones; the highest made the writer panic at every start.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_bit_costs_no_more_than_its_own_commit() {
        let cases = [("count", 1, 1, true), ("tag", 13, 0x40, true), ("length", 33, 0x80, true), ("body", 300, 1, true)];
        let numbers = [("number", 6, 0x10, false), ("highest", 12, 0x80, false), ("high", 12, 0x40, false)];
        for (what, at, bit, is_lost) in cases.into_iter().chain(numbers) {
            let data = tempfile::tempdir().unwrap();
            let dir = data.path().join("bus");
            let bus = salvage::open(&dir).unwrap();
            publish(&bus, 0..6).await;
            bus.close().await;
            assert!(!are_misread(&dir));
            let mut bytes = Journal::all(&dir).unwrap()[0].read().unwrap();
            let second = Commit::all(&bytes).filter(|commit| commit.place.len() > 5_000).nth(1).unwrap();
            bytes[second.place.start + at] ^= bit;
            fs::write(dir.join("0.jnl"), bytes).unwrap();

            let bus = salvage::open(&dir).unwrap();
            publish(&bus, 6..8).await;
            let mut consumer = bus.consume(&Queue::Deliver("bank".into()), 100).await.unwrap();
            let ids: Vec<String> =
                consumer.next(100, Duration::from_secs(5)).await.unwrap().into_iter().map(|it| it.id).collect();
            assert_eq!(ids.concat(), if is_lost { "0234567" } else { "01234567" }, "{what}");
            assert_eq!(health::traces(&dir).len(), 1, "{what}");
            bus.close().await;
        }
    }
}
