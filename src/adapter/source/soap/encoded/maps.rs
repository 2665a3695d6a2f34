//! A `Map` of Java, or an associative array of PHP, is how many services hand out the rows of a query. It is encoded as a list of
//! pairs, in which no path finds a key, a time of change or a return code.

use quick_xml::{escape::unescape, events::BytesStart};

use super::super::markup::attribute;

/// Bytes of a name; a longer one would cost the whole answer.
const LONGEST_NAME: usize = 256;

/// Whether an element has the type `Map` of Apache SOAP, which PHP uses too.
pub fn is_map(start: &BytesStart<'_>) -> bool {
    attribute(start, "type").is_some_and(|name| name.ends_with(":Map"))
}

/// `<item><key>no</key><value>7</value></item>` as `<no>7</no>`; none for anything else, or a key of which no name can be made.
pub fn field(entry: &str) -> Option<String> {
    let entry = entry.strip_prefix("<item>")?.strip_suffix("</item>")?.trim();
    let (key, value) = entry.strip_prefix("<key>")?.split_once("</key>").filter(|(key, _)| !key.contains('<'))?;
    let value = value.trim_start().strip_prefix("<value")?.strip_suffix("</value>")?;
    let name = name_of(&unescape(key).ok()?)?;
    Some(format!("<{name}{value}</{name}>"))
}

/// What no name may have is written as .NET writes it: `Pay_x0020_Date`.
fn name_of(key: &str) -> Option<String> {
    let written = |(at, c): (usize, char)| {
        let fits = c.is_alphabetic() || c == '_' || (at > 0 && (c.is_ascii_digit() || matches!(c, '-' | '.')));
        if fits { c.to_string() } else { format!("_x{:04X}_", u32::from(c)) }
    };
    let name: String = key.chars().take(LONGEST_NAME + 1).enumerate().map(written).collect();
    (1..=LONGEST_NAME).contains(&name.len()).then_some(name)
}
