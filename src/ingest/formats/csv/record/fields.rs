//! Splits a CSV record into fields, removing quotes and the wrappers that Excel puts around long numbers.

use std::ops::Range;

use crate::csv::dialect::NULL;
use mapping::data::PackedStrings;

/// Splits a record into fields. `count` is only a capacity hint. `="2201…"` and `'2201…`, which make Excel keep long numbers
/// as text, are unwrapped. An unquoted [`NULL`] is null.
pub fn fields(mut text: String, delimiter: u8, count: usize) -> PackedStrings {
    let (mut ranges, mut at, end) = (Vec::with_capacity(count), 0, text.len());
    loop {
        let (range, next) = field(&mut text, at..end, delimiter);
        // The value of a quoted field starts after its quote.
        let is_null = range.start == at && &text[range.clone()] == NULL;
        ranges.push((!is_null).then(|| unwrap_excel(&text, range)));
        match next {
            Some(next) => at = next,
            None => return PackedStrings::from_ranges(text, ranges),
        }
    }
}

/// Returns the byte range of the first field in `part`, and the offset of the next field if there is one.
fn field(text: &mut String, part: Range<usize>, delimiter: u8) -> (Range<usize>, Option<usize>) {
    let bytes = &text.as_bytes()[..part.end];
    let find = |from: usize, wanted: u8| memchr::memchr(wanted, &bytes[from..]).map(|at| from + at);
    let until = |end: Option<usize>| (end.unwrap_or(part.end), end.map(|end| end + 1));
    if bytes.get(part.start) != Some(&b'"') {
        let (end, next) = until(find(part.start, delimiter));
        return (part.start..end, next);
    }
    let start = part.start + 1;
    let close = find(start, b'"').unwrap_or(part.end);
    if close + 1 >= part.end || bytes[close + 1] == delimiter {
        return (start..close, (close + 1 < part.end).then_some(close + 2));
    }
    // The field has an escaped quote or text after the closing quote. Append its unescaped value to the record's buffer.
    let (unescaped, next) = unescape_quoted(&text[start..part.end], char::from(delimiter));
    let next = next.map(|next| start + next);
    let begin = text.len();
    text.push_str(&unescaped);
    (begin..text.len(), next)
}

/// Unescapes a quoted field, given the text after its opening quote. Returns the value and the offset of the next field.
fn unescape_quoted(text: &str, delimiter: char) -> (String, Option<usize>) {
    let (mut field, mut rest) = (String::new(), text);
    while let Some((part, after)) = rest.split_once('"') {
        field.push_str(part);
        rest = after;
        match after.strip_prefix('"') {
            Some(after) => {
                field.push('"');
                rest = after;
            }
            None => break,
        }
    }
    // Text between the closing quote and the delimiter belongs to the field, as in Excel.
    match rest.split_once(delimiter) {
        Some((tail, after)) => (field + tail, Some(text.len() - after.len())),
        None => (field + rest, None),
    }
}

/// Returns the byte range of a field without Excel's `="…"` wrapper or leading apostrophe.
pub fn unwrap_excel(text: &str, range: Range<usize>) -> Range<usize> {
    let field = &text.as_bytes()[range.clone()];
    match field {
        [b'=', b'"', .., b'"'] => range.start + 2..range.end - 1,
        [b'\'', digit, ..] if digit.is_ascii_digit() => range.start + 1..range.end,
        _ => range,
    }
}
