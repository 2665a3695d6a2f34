//! Simulates text corrupted by character set mistakes (mojibake).

use encoding_rs::GBK;

/// Encodes text as GBK and reads the bytes as latin1, so that each byte becomes one character.
pub fn gbk_in_latin1(text: &str) -> String {
    GBK.encode(text).0.iter().copied().map(char::from).collect()
}

/// Reads UTF-8 bytes as latin1, which double-encodes the text.
pub fn twice_encoded(text: &str) -> String {
    text.bytes().map(char::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mojibake_matches_the_test_vectors() {
        assert_eq!(hex::encode(gbk_in_latin1("吉林省")), "c2bcc2aac381c396c38ac2a1");
        assert_eq!(twice_encoded("吉"), "\u{e5}\u{90}\u{89}");
    }
}
