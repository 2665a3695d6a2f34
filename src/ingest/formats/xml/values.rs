//! Resolves XML attributes and character references, and validates the characters of text.

use quick_xml::{
    Error, XmlVersion,
    escape::EscapeError,
    events::{BytesRef, BytesStart, Event},
};

use super::{ATTRIBUTES, ENTITY, MAX_ATTRIBUTES, SYNTAX, text::INVALID_CHAR};
use crate::{ENCODING, NUL};
use errors::Fault;

/// Calls `each` with the local name and value of every attribute, except namespace declarations.
pub fn attributes(
    start: &BytesStart<'_>,
    mut each: impl FnMut(&str, Result<String, Fault>) -> Result<(), Fault>,
) -> Result<(), Fault> {
    // Disable the parser's duplicate check, which is quadratic.
    for (count, attribute) in start.attributes().with_checks(false).enumerate() {
        if count >= MAX_ATTRIBUTES {
            let fault = Fault::new(ATTRIBUTES, "an element has too many attributes");
            return Err(fault.expected(format!("at most {MAX_ATTRIBUTES}")));
        }
        let mut attribute = attribute.map_err(|_| Fault::new(SYNTAX, "an attribute is not well-formed"))?;
        if attribute.key.as_namespace_binding().is_some() {
            continue;
        }
        if attribute.value.contains("&#") {
            attribute.value = join_surrogate_pairs(&attribute.value).into();
        }
        let value = attribute.normalized_value(XmlVersion::Implicit1_0).map_err(|error| match error {
            Error::Escape(EscapeError::UnrecognizedEntity(..) | EscapeError::TooManyNestedEntities) => unknown_entity(),
            Error::Escape(EscapeError::UnterminatedEntity(_)) => bare_ampersand(),
            _ => Fault::new(SYNTAX, "an attribute is not well-formed"),
        });
        // Keep the prefix on a name clash. A diffgram has its own `diffgr:id` next to a column `id`.
        let local = attribute.key.local_name().into_inner();
        let has_namesake =
            || start.attributes().with_checks(false).take(MAX_ATTRIBUTES).flatten().any(|other| other.key.as_ref() == local);
        let name = if attribute.key.prefix().is_some() && has_namesake() { attribute.key.into_inner() } else { local };
        each(name, value.map(std::borrow::Cow::into_owned))?;
    }
    Ok(())
}

/// Resolves character references, including surrogate pairs. Axis writes a rare character as its two UTF-16 halves:
/// `&#xD842;&#xDFB7;`.
#[derive(Default)]
pub struct ReferenceResolver {
    first: Option<u16>,
}

impl ReferenceResolver {
    /// Returns the character that an XML character or entity reference stands for. Returns `None` for other events and for the
    /// first half of a surrogate pair. Call it for every event, so that unpaired surrogates are found.
    ///
    /// # Errors
    /// A reference is unknown, or a surrogate is unpaired.
    pub fn process_event(&mut self, event: &Event<'_>) -> Result<Option<char>, Fault> {
        let first = self.first.take();
        let Event::GeneralRef(reference) = event else { return first.map_or(Ok(None), |_| Err(no_character())) };
        match (first, parse_surrogate(reference)) {
            (None, None) => resolve(reference).map(Some),
            (None, Some(first)) => {
                self.first = Some(first);
                Ok(None)
            }
            (Some(first), second) => {
                second.and_then(|second| combine_surrogates(first, second)).map(Some).ok_or_else(no_character)
            }
        }
    }
}

/// Replaces the surrogate pair references in a raw attribute value with their characters. Other references are unchanged.
fn join_surrogate_pairs(raw: &str) -> String {
    let mut parts = raw.split('&').peekable();
    let mut text = parts.next().unwrap_or_default().to_owned();
    while let Some(part) = parts.next() {
        let pair = parts.peek().copied().and_then(|next| {
            let (second, rest) = next.split_once(';')?;
            Some((combine_surrogates(parse_surrogate(part.strip_suffix(';')?)?, parse_surrogate(second)?)?, rest))
        });
        let (c, rest) = pair.unwrap_or(('&', part));
        text.push(c);
        text.push_str(rest);
        if pair.is_some() {
            parts.next();
        }
    }
    text
}

fn combine_surrogates(first: u16, second: u16) -> Option<char> {
    char::decode_utf16([first, second]).next()?.ok()
}

/// Returns the code unit of a numeric reference if it is a UTF-16 surrogate.
fn parse_surrogate(reference: &str) -> Option<u16> {
    let number = reference.strip_prefix('#')?;
    let (digits, radix) = number.strip_prefix('x').map_or((number, 10), |digits| (digits, 16));
    u16::from_str_radix(digits, radix).ok().filter(|unit| (0xd800..0xe000).contains(unit))
}

fn no_character() -> Fault {
    Fault::new(SYNTAX, "a character reference is not a valid character")
}

/// Resolves a predefined entity such as `&lt;` or a numeric reference such as `&#1234;`.
fn resolve(reference: &BytesRef<'_>) -> Result<char, Fault> {
    match reference.resolve_char_ref() {
        Ok(Some(c)) => Ok(c),
        Err(_) => Err(no_character()),
        Ok(None) => match reference.as_ref() {
            "lt" => Ok('<'),
            "gt" => Ok('>'),
            "amp" => Ok('&'),
            "apos" => Ok('\''),
            "quot" => Ok('"'),
            _ => Err(unknown_entity()),
        },
    }
}

/// Builds the error for a `&` that does not start a reference.
pub fn bare_ampersand() -> Fault {
    let fault = Fault::new(ENTITY, "the text contains an unescaped `&`").expected("`&amp;`");
    fault.hint("ask the sender to escape it")
}

fn unknown_entity() -> Fault {
    Fault::new(ENTITY, "unknown entity").expected("`&lt;`, `&gt;`, `&amp;`, `&apos;`, `&quot;` or a character reference")
}

/// Rejects control characters and invalid bytes in a text. Sets `beyond_ascii` if it has non-ASCII characters.
pub(super) fn check(text: &str, beyond_ascii: &mut bool) -> Result<(), Fault> {
    let ascii = text.is_ascii();
    *beyond_ascii |= !ascii;
    // Check all bytes without branching, because nearly every text is valid.
    let control = |byte: u8| byte < b' ' && byte != b'\t' && byte != b'\n' && byte != b'\r';
    if ascii && !text.bytes().fold(false, |found, byte| found | control(byte)) {
        return Ok(());
    }
    let is_forbidden = |c: char| matches!(c, INVALID_CHAR | '\u{fffe}') || (c < ' ' && !matches!(c, '\t' | '\n' | '\r'));
    match text.chars().find(|c| is_forbidden(*c)) {
        None => Ok(()),
        Some(INVALID_CHAR) => {
            let fault = Fault::new(ENCODING, "the row has bytes that are invalid in the charset");
            Err(fault.hint("the row is damaged: ask the sender to resend it, or check `encoding`"))
        }
        Some('\0') => Err(Fault::new(NUL, "the row contains the character U+0000").hint("the file may be damaged or binary")),
        Some(_) => Err(Fault::new(SYNTAX, "the row contains a control character that XML does not allow")),
    }
}
