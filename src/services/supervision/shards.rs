//! Divides the facts that await evaluation into shards.
//!
//! A fact's shard key is the first four hexadecimal digits of the key of its first person. A fact without a person uses the
//! last four digits of its record ID, as does a fact that an earlier release stored. A shard is a range of shard keys. An engine
//! sweeps its shards in key order, so it finds a person's facts together however far apart they arrived.

use super::SHARDS;

/// A half-open range of shard keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KeyRange {
    pub from: String,
    /// `None` if the range has no end.
    pub to: Option<String>,
}

/// Returns the numbers of all shards.
pub(super) fn all() -> Vec<u16> {
    (0..SHARDS).collect()
}

/// Returns the first key of a shard. The first shard has no lower bound, so that every key belongs to a shard.
fn first_key(shard: u16) -> String {
    if shard == 0 { String::new() } else { format!("{:04x}", 0x1_0000 * u32::from(shard) / u32::from(SHARDS)) }
}

/// Returns the key ranges of `shards` in the order of a sweep that starts at the key `cursor` and wraps around.
pub(super) fn sweep(shards: &[u16], cursor: &str) -> Vec<KeyRange> {
    let mut ranges: Vec<KeyRange> = Vec::new();
    for shard in (0..SHARDS).filter(|shard| shards.contains(shard)) {
        let (from, to) = (first_key(shard), (shard + 1 < SHARDS).then(|| first_key(shard + 1)));
        match ranges.last_mut() {
            Some(last) if last.to.as_ref() == Some(&from) => last.to = to,
            _ => ranges.push(KeyRange { from, to }),
        }
    }
    let (mut ahead, mut behind) = (Vec::new(), Vec::new());
    for range in ranges {
        if range.from.as_str() >= cursor {
            ahead.push(range);
        } else if range.to.as_deref().is_some_and(|to| to <= cursor) {
            behind.push(range);
        } else {
            ahead.push(KeyRange { from: cursor.to_owned(), to: range.to });
            behind.push(KeyRange { from: range.from, to: Some(cursor.to_owned()) });
        }
    }
    ahead.extend(behind);
    ahead
}

/// Returns a cursor that sorts after the shard key `key` and before the next one.
pub(super) fn after(key: &str) -> String {
    format!("{key}0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_joins_adjacent_shards_and_wraps_around_at_the_cursor() {
        let ranges = |shards: &[u16], cursor: &str| {
            let texts =
                sweep(shards, cursor).into_iter().map(|range| format!("{}..{}", range.from, range.to.unwrap_or_default()));
            texts.collect::<Vec<_>>()
        };
        assert_eq!(ranges(&all(), ""), [".."]);
        assert_eq!(ranges(&[11, 4, 3, 0], &after("5000")), ["50000..6aaa", "eaaa..", "..1555", "4000..50000"]);
        assert_eq!(ranges(&[], "5000"), [""; 0]);
    }
}
