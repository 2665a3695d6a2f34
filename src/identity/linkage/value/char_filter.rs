//! [`CharFilter`]: a small Bloom-style filter of the characters in a string. An address is searched for dozens of words and
//! contains hardly any of them.

/// Size of the bit set in 64-bit words. For a string of 30 characters, the false positive rate is about 1 in 30.
const WORDS: usize = 16;

/// An approximate set of characters, with no false negatives and few false positives.
#[derive(Debug, Default)]
pub(super) struct CharFilter([u64; WORDS]);

impl CharFilter {
    pub(super) fn of(text: &str) -> Self {
        let mut filter = Self::default();
        text.chars().for_each(|c| filter.add(c));
        filter
    }

    pub(super) fn add(&mut self, c: char) {
        let (word, bit) = bit_position(c);
        self.0[word] |= bit;
    }

    pub(super) fn may_contain(&self, c: char) -> bool {
        let (word, bit) = bit_position(c);
        self.0[word] & bit != 0
    }
}

fn bit_position(c: char) -> (usize, u64) {
    ((u32::from(c) / u64::BITS) as usize % WORDS, 1 << (u32::from(c) % u64::BITS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn has_no_false_negatives_and_few_false_positives() {
        let address = "长春市德惠市夏家店街道办事处中央街社区民主大街142号5栋𠮷";
        let filter = CharFilter::of(address);
        assert!(address.chars().all(|c| filter.may_contain(c)));
        let others = '一'..='\u{9fff}';
        assert!(others.clone().filter(|c| filter.may_contain(*c)).count() * 30 < others.count());
    }
}
