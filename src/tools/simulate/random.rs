//! Reproducible random numbers.
//!
//! The generator is SplitMix64 (Steele, Lea, Flood, "Fast splittable pseudorandom number generators", 2014). Its output is
//! fixed by definition, while a library's default generator may change between versions and break "same seed, same bytes".
//! Each use has its own stream, so adding a system never changes other systems' data.

/// A deterministic stream of random numbers.
#[derive(Debug, Clone)]
pub struct Random {
    state: u64,
}

impl Random {
    /// Creates a deterministic random number generator for one simulated entity. The same arguments always give the same
    /// numbers. `stream` names the purpose, such as `disability`, and `index` identifies the row, person or file.
    pub fn new(seed: u64, stream: &str, index: u64) -> Self {
        let mut state = seed ^ 0x6a09_e667_f3bc_c908;
        for byte in stream.bytes() {
            state = mix(state ^ u64::from(byte));
        }
        Self { state: mix(state ^ mix(index)) }
    }

    /// Returns 64 uniformly distributed bits.
    pub fn bits(&mut self) -> u64 {
        self.state = self.state.wrapping_add(GOLDEN);
        mix(self.state)
    }

    /// Returns a number in `0..bound`, or 0 if `bound` is 0. The bias of the multiply-shift is below 2^-32 for our bounds.
    pub fn below(&mut self, bound: u64) -> u64 {
        let product = u128::from(self.bits()) * u128::from(bound);
        u64::try_from(product >> 64).unwrap_or(0)
    }

    /// Returns a number in `low..=high`.
    pub fn between(&mut self, low: i64, high: i64) -> i64 {
        let width = u64::try_from(high.saturating_sub(low)).unwrap_or(0).saturating_add(1);
        low + i64::try_from(self.below(width)).unwrap_or(0)
    }

    /// Returns true with a probability of `per_10k` in 10,000.
    pub fn chance(&mut self, per_10k: u64) -> bool {
        self.below(10_000) < per_10k
    }

    /// Returns an index in `0..len`.
    pub fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap_or(0)
    }

    /// Picks one item. `items` must not be empty, which holds for the constant lists used here.
    pub fn pick<'a, T: ?Sized>(&mut self, items: &[&'a T]) -> &'a T {
        items[self.index(items.len())]
    }

    /// Picks one pair. `pairs` must not be empty.
    pub fn pick_pair(&mut self, pairs: &[(&'static str, &'static str)]) -> (&'static str, &'static str) {
        pairs[self.index(pairs.len())]
    }

    /// Picks one character of a non-empty string.
    pub fn character(&mut self, text: &str) -> char {
        let wanted = self.index(text.chars().count());
        text.chars().nth(wanted).unwrap_or('一')
    }

    /// Shuffles the items.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.index(last + 1));
        }
    }

    /// Picks an index with a probability proportional to its weight.
    pub fn weighted_index(&mut self, weights: &[u64]) -> usize {
        let mut left = self.below(weights.iter().sum());
        for (index, weight) in weights.iter().enumerate() {
            if left < *weight {
                return index;
            }
            left -= weight;
        }
        0
    }

    /// Picks an item with a probability proportional to its weight.
    pub fn weighted<'a, T: ?Sized>(&mut self, items: &[(&'a T, u64)]) -> &'a T {
        let total = items.iter().map(|(_, weight)| weight).sum();
        let mut left = self.below(total);
        for (item, weight) in items {
            if left < *weight {
                return item;
            }
            left -= weight;
        }
        items[0].0
    }
}

/// 2^64 divided by the golden ratio, the step of SplitMix64.
const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

/// Scrambles the bits of `value` with the finaliser of SplitMix64.
fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_repeat_and_differ() {
        let draw = |seed, stream, index| Random::new(seed, stream, index).bits();
        assert_eq!(draw(7, "funeral", 3), draw(7, "funeral", 3));
        assert_ne!(draw(7, "funeral", 3), draw(8, "funeral", 3));
        assert_ne!(draw(7, "funeral", 3), draw(7, "funeral", 4));
        assert_ne!(draw(7, "funeral", 3), draw(7, "family", 3));
    }

    #[test]
    fn chance_keeps_its_rate() {
        let mut random = Random::new(1, "rate", 0);
        let hits = (0..100_000).filter(|_| random.chance(300)).count();
        assert!((2_700..3_300).contains(&hits), "{hits} of 100,000 at 3 %");
    }

    #[test]
    fn bounds_hold() {
        let mut random = Random::new(1, "bounds", 0);
        for _ in 0..1_000 {
            assert!(random.below(3) < 3);
            assert!((-2..=2).contains(&random.between(-2, 2)));
        }
        assert_eq!(random.below(0), 0);
    }
}
