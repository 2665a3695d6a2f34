//! Tags, attributes and references, as leniently as Excel reads them.

/// Longest reference to a character.
const REFERENCE: usize = 10;

/// Whatever the case of its letters.
pub fn find(text: &str, wanted: &str) -> Option<usize> {
    text.as_bytes().windows(wanted.len()).position(|part| part.eq_ignore_ascii_case(wanted.as_bytes()))
}

/// The value of an attribute, whatever its prefix and however it is quoted.
pub fn attribute<'t>(tag: &'t str, name: &str) -> Option<&'t str> {
    let value = tag.get(find(tag, &format!("{name}="))? + name.len() + 1..)?;
    match value.chars().next()? {
        quote @ ('"' | '\'') => value[1..].split(quote).next(),
        _ => value.split(|c: char| c.is_whitespace() || c == '/').next(),
    }
}

pub fn number(tag: &str, name: &str) -> Option<u32> {
    attribute(tag, name)?.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// A text with its references resolved; one that names nothing stays as it is.
pub fn resolved(text: &str) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('&') {
        out.push_str(before);
        let end = after.bytes().take(REFERENCE + 1).position(|byte| byte == b';');
        let found = end.and_then(|end| Some((character(&after[..end])?, &after[end + 1..])));
        let (c, behind) = found.unwrap_or(('&', after));
        out.push(c);
        rest = behind;
    }
    out + rest
}

fn character(name: &str) -> Option<char> {
    match name.to_ascii_lowercase().as_str() {
        "nbsp" => Some(' '),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "amp" => Some('&'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        "middot" => Some('·'),
        other => {
            let digits = other.strip_prefix('#')?;
            let number = digits.strip_prefix('x').map_or_else(|| digits.parse().ok(), |hex| u32::from_str_radix(hex, 16).ok());
            char::from_u32(number?).filter(|c| !c.is_control())
        }
    }
}
