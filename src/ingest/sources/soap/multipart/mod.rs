//! Converts MTOM responses (`multipart/related`) into plain SOAP envelopes. With MTOM enabled, a service sends every response
//! as multipart, including faults and responses without attachments.

use std::{borrow::Cow, collections::HashMap};

use base64::{Engine, engine::general_purpose::STANDARD};
use quick_xml::events::Event;

use super::{
    INCOMPLETE,
    markup::{attribute, byte_offset, parser},
};
use crate::web::client::{BODY_LIMIT, too_large};
use errors::Fault;
use formats::{charset::Charset, xml};

mod plain;
#[cfg(test)]
mod tests;

/// Extracts the envelope from a response, replacing each `xop:Include` with its attachment in base64. A saved response has no
/// `content_type`, so the boundary is taken from its first line.
///
/// # Errors
/// A part is truncated, missing or unreadable, or the envelope exceeds the response size limit.
pub fn envelope<'a>(content_type: &str, bytes: &'a [u8]) -> Result<Cow<'a, [u8]>, Fault> {
    let first_line = || bytes.trim_ascii_start().strip_prefix(b"--")?.split(|byte| *byte == b'\n').next();
    // A gateway may unpack the envelope and keep the header.
    let is_used = |boundary: &&[u8]| lines(bytes).any(|line| after_boundary(line, boundary).is_some());
    let Some(boundary) = parameter(content_type, "boundary").map(str::as_bytes).filter(is_used).or_else(first_line) else {
        return plain::to_utf8(content_type, bytes);
    };
    let parts = split(bytes, boundary.trim_ascii_end())?;
    let named: HashMap<String, &Part<'_>> = parts.iter().filter_map(|part| Some((part.id()?, part))).collect();
    let root = parameter(content_type, "start").and_then(|start| named.get(strip_brackets(start)).copied());
    let root = root.or_else(|| parts.first()).ok_or_else(|| incomplete_error("the multipart response has no parts"))?;
    Ok(Cow::Owned(with_attachments(&root.text()?, &named)?.into_bytes()))
}

struct Part<'a> {
    head: &'a [u8],
    body: &'a [u8],
}

impl<'a> Part<'a> {
    fn new(bytes: &'a [u8]) -> Self {
        let head: usize = lines(bytes).take_while(|line| !line.trim_ascii().is_empty()).map(<[u8]>::len).sum();
        let (head, rest) = bytes.split_at(head);
        Self { head, body: &rest[lines(rest).next().map_or(0, <[u8]>::len)..] }
    }

    /// Returns the value of a MIME header, unfolding continuation lines.
    fn header(&self, name: &str) -> Option<String> {
        let head = String::from_utf8_lossy(self.head).replace("\n ", " ").replace("\n\t", " ");
        let (_, value) = head.lines().filter_map(|line| line.split_once(':')).find(|(key, _)| key.eq_ignore_ascii_case(name))?;
        Some(value.trim().to_owned())
    }

    fn id(&self) -> Option<String> {
        self.header("content-id").map(|id| strip_brackets(&id).to_owned())
    }

    fn content(&self) -> Result<Cow<'a, [u8]>, Fault> {
        let unreadable = || incomplete_error("a part of the response is not binary, valid base64 or valid quoted-printable");
        match self.header("content-transfer-encoding").map(|name| name.to_ascii_lowercase()).as_deref() {
            None | Some("binary" | "8bit" | "7bit") => Ok(Cow::Borrowed(self.body)),
            Some("base64") => {
                let digits: Vec<u8> = self.body.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
                STANDARD.decode(digits).map(Cow::Owned).map_err(|_| unreadable())
            }
            Some("quoted-printable") => decode_quoted_printable(self.body).map(Cow::Owned).ok_or_else(unreadable),
            Some(_) => Err(unreadable()),
        }
    }

    /// Decodes the part as GB 18030 if its content type says so, and otherwise as UTF-8 or detected UTF-16.
    fn text(&self) -> Result<String, Fault> {
        let content_type = self.header("content-type").unwrap_or_default();
        let charset = Charset::from_name(parameter(&content_type, "charset").or(Some("UTF-8"))).unwrap_or(Charset::Utf8);
        let content = self.content()?;
        let text = xml::as_text(&content, charset)?;
        // Drop the XML declaration, whose charset no longer applies.
        let declared =
            text.trim_start().strip_prefix("<?xml").filter(|_| charset != Charset::Utf8).and_then(|rest| rest.split_once("?>"));
        Ok(declared.map_or(&*text, |(_, rest)| rest).to_owned())
    }
}

fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split_inclusive(|byte| *byte == b'\n')
}

