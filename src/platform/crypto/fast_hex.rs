//! Fast hex encoding for the ids and hashes of every record. `hex::encode` builds its string one character at a time.

/// Encodes bytes as lower-case hex.
pub fn hexed(bytes: impl AsRef<[u8]>) -> String {
    let bytes = bytes.as_ref();
    let mut digits = vec![b'0'; bytes.len() * 2];
    // This fails only if the buffer has the wrong length.
    let written = hex::encode_to_slice(bytes, &mut digits);
    debug_assert!(written.is_ok());
    String::from_utf8(digits).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_hex_encode() {
        for bytes in [&[][..], &[0], &[0x0f, 0xf0, 0xab], &[255; 33]] {
            assert_eq!(hexed(bytes), hex::encode(bytes));
        }
    }
}
