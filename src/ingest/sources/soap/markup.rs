//! XML parsing helpers for rewriting elements of an envelope before its rows are read.

use std::borrow::Cow;

use quick_xml::{Reader, events::BytesStart};

/// Creates an XML parser for `text` that tolerates a bare `&`, as the row decoder does. Also returns `text` without its byte
/// order mark, because the parser's offsets refer to that string.
pub fn parser(text: &str) -> (Reader<&[u8]>, &str) {
    let text = text.trim_start_matches('\u{feff}');
    let mut reader = Reader::from_str(text);
    let config = reader.config_mut();
    (config.expand_empty_elements, config.allow_dangling_amp) = (true, true);
    (reader, text)
}

/// Returns the parser's current byte offset.
pub fn byte_offset(reader: &Reader<&[u8]>) -> usize {
    usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX)
}

/// Returns the raw value of the attribute with this local name.
pub fn attribute<'a>(start: &'a BytesStart<'_>, name: &str) -> Option<Cow<'a, str>> {
    let mut attributes = start.attributes();
    let found = attributes.with_checks(false).map_while(Result::ok).find(|attr| attr.key.local_name().into_inner() == name);
    found.map(|attr| attr.value)
}
