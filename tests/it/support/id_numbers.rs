//! Finds ID numbers in text that also contains hashes.

/// The start offsets of all matches of `\d{17}[\dXx]`.
pub fn runs(bytes: &[u8]) -> impl Iterator<Item = usize> {
    let mut run = 0;
    bytes.iter().enumerate().filter_map(move |(at, byte)| {
        let ends = run >= 17 && (byte.is_ascii_digit() || matches!(byte, b'X' | b'x'));
        run = if byte.is_ascii_digit() { run + 1 } else { 0 };
        ends.then(|| at - 17)
    })
}

/// The offset of the first match that is not a coincidence. One hash in 750 has eighteen digits in a row, so a match inside a
/// hash counts only if it is a Jilin number with a valid birth date.
pub fn first(text: &str) -> Option<usize> {
    runs(text.as_bytes()).find(|at| !in_hash(text, *at) || of_jilin(&text[*at..]))
}

fn in_hash(text: &str, at: usize) -> bool {
    let hex = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let before = text[..at].bytes().rev().take_while(hex);
    let word: Vec<u8> = before.chain(text[at..].bytes().take_while(hex)).collect();
    word.len() >= 24 && !word.iter().all(u8::is_ascii_digit)
}

fn of_jilin(digits: &str) -> bool {
    digits.starts_with("22")
        && ("19"..="20").contains(&&digits[6..8])
        && ("01"..="12").contains(&&digits[10..12])
        && ("01"..="31").contains(&&digits[12..14])
}

#[test]
fn digits_in_a_hash_count_only_if_they_form_an_id_number() {
    assert_eq!(first(r#""partitionkey": "d955487995189740774239d35e76c863""#), None);
    assert_eq!(first("d955220171197001010053d35e76c863"), Some(4));
    // Outside a hash any eighteen digits count, even a mistyped number.
    assert_eq!(first("id=955487995189740774"), Some(3));
    assert_eq!(first("id95548799518974077X"), Some(2));
    assert_eq!(first("955487995189740774955487995189740774"), Some(0));
}
