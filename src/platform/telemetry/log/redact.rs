//! Redacts personal numbers in free text, such as a library's message or a reason typed by an officer.

use model::china::resident_id::ResidentId;

/// The grouped formats of ID, card and mobile numbers. `#` is a digit, and `?` is a digit or X.
const GROUPED: [&str; 6] = [
    "###### ######## ###?",
    "###### #### #### ###?",
    "6### #### #### #### ###",
    "6### #### #### ####",
    "1## #### ####",
    "1##-####-####",
];

/// Replaces personal numbers with `***`: runs of 15 or more digits with an optional final X (ID and card numbers), and mobile
/// numbers. Full-width digits count. The hub's hex ids are kept even if they contain such a run.
pub fn redact_numbers(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while !rest.is_empty() {
        let word = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
        let gap = rest[word..].find(char::is_alphanumeric).map_or(rest.len(), |start| word + start);
        if is_id(&rest[..word], &out) {
            out.push_str(&rest[..word])
        } else {
            redact_word(&rest[..word], &mut out)
        }
        out.push_str(&rest[word..gap]);
        rest = &rest[gap..];
    }
    redact_groups(&out)
}

/// Returns whether `word` is an ID that the hub generates, such as a hash or a settlement number, and so needs no redaction.
/// `before` is the preceding text, used to recognize the last group of a UUID.
fn is_id(word: &str, before: &str) -> bool {
    match word.len() {
        // A derived id or a hash.
        32 | 64 => is_lettered(word),
        // The id of an alert, a dispute or a query.
        24 => is_short_hash(word),
        26 => is_settlement(word),
        12 => is_lettered(word) && ends_with_four_groups(before),
        _ => false,
    }
}

fn is_hex(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'a'..=b'f')
}

fn is_lettered(word: &str) -> bool {
    word.bytes().all(is_hex) && word.bytes().any(|byte| byte.is_ascii_lowercase())
}

/// Returns whether `word` looks like a hash that the hub generated: lower-case hex with at least one letter, and without 15
/// digits in a row, which could be an ID or card number.
fn is_short_hash(word: &str) -> bool {
    is_lettered(word) && word.split(|c: char| !c.is_ascii_digit()).all(|run| run.len() < 15)
}

/// Returns whether a word is a medical assistance settlement number (`JS`, a date and a hash) that contains no valid resident
/// ID number. The digits of the date and the hash may form one long run.
fn is_settlement(word: &str) -> bool {
    let Some((day, hash)) = word.strip_prefix("JS20").and_then(|rest| rest.split_at_checked(6)) else { return false };
    let has_id_number =
        |length: usize| (2..10).filter_map(|at| word.get(at..at + length)).any(|run| ResidentId::parse(run).is_ok());
    day.bytes().all(|byte| byte.is_ascii_digit()) && is_short_hash(hash) && !has_id_number(18) && !has_id_number(15)
}

/// Returns whether the text ends with the first four groups of a UUID. Only the last group is long enough to look like a
/// mobile number.
fn ends_with_four_groups(text: &str) -> bool {
    let fits = |(at, byte): (usize, &u8)| if matches!(at, 8 | 13 | 18 | 23) { *byte == b'-' } else { is_hex(*byte) };
    text.as_bytes().last_chunk::<24>().is_some_and(|groups| groups.iter().enumerate().all(fits))
}

fn redact_word(word: &str, out: &mut String) {
    let mut run = String::new();
    for c in word.chars().map(narrow).chain(std::iter::once('\n')) {
        if c.is_ascii_digit() || (matches!(c, 'x' | 'X') && run.len() == 17) {
            run.push(c);
            continue;
        }
        let national = run.strip_prefix("86").unwrap_or(&run);
        let mobile = national.len() == 11 && national.starts_with('1') && national.as_bytes()[1] >= b'3';
        out.push_str(if run.len() >= 15 || mobile { "***" } else { &run });
        run.clear();
        out.push(c);
    }
    out.pop();
}

/// Converts a full-width digit or X to its ASCII form. Other characters are returned unchanged.
fn narrow(c: char) -> char {
    match c {
        '０'..='９' | 'Ｘ' | 'ｘ' => char::from_u32(c as u32 - 0xFEE0).unwrap_or(c),
        _ => c,
    }
}

/// If `text` starts with an ID, bank card or mobile number written in groups, such as `138 0000 0000`, returns the text after
/// it. Otherwise returns `None`.
fn after_groups(text: &str) -> Option<&str> {
    GROUPED.iter().find_map(|shape| {
        let mut chars = text.chars();
        let fits = shape.chars().all(|wanted| match (wanted, chars.next().map(narrow)) {
            ('#' | '?', Some('0'..='9')) | ('?', Some('X' | 'x')) => true,
            ('#' | '?', _) => false,
            (_, found) => found == Some(wanted),
        });
        Some(chars.as_str()).filter(|rest| fits && !rest.starts_with(|c| narrow(c).is_ascii_digit()))
    })
}

fn redact_groups(mut rest: &str) -> String {
    let mut out = String::with_capacity(rest.len());
    while let Some(start) = rest.find(|c| narrow(c).is_ascii_digit()) {
        let (before, from) = rest.split_at(start);
        let digits = from.split_at(from.find(|c| !narrow(c).is_ascii_digit()).unwrap_or(from.len()));
        // Digits after a Latin character are part of a name or a UUID.
        let is_alone = !before.ends_with(|c: char| c.is_ascii_alphabetic());
        let (shown, after) = after_groups(from).filter(|_| is_alone).map_or(digits, |after| ("***", after));
        out.extend([before, shown]);
        rest = after;
    }
    out + rest
}
