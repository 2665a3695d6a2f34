//! What is needed to put something in the place of an element, before the envelope is read for its rows.

use std::borrow::Cow;

use quick_xml::{Reader, events::BytesStart};

/// A parser that takes what the reader of rows takes, and the text to which its places refer.
pub fn parser(text: &str) -> (Reader<&[u8]>, &str) {
    let text = text.trim_start_matches('\u{feff}');
    let mut reader = Reader::from_str(text);
    let config = reader.config_mut();
    (config.expand_empty_elements, config.allow_dangling_amp) = (true, true);
    (reader, text)
}

/// Up to where the text was read.
pub fn place(reader: &Reader<&[u8]>) -> usize {
    usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX)
}

/// The value of an attribute as it is written, by its local name.
pub fn attribute<'a>(start: &'a BytesStart<'_>, name: &str) -> Option<Cow<'a, str>> {
    let mut attributes = start.attributes();
    let found = attributes.with_checks(false).map_while(Result::ok).find(|one| one.key.local_name().into_inner() == name);
    found.map(|one| one.value)
}