/// Returns the bytes after the delimiter if `line` is a MIME boundary line, or `None` for any other line.
fn after_boundary<'a>(line: &'a [u8], boundary: &[u8]) -> Option<&'a [u8]> {
    let rest = line.strip_prefix(b"--")?.strip_prefix(boundary)?;
    (rest.starts_with(b"--") || rest.trim_ascii().is_empty()).then_some(rest)
}

/// Decodes quoted-printable: `=41` is a byte, and `=` at the end of a line is a soft line break. Returns `None` for an invalid
/// escape.
fn decode_quoted_printable(body: &[u8]) -> Option<Vec<u8>> {
    let mut pieces = body.strip_suffix(b"=").unwrap_or(body).split(|byte| *byte == b'=');
    let mut bytes = pieces.next()?.to_vec();
    for piece in pieces {
        match piece {
            [b'\r', b'\n', rest @ ..] | [b'\n', rest @ ..] => bytes.extend_from_slice(rest),
            [high, low, rest @ ..] => {
                bytes.extend(hex::decode([*high, *low]).ok()?);
                bytes.extend_from_slice(rest);
            }
            _ => return None,
        }
    }
    Some(bytes)
}

/// Splits a multipart body into parts. Fails without the closing boundary, because an attachment may be truncated.
fn split<'a>(bytes: &'a [u8], boundary: &[u8]) -> Result<Vec<Part<'a>>, Fault> {
    let (mut parts, mut at) = (Vec::new(), 0);
    // The start offset of the current part and its line ending. The line ending before a boundary is not part of the content.
    let mut open: Option<(usize, &str)> = None;
    for line in lines(bytes) {
        at += line.len();
        let Some(rest) = after_boundary(line, boundary) else { continue };
        if let Some((from, end)) = open {
            let part = &bytes[from..at - line.len()];
            parts.push(Part::new(part.strip_suffix(end.as_bytes()).unwrap_or(part)));
        }
        if rest.starts_with(b"--") {
            return Ok(parts);
        }
        open = Some((at, if rest.ends_with(b"\r\n") { "\r\n" } else { "\n" }));
    }
    Err(incomplete_error("the multipart response ends without its closing boundary"))
}

/// Replaces each `xop:Include` in the envelope `text` with its attachment in base64. `named` holds the MIME parts by content
/// id. Malformed XML is left unchanged, for the row decoder to reject.
fn with_attachments(text: &str, named: &HashMap<String, &Part<'_>>) -> Result<String, Fault> {
    let (mut reader, text) = parser(text);
    let (mut output, mut copied) = (String::new(), 0);
    // Many elements may refer to the same part, so each use counts towards the limit.
    let mut spent = 0;
    loop {
        let offset = byte_offset(&reader);
        let start = match reader.read_event() {
            Ok(Event::Start(start)) if start.local_name().into_inner() == "Include" => start,
            Ok(Event::Eof) | Err(_) => break,
            Ok(_) => continue,
        };
        let href = attribute(&start, "href").unwrap_or_default();
        let Some(id) = href.strip_prefix("cid:") else { continue };
        let part = named.get(id).or_else(|| named.get(&*percent_encoding::percent_decode_str(id).decode_utf8_lossy()));
        let part = part.ok_or_else(|| incomplete_error("the response refers to an attachment that it does not contain"))?;
        spent += part.head.len() + part.body.len();
        if spent > BODY_LIMIT {
            return Err(too_large());
        }
        if reader.read_to_end(start.name()).is_err() {
            break;
        }
        output.push_str(text.get(copied..offset).unwrap_or_default().trim_end());
        STANDARD.encode_string(part.content()?, &mut output);
        let rest = text.get(byte_offset(&reader)..).unwrap_or_default();
        copied = text.len() - rest.trim_start().len();
    }
    output.push_str(text.get(copied..).unwrap_or_default());
    if output.len() > BODY_LIMIT { Err(too_large()) } else { Ok(output) }
}

/// Returns the value of the parameter `name`, such as `charset`, in a `Content-Type` header. A quoted value may contain another
/// type with its own parameters.
fn parameter<'a>(content_type: &'a str, name: &str) -> Option<&'a str> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let ends = |c: char| {
        is_quoted ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        c == ';' && !is_quoted
    };
    let mut pairs = content_type.split(ends).filter_map(|pair| pair.split_once('='));
    pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim().trim_matches('"'))
}

/// Strips the angle brackets from a content id. Axis2 writes the same id with and without them.
fn strip_brackets(id: &str) -> &str {
    id.trim_matches(['<', '>'])
}

fn incomplete_error(message: &str) -> Fault {
    let fault = Fault::new(INCOMPLETE, message).expected("`multipart/related` with all its parts");
    fault.hint("ask the operator of the service whether a gateway truncates or changes its responses")
}
