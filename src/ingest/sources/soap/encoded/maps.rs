//! Rewrites SOAP-encoded maps as named elements.
//!
//! Many services return rows as a Java `Map` or a PHP associative array. These are encoded as lists of key-value pairs, in
//! which no path can address a key, a change time or a return code.

use quick_xml::{escape::unescape, events::BytesStart};

use super::super::markup::attribute;

/// Maximum length in bytes of a generated element name. A longer one would fail the whole response.
const LONGEST_NAME: usize = 256;

/// Returns whether an element has the Apache SOAP type `Map`, which PHP also uses.
pub fn is_map(start: &BytesStart<'_>) -> bool {
    attribute(start, "type").is_some_and(|name| name.ends_with(":Map"))
}

/// Rewrites `<item><key>no</key><value>7</value></item>` as `<no>7</no>`. Returns `None` for other input, or if the key gives
/// no valid name.
pub fn entry_to_element(entry: &str) -> Option<String> {
    let entry = entry.strip_prefix("<item>")?.strip_suffix("</item>")?.trim();
    let (key, value) = entry.strip_prefix("<key>")?.split_once("</key>").filter(|(key, _)| !key.contains('<'))?;
    let value = value.trim_start().strip_prefix("<value")?.strip_suffix("</value>")?;
    let name = name_of(&unescape(key).ok()?)?;
    Some(format!("<{name}{value}</{name}>"))
}

/// Converts a map key into an XML name, escaping invalid characters as .NET does: `Pay_x0020_Date`. Returns `None` if the name
/// is empty or too long.
fn name_of(key: &str) -> Option<String> {
    let written = |(at, c): (usize, char)| {
        let fits = c.is_alphabetic() || c == '_' || (at > 0 && (c.is_ascii_digit() || matches!(c, '-' | '.')));
        if fits { c.to_string() } else { format!("_x{:04X}_", u32::from(c)) }
    };
    let name: String = key.chars().take(LONGEST_NAME + 1).enumerate().map(written).collect();
    (1..=LONGEST_NAME).contains(&name.len()).then_some(name)
}
