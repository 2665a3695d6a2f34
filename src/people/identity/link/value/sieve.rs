//! [`Sieve`]: which characters a text has, roughly. An address is searched for dozens of words, and has hardly any of them.

/// Words of the bits. A text of thirty characters lets one other in thirty pass.
const WORDS: usize = 16;

/// Every character of a text passes, and few others.
#[derive(Debug, Default)]
pub(super) struct Sieve([u64; WORDS]);

impl Sieve {
    pub(super) fn of(text: &str) -> Self {
        let mut sieve = Self::default();
        text.chars().for_each(|c| sieve.add(c));
        sieve
    }

    pub(super) fn add(&mut self, c: char) {
        let (word, bit) = place(c);
        self.0[word] |= bit;
    }

    pub(super) fn passes(&self, c: char) -> bool {
        let (word, bit) = place(c);
        self.0[word] & bit != 0
    }
}

fn place(c: char) -> (usize, u64) {
    ((u32::from(c) / u64::BITS) as usize % WORDS, 1 << (u32::from(c) % u64::BITS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_text_has_passes_and_little_else() {
        let address = "长春市德惠市夏家店街道办事处中央街社区民主大街142号5栋𠮷";
        let sieve = Sieve::of(address);
        assert!(address.chars().all(|c| sieve.passes(c)));
        let others = '一'..='\u{9fff}';
        assert!(others.clone().filter(|c| sieve.passes(*c)).count() * 30 < others.count());
    }
}
