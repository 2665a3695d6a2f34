//! [`UnackedRanges`]: the unacknowledged messages of a queue. Most are acknowledged in order, so a few ranges suffice for any queue
//! length.

use std::ops::Range;

/// A set of sequence numbers, stored as ascending, non-adjacent ranges.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct UnackedRanges(Vec<Range<u64>>);

impl UnackedRanges {
    pub(super) fn ranges(&self) -> &[Range<u64>] {
        &self.0
    }

    pub(super) fn count(&self) -> u64 {
        self.0.iter().map(|range| range.end - range.start).sum()
    }

    pub(super) fn first(&self) -> Option<u64> {
        self.0.first().map(|range| range.start)
    }

    /// Appends a range of message sequence numbers, which must be higher than all numbers in the set.
    pub(super) fn push(&mut self, more: Range<u64>) {
        match self.0.last_mut() {
            _ if more.is_empty() => {}
            Some(last) if last.end == more.start => last.end = more.end,
            _ => self.0.push(more),
        }
    }

    pub(super) fn remove(&mut self, sequence: u64) {
        let index = self.0.partition_point(|range| range.end <= sequence);
        if let Some(range) = self.0.get(index).filter(|range| range.contains(&sequence)) {
            let sides = [range.start..sequence, sequence + 1..range.end];
            self.0.splice(index..=index, sides.into_iter().filter(|side| !side.is_empty()));
        }
    }

    /// Iterates, in ascending order, over the sequence numbers of the unacknowledged messages within `span`.
    pub(super) fn within(&self, span: Range<u64>) -> impl Iterator<Item = u64> {
        let from_start = &self.0[self.0.partition_point(|range| range.end <= span.start)..];
        let inside = from_start.iter().take_while(move |range| range.start < span.end);
        inside.flat_map(move |range| range.start.max(span.start)..range.end.min(span.end))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_set(steps in proptest::collection::vec((0_u64..3, 0_u64..6, 0_u64..60), 0..40), from in 0_u64..60, to in 0_u64..90) {
            let (mut left, mut set, mut next) = (UnackedRanges::default(), BTreeSet::new(), 0);
            for (gap, more, gone) in steps {
                let span = next + gap..next + gap + more;
                next = span.end;
                set.extend(span.clone());
                left.push(span);
                set.remove(&gone);
                left.remove(gone);
            }
            prop_assert!(left.within(from..to).eq(set.iter().copied().filter(|one| (from..to).contains(one))));
            prop_assert_eq!((left.count(), left.first()), (set.len() as u64, set.first().copied()));
            prop_assert!(left.ranges().windows(2).all(|pair| pair[0].end < pair[1].start));
        }
    }
}
