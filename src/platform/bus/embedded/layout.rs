//! What the embedded bus writes: keys and queue records.
//!
//! Everything lives in one keyspace, so that memory, journal and flushes are bounded whatever the number of queues:
//!
//! | key | value |
//! |---|---|
//! | `m` queue id (u32) sequence (u64) | the [run](super::run) that ends with this sequence |
//! | `p` | number of partitions (u16) |
//! | `q` queue name | [`QueueRecord`] |
//!
//! Numbers are big-endian, so the keys of one queue are contiguous and in publishing order.

use super::unacked::UnackedRanges;

/// Storage key of the partition count.
pub(super) const PARTITIONS_KEY: &[u8] = b"p";
/// Key prefix of the queue records.
pub(super) const QUEUE_PREFIX: &[u8] = b"q";

/// Returns the storage key of a run (messages stored together as one entry), from its queue ID and the sequence number of its
/// last message.
pub(super) fn run_key(queue: u32, sequence: u64) -> [u8; 13] {
    let mut key = [b'm'; 13];
    key[1..5].copy_from_slice(&queue.to_be_bytes());
    key[5..].copy_from_slice(&sequence.to_be_bytes());
    key
}

/// Extracts the message sequence number from a storage key made by [`run_key`]. Returns `None` if the key is too short.
pub(super) fn sequence_of(key: &[u8]) -> Option<u64> {
    key.get(5..13)?.try_into().ok().map(u64::from_be_bytes)
}

/// Returns the storage key of the metadata record of the queue `name`.
pub(super) fn queue_key(name: &str) -> Vec<u8> {
    [QUEUE_PREFIX, name.as_bytes()].concat()
}

/// The persisted metadata of a queue. It is written in the same commit as the messages it counts, so it is exact.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct QueueRecord {
    pub(super) id: u32,
    /// Sequence number of the next message to be published.
    pub(super) next: u64,
    /// The delivery mark: messages below this sequence may have been delivered before.
    pub(super) delivery_mark: u64,
    /// The unacknowledged messages. A run stays on disk as long as it contains one of them.
    pub(super) unacked: UnackedRanges,
}

impl QueueRecord {
    /// Serialises the queue metadata as big-endian numbers: the queue ID, the next sequence number to publish, the first
    /// unacknowledged one, `delivery_mark` (messages below it may have been delivered before) and the unacknowledged count. The
    /// start and end of each later range of acknowledged messages follow.
    pub(super) fn encode(&self) -> Vec<u8> {
        let head = [self.next, self.unacked.first().unwrap_or(self.next), self.delivery_mark, self.unacked.count()];
        let ranges = self.unacked.ranges();
        let starts = ranges.iter().skip(1).map(|range| range.start).chain([self.next]);
        let gaps = ranges.iter().zip(starts).filter(|(range, start)| range.end < *start);
        let numbers = head.into_iter().chain(gaps.flat_map(|(range, start)| [range.end, start]));
        self.id.to_be_bytes().into_iter().chain(numbers.flat_map(u64::to_be_bytes)).collect()
    }

    /// Parses stored queue metadata and returns it with its stored count of unacknowledged messages. Storage format 1 lists no
    /// acknowledged ranges, so its count may be lower than the size of `unacked`.
    ///
    /// Returns `None` if the bytes are invalid, which means that the folder is corrupt or belongs to another program.
    pub(super) fn decode(bytes: &[u8]) -> Option<(Self, u64)> {
        let (id, rest) = bytes.split_first_chunk::<4>()?;
        let (numbers, []) = rest.as_chunks::<8>() else { return None };
        let numbers: Vec<u64> = numbers.iter().copied().map(u64::from_be_bytes).collect();
        let ([next, first, delivery_mark, count], gaps) = numbers.split_first_chunk::<4>()?;
        let edges = [&[*first], gaps, &[*next]].concat();
        let (ranges, []) = edges.as_chunks::<2>() else { return None };
        let mut unacked = UnackedRanges::default();
        ranges.iter().for_each(|[start, end]| unacked.push(*start..*end));
        edges
            .is_sorted()
            .then_some((Self { id: u32::from_be_bytes(*id), next: *next, delivery_mark: *delivery_mark, unacked }, *count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_like_sequences() {
        assert!(run_key(1, 255) < run_key(1, 256));
        assert!(run_key(1, u64::MAX) < run_key(2, 0));
        assert_eq!(sequence_of(&run_key(7, 99)), Some(99));
    }

    #[test]
    fn record_round_trips_with_any_unacked_set() {
        for settled in 0..1_u32 << 6 {
            let mut record = QueueRecord { id: 3, next: 10, delivery_mark: 8, unacked: UnackedRanges::default() };
            record.unacked.push(4..10);
            (0..6).filter(|bit| settled >> bit & 1 == 1).for_each(|bit| record.unacked.remove(4 + bit));
            let count = u64::from(6 - settled.count_ones());
            assert_eq!(QueueRecord::decode(&record.encode()), Some((record, count)));
        }
    }

    #[test]
    fn decode_rejects_malformed_records() {
        let bytes = |numbers: &[u64]| [vec![0; 4], numbers.iter().flat_map(|number| number.to_be_bytes()).collect()].concat();
        assert!(QueueRecord::decode(&bytes(&[10, 4, 8, 5, 6, 7])).is_some());
        for malformed in [b"short".to_vec(), bytes(&[10, 4, 8, 5, 6]), bytes(&[10, 4, 8, 5, 7, 6]), bytes(&[10, 11, 8, 0])] {
            assert_eq!(QueueRecord::decode(&malformed), None);
        }
    }
}
