//! Numbers of persons in free text: in a library's message, or in the reason that an officer types.

/// Identity numbers, cards and mobile numbers as they are printed and dictated; `#` is a digit, `?` a digit or X.
const GROUPED: [&str; 6] = [
    "###### ######## ###?",
    "###### #### #### ###?",
    "6### #### #### #### ###",
    "6### #### #### ####",
    "1## #### ####",
    "1##-####-####",
];

/// Blanks numbers of persons: runs of 15 or more digits (with a final X or not: identity numbers, bank cards), and mobile
/// numbers, of which no log needs one. Full-width digits count. Ids of the hub, which are hex and may by chance hold such a run, stay.
pub fn blank_numbers(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while !rest.is_empty() {
        let word = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
        let gap = rest[word..].find(char::is_alphanumeric).map_or(rest.len(), |start| word + start);
        if is_id(&rest[..word]) {
            out.push_str(&rest[..word])
        } else {
            blank_word(&rest[..word], &mut out)
        }
        out.push_str(&rest[word..gap]);
        rest = &rest[gap..];
    }
    blank_groups(&out)
}

/// 32 or 64 lower-case hex digits with a letter among them: a derived id or a hash.
fn is_id(word: &str) -> bool {
    matches!(word.len(), 32 | 64)
        && word.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
        && word.bytes().any(|byte| byte.is_ascii_lowercase())
}

fn blank_word(word: &str, out: &mut String) {
    let mut run = String::new();
    for c in word.chars().map(narrow).chain(std::iter::once('\n')) {
        if c.is_ascii_digit() || (matches!(c, 'x' | 'X') && run.len() == 17) {
            run.push(c);
            continue;
        }
        let inland = run.strip_prefix("86").unwrap_or(&run);
        let mobile = inland.len() == 11 && inland.starts_with('1') && inland.as_bytes()[1] >= b'3';
        out.push_str(if run.len() >= 15 || mobile { "***" } else { &run });
        run.clear();
        out.push(c);
    }
    out.pop();
}

/// Full-width digits and X as plain ones.
fn narrow(c: char) -> char {
    match c {
        '０'..='９' | 'Ｘ' | 'ｘ' => char::from_u32(c as u32 - 0xFEE0).unwrap_or(c),
        _ => c,
    }
}

/// What follows a number in groups with which the text begins.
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

fn blank_groups(mut rest: &str) -> String {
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
