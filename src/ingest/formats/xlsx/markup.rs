//! Parses HTML and XML tags, attributes and character references as leniently as Excel does.

/// Maximum length of a character reference.
pub const MAX_REFERENCE_LEN: usize = 10;

/// Finds a substring, ignoring ASCII case.
pub fn find_ignore_case(text: &str, wanted: &str) -> Option<usize> {
    text.as_bytes().windows(wanted.len()).position(|part| part.eq_ignore_ascii_case(wanted.as_bytes()))
}

/// Splits the text after a `<` into the tag and the rest. A quoted `>` does not end the tag, unless the quote is still open
/// at the next tag.
pub fn split_tag(text: &str) -> (&str, &str) {
    let mut from = 0;
    while let Some(at) = text[from..].find(['>', '=']).map(|at| from + at) {
        if text[at..].starts_with('>') {
            return (&text[..at], &text[at + 1..]);
        }
        from = at + 1;
        if let Some(quote) = text[from..].chars().next().filter(|c| matches!(c, '"' | '\''))
            && let Some(end) = text[from + 1..].find([quote, '<']).map(|end| from + 1 + end)
            && text[end..].starts_with(quote)
        {
            from = end + 1;
        }
    }
    (text, "")
}

/// Returns an attribute's value, regardless of its prefix and quoting. `name` must be lowercase.
pub fn attribute<'t>(tag: &'t str, name: &str) -> Option<&'t str> {
    let lowercase = tag.to_ascii_lowercase();
    // Do not match `data-colspan`, or `this.value=` in a script.
    let begins = |at: usize| tag[..at].ends_with(|c: char| c.is_whitespace() || matches!(c, ':' | '"' | '\''));
    let mut matches = lowercase.match_indices(name).filter(|(at, _)| begins(*at));
    let value = matches.find_map(|(at, _)| tag[at + name.len()..].trim_start().strip_prefix('='))?.trim_start();
    match value.chars().next()? {
        quote @ ('"' | '\'') => value[1..].split(quote).next(),
        _ => value.split(|c: char| c.is_whitespace() || c == '/').next(),
    }
}

pub fn number(tag: &str, name: &str) -> Option<u32> {
    attribute(tag, name)?.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// Resolves the character references in a string. Unknown references are left unchanged.
pub fn resolve_references(text: &str) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('&') {
        out.push_str(before);
        let end = after.bytes().take(MAX_REFERENCE_LEN + 1).position(|byte| byte == b';');
        let found = end.and_then(|end| Some((character(&after[..end])?, &after[end + 1..])));
        let (c, remainder) = found.unwrap_or(('&', after));
        out.push(c);
        rest = remainder;
    }
    out + rest
}

fn character(name: &str) -> Option<char> {
    match name.to_ascii_lowercase().as_str() {
        "nbsp" | "ensp" | "emsp" => Some(' '),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "amp" => Some('&'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        "middot" => Some('·'),
        "bull" => Some('•'),
        "mdash" => Some('—'),
        "ldquo" => Some('“'),
        "rdquo" => Some('”'),
        "yen" => Some('¥'),
        other => {
            let digits = other.strip_prefix('#')?;
            let number = digits.strip_prefix('x').map_or_else(|| digits.parse().ok(), |hex| u32::from_str_radix(hex, 16).ok());
            char::from_u32(number?).filter(|c| !c.is_control() || c.is_ascii_whitespace())
        }
    }
}
