//! Reversible escaping of file names that are not UTF-8. SFTP names are bytes, while the hub stores strings.

/// The escape character that precedes the two hex digits of a byte.
const MARK: char = char::REPLACEMENT_CHARACTER;

/// Converts the raw bytes of an SFTP file name into a string, reversibly. Valid UTF-8 that does not contain `MARK` is
/// unchanged. Otherwise each non-ASCII byte becomes `MARK` followed by two hex digits.
pub fn escape_name(name: &[u8]) -> String {
    let escape = |byte: &u8| if byte.is_ascii() { char::from(*byte).to_string() } else { format!("{MARK}{byte:02x}") };
    match std::str::from_utf8(name) {
        Ok(text) if !text.contains(MARK) => text.to_owned(),
        _ => name.iter().map(escape).collect(),
    }
}

/// Converts an escaped name, or a path that ends in one, back into the bytes used on the server.
pub fn unescape_name(listed: &str) -> Vec<u8> {
    let mut parts = listed.split(MARK);
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        match part.split_at_checked(2).and_then(|(byte, rest)| Some((u8::from_str_radix(byte, 16).ok()?, rest))) {
            Some((byte, rest)) => {
                bytes.push(byte);
                bytes.extend_from_slice(rest.as_bytes());
            }
            None => bytes.extend(format!("{MARK}{part}").into_bytes()),
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_names_round_trip() {
        let names: [&[u8]; 4] = [b"a.csv", "低保.csv".as_bytes(), b"\xb5\xcd\x81\x5cab.csv", "\u{fffd}41".as_bytes()];
        for name in names {
            assert_eq!(unescape_name(&escape_name(name)), name);
        }
        assert_eq!(escape_name("低保.csv".as_bytes()), "低保.csv");
    }
}
