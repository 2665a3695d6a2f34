//! Chooses the partition of a key, in the same way for both backends, and the shard of a dataset.

/// The number of shards of a delivery queue that several processes can share. Changing it would reorder waiting deliveries.
pub const SHARDS: u16 = 12;

/// Returns the shard that carries all deliveries of a dataset.
pub fn shard_of(dataset: &str) -> u16 {
    partition_of(dataset, SHARDS).unwrap_or_default()
}

/// Returns the partition of a key: its 64-bit FNV-1a hash modulo the partition count. Returns `None` for zero partitions.
///
/// The result must never change between releases, because a key that moved would lose its ordering.
pub(crate) fn partition_of(key: &str, partitions: u16) -> Option<u16> {
    let hash = fnv1a(key.as_bytes());
    u16::try_from(hash.checked_rem(u64::from(partitions))?).ok()
}

/// FNV-1a, 64 bits: <http://www.isthe.com/chongo/tech/comp/fnv/>.
fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fnv1a_matches_the_published_vectors() {
        assert_eq!(fnv1a(b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(fnv1a(b"a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(fnv1a(b"foobar"), 0x8594_4171_f739_67e8);
    }

    #[test]
    fn partitions_are_used_evenly_and_zero_partitions_give_none() {
        let mut counts = [0_u32; 8];
        for number in 0..8_000 {
            counts[usize::from(partition_of(&format!("case:{number}"), 8).unwrap())] += 1;
        }
        assert!(counts.iter().all(|count| (800..1_200).contains(count)), "{counts:?}");
        assert_eq!(partition_of("case:1", 0), None);
    }
}
